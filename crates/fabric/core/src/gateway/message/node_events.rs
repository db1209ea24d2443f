//! Events of nodes: from our broker to the regions that want them, and from other regions to our
//! broker.
//!
//! An event crosses the fabric as a frame with one unit. So it is routed, signed, accounted for and
//! delivered at most once, as a request is. Events differ from requests as follows:
//!
//! - They have queues of their own, which are served only while no request or reply waits for the
//!   same peer or for our broker. Registration data comes last.
//! - They leave in the order of their arrival, and never pass a full window as a small request does.
//! - They never hold credit, which requests need. What finds no room in the queue is dropped.
//! - They go to the regions that advertise that they want them.
//!
//! Cost: each event takes an entry in the account until its receipt arrives.

use std::time::Duration;

use antiphon_wire::{EventKind, EventSubject, NodeChange, Registration, Transport};

use crate::{
    Body, Control, DropReason, Frame, Gateway, IdentityHash, LinkId, NODE_EVENT_BYTES_MAX,
    NodeEvent, Offer, RECEIPTS_MAX, RegionId, Registered, UnitKind,
    delivery::registrations::Registrations,
    fabric::routes::Table,
    gateway::{
        fabric::links::send,
        message::{
            Traffic,
            create::{Draft, flow_of},
            decide::Decider,
        },
        operator::node_changes::NodeChanges,
        parts::{
            ledger::drops::{LocalRequest, Undelivered},
            rules::node_events::as_request,
            siblings::joins::NativeJoins,
            view::FabricView,
        },
        view,
    },
    model::policy::{Direction, Effect, Policy, Rate, Verdict},
    rules::rates::Buckets,
};

/// The flow of all events of a gateway. So the stop of a node does not overtake its start.
pub(crate) const EVENTS: &str = "events";
/// The burst that the rate limit allows, as the number of seconds in which it would be sent at that
/// rate.
const BURST_SECONDS: u32 = 10;
/// The registration data that is always unpacked, as a multiple of the message's length.
const UNPACKED_RATIO: u64 = 2;
/// The rate at which more than that is unpacked, in bytes. Beyond it, data counts as changed.
const UNPACKED_RATE: Rate = Rate { per_second: 16 << 20, burst: 4 << 20 };
const UNPACKED: &str = "unpacked";

/// The state of the events that pass this gateway.
#[derive(Debug, Default)]
pub(crate) struct NodeEvents {
    /// The rates at which events are sent, by destination region.
    rates: Buckets,
    /// The use of [`UNPACKED_RATE`].
    unpacking: Buckets,
    registrations: Registrations,
    /// Starts, stops and new states of our region's nodes, for operators.
    pub(crate) changes: NodeChanges,
}

/// The policy and the routes that decide which of several joined regions gets an event. `explain`
/// may pass hypothetical ones.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EventRouting<'a> {
    pub(crate) policy: &'a Policy,
    /// Our routes for frames that are created in our region.
    pub(crate) table: Option<&'a Table>,
}

impl EventRouting<'_> {
    /// Returns true if an event of our region may go to another one, and there is a route.
    fn leads_to(self, region: &RegionId, event: &EventSubject, ours: &RegionId) -> bool {
        let asked = as_request(Direction::Export, ours, region, event);
        matches!(self.policy.judge(&asked), Verdict::Ruled(Effect::Allow, _))
            && self.table.is_some_and(|table| table.route_to_region(region).is_some())
    }
}

impl NodeEvents {
    /// Checks that an event of our region matches its subject. Returns its registration data.
    fn read(
        &mut self,
        event: &NodeEvent,
        now: Duration,
    ) -> Result<Option<Registration>, DropReason> {
        if event.subject.kind() != EventKind::Registration {
            return check_event_content(event).map(|()| None);
        }

        let free = event.payload.len() as u64 * UNPACKED_RATIO;
        let max = if self.unpacking.has(UNPACKED, UNPACKED_RATE, now) { u64::MAX } else { free };
        let data = Registration::read(&event.payload, max).ok_or(DropReason::SubjectMismatch)?;
        self.unpacking.spend(UNPACKED, UNPACKED_RATE, data.unpacked.saturating_sub(free), now);
        Ok(Some(data))
    }

