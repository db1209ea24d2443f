//! The traces in progress, and the probes that wait for the broker.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    Action, BarrierId, GatewayId, Now, Probe, ProbeEnd, ProbeHop, QuestionKey, RegionId, Trace,
};

/// Limit on traces at a time.
const TRACES_MAX: usize = 16;
/// Limit on probes that wait for the broker. Any further probe turns around without the broker's
/// time.
const WAITING_MAX: usize = 64;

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

/// A trace that an operator has asked for.
#[derive(Debug)]
pub(crate) struct NewTrace {
    pub(crate) asked: QuestionKey,
    pub(crate) to: RegionId,
    pub(crate) timeout: Duration,
    /// The entry of this gateway.
    pub(crate) first: ProbeHop,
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

    /// Begins a trace, and returns the id for its probes. Returns the result instead if the trace is
    /// for our own region, or if too many are in progress.
    pub(crate) fn begin(&mut self, trace: NewTrace, now: Now) -> Result<u64, Box<Action>> {
        let NewTrace { asked, to, timeout, first } = trace;
        let id = self.next;
        self.next += 1;
        let tracing = Tracing { asked, to, started: now, timeout, first, farthest: None };
        if self.tracing.len() >= TRACES_MAX || tracing.to == tracing.first.region {
            return Err(Box::new(traced(tracing)));
        }
        self.tracing.insert(id, tracing);
        Ok(id)
    }

    /// Notes the entry with which the probes of a trace have left. It names the next hop.
    pub(crate) fn on_sent(&mut self, id: u64, first: ProbeHop) {
        if let Some(tracing) = self.tracing.get_mut(&id) {
            tracing.first = first;
        }
    }

    /// Returns true if another probe may wait for the broker.
    pub(crate) fn has_room(&self) -> bool {
        self.waiting.len() < WAITING_MAX
    }

    /// Keeps a probe that arrived at `came` until the next barrier has passed.
    pub(crate) fn wait_for_broker(&mut self, probe: Probe, came: Now) {
        self.waiting.push(WaitingProbe { probe, came, asked: None });
    }

    /// Returns the probes that waited for a barrier, each with its arrival and the broker's time.
    pub(crate) fn on_barrier_passed(
        &mut self,
        barrier: BarrierId,
        now: Duration,
    ) -> Vec<(Probe, Now, Duration)> {
        let is_done =
            |probe: &mut WaitingProbe| probe.asked.is_some_and(|(asked, _)| asked == barrier);
        let done = self.waiting.extract_if(.., is_done).filter_map(|waiting| {
            let (_, asked_at) = waiting.asked?;
            Some((waiting.probe, waiting.came, now.saturating_sub(asked_at)))
        });
        done.collect()
    }

    /// Returns all probes that waited for the broker, each with its arrival.
    pub(crate) fn on_broker_down(&mut self) -> Vec<(Probe, Now)> {
        self.waiting.drain(..).map(|waiting| (waiting.probe, waiting.came)).collect()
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
    pub(crate) fn on_returned(&mut self, probe: Probe, now: Now) -> Option<Action> {
        let tracing = self.tracing.get_mut(&probe.id)?;
        let (id, is_over) = (probe.id, probe.ended != Some(ProbeEnd::Turned));
        let reach = |probe: &Probe| probe.hops.iter().filter(|hop| !hop.back).count();
        if is_over || tracing.farthest.as_ref().is_none_or(|(best, _)| reach(best) < reach(&probe))
        {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Incarnation, testing::at};

    fn probe(id: u64) -> Probe {
        Probe {
            creator: "us-1".parse().unwrap(),
            incarnation: Incarnation(1),
            origin: "us".parse().unwrap(),
            id,
            to: "eu".parse().unwrap(),
            flow: 0,
            turn: 1,
            ended: None,
            hops: Vec::new(),
        }
    }

    #[test]
    fn probe_waits_for_a_barrier_that_was_requested_after_it_arrived() {
        let mut probes = Probes::default();
        probes.wait_for_broker(probe(1), at(0));
        probes.on_barrier_asked(BarrierId(7), at(1).mono);
        assert!(!probes.want_barrier());
        probes.wait_for_broker(probe(2), at(2));

        let passed = probes.on_barrier_passed(BarrierId(7), at(4).mono);

        assert_eq!(passed, [(probe(1), at(0), Duration::from_secs(3))]);
        assert!(probes.want_barrier());
    }

    #[test]
    fn lost_broker_frees_the_room_of_all_probes() {
        let mut probes = Probes::default();
        while probes.has_room() {
            probes.wait_for_broker(probe(1), at(0));
        }
        assert_eq!(probes.on_broker_down().len(), WAITING_MAX);
        assert!(probes.has_room());
    }
}
