//! The units that a malicious region has falsely reported as dropped.
//!
//! Their creator counts them as dropped until a receipt of their destination arrives, as
//! `docs/reference/threats.md` states. A violation that these very units explain is *known*. The
//! records are kept only in worlds with a malicious region, and until the run ends.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use antiphon_core::{
    Action, Body, Control, DropReason, Event, Frame, GatewayId, Incarnation, LinkFact, LinkOrder,
    Outcome, Receipt, Receipts, RegionId, Sequenced, TallyKey, UnitKind,
};
use antiphon_reach::MissingRegion;

use super::FinishedSearch;
use crate::{
    message::number_of,
    world::{Slot, World},
};

type AccountId = (GatewayId, Incarnation);
type DropCounts = BTreeMap<(TallyKey, DropReason), u64>;

/// The claims of malicious regions, and the facts that contradict them.
#[derive(Debug, Default)]
pub(crate) struct FalseDrops {
    accounts: BTreeMap<AccountId, Account>,
    /// The times at which a gateway has answered a client's question about a request.
    answers: BTreeMap<(GatewayId, u64), Vec<Duration>>,
}

/// The observations about the units of one gateway.
#[derive(Debug, Default)]
struct Account {
    /// The first unit and the count of each drop that a malicious gateway has reported in its own name.
    reported: BTreeSet<(u64, u64)>,
    claims: Vec<Claim>,
    /// The units that have reached their destination region, by number.
    arrived: BTreeMap<u64, Unit>,
}

/// A malicious report that has made the creator count units as dropped.
#[derive(Debug)]
struct Claim {
    at: Duration,
    units: Range<u64>,
    key: TallyKey,
    reason: DropReason,
}

#[derive(Debug)]
struct Unit {
    to: RegionId,
    kind: UnitKind,
    request: Option<u64>,
    /// The time at which the creator got a receipt that is not a malicious claim.
    receipt_at: Option<Duration>,
}

/// Malicious reports that a gateway is about to handle.
#[derive(Debug)]
pub(crate) struct IncomingClaims {
    account: AccountId,
    units: Vec<Range<u64>>,
    drops_before: DropCounts,
}

impl FalseDrops {
    /// Returns the number of units that have reached a region, but count as dropped because of a claim.
    pub(super) fn unrefuted(&self, region: &RegionId, kind: UnitKind, at: Duration) -> u64 {
        let claims = self.accounts.values().flat_map(|account| {
            let units = account.arrived.iter();
            let meant = units.filter(|(_, unit)| unit.to == *region && unit.kind == kind);
            meant.filter_map(|(number, unit)| account.claim_in_force(*number, unit, at))
        });
        claims.count() as u64
    }

    /// Returns true if a search names a region because a gateway has passed on a false claim about
    /// its last discovery for that region.
    pub(super) fn has_misled(&self, search: &FinishedSearch, missing: &MissingRegion) -> bool {
        let Some(&request) = search.requests.last() else { return false };
        self.accounts.iter().any(|((gateway, _), account)| {
            let Some(answers) = self.answers.get(&(gateway.clone(), request)) else { return false };
            let units = account.arrived.iter().filter(|(_, unit)| {
                unit.request == Some(request) && unit.to.as_str() == missing.region
            });
            let mut claims = units.flat_map(|(number, unit)| {
                answers.iter().filter_map(|at| account.claim_in_force(*number, unit, *at))
            });
            claims.any(|claim| {
                missing.reason.contains(&format!("dropped ({})", claim.reason.label()))
            })
        })
    }

    fn account(&mut self, gateway: &GatewayId, incarnation: Incarnation) -> &mut Account {
        self.accounts.entry((gateway.clone(), incarnation)).or_default()
    }

    fn on_arrival(&mut self, Frame { end, .. }: &Frame) {
        let (kind, request) = match &end.body {
            Body::Request(body) => (UnitKind::Request, number_of(body.request.as_str())),
            Body::Reply(_) => (UnitKind::Reply, None),
            Body::NodeEvent(_) | Body::Bucket(_) => (UnitKind::Event, None),
        };
        let account = self.account(&end.creator.gateway, end.creator.incarnation);
        for number in end.unit.0..end.unit.0 + end.body.units() {
            let unit = Unit { to: end.to.clone(), kind, request, receipt_at: None };
            account.arrived.entry(number).or_insert(unit);
        }
    }

    /// Records receipts that have reached the creator. Returns the units of the malicious ones.
    fn on_receipts(&mut self, at: Duration, receipts: &Receipts) -> Vec<Range<u64>> {
        let account = self.account(&receipts.to, receipts.incarnation);
        let mut claimed = Vec::new();
        for receipt in &receipts.receipts {
            let units = receipt.unit.0..receipt.unit.0.saturating_add(receipt.count);
            if is_drop(receipt) && account.reported.contains(&(receipt.unit.0, receipt.count)) {
                claimed.push(units);
            } else if receipt.outcome != Outcome::InDoubt {
                for (_, unit) in account.arrived.range_mut(units) {
                    unit.receipt_at.get_or_insert(at);
                }
            }
        }
        claimed
    }
}

