//! The steps of a scenario, as a list of changes with their times.

use std::{ops::Range, time::Duration};

use antiphon_core::{
    GatewayState, Incarnation, Member, OrderGiven, Reach, RegionId, policy::Policy,
};
use antiphon_wire::Identity;

use super::{
    LinkSpec, ListChange, MoveSpec, StepSpec,
    error::Fault,
    limits, list, orders,
    topology::{Topology, fault},
};
use crate::{
    network::Flow,
    process::Skew,
    world::{Ending, Slot, Startup},
};

/// The maximum duration of a drain.
const GRACE: Duration = Duration::from_secs(30);
/// The default interval of repeated changes.
const EVERY: Duration = Duration::from_secs(5);

/// A change of the simulated world. In changes with a `bool`, `false` restores the normal state,
/// unless noted otherwise.
#[derive(Clone, Debug, PartialEq)]
pub enum Act {
    /// The state of the paths between these hosts. Each direction has its own entry.
    Flow(Vec<(Slot, Slot)>, Flow),
    /// A reset of the connections between these hosts.
    Reset(Vec<(Slot, Slot)>),
    /// New properties of the paths between these hosts: those of one direction, then those of the
    /// other.
    Shape(Vec<(Slot, Slot)>, LinkSpec),
    /// The end of processes.
    End(Vec<Slot>, Ending),
    /// The start of processes.
    Start(Vec<Slot>),
    /// New certificates. The old ones expire after this time.
    Renew(Vec<Slot>, Duration),
    /// A copy of the stored halts of gateways.
    BackUp(Vec<Slot>),
    /// The end of processes, whose stored halts are replaced with their last copy.
    Restore(Vec<Slot>),
    /// The pause of processes by a signal.
    Pause(Vec<Slot>, bool),
    /// Repeated waits of processes for a processor, each for up to this time. `None` ends them.
    Busy(Vec<Slot>, Option<Duration>),
    /// A rolling restart: each gateway is drained and started after the previous one is ready.
    Roll(Vec<Slot>, Duration),
    /// The draining of gateways, with its maximum duration.
    Drain(Vec<Slot>, Duration),
    /// Processes that accept connections without answering on them.
    Mute(Vec<Slot>, bool),
    /// The broker of a region: `true` starts it, `false` stops it.
    Broker(RegionId, bool),
    /// Gateways that their brokers disconnect.
    LoseBroker(Vec<Slot>),
    /// Gateways that move to another server of their broker's cluster, because theirs will stop.
    RetireServer(Vec<Slot>),
    /// A subject pattern on which the gateways of a region may not publish.
    Deny(RegionId, String, bool),
    /// Two regions whose brokers are joined directly through NATS.
    Join(RegionId, RegionId, bool),
    /// The error of wall clocks.
    Skew(Vec<Slot>, Skew),
    /// A region in which invalid messages are published, on every subject that gateways subscribe
    /// to.
    Garbage(RegionId),
    /// An order of an operator, for the first of these gateways that is running.
    Order(Vec<Slot>, OrderGiven),
    /// A change of a region in the signed list, for the first of these gateways that is running.
    List(Vec<Slot>, RegionId, ListChange),
    /// Nodes that move to another region.
    Move(Vec<Identity>, RegionId, Startup),
    /// Nodes that also run in another region, under the same name.
    Twin(Vec<Identity>, RegionId, bool),
    /// Nodes that are not connected to their broker.
    Disconnect(Vec<Identity>, bool),
    /// Nodes that have stopped in order.
    StopNodes(Vec<Identity>, bool),
    /// Nodes that answer late.
    SlowNodes(Vec<Identity>, bool),
    /// Nodes that lack the agent that searches look for.
    WithoutAgent(Vec<Identity>, bool),
    /// Regions whose nodes stop their service agents.
    StopServices(Vec<RegionId>),
    /// A region whose clients do not read their messages.
    Deaf(RegionId, bool),
    /// A gateway that does not exist, but is reported to these gateways by gossip.
    Forge(Vec<Slot>, Member),
    /// A split cluster: these gateways and this number of nodes are separated from the rest of the
    /// region.
    Split(RegionId, Vec<Slot>, usize),
    /// The hosts to which a host name resolves. An empty list means its own host.
    Resolve(String, Vec<String>),
    /// Gateways that get new host names.
    Readdress(Vec<Slot>),
    /// Gateways whose certificates have expired.
    Expire(Vec<Slot>, bool),
    /// Gateways without free file descriptors.
    Exhaust(Vec<Slot>, bool),
    /// The monitoring port of a region's broker: `true` if it answers, `false` if not.
    Monitor(RegionId, bool),
    /// A new policy for gateways.
    Policy(Vec<Slot>, Policy),
}

