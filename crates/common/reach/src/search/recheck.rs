//! The ping without a filter to regions that have no list, and were silent in a search for an agent.
//!
//! Their nodes either lack the agent, or are cut off. One reply from a region decides that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use antiphon_wire::{Cluster, Filter};

use crate::{Judgement, Origin, Ping, Step};

/// The most pings. The first may be lost, for example in a gateway that restarts.
const PINGS_MAX: usize = 2;

/// The state of these pings.
#[derive(Debug)]
pub(super) struct Recheck {
    judgement: Box<Judgement>,
    /// The regions that have not answered these pings either, each with a name for a ping to it alone.
    silent: BTreeMap<String, Option<Cluster>>,
    local_regions: BTreeSet<String>,
    pings: usize,
    end: Duration,
    /// True if the client may have lost replies to the current ping.
    is_interrupted: bool,
}

impl Recheck {
    pub(super) fn new(judgement: Box<Judgement>) -> Self {
        let silent = judgement.silent_regions();
        let local_regions = judgement.local_regions();
        Self {
            judgement,
            silent,
            local_regions,
            pings: 0,
            end: Duration::ZERO,
            is_interrupted: false,
        }
    }

    /// Returns the next ping, if one is needed. The first goes only to the silent regions, if all have
    /// names for that. The last is a plain broadcast, because a broker may deny federated requests.
    pub(super) fn next_ping(&self) -> Option<Ping> {
        if self.silent.is_empty() || self.pings == PINGS_MAX {
            return None;
        }
        let names: Option<Vec<_>> = self.silent.values().cloned().collect();
        let federations = names.filter(|_| self.pings == 0).unwrap_or_default();
        Some(Ping::Check { filter: Filter::default(), federations })
    }

    /// Notes a ping that was published at this time. Only the last gets the time for a bad line.
    pub(super) fn on_sent(&mut self, at: Duration, timeout: Duration, patience: Duration) {
        self.pings += 1;
        self.is_interrupted = false;
        self.end = at + if self.pings == PINGS_MAX { timeout.max(patience) } else { timeout };
    }

    /// Ends the wait for a ping that the broker has denied.
    pub(super) fn on_denial(&mut self) {
        self.end = Duration::ZERO;
    }

    pub(super) fn on_interruption(&mut self) {
        self.is_interrupted = true;
    }

    pub(super) fn on_reply(&mut self, origin: Option<&Origin>) {
        match origin {
            Some(origin) => drop(self.silent.remove(&origin.region)),
            None => self.silent.retain(|region, _| !self.local_regions.contains(region)),
        }
    }

    pub(super) fn step(&self, now: Duration) -> Step {
        if self.silent.is_empty() || self.end <= now {
            Step::End
        } else {
            Step::WaitUntil(self.end)
        }
    }

    /// Returns the result of the search, in which the regions that have stayed silent are missing.
    pub(super) fn finish(mut self) -> Box<Judgement> {
        if self.is_interrupted && !self.silent.is_empty() {
            self.judgement.add_interruption();
        } else {
            self.silent.into_keys().for_each(|region| self.judgement.add_silence(region));
        }
        self.judgement
    }
}
