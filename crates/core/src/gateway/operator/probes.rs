//! Probes, which trace the path to a region: they are sent, passed on, turned around, and
//! collected.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;

use crate::{
    Action, BarrierId, Body, Control, Creator, DropReason, EndToEnd, Frame, Gateway, GatewayId,
    Hop, LinkOrder, Now, PROBE_HOPS_MAX, Priority, Probe, ProbeEnd, ProbeHop, QuestionKey,
    RegionId, ReplyBody, Trace, UnitId,
    fabric::routes::Step,
    gateway::{fabric::links::send, message::create::flow_of},
};

/// Limit on traces at a time.
const TRACES_MAX: usize = 16;
/// Limit on probes that wait for the broker. Any further probe turns around without the broker's
/// time.
const WAITING_MAX: usize = 64;
/// Placeholder for the reply subject, from which the flow of a probe is computed.
const REPLY_TO: &str = "probe";

/// The traces of this gateway that are in progress, and the probes of other gateways that wait for
/// our broker.
///
/// Limits: [`TRACES_MAX`], each until its timeout; [`WAITING_MAX`], each until the broker answers
/// or is gone.
#[derive(Debug, Default)]
pub(crate) struct Probes {
    next: u64,
    tracing: BTreeMap<u64, Tracing>,
    waiting: Vec<WaitingProbe>,
}

/// A trace in progress.
#[derive(Debug)]
struct Tracing {
    asked: QuestionKey,
    to: RegionId,
    started: Now,
    timeout: Duration,
    /// The entry of this gateway.
    first: ProbeHop,
    /// The probe that came back from the farthest gateway, and when.
    farthest: Option<(Probe, Now)>,
}

/// A probe that waits for the broker.
#[derive(Debug)]
struct WaitingProbe {
    probe: Probe,
    came: Now,
    /// The barrier that measures the broker's time, and when it was requested.
    asked: Option<(BarrierId, Duration)>,
}

impl Probes {
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.tracing.values().map(|trace| trace.started.mono + trace.timeout).min()
    }

    /// Returns true if a probe needs a barrier that has not been requested yet.
    pub(crate) fn want_barrier(&self) -> bool {
        self.waiting.iter().any(|probe| probe.asked.is_none())
    }

    /// Notes that a barrier is requested now. All probes without one use it.
    pub(crate) fn on_barrier_asked(&mut self, barrier: BarrierId, now: Duration) {
        for probe in self.waiting.iter_mut().filter(|probe| probe.asked.is_none()) {
            probe.asked = Some((barrier, now));
        }
    }

    /// Handles a probe of this gateway that has come back. Returns the result if the trace ends.
    fn on_returned(&mut self, probe: Probe, now: Now) -> Option<Action> {
        let tracing = self.tracing.get_mut(&probe.id)?;
        let (id, is_over) = (probe.id, probe.ended != Some(ProbeEnd::Turned));
        let reach = |probe: &Probe| probe.hops.iter().filter(|hop| !hop.back).count();
        if tracing.farthest.as_ref().is_none_or(|(best, _)| reach(best) < reach(&probe)) {
            tracing.farthest = Some((probe, now));
        }
        if is_over { self.tracing.remove(&id).map(traced) } else { None }
    }

    /// Ends the traces that have reached their timeout.
    pub(crate) fn expire(&mut self, now: Duration) -> Vec<Action> {
        let late =
            self.tracing.extract_if(.., |_, trace| trace.started.mono + trace.timeout <= now);
        late.map(|(_, trace)| traced(trace)).collect()
    }
}

