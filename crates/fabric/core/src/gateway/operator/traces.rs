//! Probes, which trace the path to a region: they are sent, passed on, turned around, and
//! collected.

use std::time::Duration;

use bytes::Bytes;

use crate::{
    Action, BarrierId, Body, Control, Creator, DropReason, EndToEnd, Frame, Gateway, GatewayId,
    Hop, LinkOrder, Now, PROBE_HOPS_MAX, Priority, Probe, ProbeEnd, ProbeHop, QuestionKey,
    RegionId, ReplyBody, UnitId,
    fabric::routes::RoutingStep,
    gateway::{fabric::links::send, message::create::flow_of, operator::probes::NewTrace},
};

/// Placeholder for the reply subject, from which the flow of a probe is computed.
const REPLY_TO: &str = "probe";
/// The turn of the probe that comes back from the destination's gateway without waiting for the
/// broker. It tells a silent broker from a silent gateway.
const BEFORE_BROKER: u8 = u8::MAX;

impl Gateway {
    /// Traces the path to a region. [`Action::Traced`] follows within the timeout.
    pub(crate) fn on_trace(&mut self, asked: QuestionKey, to: RegionId, timeout: Duration) {
        let table = self.fabric.routes.cached_table(&self.me.region);
        let timeout =
            timeout + self.peers.travel_time(table.and_then(|table| table.route_to_region(&to)));
        let first = entry(&self.me, self.now, self.now);
        let trace = NewTrace { asked, to: to.clone(), timeout, first };
        let id = match self.probes.begin(trace, self.now) {
            Ok(id) => id,
            Err(result) => return self.actions.push(*result),
        };
        for turn in (1..=self.config.limits.hops).chain([BEFORE_BROKER]) {
            let probe = Probe {
                creator: self.me.gateway.clone(),
                incarnation: self.me.incarnation,
                origin: self.me.region.clone(),
                id,
                to: to.clone(),
                flow: flow_of(&self.me.gateway, REPLY_TO),
                turn,
                ended: None,
                hops: Vec::new(),
            };
            self.pass(probe, self.now);
        }
        let sent = self.actions.iter().rev().find_map(|action| {
            let Action::Link(LinkOrder::Control { message: Control::Probe(probe), .. }) = action
            else {
                return None;
            };
            probe.hops.first()
        });
        if let Some(hop) = sent {
            self.probes.on_sent(id, hop.clone());
        }
    }

    /// Handles a probe from a peer.
    pub(crate) fn on_probe(&mut self, probe: Probe) {
        let home = probe.creator == self.me.gateway;
        if home && probe.incarnation == self.me.incarnation && probe.ended.is_some() {
            return self.actions.extend(self.probes.on_returned(probe, self.now));
        }
        if !home && probe.hops.len() < PROBE_HOPS_MAX {
            self.pass(probe, self.now);
        } // else: it is in a loop, or older than our last restart.
    }

    /// Passes a probe on, or turns it around. `came` is the time at which it arrived.
    fn pass(&mut self, mut probe: Probe, came: Now) {
        if probe.ended.is_some() {
            return self.pass_back(probe, came);
        }
        let gateways = probe.hops.len();
        let step = match self.rules.check_passage(&probe, self.view()) {
            Ok(()) => self.next_step(&outward(&probe, &self.me.gateway)),
            Err(reason) => RoutingStep::Drop(reason),
        };
        match step {
            RoutingStep::Hop(peer) if gateways >= usize::from(probe.turn) => {
                probe.hops.push(self.entry_towards(peer, came));
                self.turn_back(probe, ProbeEnd::Turned);
            }
            RoutingStep::Hop(peer) => self.hop(&mut probe, peer, came),
            RoutingStep::Publish if probe.turn == BEFORE_BROKER => {
                self.turn(probe, ProbeEnd::Turned, came);
            }
            RoutingStep::Publish if self.probes.has_room() => {
                self.probes.wait_for_broker(probe, came)
            }
            RoutingStep::Publish => self.turn(probe, ProbeEnd::Arrived, came),
            RoutingStep::Wait => self.turn(probe, ProbeEnd::NoWay, came),
            RoutingStep::Drop(reason) => self.turn(probe, ProbeEnd::Dropped(reason), came),
        }
    }

    /// Ends the outward path of a probe with the entry of this gateway, and sends the probe back.
    fn turn(&mut self, mut probe: Probe, end: ProbeEnd, came: Now) {
        probe.hops.push(entry(&self.me, came, self.now));
        self.turn_back(probe, end);
    }

    /// Sends a probe back that already has the entry of this gateway.
    fn turn_back(&mut self, mut probe: Probe, end: ProbeEnd) {
        probe.ended = Some(end);
        if probe.creator == self.me.gateway {
            return self.actions.extend(self.probes.on_returned(probe, self.now));
        }
        self.pass_back(probe, self.now);
    }

