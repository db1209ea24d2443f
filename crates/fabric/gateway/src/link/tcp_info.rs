//! The kernel's measurements of a TCP connection (`struct tcp_info`).
//!
//! They are read through `sock_diag(7)`, as `ss` does, because the socket option `TCP_INFO` would
//! need unsafe code. Cost: without access to netlink sockets, nothing is known.

use std::{
    io::Read as _,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use socket2::{Domain, Protocol, Socket, Type};

// From `linux/netlink.h`, `linux/sock_diag.h` and `linux/inet_diag.h`.
const AF_NETLINK: i32 = 16;
const NETLINK_SOCK_DIAG: i32 = 4;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const IPPROTO_TCP: u8 = 6;
const INET_DIAG_INFO: u16 = 2;
/// Size of `nlmsghdr` with `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;
/// Size of `nlmsghdr` with `inet_diag_msg`. Attributes follow.
const ANSWER_HEAD_BYTES: usize = 88;

// Offsets in `struct tcp_info` of `linux/tcp.h`. The kernel only ever appends to it.
const RTT: usize = 68;
const TOTAL_RETRANS: usize = 100;
const DATA_SEGS_OUT: usize = 156;
const DSACK_DUPS: usize = 216;

/// The two ends of a TCP connection, by which the kernel finds it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ends {
    pub(crate) local: SocketAddr,
    pub(crate) peer: SocketAddr,
}

/// The measurements of one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TcpInfo {
    /// The smoothed round trip.
    pub(crate) rtt: Duration,
    /// The number of segments with data that were sent, including repeated ones.
    pub(crate) sent: u32,
    /// The number of segments that were repeated, except those that the peer received twice.
    pub(crate) repeated: u32,
}

/// A socket for questions to the kernel.
#[derive(Debug)]
pub(crate) struct Diagnostics(Socket);

impl Diagnostics {
    /// Returns `None` if the system has no such sockets, or does not permit them.
    pub(crate) fn open() -> Option<Self> {
        if !cfg!(target_os = "linux") {
            return None;
        }
        let protocol = Some(Protocol::from(NETLINK_SOCK_DIAG));
        let socket = Socket::new(Domain::from(AF_NETLINK), Type::DGRAM, protocol).ok()?;
        // The kernel answers during the request, so a read never has to wait.
        socket.set_nonblocking(true).ok()?;
        Some(Self(socket))
    }

    /// Returns the measurements of a connection, or `None` if the kernel does not report them.
    pub(crate) fn read(&self, ends: Ends) -> Option<TcpInfo> {
        self.0.send(&request(ends)).ok()?;
        let mut answer = [0; 2048];
        let length = (&self.0).read(&mut answer).ok()?;
        let info = info_of(answer.get(..length)?)?;
        let field = |offset| bytes_at(info, offset).map(u32::from_ne_bytes);
        Some(TcpInfo {
            rtt: Duration::from_micros(field(RTT)?.into()),
            sent: field(DATA_SEGS_OUT)?,
            // Linux reports duplicates since 4.19.
            repeated: field(TOTAL_RETRANS)?.saturating_sub(field(DSACK_DUPS).unwrap_or(0)),
        })
    }
}

fn request(Ends { local, peer }: Ends) -> Vec<u8> {
    let (family, interface) = match local {
        SocketAddr::V4(_) => (AF_INET, 0),
        SocketAddr::V6(local) => (AF_INET6, local.scope_id()),
    };
    let wanted = 1 << (INET_DIAG_INFO - 1);
    let (any_state, any_cookie, no_number_and_port) = ([0xff; 4], [0xff; 8], [0; 8]);
    let parts: [&[u8]; 12] = [
        &REQUEST_BYTES.to_ne_bytes(),
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &no_number_and_port,
        &[family, IPPROTO_TCP, wanted, 0],
        &any_state,
        &local.port().to_be_bytes(),
        &peer.port().to_be_bytes(),
        &padded(local.ip()),
        &padded(peer.ip()),
        &interface.to_ne_bytes(),
        &any_cookie,
    ];
    parts.concat()
}

fn padded(address: IpAddr) -> [u8; 16] {
    match address {
        IpAddr::V4(address) => (u128::from(address.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(address) => address.octets(),
    }
}

/// Returns the `struct tcp_info` among the attributes of an answer.
fn info_of(answer: &[u8]) -> Option<&[u8]> {
    let number = |bytes, offset| bytes_at(bytes, offset).map(u16::from_ne_bytes);
    if number(answer, 4)? != SOCK_DIAG_BY_FAMILY {
        return None; // an error, such as an unknown connection
    }
    let mut attributes = answer.get(ANSWER_HEAD_BYTES..)?;
    loop {
        let length = usize::from(number(attributes, 0)?).max(4);
        if number(attributes, 2)? == INET_DIAG_INFO {
            return attributes.get(4..length);
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
}

fn bytes_at<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..)?.first_chunk().copied()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::{
        io::Write as _,
        net::{TcpListener, TcpStream},
    };

    use antiphon_https::tcp::loopback;

    use super::*;

    #[test]
    fn tcp_info_counts_the_segments_of_one_connection() {
        let listener = TcpListener::bind((loopback(), 0)).unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut server, local) = listener.accept().unwrap();
        let ends = Ends { local, peer: client.peer_addr().unwrap() };
        client.set_nodelay(true).unwrap();
        for _ in 0..3 {
            client.write_all(b"x").unwrap();
            server.read_exact(&mut [0]).unwrap();
        }

        let diagnostics = Diagnostics::open().unwrap();
        let info = diagnostics.read(ends).unwrap();
        assert!(info.sent >= 3 && info.sent > info.repeated && !info.rtt.is_zero(), "{info:?}");
        let back = Ends { local: ends.peer, peer: ends.local };
        assert_eq!(diagnostics.read(back).unwrap().sent, 0);
        let unknown = Ends { local: SocketAddr::new(local.ip(), 0), ..ends };
        assert_eq!(diagnostics.read(unknown), None);
    }
}
