//! The settings of a link's TCP sockets.

use std::{
    io,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use antiphon_core::Connection;
use bytes::Bytes;
use socket2::{SockRef, Socket};
use tokio::net::{TcpSocket, TcpStream};

use super::{
    setup_error::SetupError,
    stream::WireState,
    tcp_info::{Diagnostics, Ends},
};

/// Round trip from which a data connection uses BBR. On shorter lines, its pacing costs more time than
/// it saves.
const DISTANT: Duration = Duration::from_millis(5);
/// Round trip that is assumed if the kernel does not report it: that of a bad line.
const RTT_ASSUMED: Duration = Duration::from_secs(2);

/// The longest padding of a hello: the segment of a jumbo frame.
static PADDING: [u8; 9000] = [0; 9000];

/// The socket below a connection. The default stands for a proxy or a simulated network, of which
/// nothing is known.
#[derive(Debug, Default)]
pub(crate) struct LinkSocket {
    pub(crate) ends: Option<Ends>,
    /// The size of a full TCP segment; 0 if it is unknown.
    segment_bytes: u32,
    /// A second handle of a distant socket, until the hello shows which connection it carries.
    untuned: Mutex<Option<Socket>>,
}

impl LinkSocket {
    /// Returns bytes that fill one segment.
    pub(crate) fn padding(&self) -> Bytes {
        let length = usize::try_from(self.segment_bytes).unwrap_or(usize::MAX);
        Bytes::from_static(PADDING.get(..length).unwrap_or(&PADDING))
    }

    /// Selects the congestion control BBR for a distant data connection, if the system permits it.
    /// Unlike CUBIC, BBR keeps its speed over a pause and despite random loss, so a burst of answers
    /// arrives sooner. But it slows down for a round trip every 10 s, which would delay pings.
    #[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only Linux has BBR"))]
    pub(crate) fn tune_for(&self, connection: Connection) {
        let socket = self.untuned.lock().unwrap_or_else(PoisonError::into_inner).take();
        #[cfg(target_os = "linux")]
        if let Some(socket) = socket.filter(|_| connection == Connection::Data)
            && let Err(error) = socket.set_tcp_congestion(b"bbr")
        {
            tracing::debug!(%error, "cannot select the congestion control bbr");
        }
    }
}

/// Limits the segments of a socket before it connects. The peer learns the limit, and keeps it too.
pub(super) fn limit_segments(socket: &TcpSocket, bytes_max: Option<u32>) -> io::Result<()> {
    bytes_max.map_or(Ok(()), |bytes| SockRef::from(socket).set_tcp_mss(bytes))
}

/// Prepares a connected socket for a link, and returns what is known about its line.
pub(super) fn prepare(tcp: &TcpStream) -> Result<WireState, SetupError> {
    tcp.set_nodelay(true)
        .map_err(|error| SetupError::unreachable(format!("cannot set TCP_NODELAY: {error}")))?;
    let ends = tcp.local_addr().ok().zip(tcp.peer_addr().ok());
    let ends = ends.map(|(local, peer)| Ends { local, peer });
    let rtt = ends.and_then(|ends| Diagnostics::open()?.read(ends)).map(|info| info.rtt);
    let segment_bytes = SockRef::from(tcp).tcp_mss().unwrap_or(0);
    let is_distant = rtt.is_some_and(|rtt| rtt >= DISTANT);
    let handle = is_distant.then(|| SockRef::from(tcp).try_clone().ok()).flatten();
    let socket = LinkSocket { ends, segment_bytes, untuned: Mutex::new(handle) };
    Ok(WireState::new(socket, rtt.unwrap_or(RTT_ASSUMED)))
}
