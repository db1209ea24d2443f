//! The entries of the audit log about requests, built from what the records learn.
//!
//! Each record has at most one open entry. It is closed, and handed to the driver, a moment after
//! a message of the request arrived, so that the copies of a directed request share one entry. The
//! outcome of the messages follows in later entries.

use std::{collections::BTreeSet, time::Duration};

use antiphon_wire::{Request, RequestHead, Transport};
use bytes::Bytes;

use super::{
    MessageOutcome, ParsedMessage, RecordId, Records, RequestMessage, TARGET_MAX, Units,
    outcome::{BY_HINTS, uncount, withheld},
};
use crate::{
    AUDITED_NODES_MAX, AuditSettings, AuditedContent, AuditedRequest, AuditedTarget, DropReason,
    Outcome, RegionId, RequestContent, RequestedNodes, Target, delivery::account::OutcomeChange,
    model::policy::CallerProof,
};

/// Time for which further copies of a request are added to its entry.
const GATHER: Duration = Duration::from_millis(250);
/// Time for which outcomes are added to an entry.
const OUTCOMES: Duration = Duration::from_secs(30);
/// Entries are due at multiples of this time, so that the driver writes many of them together.
const TICK: Duration = Duration::from_millis(500);
/// Limit on the payloads that are kept to recognise copies, in bytes. Beyond it, the open entries
/// are closed at once.
const PAYLOAD_BYTES_MAX: usize = 4 << 20;

/// The open entries of all records. Limits: one for each record, [`PAYLOAD_BYTES_MAX`], and the
/// finished entries of a single event.
#[derive(Debug)]
pub(super) struct Audit {
    settings: AuditSettings,
    /// Records whose entry was changed by the current event, and how long it may stay open.
    changed: Vec<(RecordId, Duration)>,
    due: BTreeSet<(Duration, RecordId)>,
    finished: Vec<AuditedRequest>,
    payload_bytes: usize,
    /// Messages that are not valid requests, and when their entry is due.
    unreadable: Option<(Duration, AuditedRequest)>,
}

/// The open entry of a record.
#[derive(Debug, Default)]
pub(super) struct OpenEntry {
    entry: AuditedRequest,
    /// The payload that the entry describes.
    payload: Option<Bytes>,
    due: Option<Duration>,
}

impl Audit {
    pub(super) fn new(settings: AuditSettings) -> Self {
        Self {
            settings,
            changed: Vec::new(),
            due: BTreeSet::new(),
            finished: Vec::new(),
            payload_bytes: 0,
            unreadable: None,
        }
    }

    /// Closes an entry. The driver gets it after the current event.
    pub(super) fn close(&mut self, id: RecordId, open: OpenEntry) {
        let OpenEntry { entry, payload, due } = open;
        self.payload_bytes -= payload.map_or(0, |payload| payload.len());
        if let Some(due) = due {
            self.due.remove(&(due, id));
        }
        if !entry.is_empty() {
            self.finished.push(entry);
        }
    }
}

impl Records {
    /// Keeps entries for the audit log from now on.
    pub(crate) fn set_audit(&mut self, settings: Option<AuditSettings>) {
        self.audit = settings.map(Audit::new);
    }

    /// Changes the entry of a request, after opening it if necessary.
    pub(super) fn audit(&mut self, id: RecordId, note: impl FnOnce(&mut AuditedRequest)) {
        let Some(audit) = &mut self.audit else { return };
        let Some(record) = self.records.get_mut(&id) else { return };
        let open = record.entry.get_or_insert_with(|| {
            audit.changed.push((id, OUTCOMES));
            Box::new(OpenEntry::new(&record.request))
        });
        note(&mut open.entry);
    }

    /// Adds the outcome of units for a region, unless they were delivered.
    pub(super) fn audit_ended(&mut self, id: RecordId, to: &RegionId, change: OutcomeChange) {
        let corrects = change.cleared > 0 || change.corrected.is_some();
        if change.outcome == Outcome::Delivered && !corrects {
            return;
        }
        self.audit(id, |entry| {
            if let Some(lost) = entry.lost.get_mut(to) {
                change.correct(lost);
            }
            entry.lost.retain(|_, reasons| !reasons.is_empty());
            let doubt = entry.in_doubt.remove(to).unwrap_or_default();
            let mut doubt = doubt.saturating_sub(change.cleared);
            match change.outcome {
                Outcome::Delivered | Outcome::Unlisted => {}
                Outcome::Dropped(reason) => {
                    let reasons = entry.lost.entry(to.clone()).or_default();
                    *reasons.entry(reason).or_default() += change.count;
                }
                Outcome::InDoubt => doubt += change.count,
            }
            if doubt > 0 {
                entry.in_doubt.insert(to.clone(), doubt);
            }
        });
    }

