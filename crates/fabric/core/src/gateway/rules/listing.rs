//! Applies the list of regions to links, members, adverts and orders.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    Action, Config, Endpoint, Gateway, GatewayId, LinkId, RegionId,
    gateway::{
        fabric::peer::Peer,
        parts::rules::{comparisons::Arrived, disputes::Disputes},
        view,
    },
    regions::{
        EntryRefusal, Exclusion, ListComparisonMessage, RegionList, SignedEntry, Source,
        can_serve_as_first_list,
    },
};

impl Gateway {
    /// Returns the list of regions. It is empty if the gateway has never used one.
    #[must_use]
    pub const fn region_list(&self) -> &RegionList {
        self.rules.region_list()
    }

    /// Returns true if the list is whole. Only then may the driver store it.
    #[must_use]
    pub const fn has_region_list(&self) -> bool {
        self.rules.has_region_list()
    }

    /// Returns the other regions that are removed, or that the configuration refuses.
    #[must_use]
    pub const fn removed_regions(&self) -> &BTreeSet<RegionId> {
        self.rules.removed_regions()
    }

    /// Returns the regions of peers that the list does not describe.
    #[must_use]
    pub fn unlisted_regions(&self) -> BTreeSet<RegionId> {
        let linked = self.peers.values().map(|peer| peer.region());
        linked
            .filter(|region| self.region_list().latest_description(region).is_none())
            .cloned()
            .collect()
    }

    /// Returns true if the list has this address for a gateway that is revoked or removed.
    #[must_use]
    pub fn is_excluded_address(&self, endpoint: &Endpoint) -> bool {
        self.rules.excludes_address(endpoint)
    }

    /// Returns the reason why the list keeps this gateway from carrying messages.
    #[must_use]
    pub const fn exclusion(&self) -> Option<Exclusion> {
        self.rules.exclusion()
    }

    /// Handles entries from the state directory, or from an operator.
    pub(crate) fn on_entries_given(&mut self, entries: Vec<Arc<SignedEntry>>, source: Source) {
        let is_whole = can_serve_as_first_list(&entries, &self.me.region);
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
        let mut merged =
            self.rules.merge_entries(&entries, source, from, view!(self), &mut self.actions);
        if !merged.changed.is_empty() {
            self.apply_membership();
            self.actions.push(Action::ListChanged { regions: merged.changed });
        }
        merged.refused.pop().map(|(_, refusal)| refusal)
    }

    /// Notes that the list is whole, so that this gateway may carry messages.
    pub(crate) fn complete_list(&mut self) {
        if self.rules.complete_list(&self.config) {
            self.review_whole_list();
        }
    }

    /// Applies other signers, other refused regions, or another configured list.
    pub(crate) fn reconfigure_membership(&mut self, before: &Config) {
        let Config { regions, region_entries, .. } = &self.config;
        if *regions != before.regions || *region_entries != before.region_entries {
            self.rules.configure_list(&self.config);
            self.retry_disputed_entries();
            self.review_whole_list();
        }
        // The seeds may be new.
        self.members.bar_seeds(&self.rules);
    }

    /// Handles the driver's report that it trusts other certificates than before.
    pub(crate) fn on_trust_changed(&mut self, is_revoked: bool, vouch_for: BTreeSet<RegionId>) {
        self.rules.set_vouch_for(vouch_for);
        if self.rules.set_certificate_revoked(is_revoked, &self.config) {
            self.apply_membership();
        }
        self.members.bar_seeds(&self.rules);
        self.members.forget_unlisted(self.rules.region_list());
        self.members.enter_listed(view!(self), &self.rules);
        self.members.reconfigure_dialing(view!(self), &self.rules);
        // Adverts of a new region may have arrived before its entry, and have been rejected.
        self.actions.extend(self.adverts.send_digest_to_all(&self.peers, self.now));
    }

    fn review_whole_list(&mut self) {
        self.apply_membership();
        self.rules.compare_lists_again(view!(self), &mut self.actions);
        self.actions.push(Action::ListChanged { regions: BTreeSet::new() });
    }

