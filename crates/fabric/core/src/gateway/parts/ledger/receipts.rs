//! Receipts: reports of how units ended. The gateway settles its own units at once, and sends
//! receipts for the units of other gateways.
//!
//! Receipts travel on the control connections without sequence numbers, so a link that fails loses
//! some. Those for deliveries are [repeated](super::recent_receipts). A unit without a receipt stays
//! in doubt.

use std::{collections::BTreeMap, time::Duration};

use super::Ledger;
use crate::{
    Action, Control, Creator, EndToEnd, GatewayId, Incarnation, LinkId, Outcome, RECEIPTS_MAX,
    Receipt, Receipts, RegionId,
    delivery::account::ReporterRole,
    gateway::{
        fabric::{links::send, relay::Sender},
        parts::{hints::lookups::Waiter, view::FabricView},
    },
    rules::share,
};

/// Longest time that a receipt waits for others to travel with.
const DELAY: Duration = Duration::from_millis(5);

/// Limit on unit ranges in one message that change nothing when they are looked up.
const IDLE_MAX: u32 = 4096;
/// Limit on the batches of receipts that wait.
const WAITING_MAX: usize = 1024;
/// Time between two searches for a route to the creator.
const RETRY: Duration = Duration::from_millis(250);

/// Receipts that wait to be sent.
///
/// Limit: the units that end within [`DELAY`] or, for a creator that cannot be reached, within
/// the hold of its region.
#[derive(Debug, Default)]
pub(crate) struct PendingReceipts {
    waiting: BTreeMap<BatchKey, Batch>,
    due: Option<Duration>,
    full: bool,
}

#[derive(Debug)]
struct Batch {
    since: Duration,
    /// The region of the peer that sent the receipts; `None` if they are of this gateway.
    carrier: Option<RegionId>,
    receipts: Vec<Receipt>,
}

/// The properties that all receipts of a batch share.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BatchKey {
    /// The gateway that created the units.
    to: GatewayId,
    /// The incarnation in which it created them.
    incarnation: Incarnation,
    /// The number of links that the batch may still cross.
    limit: u8,
    reporter: Reporter,
}

/// The region that reports how units ended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reporter {
    /// Our own region.
    OurRegion {
        /// The region that created the units.
        creator: RegionId,
    },
    /// Another region, if it is known. This gateway passes its receipts on.
    Other(Option<RegionId>),
}

impl EndToEnd {
    /// Returns the receipt for all units of a frame.
    pub(crate) fn receipt(&self, outcome: Outcome) -> Receipt {
        Receipt { unit: self.unit, count: self.body.units(), outcome }
    }
}

impl PendingReceipts {
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Adds receipts. `carrier` is the region of the peer that sent them; `None` for receipts of
    /// this gateway.
    ///
    /// If there is no room, the receipts are lost: their creator counts the units as in doubt.
    fn push(
        &mut self,
        key: BatchKey,
        receipts: impl IntoIterator<Item = Receipt>,
        carrier: Option<&RegionId>,
        now: Duration,
    ) {
        if !self.waiting.contains_key(&key) && !self.has_room_for(carrier) {
            return;
        }
        let batch = self.waiting.entry(key).or_insert_with(|| {
            let (carrier, receipts) = (carrier.cloned(), Vec::new());
            Batch { since: now, carrier, receipts }
        });
        receipts.into_iter().for_each(|receipt| batch.push(receipt));
        self.full |= batch.receipts.len() >= RECEIPTS_MAX;
        self.due.get_or_insert(now + DELAY);
    }

    /// Returns true if there is room for another batch.
    fn has_room_for(&self, carrier: Option<&RegionId>) -> bool {
        let used = self.waiting.len();
        let of_carrier = || {
            let batches = self.waiting.values();
            batches.filter(|batch| batch.carrier.as_ref() == carrier).count()
        };
        used < WAITING_MAX
            && (carrier.is_none() || !share::is_used_up(WAITING_MAX, used, of_carrier))
    }