/// A list of changes, with their times.
pub(crate) type Acts = Vec<(Duration, Act)>;

impl StepSpec {
    /// Returns the change and its targets as text, such as `partition eu, us`.
    pub fn describe(&self) -> String {
        let table = toml::Table::try_from(self).unwrap_or_default();
        let verb = table.iter().find(|(key, _)| !["at", "for", "every"].contains(&key.as_str()));
        verb.map_or_else(String::new, |(verb, whom)| {
            format!("{} {}", verb.replace('_', " "), words(whom))
        })
    }
}

fn words(value: &toml::Value) -> String {
    let joined = |parts: Vec<String>| parts.join(", ");
    if let Some(text) = value.as_str() {
        text.to_owned()
    } else if let Some(list) = value.as_array() {
        joined(list.iter().map(words).collect())
    } else if let Some(table) = value.as_table() {
        joined(table.iter().map(|(key, value)| format!("{key} {}", words(value))).collect())
    } else {
        value.to_string()
    }
}

/// Returns the changes for one step.
pub(crate) fn acts(step: &StepSpec, span: &Range<usize>, names: &Topology) -> Result<Acts, Fault> {
    let reader = Reader { step, span, names };
    let mut found: Vec<Acts> = Vec::new();
    reader.network(&mut found)?;
    reader.processes(&mut found)?;
    reader.brokers(&mut found)?;
    found.extend(orders::acts(step, span, names)?);
    found.extend(list::acts(step, span, names)?);
    reader.nodes(&mut found)?;
    reader.policy(&mut found)?;
    reader.identity(&mut found)?;
    reader.outside(&mut found)?;
    match found.len() {
        1 => Ok(found.remove(0)),
        0 => Err(fault(span, "step: no change; add one such as kill".to_owned())),
        _ => Err(fault(span, "step: several changes; write separate steps".to_owned())),
    }
}

/// Returns the time at which the changes of a step end a fault, if they do.
pub(crate) fn repair(step: &StepSpec, acts: &Acts) -> Option<Duration> {
    let last = acts.iter().map(|(at, _)| *at).max()?;
    let is_repair = step.heal.is_some() || step.start.is_some() || last > step.at.0;
    if is_repair { Some(last) } else { None }
}

struct Reader<'a> {
    step: &'a StepSpec,
    span: &'a Range<usize>,
    names: &'a Topology,
}

