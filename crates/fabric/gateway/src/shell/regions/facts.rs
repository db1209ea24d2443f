//! The state of the list of regions, for reports.

use std::collections::BTreeSet;

use antiphon_admin::{
    RegionsFacts,
    regions::{Exclusion, RegionList, RegionState, RegionStatus, Room},
};
use antiphon_core::{GatewayId, RegionId};
use antiphon_identity::{IdentityError, Purpose};

use crate::{credentials::notary::Notary, shell::Shell};

impl Shell {
    /// Returns the facts for a report, unless the gateway has never used a list.
    pub(in crate::shell) fn regions_facts(&self) -> Option<RegionsFacts> {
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
        let refused = self.config.regions.iter().flat_map(|settings| &settings.refuse);
        let misspelt = refused.filter(|it| {
            list.status(it).is_none() && list.region_differing_only_in_case(it).is_some()
        });
        let disputes = self.core.list_disputes().regions();
        let rooms =
            list.regions().map(|region| (region.clone(), list.revocation_space_usage(region)));
        Some(RegionsFacts {
            has_list,
            digest: format!("{:016x}", list.checksum_of_active_entries()),
            signers: list.signers().to_vec(),
            members: statuses.iter().filter(|it| it.state == RegionState::Member).count(),
            removed: self.core.removed_regions().clone(),
            exclusion: self.core.exclusion().filter(|reason| *reason != Exclusion::Lapsed),
            lapsed: self.core.exclusion() == Some(Exclusion::Lapsed),
            disputes: disputes.map(|(sibling, regions)| (sibling.clone(), regions)).collect(),
            uncompared: has_list && self.list.is_unconfirmed && !self.core.has_compared_list(),
            unlisted: self.core.unlisted_regions(),
            misspelt: misspelt.cloned().collect(),
            shared_names: shared_names(list),
            vouched_by_file: self.vouched_by_file(),
            outdated_file: self.outdated_file(),
            conflicts: with(|it| it.state == RegionState::Member && !it.conflicts.is_empty()),
            unsigned: with(|status| !status.unsigned.is_empty()),
            not_stored: self.list.stored.problem().or_else(|| self.list.disputes.stored.problem()),
            refused: self.current_refusal().map(|refusal| refusal.reason.clone()),
            is_refusal_foreign: self.current_refusal().is_some_and(|refusal| refusal.is_foreign),
            crowded: Some(rooms.filter(|(_, room)| room.used >= Room::SHORT).collect()),
            own_rejection: self.own_rejection(),
            unvouched: listed.filter_map(|(of, why)| Some((of.clone(), why.clone()?))).collect(),
        })
    }

    /// Returns the reason why the entry of our region does not fit our certificate.
    fn own_rejection(&self) -> Option<String> {
        self.core.region_list().member_description(&self.config.region)?;
        let rejection = self.rejection_by(&self.notary).filter(|_| self.core.exclusion().is_none());
        rejection.map(|error| error.to_string())
    }

    /// Returns the reason why the trust of a notary rejects its own certificate for our region.
    pub(super) fn rejection_by(&self, notary: &Notary) -> Option<IdentityError> {
        let own = notary.credentials();
        let identity = own.verify_member(&notary.names(), self.unix_time(), Purpose::Statement);
        identity.and_then(|it| it.require_region(self.config.region.as_str())).err()
    }

    /// Returns the name of the configured list's file, if it lacks a removal or a revocation.
    fn outdated_file(&self) -> Option<String> {
        let name = self.config.list_file.as_ref()?.file_name()?;
        let list = self.core.region_list();
        let held: BTreeSet<_> =
            self.config.region_entries.iter().flatten().map(|it| it.id).collect();
        let mut restrictions =
            list.regions().flat_map(|region| list.active_removals_and_revocations(region));
        restrictions.any(|signed| !held.contains(&signed.id)).then(|| name.display().to_string())
    }

    /// Returns the members whose callers a file of the configuration proves.
    fn vouched_by_file(&self) -> BTreeSet<RegionId> {
        let entries = self.config.vouch.iter().flat_map(|vouching| &vouching.settings().callers);
        let regions =
            entries.filter(|entry| entry.trust.ca.is_some()).flat_map(|entry| &entry.from);
        let list = self.core.region_list();
        let has_callers =
            |region| list.member_description(region).is_some_and(|it| it.callers_ca.is_some());
        regions.filter(|region| has_callers(region)).cloned().collect()
    }
}

/// Returns the names that gateways of several members have.
fn shared_names(list: &RegionList) -> BTreeSet<GatewayId> {
    let members = list.regions().filter_map(|region| list.member_description(region));
    let mut seen = BTreeSet::new();
    let names = members.flat_map(|description| description.gateways.keys());
    names.filter(|name| !seen.insert(*name)).cloned().collect()
}
