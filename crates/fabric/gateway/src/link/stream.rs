//! Wrappers for byte streams: one counts the bytes on the wire, the other keeps the first error.

use std::{
    io,
    pin::{Pin, pin},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use antiphon_core::setup_stall;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Instant, timeout},
};
use tokio_util::io::{InspectReader, InspectWriter};

use super::{setup_error::SetupError, socket::LinkSocket};

/// Interval at which a setup is checked for progress.
const PROGRESS_PERIOD: Duration = Duration::from_millis(500);

/// A connection of any kind.
pub(crate) trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// The side of a setup.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Side {
    Dialling,
    Accepting,
}

/// The line, the byte counts and the failure of one connection.
#[derive(Debug, Default)]
pub(crate) struct WireState {
    pub(crate) socket: LinkSocket,
    /// The round trip when the connection was opened.
    rtt: Duration,
    bytes_in: AtomicU64,
    bytes_out: AtomicU64,
    failure: OnceLock<SetupError>,
}

impl WireState {
    pub(crate) fn new(socket: LinkSocket, rtt: Duration) -> Self {
        Self { socket, rtt, ..Self::default() }
    }

    /// Runs a step of a setup for as long as bytes keep arriving. The accepting side waits twice as
    /// long as the dialling one, which can then tell a line that hangs from a peer that gave up.
    pub(crate) async fn while_progressing<T>(
        &self,
        side: Side,
        step: impl Future<Output = Result<T, SetupError>>,
    ) -> Result<T, SetupError> {
        let silence = match side {
            Side::Dialling => setup_stall(self.rtt),
            Side::Accepting => setup_stall(self.rtt) * 2,
        };
        let mut step = pin!(step);
        let mut seen = self.bytes_in();
        let mut since = Instant::now();
        loop {
            if let Ok(result) = timeout(PROGRESS_PERIOD, &mut step).await {
                return result;
            }
            if self.bytes_in() != seen {
                seen = self.bytes_in();
                since = Instant::now();
            } else if since.elapsed() >= silence {
                return Err(SetupError::Hung { silence });
            }
        }
    }

    /// Returns the number of bytes received so far, TLS included.
    pub(crate) fn bytes_in(&self) -> u64 {
        self.bytes_in.load(Ordering::Relaxed)
    }

    /// Returns the number of bytes sent so far, TLS included.
    pub(crate) fn bytes_out(&self) -> u64 {
        self.bytes_out.load(Ordering::Relaxed)
    }

    /// Returns the error that broke the connection. With TLS 1.3 an alert arrives only after the
    /// handshake.
    pub(crate) fn failure(&self) -> Option<SetupError> {
        self.failure.get().cloned()
    }

    /// Returns the reason why a call on this connection ended, for people.
    pub(crate) fn reason(&self, status: &tonic::Status) -> String {
        match self.failure.get() {
            Some(failure) => failure.to_string(),
            None => format!("{}: {}", status.code(), status.message()),
        }
    }
}

/// Returns a stream that counts its bytes. It belongs below TLS, so that part of a TLS record counts as
/// a sign of life too.
pub(crate) fn counting<S: ByteStream>(
    stream: S,
    wire: &Arc<WireState>,
) -> impl ByteStream + use<S> {
    let (reading, writing) = (Arc::clone(wire), Arc::clone(wire));
    let stream = InspectReader::new(stream, move |bytes| {
        reading.bytes_in.fetch_add(bytes.len() as u64, Ordering::Relaxed);
    });
    InspectWriter::new(stream, move |bytes| {
        writing.bytes_out.fetch_add(bytes.len() as u64, Ordering::Relaxed);
    })
}

/// A stream that keeps its first read error. It belongs above TLS. HTTP/2 libraries keep only the
/// text of an error.
pub(crate) struct ErrorRecordingStream {
    inner: Box<dyn ByteStream>,
    wire: Arc<WireState>,
    /// True once a read has returned, so that no refusal can still wait to be read.
    has_read: bool,
}

impl ErrorRecordingStream {
    pub(crate) fn new(inner: Box<dyn ByteStream>, wire: Arc<WireState>) -> Self {
        Self { inner, wire, has_read: false }
    }

    /// Returns the result of a write. If it has failed before the first read, records the reason first.
    ///
    /// A peer that rejects our certificate sends an alert and closes the connection, while we already
    /// write. HTTP/2 gives up at the failed write, and would never read that alert.
    fn after_write<T>(
        &mut self,
        cx: &mut Context<'_>,
        written: io::Result<T>,
    ) -> Poll<io::Result<T>> {
        if written.is_err() && !self.has_read {
            // If the read is pending, the caller repeats the write, which fails again.
            let read = ready!(Pin::new(self).poll_read(cx, &mut ReadBuf::new(&mut [0])));
            return Poll::Ready(read.and(written));
        }
        Poll::Ready(written)
    }
}

impl AsyncRead for ErrorRecordingStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = ready!(Pin::new(&mut self.inner).poll_read(cx, buffer));
        self.has_read = true;
        if let Err(error) = &read {
            self.wire.failure.get_or_init(|| SetupError::in_stream(error));
        }
        Poll::Ready(read)
    }
}

impl AsyncWrite for ErrorRecordingStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.inner).poll_write(cx, bytes));
        self.after_write(cx, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.inner).poll_write_vectored(cx, parts));
        self.after_write(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let written = ready!(Pin::new(&mut self.inner).poll_flush(cx));
        self.after_write(cx, written)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use antiphon_admin::DialCause;
    use futures_util::{StreamExt as _, stream};
    use rustls::AlertDescription;
    use tokio::io::AsyncWriteExt as _;
    use tokio_util::io::StreamReader;

    use super::*;

    #[tokio::test]
    async fn refusal_is_kept_if_a_write_fails_before_it_is_read() {
        let alert = stream::once(async {
            tokio::task::yield_now().await;
            let alert = rustls::Error::AlertReceived(AlertDescription::BadCertificate);
            Err::<&[u8], _>(io::Error::new(io::ErrorKind::InvalidData, alert))
        });
        let (closed, _) = tokio::io::duplex(1);
        let connection = tokio::io::join(StreamReader::new(alert.boxed()), closed);
        let wire = Arc::new(WireState::default());
        let mut stream = ErrorRecordingStream::new(Box::new(connection), Arc::clone(&wire));

        stream.write_all(b"hello").await.unwrap_err();

        assert_eq!(wire.failure().map(|error| error.cause()), Some(DialCause::OurNameRejected));
    }
}
