//! Merges the lines of several gateways.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::audit::{self, AuditEvent, AuditLine};
use antiphon_core::{AuditedContent, AuditedRequest, GatewayId, RegionId};

use super::{Entry, gaps::gaps};

/// Events from the logs of several gateways, added from the newest to the oldest.
#[derive(Clone, Debug, Default)]
pub struct Events {
    lines: Vec<AuditLine>,
    /// The position of each request in `lines`, by region and id.
    requests: BTreeMap<(RegionId, String), usize>,
    /// Lines that show when gateways listened.
    listening: Vec<AuditLine>,
    gateways: BTreeSet<(RegionId, GatewayId)>,
}

impl Events {
    /// Adds a gateway whose log is read.
    pub fn read(&mut self, region: RegionId, gateway: GatewayId) {
        self.gateways.insert((region, gateway));
    }

    /// Returns the number of events so far.
    #[must_use]
    pub fn count(&self) -> usize {
        self.lines.len()
    }

    /// Adds a line. Gateways of a region share the messages of a request to many nodes, so lines
    /// about the same request are merged.
    pub fn add(&mut self, line: AuditLine) {
        match &line.event {
            AuditEvent::Request(entry) | AuditEvent::Outcome(entry)
                if !entry.request.is_empty() =>
            {
                let key = (line.region.clone(), entry.request.clone());
                let known = self.requests.get(&key).and_then(|at| self.lines.get_mut(*at));
                if let Some(known) = known
                    && let AuditEvent::Request(all) | AuditEvent::Outcome(all) = &mut known.event
                    && is_same(all, entry)
                {
                    audit::add(all, (**entry).clone());
                    if let AuditEvent::Outcome(all) = &mut known.event
                        && all.messages > 0
                    {
                        known.event = AuditEvent::Request(std::mem::take(all));
                    }
                    known.timestamp = line.timestamp;
                    return;
                }
                self.requests.insert(key, self.lines.len());
            }
            AuditEvent::Listening | AuditEvent::NotListening => return self.listening.push(line),
            AuditEvent::Ended { unexpected } => {
                self.listening.push(line.clone());
                if !unexpected {
                    return;
                }
            }
            AuditEvent::Request(_)
            | AuditEvent::Outcome(_)
            | AuditEvent::Command { .. }
            | AuditEvent::Signature(_)
            | AuditEvent::SignatureRefused { .. }
            | AuditEvent::Missing { .. } => {}
            AuditEvent::Unknown => return,
        }
        self.lines.push(line);
    }

    /// Returns all events and the gaps between them, the newest first.
    #[must_use]
    pub fn entries(self) -> Vec<Entry> {
        let gaps = gaps(&self.listening, &self.gateways).into_iter().map(Entry::Gap);
        let mut entries: Vec<Entry> =
            self.lines.into_iter().map(Entry::Event).chain(gaps).collect();
        entries.sort_by(|entry, other| other.time().cmp(entry.time()));
        entries
    }
}

/// Returns true if two entries are about messages with the same content. Clients may use an id for
/// several requests.
fn is_same(request: &AuditedRequest, other: &AuditedRequest) -> bool {
    let content = |content: &AuditedContent| AuditedContent { signature: None, ..content.clone() };
    match (&request.content, &other.content) {
        (Some(audited), Some(other)) => content(audited) == content(other),
        (None, _) | (_, None) => true,
    }
}
