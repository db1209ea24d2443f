//! Verifies the records in gossip, and reports the members that they and the adverts describe.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::{GatewayId, Member, RegionId};
use bytes::Bytes;
use chitchat::ChitchatId;

use super::{GossipEvent, address::literal, record};
use crate::credentials::notary::{Notary, StatementError};

/// The members that the core knows, and the records from which they were read.
///
/// There are at most as many records as chitchat has live states, and at most one member for each
/// valid record or advert. Gateways of several regions may use the same name. The core decides which of them
/// it accepts.
#[derive(Debug, Default)]
pub(super) struct Members {
    /// The records that were checked, valid or not. So each is verified only once, and again when
    /// the trusted CAs have changed.
    checked: BTreeMap<ChitchatId, CheckedRecord>,
    /// The members that the core has read from adverts.
    pub(super) advertised: Vec<Member>,
    announced: BTreeMap<MemberKey, Member>,
    /// The notary's number of renewals when the records were checked.
    renewals: u64,
}

/// The name of a gateway, and its region.
type MemberKey = (GatewayId, RegionId);

#[derive(Debug)]
struct CheckedRecord {
    record: String,
    member: Option<Member>,
}

impl Members {
    /// Compares the live members with those that the core knows, and returns the differences.
    pub(super) fn update<'a>(
        &mut self,
        ourselves: &GatewayId,
        live: impl Iterator<Item = (&'a ChitchatId, &'a str)>,
        notary: &Notary,
    ) -> Vec<GossipEvent> {
        let mut events = Vec::new();
        let mut before = std::mem::take(&mut self.checked);
        let renewals = notary.renewals();
        if std::mem::replace(&mut self.renewals, renewals) != renewals {
            before.clear();
        }
        for (id, record) in live.filter(|(id, _)| *id.node_id != *ourselves.as_str()) {
            let known = before.remove(id).filter(|known| known.record == record);
            let checked = known.unwrap_or_else(|| check_record(id, record, notary, &mut events));
            self.checked.insert(id.clone(), checked);
        }
        self.announce(&mut events);
        events
    }

    pub(super) fn len(&self) -> usize {
        self.announced.len()
    }

    /// Reports the differences between the current members and those that were announced. If one of
    /// several members with the same name is gone, the others are announced again, because the core
    /// may have ignored them.
    fn announce(&mut self, events: &mut Vec<GossipEvent>) {
        let current = self.newest();
        let mut gone = BTreeSet::new();
        for (gateway, region) in self.announced.keys().filter(|key| !current.contains_key(*key)) {
            gone.insert(gateway);
            let (gateway, region) = (gateway.clone(), region.clone());
            events.push(GossipEvent::MemberGone { gateway, region });
        }
        for (key, member) in &current {
            if gone.contains(&key.0) || self.announced.get(key) != Some(member) {
                events.push(GossipEvent::MemberSeen(member.clone()));
            }
        }
        self.announced = current;
    }

    /// Returns the newest incarnation of each gateway, as stated in its signed record or advert.
    /// chitchat's own generation number is not signed.
    fn newest(&self) -> BTreeMap<MemberKey, Member> {
        let mut newest = BTreeMap::<MemberKey, Member>::new();
        let gossiped = self.checked.values().filter_map(|checked| checked.member.as_ref());
        for member in gossiped.chain(&self.advertised) {
            let key = (member.gateway.clone(), member.region.clone());
            let known = newest.get(&key);
            if known.is_none_or(|known| known.incarnation <= member.incarnation) {
                newest.insert(key, member.clone());
            }
        }
        newest
    }
}

fn check_record(
    id: &ChitchatId,
    record: &str,
    notary: &Notary,
    events: &mut Vec<GossipEvent>,
) -> CheckedRecord {
    let member = match verify(id, record, notary) {
        Ok(member) => Some(member),
        Err((kind, detail)) => {
            let detail = format!("gossip about {:?}: {detail}", id.node_id);
            events.push(GossipEvent::Refused { kind, detail });
            None
        }
    };
    CheckedRecord { record: record.to_owned(), member }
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
    let member = notary
        .open_endpoint(sealed)
        .map_err(|refused: StatementError| (refused.kind(), refused.to_string()))?;
    if member.gateway.as_str() != &*id.node_id {
        return Err(("not-its-own", format!("the record belongs to {}", member.gateway)));
    }
    Ok(member)
}
