//! Runs of a plan with one seed, and their results.

mod expect;
mod missed;
mod outcome;
mod traffic;

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::{DropReason, RegionId};
use bytes::Bytes;

use self::{expect::Probes, traffic::Clients};
pub use self::{
    missed::{MissedPeriod, PAUSE_MAX},
    outcome::{ClientResults, Outcome, Percentiles, Second, ViolationReport},
};
use crate::{
    machine::Make,
    network::{Line, Path},
    scenario::{Act, LinkSpec, Pings, Plan},
    watch::{Invariant, Settled},
    world::{Slot, World},
};

/// The default one-way delay between gateways.
const LATENCY: Duration = Duration::from_millis(20);
/// The interval between two checks of the gateways' state.
const INSPECTION_INTERVAL: Duration = Duration::from_secs(5);
/// The time after the planned end of a run within which all searches must end.
const OVERTIME_MAX: Duration = Duration::from_secs(600);
const OVERTIME_STEP: Duration = Duration::from_secs(1);

/// Runs a plan with one seed. `make` creates the machines.
pub fn run(plan: &Plan, seed: u64, make: Make) -> Outcome {
    let mut state = RunState::new(plan, seed, make);
    state.run_until(plan.run_for + plan.settle);
    let RunState { mut world, probes, .. } = state;
    finish_searches(&mut world, plan.settle);
    world.inspect_settled(Settled::Accounts);
    expect::judge(plan, &probes, &mut world);
    Outcome::new(plan, seed, &world)
}

/// Continues a run until its searches have ended. A search may repeat its discovery after all other
/// traffic has stopped, and those units need the same time to settle as any others.
fn finish_searches(world: &mut World, settle: Duration) {
    let deadline = world.now().mono + OVERTIME_MAX;
    while world.is_searching() {
        let now = world.now().mono;
        if now >= deadline {
            let what = "a search does not end".to_owned();
            return world.watch_mut().violated(now, Invariant::Progress, what);
        }
        world.run_until(now + OVERTIME_STEP);
    }
    let settled = world.watch().requests().last().map_or(Duration::ZERO, |last| last.at + settle);
    while world.now().mono < settled && world.has_pending_units() {
        world.run_until(world.now().mono + OVERTIME_STEP);
    }
}

/// Returns the world of a plan at this time, or at the end of the plan if that is earlier.
pub fn world_at(plan: &Plan, seed: u64, make: Make, at: Duration) -> World {
    let mut state = RunState::new(plan, seed, make);
    state.run_until(at.min(plan.run_for + plan.settle));
    state.world
}

/// The times at which [`watch`] shows the world.
#[derive(Clone, Copy, Debug)]
pub struct Schedule {
    /// The end.
    pub until: Duration,
    /// The interval.
    pub every: Duration,
}

/// Runs a plan. Calls `show` in regular intervals, and at the end.
pub fn watch(
    plan: &Plan,
    seed: u64,
    make: Make,
    schedule: Schedule,
    mut show: impl FnMut(&World),
) -> World {
    let Schedule { until, every } = schedule;
    let end = until.min(plan.run_for + plan.settle);
    let mut state = RunState::new(plan, seed, make);
    let mut next = every;
    while next < end {
        state.run_until(next);
        show(&state.world);
        next += every.max(Duration::from_millis(1));
    }
    state.run_until(end);
    show(&state.world);
    state.world
}

/// A run in progress.
struct RunState<'a> {
    plan: &'a Plan,
    world: World,
    clients: Clients,
    probes: Probes,
    acts: std::slice::Iter<'a, (Duration, Act)>,
    next_inspection: Duration,
}

impl<'a> RunState<'a> {
    fn new(plan: &'a Plan, seed: u64, make: Make) -> Self {
        Self {
            plan,
            world: build(plan, seed, make),
            clients: Clients::new(plan, seed),
            probes: Probes::new(plan),
            acts: plan.acts.iter(),
            next_inspection: INSPECTION_INTERVAL,
        }
    }

    /// Continues the run until this time.
    fn run_until(&mut self, until: Duration) {
        while let Some(at) = self.next_at().filter(|at| *at < until.min(self.plan.run_for)) {
            self.world.run_until(at);
            while let Some((_, act)) = self.acts.as_slice().first().filter(|(due, _)| *due <= at) {
                perform(&mut self.world, act);
                self.acts.next();
            }
            self.probes.ask(self.plan, &mut self.world, at);
            self.clients.ask(&mut self.world, at);
            if self.next_inspection <= at {
                self.world.inspect();
                self.world.forge_entries();
                self.next_inspection += INSPECTION_INTERVAL;
            }
        }
        if until > self.plan.run_for {
            self.world.run_until(self.plan.run_for);
            self.world.rest_lines();
        }
        self.world.run_until(until);
    }

