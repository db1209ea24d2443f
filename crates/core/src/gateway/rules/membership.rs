//! The effects of the list of regions: which regions and gateways are excluded, and which are dialled.
//!
//! The driver derives its trust in certificates from the same list. The checks here do not depend on
//! it, so that they also hold for what was verified a moment before a change.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    Action, Config, Endpoint, Gateway, GatewayId, Hello, LinkId, RegionId,
    gateway::{fabric::peer::Peer, rules::disputes::Disputes},
    regions::{EntryRefusal, Exclusion, RegionList, SignedEntry, Source, is_whole_list},
};

/// The list of regions, and what follows from it. The list limits all collections.
#[derive(Debug)]
pub(crate) struct Membership {
    list: RegionList,
    /// True once the list is whole: it was stored or configured, or a sibling has supplied it.
    has_list: bool,
    /// The other regions that are removed, or that the configuration refuses.
    removed: BTreeSet<RegionId>,
    /// The members and our own region, if the configuration refuses all others.
    only: Option<BTreeSet<RegionId>>,
    disputes: Disputes,
    /// The names of revoked gateways, by region.
    revoked: BTreeMap<RegionId, BTreeSet<GatewayId>>,
    /// The listed addresses of all these gateways.
    addresses: BTreeSet<Endpoint>,
    /// The listed regions whose callers our region vouches for, as the driver reports them.
    vouch_for: BTreeSet<RegionId>,
    /// True if the driver has found our own certificate in a revocation.
    is_certificate_revoked: bool,
    /// The reason why this gateway carries nothing.
    exclusion: Option<Exclusion>,
}

impl Membership {
    pub(crate) fn new(config: &Config) -> Self {
        let mut membership = Self {
            list: RegionList::new(config.fabric.clone(), Vec::new()),
            has_list: false,
            removed: BTreeSet::new(),
            only: None,
            disputes: Disputes::default(),
            revoked: BTreeMap::new(),
            addresses: BTreeSet::new(),
            vouch_for: BTreeSet::new(),
            is_certificate_revoked: false,
            exclusion: None,
        };
        membership.configure(config);
        membership.review(config);
        membership
    }

    /// Takes the signers and the entries of a configuration.
    fn configure(&mut self, config: &Config) {
        self.list.set_signers(config.regions.clone().unwrap_or_default().signers);
        if let Some(entries) = &config.region_entries {
            self.list.merge(entries.iter().cloned(), Source::Trusted);
            self.has_list = true;
        }
    }

    /// Returns true if a region is removed, or the configuration refuses it.
    fn bars(&self, region: &RegionId) -> bool {
        self.removed.contains(region) || self.only.as_ref().is_some_and(|all| !all.contains(region))
    }

    /// Returns true if the gateway is revoked, or its region is removed or refused.
    pub(crate) fn excludes(&self, region: &RegionId, gateway: &GatewayId) -> bool {
        self.bars(region) || self.revoked.get(region).is_some_and(|names| names.contains(gateway))
    }

    /// Returns true if no message may come from another region or go to it.
    pub(crate) fn shuts_out(&self, region: &RegionId, ours: &RegionId) -> bool {
        region != ours && (self.exclusion.is_some() || self.bars(region))
    }

    /// Works out what the list excludes.
    fn review(&mut self, config: &Config) {
        let list = &self.list;
        let refused = config.regions.iter().flat_map(|settings| &settings.refuse);
        let removed = list.regions().filter(|region| list.is_removed(region));
        self.removed = removed.chain(refused).cloned().collect();
        // The gateways of a removed region keep their links with each other.
        self.removed.remove(&config.region);
        let is_strict = config.regions.as_ref().is_some_and(|it| !it.unlisted.is_allowed());
        let members = list.regions().filter(|region| list.member(region).is_some());
        self.only = is_strict.then(|| members.chain([&config.region]).cloned().collect());
        let revoked = list.regions().map(|region| (region.clone(), list.revoked(region).gateways));
        self.revoked = revoked.filter(|(_, names)| !names.is_empty()).collect();
        let mut addresses = BTreeSet::new();
        for region in self.removed.iter().chain(self.revoked.keys()) {
            let gateways = list.description(region).into_iter().flat_map(|it| &it.gateways);
            let excluded = gateways.filter(|(name, _)| self.excludes(region, name));
            addresses.extend(excluded.filter_map(|(_, gateway)| gateway.address.clone()));
        }
        self.addresses = addresses;
        self.exclusion = if config.regions.is_some() && !self.has_list {
            Some(Exclusion::NoList)
        } else if list.is_removed(&config.region) {
            Some(Exclusion::Removed)
        } else if list.has_lapsed(&config.region, config.region_entries.as_deref().unwrap_or(&[])) {
            Some(Exclusion::Lapsed)
        } else {
            let is_named = self.excludes(&config.region, &config.gateway);
            (is_named || self.is_certificate_revoked).then_some(Exclusion::Revoked)
        };
    }

