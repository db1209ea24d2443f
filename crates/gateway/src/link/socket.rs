//! The settings of a link's TCP sockets.

use std::{io, time::Duration};

use socket2::SockRef;
use tokio::net::{TcpSocket, TcpStream};

use super::{
    setup_error::SetupError,
    stream::WireState,
    tcp_info::{Diagnostics, Ends},
};

/// Round trip from which a connection uses BBR. On shorter lines, its pacing costs more time than
/// it saves.
const DISTANT: Duration = Duration::from_millis(5);
/// Round trip that is assumed if the kernel does not report it: that of a bad line.
const RTT_ASSUMED: Duration = Duration::from_secs(2);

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
    if rtt.is_some_and(|rtt| rtt >= DISTANT) {
        prefer_bbr(tcp);
    }
    let segment_bytes = SockRef::from(tcp).tcp_mss().unwrap_or(0);
    Ok(WireState::of_socket(ends, rtt.unwrap_or(RTT_ASSUMED), segment_bytes))
}

/// Selects the congestion control BBR, if the system permits it. Unlike CUBIC, it keeps its speed
/// over a pause and despite random loss, so the first burst of answers arrives sooner.
fn prefer_bbr(tcp: &TcpStream) {
    #[cfg(target_os = "linux")]
    if let Err(error) = SockRef::from(tcp).set_tcp_congestion(b"bbr") {
        tracing::debug!(%error, "cannot select the congestion control bbr");
    }
}
