//! The regions of nodes and services, and the answers that a client can rely on.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::{Config, RegionId, UnitKind, policy::Policy};
use antiphon_wire::{Agent, Collective, Identity};

use super::{Recipients, SentRequest, Watch, policies::Judged};
use crate::{message::CALLER, world::Slot};

/// The longest time after a request at which a gateway may check its policy. Later policies do not
/// affect whether an answer is expected.
const JUDGING: Duration = Duration::from_secs(20);

/// Further data about nodes.
#[derive(Debug, Default)]
pub(crate) struct Locations {
    /// The time of each node's last move, and the time from which other regions must find the node.
    moved: BTreeMap<Identity, (Duration, Duration)>,
    /// The names that are, or were, used by nodes in two regions. Both nodes execute requests.
    duplicates: BTreeSet<Identity>,
    services: BTreeMap<RegionId, BTreeSet<Agent>>,
    /// The regions that may report outdated services until this time, because their last node has
    /// left or their first node has arrived.
    unsettled: BTreeMap<RegionId, Duration>,
    /// The regions that cannot always report their nodes.
    blind: BTreeSet<RegionId>,
    /// The collectives that the gateways of each region export.
    exports: BTreeMap<RegionId, BTreeSet<Collective>>,
}

impl Locations {
    /// Returns true if the gateways of a region can always read its subscription lists.
    pub(super) fn is_monitored(&self, region: &RegionId) -> bool {
        !self.blind.contains(region)
    }

    /// Returns true if a region has gateways, and these do not export a collective.
    pub(super) fn lacks(&self, region: &RegionId, collective: &Collective) -> bool {
        self.exports.get(region).is_some_and(|exports| !exports.contains(collective))
    }

    /// Returns true if a node may receive a request in two regions, because its name is used twice.
    pub(super) fn has_duplicate(&self, node: &Identity) -> bool {
        self.duplicates.contains(node)
    }

    /// Returns true if a node has moved at this time or later.
    pub(super) fn moved_since(&self, node: &Identity, at: Duration) -> bool {
        self.moved.get(node).is_some_and(|(moved, _)| *moved >= at)
    }
}

impl Watch {
    pub(crate) fn add_place(&mut self, slot: Slot, config: &Config) {
        self.policies.add(slot, config.region.clone());
        self.gateways.insert(config.gateway.clone(), config.region.clone());
        let exports = self.locations.exports.entry(config.region.clone()).or_default();
        exports.extend(config.export.iter().cloned());
    }

    /// Returns true if the region of a gateway is malicious.
    pub(crate) fn is_in_malicious_region(&self, slot: Slot) -> bool {
        self.policies.region_of(slot).is_some_and(|region| self.malicious.contains(region))
    }

    /// Returns true if a region is malicious.
    pub(super) fn is_malicious(&self, region: &RegionId) -> bool {
        self.malicious.contains(region)
    }

    /// Returns true for a spoke of a malicious hub. The hub can withhold the messages and adverts
    /// that it should carry to and from the spoke.
    pub(super) fn has_malicious_hub(&self, region: &RegionId) -> bool {
        self.spokes.contains(region) && self.hubs.iter().any(|hub| self.is_malicious(hub))
    }

    pub(crate) fn policy_applied(&mut self, at: Duration, slot: Slot, policy: Policy) {
        self.policies.applied(at, slot, policy);
    }

    pub(crate) fn serves(&mut self, region: &RegionId, services: &BTreeSet<Agent>) {
        self.locations.services.insert(region.clone(), services.clone());
    }

    /// Records that the gateways of a region cannot always read its subscription lists.
    pub(crate) fn is_blind(&mut self, region: &RegionId) {
        self.locations.blind.insert(region.clone());
    }

    /// Records that a region may report outdated services until this time.
    pub(crate) fn unsettled(&mut self, region: &RegionId, until: Duration) {
        self.locations.unsettled.insert(region.clone(), until);
    }

    /// Records that a node has moved, and the time from which other regions must find it.
    pub(crate) fn moved(
        &mut self,
        at: Duration,
        node: &Identity,
        to: &RegionId,
        found_from: Duration,
    ) {
        let to = self.regions.iter().position(|region| region == to);
        if let (Some(to), Some((region, _))) = (to, self.nodes.get_mut(node)) {
            *region = to;
            self.locations.moved.insert(node.clone(), (at, found_from));
            // The previous region still reports the node until its next poll.
            self.may_alarm("identity-in-two-regions");
        }
    }