    pub(crate) const fn list(&self) -> &RegionList {
        &self.list
    }

    pub(crate) const fn has_list(&self) -> bool {
        self.has_list
    }

    pub(crate) const fn removed(&self) -> &BTreeSet<RegionId> {
        &self.removed
    }

    /// Returns true if our region vouches for callers of another one.
    pub(crate) fn vouches_for(&self, region: &RegionId, config: &Config) -> bool {
        let all = [&config.vouch_for, &self.vouch_for];
        *region != config.region && all.iter().any(|regions| regions.contains(region))
    }
}

impl Gateway {
    /// Returns the list of regions. It is empty if the gateway has never used one.
    #[must_use]
    pub const fn region_list(&self) -> &RegionList {
        &self.rules.membership.list
    }

    /// Returns true if the list is whole. Only then may the driver store it.
    #[must_use]
    pub const fn has_region_list(&self) -> bool {
        self.rules.membership.has_list
    }

    /// Returns the other regions that are removed, or that the configuration refuses.
    #[must_use]
    pub const fn removed_regions(&self) -> &BTreeSet<RegionId> {
        &self.rules.membership.removed
    }

    /// Returns the regions of peers that the list does not describe.
    #[must_use]
    pub fn unlisted_regions(&self) -> BTreeSet<RegionId> {
        let linked = self.peers.values().map(|peer| peer.region());
        linked.filter(|region| self.region_list().description(region).is_none()).cloned().collect()
    }

    /// Returns true if the list has this address for a gateway that is revoked or removed.
    #[must_use]
    pub fn is_excluded_address(&self, endpoint: &Endpoint) -> bool {
        self.rules.membership.addresses.contains(endpoint)
    }

    /// Returns the reason why the list keeps this gateway from carrying messages.
    #[must_use]
    pub const fn exclusion(&self) -> Option<Exclusion> {
        self.rules.membership.exclusion
    }

    /// Handles entries from the state directory, or from an operator.
    pub(crate) fn on_entries_given(&mut self, entries: Vec<Arc<SignedEntry>>, source: Source) {
        let is_whole = is_whole_list(&entries, &self.me.region);
        let is_accepted = self.merge_entries(entries, source, None).is_none();
        if source != Source::Untrusted || (is_whole && is_accepted) {
            self.complete_list();
        }
    }

    /// Adds entries to the list, and applies them. Returns the reason if one was refused. `from` is
    /// the link of the peer that has sent them.
    pub(crate) fn merge_entries(
        &mut self,
        entries: Vec<Arc<SignedEntry>>,
        source: Source,
        from: Option<LinkId>,
    ) -> Option<EntryRefusal> {
        let Membership { disputes, list, .. } = &mut self.rules.membership;
        let mut merged = list.merge(entries.iter().cloned(), source);
        if let Some(hello) = from.and_then(|link| self.peers.at(link)).map(Peer::hello)
            && hello.region == self.me.region
            && disputes.note(hello, &entries, list)
        {
            self.review_disputes();
        }
        if !merged.changed.is_empty() {
            self.rules.membership.review(&self.config);
            if self.rules.membership.has_list {
                self.offer_list_changes(&merged.changed);
            }
            self.apply_membership();
            self.actions.push(Action::ListChanged { regions: merged.changed });
        }
        merged.refused.pop().map(|(_, refusal)| refusal)
    }