    /// Returns the time of the next change, request or check.
    fn next_at(&self) -> Option<Duration> {
        let act = self.acts.as_slice().first().map(|(at, _)| *at);
        let due = [act, self.clients.next_at(), self.probes.next_at(), Some(self.next_inspection)];
        due.into_iter().flatten().min()
    }
}

/// Creates the world of a plan, in its initial state.
pub fn build(plan: &Plan, seed: u64, make: Make) -> World {
    let mut world = World::new(seed, Path::with_latency(LATENCY), make);
    if plan.pings == Pings::Folded {
        world.fold_pings();
    }
    if let Some(ping) = plan.broker_ping {
        world.use_broker_timers(ping);
    }
    if plan.has_small_filters {
        world.use_small_filters();
    }
    for (region, nodes, responses) in &plan.regions {
        world.add_region(region, *nodes, *responses);
    }
    if plan.traffic.iter().any(|traffic| traffic.search.is_some()) {
        world.add_searched_agent();
    }
    for (region, path) in &plan.brokers {
        world.set_broker_path(region, (path.min, path.max));
    }
    for (region, services) in &plan.services {
        world.set_services(region, services.clone());
    }
    for (region, vouches) in &plan.own_cas {
        world.set_own_ca(region, vouches);
    }
    plan.blind.iter().for_each(|region| world.watch_mut().is_blind(region));
    let mut ids = BTreeMap::new();
    for place in &plan.topology.places {
        world.add_gateway(&place.name, place.config.clone());
        *ids.entry(&place.config.gateway).or_insert(0) += 1;
    }
    plan.own_monitors.iter().for_each(|region| world.use_own_monitors(region));
    if ids.values().any(|count| *count > 1) {
        world.watch_mut().may_alarm("duplicate-gateway");
    }
    if let Some(members) = &plan.topology.listed {
        world.use_list(members, plan.topology.forgers.clone());
    }
    within_regions(&mut world);
    for (pairs, spec) in &plan.links {
        shape(&mut world, pairs, spec);
    }
    for (slot, place) in world.slots().zip(&plan.topology.places).collect::<Vec<_>>() {
        if place.running {
            world.start(slot);
        }
    }
    world
}

/// Gives the gateways of each region a short path to each other.
fn within_regions(world: &mut World) {
    let slots: Vec<_> = world.slots().collect();
    for from in &slots {
        for to in &slots {
            if from != to && world.config(*from).region == world.config(*to).region {
                let near = Path::with_latency(Duration::from_micros(500));
                world.edit_path(*from, *to, |path| *path = near);
            }
        }
    }
}

/// Changes the paths between hosts. The first half of the pairs has the direction of `between`.
fn shape(world: &mut World, pairs: &[(Slot, Slot)], spec: &LinkSpec) {
    let (there, back) = pairs.split_at(pairs.len() / 2);
    for (pairs, downloads) in [(there, 0), (back, spec.line.map_or(0, |line| line.downloads))] {
        let line = spec.line.map(|line| Line::new(line.bandwidth, line.queue.0, downloads));
        let line = line.map(|line| world.add_line(line));
        for (from, to) in pairs {
            world.edit_path(*from, *to, |path| {
                shape_path(path, spec);
                path.line = line.or(path.line);
            });
        }
    }
}

fn shape_path(path: &mut Path, spec: &LinkSpec) {
    if let Some(latency) = spec.latency {
        (path.latency_min, path.latency_max) = (latency.min, latency.max);
    }
    path.loss = spec.loss.unwrap_or(path.loss);
    path.duplicate = spec.duplicate.unwrap_or(path.duplicate);
    path.bandwidth = spec.bandwidth.or(path.bandwidth);
}

