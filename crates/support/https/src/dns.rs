//! Look-ups of names with the system's resolver, whose name servers may be slow or silent.
//!
//! A call to the resolver cannot be cancelled. So look-ups have threads of their own, which do not
//! delay the exit of the process. A name has one look-up at a time. It goes on when its callers give
//! up, and the next caller uses the result.
//!
//! This is not a cache with a time to live: each connection starts a look-up, so that it follows a
//! changed address. The last good addresses are only used if the look-up is late or fails.

mod resolver;
#[cfg(test)]
mod tests;

use std::{
    io,
    net::{IpAddr, SocketAddr, ToSocketAddrs},
    sync::{Arc, LazyLock},
    time::Duration,
};

use tokio::time::sleep;

use self::resolver::Resolver;

/// Time limit for a look-up whose caller does not try again. The system's resolver waits 5 s for each
/// silent name server, and again for each search domain.
pub const LOOK_UP_TIMEOUT: Duration = Duration::from_secs(30);

/// The most addresses of one name that are used.
const ADDRESSES_MAX: usize = 64;

static SYSTEM: LazyLock<Arc<Resolver>> = LazyLock::new(|| {
    Resolver::new(|name| Ok((name, 0).to_socket_addrs()?.take(ADDRESSES_MAX).collect()))
});

/// The threads that a look-up uses. No look-up waits behind one of the other pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pool {
    /// For the few servers that the process needs, such as its broker.
    Servers,
    /// For other gateways, of which hundreds may be off.
    Peers,
}

/// A name whose latest look-up is slow or has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trouble {
    /// The name.
    pub name: String,
    /// The pool of its look-up.
    pub pool: Pool,
    /// The duration of the look-up, so far.
    pub took: Duration,
    /// True if the look-up has failed, or if a connection lacks its answer. Otherwise it is only slow.
    pub is_failing: bool,
    /// True if this look-up or an earlier one returned addresses.
    pub has_addresses: bool,
}

/// Returns the addresses of a host within `limit`.
pub(crate) async fn addresses(
    (host, port): (&str, u16),
    pool: Pool,
    limit: Duration,
) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(address, port)]);
    }
    let mut addresses = SYSTEM.addresses(host, pool, limit).await?;
    addresses.iter_mut().for_each(|address| address.set_port(port));
    Ok(addresses)
}

/// Returns the names whose look-ups were recently slow or failed.
pub fn troubles() -> Vec<Trouble> {
    SYSTEM.troubles()
}

/// Limits the time for work that connects to a name. If slow name servers have used up that
/// time, but do answer, the work gets it once more. Returns `None` at the end of the time.
pub async fn timeout<T>(limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    let expired = async {
        sleep(limit).await;
        tokio::time::timeout(LOOK_UP_TIMEOUT, SYSTEM.pending_ended()).await.ok();
        if SYSTEM.has_answered_after(limit / 4) {
            sleep(limit).await;
        }
    };
    tokio::select! {
        biased;
        result = work => Some(result),
        () = expired => None,
    }
}