    /// Notes that the list is whole, so that this gateway may carry messages.
    pub(crate) fn complete_list(&mut self) {
        if !std::mem::replace(&mut self.rules.membership.has_list, true) {
            self.review_whole_list();
        }
    }

    /// Applies other signers, other refused regions, or another configured list.
    pub(crate) fn reconfigure_membership(&mut self, before: &Config) {
        let Config { regions, region_entries, .. } = &self.config;
        if *regions != before.regions || *region_entries != before.region_entries {
            self.rules.membership.configure(&self.config);
            self.review_whole_list();
        }
        // The seeds may be new.
        self.bar_seeds();
    }

    /// Handles the driver's report that it trusts other certificates than before.
    pub(crate) fn on_trust_changed(&mut self, is_revoked: bool, vouch_for: BTreeSet<RegionId>) {
        let membership = &mut self.rules.membership;
        membership.vouch_for = vouch_for;
        if std::mem::replace(&mut membership.is_certificate_revoked, is_revoked) != is_revoked {
            membership.review(&self.config);
            self.apply_membership();
        }
        self.bar_seeds();
        self.members.forget_unlisted(&self.rules.membership.list);
        self.enter_listed_members();
        self.reconfigure_dialing();
        // Adverts of a new region may have arrived before its entry, and have been rejected.
        self.actions.extend(self.adverts.digests(&self.peers, self.now));
    }

    /// Returns the reason if the list forbids a link with this peer.
    pub(crate) fn list_rejection(&self, peer: &Hello) -> Option<&'static str> {
        if self.rules.membership.excludes(&peer.region, &peer.gateway) {
            Some("the gateway is revoked, or its region is removed or refused")
        } else if self.exclusion() == Some(Exclusion::NoList) && peer.region != self.me.region {
            Some("this gateway has no list of regions yet")
        } else {
            None
        }
    }

    fn review_whole_list(&mut self) {
        self.rules.membership.review(&self.config);
        self.apply_membership();
        self.compare_lists_again();
        self.actions.push(Action::ListChanged { regions: BTreeSet::new() });
    }

    /// Ends all that this gateway has to do with excluded regions and gateways.
    fn apply_membership(&mut self) {
        let rejected = |(name, peer): (&GatewayId, &Peer)| {
            Some((name.clone(), self.list_rejection(peer.hello())?))
        };
        for (gateway, reason) in self.peers.iter().filter_map(rejected).collect::<Vec<_>>() {
            self.end_session(&gateway, reason);
        }
        self.forget_excluded();
        self.review_disputes();
        self.bar_seeds();
        self.local.joining.wake();
        self.review_avoided_links();
    }

    fn forget_excluded(&mut self) {
        let membership = &self.rules.membership;
        let advertised = self.adverts.database().gateways();
        let hinted = self.adverts.hints().all().map(|(region, gateway, _)| (gateway, region));
        let excluded = advertised.chain(hinted).filter(|(name, of)| membership.excludes(of, name));
        let excluded: Vec<GatewayId> = excluded.map(|(gateway, _)| gateway.clone()).collect();
        let members = self.members.iter().map(|(_, known)| &known.member);
        let members = members.filter(|member| membership.excludes(&member.region, &member.gateway));
        for member in members.cloned().collect::<Vec<_>>() {
            self.members.forget_of_region(&member.gateway, &member.region);
        }
        self.on_distrusted(&excluded);
        self.rules.forget_orders_of_removed();
    }

    fn bar_seeds(&mut self) {
        let addresses = &self.rules.membership.addresses;
        self.members.dialer.bar_seeds(|seed| addresses.contains(seed));
    }

    /// Returns the entries that this gateway has refused from its siblings.
    #[must_use]
    pub const fn list_disputes(&self) -> &Disputes {
        &self.rules.membership.disputes
    }

    pub(crate) fn on_disputed(&mut self, gateways: Vec<GatewayId>) {
        self.rules.membership.disputes.add_gateways(gateways, self.adverts.database());
    }

    pub(crate) fn review_disputes(&mut self) {
        let Membership { disputes, list, .. } = &mut self.rules.membership;
        let list = self.config.regions.is_some().then_some(&*list);
        self.actions.extend(disputes.review(list, &self.peers));
    }
}
