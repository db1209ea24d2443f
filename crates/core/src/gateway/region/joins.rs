//! The first moments of a region whose broker is also that of another region, for example while a
//! region is renamed. Until both advertise this, other regions send each request to both.
//!
//! So a gateway listens for beacons before it advertises a new broker connection, and other gateways
//! answer its first beacon at once. Requests that wait for its region meanwhile have also been sent
//! to the other region, and are dropped when the join becomes known.

use std::{collections::BTreeMap, time::Duration};

use crate::{Body, DropReason, Gateway, RegionId, delivery::queued::Queued};

/// The time for which a gateway listens for beacons on a new broker connection, before other regions
/// may send it requests: several round trips to the broker.
pub(crate) const BEACON_WAIT: Duration = Duration::from_millis(250);

/// The state of finding joined brokers.
#[derive(Debug, Default)]
pub(crate) struct NewJoins {
    /// While this gateway listens for beacons, the time of the next check.
    listening: Option<Duration>,
    /// Since when each region's broker is known to be joined with any other. Limit: the regions in
    /// the database.
    since: BTreeMap<RegionId, Duration>,
}

impl NewJoins {
    /// Returns true if this gateway may not have heard every region on its broker yet.
    pub(crate) fn is_listening(&self) -> bool {
        self.listening.is_some()
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.listening
    }
}

impl Gateway {
    /// Publishes a beacon on a new broker connection, and waits for those of other gateways.
    pub(crate) fn start_listening(&mut self) {
        self.local.beacons.hasten();
        self.local.joins.listening = Some(self.now.mono + BEACON_WAIT);
    }

    /// Stops listening once every region on our broker should have been heard.
    pub(crate) fn update_listening(&mut self) {
        if !self.local.joins.is_listening() {
            return;
        }
        let (periods, since) = (&self.config.periods, self.local.broker.since);
        let answered_by = since + BEACON_WAIT;
        // The answer to our beacon may be lost. Then its sender still advertises that it hears ours,
        // and its next one follows within a period.
        let until = if self.local.beacons.is_heard_by_unheard(&self.fabric.database) {
            answered_by + periods.beacon
        } else if self.peers.values().any(|peer| peer.synchronised) {
            answered_by
        } else {
            (answered_by + periods.beacon).min(since + periods.join_alone)
        };
        let listens = self.local.broker.is_up() && self.now.mono < until;
        self.local.joins.listening = listens.then_some(until);
        self.fabric.stale.ours |= !listens;
    }

    /// Notes the regions whose brokers have been joined since the last call.
    pub(crate) fn review_joins(&mut self) {
        let (joins, known) = (self.native_joins(), &self.local.joins.since);
        let since = |region: &RegionId| known.get(region).copied().unwrap_or(self.now.mono);
        let joined = joins.regions().map(|region| (region.clone(), since(region))).collect();
        self.local.joins.since = joined;
    }

    /// Checks that a request of ours has not waited for a region that has turned out to share its
    /// broker. The nodes have then received it from there.
    pub(crate) fn check_new_join(&self, queued: &Queued) -> Result<(), DropReason> {
        let end = &queued.frame.end;
        let is_decided = matches!(&end.body, Body::Request(request) if request.federated.is_none());
        if queued.held_until.is_none() || !is_decided || end.creator != self.me {
            return Ok(());
        }
        let joined = self.local.joins.since.get(&end.to);
        if self.local.beacons.is_native(&end.to)
            || joined.is_some_and(|since| *since >= queued.since)
        {
            return Err(DropReason::NativelyJoined);
        }
        Ok(())
    }
}
