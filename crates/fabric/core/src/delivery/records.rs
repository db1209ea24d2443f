//! Records of requests, for people: the caller, the destinations, the replies, and what was not
//! delivered.
//!
//! Every gateway that handles a request keeps a record of its own part, and of what the request
//! asks for. The gateway where the request entered knows the outcome of its units. A gateway that
//! publishes or refuses it in another region knows that. The gateway that publishes a reply knows
//! the region that the reply came from. The gateway that took the reply from its nodes knows the
//! outcome of that reply.
//!
//! Records are written while messages are handled, and no decision depends on them. Cost: two
//! look-ups for each message, and the first message of a request is parsed once more, at the next
//! tick. What a sibling published is only in the sibling's record.

mod audit;
mod content;
mod doubts;
mod evidence;
mod outcome;
mod unread;
mod view;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use antiphon_wire::{Collective, RequestHead};
use bytes::Bytes;

use crate::{
    Absence, DropReason, GatewayId, Now, RegionId, Tally, Target, delivery::account::OutcomeChange,
    model::policy::CallerProof,
};

use audit::{Audit, OpenEntry};
use content::ParsedMessage;
pub use content::{RequestContent, RequestedNodes};
pub(crate) use evidence::Evidence;
pub(crate) use outcome::{MessageOutcome, Units};
use unread::{Content, Unread};
pub use view::{
    ObservedRequest, PublishedView, QuestionView, RegionUnits, RejectedMessages, RejectedRegion,
    RequestView, RequestsQuery, RequestsView, ReturnedView, VouchedView,
};

/// Limit on the records. A further one displaces the oldest.
const RECORDS_MAX: usize = 4096;
/// Limit on the size of all records in bytes, as estimated by [`Record::new`] and [`ENTRY_BYTES`].
const BYTES_MAX: usize = 8 << 20;
/// Time for which a request is remembered after its first message.
const MEMORY: Duration = Duration::from_secs(15 * 60);

/// Estimated size of a record without its texts and lists.
const RECORD_BYTES: usize = 512;
/// Estimated size of one entry of a list.
const ENTRY_BYTES: usize = 160;
/// Longest text for the target of a request, in characters.
const TARGET_MAX: usize = 256;

/// The id of a record, unique within the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordId(u64);

/// All records of this gateway.
///
/// Limits: [`RECORDS_MAX`] and [`BYTES_MAX`], and a quarter of both for strays. Each record is forgotten after [`MEMORY`].
#[derive(Debug)]
pub(crate) struct Records {
    /// The records, the oldest first: both the ids and the times of the first messages grow.
    records: BTreeMap<RecordId, Record>,
    by_request: BTreeMap<Arc<str>, RecordId>,
    /// The record that was used last. Successive replies and copies often belong to the same
    /// request.
    latest: Option<(Arc<str>, RecordId)>,
    known: Pool,
    strays: Pool,
    next: u64,
    /// A counter of the changes to all records.
    version: u64,
    bounds: Bounds,
    /// The entries for the audit log; `None` without one.
    audit: Option<Audit>,
    /// The messages whose content is read at the next tick.
    unread: Unread,
    /// The time of the last sign of nodes, by region and collective. It outlasts the records.
    populated: BTreeMap<(RegionId, Collective), Duration>,
}

/// The kind of a record, by the messages that this gateway has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// A message of the request.
    Known,
    /// Only answers. A node can invent any number of those, so they displace only each other.
    Stray,
}

/// The records of one [`Kind`], and their estimated size.
#[derive(Debug, Default)]
struct Pool {
    ids: BTreeSet<RecordId>,
    bytes: usize,
}

/// The limits on records.
#[derive(Clone, Copy, Debug)]
struct Bounds {
    records: usize,
    bytes: usize,
    memory: Duration,
}

