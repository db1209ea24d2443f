//! The state of a job in documents and messages.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::path::Path;

use antiphon_output::human;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::progress::Progress;
use super::scope::{Gap, Scope};
use super::state::{NodeCounts, State};
use crate::text::some_nodes;

/// The maximum number of open regions to name, because a hub may have a thousand sites.
const OPEN_NAMED: usize = 20;
/// The maximum number of regions with done nodes to name. Beyond it, a line has their number.
const DONE_NAMED: usize = 10;

/// The state of a stored job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobSummary {
    /// The name, for --job and antiphon jobs.
    pub name: String,
    /// The stored file, for --except.
    pub file: String,
    /// True if each node has acted or is left out, no region is left to search, and a playbook has no check, final step
    /// or interrupted run left.
    pub finished: bool,
    /// The number of nodes in each state.
    pub counts: NodeCounts,
    /// The number of further nodes, which have passed all steps that they got from a playbook that ended
    /// early. They keep the job open.
    #[schemars(extend("$comment" = "since 0.7.0"))]
    pub passed: usize,
    /// The number of the failed nodes that have not failed themselves: a playbook has only undone their
    /// steps.
    #[schemars(extend("$comment" = "since 0.8.0"))]
    pub undone: usize,
    /// The number of nodes, in any state, on which a playbook could not undo a step. They keep the job
    /// open unless they are left out.
    #[schemars(extend("$comment" = "since 0.8.0"))]
    pub not_undone: usize,
    /// The number of the missed nodes that were absent during a search with a filter, and may not match.
    #[schemars(extend("$comment" = "since 0.7.0"))]
    pub may_not_match: usize,
    /// The regions that are still to be searched; null if all are.
    pub regions: Option<Vec<OpenRegion>>,
    /// The regions that the job has reached.
    #[schemars(extend("$comment" = "since 0.7.0"))]
    pub covered_regions: Vec<String>,
    /// The regions that a person has dismissed.
    #[schemars(extend("$comment" = "since 0.7.0"))]
    pub dismissed_regions: Vec<String>,
    /// True if no gateway has answered the job's search, so that it may have overlooked regions.
    #[schemars(extend("$comment" = "since 0.7.0"))]
    pub without_gateway: bool,
    /// The run of a playbook whose failure keeps the job from asking nodes; null if the job is not held.
    #[schemars(extend("$comment" = "since 0.7.0"))]
    pub held_by: Option<String>,
    /// The regions that a playbook has changed, and whose check has not passed yet. Left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.12.0"))]
    pub owed_checks: Vec<String>,
    /// The steps of a playbook that follow the nodes' last step, and have never begun. Left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.12.0"))]
    pub owed_steps: Vec<String>,
    /// The number of the missed nodes that an interrupted run of a playbook has reserved, and has not changed. Left
    /// out if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "usize", extend("$comment" = "since 0.12.0"))]
    pub untouched: Option<NonZeroUsize>,
    #[serde(skip)]
    breakdown: Breakdown,
}

/// The facts that only the texts for people need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Breakdown {
    /// The number of the done nodes that have a step left to undo.
    done_but_not_undone: usize,
    /// The number of the failed nodes on which Puppet is disabled.
    disabled: usize,
    /// The regions that have done nodes. Empty if the region of one of these nodes is not known.
    done_regions: Vec<String>,
    /// The regions that are still to be searched, each with the reason.
    open_regions: Vec<String>,
    /// True if a program or a webhook is left to undo.
    has_local_undo: bool,
}

/// A region that is still to be searched.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OpenRegion {
    /// The name.
    pub region: String,
    /// The least number of missed nodes that it has not named; null if no search has reached it.
    pub unnamed: Option<u64>,
    /// True if the gateways no longer expect it, so that waiting does not help. Left out otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("$comment" = "since 0.7.0"))]
    pub unexpected: bool,
}

impl JobSummary {
    pub(crate) fn new(file: &Path, progress: &Progress) -> Self {
        let open = match &progress.scope {
            Scope::Everywhere => None,
            Scope::Regions(open) => Some(open),
        };
        let regions = open
            .map(|open| open.iter().map(|(region, gap)| OpenRegion::new(region, *gap)).collect());
        let finished = progress.is_finished();
        let done_regions: Option<BTreeSet<_>> =
            progress.in_state(State::Done).map(|node| progress.regions.of(node)).collect();
        let breakdown = Breakdown {
            done_but_not_undone: progress.done_but_not_undone(),
            disabled: progress.disabled_nodes().count(),
            done_regions: done_regions.into_iter().flatten().map(str::to_owned).collect(),
            open_regions: open.into_iter().flatten().map(|(it, gap)| describe(it, *gap)).collect(),
            has_local_undo: progress.undos.open.iter().any(|run| run.on_this_host),
        };
        Self {
            breakdown,
            name: name_in(file),
            file: file.to_string_lossy().into_owned(),
            finished,
            counts: progress.counts(),
            passed: progress.count(|state| state == State::Passed),
            undone: progress.count(|state| state == State::Undone),
            not_undone: progress.not_undone_nodes().len(),
            may_not_match: progress.count(|state| state == State::Absent),
            regions,
            covered_regions: progress.covered.iter().cloned().collect(),
            dismissed_regions: progress.dismissed_regions.iter().cloned().collect(),
            without_gateway: progress.is_blind,
            held_by: progress.hold.as_ref().filter(|_| !finished).map(|hold| hold.run.clone()),
            owed_checks: progress.owed_checks().into_iter().map(str::to_owned).collect(),
            untouched: NonZeroUsize::new(progress.untouched().count()),
            owed_steps: progress.owed_steps().to_vec(),
        }
    }