    /// Adds the outcome of a message to the entry of its request, if a client of our region sent it.
    pub(super) fn audit_outcome(&mut self, id: RecordId, outcome: MessageOutcome<'_>) {
        match outcome {
            MessageOutcome::Decided { candidates, .. } => self.audit(id, |entry| {
                for (region, label) in withheld(candidates) {
                    let reasons = entry.not_sent.entry(region.clone()).or_default();
                    *reasons.entry(label.into()).or_default() += 1;
                }
            }),
            // An entry that has been written stays as it is. The next one shows the second attempt.
            MessageOutcome::Reconsidered(candidates) => self.audit(id, |entry| {
                for candidate in candidates {
                    let Some(reasons) = entry.not_sent.get_mut(&candidate.region) else { continue };
                    BY_HINTS.into_iter().for_each(|label| uncount(reasons, label));
                }
                for (region, label) in withheld(candidates) {
                    let reasons = entry.not_sent.entry(region.clone()).or_default();
                    *reasons.entry(label.into()).or_default() += 1;
                }
                entry.not_sent.retain(|_, reasons| !reasons.is_empty());
            }),
            MessageOutcome::NotLocal(reason) => {
                self.audit(id, |entry| uncount(&mut entry.local, &reason));
            }
            MessageOutcome::Rejected(reason) => {
                self.audit(id, |entry| *entry.refused.entry(reason).or_default() += 1);
            }
            MessageOutcome::StaysLocal(reason) => {
                self.audit(id, |entry| *entry.local.entry(reason).or_default() += 1);
            }
            MessageOutcome::Returned(from, Units::Published(count)) => {
                self.audit(id, |entry| *entry.answers.entry(from.clone()).or_default() += count);
            }
            MessageOutcome::Returned(from, Units::Dropped(count, why)) => self.audit(id, |entry| {
                let reasons = entry.lost_answers.entry(from.clone()).or_default();
                *reasons.entry(why).or_default() += count;
            }),
            MessageOutcome::Undecided(_)
            | MessageOutcome::Observed(..)
            | MessageOutcome::Vouched { .. }
            | MessageOutcome::Arrived(..)
            | MessageOutcome::Answered => {}
        }
    }

    /// Adds a message that entered the fabric here to the entry of its request. A message with
    /// another content gets an entry of its own, because clients may use an id more than once.
    pub(super) fn audit_message(&mut self, id: RecordId, message: &ParsedMessage<'_>) {
        let Some(audit) = &mut self.audit else { return };
        let Some(record) = self.records.get_mut(&id) else { return };
        let payload = message.message.payload;
        let is_other =
            |open: &mut Box<OpenEntry>| open.payload.as_ref().is_some_and(|first| first != payload);
        if let Some(other) = record.entry.take_if(is_other) {
            audit.close(id, *other);
        }
        let open = record.entry.get_or_insert_with(|| Box::new(OpenEntry::new(&record.request)));
        if open.payload.is_none() {
            open.payload = Some(payload.clone());
            audit.payload_bytes += payload.len();
            audit.changed.push((id, GATHER));
            // If the message was parsed just now, it was for the content of the record.
            let known = message.is_parsed().then(|| record.content.get()).flatten();
            let content = known.or_else(|| RequestContent::read(message));
            open.entry.describe(message, content, audit.settings);
        }
        open.entry.messages += 1;
        if let Target::Directed { identities } = message.message.target {
            let room = AUDITED_NODES_MAX.saturating_sub(open.entry.nodes.len());
            open.entry.nodes.extend(identities.iter().take(room).cloned());
        }
    }

    /// Adds a message that is not a valid request to the next entry about such messages.
    pub(crate) fn audit_unreadable(&mut self, subject: &str, reason: DropReason, now: Duration) {
        let Some(audit) = &mut self.audit else { return };
        let (_, entry) = audit.unreadable.get_or_insert_with(|| {
            let subject = subject.chars().take(TARGET_MAX).collect();
            (due(now, GATHER), AuditedRequest { subject, ..AuditedRequest::default() })
        });
        entry.messages += 1;
        *entry.refused.entry(reason).or_default() += 1;
    }

