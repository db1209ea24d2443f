//! TLS handshake with a server that may send an error in plain text instead.
//!
//! A server at its connection limit sends INFO, then `-ERR 'maximum connections exceeded'`, and
//! closes without TLS (nats-server, `createClient` in `server/server.go`). When a handshake fails,
//! the first bytes are searched for such an error.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use rustls_pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, BufReader, ReadBuf},
    time::timeout,
};
use tokio_rustls::TlsConnector;

use super::dial::{DialError, Stream};
use crate::{config::TlsOptions, protocol::ServerOp, servers::Server};

/// Size of the read buffer, in bytes. Without it, the TLS library would read only a quarter of a
/// record at a time.
const READ_BYTES: usize = 32 * 1024;

/// The most bytes that are kept of the beginning: enough for an error and its line end.
const HEAD_BYTES_MAX: usize = 512;

/// The time limit for the rest of a plain-text error.
const REST_TIMEOUT: Duration = Duration::from_millis(500);

/// Starts TLS as a client.
///
/// Returns the error that the server sent in plain text, if there is one; its sender is not
/// authenticated. Otherwise returns the reason why TLS failed.
pub(super) async fn encrypt(
    stream: Stream,
    server: &Server,
    tls: &mut TlsOptions,
) -> Result<Stream, DialError> {
    let name =
        ServerName::try_from(server.certified_name.clone()).map_err(DialError::ServerName)?;
    let connector = TlsConnector::from(tls.take_latest());
    let stream = Box::new(BufReader::with_capacity(READ_BYTES, stream));
    let noted = Noted { stream, head: Some(Vec::new()) };
    match connector.connect(name, noted).into_fallible().await {
        Ok(mut stream) => {
            stream.get_mut().0.head = None;
            Ok(Box::new(stream))
        }
        Err((error, noted)) => Err(match noted.plain_error().await {
            Some(text) => DialError::Refused(text),
            None => DialError::Tls(error),
        }),
    }
}

/// A stream that keeps a copy of the first bytes that were read.
struct Noted {
    stream: Stream,
    /// `None` after the handshake.
    head: Option<Vec<u8>>,
}

impl Noted {
    /// Returns the error that the server sent in plain text, if there is one.
    async fn plain_error(mut self) -> Option<String> {
        let mut head = self.head.take()?;
        let rest = async {
            while head.len() < HEAD_BYTES_MAX && !head.contains(&b'\n') {
                // Fails or returns zero if the server has closed the connection.
                if !self.stream.read_buf(&mut head).await.is_ok_and(|count| count > 0) {
                    return;
                }
            }
        };
        // Whatever has arrived is decoded, also after a timeout.
        timeout(REST_TIMEOUT, rest).await.unwrap_or_default();
        match crate::protocol::Decoder::default().decode(&mut head.as_slice().into()) {
            Ok(Some(ServerOp::Error(text))) => Some(text),
            Ok(_) | Err(_) => None,
        }
    }
}

impl AsyncRead for Noted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(context, buffer);
        if let Some(head) = &mut self.head {
            let room = HEAD_BYTES_MAX.saturating_sub(head.len());
            let read = buffer.filled().get(before..).unwrap_or_default();
            head.extend(read.iter().take(room));
        }
        polled
    }
}

impl AsyncWrite for Noted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
