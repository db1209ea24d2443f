//! Finds free TCP ports on this machine's loopback address.
//!
//! A server's port must be known before the server binds it, because it is written to configuration
//! files. These are the server's own, so that it uses the same port after a restart, and those of
//! other programs. Another program may bind the port in the meantime.
//!
//! Three measures make this rare. The ports are below the range that systems use for outgoing
//! connections (from 32768 on Linux). Each process begins at another port. No port is returned
//! twice. If it happens nevertheless, callers try again with other ports.

use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU32, Ordering};

use antiphon_https::tcp::loopback;

/// The first port that this module returns.
const FIRST: u16 = 15_000;
/// The number of ports from [`FIRST`].
const COUNT: u16 = 17_000;

/// Number of attempts to start a server if other programs take its ports.
pub const ATTEMPTS: usize = 5;

/// Number of ports tried so far.
static TRIED: AtomicU32 = AtomicU32::new(0);

/// Returns a port on which no program listens at this moment.
pub fn free() -> Result<u16, NoPort> {
    (0..COUNT).map(|_| next()).find(|port| is_free(*port)).ok_or(NoPort)
}

/// The error when no port of the lab's range is free.
#[derive(Debug, thiserror::Error)]
#[error("no free port on this machine from {FIRST} to {}", FIRST + COUNT - 1)]
pub struct NoPort;

/// Returns the address of a port on this machine.
pub fn local(port: u16) -> SocketAddr {
    (loopback(), port).into()
}

fn next() -> u16 {
    /// Distance between the first ports of two processes with consecutive ids. It is large enough
    /// that parallel tests use different ports.
    const STRIDE: u32 = 211;
    let start = std::process::id().wrapping_mul(STRIDE);
    let offset = start.wrapping_add(TRIED.fetch_add(1, Ordering::Relaxed)) % u32::from(COUNT);
    FIRST + u16::try_from(offset).expect("the remainder is below COUNT")
}

fn is_free(port: u16) -> bool {
    TcpListener::bind(local(port)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_given_out_once() {
        let (port, other) = (free().unwrap(), free().unwrap());
        assert_ne!(port, other);
    }

    #[test]
    fn a_port_that_is_taken_is_not_given_out() {
        let port = free().unwrap();
        assert!(is_free(port));
        let _listener = TcpListener::bind(local(port)).unwrap();
        assert!(!is_free(port));
    }
}