impl Reader<'_> {
    fn network(&self, found: &mut Vec<Acts>) -> Result<(), Fault> {
        let step = self.step;
        for (key, names, flow) in [
            ("partition", &step.partition, Flow::Cut),
            ("black_hole", &step.black_hole, Flow::BlackHole),
        ] {
            let Some(names) = names else { continue };
            found.push(self.flow(self.both_ways(key, names)?, flow));
        }
        if let Some(names) = &step.heal {
            let open = Act::Flow(self.both_ways("heal", names)?, Flow::Open);
            found.push(self.once("heal", open)?);
        }
        if let Some(names) = &step.one_way {
            found.push(self.flow(self.one_way("one_way", names)?, Flow::BlackHole));
        }
        if let Some(names) = &step.isolate {
            found.push(self.flow(self.away("isolate", names)?, Flow::Cut));
        }
        if let Some(names) = &step.flap {
            let pairs = self.both_ways("flap", names)?;
            let (cut, heal) = (Act::Flow(pairs.clone(), Flow::Cut), Act::Flow(pairs, Flow::Open));
            found.push(self.alternate(&cut, &heal)?);
        }
        if let Some(names) = &step.reset {
            let reset = Act::Reset(self.both_ways("reset", names)?);
            found.push(self.once("reset", reset)?);
        }
        if let Some(shape) = &step.shape {
            let pairs = self.both_ways("shape.between", &shape.between)?;
            found.push(self.once("shape", Act::Shape(pairs, shape.clone()))?);
        }
        Ok(())
    }

    fn processes(&self, found: &mut Vec<Acts>) -> Result<(), Fault> {
        let step = self.step;
        for (key, names, ending) in [
            ("kill", &step.kill, Ending::Reset),
            ("power_off", &step.power_off, Ending::Silent),
            ("vanish", &step.vanish, Ending::Unnoticed),
        ] {
            let Some(names) = names else { continue };
            let slots = self.slots(key, names)?;
            found.push(self.lasting(Act::End(slots.clone(), ending), Act::Start(slots)));
        }
        if let Some(names) = &step.start {
            found.push(self.once("start", Act::Start(self.slots("start", names)?))?);
        }
        if let Some(names) = &step.renew {
            let left = step.lasts.map_or(Duration::ZERO, |span| span.0);
            found.push(vec![(step.at.0, Act::Renew(self.slots("renew", names)?, left))]);
        }
        if let Some(names) = &step.back_up {
            found.push(self.once("back_up", Act::BackUp(self.slots("back_up", names)?))?);
        }
        if let Some(names) = &step.restore {
            let slots = self.slots("restore", names)?;
            found.push(self.lasting(Act::Restore(slots.clone()), Act::Start(slots)));
        }
        if let Some(names) = &step.crash_loop {
            let slots = self.slots("crash_loop", names)?;
            let end = Act::End(slots.clone(), Ending::Reset);
            found.push(self.alternate(&end, &Act::Start(slots))?);
        }
        if let Some(names) = &step.rolling_restart {
            self.must_not_last("rolling_restart")?;
            found.push(self.rolling(&self.slots("rolling_restart", names)?));
        }
        if let Some(names) = &step.pause {
            let slots = self.slots("pause", names)?;
            found.push(self.lasting(Act::Pause(slots.clone(), true), Act::Pause(slots, false)));
        }
        if let Some(busy) = &step.busy {
            let slots = self.slots("busy.of", &busy.of)?;
            let begin = Act::Busy(slots.clone(), Some(busy.up_to.0));
            found.push(self.lasting(begin, Act::Busy(slots, None)));
        }
        if let Some(names) = &step.drain {
            let slots = self.slots("drain", names)?;
            found.push(self.lasting(Act::Drain(slots.clone(), GRACE), Act::Start(slots)));
        }
        if let Some(names) = &step.half_open {
            let slots = self.slots("half_open", names)?;
            found.push(self.lasting(Act::Mute(slots.clone(), true), Act::Mute(slots, false)));
        }
        if let Some(skew) = &step.skew {
            let slots = self.slots("skew.of", &skew.of)?;
            let right = Act::Skew(slots.clone(), Skew::Ahead(Duration::ZERO));
            let mut acts = self.lasting(Act::Skew(slots.clone(), skew.by.0), right);
            if skew.restart {
                let restart = [Act::End(slots.clone(), Ending::Reset), Act::Start(slots)];
                acts.splice(1..1, restart.map(|act| (step.at.0, act)));
            }
            found.push(acts);
        }
        Ok(())
    }

    fn brokers(&self, found: &mut Vec<Acts>) -> Result<(), Fault> {
        let step = self.step;
        if let Some(names) = &step.broker_down {
            let act = |region, down: bool| Act::Broker(region, !down);
            found.push(self.in_regions("broker_down", names, act)?);
        }
        if let Some(names) = &step.garbage {
            self.must_not_last("garbage")?;
            let regions = self.regions("garbage", names)?.into_iter();
            found.push(regions.map(|region| (step.at.0, Act::Garbage(region))).collect());
        }
        if let Some(names) = &step.slow_consumer {
            let lose = Act::LoseBroker(self.slots("slow_consumer", names)?);
            found.push(self.once("slow_consumer", lose)?);
        }
        if let Some(names) = &step.lame_duck {
            let retire = Act::RetireServer(self.slots("lame_duck", names)?);
            found.push(self.once("lame_duck", retire)?);
        }
        if let Some(deny) = &step.deny {
            let region = self.names.region(&deny.region, "deny.region", self.span)?;
            let act = |denied| Act::Deny(region.clone(), deny.subject.clone(), denied);
            found.push(self.lasting(act(true), act(false)));
        }
        if let Some(names) = &step.join {
            let [a, b] = self.two("join", names)?;
            let a = self.names.region(a, "join", self.span)?;
            let b = self.names.region(b, "join", self.span)?;
            let act = |joined| Act::Join(a.clone(), b.clone(), joined);
            found.push(self.lasting(act(true), act(false)));
        }
        Ok(())
    }

    fn nodes(&self, found: &mut Vec<Acts>) -> Result<(), Fault> {
        let step = self.step;
        if let Some(moves) = &step.moves {
            let (nodes, to) = self.places("move", moves)?;
            let startup = if moves.silent { Startup::Silent } else { Startup::Announced };
            found.push(self.once("move", Act::Move(nodes, to, startup))?);
        }
        if let Some(twin) = &step.twin {
            let (nodes, to) = self.places("twin", twin)?;
            let act = |there| Act::Twin(nodes.clone(), to.clone(), there);
            found.push(self.lasting(act(true), act(false)));
        }
        for (key, names, act) in [
            ("disconnect", &step.disconnect, Act::Disconnect as fn(_, _) -> _),
            ("stop_nodes", &step.stop_nodes, Act::StopNodes),
            ("slow_nodes", &step.slow_nodes, Act::SlowNodes),
            ("without_agent", &step.without_agent, Act::WithoutAgent),
        ] {
            if let Some(names) = names {
                let nodes = self.identities(key, names)?;
                found.push(self.lasting(act(nodes.clone(), true), act(nodes, false)));
            }
        }
        if let Some(names) = &step.stop_services {
            let region = |name: &String| self.names.region(name, "stop_services", self.span);
            let regions = names.iter().map(region).collect::<Result<_, _>>()?;
            found.push(self.once("stop_services", Act::StopServices(regions))?);
        }
        if let Some(split) = &step.split {
            let region = self.names.region(&split.region, "split.region", self.span)?;
            let slots = self.slots("split.gateways", &split.gateways)?;
            let whole = Act::Split(region.clone(), Vec::new(), 0);
            found.push(self.lasting(Act::Split(region, slots, split.nodes), whole));
        }
        if let Some(names) = &step.monitor_down {
            let act = |region, down: bool| Act::Monitor(region, !down);
            found.push(self.in_regions("monitor_down", names, act)?);
        }
        Ok(())
    }

    fn places(&self, key: &str, moves: &MoveSpec) -> Result<(Vec<Identity>, RegionId), Fault> {
        let to = self.names.region(&moves.to, &format!("{key}.to"), self.span)?;
        Ok((self.identities(&format!("{key}.nodes"), &moves.nodes)?, to))
    }

    fn identities(&self, key: &str, names: &[String]) -> Result<Vec<Identity>, Fault> {
        let nodes = names.iter().map(|name| Identity::try_from(name.clone()));
        nodes.collect::<Result<_, _>>().map_err(|error| fault(self.span, format!("{key}: {error}")))
    }

    /// Parses slow clients and false gossip.
    fn outside(&self, found: &mut Vec<Acts>) -> Result<(), Fault> {
        if let Some(names) = &self.step.slow_client {
            found.push(self.in_regions("slow_client", names, Act::Deaf)?);
        }
        if let Some(forge) = &self.step.forge {
            let slots = self.slots("forge.of", &forge.of)?;
            let wrong = |key: &str, why: String| fault(self.span, format!("forge.{key}: {why}"));
            let gateway = forge.gateway.parse();
            let endpoint = forge.endpoint.parse();
            let member = Member {
                gateway: gateway.map_err(|error| wrong("gateway", format!("{error}")))?,
                region: self.names.region(&forge.region, "forge.region", self.span)?,
                incarnation: Incarnation(u64::MAX),
                endpoint: endpoint.map_err(|error| wrong("endpoint", format!("{error}")))?,
                reach: Reach::All,
                state: GatewayState::Active,
                version: String::new(),
            };
            found.push(self.once("forge", Act::Forge(slots, member))?);
        }
        Ok(())
    }

    fn identity(&self, found: &mut Vec<Acts>) -> Result<(), Fault> {
        let step = self.step;
        if let Some(resolve) = &step.resolve {
            let mut names = resolve.to.iter().chain([&resolve.name]);
            let known = |name: &&String| self.names.places.iter().any(|place| place.name == **name);
            if let Some(name) = names.find(|name| !known(name)) {
                return Err(fault(self.span, format!("resolve: there is no host {name:?}")));
            }
            let act = |to| Act::Resolve(resolve.name.clone(), to);
            found.push(self.lasting(act(resolve.to.clone()), act(Vec::new())));
        }
        if let Some(names) = &step.readdress {
            let readdress = Act::Readdress(self.slots("readdress", names)?);
            found.push(self.once("readdress", readdress)?);
        }
        if let Some(names) = &step.expire {
            let slots = self.slots("expire", names)?;
            found.push(self.lasting(Act::Expire(slots.clone(), true), Act::Expire(slots, false)));
        }
        if let Some(names) = &step.exhaust {
            let slots = self.slots("exhaust", names)?;
            found.push(self.lasting(Act::Exhaust(slots.clone(), true), Act::Exhaust(slots, false)));
        }
        Ok(())
    }

    fn policy(&self, found: &mut Vec<Acts>) -> Result<(), Fault> {
        let Some(spec) = &self.step.policy else { return Ok(()) };
        let slots = self.slots("policy.of", &spec.of)?;
        let policy = spec.policy(self.span, self.names)?;
        let default = Act::Policy(slots.clone(), Policy::default());
        found.push(self.lasting(Act::Policy(slots, policy), default));
        Ok(())
    }

    fn regions(&self, key: &str, names: &[String]) -> Result<Vec<RegionId>, Fault> {
        names.iter().map(|name| self.names.region(name, key, self.span)).collect()
    }

    /// Returns a change that starts in each of these regions, and ends if the step has a duration.
    fn in_regions(
        &self,
        key: &str,
        names: &[String],
        act: impl Fn(RegionId, bool) -> Act,
    ) -> Result<Acts, Fault> {
        let regions = self.regions(key, names)?.into_iter();
        let acts =
            regions.flat_map(|region| self.lasting(act(region.clone(), true), act(region, false)));
        Ok(acts.collect())
    }

    fn flow(&self, pairs: Vec<(Slot, Slot)>, flow: Flow) -> Acts {
        self.lasting(Act::Flow(pairs.clone(), flow), Act::Flow(pairs, Flow::Open))
    }

    /// Returns a change that starts, and ends if the step has a duration.
    fn lasting(&self, begin: Act, end: Act) -> Acts {
        let at = self.step.at.0;
        let mut acts = vec![(at, begin)];
        acts.extend(self.step.lasts.map(|span| (at + span.0, end)));
        acts
    }

    /// Returns a change without a duration.
    fn once(&self, key: &str, act: Act) -> Result<Acts, Fault> {
        self.must_not_last(key)?;
        Ok(vec![(self.step.at.0, act)])
    }

    fn must_not_last(&self, key: &str) -> Result<(), Fault> {
        must_not_last(self.step, key, self.span)
    }

    /// Repeats two changes in turn. The second one comes last.
    fn alternate(&self, first: &Act, second: &Act) -> Result<Acts, Fault> {
        let every = self.step.every.map_or(EVERY, |span| span.0.max(Duration::from_millis(1)));
        let lasts = self.step.lasts.map_or(every * 2, |span| span.0);
        limits::check_repetitions(lasts, every, self.span)?;
        let (mut acts, mut at) = (Vec::new(), Duration::ZERO);
        while at < lasts {
            acts.push((self.step.at.0 + at, first.clone()));
            acts.push((self.step.at.0 + at + every / 2, second.clone()));
            at += every;
        }
        Ok(acts)
    }

    fn rolling(&self, slots: &[Slot]) -> Acts {
        let mut at = self.step.at.0;
        let Some(every) = self.step.every.map(|span| span.0) else {
            return vec![(at, Act::Roll(slots.to_vec(), GRACE))];
        };
        let mut acts = Vec::new();
        for slot in slots {
            acts.push((at, Act::Drain(vec![*slot], GRACE)));
            acts.push((at + every / 2, Act::Start(vec![*slot])));
            at += every;
        }
        acts
    }

    fn slots(&self, key: &str, names: &[String]) -> Result<Vec<Slot>, Fault> {
        let mut slots = Vec::new();
        for name in names {
            slots.extend(self.names.slots(name, key, self.span)?);
        }
        Ok(slots)
    }

    fn two<'a>(&self, key: &str, names: &'a [String]) -> Result<[&'a String; 2], Fault> {
        match names {
            [a, b] => Ok([a, b]),
            _ => Err(fault(self.span, format!("{key}: expected two names"))),
        }
    }

    fn one_way(&self, key: &str, names: &[String]) -> Result<Vec<(Slot, Slot)>, Fault> {
        let [from, to] = self.two(key, names)?;
        let from = self.names.slots(from, key, self.span)?;
        let to = self.names.slots(to, key, self.span)?;
        Ok(pairs(&from, &to))
    }

    fn both_ways(&self, key: &str, names: &[String]) -> Result<Vec<(Slot, Slot)>, Fault> {
        let [a, b] = self.two(key, names)?;
        let (a, b) = ([a.clone(), b.clone()], [b.clone(), a.clone()]);
        Ok([self.one_way(key, &a)?, self.one_way(key, &b)?].concat())
    }

    /// Returns the pairs of these hosts with all other hosts, in both directions.
    fn away(&self, key: &str, names: &[String]) -> Result<Vec<(Slot, Slot)>, Fault> {
        let inside = self.slots(key, names)?;
        let all = (0..self.names.places.len()).map(Slot);
        let outside: Vec<Slot> = all.filter(|slot| !inside.contains(slot)).collect();
        Ok([pairs(&inside, &outside), pairs(&outside, &inside)].concat())
    }
}

/// Returns an error if the step has a duration, for a change that cannot have one.
pub(super) fn must_not_last(step: &StepSpec, key: &str, span: &Range<usize>) -> Result<(), Fault> {
    match step.lasts {
        None => Ok(()),
        Some(_) => Err(fault(span, format!("step.for: {key} cannot have a duration"))),
    }
}

/// Returns all pairs of a host from the first list and another host from the second one.
pub(crate) fn pairs(from: &[Slot], to: &[Slot]) -> Vec<(Slot, Slot)> {
    let all = from.iter().flat_map(|slot| to.iter().map(move |other| (*slot, *other)));
    all.filter(|(slot, other)| slot != other).collect()
}
