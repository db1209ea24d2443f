//! Entries about requests that come from other regions, or claim to. They have no later outcome, so
//! they belong to no record.

use std::time::Duration;

use antiphon_wire::{FaultKind, RequestId, Transport};
use bytes::Bytes;

use super::{Audit, GATHER, OpenEntry, due};
use crate::{
    DropReason, RegionId, Target,
    delivery::records::{ParsedMessage, Records, RequestMessage, Units},
    model::{audit_names::node_name, expiring_map::ExpiringMap},
};

/// Limit on the open entries. A further one closes the oldest.
const ENTRIES_MAX: usize = 1024;
/// Time for which messages with a mark are gathered. It is longer than [`GATHER`], so that a search
/// finds the line of the sibling that published them whenever it finds this one.
const GATHER_CLAIMS: Duration = Duration::from_millis(1500);

/// The open entries, by origin and request id.
#[derive(Debug, Default)]
pub(super) struct Foreign {
    entries: ExpiringMap<(Origin, RequestId), OpenEntry>,
    /// The last payload with a mark, and its id. The copies of a directed request are parsed once.
    marked: Option<(Bytes, RequestId)>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    /// The region of the gateway that sent the frame.
    Region(RegionId),
    /// The text of the mark.
    Claim(String),
}

impl Foreign {
    pub(super) fn next_due(&self) -> Option<Duration> {
        self.entries.next_deadline()
    }

    /// Removes the first entry, if it is due by this time.
    pub(super) fn take_due(&mut self, due_by: Duration) -> Option<OpenEntry> {
        self.next_due().filter(|due| *due <= due_by).and_then(|_| self.entries.pop_first())
    }
}

impl Records {
    /// Adds units of a frame for our region that were published or dropped here.
    pub(crate) fn audit_received(
        &mut self,
        request: &RequestId,
        message: RequestMessage<'_>,
        units: Units,
        now: Duration,
    ) {
        let Some(audit) = &mut self.audit else { return };
        let all = match message.target {
            Target::Directed { identities } => identities.len() as u64,
            Target::Broadcast { .. } | Target::Service { .. } => 1,
        };
        let (count, refused) = match units {
            Units::Published(0) => return,
            Units::Published(count) => (count, None),
            Units::Dropped(count, reason) => (count, Some(reason)),
        };
        // A single dropped unit comes with the names of its whole frame, which follow again.
        let no_names = Target::Directed { identities: Vec::new() };
        let target = if refused.is_some() && count < all { &no_names } else { message.target };
        let key = (Origin::Region(message.from.clone()), request.clone());
        let message = ParsedMessage::new(RequestMessage { target, ..message });
        let Some(open) = audit.add_foreign(key, &message, due(now, GATHER)) else { return };
        open.entry.messages += count;
        if let Some(reason) = refused {
            *open.entry.refused.entry(reason).or_default() += count;
        }
    }

    /// Adds a message on a request subject that has the mark of the fabric. Returns the reason if
    /// it is not a valid request.
    pub(crate) fn audit_claim(
        &mut self,
        mark: &str,
        message: RequestMessage<'_>,
        now: Duration,
    ) -> Result<(), DropReason> {
        let Some(audit) = &mut self.audit else { return Ok(()) };
        let request = match &audit.foreign.marked {
            Some((payload, request)) if payload == message.payload => request.clone(),
            Some(_) | None => {
                let transport = Transport::decode(message.payload.clone());
                let head = transport.and_then(|transport| transport.request_head());
                let request = head.map_err(|error| unreadable(error.kind()))?.id;
                audit.foreign.marked = Some((message.payload.clone(), request.clone()));
                request
            }
        };
        let key = (Origin::Claim(node_name(mark)), request);
        let message = ParsedMessage::new(message);
        if let Some(open) = audit.add_foreign(key, &message, due(now, GATHER_CLAIMS)) {
            open.entry.messages += 1;
        }
        Ok(())
    }
}

fn unreadable(fault: FaultKind) -> DropReason {
    if fault == FaultKind::AmbiguousKey {
        DropReason::AmbiguousJson
    } else {
        DropReason::RequestUnreadable
    }
}

impl Audit {
    /// Adds a message to its entry, and returns the entry. A new one is due at `due`.
    fn add_foreign(
        &mut self,
        key: (Origin, RequestId),
        message: &ParsedMessage<'_>,
        due: Duration,
    ) -> Option<&mut OpenEntry> {
        let entries = &mut self.foreign.entries;
        let takes = entries.get_mut(&key).map(|open| open.takes(message, self.settings));
        if takes != Some(true) {
            let is_full = entries.len() >= ENTRIES_MAX;
            let closed = entries.remove(&key).or_else(|| is_full.then(|| entries.pop_first())?);
            let mut open = OpenEntry::new(key.1.as_str());
            match &key.0 {
                Origin::Region(region) => open.entry.from = Some(region.clone()),
                Origin::Claim(mark) => open.entry.claimed_origin = Some(mark.clone()),
            }
            entries.insert(key.clone(), open, due);
            if let Some(closed) = closed {
                self.finish(closed);
            }
        }
        let open = self.foreign.entries.get_mut(&key)?;
        self.bytes -= open.bytes();
        open.add(message, self.settings);
        self.bytes += open.bytes();
        Some(open)
    }
}
