//! Applies the list of regions to links, members, adverts and orders.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    Action, Config, Endpoint, Gateway, GatewayId, Hello, LinkId, RegionId,
    gateway::{
        fabric::{comparisons::Comparisons, peer::Peer},
        rules::disputes::Disputes,
    },
    regions::{EntryRefusal, Exclusion, RegionList, SignedEntry, Source, is_whole_list},
};

impl Gateway {
    /// Returns the list of regions. It is empty if the gateway has never used one.
    #[must_use]
    pub const fn region_list(&self) -> &RegionList {
        self.rules.membership.list()
    }

    /// Returns true if the list is whole. Only then may the driver store it.
    #[must_use]
    pub const fn has_region_list(&self) -> bool {
        self.rules.membership.has_list()
    }

    /// Returns the other regions that are removed, or that the configuration refuses.
    #[must_use]
    pub const fn removed_regions(&self) -> &BTreeSet<RegionId> {
        self.rules.membership.removed()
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
        self.rules.membership.excludes_address(endpoint)
    }

    /// Returns the reason why the list keeps this gateway from carrying messages.
    #[must_use]
    pub const fn exclusion(&self) -> Option<Exclusion> {
        self.rules.membership.exclusion()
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
        let mut merged = self.rules.membership.merge(&entries, source, &self.config);
        if let Some(hello) = from.and_then(|link| self.peers.at(link)).map(Peer::hello)
            && hello.region == self.me.region
            && self.rules.membership.note_disputes(hello, &entries)
        {
            self.review_disputes();
        }
        if !merged.changed.is_empty() {
            if self.rules.membership.has_list() {
                self.compare(|all, ours| all.offer_regions(&merged.changed, ours));
            }
            self.apply_membership();
            self.actions.push(Action::ListChanged { regions: merged.changed });
        }
        merged.refused.pop().map(|(_, refusal)| refusal)
    }

    /// Notes that the list is whole, so that this gateway may carry messages.
    pub(crate) fn complete_list(&mut self) {
        if self.rules.membership.complete(&self.config) {
            self.review_whole_list();
        }
    }

    /// Applies other signers, other refused regions, or another configured list.
    pub(crate) fn reconfigure_membership(&mut self, before: &Config) {
        let Config { regions, region_entries, .. } = &self.config;
        if *regions != before.regions || *region_entries != before.region_entries {
            self.rules.membership.configure(&self.config);
            self.retry_disputed_entries();
            self.review_whole_list();
        }
        // The seeds may be new.
        self.bar_seeds();
    }

    /// Handles the driver's report that it trusts other certificates than before.
    pub(crate) fn on_trust_changed(&mut self, is_revoked: bool, vouch_for: BTreeSet<RegionId>) {
        self.rules.membership.set_vouch_for(vouch_for);
        if self.rules.membership.set_certificate_revoked(is_revoked, &self.config) {
            self.apply_membership();
        }
        self.bar_seeds();
        self.members.forget_unlisted(self.rules.membership.list());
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
        self.apply_membership();
        self.compare(Comparisons::repeat_lists);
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
        self.members.dialer.bar_seeds(|seed| self.rules.membership.excludes_address(seed));
    }

    /// Returns the entries that this gateway has refused from its siblings.
    #[must_use]
    pub const fn list_disputes(&self) -> &Disputes {
        self.rules.membership.disputes()
    }

    pub(crate) fn on_disputed(&mut self, gateways: Vec<GatewayId>) {
        self.rules.membership.add_disputed(gateways, self.adverts.database());
    }

    /// Adds the disputed entries that today's keys have signed. Their sibling may be gone for good.
    pub(crate) fn retry_disputed_entries(&mut self) {
        let entries = self.list_disputes().stored().into_values().flatten().collect();
        self.merge_entries(entries, Source::Untrusted, None);
        self.review_disputes();
    }

    /// Reviews the disputes if a sibling has left. They can last for weeks, so other events must not
    /// pay for them.
    pub(crate) fn review_stale_disputes(&mut self) {
        if self.list_disputes().is_stale(&self.peers) {
            self.review_disputes();
        }
    }

    pub(crate) fn review_disputes(&mut self) {
        self.actions.extend(self.rules.membership.review_disputes(&self.config, &self.peers));
    }
}
