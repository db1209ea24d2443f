//! The trust in certificates that follows from the list of regions.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use antiphon_core::{
    RegionId,
    regions::{Description, RegionList, RegionState, Revoked},
};
use antiphon_identity::{
    Credentials, Denied, Fingerprint, ListedCas, ListedRegion, Standing, TrustBundle,
};

/// The regions of the list, with their parsed CAs. The list limits their number.
#[derive(Clone, Debug, Default)]
pub(crate) struct ListedTrust(BTreeMap<RegionId, Region>);

#[derive(Clone, Debug, Default)]
struct Region {
    /// The source of the CAs. They are parsed again only when it changes.
    description: Option<Description>,
    gateways: ListedRegion,
    callers: Option<Arc<TrustBundle>>,
}

/// The data of the list about the callers of one region.
#[derive(Clone, Debug, Default)]
pub struct ListedCallers {
    /// The CAs that prove them; `None` unless the region is a member that has such CAs.
    pub cas: Option<Arc<TrustBundle>>,
    /// The revoked certificates.
    pub denied: Denied,
}

impl ListedTrust {
    /// Follows the list, as a gateway with this configuration reads it.
    pub(crate) fn update(&mut self, list: &RegionList, config: &antiphon_core::Config) {
        let refused = config.regions.iter().flat_map(|settings| &settings.refuse);
        let refused: BTreeSet<&RegionId> = refused.collect();
        let mut before = std::mem::take(&mut self.0);
        for name in list.regions().chain(refused.iter().copied()).collect::<BTreeSet<_>>() {
            let is_removed = list.is_removed(name) || refused.contains(name);
            let description = if is_removed { list.description(name) } else { list.member(name) };
            let known = before.remove(name).filter(|it| it.description.as_ref() == description);
            let mut region = known.unwrap_or_else(|| Region::parse(description));
            // The gateways of a removed region keep their links with each other.
            region.gateways.standing = match description {
                _ if is_removed && *name != config.region => Standing::Removed,
                Some(_) => Standing::Member,
                // Without CAs. The configured ones may be those that the list has replaced.
                None if has_lapsed(list, name, config) => Standing::Member,
                None => Standing::Configured,
            };
            region.gateways.denied = denied(list.revoked(name));
            self.0.insert(name.clone(), region);
        }
    }

    /// Returns the configured credentials with the trust of the list.
    pub(crate) fn apply(&self, configured: &Credentials) -> Credentials {
        if self.0.is_empty() {
            return configured.clone();
        }
        let regions = self.0.iter().map(|(name, it)| (name.to_string(), it.gateways.clone()));
        // A removed region may have shared our CA with regions that are not listed.
        let ours = configured.issuers().iter().map(|ca| ca.authority().fingerprint).collect();
        let trust = TrustBundle::clone(configured.trust()).with_list(regions.collect(), &ours);
        configured.with_trust(trust)
    }

    /// Returns the callers of all regions but ours.
    pub(crate) fn callers(&self, ours: &RegionId) -> BTreeMap<RegionId, ListedCallers> {
        let callers = |region: &Region| ListedCallers {
            cas: region.callers.clone().filter(|_| region.gateways.standing == Standing::Member),
            denied: region.gateways.denied.clone(),
        };
        let others = self.0.iter().filter(|(name, _)| *name != ours);
        others.map(|(name, region)| (name.clone(), callers(region))).collect()
    }
}

impl Region {
    /// Parses the CAs. Those that cannot be read prove nothing.
    fn parse(description: Option<&Description>) -> Self {
        let Some(description) = description else { return Self::default() };
        let bundle = |pem: &String| TrustBundle::from_pem(pem.as_bytes(), Path::new("list")).ok();
        let callers = description.callers_ca.as_ref().and_then(bundle);
        Self {
            description: Some(description.clone()),
            gateways: ListedRegion {
                cas: bundle(&description.ca).map(ListedCas::from),
                names: description.host_names().map(str::to_owned).collect(),
                ..ListedRegion::default()
            },
            // A root among them may also be above the CAs of other regions.
            callers: callers.map(|cas| Arc::new(cas.without_other_cas())),
        }
    }
}

/// Returns true if the admission of another region no longer counts. Our own siblings stay trusted as
/// configured, so that they can supply new signatures.
fn has_lapsed(list: &RegionList, region: &RegionId, config: &antiphon_core::Config) -> bool {
    let state = list.status(region).map(|status| status.state);
    config.regions.is_some() && *region != config.region && state == Some(RegionState::Lapsed)
}

fn denied(revoked: Revoked) -> Denied {
    let Revoked { gateways, hosts, keys, serials } = revoked;
    Denied {
        gateways: gateways.iter().map(ToString::to_string).collect(),
        hosts: hosts.iter().map(|host| host.to_ascii_lowercase()).collect(),
        keys: keys.iter().map(|key| Fingerprint::from(key.0)).collect(),
        serials: serials.into_iter().map(|(ca, serials)| (ca.0.into(), serials)).collect(),
    }
}

#[cfg(test)]
pub(crate) mod tests;
