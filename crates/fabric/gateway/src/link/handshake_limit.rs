//! Limits unauthenticated connections, and closes the oldest of the busiest host to make room.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

/// Time after which a connection without a valid hello is closed if others wait. A handshake and a
/// hello take two round trips.
const GRACE: Duration = Duration::from_secs(1);

/// The connections that have not sent a valid hello, limited in number. If all slots are taken,
/// the next connection waits in the kernel until a slot is free. After [`GRACE`], the oldest
/// connection from the host with the most connections is closed. So silent connections block other
/// peers for a second at most.
#[derive(Debug)]
pub(crate) struct HandshakeLimit {
    slots_max: usize,
    connections: Mutex<Connections>,
    left: Notify,
}

#[derive(Debug, Default)]
struct Connections {
    /// The connections, in the order in which they arrived.
    entries: BTreeMap<u64, Connection>,
    next: u64,
}

#[derive(Debug)]
struct Connection {
    /// The host, without its port.
    host: String,
    since: Instant,
    evict: CancellationToken,
}

/// The slot of one connection, which is freed when dropped.
#[derive(Debug)]
pub(crate) struct Slot {
    limit: Arc<HandshakeLimit>,
    number: u64,
    evict: CancellationToken,
}

impl HandshakeLimit {
    pub(crate) fn new(slots_max: usize) -> Arc<Self> {
        Arc::new(Self { slots_max, connections: Mutex::default(), left: Notify::new() })
    }

    /// Waits until there is room for one more connection. Closes one if that takes too long. Only
    /// one caller may wait at a time.
    pub(crate) async fn wait_for_slot(&self) {
        loop {
            let wait = {
                let mut connections = self.connections();
                if connections.entries.len() < self.slots_max {
                    return;
                }
                connections.evict(Instant::now())
            };
            tokio::select! {
                () = self.left.notified() => {}
                () = sleep(wait) => {}
            }
        }
    }

    /// Takes a slot for a connection from `address`, a host with its port.
    pub(crate) fn take_slot(self: &Arc<Self>, address: &str) -> Slot {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).to_owned();
        let evict = CancellationToken::new();
        let mut connections = self.connections();
        let number = connections.next;
        connections.next += 1;
        let connection = Connection { host, since: Instant::now(), evict: evict.clone() };
        connections.entries.insert(number, connection);
        Slot { limit: Arc::clone(self), number, evict }
    }

    fn connections(&self) -> MutexGuard<'_, Connections> {
        self.connections.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Connections {
    /// Closes the connection that is next in line if it has waited too long. Otherwise returns the
    /// time until then.
    fn evict(&mut self, now: Instant) -> Duration {
        let mut hosts: BTreeMap<&str, usize> = BTreeMap::new();
        for connection in self.entries.values() {
            *hosts.entry(&connection.host).or_default() += 1;
        }
        let most = hosts.values().max().copied();
        let of_busiest_host =
            |connection: &Connection| hosts.get(connection.host.as_str()).copied() == most;
        let Some((number, first)) =
            self.entries.iter().find(|(_, connection)| of_busiest_host(connection))
        else {
            return GRACE;
        };
        let wait = GRACE.saturating_sub(now.saturating_duration_since(first.since));
        if wait.is_zero() {
            first.evict.cancel();
            let number = *number;
            self.entries.remove(&number);
        }
        wait
    }
}

impl Slot {
    /// Waits until this connection has to close. Cancel safe.
    pub(crate) async fn evicted(&self) {
        self.evict.cancelled().await;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.limit.connections().entries.remove(&self.number);
        self.limit.left.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Waits until there is room, and returns the indices of the slots that had to close.
    async fn made_room(limit: &HandshakeLimit, slots: &[Slot]) -> Vec<usize> {
        limit.wait_for_slot().await;
        let gone = slots.iter().enumerate().filter(|(_, slot)| slot.evict.is_cancelled());
        gone.map(|(index, _)| index).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_oldest_connection_of_the_busiest_host_is_closed_after_a_second() {
        let limit = HandshakeLimit::new(4);
        let slots = ["10.0.0.1:1", "10.0.0.2:1", "10.0.0.2:2", "[::1]:3"]
            .map(|address| limit.take_slot(address));
        let start = Instant::now();
        assert_eq!(made_room(&limit, &slots).await, [1]);
        assert_eq!(start.elapsed(), GRACE);
        let _more = limit.take_slot("10.0.0.3:1");
        assert_eq!(made_room(&limit, &slots).await, [0, 1], "each host has one: the oldest of all");
    }

    #[tokio::test(start_paused = true)]
    async fn no_connection_is_closed_while_others_end_in_time() {
        let limit = HandshakeLimit::new(2);
        let (first, second) = (limit.take_slot("10.0.0.1:1"), limit.take_slot("10.0.0.1:2"));
        let leaves = async {
            sleep(GRACE / 2).await;
            drop(second);
        };
        tokio::join!(limit.wait_for_slot(), leaves);
        assert!(!first.evict.is_cancelled());
    }
}
