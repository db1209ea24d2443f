//! Finds out what entries or a configuration would do to the list, before they are applied.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use antiphon_admin::{
    Purpose,
    regions::{RegionList, SignedEntry, Source, Submitted, can_serve_as_first_list},
};
use antiphon_core::{GatewayId, RegionId};
use antiphon_errors::with_sources;
use antiphon_identity::IdentityError;

use crate::{
    config::Config,
    credentials::{listed::ListedTrust, notary::Notary},
    shell::Shell,
};

impl Shell {
    pub(super) fn try_regions(&self, entries: &[Arc<SignedEntry>], purpose: Purpose) -> Submitted {
        let refuse =
            |reason: &str| Submitted { refused: vec![reason.into()], ..Default::default() };
        if self.config.regions.is_none() {
            return refuse(
                "this gateway uses no list: add [[regions.signers]] to its configuration",
            );
        }
        if !self.core.has_region_list() && !can_serve_as_first_list(entries, &self.config.region) {
            return refuse(
                "this gateway has no list yet, and the first one must be whole and admit its region",
            );
        }
        let mut list = self.core.region_list().clone();
        let merged = list.merge(entries.iter().cloned(), Source::Untrusted);
        let mut refused: Vec<_> = merged.refused.iter().map(|(_, why)| why.to_string()).collect();
        let mut trust = self.list.trust.clone();
        trust.update(&list, &self.config);
        refused.extend(self.refused_names(&trust, &merged.changed));
        let (distrusted, revoked) = match purpose {
            Purpose::Try if !merged.changed.is_empty() => {
                (self.distrusted(&list, &trust), self.newly_revoked(&trust))
            }
            Purpose::Try | Purpose::Apply => (BTreeMap::new(), BTreeSet::new()),
        };
        let statuses = merged.changed.iter().filter_map(|region| list.status(region));
        let warnings = statuses.filter(|status| !status.conflicts.is_empty()).map(|status| {
            format!(
                "region {} was also changed elsewhere: check which entry has won",
                status.region
            )
        });
        let returning = self.halts_returning(&self.config, self.core.policy(), &list);
        Submitted {
            warnings: warnings.chain(returning).collect(),
            changed: merged.changed,
            refused,
            distrusted: Some(distrusted),
            revoked: Some(revoked),
        }
    }

    /// Returns the reasons why our region cannot vouch for those of these regions that are new to it.
    fn refused_names(&self, trust: &ListedTrust, changed: &BTreeSet<RegionId>) -> Vec<String> {
        let (Some(configured), Some(before)) = (&self.config.vouch, self.verifiers.vouching())
        else {
            return Vec::new();
        };
        let after = configured.with_list(&trust.callers(&self.config.region, &BTreeMap::new()));
        // A region that is in the list already must still be able to get revocations.
        let new = changed.iter().filter(|region| !before.listed().contains_key(*region));
        let reasons =
            new.filter_map(|region| Some((region, after.listed().get(region)?.as_ref()?)));
        reasons.map(|(region, why)| format!("the name {region} cannot be used: {why}")).collect()
    }

    /// Returns a warning for the members whose admissions a new configuration would end.
    pub(crate) fn lapses_with(&self, config: &Config) -> Option<String> {
        if config.regions == self.config.regions {
            return None;
        }
        if config.regions.is_some()
            && config.region_entries.is_none()
            && !self.core.has_region_list()
        {
            let warning = "regions.list: is missing, so this gateway carries nothing until a \
                           sibling supplies a list";
            return Some(warning.to_owned());
        }
        let before = self.core.region_list();
        let after = config.region_list(before.entries().cloned().map(Arc::new));
        let lapses = |region: &&RegionId| {
            before.member_description(region).is_some()
                && after.member_description(region).is_none()
        };
        let lapsed: Vec<&str> = before.regions().filter(lapses).map(RegionId::as_str).collect();
        (!lapsed.is_empty()).then(|| {
            format!(
                "regions.signers: the admissions of {} no longer count: sign them again with \
                 antiphon region sign",
                lapsed.join(", ")
            )
        })
    }

    /// Returns the reason why a new configuration would take this gateway out of the fabric.
    pub(crate) fn own_lapse_with(&self, config: &Config) -> Option<String> {
        let (before, region) = (self.core.region_list(), &config.region);
        let after = config.region_list(before.entries().cloned().map(Arc::new));
        let lapses = after
            .admission_lacks_signatures(region, config.region_entries.as_deref().unwrap_or(&[]));
        (lapses && self.core.exclusion().is_none()).then(|| {
            format!(
                "regions.signers: too few of these keys have signed the admission of {region}, so this \
                 gateway would carry nothing: first sign the list, as in \
                 docs/signed-list.md#who-may-sign, or run antiphon gateway reload --force"
            )
        })
    }

    /// Returns the known gateways, including this one, that are trusted now and revoked by `trust`.
    fn newly_revoked(&self, trust: &ListedTrust) -> BTreeSet<GatewayId> {
        let credentials = trust.apply(&self.trust_users.configured);
        let notary = Notary::new(self.config.fabric.clone(), self.notary.names(), credentials);
        let others = self.core.signed_topologies().filter(|(_, sealed)| {
            let opened = notary.open_advert((*sealed).clone());
            opened.is_err_and(|error| error.kind() == IdentityError::Revoked.kind())
                && self.notary.open_advert((*sealed).clone()).is_ok()
        });
        let revokes_us =
            |notary: &Notary| self.rejection_by(notary) == Some(IdentityError::Revoked);
        let own =
            (revokes_us(&notary) && !revokes_us(&self.notary)).then_some(&self.config.gateway);
        others.map(|(gateway, _)| gateway).chain(own).cloned().collect()
    }

    /// Returns the known gateways that this list would no longer trust, with the reason. Those that
    /// it removes, revokes or takes off their region's entry are meant to go, and are left out.
    fn distrusted(&self, list: &RegionList, trust: &ListedTrust) -> BTreeMap<GatewayId, String> {
        let credentials = trust.apply(&self.trust_users.configured);
        let notary = Notary::new(self.config.fabric.clone(), self.notary.names(), credentials);
        let is_meant = |gateway: &GatewayId, region: &RegionId| {
            let has = |list: &RegionList| {
                list.member_description(region)
                    .is_some_and(|listed| listed.gateways.contains_key(gateway))
            };
            list.is_removed(region) || (has(self.core.region_list()) && !has(list))
        };
        let revoked = IdentityError::Revoked.kind();
        let others = self.core.signed_topologies().filter_map(|(gateway, sealed)| {
            let error =
                notary.open_advert(sealed.clone()).err().filter(|it| it.kind() != revoked)?;
            let region = self.notary.open_advert(sealed.clone()).ok()?.draft.region;
            (!is_meant(gateway, &region)).then(|| (gateway.clone(), with_sources(&error)))
        });
        let (gateway, region) = (&self.config.gateway, &self.config.region);
        let own = self.rejection_by(&notary).filter(|error| {
            error.kind() != revoked
                && !is_meant(gateway, region)
                && self.rejection_by(&self.notary).is_none()
        });
        others.chain(own.map(|error| (gateway.clone(), error.to_string()))).collect()
    }
}
