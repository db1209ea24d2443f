//! `antiphon jobs dismiss`: lets a job finish without some nodes, or without a region.

use std::collections::BTreeSet;

use antiphon_output::human;
use antiphon_wire::Identity;
use clap::{ArgGroup, Args};

use super::{
    JobArgs, end_interrupted_runs, named_nodes, open, report_hold, report_successor, report_undos,
    show_interrupted_runs, some_names,
};
use crate::cli::CommandError;
use crate::cli::console::Console;
use crate::environment::Environment;
use crate::job::{Folder, Job, JobName, Scope, State};
use crate::report::outcome::{Leftovers, Step};
use crate::shortfall::missed::UNKNOWN_REGION;

/// Options of `antiphon jobs dismiss`.
#[derive(Clone, Debug, Default, Args)]
#[command(group = ArgGroup::new("what").required(true).multiple(true))]
#[command(override_usage = "antiphon jobs dismiss [OPTIONS] <NAME> [NODE]...")]
pub(crate) struct DismissArgs {
    /// The job, and the output options.
    #[command(flatten)]
    pub(crate) job: JobArgs,
    /// The nodes to leave out
    #[arg(value_name = "NODE", group = "what")]
    pub(crate) nodes: Vec<String>,
    /// All failed and disabled nodes, but not the undone ones
    #[arg(long, group = "what")]
    pub(crate) failed: bool,
    /// The failed nodes on which Puppet is disabled
    #[arg(long, group = "what")]
    pub(crate) disabled: bool,
    /// All nodes whose steps were undone without a failure
    #[arg(long, group = "what")]
    pub(crate) undone: bool,
    /// All nodes that completed only part of a playbook
    #[arg(long, group = "what")]
    pub(crate) passed: bool,
    /// All nodes that were sent the request and have not replied
    #[arg(long, group = "what")]
    pub(crate) silent: bool,
    /// All nodes whose work was still running when last seen
    #[arg(long, group = "what")]
    pub(crate) running: bool,
    /// All nodes that have not been sent the request yet
    #[arg(long, group = "what")]
    pub(crate) missed: bool,
    /// The missed nodes that may not match the filter, because they were offline during discovery
    #[arg(long, group = "what")]
    pub(crate) may_not_match: bool,
    /// Stop searching this region, leave out its nodes that are not done, and skip a playbook's pending check there
    #[arg(long, value_name = "REGION", group = "what")]
    pub(crate) region: Option<String>,
}

impl DismissArgs {
    pub(super) fn dismiss(
        &self,
        folder: &Folder,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<(), CommandError> {
        let name: JobName = self.job.name.parse()?;
        let mut job = open(folder, &name, environment)?;
        let nodes = self.chosen(&job)?;
        let cancels_check =
            self.region.as_ref().is_some_and(|it| job.progress().owed_checks().contains(&**it));
        if cancels_check || nodes.iter().any(|it| job.progress().state(it) == Some(State::Silent)) {
            end_interrupted_runs(&mut job, "jobs dismiss", environment)?;
        }
        let was_held = job.progress().hold.is_some();
        job.dismiss(nodes.clone())?;
        if let Some(region) = &self.region {
            job.dismiss_region(region)?;
            job.cancel_debts_of(region)?;
            let effect = if cancels_check { ", so its check will not run" } else { "" };
            console.say(&format!("Dismissed region {region} from job {name}{effect}"));
        }
        job.save_and_mark_if_finished()?;
        if !nodes.is_empty() {
            let count = human::count(nodes.len() as u64, "node");
            console.say(&format!("Dismissed {count} from job {name}: {}", some_names(&nodes)));
        } else if self.region.is_none() {
            console.say(&format!(
                "No node of job {name} is in such a state, so nothing was dismissed"
            ));
        }
        // Both reports advise a retry in these cases.
        if was_held || job.progress().count(|state| state == State::Undone) > 0 {
            report_successor(&job, &name, folder, console);
        }
        report_hold(&job, was_held, console);
        report_undos(&job, console);
        show_interrupted_runs(&mut job, environment);
        report_standing(&job, console);
        drop(job);
        if self.job.format.is_document() {
            self.job.show(folder, console, environment)?;
        }
        Ok(())
    }

    /// Returns the chosen nodes that keep the job open.
    fn chosen(&self, job: &Job) -> Result<Vec<Identity>, CommandError> {
        let is_chosen = |state| match state {
            State::Failed => self.failed,
            State::Undone => self.undone,
            State::Passed => self.passed,
            State::Silent => self.silent,
            State::Running => self.running,
            State::Missed => self.missed,
            State::Absent => self.missed || self.may_not_match,
            State::Done | State::LeftOut(_) => false,
        };
        let progress = job.progress();
        let named = named_nodes(&self.nodes, job, "jobs dismiss", |_| None)?;
        let mut nodes: BTreeSet<_> = named.into_iter().filter(|it| progress.is_open(it)).collect();
        nodes.extend(progress.in_states(is_chosen).cloned());
        if self.disabled {
            nodes.extend(progress.disabled_nodes().cloned());
        }
        if let Some(region) = &self.region {
            nodes.extend(nodes_of_region(region, job)?);
        }
        Ok(nodes.into_iter().collect())
    }
}

/// Prints what is left of a job.
fn report_standing(job: &Job, console: &mut Console) {
    let Some(summary) = job.summary() else { return };
    let name = &summary.name;
    if summary.finished {
        return console.say(&format!("Job {name} is finished: {}", summary.result()));
    }
    console.say(&format!(
        "Job {name} is not finished: {}; left: {}",
        summary.done(),
        summary.left()
    ));
    // Missed nodes may only be waiting for the next run, which the dismissal has just made possible.
    if let Some(leftovers) = Leftovers::of(job.progress()).filter(|it| !it.has_missed_nodes()) {
        console.say(&format!("  {}", Step::DismissLeftovers(leftovers).text(name, job.progress())));
    }
    // Without this step, a rollout does not continue after its failed nodes have been dismissed.
    let is_unfinished = summary.undone + summary.passed > 0 && job.progress().runs.is_empty();
    if is_unfinished && summary.undone == summary.counts.failed {
        let nodes = if summary.passed > 0 { "unfinished" } else { "undone" };
        console.say(&format!(
            "  To repeat all steps on the {nodes} nodes: antiphon jobs retry {name}"
        ));
    }
}

/// Returns the open nodes of a region. Fails if the job does not wait for that region.
fn nodes_of_region(region: &str, job: &Job) -> Result<Vec<Identity>, CommandError> {
    let nodes = if region == UNKNOWN_REGION { Vec::new() } else { job.open_nodes_in(region) };
    let progress = job.progress();
    if progress.owed_checks().contains(region) {
        return Ok(nodes);
    }
    let problem = if progress.scope == Scope::Everywhere {
        "the job does not know its regions yet; run its command first, with --allow-missing-regions if it is a playbook"
            .to_owned()
    } else if progress.scope.contains(region)
        || !nodes.is_empty()
        || progress.dismissed_regions.contains(region)
    {
        return Ok(nodes);
    } else {
        let left = job.summary().map(|summary| summary.left()).unwrap_or_default();
        format!("the job is not waiting for anything in {region:?}; left: {left}")
    };
    Err(CommandError::Option { option: "--region", problem })
}
