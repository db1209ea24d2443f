//! The list of regions in the daemon: stores it, derives trust from it, and answers commands.

mod disputes;
mod facts;
mod file;
mod trial;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use antiphon_admin::{
    Purpose,
    regions::{
        Digest, EntryRefusal, RegionStatus, RegionsQuery, RegionsView, SealedEntry, SignedEntry,
        Source, Submitted, bundle,
    },
};
use antiphon_core::{Event, GatewayId, RegionId};
use antiphon_identity::{IdentityError, UnixTime};
use bytes::Bytes;

pub use self::file::RegionsFileError;
use super::{Shell, stored::Stored, trust::TrustChange};
use crate::credentials::{
    listed::{ListedCallers, ListedTrust},
    notary::Notary,
};

/// The least time between two warnings about refused entries in the log.
const WARNING_PAUSE: Duration = Duration::from_secs(600);

/// An entry from a peer that the list has refused.
#[derive(Debug)]
struct Refusal {
    from: GatewayId,
    reason: String,
    /// True if the peer is in another region, and trusts a key that this gateway does not.
    is_foreign: bool,
    at: Duration,
}

/// The shell's part of the list. The core has the entries.
#[derive(Debug)]
pub(crate) struct Regions {
    /// The entries that were read at the start, until the core has them.
    restored: Option<Vec<Arc<SignedEntry>>>,
    stored: Stored<Option<Vec<SealedEntry>>>,
    disputes: disputes::DisputeStorage,
    pub(crate) trust: ListedTrust,
    /// The digest of the list from which `trust` was derived; `None`: the core does not know it yet.
    applied: Option<u64>,
    /// True if the list has changed since it was stored and applied.
    is_stale: bool,
    /// True if the gateway started with a list that it had not stored, and that may be outdated.
    is_unconfirmed: bool,
    /// The entries that need no further line in the audit log; `None` until there is a first list.
    audited: Option<BTreeSet<Digest>>,
    /// The latest refusal.
    refused: Option<Refusal>,
}

impl Shell {
    pub(super) fn restore_list(&mut self) {
        if let Some(entries) = self.list.restored.take() {
            tracing::info!(entries = entries.len(), "read the stored list of regions");
            self.drive(Event::Listed { entries, source: Source::Stored });
        }
        self.restore_disputes();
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
        let at = self.clock.now().mono;
        if self.list.refused.as_ref().is_none_or(|last| last.at + WARNING_PAUSE <= at) {
            tracing::warn!(%from, %refusal, "refused an entry for the list of regions");
        }
        let is_foreign =
            !self.core.is_sibling(from) && matches!(refusal, EntryRefusal::TooFewSignatures { .. });
        let reason = format!("{refusal}; {from} sent it");
        self.list.refused = Some(Refusal { from: from.clone(), reason, is_foreign, at });
    }

    /// Stores and applies the list, if it has changed.
    pub(super) fn follow_list(&mut self) {
        if !std::mem::take(&mut self.list.is_stale) || !self.core.has_region_list() {
            return;
        }
        let list = self.core.region_list();
        self.list.stored.set(Some(list.entries().map(|it| it.sealed.clone()).collect()));
        self.store_disputes();
        // A further signature changes nothing that is in force.
        if self.list.applied != Some(list.checksum_of_active_entries()) {
            self.derive_trust();
            let configured = self.trust_users.configured.clone();
            self.replace_trust(configured, self.notary.names(), TrustChange::Operator);
        } else {
            // The revocations that only a sibling holds may have changed.
            self.verifiers.vouch_for_listed(self.listed_callers());
        }
        self.audit_entries();
        if let Some(event) = self.disputed_gateways(self.core.signed_topologies()) {
            self.drive(event);
        }
    }

