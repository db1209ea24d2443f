//! The expected results of a scenario, which are checked during the run and at its end.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use antiphon_core::RegionId;
use antiphon_wire::Identity;

use super::traffic::question;
use crate::{
    scenario::{Complete, Expectation, Plan, Span},
    watch::{Invariant, Recipients, SentRequest},
    world::World,
};

/// The checks at certain times of a run. The requests for them are stored by the index of the
/// expected result.
#[derive(Debug)]
pub(super) struct Probes {
    due: Vec<(Duration, usize)>,
    asked: BTreeMap<usize, Vec<u64>>,
}

impl Probes {
    pub(super) fn new(plan: &Plan) -> Self {
        let at = |expectation: &Expectation| match expectation {
            Expectation::Reachable(at, _)
            | Expectation::Named(at, _)
            | Expectation::Unreachable(at, _)
            | Expectation::Ready(at, ..) => Some(*at),
            Expectation::Complete(_)
            | Expectation::Calm(..)
            | Expectation::Events(..)
            | Expectation::Alarm(..)
            | Expectation::Drops(..)
            | Expectation::Strays(..)
            | Expectation::InDoubt(_) => None,
        };
        let all = plan.expect.iter().enumerate();
        let mut due: Vec<_> =
            all.filter_map(|(index, expectation)| Some((at(expectation)?, index))).collect();
        due.sort_unstable();
        Self { due, asked: BTreeMap::new() }
    }

    pub(super) fn next_at(&self) -> Option<Duration> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Sends the requests and makes the checks that are due.
    pub(super) fn ask(&mut self, plan: &Plan, world: &mut World, now: Duration) {
        while self.next_at().is_some_and(|at| at <= now) {
            let (_, index) = self.due.remove(0);
            match plan.expect.get(index) {
                Some(Expectation::Reachable(_, regions) | Expectation::Unreachable(_, regions)) => {
                    let probe = question(Recipients::AllNodes, 4, Duration::from_secs(30));
                    let asked = regions.iter().map(|region| world.ask(region, &probe));
                    let asked = asked.collect();
                    self.asked.insert(index, asked);
                }
                Some(Expectation::Named(_, regions)) => {
                    let asked = by_name(world, regions);
                    self.asked.insert(index, asked);
                }
                Some(Expectation::Ready(at, slots, wanted)) => {
                    for slot in slots {
                        let joined = world.snapshot(*slot).is_some_and(|view| view.joined);
                        if joined != *wanted {
                            let what = format!(
                                "{}: ready is {joined}, expected {wanted}",
                                world.name(*slot)
                            );
                            world.watch_mut().violated(*at, Invariant::Expected, what);
                        }
                    }
                }
                Some(
                    Expectation::Complete(_)
                    | Expectation::Calm(..)
                    | Expectation::Events(..)
                    | Expectation::Alarm(..)
                    | Expectation::Drops(..)
                    | Expectation::Strays(..)
                    | Expectation::InDoubt(_),
                )
                | None => {}
            }
        }
    }
}

/// Reports the expected results that were not seen.
pub(super) fn judge(plan: &Plan, probes: &Probes, world: &mut World) {
    let mut found = Vec::new();
    for (index, expectation) in plan.expect.iter().enumerate() {
        let asked = probes.asked.get(&index).into_iter().flatten();
        let asked: Vec<&SentRequest> =
            asked.filter_map(|number| world.watch().request(*number)).collect();
        match expectation {
            Expectation::Reachable(_, regions) | Expectation::Named(_, regions) => found.extend(
                asked
                    .iter()
                    .flat_map(|request| unanswered(world, request, regions, Invariant::Liveness)),
            ),
            Expectation::Unreachable(_, regions) => {
                found.extend(asked.iter().flat_map(|request| answered(world, request, regions)));
            }
            Expectation::Complete(complete) => found.extend(incomplete(world, complete)),
            Expectation::Calm(since, until, within) => {
                found.extend(wrong_verdicts(world, *since..*until, *within));
                world.watch_mut().note_misled_searches(*since..*until);
            }
            Expectation::Events(since, until) => {
                found.extend(lost_events(plan, world, *since..*until));
            }
            Expectation::Alarm(by, kind) => {
                let raised = world.watch().alarms().iter();
                let mut raised = raised.filter(|(at, _, alarm)| at <= by && alarm.kind() == kind);
                if raised.next().is_none() {
                    found.push((*by, Invariant::Expected, format!("alarm {kind} was not raised")));
                }
            }
            Expectation::Drops(reason, least, most) => {
                let count = world.watch().drops().get(reason).copied().unwrap_or(0);
                if count < *least || count > *most {
                    let what = format!("{count} messages dropped for {reason}");
                    found.push((plan.run_for, Invariant::Expected, what));
                }
            }
            Expectation::InDoubt(most) => {
                let doubt = in_doubt(world);
                if doubt > *most {
                    let what = format!("{doubt} units in doubt, at most {most} expected");
                    found.push((plan.run_for, Invariant::Expected, what));
                }
            }
            Expectation::Strays(since, until, most) => {
                let strays = world.watch().strays(*since, *until);
                if strays > *most {
                    let what =
                        format!("{strays} copies were published in a region without the node");
                    found.push((*until, Invariant::Expected, what));
                }
            }
            Expectation::Ready(..) => {}
        }
    }
    for (at, invariant, what) in found {
        world.watch_mut().violated(at, invariant, what);
    }
}

