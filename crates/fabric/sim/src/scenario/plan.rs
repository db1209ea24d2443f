//! A checked scenario, ready to run.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use antiphon_core::{Config, DropReason, RegionId};
use antiphon_reach::Thoroughness;
use antiphon_wire::{Agent, Collective, EventKind};
use toml::Spanned;

use super::{
    Between, ExpectSpec, LinkSpec, Scenario, Span, TrafficSpec,
    error::Fault,
    limits,
    steps::{self, Acts, pairs},
    time::End,
    topology::{Topology, fault},
};
use crate::{
    watch::{Invariant, SearchFilter},
    world::{NodeResponses, Slot},
};

/// The default start time of client traffic. The gateways have found each other by then.
const TRAFFIC_START: Duration = Duration::from_secs(15);
/// The default time between the end of client traffic and the end of the run.
const TRAFFIC_END: Duration = Duration::from_secs(5);
/// The default time for the simulation to come to rest: the 60 s of the last requests, and some
/// time to mark units as in doubt.
const SETTLE: Duration = Duration::from_secs(75);

/// The treatment of pings on healthy links.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pings {
    /// Each ping and each answer is an event.
    #[default]
    Events,
    /// Pings and answers cause no events. A machine handles them just before its next event. The
    /// trace does not contain them, but everything else is the same.
    Folded,
}

/// A scenario that is ready to run.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// The description of the scenario.
    pub about: String,
    /// The seeds. The plan runs once with each of them.
    pub seeds: Vec<u64>,
    /// The duration of client traffic and faults.
    pub run_for: Duration,
    /// The time for the simulation to come to rest after that.
    pub settle: Duration,
    /// The treatment of pings on healthy links.
    pub(crate) pings: Pings,
    /// See [`Scenario::broker_ping`].
    pub(crate) broker_ping: Option<Duration>,
    pub(crate) topology: Topology,
    pub(crate) regions: Vec<(RegionId, usize, NodeResponses)>,
    /// The one-way delays between gateways and brokers, for regions that define them.
    pub(crate) brokers: Vec<(RegionId, Between)>,
    /// The services of each region's nodes.
    pub(crate) services: Vec<(RegionId, BTreeSet<Agent>)>,
    /// The regions with their own CA, each with the regions for whose callers it vouches.
    pub(crate) own_cas: Vec<(RegionId, BTreeSet<RegionId>)>,
    /// The regions whose gateways cannot read subscription lists.
    pub(crate) blind: Vec<RegionId>,
    /// The regions whose gateways each read only their own server.
    pub(crate) own_monitors: Vec<RegionId>,
    /// True if filters match many names by chance.
    pub(crate) has_small_filters: bool,
    pub(crate) links: Vec<(Vec<(Slot, Slot)>, LinkSpec)>,
    pub(crate) traffic: Vec<Traffic>,
    pub(crate) acts: Acts,
    /// The times at which faults end.
    pub(crate) repairs: BTreeSet<Duration>,
    pub(crate) expect: Vec<Expectation>,
}

/// A series of requests from the clients of one region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Traffic {
    pub(crate) from: RegionId,
    pub(crate) to: Option<RegionId>,
    pub(crate) federated: bool,
    pub(crate) list: bool,
    pub(crate) service: Option<Agent>,
    pub(crate) events: bool,
    pub(crate) search: Option<SearchFilter>,
    pub(crate) thoroughness: Thoroughness,
    pub(crate) collective: Option<Collective>,
    pub(crate) every: Duration,
    pub(crate) count: u32,
    pub(crate) start: Duration,
    pub(crate) until: Duration,
    pub(crate) bytes: usize,
    pub(crate) answer_bytes: Option<usize>,
    pub(crate) ttl: Duration,
    pub(crate) ca: RegionId,
}