    /// Returns an event with those of these gateways whose certificates only a sibling's list revokes.
    pub(super) fn disputed_gateways<'a>(
        &self,
        topologies: impl Iterator<Item = (&'a GatewayId, &'a Bytes)>,
    ) -> Option<Event> {
        let disputed = Some(self.core.list_disputes().revoked()).filter(|all| !all.is_empty())?;
        let mut topologies = topologies.peekable();
        topologies.peek()?;
        let credentials =
            self.list.trust.with_disputed(disputed).apply(&self.trust_users.configured);
        let notary = Notary::new(self.config.fabric.clone(), self.notary.names(), credentials);
        let revoked = topologies.filter(|(_, sealed)| {
            notary
                .open_advert((*sealed).clone())
                .is_err_and(|it| it.kind() == IdentityError::Revoked.kind())
        });
        Some(Event::Disputed { gateways: revoked.map(|(gateway, _)| gateway.clone()).collect() })
    }

    /// Writes a line to the audit log for each entry that is new since the first list.
    fn audit_entries(&mut self) {
        let list = self.core.region_list();
        let all = list.entries().map(|signed| signed.id).collect();
        let Some(before) = self.list.audited.replace(all) else { return };
        for signed in list.entries().filter(|signed| !before.contains(&signed.id)) {
            let is_signer = |key: &&_| list.signers().iter().any(|group| group.keys.contains(key));
            let keys = signed.sealed.signatures.keys().filter(is_signer).map(ToString::to_string);
            let keys = keys.collect::<Vec<_>>().join(", ");
            self.audit.note(&format!("keys {keys}"), "region entry", &describe(signed));
        }
    }

    /// Returns the callers of other regions, without those that the list or a sibling's list revokes.
    pub(super) fn listed_callers(&self) -> BTreeMap<RegionId, ListedCallers> {
        self.list.trust.callers(&self.config.region, self.core.list_disputes().revoked())
    }

    /// Derives the trust of the list again. [`Shell::replace_trust`] must follow.
    pub(super) fn derive_trust(&mut self) {
        let list = self.core.region_list();
        self.list.trust.update(list, &self.config);
        self.list.applied = self.core.has_region_list().then(|| list.checksum_of_active_entries());
        self.list.refused = None;
        self.verifiers.vouch_for_listed(self.listed_callers());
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
        let submitted = self.try_regions(&entries, purpose);
        if purpose == Purpose::Apply && submitted.refused.is_empty() {
            self.drive(Event::Listed { entries, source: Source::Untrusted });
            self.follow_list();
        }
        (submitted, self.list.stored.written())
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
            replaced: replacing.flat_map(SignedEntry::replaced).copied().collect(),
            entries: entries().filter(|_| query.entries).map(|it| it.sealed.clone()).collect(),
        }
    }

    /// Returns the latest refusal, unless its cause is gone.
    fn current_refusal(&self) -> Option<&Refusal> {
        self.list.refused.as_ref().filter(|refusal| self.core.refuses_entries_of(&refusal.from))
    }

    fn unix_time(&self) -> UnixTime {
        UnixTime::since_unix_epoch(self.clock.now().unix)
    }
}

/// Describes an entry for the audit log: its kind, its id, and its CAs or its note.
fn describe(SignedEntry { id, entry, .. }: &SignedEntry) -> String {
    let mut parts = vec![format!("{} of region {}, id {id}", entry.content.kind(), entry.region)];
    if let Some(description) = entry.content.description() {
        let callers = description.callers_ca.as_ref().filter(|pem| **pem != description.ca);
        for (what, pem) in [("CA", Some(&description.ca)), ("callers' CA", callers)] {
            let cas = pem.and_then(|pem| bundle(pem));
            let cas = cas.iter().flat_map(|cas| cas.authorities());
            parts.extend(cas.map(|ca| format!("{what} {} ({})", ca.name, ca.fingerprint)));
        }
    }
    let note = entry.content.revoked().map(|revoked| revoked.note.clone());
    parts.extend(note.filter(|note| !note.is_empty()));
    parts.join("; ")
}
