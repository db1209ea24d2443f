//! The effects of the list of regions: which regions and gateways are excluded, and which are dialled.
//!
//! The driver derives its trust in certificates from the same list. The checks here do not depend on
//! it, so that they also hold for what was verified a moment before a change.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::disputes::Disputes;
use crate::{
    Action, Config, Endpoint, GatewayId, Hello, RegionId,
    fabric::database::Database,
    gateway::fabric::peers::Peers,
    regions::{
        Exclusion, MergeOutcome, RegionList, SignedEntry, Source, UnverifiedEntriesBySibling,
    },
};

/// The list of regions, and what follows from it. The list limits all collections.
#[derive(Debug)]
pub(crate) struct Membership {
    list: RegionList,
    /// True once the list is whole: it was stored or configured, or a sibling has supplied it.
    has_list: bool,
    /// The other regions that are removed, or that the configuration refuses.
    removed: BTreeSet<RegionId>,
    /// The members and our own region, if the configuration refuses all others.
    only: Option<BTreeSet<RegionId>>,
    disputes: Disputes,
    /// The names of revoked gateways, by region.
    revoked: BTreeMap<RegionId, BTreeSet<GatewayId>>,
    /// The listed addresses of all these gateways.
    addresses: BTreeSet<Endpoint>,
    /// The listed regions whose callers our region vouches for, as the driver reports them.
    vouch_for: BTreeSet<RegionId>,
    /// True if the driver has found our own certificate in a revocation.
    is_certificate_revoked: bool,
    /// The reason why this gateway carries nothing.
    exclusion: Option<Exclusion>,
}

impl Membership {
    pub(crate) fn new(config: &Config) -> Self {
        let mut membership = Self {
            list: RegionList::new(config.fabric.clone(), Vec::new()),
            has_list: false,
            removed: BTreeSet::new(),
            only: None,
            disputes: Disputes::default(),
            revoked: BTreeMap::new(),
            addresses: BTreeSet::new(),
            vouch_for: BTreeSet::new(),
            is_certificate_revoked: false,
            exclusion: None,
        };
        membership.configure(config);
        membership
    }

    /// Takes the signers and the entries of a configuration.
    pub(crate) fn configure(&mut self, config: &Config) {
        self.list.set_signers(config.regions.clone().unwrap_or_default().signers);
        if let Some(entries) = &config.region_entries {
            self.list.merge(entries.iter().cloned(), Source::Trusted);
            self.has_list = true;
        }
        self.review(config);
    }

    /// Adds entries to the list, and works out what it then excludes.
    pub(crate) fn merge(
        &mut self,
        entries: &[Arc<SignedEntry>],
        source: Source,
        config: &Config,
    ) -> MergeOutcome {
        let merged = self.list.merge(entries.iter().cloned(), source);
        if !merged.changed.is_empty() {
            self.review(config);
        }
        merged
    }

    /// Notes that the list is whole. Returns true if it was not before.
    pub(crate) fn complete(&mut self, config: &Config) -> bool {
        let is_new = !std::mem::replace(&mut self.has_list, true);
        if is_new {
            self.review(config);
        }
        is_new
    }

    /// Takes the listed regions whose callers our region vouches for.
    pub(crate) fn set_vouch_for(&mut self, regions: BTreeSet<RegionId>) {
        self.vouch_for = regions;
    }

    /// Notes whether the list revokes our certificate. Returns true if that has changed.
    pub(crate) fn set_certificate_revoked(&mut self, is_revoked: bool, config: &Config) -> bool {
        let has_changed =
            std::mem::replace(&mut self.is_certificate_revoked, is_revoked) != is_revoked;
        if has_changed {
            self.review(config);
        }
        has_changed
    }

    /// Remembers the entries of a sibling that the list has refused. Returns true if
    /// [`Self::review_disputes`] has to follow.
    pub(crate) fn note_disputes(&mut self, sibling: &Hello, entries: &[Arc<SignedEntry>]) -> bool {
        self.disputes.note(sibling, entries, &self.list)
    }

    /// Adds gateways whose certificates the disputed entries revoke.
    pub(crate) fn add_disputed(&mut self, gateways: Vec<GatewayId>, database: &Database) {
        self.disputes.add_gateways(gateways, database);
    }

    /// Replaces the disputed entries. [`Self::review_disputes`] has to follow.
    pub(crate) fn replace_disputes(&mut self, entries: UnverifiedEntriesBySibling) {
        self.disputes.replace(entries);
    }

    /// Forgets the disputes that are over.
    pub(crate) fn review_disputes(&mut self, config: &Config, peers: &Peers) -> Option<Action> {
        self.disputes.review(config.regions.is_some().then_some(&self.list), peers)
    }

    pub(crate) const fn disputes(&self) -> &Disputes {
        &self.disputes
    }