    /// Returns when the next entry is due.
    pub(crate) fn next_audit(&self) -> Option<Duration> {
        let audit = self.audit.as_ref()?;
        let unreadable = audit.unreadable.as_ref().map(|(due, _)| *due);
        audit.due.first().map(|(due, _)| *due).into_iter().chain(unreadable).min()
    }

    /// Removes and returns the entries that are due by the time `due_by`.
    pub(crate) fn take_audited(&mut self, now: Duration, due_by: Duration) -> Vec<AuditedRequest> {
        let Some(audit) = &mut self.audit else { return Vec::new() };
        for (id, open_for) in std::mem::take(&mut audit.changed) {
            let record = self.records.get_mut(&id);
            let Some(open) = record.and_then(|record| record.entry.as_mut()) else { continue };
            let due = due(now, open_for);
            if open.due.is_none_or(|earlier| due < earlier) {
                if let Some(earlier) = open.due.replace(due) {
                    audit.due.remove(&(earlier, id));
                }
                audit.due.insert((due, id));
            }
        }
        let all = audit.payload_bytes > PAYLOAD_BYTES_MAX;
        while let Some((due, id)) = audit.due.first().copied()
            && (all || due <= due_by)
        {
            audit.due.remove(&(due, id));
            let record = self.records.get_mut(&id);
            if let Some(open) = record.and_then(|record| record.entry.take()) {
                audit.close(id, *open);
            }
        }
        let unreadable = audit.unreadable.take_if(|(due, _)| all || *due <= due_by);
        audit.finished.extend(unreadable.map(|(_, entry)| entry));
        std::mem::take(&mut audit.finished)
    }
}

impl OpenEntry {
    fn new(request: &str) -> Self {
        let entry = AuditedRequest { request: request.to_owned(), ..AuditedRequest::default() };
        Self { entry, ..Self::default() }
    }
}

impl AuditedRequest {
    /// Adds the content of a message.
    fn describe(
        &mut self,
        message: &ParsedMessage<'_>,
        content: Option<RequestContent>,
        settings: AuditSettings,
    ) {
        let RequestMessage { target, payload, proof, .. } = message.message;
        let signature = Some(proof).filter(|proof| *proof != CallerProof::Unasked);
        let Some((request, content)) = message.request().zip(content) else {
            self.content = AuditedContent::of_head(payload, signature);
            return;
        };
        let RequestContent { action, task, nodes, conditions, .. } = content;
        let target = match (nodes, target) {
            (RequestedNodes::All, _) => AuditedTarget::All,
            (RequestedNodes::Service, _) => AuditedTarget::Service,
            (RequestedNodes::Named { .. }, Target::Directed { .. }) => AuditedTarget::Named,
            (RequestedNodes::Named { .. }, Target::Broadcast { .. } | Target::Service { .. }) => {
                let names = request.filter.identity.iter();
                self.nodes.extend(names.take(AUDITED_NODES_MAX).cloned());
                AuditedTarget::Named
            }
        };
        self.content = Some(AuditedContent {
            signature,
            sender: Some(request.sender.clone()),
            action,
            task,
            target,
            conditions,
            inputs: settings.inputs.then(|| inputs(request)).flatten(),
            ..AuditedContent::of(&request.head)
        });
    }
}

impl AuditedContent {
    fn of(head: &RequestHead) -> Self {
        Self {
            caller: head.caller.to_string(),
            request_time: head.time.as_secs(),
            collective: head.collective.to_string(),
            agent: head.agent.to_string(),
            ..Self::default()
        }
    }

    /// Returns what the head of a request states, for requests that are too large to be read whole.
    fn of_head(payload: &Bytes, signature: Option<CallerProof>) -> Option<Self> {
        let head = Transport::decode(payload.clone()).ok()?.request_head().ok()?;
        Some(Self { signature, ..Self::of(&head) })
    }
}

fn inputs(request: &Request) -> Option<serde_json::Value> {
    serde_json::from_str(&request.inputs()?).ok()
}

/// Returns when an entry is due that may stay open for this time.
fn due(now: Duration, open_for: Duration) -> Duration {
    let ticks = (now + open_for).as_nanos() / TICK.as_nanos() + 1;
    TICK * u32::try_from(ticks).unwrap_or(u32::MAX)
}