    /// Records that a node in another region has the same name.
    pub(crate) fn add_duplicate(&mut self, node: &Identity) {
        self.locations.duplicates.insert(node.clone());
        self.may_alarm("identity-in-two-regions");
    }

    /// Returns the nodes of one region that must answer a request but have not. Nodes may stay
    /// silent because of policies, hints and moves.
    pub fn missing_required(&self, asked: &SentRequest, region: &RegionId) -> Vec<Identity> {
        let is_cut_off = |id: &RegionId| asked.region != *region && self.has_malicious_hub(id);
        if [&asked.region, region].iter().any(|id| self.malicious.contains(*id) || is_cut_off(id)) {
            return Vec::new();
        }
        let believed = self.trust.seen_as(asked.client(), region).is_some();
        let allowed = believed && (asked.region == *region || self.is_allowed(asked, region));
        // A federated request goes only to the region that it names. It does not follow a node that
        // has moved.
        let elsewhere = matches!(&asked.whom, Recipients::Federated(to, _) if to != region);
        if !allowed || elsewhere || self.may_stay(asked, region) {
            return Vec::new();
        }
        let late = |node: &Identity| {
            self.locations.moved.get(node).is_some_and(|(_, found_from)| asked.at < *found_from)
        };
        let missing = self.missing_of(asked, region).into_iter();
        missing.filter(|node| !late(node)).collect()
    }

    fn is_allowed(&self, asked: &SentRequest, to: &RegionId) -> bool {
        self.policies.always_allowed(&Judged {
            from: &asked.region,
            to,
            collective: asked.collective.as_str(),
            agent: asked.whom.agent(),
            caller: CALLER,
            since: asked.at,
            until: asked.at + JUDGING,
        })
    }

    /// Returns true if a request for a service does not have to reach this region.
    fn may_stay(&self, asked: &SentRequest, region: &RegionId) -> bool {
        let Recipients::Service(agent) = &asked.whom else { return false };
        let offers = |id: &RegionId| {
            self.locations.services.get(id).is_some_and(|services| services.contains(agent))
        };
        let serves = |id: &RegionId| offers(id) && self.nodes_of(id) > 0;
        let blind = |id: &RegionId| self.locations.blind.contains(id);
        let unsettled =
            |id: &RegionId| self.locations.unsettled.get(id).is_some_and(|until| asked.at < *until);
        let fails = |id: &RegionId| {
            let refuses = self.trust.seen_as(asked.client(), id).is_none();
            unsettled(id) || (serves(id) && (blind(id) || refuses || !self.is_allowed(asked, id)))
        };
        // The client's own region always handles the request if it has the service. Otherwise, any
        // other region with the service may do so. The answer is then expected from the first one,
        // but only if all of them would answer.
        if asked.region == *region {
            return !serves(region);
        }
        if self.malicious.iter().any(serves) {
            return true;
        }
        if serves(&asked.region) || blind(&asked.region) {
            return true;
        }
        let mut others = self.regions.iter().filter(|id| **id != asked.region && offers(id));
        others.clone().any(fails) || others.find(|id| serves(id)) != Some(region)
    }

    /// Returns the nodes of these regions, in alphabetical order.
    pub(crate) fn nodes_in(&self, regions: &[RegionId]) -> impl Iterator<Item = &Identity> {
        let there =
            |node: &&Identity| self.region_of(node).is_some_and(|region| regions.contains(region));
        self.nodes.keys().filter(there)
    }

    /// Returns all services.
    pub(crate) fn services(&self) -> BTreeSet<Agent> {
        self.locations.services.values().flatten().cloned().collect()
    }

    /// Returns the nodes that offer a service.
    pub(crate) fn serving(&self, agent: &Agent) -> impl Iterator<Item = &Identity> {
        self.nodes.iter().filter_map(|(node, (region, _))| {
            let region = self.regions.get(*region)?;
            self.locations.services.get(region)?.contains(agent).then_some(node)
        })
    }

    /// Returns how many copies of requests to single nodes were published in a region without the
    /// node. Counts only requests that were sent in this period.
    pub fn strays(&self, since: Duration, until: Duration) -> u64 {
        let strays = self.strays.iter().filter(|(asked_at, _)| (since..until).contains(*asked_at));
        strays.map(|(_, count)| count).sum()
    }

    /// Returns the number of messages that the gateways of a region have published.
    pub fn published_in(&self, region: &RegionId, kind: UnitKind) -> u64 {
        self.published.get(&(region.clone(), kind)).copied().unwrap_or(0)
    }
}
