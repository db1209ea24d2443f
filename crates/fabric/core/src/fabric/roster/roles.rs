//! The roles of other regions: which of them are sites of other hubs, and which are data centres.
//!
//! The role matters in two ways. A site may be away without making commands fail, and its lifts do
//! not end the halts of other regions. So neither side may change a role alone:
//!
//! - If the hub `eu` names `us` as its spoke, for example through a pattern that is too wide, a
//!   gateway that knows `us` as a data centre does not accept that. Otherwise, an outage of `us`
//!   would be excused. The role is *disputed* until `us` itself reports that it is a spoke.
//! - If `shop-1` is known as a site and stops reporting that, it stays a site. Otherwise, it could
//!   gain the right to lift halts.

use std::collections::{BTreeMap, BTreeSet};

use crate::{ExpectedRegion, RegionId, RegionRole};

/// The role of each other region. Roles survive restarts, and are kept after a region is no longer
/// expected.
///
/// Limit: see [`Self::evict_unexpected_over_limit`].
#[derive(Debug, Default)]
pub(crate) struct RegionRoles(BTreeMap<RegionId, Role>);

#[derive(Debug)]
enum Role {
    DataCentre { is_disputed: bool },
    Site { hub: RegionId, has_agreed: bool },
}

/// The observed behaviour of a region that another hub names as its spoke. If its gateways behave
/// differently, the variant that is declared last takes precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AllegedSpokeBehaviour {
    /// The region has no link with this gateway, and does not report that it is a spoke.
    Unknown,
    /// The region has a link with this gateway, and does not report that it is a spoke.
    Peer,
    /// As for `Peer`, and an operator has also given this gateway the region's address, as a seed
    /// or in the signed list.
    ConfiguredPeer,
    /// The region reports that it is a spoke.
    Agrees,
}

impl RegionRoles {
    pub(crate) fn is_data_centre(&self, region: &RegionId) -> bool {
        matches!(self.0.get(region), Some(Role::DataCentre { .. }))
    }

    /// Records that a region is reached. It becomes a data centre, unless it already has a role.
    pub(super) fn on_region_reached(&mut self, region: &RegionId) {
        if !self.0.contains_key(region) {
            self.0.insert(region.clone(), Role::DataCentre { is_disputed: false });
        }
    }

    /// Handles a hub that names a region as its spoke. Returns true if the region is a site.
    pub(super) fn on_named_as_spoke(
        &mut self,
        region: &RegionId,
        hub: &RegionId,
        conduct: AllegedSpokeBehaviour,
    ) -> bool {
        let known = self.0.get(region);
        let has_agreed = conduct == AllegedSpokeBehaviour::Agrees
            || matches!(known, Some(Role::Site { has_agreed: true, .. }));
        let is_site = has_agreed
            || match known {
                Some(Role::DataCentre { .. }) => false,
                // At a first start, the hub's advert may arrive before our link with a data centre
                // is up, and make it a site by mistake. An address from an operator corrects that.
                Some(Role::Site { .. }) => conduct != AllegedSpokeBehaviour::ConfiguredPeer,
                None => conduct == AllegedSpokeBehaviour::Unknown,
            };
        let role = if is_site {
            Role::Site { hub: hub.clone(), has_agreed }
        } else {
            Role::DataCentre { is_disputed: true }
        };
        self.0.insert(region.clone(), role);
        is_site
    }

    /// Forgets the role of a data centre. A site keeps its role, because its lifts would otherwise
    /// end the halts of other regions.
    pub(super) fn forget_if_data_centre(&mut self, region: &RegionId) {
        if self.is_data_centre(region) {
            self.0.remove(region);
        }
    }

    /// Forgets the role of each site for which `is_peer(site, hub)` returns true.
    pub(super) fn forget_sites_that_became_peers(
        &mut self,
        is_peer: impl Fn(&RegionId, &RegionId) -> bool,
    ) {
        self.0
            .retain(|region, role| !matches!(role, Role::Site { hub, .. } if is_peer(region, hub)));
    }

    /// Removes regions that are no longer expected, while there are more than `regions_max`.
    pub(super) fn evict_unexpected_over_limit(
        &mut self,
        regions_max: usize,
        is_expected: impl Fn(&RegionId) -> bool,
    ) {
        let excess = self.0.len().saturating_sub(regions_max);
        self.0.extract_if(.., |region, _| !is_expected(region)).take(excess).for_each(drop);
    }

    pub(super) fn sites(&self) -> BTreeSet<RegionId> {
        let sites = self.0.iter().filter(|(_, role)| matches!(role, Role::Site { .. }));
        sites.map(|(site, _)| site.clone()).collect()
    }

    /// Returns the regions that a hub has named as its spokes.
    pub(super) fn regions_named_as_spokes(&self) -> impl Iterator<Item = &RegionId> {
        let is_named = |role: &Role| !matches!(role, Role::DataCentre { is_disputed: false });
        self.0.iter().filter(move |(_, role)| is_named(role)).map(|(region, _)| region)
    }

    /// Adds the role to the stored form of a region.
    pub(super) fn with_role_to_persist(&self, mut stored: ExpectedRegion) -> ExpectedRegion {
        stored.role = match self.0.get(&stored.region) {
            Some(Role::DataCentre { is_disputed: false }) => Some(RegionRole::DataCentre),
            Some(Role::DataCentre { is_disputed: true }) => Some(RegionRole::Disputed),
            Some(Role::Site { hub, has_agreed }) => {
                stored.hubs.insert(hub.clone());
                has_agreed.then_some(RegionRole::Site)
            }
            None => None,
        };
        stored
    }

    /// Takes the role from the stored form of a region, unless one is known.
    pub(super) fn restore_persisted_role(&mut self, stored: &ExpectedRegion) {
        let role = match (stored.role, stored.hubs.first()) {
            (Some(RegionRole::DataCentre), _) => Role::DataCentre { is_disputed: false },
            (Some(RegionRole::Disputed), _) => Role::DataCentre { is_disputed: true },
            (Some(RegionRole::Site) | None, Some(hub)) => {
                Role::Site { hub: hub.clone(), has_agreed: stored.role.is_some() }
            }
            (Some(RegionRole::Site) | None, None) => return,
        };
        self.0.entry(stored.region.clone()).or_insert(role);
    }
}