/// An expected result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Expectation {
    /// All nodes of these regions answer a request from each of the regions, which is sent at this
    /// time.
    Reachable(Duration, Vec<RegionId>),
    /// The same, including requests to each node by name and for each service.
    Named(Duration, Vec<RegionId>),
    /// No node answers a request from another one of these regions, which is sent at this time.
    Unreachable(Duration, Vec<RegionId>),
    /// Requests in a period are answered by all nodes.
    Complete(Complete),
    /// Searches in a period name only the regions that refuse them. They may have a time limit.
    Calm(Duration, Duration, Option<Duration>),
    /// Events in a period arrive in every region that wants them.
    Events(Duration, Duration),
    /// An alarm of this kind is raised by this time.
    Alarm(Duration, String),
    /// These gateways are in their queue groups at this time, or are not.
    Ready(Duration, Vec<Slot>, bool),
    /// The number of messages dropped for this reason is in this range.
    Drops(DropReason, u64, u64),
    /// At most this many units are in doubt at the end.
    InDoubt(u64),
    /// At most this many copies of requests to single nodes, sent in this period, are published in
    /// a region without the node.
    Strays(Duration, Duration, u64),
}

/// The requests that must be answered, by which regions, and how fast.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Complete {
    pub(crate) since: Duration,
    pub(crate) until: Duration,
    pub(crate) from: Option<RegionId>,
    pub(crate) of: Vec<RegionId>,
    pub(crate) within: Option<Duration>,
}

impl Plan {
    pub(crate) fn new(scenario: &Scenario) -> Result<Self, Fault> {
        limits::check_regions(scenario)?;
        let topology = Topology::new(scenario)?;
        let end = End(scenario.run_for);
        let mut links = Vec::new();
        for link in &scenario.links {
            links.push((link_pairs(link, &topology)?, link.get_ref().clone()));
        }
        let (mut acts, mut repairs) = (Vec::new(), BTreeSet::new());
        for step in &scenario.step {
            let changes = steps::acts(step.get_ref(), &step.span(), &topology)?;
            scenario.check_nodes(step)?;
            repairs.extend(steps::repair(step.get_ref(), &changes));
            acts.extend(changes);
            in_time("step.at", step.get_ref().at, end, &step.span())?;
        }
        acts.sort_by_key(|(at, _)| *at);
        let mut expect = Vec::new();
        for spec in &scenario.expect {
            expect.extend(expectation(spec, &topology, end)?);
        }
        Ok(Self {
            about: scenario.about.clone(),
            seeds: scenario.seeds.clone(),
            run_for: scenario.run_for.0,
            settle: scenario.settle.map_or(SETTLE, |span| span.0),
            pings: Pings::Events,
            broker_ping: scenario.broker_ping.map(|span| span.0),
            regions: regions(scenario, &topology),
            brokers: brokers(scenario, &topology),
            services: services(scenario, &topology)?,
            own_cas: own_cas(scenario, &topology),
            own_monitors: own_monitors(scenario, &topology),
            blind: blind(scenario, &topology),
            has_small_filters: scenario.gateway.small_filters,
            traffic: traffic(scenario, &topology)?,
            topology,
            links,
            acts,
            repairs,
            expect,
        })
    }

    /// Returns the same plan with another treatment of pings.
    pub fn with_pings(&self, pings: Pings) -> Self {
        Self { pings, ..self.clone() }
    }

    /// Returns the regions, with their number of nodes.
    pub fn regions(&self) -> impl Iterator<Item = (&RegionId, usize)> {
        self.regions.iter().map(|(region, nodes, _)| (region, *nodes))
    }

    /// Returns the regions that want lifecycle events of another region and get them.
    pub(crate) fn wanting_events_of(&self, from: &RegionId) -> BTreeSet<&RegionId> {
        let configs = || self.topology.places.iter().map(|place| &place.config);
        let kind = EventKind::Lifecycle;
        let sends = |config: &Config| config.region == *from && config.events.send.contains(&kind);
        let wants = |config: &&Config| {
            config.region != *from
                && config.events.receive.includes(kind, from)
                && !self.topology.spokes.separates(from, &config.region)
        };
        if !configs().any(sends) {
            return BTreeSet::new();
        }
        configs().filter(wants).map(|config| &config.region).collect()
    }

    /// Returns the host name and the region of each gateway, in the order of slots.
    pub fn places(&self) -> impl Iterator<Item = (&str, &RegionId)> {
        self.topology.places.iter().map(|place| (place.name.as_str(), &place.config.region))
    }
}

/// Returns an error if a time is not before the end of the run.
fn in_time(key: &str, at: Span, end: End, span: &Range<usize>) -> Result<(), Fault> {
    end.must_follow(at).map_err(|why| fault(span, format!("{key}: {why}")))
}

