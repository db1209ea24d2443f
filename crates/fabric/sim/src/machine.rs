//! The interface between the simulation and the state machine of a gateway.

use std::{fmt::Debug, time::Duration};

use antiphon_core::{Action, Config, Event, Gateway, LinkId, Now, Snapshot, regions::RegionList};

/// The time for which the broker adapter continues to publish on a server that it has left: until all
/// servers of the cluster know about that.
const PUBLISHES_AFTER_LEAVING: Duration = Duration::from_millis(200);

/// A state machine that the simulation runs: the gateway itself or, in tests, a wrapper that
/// misbehaves.
pub trait Machine: Debug + Send {
    /// See [`Gateway::handle`].
    fn handle(&mut self, event: Event, now: Now) -> Vec<Action>;
    /// See [`Gateway::next_deadline`].
    fn next_deadline(&self) -> Option<Duration>;
    /// See [`Gateway::snapshot`].
    fn snapshot(&self, now: Now) -> Snapshot;
    /// Returns the gateway, if it can answer questions such as those of `antiphon explain`.
    fn gateway(&self) -> Option<&Gateway> {
        None
    }
    /// See [`Gateway::region_list`].
    fn region_list(&self) -> Option<&RegionList> {
        self.gateway().map(Gateway::region_list)
    }
    /// Returns true for a gateway of a malicious region. The invariants do not cover what concerns
    /// such a region.
    fn is_malicious(&self) -> bool {
        false
    }
    /// Returns the time for which the gateway continues to publish on a server of its broker's
    /// cluster after it has left its queue groups there.
    fn publishes_after_leaving(&self) -> Duration {
        PUBLISHES_AFTER_LEAVING
    }
    /// See [`Gateway::round_trip`]. Pings are folded only if this returns a time.
    fn round_trip(&self, _link: LinkId) -> Option<Duration> {
        None
    }
}

/// A function that creates a machine from a configuration, a seed and the current time.
pub type Make = fn(Config, u64, Now) -> Box<dyn Machine>;

/// Creates the state machine of the daemon.
pub fn gateway(config: Config, seed: u64, now: Now) -> Box<dyn Machine> {
    Box::new(Gateway::new(config, seed, now))
}

impl Machine for Gateway {
    fn handle(&mut self, event: Event, now: Now) -> Vec<Action> {
        Self::handle(self, event, now)
    }

    fn next_deadline(&self) -> Option<Duration> {
        Self::next_deadline(self)
    }

    fn snapshot(&self, now: Now) -> Snapshot {
        Self::snapshot(self, now)
    }

    fn gateway(&self) -> Option<&Gateway> {
        Some(self)
    }

    fn round_trip(&self, link: LinkId) -> Option<Duration> {
        Self::round_trip(self, link)
    }
}