#[derive(Debug)]
struct Record {
    request: Arc<str>,
    kind: Kind,
    first: Now,
    last: Duration,
    version: u64,
    bytes: usize,
    /// The content of the request.
    content: Content,
    /// The data of the first message that entered here.
    asked: Option<Question>,
    /// The number of messages that entered here: one for each identity of a directed request.
    messages: u64,
    refused: BTreeMap<DropReason, u64>,
    /// Messages that no other region needs, by reason.
    local: BTreeMap<DropReason, u64>,
    /// Regions that did not get a message although they offer the collective, with the reason and
    /// the number of messages.
    kept_from: Vec<(RegionId, &'static str, u64)>,
    /// The regions that were away or lost when their last hints ruled them out.
    unreachable: BTreeMap<RegionId, Absence>,
    /// The number of messages for a node that the complete hints of our region do not list.
    for_other_regions: u64,
    /// The siblings that were active when the first message entered here.
    siblings: Vec<GatewayId>,
    /// Units of the request, by destination region.
    sent: Vec<(RegionId, Tally)>,
    /// Replies published or dropped here, by region of origin.
    returned: Vec<(RegionId, Handled)>,
    /// Requests of other gateways that were published or dropped here, by region of origin.
    published: Vec<(RegionId, Handled)>,
    /// Units of replies that entered here, by destination region.
    answered: Vec<(RegionId, Tally)>,
    /// The regions whose answers may have been lost before a gateway could count them.
    answers_in_doubt: BTreeSet<RegionId>,
    /// The caller, if our region vouches for it.
    vouched: Option<VouchedView>,
    /// The entry for the audit log that is not written yet.
    entry: Option<Box<OpenEntry>>,
    /// The outcomes that the messages would have had, if this gateway only observed the request.
    observed: Option<ObservedMessages>,
}

/// The outcomes that the messages of an observed request would have had.
#[derive(Debug, Default)]
struct ObservedMessages {
    /// Messages for each region that would have got any.
    accepted: Vec<(RegionId, u64)>,
    refused: BTreeMap<DropReason, u64>,
}

#[derive(Debug)]
struct Question {
    head: RequestHead,
    target: String,
}

/// A message of a request, for its record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestMessage<'a> {
    /// The region of the client.
    pub(crate) from: &'a RegionId,
    pub(crate) target: &'a Target,
    /// The client's transport message.
    pub(crate) payload: &'a Bytes,
    /// True if the client speaks to Choria's Federation Broker.
    pub(crate) is_federated: bool,
    /// The result of verifying the caller's signature.
    pub(crate) proof: CallerProof,
}

/// The findings of hints about a message at the time of the decision.
#[derive(Debug)]
pub(crate) struct HintedMessage {
    /// True if the complete hints of our region do not list the message's node.
    pub(crate) is_for_other_region: bool,
    /// The regions that are away or lost, and that only their last hints have ruled out.
    pub(crate) unreachable: Vec<(RegionId, Absence)>,
}

/// The numbers of messages that were published here, and of those that were dropped.
#[derive(Debug, Default)]
struct Handled {
    published: u64,
    dropped: BTreeMap<DropReason, u64>,
}

impl Default for Records {
    fn default() -> Self {
        Self::new(Bounds { records: RECORDS_MAX, bytes: BYTES_MAX, memory: MEMORY })
    }
}

impl Records {
    fn new(bounds: Bounds) -> Self {
        Self {
            records: BTreeMap::new(),
            by_request: BTreeMap::new(),
            latest: None,
            known: Pool::default(),
            strays: Pool::default(),
            next: 1,
            version: 0,
            bounds,
            audit: None,
            unread: Unread::default(),
            populated: BTreeMap::new(),
        }
    }

    /// Counts units that were created for this record.
    pub(crate) fn created(&mut self, id: RecordId, destination: UnitDestination<'_>, count: u64) {
        let grown = self.change(id, destination, |tally| tally.created += count);
        self.grow(id, grown);
        if let UnitDestination::Request(to) = destination {
            self.audit(id, |entry| *entry.sent.entry(to.clone()).or_default() += count);
        }
    }

