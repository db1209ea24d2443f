//! The check that a connected node gets each request for it, or the request's record has a reason.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::{RegionId, RegionUnits, RequestView, RequestsQuery, Snapshot};
use antiphon_wire::Identity;

use super::{Invariant, Recipients, SentRequest, Watch};
use crate::{
    message::id_of,
    world::{Slot, World},
};

/// The age at which a request is checked. A unit that is still pending then counts as a reason.
const AGE: Duration = Duration::from_secs(15);
/// The label with which a record shows that hints ruled out a region. It is not a reason.
const HINTED: &str = "not-there";

/// The state of the check.
#[derive(Debug, Default)]
pub(crate) struct Deliveries {
    /// The number of requests that have been checked.
    checked: u64,
    /// The requests that failed the last check. A gateway that has just resumed may still be working
    /// on them, so they are checked once more.
    suspects: Vec<u64>,
    /// The time from which each node that has moved must get requests again.
    moved: BTreeMap<Identity, Duration>,
    /// The time from which each node that was disconnected has been connected.
    connected: BTreeMap<Identity, Duration>,
    /// The time from which the cluster of a region has been whole.
    clusters: BTreeMap<RegionId, Duration>,
    /// Since when the gateways of a host have known that a region has nodes for them. Before that,
    /// their records cannot name the region. A restart does not end this knowledge.
    known: BTreeMap<(Slot, RegionId), Duration>,
    /// The hosts of spokes whose gateways have learned the other spokes from their seeds.
    informed: BTreeSet<Slot>,
}

/// A request that a node did not get, and whose records show no reason.
struct Unexplained {
    asked_at: Duration,
    what: String,
    /// True if hints have led the request to a malicious region instead.
    is_attracted: bool,
}

impl Deliveries {
    /// Treats the next start of a host as its first one.
    pub(super) fn forget(&mut self, slot: Slot) {
        self.known.retain(|(host, _), _| *host != slot);
        self.informed.remove(&slot);
    }
}

impl Watch {
    /// Records the time from which a node that has moved must get the requests for it.
    pub(crate) fn expect_deliveries(&mut self, node: &Identity, from: Duration) {
        self.deliveries.moved.insert(node.clone(), from);
    }

    /// Records the time from which a node is connected.
    pub(crate) fn connected(&mut self, node: &Identity, from: Duration) {
        self.deliveries.connected.insert(node.clone(), from);
    }

    /// Returns true if a node that was disconnected has returned at or after this time.
    pub(super) fn has_returned_since(&self, node: &Identity, at: Duration) -> bool {
        self.deliveries.connected.get(node).is_some_and(|from| (at..Duration::MAX).contains(from))
    }

    /// Records the time from which a message on a region's broker reaches all its nodes.
    pub(crate) fn cluster_is_whole(&mut self, region: &RegionId, from: Duration) {
        self.deliveries.clusters.insert(region.clone(), from);
    }

    /// Returns true if a node has been connected since a request was sent, in a region that the request
    /// is meant to reach.
    pub(super) fn is_meant(&self, asked: &SentRequest, node: &Identity, region: &RegionId) -> bool {
        let in_time = |from: Option<&Duration>| from.is_none_or(|from| *from < asked.at);
        in_time(self.deliveries.moved.get(node))
            && in_time(self.deliveries.connected.get(node))
            && in_time(self.deliveries.clusters.get(region))
            && self.is_in_reach(asked, node, region)
    }

    /// Returns true if a node is in a region that a request is meant to reach, connected or not.
    pub(super) fn is_in_reach(
        &self,
        asked: &SentRequest,
        node: &Identity,
        region: &RegionId,
    ) -> bool {
        !self.locations.has_duplicate(node)
            && !self.is_malicious(region)
            && !self.separates(asked, region)
            && !self.membership.changed.contains(region)
            && !self.membership.changed.contains(&asked.region)
    }

    /// Returns true if hints have ruled out a node's region, and a malicious region has confirmed the request.
    /// If that region claims to have the node, it looks like one with a namesake, and no second attempt follows.
    fn has_attracted(&self, record: &RequestView, region: &RegionId) -> bool {
        let has_confirmed =
            |units: &RegionUnits| self.is_malicious(&units.region) && units.tally.delivered > 0;
        record.kept_from.iter().any(|kept| kept.region == *region && kept.why == HINTED)
            && record.sent.iter().any(has_confirmed)
    }

    /// Returns the nodes of other regions that were connected and have not received a request, with
    /// their regions.
    pub(super) fn unreached<'a>(
        &'a self,
        asked: &'a SentRequest,
    ) -> Vec<(&'a Identity, &'a RegionId)> {
        let addressed: Vec<&Identity> = match &asked.whom {
            Recipients::AllNodes => self.nodes.keys().collect(),
            Recipients::Node(node) => vec![node],
            Recipients::Nodes(nodes) => nodes.iter().collect(),
            // Neither follows a node wherever it is.
            Recipients::Federated(..) | Recipients::Service(_) => Vec::new(),
        };
        let must_get = |(node, region): &(&Identity, &RegionId)| {
            **region != asked.region
                && self.is_meant(asked, node, region)
                && self.trust.seen_as(asked.client(), region).is_some()
        };
        let unheard = addressed.into_iter().filter(|node| !asked.heard.contains_key(*node));
        unheard.filter_map(|node| Some((node, self.region_of(node)?))).filter(must_get).collect()
    }
}

