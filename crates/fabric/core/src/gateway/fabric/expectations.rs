//! Which regions this gateway is meant to reach, and why it does not reach one.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    AbsenceCause, Gateway, GatewayId, RegionId, Topology,
    fabric::roster::{AbsenceEvidence, AllegedSpokeBehaviour, LINKED_AFTER, RosterEntry},
    gateway::{
        fabric::expected::extend,
        parts::{members::Members, rules::Rules, view::FabricView},
    },
};

/// The state that decides which regions are expected.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Expectations<'a> {
    view: FabricView<'a>,
    rules: &'a Rules,
    members: &'a Members,
}

impl Gateway {
    pub(crate) fn expectations(&self) -> Expectations<'_> {
        Expectations { view: self.view(), rules: &self.rules, members: &self.members }
    }
}

impl Expectations<'_> {
    /// Returns the listed regions of which this gateway has never seen a sign.
    pub(crate) fn never_joined(&self) -> BTreeSet<RegionId> {
        let listed = self.rules.region_list().regions().filter(|region| self.is_listed(region));
        let mut unknown: BTreeSet<_> =
            listed.filter(|it| !self.view.adverts.database().knows(it)).collect();
        let seen = self.members.iter().filter(|(_, known)| known.is_seen());
        let seen = seen.map(|(_, known)| &known.member.region);
        for region in seen.chain(self.view.peers.values().map(|peer| peer.region())) {
            unknown.remove(region);
        }
        unknown.into_iter().cloned().collect()
    }

    /// Returns true if the list admits another region, and this gateway is meant to reach it.
    pub(crate) fn is_listed(&self, region: &RegionId) -> bool {
        self.rules.region_list().member_description(region).is_some() && self.is_wanted(region)
    }

    pub(crate) fn is_wanted(&self, region: &RegionId) -> bool {
        // A gateway that waits for its list shuts out all regions, but only for the moment.
        let is_shut_out = self.rules.exclusion().is_none() && self.rules.shuts_out(region);
        region != self.view.region() && !is_shut_out && !self.view.is_apart(region)
    }

    pub(crate) fn is_member(&self, region: &RegionId) -> bool {
        let is_configured = self.view.config.named_regions.contains(region)
            || self.view.config.spokes.contains(region);
        self.is_listed(region)
            || self.is_configured_data_centre(region)
            || (is_configured && self.is_wanted(region))
    }

    /// Returns true if the configuration names a data centre that this gateway is meant to reach, or
    /// has a seed there.
    pub(crate) fn is_configured_data_centre(&self, region: &RegionId) -> bool {
        (self.view.config.named_regions.contains(region)
            || self.view.fabric.role.seeds.has_region(region))
            && !self.view.adverts.sites().contains(region)
            && !self.rules.removed_regions().contains(region)
            && self.is_wanted(region)
    }

    /// Checks that an operator may forget a region.
    pub(crate) fn may_forget(&self, region: &RegionId) -> Result<(), &'static str> {
        let is_linked =
            self.view.peers.values().any(|it| it.region() == region && it.link().is_some());
        let known = self.view.adverts.roster().get(region);
        if self.rules.region_list().member_description(region).is_some() {
            Err("the list has this region: use antiphon region remove")
        } else if region == self.view.region()
            || is_linked
            || known.is_some_and(|it| it.absence.is_none())
        {
            Err("the region still has a link: stop its gateways first")
        } else if known.is_some_and(|it| it.is_claimed) {
            Err("its hub still expects it: forget it there first")
        } else if self.is_configured_data_centre(region) {
            Err(
                "the configuration has this region: remove it from [identity] names and [link] seeds",
            )
        } else {
            Ok(())
        }
    }

    /// Keeps the collectives that a region has forwarded beside an observer, while one of its gateways is
    /// lost. The observer's offer alone would make the region look like one that wants no requests.
    ///
    /// In a member region, that includes a gateway which has shut down cleanly, because a member stays
    /// expected until an operator removes it.
    pub(crate) fn keep_lost_forwarders(
        &self,
        region: &RegionId,
        known: &RosterEntry,
        new: &mut RosterEntry,
    ) {
        let beside_observer = &known.offer.collectives & &known.offer.observed;
        let only_observed = &new.offer.observed - &new.offer.collectives;
        let hidden = &beside_observer & &only_observed;
        let mut lost = &known.gateways - &new.gateways;
        lost.retain(|gateway| !self.rules.excludes(region, gateway));
        if !self.is_member(region) {
            lost.retain(|gateway| !self.members.leaves_in_order(gateway, self.view));
        }
        if !hidden.is_empty() && !lost.is_empty() {
            extend(&mut new.offer.collectives, &hidden);
            extend(&mut new.gateways, &lost);
            new.is_offer_current = false;
        }
    }

    /// Returns what links, adverts and the list show about each expected region without a good route.
    pub(crate) fn unreached_regions(&self) -> BTreeMap<RegionId, AbsenceEvidence> {
        let peers = self.view.peers.values().filter(|peer| peer.works() && !peer.is_draining());
        let ages: BTreeMap<_, _> =
            peers.map(|it| (it.region(), it.link_age(self.view.now.mono))).collect();
        let table = self.view.fabric.routes.cached_table(self.view.region());
        let mut all = BTreeMap::new();
        for (region, expected) in self.view.adverts.roster().iter() {
            if table
                .and_then(|table| table.route_to_region(region))
                .is_some_and(|it| !it.is_suspect())
            {
                continue;
            }
            let runs = ages.get(region).is_some_and(|age| *age >= LINKED_AFTER);
            let cause =
                if runs { AbsenceCause::Running } else { self.cause_of_absence(region, expected) };
            let unreached = AbsenceEvidence {
                cause,
                is_linked: ages.contains_key(region),
                has_adverts: self.view.adverts.database().gateways_of(region).next().is_some(),
                is_member: self.is_member(region),
                is_wanted: self.is_wanted(region),
                is_gone: self.rules.removed_regions().contains(region)
                    || self.view.is_apart(region),
            };
            all.insert(region.clone(), unreached);
        }
        all
    }

    fn cause_of_absence(&self, region: &RegionId, expected: &RosterEntry) -> AbsenceCause {
        let (database, table) = (
            self.view.adverts.database(),
            self.view.fabric.routes.cached_table(self.view.region()),
        );
        let leaves = |gateway: &GatewayId| self.members.leaves_in_order(gateway, self.view);
        let answers = |gateway: &GatewayId| {
            self.view.peers.get(gateway).is_some_and(|peer| peer.works())
                || table
                    .and_then(|table| table.route_to_gateway(gateway))
                    .is_some_and(|it| !it.is_suspect())
        };
        let before = expected.absence.map(|absence| absence.cause);
        if database.gateways_of(region).any(|gateway| answers(gateway) && !leaves(gateway)) {
            AbsenceCause::Running
        } else if self.view.now.mono < expected.refused_until {
            AbsenceCause::Refused
        } else if expected.is_only_named {
            AbsenceCause::NeverLinked
        } else if !expected.gateways.is_empty() && expected.gateways.iter().all(leaves) {
            AbsenceCause::Stopped
        } else {
            // The adverts that showed an orderly stop expire.
            let lasts = |it: &_| matches!(it, AbsenceCause::Stopped | AbsenceCause::Unseen);
            before.filter(lasts).unwrap_or(AbsenceCause::Unreachable)
        }
    }

    /// Returns the behaviour of a gateway that another hub names as its spoke.
    pub(crate) fn conduct_of(
        &self,
        gateway: &GatewayId,
        topology: &Topology,
    ) -> AllegedSpokeBehaviour {
        let takes_dials = topology.presence.as_ref().is_none_or(|presence| presence.reach.is_all());
        if topology.spoke {
            return AllegedSpokeBehaviour::Agrees;
        }
        let Some(peer) = self.view.peers.get(gateway) else {
            return AllegedSpokeBehaviour::Unknown;
        };
        let listed = self.rules.region_list().member_description(peer.region());
        let listed = listed.and_then(|region| region.gateways.get(gateway));
        let has_address = listed.is_some_and(|listed| listed.address.is_some())
            || self.members.dialer().answered_seeds().any(|seed| seed == gateway);
        if self.view.adverts.sharing_rules().is_our_spoke(peer) {
            AllegedSpokeBehaviour::Agrees
        } else if has_address && takes_dials && peer.is_synchronised() {
            AllegedSpokeBehaviour::ConfiguredPeer
        } else {
            AllegedSpokeBehaviour::Peer
        }
    }
}