    pub(super) fn breakdown(&self) -> &Breakdown {
        &self.breakdown
    }

    /// Completes a summary that was read from JSON, for the job that is now in this file.
    pub(super) fn restore(&mut self, file: &Path, breakdown: Breakdown) {
        self.name = name_in(file);
        self.file = file.to_string_lossy().into_owned();
        self.breakdown = breakdown;
    }

    /// Returns what the job has achieved, for people: `12 done in ap, eu, us`.
    pub(crate) fn done(&self) -> String {
        let regions = match self.breakdown.done_regions.len() {
            0 => String::new(),
            1..=DONE_NAMED => format!(" in {}", self.breakdown.done_regions.join(", ")),
            count => format!(" in {count} regions"),
        };
        format!("{} done{regions}", self.counts.done)
    }

    /// Returns the result of a finished job, for people: `12 done in ap, eu; 2 left out`.
    pub(crate) fn result(&self) -> String {
        match self.counts.left_out {
            0 => self.done(),
            left_out => format!("{}; {left_out} left out", self.done()),
        }
    }

    /// Returns what keeps the job from being finished, for people. For a finished job, returns the number
    /// of hosts with steps left to undo, so that a daily check still reports it.
    pub(crate) fn left(&self) -> String {
        let mut parts = self.troubled_nodes();
        let untouched = self.untouched.map_or(0, NonZeroUsize::get);
        parts.extend(with_numbers([
            (untouched, "untouched"),
            (self.counts.missed - self.may_not_match - untouched, "missed"),
            (self.may_not_match, "missed that may not match"),
        ]));
        let regions = &self.breakdown.open_regions;
        if self.regions.is_none() {
            parts.push("any nodes that the discovery has missed".to_owned());
        } else if !regions.is_empty() {
            parts.push(some_nodes(regions.iter().map(String::as_str), OPEN_NAMED));
        }
        parts.extend(self.debts());
        let not_undone = self.not_undone + usize::from(self.breakdown.has_local_undo);
        if parts.is_empty() && not_undone > 0 {
            parts.push(format!("{not_undone} not undone"));
        }
        if parts.is_empty() && !self.finished {
            parts.push("the end of a run".to_owned());
        }
        if parts.is_empty() { "nothing".to_owned() } else { parts.join(", ") }
    }

    /// Returns the checks and the final steps that the job owes, for people.
    pub(crate) fn debts(&self) -> Vec<String> {
        let mut parts = Vec::new();
        if !self.owed_checks.is_empty() {
            let regions = some_nodes(self.owed_checks.iter().map(String::as_str), OPEN_NAMED);
            parts.push(format!("the check of {regions}"));
        }
        parts.extend(self.owed_steps.last().map(|last| match self.owed_steps.len() {
            1 => format!("the step {last}"),
            count => format!("{count} final steps"),
        }));
        parts
    }

    /// Returns the regions that are still to be searched, each with the reason.
    pub(crate) fn open_regions(&self) -> &[String] {
        &self.breakdown.open_regions
    }

    /// Returns true if a region is open because no search has reached it, and the gateways still expect it.
    pub(crate) fn has_not_reached(&self, region: &str) -> bool {
        self.regions.iter().flatten().any(|open| *open == OpenRegion::new(region, Gap::Unreached))
    }

    /// Returns the numbers of the nodes that have got the request and keep the job open, such as `2 failed`.
    pub(crate) fn troubled_nodes(&self) -> Vec<String> {
        let NodeCounts { failed, silent, running, .. } = self.counts;
        let Breakdown { disabled, done_but_not_undone, .. } = self.breakdown;
        let counts = [
            (failed - self.undone - disabled, "failed"),
            (disabled, "with Puppet disabled"),
            (self.undone, "undone"),
            (done_but_not_undone, "with a step to undo"),
            (self.passed, "passed only some steps"),
            (silent, "silent"),
            (running, "running"),
        ];
        with_numbers(counts).collect()
    }
}

impl OpenRegion {
    fn new(region: &str, gap: Gap) -> Self {
        Self { region: region.to_owned(), unnamed: gap.nodes(), unexpected: gap == Gap::Unexpected }
    }
}

/// Returns a region with the reason why it is open, for people.
fn describe(region: &str, gap: Gap) -> String {
    match gap {
        Gap::Unreached => format!("{region} not reached"),
        Gap::Unnamed(0) => format!("any nodes in {region} that the discovery has missed"),
        Gap::Unnamed(count) => format!("{} in {region}", human::count(count, "unnamed node")),
        Gap::Unlisted => format!("{region} has no node list"),
        Gap::Unexpected => format!("{region} no longer expected"),
    }
}

/// Returns the states that have nodes, each after their number.
fn with_numbers<const N: usize>(counts: [(usize, &str); N]) -> impl Iterator<Item = String> {
    let counts = counts.into_iter().filter(|(count, _)| *count > 0);
    counts.map(|(count, state)| format!("{count} {state}"))
}

fn name_in(file: &Path) -> String {
    file.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}