/// Sends requests from each region: to all nodes, to each node by name, and for each service.
fn by_name(world: &mut World, regions: &[RegionId]) -> Vec<u64> {
    let patience = Duration::from_secs(30);
    let watch = world.watch();
    let nodes: Vec<Identity> = watch.nodes_in(regions).cloned().collect();
    let services = watch.services().into_iter().map(Recipients::Service);
    let mut whom = vec![Recipients::AllNodes, Recipients::Nodes(nodes)];
    whom.extend(services);
    let asked = regions.iter().flat_map(|region| whom.iter().map(move |whom| (region, whom)));
    asked.map(|(region, whom)| world.ask(region, &question(whom.clone(), 4, patience))).collect()
}

type Found = (Duration, Invariant, String);

fn unanswered(
    world: &World,
    asked: &SentRequest,
    regions: &[RegionId],
    invariant: Invariant,
) -> Vec<Found> {
    let mut found = Vec::new();
    for region in regions {
        let missing = world.watch().missing_required(asked, region);
        if let Some(node) = missing.first() {
            let (from, count) = (&asked.region, missing.len());
            let what = format!("{count} nodes in {region} did not answer {from}, such as {node}");
            found.push((asked.at, invariant, what));
        }
    }
    found
}

fn answered(world: &World, asked: &SentRequest, regions: &[RegionId]) -> Vec<Found> {
    let others = regions.iter().filter(|region| **region != asked.region);
    let reached = others.filter(|region| {
        let nodes = world.watch().nodes_of(region);
        world.watch().missing_of(asked, region).len() < nodes
    });
    reached
        .map(|region| {
            let what = format!("{region} answered {}, but must not", asked.region);
            (asked.at, Invariant::Expected, what)
        })
        .collect()
}

fn incomplete(world: &World, complete: &Complete) -> Vec<Found> {
    let Complete { since, until, from, of, within } = complete;
    let meant = |asked: &&SentRequest| {
        (*since..*until).contains(&asked.at)
            && from.as_ref().is_none_or(|region| *region == asked.region)
    };
    let mut found = Vec::new();
    let mut meant = world.watch().requests().iter().filter(meant).peekable();
    if meant.peek().is_none() {
        let who = from.as_ref().map_or_else(String::new, |region| format!(" in {region}"));
        let what =
            format!("no client{who} sent a request from {} to {}", Span(*since), Span(*until));
        found.push((*since, Invariant::Expected, what));
    }
    for asked in meant {
        let all: Vec<RegionId>;
        let of = if of.is_empty() {
            all = world.watch().regions().to_vec();
            &all
        } else {
            of
        };
        found.extend(unanswered(world, asked, of, Invariant::Expected));
        if within.is_some_and(|within| asked.took > within) {
            let what = format!("the last answer arrived after {} ms", asked.took.as_millis());
            found.push((asked.at, Invariant::Expected, what));
        }
    }
    found
}

/// Returns the wrong or late verdicts of the searches that began in a calm period.
fn wrong_verdicts(world: &World, period: Range<Duration>, within: Option<Duration>) -> Vec<Found> {
    let searches = world.watch().searches().iter();
    let mut meant = searches.filter(|search| period.contains(&search.period.start)).peekable();
    if meant.peek().is_none() {
        let what =
            format!("no client searched from {} to {}", Span(period.start), Span(period.end));
        return vec![(period.start, Invariant::Expected, what)];
    }
    let wrong = meant.filter_map(|search| {
        let what = world.wrong_in_calm(search).or_else(|| search.lateness(within?))?;
        Some((search.period.end, what))
    });
    wrong.map(|(at, what)| (at, Invariant::Verdict, what)).collect()
}

/// Returns the events of a period that did not arrive in a region that wants them.
fn lost_events(plan: &Plan, world: &World, period: Range<Duration>) -> Vec<Found> {
    let mut found = Vec::new();
    let mut expected = 0;
    for event in world.watch().events().iter().filter(|event| period.contains(&event.at)) {
        for region in plan.wanting_events_of(&event.region) {
            expected += 1;
            if !event.arrived.contains_key(region) {
                let what = format!("an event of {} did not arrive in {region}", event.region);
                found.push((event.at, Invariant::Expected, what));
            }
        }
    }
    if expected == 0 {
        let (since, until) = (Span(period.start), Span(period.end));
        let what = format!("no region wants an event from {since} to {until}");
        found.push((period.start, Invariant::Expected, what));
    }
    found
}

/// Returns the number of units that running gateways have in doubt.
pub(super) fn in_doubt(world: &World) -> u64 {
    let views = world.slots().filter_map(|slot| world.snapshot(slot));
    views.flat_map(|view| view.tallies).map(|entry| entry.tally.in_doubt).sum()
}