    pub(crate) const fn exclusion(&self) -> Option<Exclusion> {
        self.exclusion
    }

    /// Returns true if the list has this address for a gateway that is revoked or removed.
    pub(crate) fn excludes_address(&self, endpoint: &Endpoint) -> bool {
        self.addresses.contains(endpoint)
    }

    /// Returns true if a region is removed, or the configuration refuses it.
    fn bars(&self, region: &RegionId) -> bool {
        self.removed.contains(region) || self.only.as_ref().is_some_and(|all| !all.contains(region))
    }

    /// Returns true if the gateway is revoked, or its region is removed or refused.
    pub(crate) fn excludes(&self, region: &RegionId, gateway: &GatewayId) -> bool {
        self.bars(region) || self.revoked.get(region).is_some_and(|names| names.contains(gateway))
    }

    /// Returns true if no message may come from another region or go to it.
    pub(crate) fn shuts_out(&self, region: &RegionId, ours: &RegionId) -> bool {
        region != ours && (self.exclusion.is_some() || self.bars(region))
    }

    /// Works out what the list excludes.
    fn review(&mut self, config: &Config) {
        let list = &self.list;
        let refused = config.regions.iter().flat_map(|settings| &settings.refuse);
        let removed = list.regions().filter(|region| list.is_removed(region));
        self.removed = removed.chain(refused).cloned().collect();
        // The gateways of a removed region keep their links with each other.
        self.removed.remove(&config.region);
        let is_strict = config.regions.as_ref().is_some_and(|it| !it.unlisted.is_allowed());
        let members = list.regions().filter(|region| list.member_description(region).is_some());
        self.only = is_strict.then(|| members.chain([&config.region]).cloned().collect());
        let revoked =
            list.regions().map(|region| (region.clone(), list.all_revoked(region).gateways));
        self.revoked = revoked.filter(|(_, names)| !names.is_empty()).collect();
        let mut addresses = BTreeSet::new();
        for region in self.removed.iter().chain(self.revoked.keys()) {
            let gateways = list.latest_description(region).into_iter().flat_map(|it| &it.gateways);
            let excluded = gateways.filter(|(name, _)| self.excludes(region, name));
            addresses.extend(excluded.filter_map(|(_, gateway)| gateway.address.clone()));
        }
        self.addresses = addresses;
        self.exclusion = if config.regions.is_some() && !self.has_list {
            Some(Exclusion::NoList)
        } else if list.is_removed(&config.region) {
            Some(Exclusion::Removed)
        } else if list.admission_lacks_signatures(
            &config.region,
            config.region_entries.as_deref().unwrap_or(&[]),
        ) {
            Some(Exclusion::Lapsed)
        } else {
            let is_named = self.excludes(&config.region, &config.gateway);
            (is_named || self.is_certificate_revoked).then_some(Exclusion::Revoked)
        };
    }

    pub(crate) const fn list(&self) -> &RegionList {
        &self.list
    }

    pub(crate) const fn has_list(&self) -> bool {
        self.has_list
    }

    pub(crate) const fn removed(&self) -> &BTreeSet<RegionId> {
        &self.removed
    }

    /// Returns true if our region vouches for callers of another one.
    pub(crate) fn vouches_for(&self, region: &RegionId, config: &Config) -> bool {
        let all = [&config.vouch_for, &self.vouch_for];
        *region != config.region && all.iter().any(|regions| regions.contains(region))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        model::regions::tests::{ALICE, STRANGER, draft, region, signers},
        regions::{Change, ListSettings},
        testing::config,
    };

    fn using_list() -> Config {
        let settings = ListSettings { signers: signers(&[ALICE], 1), ..ListSettings::default() };
        Config { regions: Some(settings), ..config("eu", "eu-1") }
    }

    #[test]
    fn gateway_is_excluded_without_a_list_and_with_a_revoked_certificate() {
        let config = using_list();
        let mut membership = Membership::new(&config);
        assert_eq!(membership.exclusion(), Some(Exclusion::NoList));
        assert!(membership.complete(&config));
        assert_eq!(membership.exclusion(), None);
        assert!(membership.set_certificate_revoked(true, &config));
        assert_eq!(membership.exclusion(), Some(Exclusion::Revoked));
    }

    #[test]
    fn removal_shuts_a_region_out_only_with_a_trusted_key() {
        let config = using_list();
        for (key, is_shut_out) in [(ALICE, true), (STRANGER, false)] {
            let mut membership = Membership::new(&config);
            membership.complete(&config);
            let removal = draft(membership.list(), "us", Change::Remove, key);
            membership.merge(&[removal.into()], Source::Untrusted, &config);
            assert_eq!(membership.shuts_out(&region("us"), &config.region), is_shut_out);
        }
    }
}
