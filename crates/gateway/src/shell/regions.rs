//! The list of regions in the daemon: stores it, derives trust from it, and answers commands.

mod file;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use antiphon_admin::{
    Purpose, RegionsFacts,
    regions::{
        EntryRefusal, RegionList, RegionState, RegionStatus, RegionsQuery, RegionsView,
        SealedEntry, SignedEntry, Source, Submitted, is_whole_list,
    },
};
use antiphon_core::{Event, GatewayId, RegionId};
use antiphon_identity::UnixTime;

pub use self::file::RegionsFileError;
use super::{Shell, stored::Stored, trust::TrustChange};
use crate::{config::Config, credentials::listed::ListedTrust};

/// Time for which a refused entry is reported.
const REFUSAL_LASTS: Duration = Duration::from_secs(600);

/// The shell's part of the list. The core has the entries.
#[derive(Debug)]
pub(crate) struct Regions {
    /// The entries that were read at the start, until the core has them.
    restored: Option<Vec<Arc<SignedEntry>>>,
    stored: Stored<Option<Vec<SealedEntry>>>,
    pub(crate) trust: ListedTrust,
    /// The digest of the list from which `trust` was derived; `None`: the core does not know it yet.
    applied: Option<u64>,
    /// True if the list has changed since it was stored and applied.
    is_stale: bool,
    /// The reason why an entry from a peer was last refused, and when.
    refused: Option<(String, Duration)>,
}

impl Shell {
    pub(super) fn restore_list(&mut self) {
        if let Some(entries) = self.list.restored.take() {
            tracing::info!(entries = entries.len(), "read the stored list of regions");
            self.drive(Event::Listed { entries, source: Source::Stored });
        }
        self.list.is_stale = self.core.has_region_list();
        self.follow_list();
    }

    /// Logs a change, and notes it. Many changes in one turn of the loop are applied together.
    pub(super) fn on_list_changed(&mut self, regions: &BTreeSet<RegionId>) {
        self.list.is_stale = true;
        // The first entries are those that were stored, or a whole list from a sibling.
        if self.list.applied.is_none() {
            return;
        }
        for status in regions.iter().filter_map(|region| self.core.region_list().status(region)) {
            let RegionStatus { region, state, version, revocations, .. } = status;
            let revocations = revocations.len();
            tracing::info!(%region, ?state, version, revocations, "the list of regions has changed");
        }
    }

    pub(super) fn on_entry_refused(&mut self, from: &GatewayId, refusal: &EntryRefusal) {
        // A gateway whose keys sign only for some regions is meant to ignore the others.
        if matches!(refusal, EntryRefusal::NoSigner(_)) {
            return tracing::debug!(%from, %refusal, "ignored an entry for the list of regions");
        }
        if self.recent_refusal().is_none() {
            tracing::warn!(%from, %refusal, "refused an entry for the list of regions");
        }
        self.list.refused = Some((format!("{refusal}; {from} sent it"), self.clock.now().mono));
    }

    /// Stores and applies the list, if it has changed.
    pub(super) fn follow_list(&mut self) {
        if !std::mem::take(&mut self.list.is_stale) || !self.core.has_region_list() {
            return;
        }
        let list = self.core.region_list();
        self.list.stored.set(Some(list.entries().map(|it| it.sealed.clone()).collect()));
        // A further signature changes nothing that is in force.
        if self.list.applied != Some(list.digest()) {
            self.derive_trust();
            let configured = self.trust_users.configured.clone();
            self.replace_trust(configured, self.notary.names(), TrustChange::Operator);
        }
    }

    /// Derives the trust of the list again. [`Shell::replace_trust`] must follow.
    pub(super) fn derive_trust(&mut self) {
        let list = self.core.region_list();
        self.list.trust.update(list, &self.config);
        self.list.applied = self.core.has_region_list().then(|| list.digest());
        self.list.refused = None;
        self.verifiers.vouch_for_listed(self.list.trust.callers(&self.config.region));
    }

    /// Returns the event that informs the core of the trust in force.
    pub(super) fn trust_changed(&self) -> Event {
        let (own, now) = (self.notary.credentials(), self.unix_time());
        let is_revoked = self.core.has_region_list()
            && own.trust().revokes(self.config.region.as_str(), own.chain(), now);
        let vouching = self.verifiers.vouching();
        let vouch_for = vouching.iter().flat_map(|vouching| vouching.listed().keys()).cloned();
        Event::TrustChanged { is_revoked, vouch_for: vouch_for.collect() }
    }

    /// Adds an operator's entries, all or none. The future ends when they are stored.
    pub(crate) fn submit_regions(
        &mut self,
        entries: Vec<Arc<SignedEntry>>,
        purpose: Purpose,
    ) -> (Submitted, impl Future<Output = ()> + Send + use<>) {
        let submitted = self.try_regions(&entries);
        if purpose == Purpose::Apply && submitted.refused.is_empty() {
            self.drive(Event::Listed { entries, source: Source::Untrusted });
            self.follow_list();
        }
        (submitted, self.list.stored.written())
    }

