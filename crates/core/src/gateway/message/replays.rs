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
    ArrivedRequest, Control, DropReason, Gateway, Limits, LinkId, RECEIPTS_MAX, RegionId,
    delivery::queued::Queued,
    gateway::fabric::links::send,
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

    /// Stops waiting for the siblings that have delayed the oldest request for too long.
    fn give_up_late(&mut self, now: Duration) {
        let Some(held) = self.held.front().filter(|held| held.until <= now) else { return };
        for reports in self.siblings.values_mut() {
            reports.is_awaited &= reports.confirmed >= held.needs;
        }
    }

    fn pop_confirmed(&mut self) -> Option<HeldRequest> {
        self.held.front().filter(|held| self.is_confirmed(held.needs))?;
        let held = self.held.pop_front()?;
        self.held_bytes -= held.queued.weight;
        Some(held)
    }
}

impl Gateway {
    /// Checks that a request from our broker did not come from another region.
    pub(crate) fn check_replay(&self, head: &RequestHead) -> Result<(), DropReason> {
        let has_arrived = self.traffic.replays.arrivals.contains(head.fingerprint, self.now.mono);
        if has_arrived { Err(DropReason::Replayed) } else { Ok(()) }
    }

    /// Notes a request of our own region.
    pub(crate) fn note_entry(&mut self, head: &RequestHead) {
        self.traffic.replays.arrivals.add_entered(head.fingerprint);
    }

    /// Notes a request that is about to be published here.
    pub(crate) fn note_arrival(&mut self, from: &RegionId, head: &RequestHead) {
        // A federated client publishes the same request once for each region, ours among them.
        if *from == self.me.region {
            return;
        }
        // Nodes accept a request from `ttl` before its time until `ttl` after it.
        let expiry = head.time.saturating_add(head.ttl).saturating_add(SKEW_MAX);
        let lasts = expiry.saturating_sub(self.now.unix).min(head.ttl.saturating_mul(2));
        let seconds = u32::try_from(lasts.as_secs()).unwrap_or(u32::MAX);
        let request = ArrivedRequest { fingerprint: head.fingerprint, seconds };
        let replays = &mut self.traffic.replays;
        if replays.arrivals.add(request, Publisher::This, self.now.mono) {
            replays.own_end = replays.arrivals.end();
        }
    }

    /// Publishes a request as soon as the siblings know of it, and after all earlier requests.
    pub(crate) fn publish_or_hold(&mut self, queued: Queued, edited: Bytes) {
        let replays = &mut self.traffic.replays;
        let needs = replays.own_end;
        if replays.held.is_empty() && replays.is_confirmed(needs) {
            return self.publish_request(&queued.frame.end, &edited);
        }
        replays.held_bytes += queued.weight;
        let until = self.now.mono + PATIENCE;
        replays.held.push_back(HeldRequest { queued, edited, needs, until });
    }

    /// Publishes the held requests that the siblings have confirmed, or that have waited too long.
    pub(crate) fn publish_reported(&mut self) {
        self.traffic.replays.siblings.retain(|link, _| self.peers.at(*link).is_some());
        loop {
            self.traffic.replays.give_up_late(self.now.mono);
            if !self.local.broker.has_room(&self.config.limits) {
                return;
            }
            let Some(held) = self.traffic.replays.pop_confirmed() else { return };
            if let Some(queued) = self.end_wait(held.queued, Some(&held.edited)) {
                self.publish_request(&queued.frame.end, &held.edited);
            }
        }
    }

    /// Routes the held requests again, because our broker is gone.
    pub(crate) fn reroute_unreported(&mut self) {
        self.traffic.replays.held_bytes = 0;
        for held in std::mem::take(&mut self.traffic.replays.held) {
            self.forward(held.queued);
        }
    }

    /// Begins to report on a new link, if it leads to a sibling. The sibling may have restarted, so
    /// it gets all known requests. Even an empty report shows whether it answers.
    pub(crate) fn begin_reports(&mut self, link: LinkId) {
        if !self.is_from_sibling(link) {
            return;
        }
        let Replays { arrivals, siblings, .. } = &mut self.traffic.replays;
        let linked = arrivals.end();
        let (requests, next) = arrivals.report(0, linked, self.now.mono);
        siblings
            .insert(link, Reports { linked, confirmed: 0, open: Some(next), is_awaited: false });
        self.actions.push(send(link, Control::Arrived(requests)));
    }

    /// Reports new requests to each sibling that has confirmed the previous report.
    pub(crate) fn report_arrivals(&mut self) {
        let Replays { arrivals, siblings, .. } = &mut self.traffic.replays;
        for (link, reports) in siblings {
            if reports.open.is_some() || reports.confirmed == arrivals.end() {
                continue;
            }
            let (requests, next) =
                arrivals.report(reports.confirmed, reports.linked, self.now.mono);
            if requests.is_empty() {
                reports.confirmed = next;
            } else {
                reports.open = Some(next);
                self.actions.push(send(*link, Control::Arrived(requests)));
            }
        }
    }

    /// Handles a sibling's report of the requests that it publishes.
    pub(crate) fn on_arrived(&mut self, link: LinkId, requests: &[ArrivedRequest]) {
        if !self.is_from_sibling(link) {
            return;
        }
        for request in requests {
            self.traffic.replays.arrivals.add(*request, Publisher::Sibling, self.now.mono);
        }
        if self.peers.at(link).is_some() {
            self.actions.push(send(link, Control::ArrivedAck));
        }
    }

    pub(crate) fn on_arrived_ack(&mut self, link: LinkId) {
        let Replays { siblings, own_end, .. } = &mut self.traffic.replays;
        let Some(reports) = siblings.get_mut(&link) else { return };
        reports.confirmed = reports.open.take().unwrap_or(reports.confirmed);
        // Requests do not wait for a sibling that is still catching up.
        reports.is_awaited |= own_end.saturating_sub(reports.confirmed) < RECEIPTS_MAX as u64;
    }

    /// Returns true if the peer on this link is a gateway of our region.
    pub(crate) fn is_from_sibling(&self, link: LinkId) -> bool {
        self.peers.speaking(link).is_some_and(|peer| peer.hello.region == self.me.region)
    }
}
