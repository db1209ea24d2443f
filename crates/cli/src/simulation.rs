//! The results of simulations, as tables, documents and pages. All of them are pure functions of
//! the outcome.

pub mod document;
pub mod export;
mod forecast;
pub mod page;
pub mod routes;
pub mod snapshot;
pub mod swarm;
pub mod tables;

use std::{sync::Arc, time::Duration};

use antiphon_sim::{Outcome, Scenario, StepSpec};

use crate::output::CommandLine;

/// The name of the built-in scenario, in place of a path.
pub(crate) const EXAMPLE: &str = "built-in example";

/// The scenario to simulate.
#[derive(Clone, Debug, PartialEq)]
pub struct Subject {
    /// The path of the scenario file, as the user typed it.
    pub file: String,
    /// The scenario, with the faults that `--what-if` adds.
    pub scenario: Scenario,
    /// The values of `--what-if`, as the user typed them.
    pub what_if: Vec<String>,
}

/// The result of one scenario with one seed.
#[derive(Clone, Debug, PartialEq)]
pub struct Run {
    /// The simulated scenario.
    pub subject: Arc<Subject>,
    /// The real time that the simulation took.
    pub wall: Duration,
    /// The outcome of the simulation.
    pub outcome: Outcome,
}

impl Subject {
    /// Returns the steps that `--what-if` has appended to the scenario.
    fn added_steps(&self) -> impl Iterator<Item = &StepSpec> {
        let added = self.what_if.iter().flat_map(|steps| steps.split(',')).count();
        self.scenario.step.iter().rev().take(added).map(toml::Spanned::get_ref)
    }
}

impl Run {
    /// Returns the command line that repeats the run exactly.
    pub fn again(&self) -> CommandLine {
        let mut line = CommandLine::new("antiphon sim run");
        if self.subject.file != EXAMPLE {
            line = line.value(&self.subject.file);
        }
        let line = line.option("--seed", self.outcome.seed);
        let what_if = self.subject.what_if.iter();
        what_if.fold(line, |line, what_if| line.option("--what-if", what_if))
    }

    /// Returns the name of the scenario file without its folder and extension.
    pub fn name(&self) -> &str {
        let file = self.subject.file.rsplit('/').next().unwrap_or_default();
        file.strip_suffix(".toml").unwrap_or(file)
    }
}