impl World {
    /// Notes a gateway of a spoke that may dial any region, and has never learned the other spokes.
    pub(crate) fn note_unsure_spoke(&mut self, slot: Slot) {
        let region = &self.config(slot).region;
        if !self.watch().spokes.contains(region)
            || self.config(slot).peers.is_some()
            || self.watch().deliveries.informed.contains(&slot)
        {
            return;
        }
        if self.gateway(slot).is_none_or(|(gateway, _)| gateway.knows_sites()) {
            self.watch_mut().deliveries.informed.insert(slot);
        } else {
            let region = region.clone();
            let now = self.now().mono;
            self.watch_mut().unsure_spokes.insert(region, now);
        }
    }

    /// Notes which regions a gateway knows. It may forget only those that are not in its configuration.
    fn note_view(&mut self, slot: Slot, view: &Snapshot) {
        let now = self.now().mono;
        for region in &view.regions {
            let key = (slot, region.region.clone());
            let has_left = region.gateways == 0 && !self.is_configured(slot, &region.region);
            let known = &mut self.watch_mut().deliveries.known;
            if has_left || !region.observed.is_empty() {
                known.remove(&key);
            } else if region.gateways > 0 && !region.collectives.is_empty() {
                // After a start without files, the last advert of a site that has left is not a join.
                known.entry(key).or_insert(now);
            }
        }
    }

    /// Checks the requests that are old enough. Joined brokers are left out, because gateways cannot
    /// see what their nodes receive.
    pub(super) fn inspect_deliveries(&mut self, living: &[(Slot, Snapshot)]) {
        let now = self.now().mono;
        if !self.watch().native.is_empty() {
            return;
        }
        for (slot, view) in living {
            self.note_view(*slot, view);
        }
        let watch = self.watch_mut();
        let due = watch.asked.partition_point(|asked| asked.at + AGE <= now) as u64;
        let checked = std::mem::replace(&mut watch.deliveries.checked, due);
        let suspects = std::mem::take(&mut watch.deliveries.suspects);
        for number in suspects.into_iter().chain(checked + 1..=due) {
            self.inspect_answers(number);
            let Some(Unexplained { asked_at, what, is_attracted }) = self.unexplained(number)
            else {
                continue;
            };
            // After the end of the traffic, there is only one more check.
            if number > checked && now < asked_at + AGE * 2 {
                self.watch_mut().deliveries.suspects.push(number);
            } else if is_attracted {
                self.watch_mut().violated_by_known_lie(now, Invariant::Delivery, what);
            } else {
                self.watch_mut().violated(now, Invariant::Delivery, what);
            }
        }
    }

    /// Returns the fault if a node did not get a request, and the records show no reason.
    fn unexplained(&self, number: u64) -> Option<Unexplained> {
        let watch = self.watch();
        let asked = watch.request(number).filter(|asked| !watch.is_malicious(&asked.region))?;
        let unreached = watch.unreached(asked);
        if unreached.is_empty() {
            return None;
        }
        let records = self.records_of(number, asked)?;
        let is_unexplained = |(_, region): &&(&Identity, &RegionId)| {
            records.iter().all(|(slot, record)| {
                let known = watch.deliveries.known.get(&(*slot, (*region).clone()));
                known.is_some_and(|since| *since <= asked.at)
                    && !has_reason(record, region, &asked.whom)
            })
        };
        let is_attracted = |region: &RegionId| {
            records.iter().any(|(_, record)| watch.has_attracted(record, region))
        };
        // A known lie must not hide the fault of another node.
        let (node, region) = unreached
            .iter()
            .filter(is_unexplained)
            .min_by_key(|(_, region)| is_attracted(region))?;
        let (from, seconds) = (&asked.region, asked.at.as_secs_f64());
        let what = format!(
            "{node} in {region} did not get request {number}, sent in {from} at {seconds:.3} s, and \
             its record has no reason"
        );
        Some(Unexplained { asked_at: asked.at, what, is_attracted: is_attracted(region) })
    }

    /// Returns the records of the gateways that took a request from its broker. Returns `None` if
    /// they lack one of its messages: no gateway took it, or that gateway has ended or is impaired.
    fn records_of(&self, number: u64, asked: &SentRequest) -> Option<Vec<(Slot, RequestView)>> {
        let query = RequestsQuery { request: Some(id_of(number)), after: 0, limit: 1 };
        let record = |slot| {
            let (gateway, now) = self.gateway(slot)?;
            let record = gateway.requests(&query, now).requests.pop()?;
            (record.messages > 0 && record.observed.is_none()).then_some((slot, record))
        };
        let is_entry = |slot: &Slot| self.config(*slot).region == asked.region;
        let entries = self.slots().filter(is_entry).filter(|slot| self.is_healthy(*slot));
        let records: Vec<_> = entries.filter_map(record).collect();
        let taken: u64 = records.iter().map(|(_, record)| record.messages).sum();
        let is_broadcast = asked.whom == Recipients::AllNodes;
        let published = if is_broadcast { 1 } else { self.watch().expected(asked) };
        (taken == published).then_some(records)
    }
}

/// Returns true if a record shows why a node of this region may not have got the request. A request
/// for single nodes may also have failed in another region that hints led it to.
fn has_reason(record: &RequestView, region: &RegionId, whom: &Recipients) -> bool {
    let concerns = |other: &RegionId| other == region || *whom != Recipients::AllNodes;
    let has_failed = |units: &RegionUnits| units.tally.delivered < units.tally.created;
    !record.refused.is_empty()
        || record.sent.iter().any(|units| concerns(&units.region) && has_failed(units))
        || record.kept_from.iter().any(|kept| concerns(&kept.region) && kept.why != HINTED)
}