    /// Counts units of this record whose outcome became known.
    pub(crate) fn ended(
        &mut self,
        id: RecordId,
        destination: UnitDestination<'_>,
        change: OutcomeChange,
    ) {
        let grown = self.change(id, destination, |tally| tally.take(change));
        self.grow(id, grown);
        if let UnitDestination::Request(to) = destination {
            self.audit_ended(id, to, change);
        }
    }

    /// Notes the siblings that may get the other messages of a request, if this was its first one here.
    pub(crate) fn shared_with(&mut self, id: RecordId, siblings: impl Iterator<Item = GatewayId>) {
        let Some(record) = self.records.get_mut(&id).filter(|it| it.messages == 1) else { return };
        record.siblings = siblings.collect();
        let grown = record.siblings.len() * ENTRY_BYTES;
        self.grow(id, grown);
    }

    /// Adds what hints showed about one message of a request.
    pub(crate) fn hinted(&mut self, id: RecordId, hinted: HintedMessage) {
        let Some(record) = self.records.get_mut(&id) else { return };
        record.for_other_regions += u64::from(hinted.is_for_other_region);
        let before = record.unreachable.len();
        record.unreachable.extend(hinted.unreachable);
        let grown = (record.unreachable.len() - before) * ENTRY_BYTES;
        self.grow(id, grown);
    }

    /// Returns the number of messages of a request that were published here.
    pub(crate) fn published(&self, request: &str) -> u64 {
        let record = self.by_request.get(request).and_then(|id| self.records.get(id));
        record.map_or(0, |record| record.published.iter().map(|(_, it)| it.published).sum())
    }

    /// Forgets old records.
    pub(crate) fn expire(&mut self, now: Duration) {
        while let Some((id, record)) = self.records.first_key_value()
            && record.first.mono + self.bounds.memory <= now
        {
            self.forget(*id);
        }
    }

    /// Returns the record of a request. Creates it if there is none yet.
    fn open(&mut self, request: &str, kind: Kind, now: Now) -> (RecordId, &mut Record) {
        let id = match &self.latest {
            Some((latest, id)) if **latest == *request => Some(*id),
            Some(_) | None => self.by_request.get(request).copied(),
        };
        let id = id.unwrap_or_else(|| self.insert(request, kind, now));
        if kind == Kind::Known {
            self.promote(id);
        }
        self.version += 1;
        let version = self.version;
        let record = self.records.get_mut(&id).expect("room is made before a record is added");
        if self.latest.as_ref().is_none_or(|(_, latest)| *latest != id) {
            self.latest = Some((Arc::clone(&record.request), id));
        }
        record.last = now.unix;
        record.version = version;
        (id, record)
    }

    fn insert(&mut self, request: &str, kind: Kind, now: Now) -> RecordId {
        let id = RecordId(self.next);
        self.next += 1;
        let record = Record::new(request.into(), kind, now);
        self.join_pool(id, kind, record.bytes);
        self.by_request.insert(Arc::clone(&record.request), id);
        self.records.insert(id, record);
        id
    }

    /// Moves a stray to the known requests.
    fn promote(&mut self, id: RecordId) {
        let record = self.records.get_mut(&id).filter(|record| record.kind == Kind::Stray);
        let Some(record) = record else { return };
        record.kind = Kind::Known;
        let bytes = record.bytes;
        self.strays.ids.remove(&id);
        self.strays.bytes -= bytes;
        self.join_pool(id, Kind::Known, bytes);
    }

    /// Makes room for a record in a pool, and adds it.
    fn join_pool(&mut self, id: RecordId, kind: Kind, bytes: usize) {
        while self.pool(kind).ids.len() >= self.bounds_of(kind).records.max(1) {
            self.forget_oldest(kind);
        }
        let pool = self.pool(kind);
        pool.ids.insert(id);
        pool.bytes += bytes;
    }

    fn pool(&mut self, kind: Kind) -> &mut Pool {
        match kind {
            Kind::Known => &mut self.known,
            Kind::Stray => &mut self.strays,
        }
    }