    /// Passes receipts on towards the gateway that created the units. `carrier` is the region of
    /// the peer that sent them.
    pub(crate) fn relay(
        &mut self,
        receipts: Receipts,
        sender: &Sender,
        carrier: &RegionId,
        now: Duration,
    ) {
        let Some(limit) = receipts.limit.checked_sub(1) else { return };
        let reporter = Reporter::Other(reporter_of(&receipts, sender));
        let Receipts { to, incarnation, receipts, .. } = receipts;
        let key = BatchKey { to, incarnation, limit, reporter };
        let receipts = receipts.into_iter().take(RECEIPTS_MAX);
        self.push(key, receipts, Some(carrier), now);
    }
}

impl Batch {
    fn push(&mut self, receipt: Receipt) {
        let follows = |last: &&mut Receipt| {
            last.outcome == receipt.outcome
                && last.unit.0.checked_add(last.count) == Some(receipt.unit.0)
        };
        if let Some(last) = self.receipts.last_mut().filter(follows) {
            last.count = last.count.saturating_add(receipt.count);
        } else if self.carrier.is_none() || self.receipts.len() < 2 * RECEIPTS_MAX {
            // With a route, a batch is sent before it is full.
            self.receipts.push(receipt);
        }
    }
}

impl Ledger {
    /// Settles units that this gateway created, according to a report of our region, of their
    /// destination, or of a region that claims to have dropped them on the way.
    pub(crate) fn on_receipts(&mut self, receipts: Receipts, sender: &Sender, now: Duration) {
        if receipts.to != self.me.gateway || receipts.incarnation != self.me.incarnation {
            return; // The units of an earlier start stay in doubt.
        }
        let Some(reporter) = reporter_of(&receipts, sender) else { return };
        let is_ours = *sender == Sender::Region(self.me.region.clone());
        let role = |to: &RegionId| {
            if is_ours || reporter == *to { ReporterRole::End } else { ReporterRole::Carrier }
        };
        let (mut idle, mut kept_idle) = (IDLE_MAX, IDLE_MAX);
        for receipt in receipts.receipts.into_iter().take(RECEIPTS_MAX) {
            self.account.settle(receipt, now, &mut idle, role);
            self.fallbacks.on_receipt(receipt, &reporter, &self.me.region, &mut kept_idle);
        }
    }

    /// Removes and returns all batches of receipts, if one of them is full or due.
    pub(crate) fn take_due_receipts(&mut self, now: Duration) -> Vec<DueReceipts> {
        if !self.receipts.full && self.receipts.due.is_none_or(|due| due > now) {
            return Vec::new();
        }
        let waiting = std::mem::take(&mut self.receipts).waiting;
        waiting.into_iter().map(|(key, batch)| DueReceipts { key, batch }).collect()
    }

    /// Takes back a batch for which there is no route yet.
    pub(crate) fn postpone_receipts(&mut self, due: DueReceipts, now: Duration) {
        self.receipts.waiting.insert(due.key, due.batch);
        self.receipts.due = Some(now + RETRY);
    }

    /// Records how units of a gateway ended. Our own are settled at once, others get a receipt.
    pub(crate) fn report_outcome(
        &mut self,
        creator: &Creator,
        receipt: Receipt,
        view: FabricView<'_>,
    ) {
        if creator.gateway != view.me.gateway {
            self.recent_receipts.add(creator, receipt, view.now.mono);
            self.queue_receipt(creator, receipt, view);
        } else if creator == view.me {
            let mut idle = IDLE_MAX;
            self.account.settle(receipt, view.now.mono, &mut idle, |_| ReporterRole::End);
            let ours = &view.me.region;
            self.fallbacks.on_receipt(receipt, ours, ours, &mut idle);
        }
    }

    pub(super) fn queue_receipt(
        &mut self,
        creator: &Creator,
        receipt: Receipt,
        view: FabricView<'_>,
    ) {
        let key = BatchKey {
            to: creator.gateway.clone(),
            incarnation: creator.incarnation,
            limit: view.config.limits.hops,
            reporter: Reporter::OurRegion { creator: creator.region.clone() },
        };
        self.receipts.push(key, [receipt], None, view.now.mono);
    }

