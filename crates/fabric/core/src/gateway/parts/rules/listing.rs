//! Changes of the signed list of regions, and the peers that it admits.

use std::{collections::BTreeSet, sync::Arc};

use super::{Rules, disputes::Disputes};
use crate::{
    Action, Config, Endpoint, GatewayId, Hello, LinkId, RegionId,
    gateway::{fabric::peer::Peer, parts::view::FabricView},
    regions::{
        Exclusion, MergeOutcome, RegionList, SignedEntry, Source, UnverifiedEntriesBySibling,
    },
};

impl Rules {
    /// Returns the list of regions. It is empty if the gateway has never used one.
    pub(crate) const fn region_list(&self) -> &RegionList {
        self.membership.list()
    }

    /// Returns true if the list is whole. Only then may the driver store it.
    pub(crate) const fn has_region_list(&self) -> bool {
        self.membership.has_list()
    }

    /// Returns the other regions that are removed, or that the configuration refuses.
    pub(crate) const fn removed_regions(&self) -> &BTreeSet<RegionId> {
        self.membership.removed()
    }

    /// Returns the reason why the list keeps this gateway from carrying messages.
    pub(crate) const fn exclusion(&self) -> Option<Exclusion> {
        self.membership.exclusion()
    }

    /// Returns the entries that this gateway has refused from its siblings.
    pub(crate) const fn list_disputes(&self) -> &Disputes {
        self.membership.disputes()
    }

    /// Returns the reason if the list forbids a link with this peer.
    pub(crate) fn list_rejection(
        &self,
        peer: &Hello,
        view: FabricView<'_>,
    ) -> Option<&'static str> {
        if self.membership.excludes(&peer.region, &peer.gateway) {
            Some("the gateway is revoked, or its region is removed or refused")
        } else if self.exclusion() == Some(Exclusion::NoList) && peer.region != view.me.region {
            Some("this gateway has no list of regions yet")
        } else {
            None
        }
    }

    pub(crate) fn on_disputed(&mut self, gateways: Vec<GatewayId>, view: FabricView<'_>) {
        self.membership.add_disputed(gateways, view.adverts.database());
    }

    /// Reviews the disputes if a sibling has left. They can last for weeks, so other events must not
    /// pay for them.
    pub(crate) fn review_stale_disputes(
        &mut self,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        if self.list_disputes().is_stale(view.peers) {
            self.review_disputes(view, actions);
        }
    }

    pub(crate) fn review_disputes(&mut self, view: FabricView<'_>, actions: &mut Vec<Action>) {
        actions.extend(self.membership.review_disputes(view.config, view.peers));
    }

    /// Adds entries to the list, and offers the changes to the peers. `from` is the link of the peer that
    /// has sent them.
    pub(crate) fn merge_entries(
        &mut self,
        entries: &[Arc<SignedEntry>],
        source: Source,
        from: Option<LinkId>,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) -> MergeOutcome {
        let merged = self.membership.merge(entries, source, view.config);
        if let Some(hello) = from.and_then(|link| view.peers.at(link)).map(Peer::hello)
            && hello.region == view.me.region
            && self.membership.note_disputes(hello, entries)
        {
            self.review_disputes(view, actions);
        }
        if !merged.changed.is_empty() && self.membership.has_list() {
            self.compare(view, actions, |all, ours| all.offer_regions(&merged.changed, ours));
        }
        merged
    }

    /// Returns true if the gateway is revoked, or its region is removed or refused.
    pub(crate) fn excludes(&self, region: &RegionId, gateway: &GatewayId) -> bool {
        self.membership.excludes(region, gateway)
    }

    /// Returns true if the list has this address for a gateway that is revoked or removed.
    pub(crate) fn excludes_address(&self, endpoint: &Endpoint) -> bool {
        self.membership.excludes_address(endpoint)
    }

    /// Takes the signers and the entries of a configuration.
    pub(crate) fn configure_list(&mut self, config: &Config) {
        self.membership.configure(config);
    }

    /// Notes that the list is whole. Returns true if it was not before.
    pub(crate) fn complete_list(&mut self, config: &Config) -> bool {
        self.membership.complete(config)
    }

    /// Takes the listed regions whose callers our region vouches for.
    pub(crate) fn set_vouch_for(&mut self, regions: BTreeSet<RegionId>) {
        self.membership.set_vouch_for(regions);
    }

    /// Notes whether the list revokes our certificate. Returns true if that has changed.
    pub(crate) fn set_certificate_revoked(&mut self, is_revoked: bool, config: &Config) -> bool {
        self.membership.set_certificate_revoked(is_revoked, config)
    }

    /// Replaces the disputed entries. [`Self::review_disputes`] has to follow.
    pub(crate) fn replace_disputes(&mut self, entries: UnverifiedEntriesBySibling) {
        self.membership.replace_disputes(entries);
    }
}