impl Account {
    /// Returns the claim about a unit that its creator had accepted by this time, unless another
    /// receipt had arrived too.
    fn claim_in_force(&self, number: u64, unit: &Unit, at: Duration) -> Option<&Claim> {
        if unit.receipt_at.is_some_and(|receipt_at| receipt_at <= at) {
            return None;
        }
        self.claims.iter().find(|claim| {
            claim.at <= at
                && claim.units.contains(&number)
                && claim.key.to == unit.to
                && claim.key.kind == unit.kind
        })
    }
}

impl World {
    /// Records the drops that malicious gateways report, and the answers that clients get.
    pub(crate) fn note_reports_in(&mut self, slot: Slot, action: &Action) {
        if self.watch().malicious.is_empty() {
            return;
        }
        if let Action::AnswerClient { reply_to, .. } = action
            && let Ok(request) = reply_to.parse()
        {
            let key = (self.config(slot).gateway.clone(), request);
            let now = self.now().mono;
            self.watch_mut().false_drops.answers.entry(key).or_default().push(now);
        } else if let Action::Link(LinkOrder::Control { message, .. }) = action
            && let Control::Receipts(receipts @ Receipts { said_by: None, .. }) = message
            && self.watch().is_in_malicious_region(slot)
        {
            let account = self.watch_mut().false_drops.account(&receipts.to, receipts.incarnation);
            let drops = receipts.receipts.iter().filter(|receipt| is_drop(receipt));
            account.reported.extend(drops.map(|receipt| (receipt.unit.0, receipt.count)));
        }
    }

    /// Records a frame or receipts that an honest gateway is about to handle. Returns the malicious
    /// reports, for [`Self::note_accepted_claims`].
    pub(crate) fn note_incoming(&mut self, slot: Slot, event: &Event) -> Option<IncomingClaims> {
        if self.watch().malicious.is_empty() || self.watch().is_in_malicious_region(slot) {
            return None;
        }
        let Event::Link(fact) = event else { return None };
        if let LinkFact::Frame { arrived: Sequenced { frame: Ok(frame), .. }, .. } = fact
            && frame.end.to == self.config(slot).region
            // A forged frame has not started at the gateway that it names.
            && frame.hop.visited.first() == Some(&frame.end.creator.gateway)
            && !self.watch().is_malicious(&frame.end.creator.region)
        {
            self.watch_mut().false_drops.on_arrival(frame);
        }
        let LinkFact::FromPeer { message, .. } = fact else { return None };
        let receipts =
            receipts_in(message).filter(|receipts| receipts.to == self.config(slot).gateway)?;
        let now = self.now().mono;
        let mut units = self.watch_mut().false_drops.on_receipts(now, receipts);
        if units.is_empty() {
            return None;
        }
        // A report has no effect on units that are created later. Their numbers begin with 1.
        let (gateway, _) = self.gateway(slot)?;
        let created: u64 = gateway.tallies().values().map(|tally| tally.created).sum();
        units.iter_mut().for_each(|range| range.end = range.end.min(created + 1));
        let account = (receipts.to.clone(), receipts.incarnation);
        Some(IncomingClaims { account, units, drops_before: self.drop_counts(slot) })
    }

    /// Records the reports that have raised a gateway's count of drops.
    pub(crate) fn note_accepted_claims(&mut self, slot: Slot, incoming: IncomingClaims) {
        let IncomingClaims { account, units, drops_before } = incoming;
        let at = self.now().mono;
        let mut raised = self.drop_counts(slot);
        raised.retain(|key, count| drops_before.get(key).is_none_or(|before| *before < *count));
        let account = self.watch_mut().false_drops.accounts.entry(account).or_default();
        for (key, reason) in raised.into_keys() {
            let claim = |units| Claim { at, units, key: key.clone(), reason };
            account.claims.extend(units.iter().cloned().map(claim));
        }
    }

    fn drop_counts(&self, slot: Slot) -> DropCounts {
        let tallies = self.gateway(slot).into_iter().flat_map(|(gateway, _)| gateway.tallies());
        let counts = tallies.flat_map(|(key, tally)| {
            tally.dropped.iter().map(|(reason, count)| ((key.clone(), *reason), *count))
        });
        counts.collect()
    }
}

fn is_drop(receipt: &Receipt) -> bool {
    matches!(receipt.outcome, Outcome::Dropped(_))
}

fn receipts_in(message: &Control) -> Option<&Receipts> {
    if let Control::Relayed(relayed) = message {
        return receipts_in(relayed.message.as_deref()?);
    }
    if let Control::Receipts(receipts) = message { Some(receipts) } else { None }
}
