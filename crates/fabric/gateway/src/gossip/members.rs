//! Verifies the records in gossip, and keeps the newest valid one of each member.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::{GatewayId, Member, RegionId};
use antiphon_identity::IdentityError;
use bytes::Bytes;
use chitchat::{ChitchatId, NodeState};

use super::{
    GossipEvent,
    address::literal,
    record::{self, RECORD},
};
use crate::credentials::notary::{Notary, StatementError};

/// The members that the core knows, and the records from which they were read.
///
/// Limit: one entry for each of chitchat's states. Gateways of several regions may use the same
/// name. The core decides which of them it accepts.
#[derive(Debug, Default)]
pub(super) struct Members {
    states: BTreeMap<ChitchatId, State>,
    announced: BTreeMap<MemberKey, Member>,
    /// True if `states` has changed since the last announcement.
    is_changed: bool,
    /// The notary's number of renewals when the records were verified.
    renewals: u64,
}

/// The name of a gateway, and its region.
type MemberKey = (GatewayId, RegionId);

/// The records of one member. Any peer can overwrite the one that chitchat has.
#[derive(Debug, Default)]
struct State {
    /// chitchat's versions of the state: that of its last reset, and its newest.
    versions: (u64, u64),
    /// The record that chitchat has.
    latest: Option<String>,
    /// True if `latest` has not been verified.
    is_new: bool,
    /// The newest valid record of each region that uses the name. Limit: the trusted regions.
    valid: BTreeMap<RegionId, (String, Member)>,
}

impl Members {
    /// Copies the records that have changed. Returns true if a state has a new version.
    pub(super) fn take(&mut self, states: &BTreeMap<ChitchatId, NodeState>) -> bool {
        let before = self.states.len();
        self.states.retain(|id, _| states.contains_key(id));
        self.is_changed |= self.states.len() < before;
        let mut has_news = false;
        for (id, theirs) in states {
            let versions = (theirs.last_gc_version(), theirs.max_version());
            if self.states.get(id).map_or((0, 0), |state| state.versions) != versions {
                let state = self.states.entry(id.clone()).or_default();
                let latest = theirs.get(RECORD).map(str::to_owned);
                state.is_new |= state.latest != latest;
                state.latest = latest;
                state.versions = versions;
                has_news = true;
            }
        }
        has_news
    }

    /// Verifies the new records, or all if trust has changed. Returns the events for the core.
    pub(super) fn verify(&mut self, ourselves: &GatewayId, notary: &Notary) -> Vec<GossipEvent> {
        let renewals = notary.renewals();
        let is_renewed = std::mem::replace(&mut self.renewals, renewals) != renewals;
        let mut events = Vec::new();
        for (id, state) in &mut self.states {
            if !(state.is_new || is_renewed) || *id.node_id == *ourselves.as_str() {
                continue;
            }
            self.is_changed = true;
            if is_renewed {
                state.valid.retain(|_, (record, _)| verify(id, record, notary).is_ok());
            }
            let is_new = std::mem::take(&mut state.is_new);
            if let Err((kind, detail)) = state.keep_latest(id, notary)
                && is_new
                && !may_be_outdated(kind)
            {
                let detail = format!("gossip about {:?}: {detail}", id.node_id);
                events.push(GossipEvent::Refused { kind, detail });
            }
        }
        if std::mem::take(&mut self.is_changed) {
            self.announce(&mut events);
        }
        events
    }

    pub(super) fn len(&self) -> usize {
        self.announced.len()
    }

    /// Reports the differences between the current members and those that were announced. If one of
    /// several members with the same name is gone, the others are announced again, because the core
    /// forgets all records of that name.
    fn announce(&mut self, events: &mut Vec<GossipEvent>) {
        let current = self.newest();
        let gone = self.announced.keys().filter(|key| !current.contains_key(*key));
        let gone: BTreeSet<&GatewayId> = gone.map(|(gateway, _)| gateway).collect();
        events.extend(gone.iter().map(|gateway| GossipEvent::MemberGone((*gateway).clone())));
        for (key, member) in &current {
            if gone.contains(&key.0) || self.announced.get(key) != Some(member) {
                events.push(GossipEvent::MemberSeen(member.clone()));
            }
        }
        self.announced = current;
    }

    /// Returns the newest incarnation of each gateway, as stated in its signed record. chitchat's own
    /// generation number is not signed.
    fn newest(&self) -> BTreeMap<MemberKey, Member> {
        let mut newest = BTreeMap::<MemberKey, Member>::new();
        for (_, member) in self.states.values().flat_map(|state| state.valid.values()) {
            let key = (member.gateway.clone(), member.region.clone());
            let known = newest.get(&key);
            if known.is_none_or(|known| known.incarnation <= member.incarnation) {
                newest.insert(key, member.clone());
            }
        }
        newest
    }
}

impl State {
    /// Keeps the latest record if it is valid, and not a replay of an earlier incarnation.
    fn keep_latest(
        &mut self,
        id: &ChitchatId,
        notary: &Notary,
    ) -> Result<(), (&'static str, String)> {
        let Some(record) = &self.latest else { return Ok(()) };
        let member = verify(id, record, notary)?;
        let known = self.valid.get(&member.region);
        if known.is_none_or(|(_, known)| known.incarnation <= member.incarnation) {
            self.valid.insert(member.region.clone(), (record.clone(), member));
        }
        Ok(())
    }
}

/// Returns true for the refusals that are not reported, because a record outlasts its gateway by some
/// minutes. If the gateway still runs, its links or adverts are refused and reported.
fn may_be_outdated(kind: &str) -> bool {
    ["expired", "revoked", IdentityError::REMOVED].contains(&kind)
        || IdentityError::UNADMITTED.contains(&kind)
}

fn verify(
    id: &ChitchatId,
    record: &str,
    notary: &Notary,
) -> Result<Member, (&'static str, String)> {
    if id.gossip_advertise_addr != literal(&id.node_id) {
        return Err(("not-its-own", "the address belongs to another gateway".to_owned()));
    }
    let sealed: Bytes = record::sealed(record)
        .ok_or_else(|| ("malformed", "the record is not base64, or is too long".to_owned()))?;
    let member = notary.open_endpoint(sealed).map_err(|refused: StatementError| {
        (refused.kind(), antiphon_errors::with_sources(&refused))
    })?;
    if member.gateway.as_str() != &*id.node_id {
        return Err(("not-its-own", format!("the record belongs to {}", member.gateway)));
    }
    Ok(member)
}
