//! The first moments of a region whose broker is also that of another region, for example while a
//! region is renamed. Until both advertise this, other regions send each request to both.
//!
//! So a gateway listens for beacons before it advertises a new broker connection, and other gateways
//! answer its first beacon at once. Requests that wait for its region meanwhile have also been sent
//! to the other region, and are dropped when the join becomes known.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::Siblings;
use crate::{
    Body, Candidate, DropReason, RegionId, Rejection, Verdict,
    delivery::queued::Queued,
    fabric::{database::Database, routes::Table},
    gateway::parts::{broker::Broker, view::FabricView},
};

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

    /// Notes the regions whose brokers have been joined since the last call.
    pub(crate) fn review(&mut self, database: &Database, now: Duration) {
        let joins = NativeJoins::of(database);
        let since = |region: &RegionId| self.since.get(region).copied().unwrap_or(now);
        self.since = joins.regions().map(|region| (region.clone(), since(region))).collect();
    }

    /// Waits for the beacons of other gateways on a new broker connection.
    pub(crate) fn listen(&mut self, now: Duration) {
        self.listening = Some(now + BEACON_WAIT);
    }
}

/// The pairs of regions of which the first advertises that it hears the broker of the second.
pub(crate) struct NativeJoins<'a>(BTreeSet<(&'a RegionId, &'a RegionId)>);

impl<'a> NativeJoins<'a> {
    /// Returns which regions advertise that they hear the broker of another region.
    pub(crate) fn of(database: &'a Database) -> Self {
        let topologies = database.topologies();
        let joins = topologies.flat_map(|(_, region, topology)| {
            topology.native.iter().map(move |other| (region, other))
        });
        // The link to a lost region may return while a frame waits for it.
        let lost = database.roster.absent_regions();
        let lost = lost.flat_map(|(region, lost)| lost.native.iter().map(move |to| (region, to)));
        Self(joins.chain(lost).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the regions whose brokers are joined with any other, some of them more than once.
    fn regions(&self) -> impl Iterator<Item = &RegionId> {
        let mutual = self.0.iter().filter(|(region, other)| self.contains(region, other));
        mutual.map(|(region, _)| *region)
    }

    /// Returns true if the brokers of two regions are joined. Both must advertise it, so that no
    /// region can keep messages from another one.
    pub(crate) fn contains(&self, region: &RegionId, other: &RegionId) -> bool {
        self.0.contains(&(region, other)) && self.0.contains(&(other, region))
    }

    /// Keeps one of several accepted regions whose brokers are joined natively: the first that has
    /// a route. The others hear what is published there, and would otherwise get the request twice.
    /// Both regions must advertise the join, so that a false claim cannot divert requests from
    /// another region.
    pub(crate) fn keep_one(&self, table: Option<&Table>, candidates: &mut [Candidate]) {
        if self.is_empty() {
            return;
        }
        let routed =
            |region: &RegionId| table.is_some_and(|table| table.route_to_region(region).is_some());
        let mut kept: Vec<RegionId> = Vec::new();
        for near in [true, false] {
            for Candidate { region, verdict } in candidates.iter_mut() {
                if *verdict != Verdict::Accepted || routed(region) != near {
                    continue;
                }
                match kept.iter().find(|other| self.contains(other, region)) {
                    Some(through) => {
                        let through = through.clone();
                        *verdict = Verdict::Rejected(Rejection::HeardThrough { through });
                    }
                    None => kept.push(region.clone()),
                }
            }
        }
    }
}

impl Siblings {
    /// Stops listening once every region on our broker should have been heard. Returns true if it stops now.
    pub(crate) fn update_listening(&mut self, view: FabricView<'_>, broker: &Broker) -> bool {
        if !self.joins.is_listening() {
            return false;
        }
        let (periods, since) = (&view.config.periods, broker.since());
        let answered_by = since + BEACON_WAIT;
        // The answer to our beacon may be lost. Then its sender still advertises that it hears ours,
        // and its next one follows within a period.
        let until = if self.is_heard_by_unheard(view.adverts.database()) {
            answered_by + periods.beacon
        } else if view.peers.values().any(|peer| peer.is_synchronised()) {
            answered_by
        } else {
            (answered_by + periods.beacon).min(since + periods.join_alone)
        };
        let listens = broker.is_up() && view.now.mono < until;
        self.joins.listening = listens.then_some(until);
        !listens
    }

    /// Checks that a request of ours has not waited for a region that has turned out to share its
    /// broker. The nodes have then received it from there.
    pub(crate) fn check_new_join(
        &self,
        queued: &Queued,
        view: FabricView<'_>,
    ) -> Result<(), DropReason> {
        let end = &queued.frame.end;
        let is_decided = matches!(&end.body, Body::Request(request) if request.federated.is_none());
        if queued.held_until.is_none() || !is_decided || end.creator != *view.me {
            return Ok(());
        }
        let joined = self.joins.since.get(&end.to);
        if self.is_native(&end.to) || joined.is_some_and(|since| *since >= queued.since) {
            return Err(DropReason::NativelyJoined);
        }
        Ok(())
    }

    /// Returns true if this gateway may not have heard every region on its broker yet.
    pub(crate) fn is_listening(&self) -> bool {
        self.joins.is_listening()
    }

    pub(crate) fn listening_deadline(&self) -> Option<Duration> {
        self.joins.next_deadline()
    }
}