    /// Completes the receipt or the kept request that has waited for the look-up of its node.
    pub(crate) fn on_looked_up(&mut self, waiter: Waiter, is_listed: bool, view: FabricView<'_>) {
        match waiter {
            Waiter::Receipt(creator, receipt) => {
                let outcome = if is_listed { receipt.outcome } else { Outcome::Unlisted };
                self.report_outcome(&creator, Receipt { outcome, ..receipt }, view);
            }
            Waiter::Fallback(copy) if is_listed => self.fallbacks.discard(copy),
            Waiter::Fallback(copy) => self.fallbacks.on_absent(copy, &view.me.region),
        }
    }

    /// Passes receipts on towards the gateway that created the units. `carrier` is the region of
    /// the peer that sent them.
    pub(crate) fn relay_receipts(
        &mut self,
        receipts: Receipts,
        sender: &Sender,
        carrier: &RegionId,
        now: Duration,
    ) {
        self.receipts.relay(receipts, sender, carrier, now);
    }

    pub(crate) fn receipts_deadline(&self) -> Option<Duration> {
        self.receipts.next_deadline()
    }
}

/// Returns the region that reports these outcomes, if it is known.
fn reporter_of(receipts: &Receipts, sender: &Sender) -> Option<RegionId> {
    match sender {
        Sender::Region(region) => Some(region.clone()),
        Sender::Unverified => receipts.said_by.clone(),
    }
}

/// A batch of receipts that has to be sent now.
#[derive(Debug)]
pub(crate) struct DueReceipts {
    key: BatchKey,
    batch: Batch,
}

impl DueReceipts {
    /// Returns the gateway that created the units.
    pub(crate) fn creator(&self) -> &GatewayId {
        &self.key.to
    }

    /// Returns the region whose receipts this gateway only passes on, if it is known.
    pub(crate) fn other_reporter(&self) -> Option<&RegionId> {
        match &self.key.reporter {
            Reporter::OurRegion { .. } => None,
            Reporter::Other(region) => region.as_ref(),
        }
    }

    pub(crate) fn waited(&self, now: Duration) -> Duration {
        now.saturating_sub(self.batch.since)
    }

    /// Returns the actions that send the batch over a link.
    pub(crate) fn send_over(self, link: LinkId, view: FabricView<'_>) -> Vec<Action> {
        let BatchKey { to, incarnation, limit, reporter } = self.key;
        // Sign what comes from a sibling or goes to one, because it may pass through another
        // region: this gateway knows who reported it, and the gateways beyond that region
        // cannot.
        let (signs, said_by) = match reporter {
            // A region can name another region's gateway as the creator of a frame. That gateway
            // has other units with the same numbers, so no receipt is sent.
            Reporter::OurRegion { creator } if view.region_of(&to) != Some(&creator) => {
                return Vec::new();
            }
            Reporter::OurRegion { .. } => (true, None),
            Reporter::Other(region) => {
                let ours = [view.region_of(&to), region.as_ref()].contains(&Some(view.region()));
                (ours, region)
            }
        };
        let actions = self.batch.receipts.chunks(RECEIPTS_MAX).map(|part| {
            let message = Control::Receipts(Receipts {
                to: to.clone(),
                incarnation,
                limit,
                said_by: said_by.clone(),
                receipts: part.to_vec(),
            });
            send(link, if signs { view.signed_for(link, message) } else { message })
        });
        actions.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::UnitId;

    #[test]
    fn no_region_can_use_up_the_room_for_receipts_of_another() {
        let mut pending = PendingReceipts::default();
        let mut push = |to: &str, carrier: Option<&str>| {
            let key = BatchKey {
                to: to.parse().unwrap(),
                incarnation: Incarnation(1),
                limit: 1,
                reporter: Reporter::OurRegion { creator: "us".parse().unwrap() },
            };
            let receipt = Receipt { unit: UnitId(1), count: 1, outcome: Outcome::Delivered };
            let carrier: Option<RegionId> = carrier.map(|region| region.parse().unwrap());
            pending.push(key.clone(), [receipt], carrier.as_ref(), Duration::ZERO);
            pending.waiting.contains_key(&key)
        };
        let invented = (0..2000).filter(|number| push(&format!("x-{number}"), Some("us"))).count();
        assert_eq!(invented, WAITING_MAX / 2);
        assert!(push("ap-1", Some("ap")), "another region");
        assert!(push("ap-2", None), "this gateway");
    }
}
