//! The trust in certificates that follows from the list of regions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use antiphon_admin::regions::{Description, RegionList, RegionState, Revoked, bundle, denied};
use antiphon_core::RegionId;
use antiphon_identity::{Credentials, Denied, ListedCas, ListedRegion, Standing, TrustBundle};

/// The regions of the list, with their parsed CAs. The list limits their number.
#[derive(Clone, Debug, Default)]
pub(crate) struct ListedTrust {
    regions: BTreeMap<RegionId, Region>,
    /// Our own region, if all other unlisted ones are refused.
    only_unlisted: Option<RegionId>,
}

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
        let is_strict = config.regions.as_ref().is_some_and(|it| !it.unlisted.is_allowed());
        self.only_unlisted = is_strict.then(|| config.region.clone());
        let mut before = std::mem::take(&mut self.regions);
        for name in list.regions().chain(refused.iter().copied()).collect::<BTreeSet<_>>() {
            let is_removed = list.is_removed(name) || refused.contains(name);
            let description = if is_removed {
                list.latest_description(name)
            } else {
                list.member_description(name)
            };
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
            region.gateways.denied = denied(&list.all_revoked(name));
            if description.is_none() {
                // The CAs of a lapsed region must not become free to issue for unlisted ones.
                let cas = list
                    .latest_description(name)
                    .and_then(|it| bundle(&(it.ca.clone() + &it.issuers)));
                let cas = cas.iter().flat_map(|cas| cas.authorities());
                region.gateways.former_cas = cas.map(|ca| ca.fingerprint).collect();
            }
            self.regions.insert(name.clone(), region);
        }
    }

    /// Returns the configured credentials with the trust of the list.
    pub(crate) fn apply(&self, configured: &Credentials) -> Credentials {
        if self.regions.is_empty() && self.only_unlisted.is_none() {
            return configured.clone();
        }
        let trust = TrustBundle::clone(configured.trust());
        configured.with_trust(self.apply_to_cas(trust, Some(configured)))
    }

    /// Returns the configured CAs with the trust of the list, for the gateway that holds `own`.
    pub(crate) fn apply_to_cas(&self, cas: TrustBundle, own: Option<&Credentials>) -> TrustBundle {
        let regions =
            self.regions.iter().map(|(name, region)| (name.to_string(), region.gateways.clone()));
        // A removed region may have shared our CA with regions that are not listed.
        let ours: Option<BTreeSet<_>> =
            own.map(|own| own.issuers().iter().map(|ca| ca.authority().fingerprint).collect());
        let trust = cas.with_list(regions.collect(), &ours.unwrap_or_default());
        match &self.only_unlisted {
            Some(own) => trust.without_unlisted(own.as_str()),
            None => trust,
        }
    }

    /// Returns this trust with revocations that the list lacks.
    pub(crate) fn with_disputed(&self, disputed: &BTreeMap<RegionId, Revoked>) -> Self {
        let mut trust = self.clone();
        for (name, revoked) in disputed {
            trust.regions.entry(name.clone()).or_default().gateways.denied.extend(denied(revoked));
        }
        trust
    }

    /// Returns the callers of all regions but ours. `disputed` are revocations that the list lacks.
    pub(crate) fn callers(
        &self,
        ours: &RegionId,
        disputed: &BTreeMap<RegionId, Revoked>,
    ) -> BTreeMap<RegionId, ListedCallers> {
        let callers = |region: &Region| ListedCallers {
            cas: region.callers.clone().filter(|_| region.gateways.standing == Standing::Member),
            denied: region.gateways.denied.clone(),
        };
        let others =
            self.with_disputed(disputed).regions.into_iter().filter(|(name, _)| name != ours);
        others.map(|(name, region)| (name, callers(&region))).collect()
    }
}

impl Region {
    /// Parses the CAs. Those that cannot be read prove nothing.
    fn parse(description: Option<&Description>) -> Self {
        let Some(description) = description else { return Self::default() };
        let callers = description.callers_ca.as_deref().and_then(bundle);
        let cas = bundle(&description.ca).map(ListedCas::from);
        Self {
            description: Some(description.clone()),
            gateways: ListedRegion {
                cas: match bundle(&description.issuers) {
                    Some(issuers) => cas.map(|cas| cas.with_issuers(issuers)),
                    None => cas,
                },
                former_cas: description.former_cas.iter().map(|ca| ca.0.into()).collect(),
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

#[cfg(test)]
pub(crate) mod tests;