    /// Ends all that this gateway has to do with excluded regions and gateways.
    fn apply_membership(&mut self) {
        let rejected = |(name, peer): (&GatewayId, &Peer)| {
            Some((name.clone(), self.rules.list_rejection(peer.hello(), self.view())?))
        };
        for (gateway, reason) in self.peers.iter().filter_map(rejected).collect::<Vec<_>>() {
            self.end_session(&gateway, reason);
        }
        self.forget_excluded();
        self.rules.review_disputes(view!(self), &mut self.actions);
        self.members.bar_seeds(&self.rules);
        self.broker.wake_joining();
        self.review_avoided_links();
        let names = self.federation_names();
        if names != self.config.federation {
            self.config.federation = names;
            self.actions.extend(self.broker.reconfigure(&self.config, self.now.mono));
        }
    }

    /// Returns the names that this gateway serves to federated clients. If it serves its own region
    /// under that region's name, it does the same for each member of the list.
    pub(crate) fn federation_names(&self) -> BTreeMap<String, RegionId> {
        let mut names = self.declared_federation.clone();
        let ours = &self.me.region;
        if self.config.regions.is_none() || names.get(ours.as_str()) != Some(ours) {
            return names;
        }
        let members = self.region_list().members().map(|(region, _)| region);
        for region in members.filter(|region| !self.removed_regions().contains(*region)) {
            names.entry(region.to_string()).or_insert_with(|| region.clone());
        }
        names
    }

    fn forget_excluded(&mut self) {
        let advertised = self.adverts.database().gateways();
        let hinted = self.adverts.hints().all().map(|(region, gateway, _)| (gateway, region));
        let excluded = advertised.chain(hinted).filter(|(name, of)| self.rules.excludes(of, name));
        let excluded: Vec<GatewayId> = excluded.map(|(gateway, _)| gateway.clone()).collect();
        let members = self.members.iter().map(|(_, known)| &known.member);
        let members = members.filter(|member| self.rules.excludes(&member.region, &member.gateway));
        for member in members.cloned().collect::<Vec<_>>() {
            self.members.forget_of_region(&member.gateway, &member.region);
        }
        self.on_distrusted(&excluded);
        // A region may also be expected because of a gateway whose adverts expired long ago.
        let mut remembered = Vec::new();
        for (region, known) in self.adverts.roster().regions_with_stale_offer() {
            let revoked = known.gateways.iter().find(|name| self.rules.excludes(region, name));
            remembered.extend(revoked.map(|gateway| (gateway.clone(), region.clone())));
        }
        for (gateway, region) in remembered {
            self.note_adverts_of(&gateway, &region);
        }
        self.rules.forget_orders_of_removed();
    }

    /// Returns the entries that this gateway has refused from its siblings.
    #[must_use]
    pub const fn list_disputes(&self) -> &Disputes {
        self.rules.list_disputes()
    }

    /// Adds the disputed entries that today's keys have signed. Their sibling may be gone for good.
    pub(crate) fn retry_disputed_entries(&mut self) {
        let entries = self.list_disputes().stored().into_values().flatten().collect();
        self.merge_entries(entries, Source::Untrusted, None);
        self.rules.review_disputes(view!(self), &mut self.actions);
    }

    pub(crate) fn on_list_message(&mut self, link: LinkId, message: ListComparisonMessage) {
        let Some(peer) = self.peers.at(link).map(|peer| peer.hello().clone()) else { return };
        let is_sibling = peer.region == self.me.region;
        // The peer is remembered even if this gateway uses no list, because a reload may change that.
        let arrived = self.rules.on_list_message(link, message, view!(self), &mut self.actions);
        if self.config.regions.is_none() {
            return;
        }
        if let Some((region, entries)) = arrived {
            let is_first_list = !self.has_region_list() && is_sibling;
            let source = if is_first_list { Source::Trusted } else { Source::Untrusted };
            let refusal = self.merge_entries(entries, source, Some(link));
            // A gateway whose keys sign only for some regions is meant to ignore the others.
            let fault = refusal.as_ref().filter(|why| !matches!(why, EntryRefusal::NoSigner(_)));
            let arrived = Arrived { link, key: region, refusal: fault.map(ToString::to_string) };
            let from = peer.gateway;
            self.actions.extend(refusal.map(|refusal| Action::EntryRefused { from, refusal }));
            self.rules.on_list_merged(arrived, view!(self), &mut self.actions);
        }
        if is_sibling && self.rules.has_fetched_list(link) {
            self.complete_list();
        }
    }

    /// Returns true if a linked peer has entries of the list that this gateway has refused.
    #[must_use]
    pub fn refuses_entries_of(&self, peer: &GatewayId) -> bool {
        self.rules.refuses_entries_of(peer, self.view())
    }
}