    /// Sends a probe back to its creator, on the path that a reply from here would take.
    fn pass_back(&mut self, mut probe: Probe, came: Now) {
        let creator = self.peers.get(&probe.creator);
        let linked = creator.is_some_and(|peer| peer.takes_frames() && !peer.is_suspect());
        let step = if linked {
            RoutingStep::Hop(probe.creator.clone())
        } else {
            self.next_step(&homeward(&probe, &self.me.gateway))
        };
        if let RoutingStep::Hop(peer) = step {
            self.hop(&mut probe, peer, came);
        } // else: the trace ends with its timeout.
    }

    /// Adds the entry of this gateway to a probe, and sends the probe to a peer.
    fn hop(&mut self, probe: &mut Probe, peer: GatewayId, came: Now) {
        let Some(link) = self.peers.get(&peer).and_then(|peer| peer.open_link()) else { return };
        let hop = ProbeHop { back: probe.ended.is_some(), ..self.entry_towards(peer, came) };
        // If the probe turned around here, it has an entry of this gateway already.
        match probe.hops.last_mut() {
            // That entry names the next gateway on the way out, which the creator reports as silent
            // if no probe gets farther. The way back must not replace it.
            Some(last) if last.gateway == hop.gateway && probe.ended == Some(ProbeEnd::Turned) => {}
            Some(last) if last.gateway == hop.gateway => {
                (last.next, last.rtt) = (hop.next, hop.rtt);
                (last.queued, last.waited) = (hop.queued, hop.waited);
            }
            Some(_) | None => probe.hops.push(hop),
        }
        self.actions.push(send(link, Control::Probe(Box::new(probe.clone()))));
    }

    /// Returns the entry of this gateway, with its measurements of the link to the next one.
    fn entry_towards(&self, peer: GatewayId, came: Now) -> ProbeHop {
        let queues = self.traffic.queues.of(Priority::Message);
        ProbeHop {
            rtt: self.peers.get(&peer).and_then(|peer| peer.line().rtt()),
            queued: queues.lane_size(&peer),
            waited: queues.lane_wait(&peer, self.now.mono),
            next: Some(peer),
            ..entry(&self.me, came, self.now)
        }
    }

    /// Handles a passed barrier: the probes that waited for it turn around.
    pub(crate) fn on_probe_barrier(&mut self, barrier: BarrierId) {
        for (mut probe, came, took) in self.probes.on_barrier_passed(barrier, self.now.mono) {
            probe.hops.push(ProbeHop { broker: Some(took), ..entry(&self.me, came, self.now) });
            probe.ended = Some(ProbeEnd::Arrived);
            self.pass_back(probe, self.now);
        }
    }

    /// Turns around the probes that waited for the broker, because it is gone.
    pub(crate) fn on_probe_broker_down(&mut self) {
        for (probe, came) in self.probes.on_broker_down() {
            self.turn(probe, ProbeEnd::Dropped(DropReason::BrokerAway), came);
        }
    }
}

/// Returns a frame that would take the path of the probe to its destination.
fn outward(probe: &Probe, here: &GatewayId) -> Frame {
    Journey { from: &probe.origin, to: &probe.to, prefer: None, back: false }.frame(probe, here)
}

/// Returns a frame that would take the path of the probe back to its creator.
fn homeward(probe: &Probe, here: &GatewayId) -> Frame {
    let turned = probe.hops.iter().rev().find(|hop| !hop.back);
    let from = turned.map_or(&probe.to, |hop| &hop.region);
    let prefer = Some(&probe.creator);
    Journey { from, to: &probe.origin, prefer, back: true }.frame(probe, here)
}

/// One direction of a probe's path.
struct Journey<'a> {
    from: &'a RegionId,
    to: &'a RegionId,
    prefer: Option<&'a GatewayId>,
    /// True on the return path.
    back: bool,
}

impl Journey<'_> {
    /// Returns a frame that would take the same path as the probe from here.
    fn frame(&self, probe: &Probe, here: &GatewayId) -> Frame {
        let seen = probe.hops.iter().filter(|hop| hop.back == self.back);
        let visited = seen.map(|hop| hop.gateway.clone()).chain([here.clone()]).collect();
        let body = ReplyBody {
            request: String::new(),
            subject: String::new(),
            federated: None,
            payload: Bytes::new(),
            more: Vec::new(),
        };
        let end = EndToEnd {
            creator: Creator {
                region: self.from.clone(),
                gateway: probe.creator.clone(),
                incarnation: probe.incarnation,
            },
            unit: UnitId(0),
            to: self.to.clone(),
            prefer: self.prefer.cloned(),
            flow: probe.flow,
            lifetime: Duration::ZERO,
            body: Body::Reply(body),
        };
        let hop = Hop::new(u8::MAX, visited);
        Frame { hop, end, verbatim: None, origin: None }
    }
}

/// Returns the entry of this gateway for a probe that arrived at `came`, and leaves now.
fn entry(me: &Creator, came: Now, now: Now) -> ProbeHop {
    ProbeHop {
        gateway: me.gateway.clone(),
        region: me.region.clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        back: false,
        at: came.unix,
        stayed: now.mono.saturating_sub(came.mono),
        next: None,
        rtt: None,
        waited: Duration::ZERO,
        queued: 0,
        broker: None,
    }
}
