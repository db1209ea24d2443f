//! Merges the lines of several gateways.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::audit::{self, AuditEvent, AuditLine};
use antiphon_core::{AuditedContent, AuditedRequest, GatewayId, RegionId};

use super::{
    Entry,
    gaps::gaps,
    journeys::{Journeys, Stage},
};

/// Events from the logs of several gateways, added from the newest to the oldest.
#[derive(Clone, Debug, Default)]
pub struct Events {
    lines: Vec<AuditLine>,
    /// The positions of the requests in `lines`, by region and id.
    requests: BTreeMap<(RegionId, String), Vec<usize>>,
    journeys: Journeys,
    /// The orders in `lines`, by region. Each gateway logs an order, and again after a restart.
    orders: BTreeMap<(RegionId, String), usize>,
    count: usize,
    /// Lines that show when gateways listened.
    listening: Vec<AuditLine>,
    gateways: BTreeSet<(RegionId, GatewayId)>,
    /// Regions where a log was not read, or lacks the requests that its gateway accepted.
    unchecked: BTreeSet<RegionId>,
}

impl Events {
    /// Adds a gateway whose log is read.
    pub fn read(&mut self, region: RegionId, gateway: GatewayId) {
        self.gateways.insert((region, gateway));
    }

    /// Notes that the lines do not show all requests that the gateways of a region accepted.
    pub fn set_unchecked(&mut self, region: RegionId) {
        self.unchecked.insert(region);
    }

    /// Returns the number of events so far.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Returns true if the line would increase [`Self::count`].
    pub fn is_new(&self, line: &AuditLine) -> bool {
        let is_silent = matches!(
            line.event,
            AuditEvent::Listening
                | AuditEvent::NotListening
                | AuditEvent::Ended { unexpected: false }
                | AuditEvent::Continued { .. }
                | AuditEvent::Unknown
        );
        !is_silent && self.position(line).is_none() && !self.journeys.lacks_stage(line)
    }

    /// Adds a line. Gateways of a region share the messages of a request to many nodes, and a client
    /// may send them in batches, so lines about the same request are merged.
    pub fn add(&mut self, line: AuditLine) {
        let is_new = self.is_new(&line);
        let is_stage = self.journeys.lacks_stage(&line);
        self.journeys.add(&line);
        if let Some(known) = self.position(&line).and_then(|at| self.lines.get_mut(at)) {
            return merge(known, line);
        }
        if let AuditEvent::Listening | AuditEvent::NotListening | AuditEvent::Ended { .. } =
            line.event
        {
            self.listening.push(line.clone());
        }
        if is_new || is_stage {
            self.count += usize::from(is_new);
            self.push(line);
        }
    }

    /// Returns the ids of the requests, each with the time of its first line.
    pub fn requests(&self) -> impl Iterator<Item = (&str, &str)> {
        let requests = self.lines.iter().filter_map(|line| {
            Some((line.event.request()?.request.as_str(), line.timestamp.as_str()))
        });
        requests.filter(|(id, _)| !id.is_empty())
    }

    /// Returns true if a line belongs to one of the requests.
    pub fn is_about_request(&self, line: &AuditLine) -> bool {
        line.event.request().is_some()
            && (self.position(line).is_some() || self.journeys.explains(line))
    }

    /// Replaces the requests by those of a search for all their lines.
    pub fn complete(&mut self, whole: Self) {
        let messages = |line: &AuditLine| line.event.request().map_or(0, |entry| entry.messages);
        for line in whole.lines.into_iter().filter(|line| messages(line) > 0) {
            match self.position(&line).and_then(|at| self.lines.get_mut(at)) {
                // A gateway may have stopped between the two searches.
                Some(known) if messages(known) > messages(&line) => {}
                Some(known) => *known = line,
                None => self.push(line),
            }
        }
        self.journeys.complete(whole.journeys);
    }

    /// Returns all events and the gaps between them, the newest first.
    #[must_use]
    pub fn entries(mut self) -> Vec<Entry> {
        for line in &self.lines {
            self.journeys.add_sent(line);
        }
        let gaps = gaps(&self.listening, &self.gateways).into_iter().map(Entry::Gap);
        let entry = |line: AuditLine| match Stage::of(&line.event) {
            Some(Stage::Received | Stage::Claimed) if self.journeys.is_explained(&line) => None,
            Some(Stage::Claimed) => {
                let accepted = (!self.unchecked.contains(&line.region)).then_some(false);
                Some(Entry::Claim { line, accepted })
            }
            Some(Stage::Sent | Stage::Received) | None => Some(Entry::Event(line)),
        };
        let mut entries: Vec<Entry> =
            self.lines.into_iter().filter_map(entry).chain(gaps).collect();
        entries.sort_by(|entry, other| other.time().cmp(entry.time()));
        entries
    }

    fn push(&mut self, line: AuditLine) {
        let at = self.lines.len();
        if let Some(entry) = line.event.request().filter(|entry| !entry.request.is_empty()) {
            self.requests.entry((line.region.clone(), entry.request.clone())).or_default().push(at);
        }
        self.orders.extend(order_key(&line).map(|key| (key, at)));
        self.lines.push(line);
    }

    /// Returns the position of the event that a line is a part of.
    fn position(&self, line: &AuditLine) -> Option<usize> {
        let Some(entry) = line.event.request() else {
            return self.orders.get(&order_key(line)?).copied();
        };
        let positions = self.requests.get(&(line.region.clone(), entry.request.clone()))?;
        let known = |at: usize| self.lines.get(at)?.event.request();
        positions.iter().copied().find(|at| known(*at).is_some_and(|known| is_same(known, entry)))
    }
}

fn order_key(line: &AuditLine) -> Option<(RegionId, String)> {
    let AuditEvent::Order { from, operator, command, detail, given } = &line.event else {
        return None;
    };
    Some((line.region.clone(), format!("{:?}", (from, operator, command, detail, given))))
}

/// Adds a line to the event that it is a part of. The event has the time of its first line.
fn merge(known: &mut AuditLine, mut line: AuditLine) {
    if let (AuditEvent::Outcome(_), AuditEvent::Request(_)) = (&known.event, &line.event) {
        std::mem::swap(known, &mut line);
    }
    if !matches!(line.event, AuditEvent::Outcome(_)) && line.timestamp < known.timestamp {
        known.timestamp = line.timestamp;
    }
    if let Some((all, part)) = known.event.request_mut().zip(line.event.request_mut()) {
        if let Some((all, part)) = all.content.as_mut().zip(part.content.as_ref()) {
            all.request_time = all.request_time.min(part.request_time);
        }
        audit::add(all, std::mem::take(part));
    }
}

/// Returns true if two entries are about messages with the same origin and content. Clients may use
/// an id for several requests, and they sign each batch of one request with its own time.
fn is_same(request: &AuditedRequest, other: &AuditedRequest) -> bool {
    let content = |content: &AuditedContent| AuditedContent {
        signature: None,
        request_time: 0,
        ..content.clone()
    };
    (&request.from, &request.claimed_origin) == (&other.from, &other.claimed_origin)
        && match (&request.content, &other.content) {
            (Some(audited), Some(other)) => content(audited) == content(other),
            (None, _) | (_, None) => true,
        }
}

#[cfg(test)]
mod tests;