    fn bounds_of(&self, kind: Kind) -> Bounds {
        let Bounds { records, bytes, memory } = self.bounds;
        match kind {
            Kind::Known => self.bounds,
            Kind::Stray => Bounds { records: records / 4, bytes: bytes / 4, memory },
        }
    }

    fn change(
        &mut self,
        id: RecordId,
        destination: UnitDestination<'_>,
        change: impl FnOnce(&mut Tally),
    ) -> usize {
        let Some(record) = self.records.get_mut(&id) else { return 0 };
        self.version += 1;
        record.version = self.version;
        let (tally, grown) = match destination {
            UnitDestination::Request(to) => entry(&mut record.sent, to),
            UnitDestination::Reply(to) => entry(&mut record.answered, to),
        };
        change(tally);
        grown
    }

    /// Adds to the estimated size of a record, and makes room for it.
    fn grow(&mut self, id: RecordId, by: usize) {
        if by == 0 {
            return;
        }
        let Some(record) = self.records.get_mut(&id) else { return };
        record.bytes += by;
        let kind = record.kind;
        self.pool(kind).bytes += by;
        while self.pool(kind).bytes > self.bounds_of(kind).bytes && self.pool(kind).ids.len() > 1 {
            self.forget_oldest(kind);
        }
    }

    fn forget_oldest(&mut self, kind: Kind) {
        if let Some(id) = self.pool(kind).ids.first().copied() {
            self.forget(id);
        }
    }

    fn forget(&mut self, id: RecordId) {
        let Some(record) = self.records.remove(&id) else { return };
        let pool = self.pool(record.kind);
        pool.ids.remove(&id);
        pool.bytes -= record.bytes;
        if let Some((audit, open)) = self.audit.as_mut().zip(record.entry) {
            audit.close(id, *open);
        }
        self.by_request.remove(&record.request);
        self.latest.take_if(|(_, latest)| *latest == id);
    }
}

/// The direction and destination of a record's units.
#[derive(Clone, Copy, Debug)]
pub(crate) enum UnitDestination<'a> {
    /// Units of the request for this region.
    Request(&'a RegionId),
    /// Units of replies for this region.
    Reply(&'a RegionId),
}

impl Record {
    fn new(request: Arc<str>, kind: Kind, now: Now) -> Self {
        Self {
            bytes: RECORD_BYTES + 2 * request.len(),
            request,
            kind,
            first: now,
            last: now.unix,
            version: 0,
            content: Content::Unknown,
            asked: None,
            messages: 0,
            refused: BTreeMap::new(),
            local: BTreeMap::new(),
            kept_from: Vec::new(),
            unreachable: BTreeMap::new(),
            for_other_regions: 0,
            siblings: Vec::new(),
            sent: Vec::new(),
            returned: Vec::new(),
            published: Vec::new(),
            answered: Vec::new(),
            answers_in_doubt: BTreeSet::new(),
            vouched: None,
            entry: None,
            observed: None,
        }
    }
}

/// Counts a message under a reason. Returns the size in bytes that the map grew by.
fn count(counts: &mut BTreeMap<DropReason, u64>, reason: DropReason) -> usize {
    let grown = if counts.contains_key(&reason) { 0 } else { ENTRY_BYTES };
    *counts.entry(reason).or_default() += 1;
    grown
}

/// Returns the entry of a region, and the size in bytes that the list grew by.
fn entry<'a, T: Default>(
    list: &'a mut Vec<(RegionId, T)>,
    region: &RegionId,
) -> (&'a mut T, usize) {
    let at = list.iter().position(|(other, _)| other == region);
    let (at, grown) = match at {
        Some(at) => (at, 0),
        None => {
            list.push((region.clone(), T::default()));
            (list.len() - 1, ENTRY_BYTES)
        }
    };
    #[expect(clippy::indexing_slicing, reason = "the index was found or created above")]
    (&mut list[at].1, grown)
}

#[cfg(test)]
mod tests;
