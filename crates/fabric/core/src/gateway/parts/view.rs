//! A read-only view of the fabric, which the other parts take as an argument.

mod absences;
mod offers;
mod origins;
mod routes;

use crate::{
    Config, Creator, GatewayId, Now, RegionId,
    gateway::fabric::{
        Fabric,
        adverts::Adverts,
        names::{NameUse, contains_word},
        peers::Peers,
    },
};

/// The configuration, links and topology of this gateway at the time of one event.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FabricView<'a> {
    pub(crate) config: &'a Config,
    pub(crate) me: &'a Creator,
    pub(crate) adverts: &'a Adverts,
    pub(crate) fabric: &'a Fabric,
    pub(crate) peers: &'a Peers,
    pub(crate) now: Now,
}

impl<'a> FabricView<'a> {
    pub(crate) fn region(self) -> &'a RegionId {
        &self.me.region
    }

    /// Returns the region of a gateway, according to its adverts or its link.
    pub(crate) fn region_of(self, gateway: &GatewayId) -> Option<&'a RegionId> {
        if *gateway == self.me.gateway {
            return Some(&self.me.region);
        }
        let advertised = self.adverts.database().topology(gateway).map(|(region, _)| region);
        advertised.or_else(|| self.peers.get(gateway).map(|peer| peer.region()))
    }

    /// Returns true if this is another spoke, which this gateway is not meant to know.
    pub(crate) fn is_apart(self, region: &RegionId) -> bool {
        self.adverts.sites().is_apart(region)
    }

    /// Returns true if our region is a site, and has the patterns of its hubs.
    pub(crate) fn knows_sites(self) -> bool {
        self.adverts.sites().has_agreement()
    }

    /// Returns true if our region is a site, or will be one unless a silent seed contradicts.
    pub(crate) fn may_be_site(self) -> bool {
        self.adverts.sites().contains(self.region())
            || (self.config.spokes.is_empty() && self.fabric.role.seeds.all_name(self.region()))
    }

    /// Returns the region that a name belongs to, if a gateway of `region` must not use it.
    pub(crate) fn name_conflict(
        self,
        gateway: &GatewayId,
        region: &RegionId,
        name_use: NameUse,
    ) -> Option<&'a RegionId> {
        if region == self.region() {
            return None;
        }
        let linked = self.peers.get(gateway).map(|peer| peer.region());
        let reserved = || self.fabric.reserved_names.region_of(gateway, self.now.mono);
        let linked = linked.or_else(reserved);
        let name_use = if linked == Some(region) { NameUse::Link } else { name_use };
        let advertised = self.adverts.database().region_of(gateway);
        let claim = |region: &RegionId, name_use| (self.name_fit(gateway, region), name_use);
        let owns = |other: &RegionId, its_use: NameUse| {
            other != region && claim(other, its_use) >= claim(region, name_use)
        };
        let linked = linked.filter(|other| owns(other, NameUse::Link));
        linked.or_else(|| advertised.filter(|other| owns(other, NameUse::Advert)))
    }

    /// Returns how well a name fits a region. Our own region takes precedence over all others, and
    /// a long id over a short one: `eu-west-1` belongs to `eu-west`, not to `eu`.
    pub(crate) fn name_fit(self, gateway: &GatewayId, region: &RegionId) -> usize {
        if region == self.region() {
            usize::MAX
        } else if contains_word(gateway.as_str(), region.as_str()) {
            region.as_str().len()
        } else {
            0
        }
    }
}
