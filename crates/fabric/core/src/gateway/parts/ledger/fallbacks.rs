//! The requests that are kept until the regions which should have their node or service report.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use antiphon_wire::RequestHead;
use bytes::Bytes;

use crate::{
    Config, DropReason, Outcome, Receipt, RegionId, Target, UnitId,
    delivery::{records::RecordId, request_batches::CopyId},
    gateway::{message::fallback::DecidedRequest, parts::rules::facts::RequestFacts},
};

/// Estimated size of a [`Fallback`] or a [`KeptRequest`] without its lists and its payload.
const ENTRY_BYTES: usize = 384;

/// The content that the copies of a request have in common.
#[derive(Debug)]
pub(crate) struct KeptRequest {
    pub(crate) head: RequestHead,
    pub(crate) reply_to: String,
    pub(crate) payload: Bytes,
    pub(crate) facts: RequestFacts,
    pub(crate) record: RecordId,
}

/// One message of a client, for one node or for a service, that regions were left out of.
#[derive(Debug)]
pub(crate) struct Fallback {
    pub(crate) request: Arc<KeptRequest>,
    pub(crate) target: Target,
    /// When the message arrived.
    pub(crate) since: Duration,
    /// The regions that should have the node or the service, and have not reported yet.
    pub(crate) expected: Vec<RegionId>,
    pub(crate) left_out: Vec<RegionId>,
    pub(crate) first: FirstAttempt,
}

/// The result of the first decision about a message.
#[derive(Debug)]
pub(crate) enum FirstAttempt {
    /// It was sent to other regions. The nodes of these may have received it.
    Sent(Vec<RegionId>),
    /// It stayed in our region. If its node is not here, it counts as refused for this reason.
    StayedLocal(Option<DropReason>),
}

/// The kept messages.
///
/// Limits: half of [`crate::Limits::queue_bytes_max`] for each region that has to report, and the
/// time for which a receipt can settle a unit. Without room, hints leave no region out.
#[derive(Debug)]
pub(crate) struct Fallbacks {
    /// The messages, the oldest first.
    copies: BTreeMap<CopyId, Entry>,
    /// The requests that the messages share, by the id of their first message.
    requests: BTreeMap<CopyId, Shared>,
    /// The units whose receipts are awaited, with their destinations.
    units: BTreeMap<u64, (RegionId, CopyId)>,
    /// The messages for which every expected region has reported that it lacks the target.
    ready: Vec<Fallback>,
    bytes: BTreeMap<RegionId, u64>,
    queue_bytes_max: u64,
    memory: Duration,
    next: u64,
}

#[derive(Debug)]
struct Entry {
    fallback: Fallback,
    /// The key of its request in [`Fallbacks::requests`].
    shared: CopyId,
    units: Vec<u64>,
    charge: Charge,
    until: Duration,
}

#[derive(Debug)]
struct Shared {
    request: Arc<KeptRequest>,
    copies: usize,
    charge: Charge,
}

/// Bytes that count against the limit of a region.
#[derive(Debug)]
struct Charge(RegionId, u64);

impl Fallbacks {
    pub(crate) fn new(config: &Config) -> Self {
        let periods = &config.periods;
        Self {
            copies: BTreeMap::new(),
            requests: BTreeMap::new(),
            units: BTreeMap::new(),
            ready: Vec::new(),
            bytes: BTreeMap::new(),
            queue_bytes_max: config.limits.queue_bytes_max,
            // A report after the lifetime still counts: the request is then recorded as expired.
            memory: periods.lifetime_max + periods.receipt_timeout + periods.doubt_memory,
            next: 0,
        }
    }

    pub(crate) fn set_limit(&mut self, queue_bytes_max: u64) {
        self.queue_bytes_max = queue_bytes_max;
    }

    /// Returns true if another message can be kept until this region reports.
    pub(crate) fn has_room(&self, region: &RegionId) -> bool {
        self.bytes.get(region).is_none_or(|bytes| *bytes < self.queue_bytes_max / 2)
    }

    pub(crate) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    pub(crate) fn take_ready(&mut self) -> Vec<Fallback> {
        std::mem::take(&mut self.ready)
    }

    /// Returns the request that was kept last. Its further copies share it.
    fn latest(&self) -> Option<&Arc<KeptRequest>> {
        self.requests.last_key_value().map(|(_, shared)| &shared.request)
    }

    /// Keeps a message. Returns `None` if no region is expected to report, or there is no room.
    pub(crate) fn keep(&mut self, fallback: Fallback, now: Duration) -> Option<CopyId> {
        let region = fallback.expected.first().filter(|region| self.has_room(region))?.clone();
        self.next += 1;
        let copy = CopyId(self.next);
        if self.latest().is_none_or(|latest| !Arc::ptr_eq(latest, &fallback.request)) {
            let request = Arc::clone(&fallback.request);
            let charge = self.charge(&region, ENTRY_BYTES + request.payload.len());
            self.requests.insert(copy, Shared { request, copies: 0, charge });
        }
        let mut latest = self.requests.last_entry()?;
        latest.get_mut().copies += 1;
        let shared = *latest.key();
        let charge = self.charge(&region, fallback.bytes());
        let until = now + self.memory;
        self.copies.insert(copy, Entry { fallback, shared, units: Vec::new(), charge, until });
        Some(copy)
    }