    fn try_regions(&self, entries: &[Arc<SignedEntry>]) -> Submitted {
        let refuse =
            |reason: &str| Submitted { refused: vec![reason.into()], ..Default::default() };
        if self.config.regions.is_none() {
            return refuse(
                "this gateway uses no list: add [[regions.signers]] to its configuration",
            );
        }
        if !self.core.has_region_list() && !is_whole_list(entries, &self.config.region) {
            return refuse(
                "this gateway has no list yet, and the first one must be whole and admit its region",
            );
        }
        let mut list = self.core.region_list().clone();
        let merged = list.merge(entries.iter().cloned(), Source::Untrusted);
        let mut refused: Vec<_> = merged.refused.iter().map(|(_, why)| why.to_string()).collect();
        refused.extend(self.refused_names(&list, &merged.changed));
        let statuses = merged.changed.iter().filter_map(|region| list.status(region));
        let warnings = statuses.filter(|status| !status.conflicts.is_empty()).map(|status| {
            format!(
                "region {} was also changed elsewhere: check which entry has won",
                status.region
            )
        });
        Submitted { warnings: warnings.collect(), changed: merged.changed, refused }
    }

    /// Returns the reasons why our region cannot vouch for those of these regions that are new to it.
    fn refused_names(&self, list: &RegionList, changed: &BTreeSet<RegionId>) -> Vec<String> {
        let (Some(configured), Some(before)) = (&self.config.vouch, self.verifiers.vouching())
        else {
            return Vec::new();
        };
        let mut trust = self.list.trust.clone();
        trust.update(list, &self.config);
        let after = configured.with_list(&trust.callers(&self.config.region));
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
        let lapses =
            |region: &&RegionId| before.member(region).is_some() && after.member(region).is_none();
        let lapsed: Vec<&str> = before.regions().filter(lapses).map(RegionId::as_str).collect();
        (!lapsed.is_empty()).then(|| {
            format!(
                "regions.signers: the admissions of {} no longer count: sign them again with \
                 antiphon region sign",
                lapsed.join(", ")
            )
        })
    }

    pub(super) fn regions_view(&self, query: &RegionsQuery) -> RegionsView {
        let list = self.core.region_list();
        let is_asked = |region: &RegionId| query.region.as_ref().is_none_or(|it| it == region);
        let entries = || list.entries().filter(|signed| is_asked(&signed.entry.region));
        let keys = |signed: &SignedEntry| signed.sealed.signatures.keys().copied().collect();
        let replacing = entries().filter(|_| query.region.is_some());
        RegionsView {
            settings: self.config.regions.clone(),
            has_list: self.core.has_region_list(),
            stored: !self.list.is_stale && self.list.stored.is_written(),
            regions: list.statuses().filter(|status| is_asked(&status.region)).collect(),
            held: entries().map(|signed| (signed.id, keys(signed))).collect(),
            replaced: replacing.flat_map(|signed| &signed.entry.replaces).copied().collect(),
            entries: entries().filter(|_| query.entries).map(|it| it.sealed.clone()).collect(),
        }
    }

    /// Returns the facts for a report, unless the gateway has never used a list.
    pub(super) fn regions_facts(&self) -> Option<RegionsFacts> {
        let (list, has_list) = (self.core.region_list(), self.core.has_region_list());
        if self.config.regions.is_none() && !has_list {
            return None;
        }
        let statuses: Vec<RegionStatus> = list.statuses().collect();
        let with = |wanted: fn(&RegionStatus) -> bool| {
            statuses.iter().filter(|status| wanted(status)).map(|it| it.region.clone()).collect()
        };
        let vouching = self.verifiers.vouching();
        let listed = vouching.iter().flat_map(|vouching| vouching.listed());
        Some(RegionsFacts {
            has_list,
            digest: format!("{:016x}", list.digest()),
            signers: list.signers().to_vec(),
            members: statuses.iter().filter(|it| it.state == RegionState::Member).count(),
            removed: self.core.removed_regions().clone(),
            exclusion: self.core.exclusion(),
            conflicts: with(|it| it.state == RegionState::Member && !it.conflicts.is_empty()),
            unsigned: with(|status| !status.unsigned.is_empty()),
            not_stored: self.list.stored.problem(),
            refused: self.recent_refusal().cloned(),
            own_rejection: self.own_rejection(),
            unvouched: listed.filter_map(|(of, why)| Some((of.clone(), why.clone()?))).collect(),
        })
    }

    /// Returns the reason why the entry of our region does not fit our certificate.
    fn own_rejection(&self) -> Option<String> {
        self.core.region_list().member(&self.config.region)?;
        let (own, names) = (self.notary.credentials(), self.notary.names());
        let purpose = antiphon_identity::Purpose::Statement;
        let identity = own.verify_member(&names, self.unix_time(), purpose);
        let rejection = identity.and_then(|it| it.require_region(self.config.region.as_str()));
        rejection.err().filter(|_| self.core.exclusion().is_none()).map(|error| error.to_string())
    }

    fn recent_refusal(&self) -> Option<&String> {
        let (refusal, at) = self.list.refused.as_ref()?;
        (self.clock.now().mono < *at + REFUSAL_LASTS).then_some(refusal)
    }

    fn unix_time(&self) -> UnixTime {
        UnixTime::since_unix_epoch(self.clock.now().unix)
    }
}