fn regions(scenario: &Scenario, names: &Topology) -> Vec<(RegionId, usize, NodeResponses)> {
    let usual = Between { min: Duration::from_millis(1), max: Duration::from_millis(5) };
    let read = |(name, spec): (&String, &Spanned<super::RegionSpec>)| {
        let spec = spec.get_ref();
        let answer = spec.answer.unwrap_or(usual);
        let within = (answer.min, answer.max);
        let responses = NodeResponses { within, bytes: spec.answer_bytes.unwrap_or(4) };
        Some((names.regions.get(name)?.clone(), scenario.nodes_in(name), responses))
    };
    scenario.regions.iter().filter_map(read).collect()
}

fn brokers(scenario: &Scenario, names: &Topology) -> Vec<(RegionId, Between)> {
    let regions = scenario.regions.iter();
    let delays = regions.filter_map(|(name, spec)| {
        Some((names.regions.get(name)?.clone(), spec.get_ref().broker?))
    });
    delays.collect()
}

fn services(
    scenario: &Scenario,
    names: &Topology,
) -> Result<Vec<(RegionId, BTreeSet<Agent>)>, Fault> {
    let mut found = Vec::new();
    for (name, spec) in &scenario.regions {
        let agents = spec.get_ref().services.iter().map(|service| agent(service, &spec.span()));
        let agents: BTreeSet<Agent> = agents.collect::<Result<_, _>>()?;
        if let Some(region) = names.regions.get(name).filter(|_| !agents.is_empty()) {
            found.push((region.clone(), agents));
        }
    }
    Ok(found)
}

fn own_cas(scenario: &Scenario, names: &Topology) -> Vec<(RegionId, BTreeSet<RegionId>)> {
    let own = scenario.regions.iter().filter_map(|(name, spec)| {
        let region = names.regions.get(name).filter(|_| spec.get_ref().vouches.is_some())?;
        let gateway = names.places.iter().find(|place| place.config.region == *region);
        Some((
            region.clone(),
            gateway.map(|place| place.config.vouch_for.clone()).unwrap_or_default(),
        ))
    });
    own.collect()
}

fn own_monitors(scenario: &Scenario, names: &Topology) -> Vec<RegionId> {
    let regions =
        scenario.regions.iter().filter(|(_, spec)| spec.get_ref().own_monitors == Some(true));
    regions.filter_map(|(name, _)| names.regions.get(name).cloned()).collect()
}

fn blind(scenario: &Scenario, names: &Topology) -> Vec<RegionId> {
    let cannot =
        |spec: &super::RegionSpec| scenario.gateway.poll.is_none() || spec.monitored == Some(false);
    let blind = scenario.regions.iter().filter(|(_, spec)| cannot(spec.get_ref()));
    blind.filter_map(|(name, _)| names.regions.get(name).cloned()).collect()
}

fn agent(name: &str, span: &Range<usize>) -> Result<Agent, Fault> {
    Agent::try_from(name).map_err(|error| fault(span, format!("service: {error}")))
}

fn link_pairs(link: &Spanned<LinkSpec>, names: &Topology) -> Result<Vec<(Slot, Slot)>, Fault> {
    let span = link.span();
    let [a, b] = link.get_ref().between.as_slice() else {
        return Err(fault(&span, "links.between: expected two names".to_owned()));
    };
    let a = names.slots(a, "links.between", &span)?;
    let b = names.slots(b, "links.between", &span)?;
    Ok([pairs(&a, &b), pairs(&b, &a)].concat())
}

fn traffic(scenario: &Scenario, names: &Topology) -> Result<Vec<Traffic>, Fault> {
    let end = scenario.run_for.0.saturating_sub(TRAFFIC_END);
    let Some(specs) = &scenario.traffic else {
        let usual = |region: &RegionId| Traffic {
            from: region.clone(),
            to: None,
            federated: false,
            list: false,
            service: None,
            events: false,
            search: None,
            thoroughness: Thoroughness::Names,
            collective: None,
            every: Duration::from_secs(2),
            count: 1,
            start: TRAFFIC_START,
            until: end,
            bytes: 4,
            answer_bytes: None,
            ttl: Duration::from_secs(60),
            ca: region.clone(),
        };
        return Ok(names.regions.values().map(usual).collect());
    };
    specs.iter().map(|spec| one_traffic(spec, end, names)).collect()
}

