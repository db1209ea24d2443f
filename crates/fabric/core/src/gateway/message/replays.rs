//! Requests of other regions must not enter the fabric again in ours.
//!
//! Choria's client does not sign its targets. So a node can publish a request that was meant for it
//! alone as a broadcast, and any gateway of its region may get that. Each gateway therefore reports
//! the requests that it publishes to its siblings, and publishes them only after the siblings have
//! confirmed the report. Cost: a round trip within the region.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use antiphon_wire::RequestHead;
use bytes::Bytes;

use crate::{
    Action, ArrivedRequest, Control, DropReason, Gateway, Limits, LinkId, Now, RECEIPTS_MAX,
    delivery::queued::Queued,
    gateway::{fabric::links::send, message::Traffic, parts::view::FabricView},
    rules::arrivals::{Arrivals, Publisher},
};

/// Longest wait for a sibling. After it, no request waits for the sibling until it answers again.
const PATIENCE: Duration = Duration::from_millis(100);
/// Limit on how far the clocks of nodes may be behind ours.
const SKEW_MAX: Duration = Duration::from_secs(600);

/// The requests of other regions, and what the siblings know of them.
///
/// Limits: one entry for each link with a sibling. While held requests reach the limits on
/// unconfirmed messages in [`Limits`], further frames wait for the broker.
#[derive(Debug, Default)]
pub(crate) struct Replays {
    arrivals: Arrivals,
    siblings: BTreeMap<LinkId, Reports>,
    /// The number after the last request that this gateway added for itself.
    own_end: u64,
    held: VecDeque<HeldRequest>,
    /// The weight of the held frames, in bytes.
    held_bytes: u64,
}

/// The progress of the reports to one sibling, in the numbers of [`Arrivals`].
#[derive(Debug)]
struct Reports {
    /// The first request after the link came up.
    linked: u64,
    /// The first request that the sibling has not confirmed.
    confirmed: u64,
    /// The end of the report that is on its way.
    open: Option<u64>,
    /// True if requests wait for the sibling. They do not while it is silent or catches up.
    is_awaited: bool,
}

/// A request that has passed all checks, and waits for the siblings.
#[derive(Debug)]
struct HeldRequest {
    queued: Queued,
    /// The message to publish.
    edited: Bytes,
    /// The number up to which the siblings have to confirm.
    needs: u64,
    until: Duration,
}

impl Replays {
    pub(crate) fn holds_nothing(&self) -> bool {
        self.held.is_empty()
    }

    pub(crate) fn has_room(&self, limits: &Limits) -> bool {
        (self.held.len() as u64) < limits.publish_messages_max
            && self.held_bytes < limits.publish_bytes_max
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.held.front().filter(|held| !self.is_confirmed(held.needs)).map(|held| held.until)
    }

    fn is_confirmed(&self, needs: u64) -> bool {
        self.siblings.values().all(|reports| !reports.is_awaited || reports.confirmed >= needs)
    }

    /// Stops waiting for the siblings that have delayed the oldest request for too long, and returns
    /// their links.
    fn give_up_late(&mut self, now: Duration) -> Vec<LinkId> {
        let mut late = Vec::new();
        let Some(held) = self.held.front().filter(|held| held.until <= now) else { return late };
        for (link, reports) in &mut self.siblings {
            if reports.is_awaited && reports.confirmed < held.needs {
                reports.is_awaited = false;
                late.push(*link);
            }
        }
        late
    }

    fn pop_confirmed(&mut self) -> Option<HeldRequest> {
        self.held.front().filter(|held| self.is_confirmed(held.needs))?;
        let held = self.held.pop_front()?;
        self.held_bytes -= held.queued.weight;
        Some(held)
    }

    /// Checks that a request from our broker did not come from another region.
    pub(crate) fn check(&self, head: &RequestHead, now: Now) -> Result<(), DropReason> {
        let has_arrived = self.arrivals.contains(head.fingerprint, now.mono);
        if has_arrived { Err(DropReason::Replayed) } else { Ok(()) }
    }

    /// Notes a request of our own region.
    pub(crate) fn note_entry(&mut self, head: &RequestHead) {
        self.arrivals.add_entered(head.fingerprint);
    }

    /// Notes a request of another region that is about to be published here.
    pub(crate) fn note_arrival(&mut self, head: &RequestHead, now: Now) {
        // Nodes accept a request from `ttl` before its time until `ttl` after it.
        let expiry = head.time.saturating_add(head.ttl).saturating_add(SKEW_MAX);
        let lasts = expiry.saturating_sub(now.unix).min(head.ttl.saturating_mul(2));
        let seconds = u32::try_from(lasts.as_secs()).unwrap_or(u32::MAX);
        let request = ArrivedRequest { fingerprint: head.fingerprint, seconds };

        if self.arrivals.add(request, Publisher::This, now.mono) {
            self.own_end = self.arrivals.end();
        }
    }

    /// Removes and returns the held requests, because our broker is gone.
    pub(crate) fn take_held(&mut self) -> impl Iterator<Item = Queued> + use<> {
        self.held_bytes = 0;
        std::mem::take(&mut self.held).into_iter().map(|held| held.queued)
    }

