//! The contents of the stored adverts, by gateway and region.

use std::time::Duration;

use super::{Database, Entry};
use crate::{
    Advert, AdvertContent, AdvertKind, EndToEnd, GatewayId, GatewayState, Offer, OriginKey,
    RegionId, Topology,
};

impl Database {
    /// Returns the topology of every gateway, with its region.
    pub(crate) fn topologies(&self) -> impl Iterator<Item = (&GatewayId, &RegionId, &Topology)> {
        let drafts = self.adverts().map(|advert| &advert.draft);
        drafts.filter_map(|draft| Some((&draft.gateway, &draft.region, draft.content.topology()?)))
    }

    /// Returns the region and the topology of a gateway.
    pub(crate) fn topology(&self, gateway: &GatewayId) -> Option<(&RegionId, &Topology)> {
        let draft = &self.get(gateway, AdvertKind::Topology)?.advert.draft;
        Some((&draft.region, draft.content.topology()?))
    }

    /// Returns the offers of all gateways that have not left, and those that the roster remembers, with
    /// their regions.
    pub(crate) fn offers(&self) -> impl Iterator<Item = (&RegionId, &Offer)> + Clone {
        let current =
            self.entries.values().filter_map(|Entry { advert: Advert { draft, .. }, .. }| {
                let offer = draft.content.offer()?;
                self.stays(&draft.gateway).then_some((&draft.region, offer))
            });
        current.chain(self.roster.last_known_stale_offers())
    }

    pub(crate) fn offer(&self, gateway: &GatewayId) -> Option<&Offer> {
        self.get(gateway, AdvertKind::Offer)?.advert.draft.content.offer()
    }

    /// Returns a hub's links with spokes, if they are from the same incarnation as its topology.
    pub(crate) fn spoke_links(&self, hub: &GatewayId) -> Option<&crate::SpokeLinks> {
        self.spoke_report(hub).map(|report| &report.links)
    }

    /// Returns the whole advert that has these links.
    pub(crate) fn spoke_report(&self, hub: &GatewayId) -> Option<&crate::SpokeReport> {
        let draft = &self.get(hub, AdvertKind::SpokeLinks)?.advert.draft;
        let AdvertContent::SpokeLinks(links) = &draft.content else { return None };
        let topology = self.stamp(hub, AdvertKind::Topology)?;
        (topology.incarnation == draft.stamp.incarnation).then_some(links)
    }

    /// Returns true if any gateway of this region has sent an advert, or the region is expected
    /// back.
    pub(crate) fn knows(&self, region: &RegionId) -> bool {
        self.regions.contains_key(region) || self.roster.get(region).is_some()
    }

    /// Returns the regions of all gateways that advertise this key, or did until recently. Only one
    /// of them has made it, but any gateway can advertise it too.
    pub(crate) fn regions_of_key(
        &self,
        key: OriginKey,
        now: Duration,
    ) -> impl Iterator<Item = &RegionId> {
        let current = self.keys.gateways(key).filter_map(|gateway| self.topology(gateway));
        current.map(|(region, _)| region).chain(self.keys.former_regions(key, now))
    }

    fn stays(&self, gateway: &GatewayId) -> bool {
        self.topology(gateway).is_some_and(|(_, topology)| topology.state != GatewayState::Left)
    }

    /// Returns true if a preferred gateway is in the destination region and can publish there.
    pub(crate) fn is_usable(&self, gateway: &GatewayId, end: &EndToEnd) -> bool {
        self.topology(gateway).is_some_and(|(region, topology)| {
            *region == end.to && topology.broker && topology.state.takes_frames()
        })
    }

    /// Returns true if a gateway advertises that it only observes.
    pub(crate) fn observes(&self, gateway: &GatewayId) -> bool {
        let offer = self.offer(gateway);
        offer.is_some_and(|offer| offer.collectives.is_empty() && !offer.observed.is_empty())
    }

    /// Returns true if one of two regions advertises that it hears the other's broker. Neither then
    /// forwards to the other.
    pub(crate) fn advertises_native_join(&self, first: &RegionId, other: &RegionId) -> bool {
        let hears = |(_, region, topology): (_, &RegionId, &Topology)| {
            (region == first && topology.native.contains(other))
                || (region == other && topology.native.contains(first))
        };
        self.topologies().any(hears)
    }
}