fn one_traffic(
    spec: &Spanned<TrafficSpec>,
    end: Duration,
    names: &Topology,
) -> Result<Traffic, Fault> {
    let (span, spec) = (spec.span(), spec.get_ref());
    if spec.every.0.is_zero() {
        return Err(fault(&span, "traffic.every: must not be 0".to_owned()));
    }
    let to = spec.to.as_ref().map(|to| names.region(to, "traffic.to", &span)).transpose()?;
    if spec.federated && to.is_none() {
        return Err(fault(&span, "traffic.federated: `to` is missing".to_owned()));
    }
    if spec.list && (to.is_none() || spec.federated) {
        return Err(fault(&span, "traffic.list: needs `to`, but not `federated`".into()));
    }
    if spec.service.is_some() && (to.is_some() || spec.federated || spec.list) {
        return Err(fault(
            &span,
            "traffic.service: cannot be used with `to`, `federated` or `list`".into(),
        ));
    }
    if spec.events && (to.is_some() || spec.service.is_some()) {
        return Err(fault(&span, "traffic.events: cannot be used with `to` or `service`".into()));
    }
    let is_plain = to.is_none() && spec.service.is_none() && spec.ca.is_none() && !spec.events;
    if spec.search.is_some() && !is_plain {
        let what = "traffic.search: cannot be used with `to`, `service`, `ca` or `events`";
        return Err(fault(&span, what.into()));
    }
    if spec.strict && spec.search.is_none() {
        let what = "traffic.strict: needs `search`";
        return Err(fault(&span, what.into()));
    }
    let from = names.region(&spec.from, "traffic.from", &span)?;
    let ca = spec.ca.as_ref().map(|ca| names.region(ca, "traffic.ca", &span)).transpose()?;
    let start = spec.start.map_or(TRAFFIC_START, |span| span.0);
    let until = spec.until.map_or(end, |span| span.0);
    let period = until.min(end + TRAFFIC_END).saturating_sub(start);
    limits::check_requests(spec.count.unwrap_or(1), period, spec.every.0, &span)?;
    limits::check_message("traffic.bytes", spec.bytes, &span)?;
    limits::check_message("traffic.answer_bytes", spec.answer_bytes, &span)?;
    Ok(Traffic {
        ca: ca.unwrap_or_else(|| from.clone()),
        from,
        to,
        federated: spec.federated,
        list: spec.list,
        service: spec.service.as_ref().map(|service| agent(service, &span)).transpose()?,
        events: spec.events,
        search: spec.search,
        thoroughness: if spec.strict { Thoroughness::Strict } else { Thoroughness::Names },
        collective: spec.collective.clone(),
        every: spec.every.0,
        count: spec.count.unwrap_or(1),
        start,
        until,
        bytes: spec.bytes.unwrap_or(if spec.events { 2 } else { 4 }),
        answer_bytes: spec.answer_bytes,
        ttl: spec.ttl.map_or(Duration::from_secs(60), |span| span.0),
    })
}

/// Parses an expected result. Returns `None` for the name of an invariant, which is only
/// information for readers.
fn expectation(
    spec: &Spanned<ExpectSpec>,
    names: &Topology,
    end: End,
) -> Result<Option<Expectation>, Fault> {
    let (span, spec) = (spec.span(), spec.get_ref());
    let reader = Reader { spec, span: &span, names, end };
    let reachable = if spec.by_name { Expectation::Named } else { Expectation::Reachable };
    let all = [
        reader.always()?,
        reader.reach("reachable", spec.reachable.as_ref(), reachable)?,
        reader.reach("unreachable", spec.unreachable.as_ref(), Expectation::Unreachable)?,
        reader.complete()?,
        reader.calm()?,
        reader.events()?,
        reader.alarm()?,
        reader.ready("ready", spec.ready.as_ref(), true)?,
        reader.ready("unready", spec.unready.as_ref(), false)?,
        reader.drops()?,
        reader.strays()?,
        spec.in_doubt.map(|_| Some(Expectation::InDoubt(spec.at_most.unwrap_or(0)))),
    ];
    let mut found = all.into_iter().flatten();
    match (found.next(), found.next()) {
        (Some(expected), None) => Ok(expected),
        (None, _) => Err(fault(&span, "expect: no result; add one such as reachable".to_owned())),
        (Some(_), Some(_)) => {
            Err(fault(&span, "expect: several results; write separate entries".to_owned()))
        }
    }
}