    /// Returns a request that may be published at once. Otherwise holds it.
    fn pass(&mut self, queued: Queued, edited: &Bytes, now: Duration) -> Option<Queued> {
        let needs = self.own_end;
        if self.held.is_empty() && self.is_confirmed(needs) {
            return Some(queued);
        }
        self.held_bytes += queued.weight;
        self.held.push_back(HeldRequest {
            queued,
            edited: edited.clone(),
            needs,
            until: now + PATIENCE,
        });
        None
    }

    /// Begins to report on a new link with a sibling. The sibling may have restarted, so it gets all
    /// known requests. Even an empty report shows whether it answers.
    pub(crate) fn begin_reports(&mut self, link: LinkId, now: Now) -> Action {
        let Replays { arrivals, siblings, .. } = self;
        let linked = arrivals.end();
        let (requests, next) = arrivals.report(0, linked, now.mono);
        siblings
            .insert(link, Reports { linked, confirmed: 0, open: Some(next), is_awaited: false });
        send(link, Control::Arrived(requests))
    }

    /// Reports new requests to each sibling that has confirmed the previous report.
    pub(crate) fn report(&mut self, now: Now) -> Vec<Action> {
        let mut actions = Vec::new();
        let Replays { arrivals, siblings, .. } = self;
        for (link, reports) in siblings {
            if reports.open.is_some() || reports.confirmed == arrivals.end() {
                continue;
            }
            let (requests, next) = arrivals.report(reports.confirmed, reports.linked, now.mono);
            if requests.is_empty() {
                reports.confirmed = next;
            } else {
                reports.open = Some(next);
                actions.push(send(*link, Control::Arrived(requests)));
            }
        }
        actions
    }

    pub(crate) fn on_confirmed(&mut self, link: LinkId) {
        let Replays { siblings, own_end, .. } = self;
        let Some(reports) = siblings.get_mut(&link) else { return };
        reports.confirmed = reports.open.take().unwrap_or(reports.confirmed);
        // Requests do not wait for a sibling that is still catching up.
        reports.is_awaited |= own_end.saturating_sub(reports.confirmed) < RECEIPTS_MAX as u64;
    }
}

impl Gateway {
    /// Publishes a request as soon as the siblings know of it, and after all earlier requests.
    pub(crate) fn publish_or_hold(&mut self, queued: Queued, edited: Bytes) {
        if let Some(queued) = self.traffic.replays.pass(queued, &edited, self.now.mono) {
            self.publish_request(&queued.frame.end, &edited);
        }
    }

    /// Publishes the held requests that the siblings have confirmed, or that have waited too long.
    pub(crate) fn publish_reported(&mut self) {
        self.traffic.replays.siblings.retain(|link, _| self.peers.at(*link).is_some());
        loop {
            let late = self.traffic.replays.give_up_late(self.now.mono);
            for sibling in late.into_iter().filter_map(|link| self.peers.at(link)) {
                self.siblings.on_sibling_late_on_link(&sibling.hello().gateway, self.now.mono);
            }
            if !self.broker.has_room(&self.config.limits) {
                return;
            }
            let Some(held) = self.traffic.replays.pop_confirmed() else { return };
            if let Some(queued) = self.end_wait(held.queued, Some(&held.edited)) {
                self.publish_request(&queued.frame.end, &held.edited);
            }
        }
    }
}

impl Traffic {
    /// Handles a sibling's report of the requests that it publishes.
    pub(crate) fn on_arrived(
        &mut self,
        link: LinkId,
        requests: &[ArrivedRequest],
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        if !view.peers.is_from_sibling(link, &view.me.region) {
            return;
        }
        for request in requests {
            self.replays.arrivals.add(*request, Publisher::Sibling, view.now.mono);
        }
        if view.peers.at(link).is_some() {
            actions.push(send(link, Control::ArrivedAck));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{at, reply_frame};

    const SIBLING: LinkId = LinkId(1);

    /// Returns the state after a request has arrived, which waits for a sibling.
    fn holding() -> Replays {
        let mut replays = Replays::default();
        replays.begin_reports(SIBLING, at(0));
        replays.on_confirmed(SIBLING);
        let request = ArrivedRequest { fingerprint: Default::default(), seconds: 60 };
        replays.arrivals.add(request, Publisher::This, at(0).mono);
        replays.own_end = replays.arrivals.end();
        let queued = Queued::new(reply_frame("us", "eu", 1), at(0).mono, at(60).mono);
        assert!(replays.pass(queued, &Bytes::new(), at(0).mono).is_none());
        replays
    }

    #[test]
    fn request_waits_for_the_confirmation_of_its_report() {
        let mut replays = holding();
        assert_eq!([replays.report(at(0)).len(), replays.report(at(0)).len()], [1, 0]);
        assert!(replays.pop_confirmed().is_none());
        replays.on_confirmed(SIBLING);
        assert!(replays.pop_confirmed().is_some());
    }

    #[test]
    fn silent_sibling_delays_a_request_only_briefly() {
        let mut replays = holding();
        replays.give_up_late(PATIENCE / 2);
        assert!(replays.pop_confirmed().is_none());
        replays.give_up_late(PATIENCE);
        assert!(replays.pop_confirmed().is_some());
    }
}
