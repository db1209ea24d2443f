//! The registration data that other regions have received. The data of a node is sent to a region
//! again only when it has changed, and otherwise once an hour. Data that was lost on the way does
//! not count as received, so the node's next registration replaces it.

use std::{collections::BTreeMap, time::Duration};

use crate::{IdentityHash, Outcome, RegionId, Registered, UnitId};

/// Time within which unchanged data is sent again, if the node registers that often.
const REFRESH: Duration = Duration::from_secs(3600);
/// Limit on the nodes that are remembered for each region. The data of further nodes is always
/// sent.
const NODES_MAX: usize = 1 << 18;
/// Least time between two searches for room, because each visits all nodes.
const SWEEP: Duration = Duration::from_secs(10);

/// The registration data that other regions have received, and data on its way to them.
///
/// Limits: [`NODES_MAX`] for each known region, and one entry for each unit in the account.
#[derive(Debug, Default)]
pub(crate) struct Registrations {
    received: BTreeMap<RegionId, BTreeMap<IdentityHash, Received>>,
    /// The data on its way, by the unit that carries it. This includes units in doubt, because they
    /// may still arrive.
    sent: BTreeMap<UnitId, Registered>,
    /// The earliest second of the next search for room.
    sweep_secs: u64,
}

/// The last data of a node that a region has received. There may be a hundred thousand of these, so
/// times are whole seconds of [`crate::Now::mono`].
#[derive(Clone, Copy, Debug)]
struct Received {
    digest: u64,
    received_secs: u64,
    /// When the node last registered at this gateway.
    registered_secs: u64,
}

impl Registrations {
    /// Notes that a node registers now, and returns true if a region needs the data: it has
    /// received other data of the node, or it would wait for more than an hour until the next
    /// registration.
    ///
    /// The next registration is expected after the same interval as this one. If other gateways
    /// received some of the node's registrations, the interval seems longer than it is, and the data
    /// is sent earlier than necessary.
    pub(crate) fn is_needed(&mut self, data: &Registered, now: Duration) -> bool {
        let nodes = self.received.get_mut(&data.region);
        let Some(last) = nodes.and_then(|nodes| nodes.get_mut(&data.node)) else { return true };
        let now = now.as_secs();
        let interval = now.saturating_sub(last.registered_secs);
        last.registered_secs = now;
        last.digest != data.digest || now + interval > last.received_secs + REFRESH.as_secs()
    }

    /// Notes that this unit carries the data.
    pub(crate) fn on_sent(&mut self, unit: UnitId, data: Registered) {
        self.sent.insert(unit, data);
    }

    /// Notes how a unit ended. Returns its data if it was delivered.
    pub(crate) fn on_ended(
        &mut self,
        unit: UnitId,
        outcome: Outcome,
        now: Duration,
    ) -> Option<Registered> {
        let data = self.sent.remove(&unit).filter(|_| outcome == Outcome::Delivered)?;
        self.on_received(data.clone(), now);
        Some(data)
    }

    /// Notes that a region has received this data.
    pub(crate) fn on_received(&mut self, data: Registered, now: Duration) {
        let now = now.as_secs();
        let is_full = self.received.get(&data.region).is_some_and(|nodes| nodes.len() >= NODES_MAX);
        if is_full && self.sweep_secs <= now {
            self.sweep_secs = now + SWEEP.as_secs();
            for nodes in self.received.values_mut() {
                nodes.retain(|_, last| last.received_secs + REFRESH.as_secs() > now);
            }
        }
        let nodes = self.received.entry(data.region).or_default();
        if nodes.len() < NODES_MAX || nodes.contains_key(&data.node) {
            let last = Received { digest: data.digest, received_secs: now, registered_secs: now };
            nodes.insert(data.node, last);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DropReason, testing::at};

    fn data(region: &str, node: u64, digest: u64) -> Registered {
        Registered { region: region.parse().unwrap(), node: IdentityHash(node), digest }
    }

    #[test]
    fn data_is_needed_if_the_region_has_not_received_it() {
        let mut registrations = Registrations::default();
        assert!(registrations.is_needed(&data("us", 1, 7), at(0).mono));
        registrations.on_received(data("us", 1, 7), at(0).mono);
        assert!(!registrations.is_needed(&data("us", 1, 7), at(1).mono));
        assert!(registrations.is_needed(&data("us", 1, 8), at(1).mono), "it has changed");
        assert!(registrations.is_needed(&data("ap", 1, 7), at(1).mono), "another region");
    }

    /// Returns the longest time between two arrivals of unchanged data, in seconds, if a node
    /// registers at regular intervals and its registrations reach the gateways in turn.
    fn longest_wait(interval: u64, gateways: usize) -> u64 {
        let receipt = Duration::from_millis(300);
        let mut gateways: Vec<_> = (0..gateways).map(|_| Registrations::default()).collect();
        let (mut longest, mut last) = (0, 0);
        for (count, turn) in (0..100).zip((0..gateways.len()).cycle()) {
            let time = count * interval;
            if gateways[turn].is_needed(&data("us", 1, 7), at(time).mono) {
                longest = longest.max(time - last);
                last = time;
                for gateway in &mut gateways {
                    gateway.on_received(data("us", 1, 7), at(time).mono + receipt);
                }
            }
        }
        longest
    }

    #[test]
    fn unchanged_data_arrives_at_least_every_hour() {
        for interval in [300, 420, 1800, 3600] {
            let longest = longest_wait(interval, 1);
            assert!((3600 - interval + 1..=3600).contains(&longest), "{interval}: {longest}");
            let longest = longest_wait(interval, 2);
            assert!((1800..=3600).contains(&longest), "{interval}, two gateways: {longest}");
        }
        assert_eq!(longest_wait(7200, 1), 7200, "the node registers less often");
    }

    #[test]
    fn lost_data_is_needed_again() {
        for outcome in [Outcome::InDoubt, Outcome::Dropped(DropReason::QueueFull)] {
            let mut registrations = Registrations::default();
            registrations.on_sent(UnitId(3), data("us", 1, 7));
            assert_eq!(registrations.on_ended(UnitId(3), outcome, at(1).mono), None);
            assert!(registrations.is_needed(&data("us", 1, 7), at(1).mono));
            assert!(registrations.sent.is_empty());
        }
    }

    #[test]
    fn nodes_that_are_gone_make_room() {
        let mut registrations = Registrations::default();
        for node in 0..=NODES_MAX as u64 {
            registrations.on_received(data("us", node, 7), at(0).mono);
        }
        let last = data("us", NODES_MAX as u64, 7);
        assert!(registrations.is_needed(&last, at(0).mono), "there is no room");
        registrations.on_received(last.clone(), at(3600).mono);
        assert!(!registrations.is_needed(&last, at(3600).mono));
        assert!(registrations.received.values().all(|nodes| nodes.len() == 1));
    }
}