/// The result of parsing one key. The outer `Option` is `None` if the key is missing, and the inner
/// one if there is nothing to check.
type Read = Result<Option<Option<Expectation>>, Fault>;

struct Reader<'a> {
    spec: &'a ExpectSpec,
    span: &'a Range<usize>,
    names: &'a Topology,
    end: End,
}

impl Reader<'_> {
    fn always(&self) -> Read {
        let Some(name) = &self.spec.always else { return Ok(None) };
        if Invariant::ALL.iter().any(|invariant| invariant.label() == name) {
            return Ok(Some(None));
        }
        Err(fault(self.span, format!("expect.always: unknown invariant {name:?}")))
    }

    fn reach(
        &self,
        key: &str,
        names: Option<&Vec<String>>,
        make: fn(Duration, Vec<RegionId>) -> Expectation,
    ) -> Read {
        let Some(names) = names else { return Ok(None) };
        let regions = names.iter().map(|name| self.names.region(name, key, self.span));
        Ok(Some(Some(make(self.looked_at(key)?, regions.collect::<Result<_, _>>()?))))
    }

    fn complete(&self) -> Read {
        let Some([since, until]) = self.spec.complete else { return Ok(None) };
        in_time("expect.complete", since, self.end, self.span)?;
        let region = |name: &String| self.names.region(name, "expect", self.span);
        let of = self.spec.of.iter().flatten().map(region).collect::<Result<_, _>>()?;
        let from = self.spec.from.as_ref().map(region).transpose()?;
        let within = self.spec.within.map(|span| span.0);
        let complete = Complete { since: since.0, until: until.0, from, of, within };
        Ok(Some(Some(Expectation::Complete(complete))))
    }

    fn calm(&self) -> Read {
        let Some([since, until]) = self.spec.calm else { return Ok(None) };
        in_time("expect.calm", since, self.end, self.span)?;
        Ok(Some(Some(Expectation::Calm(since.0, until.0, self.spec.within.map(|span| span.0)))))
    }

    fn events(&self) -> Read {
        let Some([since, until]) = self.spec.events else { return Ok(None) };
        in_time("expect.events", since, self.end, self.span)?;
        Ok(Some(Some(Expectation::Events(since.0, until.0))))
    }

    fn alarm(&self) -> Read {
        let Some(kind) = &self.spec.alarm else { return Ok(None) };
        Ok(Some(Some(Expectation::Alarm(self.by("alarm")?, kind.clone()))))
    }

    fn ready(&self, key: &str, names: Option<&Vec<String>>, ready: bool) -> Read {
        let Some(names) = names else { return Ok(None) };
        let mut slots = Vec::new();
        for name in names {
            slots.extend(self.names.slots(name, key, self.span)?);
        }
        Ok(Some(Some(Expectation::Ready(self.looked_at(key)?, slots, ready))))
    }

    fn drops(&self) -> Read {
        let Some(label) = &self.spec.drops else { return Ok(None) };
        let reason = DropReason::from_label(label).ok_or_else(|| {
            fault(self.span, format!("expect.drops: unknown drop reason {label:?}"))
        })?;
        let least = self.spec.at_least.unwrap_or(0);
        let most = self.spec.at_most.unwrap_or(u64::MAX);
        Ok(Some(Some(Expectation::Drops(reason, least, most))))
    }

    fn strays(&self) -> Read {
        let Some([since, until]) = self.spec.strays else { return Ok(None) };
        in_time("expect.strays", since, self.end, self.span)?;
        let most = self.spec.at_most.unwrap_or(0);
        Ok(Some(Some(Expectation::Strays(since.0, until.0, most))))
    }

    /// Returns the time of a check that happens once.
    fn looked_at(&self, key: &str) -> Result<Duration, Fault> {
        let by = self.by(key)?;
        in_time("expect.by", Span(by), self.end, self.span)?;
        Ok(by)
    }

    fn by(&self, key: &str) -> Result<Duration, Fault> {
        let by = self.spec.by.map(|span| span.0);
        by.ok_or_else(|| fault(self.span, format!("expect.{key}: `by` is missing")))
    }
}
