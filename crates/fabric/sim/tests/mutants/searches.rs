//! Gateways with planted defects that let a partial search end with exit code 0.

use std::time::Duration;

use antiphon_core::{Action, Config, Event, Gateway, Now, Snapshot};
use antiphon_sim::{Machine, Make, Plan, Scenario, gateway, run, swarm};
use antiphon_wire::reach::{ConfirmedServers, Count, Nodes, Scope, Tally};

/// The number of seeds within which each defect must be detected.
const SEEDS: u64 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defect {
    /// A region that the configuration names is expected only once it has been seen.
    ExpectsOnlyWhatItSaw,
    /// A receipt is enough, although answers may still be on the line.
    CountsNoAnswers,
    /// A silent region passes for one without the wanted agent.
    IgnoresAgents,
    /// A list with absent nodes passes for an empty one.
    ForgetsAbsentNodes,
    /// Subscribers that differ from the list are ignored, although the list lags.
    TrustsTheList,
    /// No server is ever confirmed.
    NeverEndsEarly,
}

#[derive(Debug)]
struct Mutant {
    defect: Defect,
    machine: Gateway,
    /// The servers as the list had them at the last check that confirmed them, for each scope.
    listed: Vec<(Scope, ConfirmedServers)>,
    /// The scope of the latest check of attendance.
    checked: Option<Scope>,
}

impl Mutant {
    fn make(defect: Defect, mut config: Config, seed: u64, now: Now) -> Box<dyn Machine> {
        if defect == Defect::ExpectsOnlyWhatItSaw {
            config.named_regions.clear();
        }
        Box::new(Self {
            defect,
            machine: Gateway::new(config, seed, now),
            listed: Vec::new(),
            checked: None,
        })
    }
}

impl Machine for Mutant {
    fn handle(&mut self, mut event: Event, now: Now) -> Vec<Action> {
        match (self.defect, &mut event) {
            (Defect::NeverEndsEarly, Event::AttendanceChecked { servers, .. }) => *servers = None,
            (Defect::TrustsTheList, Event::AttendanceChecked { servers, .. }) => {
                let scope = self.checked.clone().unwrap();
                self.listed.extend(servers.take().map(|confirmed| (scope.clone(), confirmed)));
                *servers =
                    self.listed.iter().rfind(|(of, _)| *of == scope).map(|(_, last)| last.clone());
            }
            _ => {}
        }
        let mut actions = self.machine.handle(event, now);
        for action in &actions {
            if let Action::CheckAttendance { scope, .. } = action {
                self.checked = Some(scope.clone());
            }
        }
        if let Some(Action::AnswerClient { answer, .. }) = actions.last_mut() {
            for report in answer.regions.values_mut() {
                match (self.defect, &mut report.count) {
                    (Defect::CountsNoAnswers, Some(Count::Taken(shares))) => shares.clear(),
                    (Defect::IgnoresAgents, _) => {
                        report.has_agent = false;
                        report.nodes = Nodes::Unknown;
                        report.tallies.clear();
                    }
                    (Defect::ForgetsAbsentNodes, _) => {
                        let tallies = report.tallies.values_mut();
                        tallies
                            .filter(|tally| tally.absent > 0)
                            .for_each(|tally| *tally = Tally::default());
                    }
                    _ => {}
                }
            }
        }
        actions
    }

    fn next_deadline(&self) -> Option<Duration> {
        self.machine.next_deadline()
    }

    fn snapshot(&self, now: Now) -> Snapshot {
        self.machine.snapshot(now)
    }

    fn gateway(&self) -> Option<&Gateway> {
        Some(&self.machine)
    }
}

/// Returns the wrong verdicts in the world of a seed.
fn wrong_verdicts(seed: u64, make: Make) -> Vec<String> {
    let scenario = swarm::scenario_with_searches(seed, &swarm::Shape::default());
    let violations = run(&scenario.plan("searches", "").unwrap(), seed, make).violations;
    let wrong = violations.into_iter().filter(|violation| violation.invariant == "verdict");
    wrong.map(|violation| violation.what).collect()
}

#[track_caller]
fn assert_is_caught(symptom: &str, make: Make) {
    let shown = |seed| wrong_verdicts(seed, make).into_iter().find(|what| what.contains(symptom));
    let (seed, what) = (1..=SEEDS).find_map(|seed| Some((seed, shown(seed)?))).expect(symptom);
    println!("seed {seed}: {what}");
    assert_eq!(wrong_verdicts(seed, gateway), [""; 0], "seed {seed} without the defect");
}

#[test]
fn named_region_that_is_not_expected_is_caught() {
    assert_is_caught("was not asked", |config, seed, now| {
        Mutant::make(Defect::ExpectsOnlyWhatItSaw, config, seed, now)
    });
}

#[test]
fn answers_that_are_not_counted_are_caught() {
    assert_is_caught("has answered", |config, seed, now| {
        Mutant::make(Defect::CountsNoAnswers, config, seed, now)
    });
}

#[test]
fn silent_region_that_passes_for_an_agent_is_caught() {
    assert_is_caught("refuses it", |config, seed, now| {
        Mutant::make(Defect::IgnoresAgents, config, seed, now)
    });
}

#[test]
fn absent_node_that_a_strict_search_overlooks_is_caught() {
    assert_is_caught("without the known node", |config, seed, now| {
        Mutant::make(Defect::ForgetsAbsentNodes, config, seed, now)
    });
}

#[test]
fn early_end_that_trusts_the_list_is_caught() {
    assert_is_caught("ends early without", |config, seed, now| {
        Mutant::make(Defect::TrustsTheList, config, seed, now)
    });
}

#[test]
fn search_that_never_ends_early_is_caught() {
    let plan = early_ends();

    let outcome =
        run(&plan, 1, |config, seed, now| Mutant::make(Defect::NeverEndsEarly, config, seed, now));

    assert!(outcome.violations.iter().any(|violation| violation.what.contains("ends only after")));
    assert_eq!(run(&plan, 1, gateway).violations, []);
}

#[test]
fn scenario_of_early_ends_catches_trust_in_the_list() {
    let outcome = run(&early_ends(), 1, |config, seed, now| {
        Mutant::make(Defect::TrustsTheList, config, seed, now)
    });

    assert!(
        outcome.violations.iter().any(|violation| violation.what.contains("ends early without"))
    );
}

fn early_ends() -> Plan {
    let text = include_str!("../../../../../simulations/searches-end-early.toml");
    Scenario::parse("early ends", text).unwrap().plan("early ends", text).unwrap()
}