    /// Returns the regions that need an event, each with the registration data that it then
    /// receives. Returns `None` if all of them have received the same data.
    fn needing_regions(
        &mut self,
        registration: Option<Registration>,
        regions: Vec<RegionId>,
        now: Duration,
    ) -> Option<Vec<(RegionId, Option<Registered>)>> {
        let Some(Registration { node, digest, .. }) = registration else {
            return Some(regions.into_iter().map(|region| (region, None)).collect());
        };
        let node = IdentityHash::of(&node);
        let data = regions.into_iter().map(|region| Registered { region, node, digest });

        let needed: Vec<_> = data
            .filter(|data| self.registrations.is_needed(data, now))
            .map(|data| (data.region.clone(), Some(data)))
            .collect();
        (!needed.is_empty()).then_some(needed)
    }

    /// Charges an event to the rate of a region. Returns an error if the rate is used up.
    fn charge(
        &mut self,
        event: &NodeEvent,
        to: &RegionId,
        per_second: u32,
        now: Duration,
    ) -> Result<(), DropReason> {
        let rate = Rate { per_second, burst: per_second.saturating_mul(BURST_SECONDS) };
        // Registration data is repeated, and there may be much of it. It leaves half of the burst
        // to the other events.
        let limit = match event.subject.kind() {
            EventKind::Registration => Rate { burst: rate.burst / 2, ..rate },
            EventKind::Lifecycle | EventKind::Machine => rate,
        };

        if !self.rates.has(to.as_str(), limit, now) {
            return Err(DropReason::RateLimited);
        }
        self.rates.spend(to.as_str(), rate, event.payload.len() as u64, now);
        Ok(())
    }
}

impl Gateway {
    /// Sends an event of our region to the regions that want it.
    pub(crate) fn send_event(&mut self, event: &NodeEvent) {
        if let Some(change) = NodeChange::read(&event.subject, &event.payload) {
            self.traffic.events.changes.note(change, self.now);
        }
        let subject = event.subject.as_str();
        let size = event.payload.len() as u64;
        if size > NODE_EVENT_BYTES_MAX {
            let message = Undelivered::Message { subject, request: None, size };
            return self.drop_message(message, DropReason::FrameTooLarge);
        }
        let table = self.fabric.routes.cached_table(self.region());
        let routing = EventRouting { policy: self.policy(), table };
        let regions = self.decider().event_destinations(&event.subject, routing);
        let local = LocalRequest { subject, request: None, size };
        if regions.is_empty() {
            return self.actions.push(self.ledger.keep_local(
                local,
                DropReason::NoRegion,
                self.now,
            ));
        }
        let registration = match self.traffic.events.read(event, self.now.mono) {
            Ok(registration) => registration,
            Err(reason) => {
                let message = Undelivered::Message { subject, request: None, size };
                return self.drop_message(message, reason);
            }
        };
        let Some(mut regions) =
            self.traffic.events.needing_regions(registration, regions, self.now.mono)
        else {
            return self.actions.push(self.ledger.keep_local(
                local,
                DropReason::Registration,
                self.now,
            ));
        };
        regions.retain(|(to, _)| match self.check_event_leaves(event, to) {
            Ok(()) => true,
            Err(reason) => {
                self.drop_message(Undelivered::Event { subject, to, size }, reason);
                false
            }
        });
        for (to, data) in regions {
            let draft = Draft {
                kind: UnitKind::Event,
                collective: None,
                prefer: None,
                flow: flow_of(&self.me.gateway, EVENTS),
                lifetime: self.config.periods.lifetime_max,
                since: self.now.mono,
                record: None,
                body: Body::NodeEvent(event.clone()),
            };
            let unit = self.create(draft, to);
            if let (Some(unit), Some(data)) = (unit, data) {
                self.traffic.events.registrations.on_sent(unit, data);
            }
        }
    }