    /// Notes the unit in which a message goes to a region.
    pub(crate) fn on_sent(&mut self, copy: CopyId, to: &RegionId, unit: UnitId) {
        let entry = self.copies.get_mut(&copy);
        if let Some(entry) = entry.filter(|entry| entry.fallback.expected.contains(to)) {
            entry.units.push(unit.0);
            self.units.insert(unit.0, (to.clone(), copy));
        }
    }

    /// Handles a receipt from `reporter`. Only the destination of a unit can report that it lacks
    /// the target. `idle` limits how many units may be examined without effect.
    pub(crate) fn on_receipt(
        &mut self,
        receipt: Receipt,
        reporter: &RegionId,
        ours: &RegionId,
        idle: &mut u32,
    ) {
        if receipt.outcome == Outcome::InDoubt {
            return;
        }
        let (mut at, end) = (receipt.unit.0, receipt.unit.0.saturating_add(receipt.count));
        while let Some((&unit, (to, copy))) = self.units.range(at..end).next() {
            at = unit + 1;
            let (copy, is_destination) = (*copy, to == reporter);
            let entry = self.copies.get(&copy);
            if is_destination && entry.is_some_and(|entry| entry.fallback.is_absent(receipt)) {
                self.units.remove(&unit);
                self.on_absent(copy, reporter);
            } else if is_destination || reporter == ours {
                self.discard(copy);
            } else {
                let Some(left) = idle.checked_sub(1) else { return };
                *idle = left;
            }
        }
    }

    /// Notes that a region lacks the target of a message.
    pub(crate) fn on_absent(&mut self, copy: CopyId, region: &RegionId) {
        let Some(entry) = self.copies.get_mut(&copy) else { return };
        entry.fallback.expected.retain(|expected| expected != region);
        if entry.fallback.expected.is_empty() {
            let fallback = self.remove(copy);
            self.ready.extend(fallback);
        }
    }

    /// Forgets a message that has reached its target, or whose record shows why it has not.
    pub(crate) fn discard(&mut self, copy: CopyId) {
        self.remove(copy);
    }

    /// Forgets messages whose receipts are no longer expected. They are not sent again.
    pub(crate) fn expire(&mut self, now: Duration) {
        while let Some((&copy, entry)) = self.copies.first_key_value()
            && entry.until <= now
        {
            self.remove(copy);
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.copies.first_key_value().map(|(_, entry)| entry.until)
    }

    fn remove(&mut self, copy: CopyId) -> Option<Fallback> {
        let Entry { fallback, shared: key, units, charge, .. } = self.copies.remove(&copy)?;
        for unit in units {
            self.units.remove(&unit);
        }
        self.release(&charge);
        let shared = self.requests.get_mut(&key)?;
        shared.copies -= 1;
        if shared.copies == 0 {
            let shared = self.requests.remove(&key)?;
            self.release(&shared.charge);
        }
        Some(fallback)
    }

    fn charge(&mut self, region: &RegionId, bytes: usize) -> Charge {
        *self.bytes.entry(region.clone()).or_default() += bytes as u64;
        Charge(region.clone(), bytes as u64)
    }

    fn release(&mut self, Charge(region, bytes): &Charge) {
        let Some(used) = self.bytes.get_mut(region) else { return };
        *used -= bytes;
        if *used == 0 {
            self.bytes.remove(region);
        }
    }

    /// Returns the request to keep. Copies of one request share it.
    pub(crate) fn kept_request(
        &self,
        DecidedRequest { request, facts, record, .. }: DecidedRequest<'_>,
    ) -> Arc<KeptRequest> {
        let is_same = |kept: &&Arc<KeptRequest>| {
            kept.record == record
                && (kept.facts.proof, &kept.facts.action) == (facts.proof, &facts.action)
                && kept.payload == request.payload
        };
        self.latest().filter(is_same).cloned().unwrap_or_else(|| {
            Arc::new(KeptRequest {
                head: request.head.clone(),
                reply_to: request.reply_to.clone(),
                payload: request.payload.clone(),
                facts: facts.clone(),
                record,
            })
        })
    }
}

impl Fallback {
    /// Returns true if a receipt of the destination allows to try other regions. A service request
    /// must not have been published, because it would run twice.
    fn is_absent(&self, receipt: Receipt) -> bool {
        match self.target {
            Target::Directed { .. } => receipt.outcome == Outcome::Unlisted,
            Target::Service { .. } => {
                receipt.outcome == Outcome::Dropped(DropReason::ServiceAbsent)
            }
            Target::Broadcast { .. } => false,
        }
    }

    fn bytes(&self) -> usize {
        let sent = match &self.first {
            FirstAttempt::Sent(regions) => regions.len(),
            FirstAttempt::StayedLocal(_) => 0,
        };
        let regions = self.expected.len() + self.left_out.len() + sent;
        ENTRY_BYTES + self.target.weight() + regions * size_of::<RegionId>()
    }
}