impl Gateway {
    /// Traces the path to a region. [`Action::Traced`] follows within the timeout.
    pub(crate) fn on_trace(&mut self, asked: QuestionKey, to: RegionId, timeout: Duration) {
        let table = self.fabric.routes.peek(&self.me.region);
        let timeout = timeout + self.peers.travel_time(table.and_then(|table| table.region(&to)));
        let first = entry(&self.me, self.now, self.now);
        let id = self.probes.next;
        self.probes.next += 1;
        let tracing =
            Tracing { asked, to: to.clone(), started: self.now, timeout, first, farthest: None };
        if self.probes.tracing.len() >= TRACES_MAX || to == self.me.region {
            return self.actions.push(traced(tracing));
        }
        self.probes.tracing.insert(id, tracing);
        for turn in 1..=self.config.limits.hops {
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
        if let (Some(tracing), Some(hop)) = (self.probes.tracing.get_mut(&id), sent) {
            tracing.first = hop.clone();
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
        let step = match self.check_passage(&probe) {
            Ok(()) => self.next_step(&outward(&probe, &self.me.gateway)),
            Err(reason) => Step::Drop(reason),
        };
        match step {
            Step::Hop(_) if gateways >= usize::from(probe.turn) => {
                self.turn(probe, ProbeEnd::Turned, came);
            }
            Step::Hop(peer) => self.hop(&mut probe, peer, came),
            Step::Publish if self.probes.waiting.len() < WAITING_MAX => {
                self.probes.waiting.push(WaitingProbe { probe, came, asked: None });
            }
            Step::Publish => self.turn(probe, ProbeEnd::Arrived, came),
            Step::Wait => self.turn(probe, ProbeEnd::NoWay, came),
            Step::Drop(reason) => self.turn(probe, ProbeEnd::Dropped(reason), came),
        }
    }

    /// Checks whether a request on the path of this probe would pass this gateway, as far as that
    /// depends on the two regions.
    fn check_passage(&self, probe: &Probe) -> Result<(), DropReason> {
        let (origin, to) = (&probe.origin, &probe.to);
        self.rules.check_shut_out(origin, to)?;
        self.rules.check_halts_between(origin, to)?;
        if [origin, to].contains(&self.region()) {
            return Ok(());
        }
        if !self.config.transit {
            return Err(DropReason::TransitRefused);
        }
        if !self.policy().may_transit(origin, to) {
            return Err(DropReason::PolicyTransit);
        }
        Ok(())
    }

    /// Ends the outward path of a probe with the entry of this gateway, and sends the probe back.
    fn turn(&mut self, mut probe: Probe, end: ProbeEnd, came: Now) {
        probe.hops.push(entry(&self.me, came, self.now));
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
            Step::Hop(probe.creator.clone())
        } else {
            self.next_step(&homeward(&probe, &self.me.gateway))
        };
        if let Step::Hop(peer) = step {
            self.hop(&mut probe, peer, came);
        } // else: the trace ends with its timeout.
    }

    /// Adds the entry of this gateway to a probe, and sends the probe to a peer.
    fn hop(&mut self, probe: &mut Probe, peer: GatewayId, came: Now) {
        let Some(link) = self.peers.get(&peer).and_then(|peer| peer.open_link()) else { return };
        let mut hop = ProbeHop { back: probe.ended.is_some(), ..entry(&self.me, came, self.now) };
        hop.rtt = self.peers.get(&peer).and_then(|peer| peer.line().rtt());
        let queues = self.traffic.queues.of(Priority::Message);
        hop.queued = queues.lane_size(&peer);
        hop.waited = queues.lane_wait(&peer, self.now.mono);
        hop.next = Some(peer);
        // If the probe turned around here, it has an entry of this gateway already.
        match probe.hops.last_mut() {
            Some(last) if last.gateway == hop.gateway => {
                (last.next, last.rtt) = (hop.next, hop.rtt);
                (last.queued, last.waited) = (hop.queued, hop.waited);
            }
            Some(_) | None => probe.hops.push(hop),
        }
        self.actions.push(send(link, Control::Probe(Box::new(probe.clone()))));
    }

    /// Handles a passed barrier: the probes that waited for it turn around.
    pub(crate) fn on_probe_barrier(&mut self, barrier: BarrierId) {
        let here =
            |probe: &mut WaitingProbe| probe.asked.is_some_and(|(asked, _)| asked == barrier);
        let done: Vec<WaitingProbe> = self.probes.waiting.extract_if(.., here).collect();
        for WaitingProbe { mut probe, came, asked } in done {
            let broker = asked.map(|(_, at)| self.now.mono.saturating_sub(at));
            probe.hops.push(ProbeHop { broker, ..entry(&self.me, came, self.now) });
            probe.ended = Some(ProbeEnd::Arrived);
            self.pass_back(probe, self.now);
        }
    }

    /// Turns around the probes that waited for the broker, because it is gone.
    pub(crate) fn on_probe_broker_down(&mut self) {
        for WaitingProbe { probe, came, .. } in std::mem::take(&mut self.probes.waiting) {
            self.turn(probe, ProbeEnd::Dropped(DropReason::BrokerAway), came);
        }
    }
}

/// Returns the action that reports the result of a trace.
fn traced(tracing: Tracing) -> Action {
    let Tracing { asked, to, started, timeout, first, farthest } = tracing;
    let took = farthest.as_ref().map(|(_, at)| at.mono.saturating_sub(started.mono));
    let skews = farthest.as_ref().map(|(probe, at)| skews(&probe.hops, started, *at));
    let ended = farthest.as_ref().and_then(|(probe, _)| probe.ended);
    let hops = farthest.map_or_else(|| vec![first], |(probe, _)| probe.hops);
    let turned = hops.iter().rev().find(|hop| !hop.back);
    let silent = match ended {
        Some(ProbeEnd::Turned) | None => turned.and_then(|hop| hop.next.clone()),
        Some(ProbeEnd::Arrived | ProbeEnd::NoWay | ProbeEnd::Dropped(_)) => None,
    };
    let skews = skews.unwrap_or_default();
    let trace = Trace { to, ended, took, hops, silent, skews, timeout };
    Action::Traced { asked, trace: Box::new(trace) }
}

/// Returns how far the clock of each gateway is ahead of ours. If a probe takes equally long in
/// both directions, a gateway saw it at half of the time that it was away (RFC 5905, 8). Returns
/// nothing if the probe came back on another path.
pub(crate) fn skews(hops: &[ProbeHop], left: Now, returned: Now) -> Vec<(GatewayId, i64)> {
    let (back, out): (Vec<&ProbeHop>, Vec<&ProbeHop>) = hops.iter().partition(|hop| hop.back);
    let Some((turn, between)) = out.split_last() else { return Vec::new() };
    let between = between.get(1..).unwrap_or_default();
    if !between.iter().rev().map(|hop| &hop.gateway).eq(back.iter().map(|hop| &hop.gateway)) {
        return Vec::new();
    }
    let skew = |came: &ProbeHop, went: &ProbeHop| {
        // Other gateways state these times, so they may be huge.
        let micros = |span: Duration| i64::try_from(span.as_micros()).unwrap_or(i64::MAX);
        let there = micros(came.at).saturating_sub(micros(left.unix));
        let home = micros(went.at.saturating_add(went.stayed));
        let home = home.saturating_sub(micros(returned.unix));
        (came.gateway.clone(), there.midpoint(home))
    };
    let pairs = between.iter().zip(back.iter().rev()).map(|(came, went)| skew(came, went));
    pairs.chain([skew(turn, turn)]).collect()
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
    /// True on the way back.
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