    /// Checks whether our rules and the rate limit let an event go to a region, and charges it to
    /// the limit.
    fn check_event_leaves(&mut self, event: &NodeEvent, to: &RegionId) -> Result<(), DropReason> {
        let asked = as_request(Direction::Export, &self.me.region, to, &event.subject);
        self.rules.check_policy(&asked, 1, self.now.mono)?;
        self.traffic.events.charge(event, to, self.config.events.bytes_per_second, self.now.mono)
    }

    /// Publishes the waiting events, as long as no request or reply waits and the broker keeps up.
    pub(crate) fn publish_events(&mut self) {
        while self.broker.takes_events(&self.config.limits) {
            let queued = self.traffic.queues.pop(&self.me.gateway, |_, _| true);
            let Some(queued) = queued else { return };
            self.egress(queued);
        }
    }

    /// Publishes an event of another region.
    pub(crate) fn publish_event(&mut self, frame: &Frame, event: &NodeEvent) {
        let mark = self.broker.mark(&frame.end.creator);
        let accepted = self.rules.check_event_arrives(&frame.end, event, view!(self));
        match accepted.and_then(|()| self.broker.check_size(event.payload.clone(), &mark)) {
            Ok(payload) => {
                self.publish(&frame.end, &mark, vec![Ok((event.subject.to_string(), payload))]);
            }
            Err(reason) => self.drop_message(Undelivered::Frame(frame), reason),
        }
    }

    /// Notes how the events of our region ended, and reports to the other gateways of the region
    /// which registration data has arrived. Any of them may get the node's next registration.
    pub(crate) fn note_ended_events(&mut self) {
        let now = self.now.mono;
        let ended = self.ledger.take_ended_events().into_iter();
        let registrations = &mut self.traffic.events.registrations;
        let received: Vec<Registered> = ended
            .filter_map(|(unit, outcome)| registrations.on_ended(unit, outcome, now))
            .collect();
        for part in received.chunks(RECEIPTS_MAX) {
            for peer in self.peers.values().filter(|peer| *peer.region() == self.me.region) {
                if let Some(link) = peer.link() {
                    self.actions.push(send(link.id, Control::Registered(part.to_vec())));
                }
            }
        }
    }
}

impl Traffic {
    /// Handles a sibling's report that regions have received registration data.
    pub(crate) fn on_registered(
        &mut self,
        link: LinkId,
        received: Vec<Registered>,
        view: FabricView<'_>,
    ) {
        if !view.peers.is_from_sibling(link, &view.me.region) {
            return;
        }
        for data in received {
            if view.adverts.database().knows(&data.region) {
                self.events.registrations.on_received(data, view.now.mono);
            }
        }
    }
}

impl Decider<'_> {
    /// Returns the regions that want this event from ours, except for those that hear it through
    /// joined brokers. If the brokers of several regions are joined, a region that the event can
    /// reach precedes the others.
    pub(crate) fn event_destinations(
        &self,
        event: &EventSubject,
        routing: EventRouting<'_>,
    ) -> Vec<RegionId> {
        let (ours, joins) = (self.view.region(), NativeJoins::of(self.view.adverts.database()));
        let wants = |(region, offer): &(&RegionId, &Offer)| {
            *region != ours
                && offer.wants(event, ours)
                && !self.siblings.is_native(region)
                && !routing.policy.shut_out.contains(*region)
        };
        let wanting = self.view.adverts.database().offers().filter(wants);
        let mut wanting: Vec<&RegionId> = wanting.map(|(region, _)| region).collect();
        if !joins.is_empty() {
            wanting.sort_by_cached_key(|region| !routing.leads_to(region, event, ours));
        }
        let mut regions: Vec<RegionId> = Vec::new();
        for region in wanting {
            if !regions.iter().any(|other| other == region || joins.contains(other, region)) {
                regions.push(region.clone());
            }
        }
        regions
    }
}

/// Checks that an event matches its subject. A request would bypass halts and rules this way.
pub(crate) fn check_event_content(event: &NodeEvent) -> Result<(), DropReason> {
    let is_event = match event.subject.kind() {
        EventKind::Registration => Registration::node(&event.payload).is_some(),
        EventKind::Lifecycle | EventKind::Machine => {
            Transport::decode(event.payload.clone()).is_err()
        }
    };
    if is_event { Ok(()) } else { Err(DropReason::SubjectMismatch) }
}