/// Applies a change to the world.
fn perform(world: &mut World, act: &Act) {
    match act {
        Act::Flow(pairs, flow) => {
            for (from, to) in pairs {
                world.edit_path(*from, *to, |path| path.flow = *flow);
            }
        }
        Act::Reset(pairs) => pairs.iter().for_each(|(a, b)| world.reset_links(*a, *b)),
        Act::Shape(pairs, spec) => shape(world, pairs, spec),
        Act::End(slots, ending) => slots.iter().for_each(|slot| world.kill(*slot, *ending)),
        Act::Start(slots) => slots.iter().for_each(|slot| world.start(*slot)),
        Act::Renew(slots, left) => slots.iter().for_each(|slot| world.renew(*slot, *left)),
        Act::BackUp(slots) => slots.iter().for_each(|slot| world.back_up(*slot)),
        Act::Restore(slots) => slots.iter().for_each(|slot| world.restore(*slot)),
        Act::Pause(slots, true) => slots.iter().for_each(|slot| world.pause(*slot)),
        Act::Pause(slots, false) => slots.iter().for_each(|slot| world.resume(*slot)),
        Act::Busy(slots, longest) => slots.iter().for_each(|slot| world.set_busy(*slot, *longest)),
        Act::Roll(slots, grace) => world.roll(slots, *grace),
        Act::Drain(slots, grace) => slots.iter().for_each(|slot| world.drain(*slot, *grace)),
        Act::Mute(slots, mute) => slots.iter().for_each(|slot| world.set_mute(*slot, *mute)),
        Act::Broker(region, true) => world.start_broker(region),
        Act::Broker(region, false) => world.stop_broker(region),
        Act::LoseBroker(slots) => slots.iter().for_each(|slot| world.lose_broker(*slot)),
        Act::RetireServer(slots) => slots.iter().for_each(|slot| world.retire_server(*slot)),
        Act::Deny(region, subject, denied) => {
            for kind in ["permission-denied", "two-clusters"] {
                world.watch_mut().may_alarm(kind);
            }
            world.deny(region, subject, *denied);
        }
        Act::Join(a, b, joined) => world.join_brokers(a, b, *joined),
        Act::Skew(slots, skew) => slots.iter().for_each(|slot| world.set_skew(*slot, *skew)),
        Act::Garbage(region) => garbage(world, region),
        Act::Order(slots, given) => world.operate(slots, given),
        Act::List(slots, region, change) => world.change_list(slots, region, change),
        Act::Move(nodes, to, startup) => {
            nodes.iter().for_each(|node| world.move_node(node, to, *startup));
        }
        Act::Twin(nodes, region, there) => {
            nodes.iter().for_each(|node| world.set_duplicate_node(node, region, *there));
        }
        Act::Disconnect(nodes, away) => {
            nodes.iter().for_each(|node| world.set_disconnected(node, *away));
        }
        Act::StopNodes(nodes, stopped) => {
            nodes.iter().for_each(|node| world.set_stopped(node, *stopped));
        }
        Act::SlowNodes(nodes, is_slow) => {
            nodes.iter().for_each(|node| world.set_slow_node(node, *is_slow));
        }
        Act::WithoutAgent(nodes, lacks) => {
            nodes.iter().for_each(|node| world.set_without_agent(node, *lacks));
        }
        Act::StopServices(regions) => regions.iter().for_each(|region| world.stop_services(region)),
        Act::Deaf(region, deaf) => world.set_deaf(region, *deaf),
        Act::Forge(slots, member) => slots.iter().for_each(|slot| world.forge(*slot, member)),
        Act::Split(region, slots, nodes) => world.split_broker(region, slots, *nodes),
        Act::Resolve(name, to) => world.alias(name, to.clone()),
        Act::Readdress(slots) => slots.iter().for_each(|slot| world.readdress(*slot)),
        Act::Expire(slots, expired) => slots.iter().for_each(|slot| world.expire(*slot, *expired)),
        Act::Exhaust(slots, full) => slots.iter().for_each(|slot| world.set_full(*slot, *full)),
        Act::Monitor(region, answers) => world.set_monitored(region, *answers),
        Act::Policy(slots, policy) => {
            slots.iter().for_each(|slot| world.apply_policy(*slot, policy));
        }
    }
}

/// Publishes messages that are not valid Choria messages. Some of them would crash a node.
fn garbage(world: &mut World, region: &RegionId) {
    let deep = "[".repeat(4096);
    let poison = [
        "",
        "not json",
        "{\"protocol\":\"choria:transport:1\",\"data\":\"e30=\",\"headers\":null}",
        "{\"protocol\":\"choria:transport:1\",\"data\":\"e30=\"}",
        "{\"protocol\":\"choria:transport:1\",\"data\":\"e30=\",\"headers\":{},\"HEADERS\":null}",
        &deep,
    ];
    let subjects = [
        "mcollective.broadcast.agent.discovery".to_owned(),
        format!("mcollective.node.n1.{region}.example.net"),
        format!("choria.federation.{region}.collective"),
        format!("choria.federation.{region}.federation"),
    ];
    for subject in &subjects {
        for payload in poison {
            world.publish(region, subject, &Bytes::copy_from_slice(payload.as_bytes()));
        }
    }
}

/// Returns the number of raised alarms, by kind.
pub(crate) fn alarms(world: &World) -> BTreeMap<&'static str, u64> {
    let mut counts = BTreeMap::new();
    for (_, _, alarm) in world.watch().alarms() {
        *counts.entry(alarm.kind()).or_default() += 1;
    }
    counts
}

/// Returns the number of dropped messages, by reason.
pub(crate) fn drops(world: &World) -> BTreeMap<&'static str, u64> {
    let drops = world.watch().drops().iter();
    drops.map(|(reason, count): (&DropReason, &u64)| (reason.label(), *count)).collect()
}
