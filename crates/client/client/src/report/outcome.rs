//! The exit code and the closing lines of `ping`, `find`, `facts`, `req`, `tasks` and playbooks. Pure.
//!
//! [`decide`] is the only place that chooses the exit code of such a command, unless an error has ended it.
//!
//! A command exits with **1** (`Exit::Warning`) if nothing has failed, and:
//!
//! - it has followed a Puppet run whose success is unconfirmed, because its log is missing; or
//! - it is a thaw that has found a colleague's lock; or
//! - it is a change that has certainly missed a node, or a site that is away; or
//! - it has `--job`, and the job waits: for nodes that are down or beyond its `--limit`, for a site that is
//!   away, for a region that the user allows to be missing, or with `--strict` for a list of nodes; or
//! - it has only `--strict`, and has missed a known node, such a site or such a region; or no gateway has
//!   answered, a region has no list, or the job of `--except` still waits for a node.
//!
//! It exits with **2** (`Exit::Problem`) if a node has failed or is silent, a region or a source of nodes is
//! missing, or failures have stopped it. With `--job` or the file of a named job, the nodes of all runs
//! count. With `--job`, so does a run that has ended before it had asked all that it had chosen. It exits
//! with **3** if no node has answered and no region is missing, unless a named job remains.

mod brief;
mod leftovers;
mod lines;
mod steps;
mod verdict;

use std::collections::BTreeSet;

use antiphon_errors::Exit;

pub(crate) use brief::Failure;
pub(crate) use leftovers::Leftovers;
pub(crate) use lines::{WITHOUT_GATEWAY, unreported_nodes};
pub(crate) use steps::{Detail, Step, of_job, undos};
pub use verdict::Verdict;

use crate::job::{Job, JobKind, Progress, Standing, State, name_of_stored};
use crate::shortfall::{MissedChange, Shortfall};

/// The facts with which a command ends.
#[derive(Debug)]
pub(crate) struct Ending<'a> {
    /// The results of the nodes that the command has asked.
    pub(crate) nodes: Verdict,
    pub(crate) shortfall: &'a Shortfall,
    pub(crate) job: JobUse<'a>,
    pub(crate) options: Options,
    /// The commonest failure. It is shown only at a terminal.
    pub(crate) failure: Option<Failure>,
    /// The nodes that have ignored the command's pings, besides those in the shortfall.
    pub(crate) offline: BTreeSet<String>,
}

/// The way in which the user runs a command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    pub(crate) is_at_terminal: bool,
    pub(crate) is_interrupted: bool,
}

/// The use that a command has made of a job.
#[derive(Debug)]
pub(crate) enum JobUse<'a> {
    None,
    /// The command only searches, and leaves out the nodes of this job.
    Exceptions(&'a Job),
    Run(JobRun<'a>),
}

/// A command that has worked on a job.
#[derive(Debug)]
pub(crate) struct JobRun<'a> {
    pub(crate) job: &'a Job,
    pub(crate) run: Run,
    /// True if the command has `--strict`, even if it has made no search, unlike [`Shortfall::is_strict`].
    pub(crate) is_strict: bool,
    /// The reason why the latest results are not in the job's file.
    pub(crate) save_error: Option<String>,
    /// The reason why a job without a name has no file to offer.
    pub(crate) store_error: Option<String>,
}

/// The differences between `req`, `tasks run` and playbooks.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Run {
    pub(crate) offer: Offer,
    pub(crate) is_playbook: bool,
    /// True if the run of a playbook has failed or was stopped, even after the last step of its last node.
    pub(crate) has_failed: bool,
    /// True if that run has left healthy nodes in the middle of their steps.
    pub(crate) has_midway_nodes: bool,
}

/// The cases in which a command without `--job` prints `--except FILE`, which finishes its job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Offer {
    /// A second run would be another job, or can repeat the request on all nodes without harm.
    #[default]
    Never,
    /// The command has missed nodes that it should have reached.
    Always,
    /// Only at a terminal or after a signal, because any message makes cron send mail.
    IfWatched,
}

/// The end of a command.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) exit: Exit,
    /// The lines for standard error.
    pub(crate) lines: Vec<String>,
}

/// Returns the exit code and the closing lines of a command.
pub(crate) fn decide(ending: &Ending<'_>) -> Outcome {
    let exit = match &ending.job {
        JobUse::Run(run) if run.run.has_failed => Exit::Problem,
        JobUse::Run(run) if run.job.is_named_by_job_option() => exit_with_named_job(run, ending),
        JobUse::None | JobUse::Exceptions(_) | JobUse::Run(_) => exit_without_named_job(ending),
    };
    let needs_look = |job: &Job| job.has_new_unconfirmed_nodes() || job.has_found_other_locks();
    let is_warned = exit == Exit::Good && ending.job().is_some_and(needs_look);
    let exit = if is_warned { Exit::Warning } else { exit };
    let lines = if !ending.options.is_at_terminal {
        lines::closing(ending)
    } else if ending.is_routine(exit) {
        brief::routine(ending)
    } else if ending.is_unfinished(exit) {
        brief::closing(ending)
    } else {
        lines::closing(ending)
    };
    Outcome { exit, lines }
}

/// Returns the exit code for the whole job. It has the results of this run's nodes too.
fn exit_with_named_job(job_run: &JobRun<'_>, ending: &Ending<'_>) -> Exit {
    // Nodes are not asked if their region is lost between batches, or their download fails.
    let is_complete = !job_run.job.has_pending_nodes()
        && !ending.options.is_interrupted
        && !ending.lacks_region_or_source();
    match job_run.job.progress().standing() {
        // The next run of the same line would not know that the job is finished.
        Standing::Finished if job_run.save_error.is_some() => Exit::Problem,
        Standing::Finished => Exit::Good,
        Standing::Waiting if is_complete => Exit::Warning,
        Standing::Waiting | Standing::Troubled => Exit::Problem,
    }
}

fn exit_without_named_job(ending: &Ending<'_>) -> Exit {
    // Nodes that were not asked might have answered.
    if ending.is_stopped() || ending.continues_troubled_job() {
        return Exit::Problem;
    }
    match ending.nodes {
        // Nodes of the missing region might have answered.
        Verdict::Nobody if ending.shortfall.lacks_required_region() => Exit::Problem,
        Verdict::Good if ending.lacks_region_or_source() => Exit::Problem,
        Verdict::Good if ending.inherits_trouble() => Exit::Problem,
        Verdict::Good if ending.has_missed_change() || ending.fails_strict() => Exit::Warning,
        Verdict::Good | Verdict::Partial | Verdict::Nobody | Verdict::Usage => ending.nodes.exit(),
    }
}

impl Ending<'_> {
    fn job(&self) -> Option<&Job> {
        match &self.job {
            JobUse::None => None,
            JobUse::Exceptions(job) | JobUse::Run(JobRun { job, .. }) => Some(job),
        }
    }

    /// Returns the name by which `antiphon jobs` finds the job. A copy of its file has none.
    fn stored_name(&self) -> Option<String> {
        self.job()?.path().and_then(name_of_stored).map(|name| name.to_string())
    }

    fn lines_of(&self, step: &Step<'_>) -> Vec<String> {
        let no_progress = Progress::default();
        let progress = self.job().map_or(&no_progress, Job::progress);
        let text = step.text(&self.stored_name().unwrap_or_default(), progress);
        text.lines().map(str::to_owned).collect()
    }

    /// Returns true if the closing lines describe a whole job with a name.
    fn reports_named_job(&self) -> bool {
        matches!(&self.job, JobUse::Run(run) if run.job.is_named_by_job_option())
            || self.continues_troubled_job()
    }

    fn shows_missed_nodes(&self) -> bool {
        self.options.is_at_terminal || self.shortfall.must_report()
    }

    /// Returns the nodes that are left, unless something has kept this run from nodes that it could have reached.
    fn leftovers(&self) -> Option<Leftovers> {
        if self.is_cut_short() || self.lacks_region_or_source() {
            return None;
        }
        Leftovers::of(self.job()?.progress())
    }

    /// Returns true if nothing has failed, and the user has asked for no job or strictness. In a large fleet, some
    /// nodes are always offline, and long messages about them would teach people to skip the closing lines.
    fn is_routine(&self, exit: Exit) -> bool {
        let has_job = self.job().is_some_and(|job| {
            let progress = job.progress();
            job.kind() != JobKind::Unnamed
                || progress.count(|state| state.is_open() && !state.is_waiting()) > 0
                || progress.has_debts()
                || !progress.undos.open.is_empty()
        });
        matches!(exit, Exit::Good | Exit::Warning)
            && !has_job
            && !self.shortfall.is_strict
            && !self.is_cut_short()
    }

    /// Returns true if the command has failed, or has left work for a later one.
    fn is_unfinished(&self, exit: Exit) -> bool {
        match &self.job {
            JobUse::Run(run) if run.job.is_named_by_job_option() => {
                !run.job.progress().is_finished()
            }
            JobUse::Run(run) => exit != Exit::Good || steps::file_to_offer(run, self).is_some(),
            JobUse::None | JobUse::Exceptions(_) => exit != Exit::Good,
        }
    }

    /// Returns true if the command has stopped short of nodes that may well be online.
    fn is_cut_short(&self) -> bool {
        let JobUse::Run(JobRun { job, .. }) = &self.job else { return false };
        let progress = job.progress();
        let is_held = progress.hold.is_some() || job.awaits_retries();
        let is_braked = job.excess_failures().is_some() || job.is_at_limit() || is_held;
        (is_braked && progress.needs_search())
            || !progress.runs.is_empty()
            || job.has_pending_nodes()
            || self.options.is_interrupted
    }

    /// Returns true if failures keep the command from asking further nodes, by `--stop-at` or a hold, or if
    /// an interrupted run does.
    fn is_stopped(&self) -> bool {
        let JobUse::Run(JobRun { job, .. }) = &self.job else { return false };
        let progress = job.progress();
        // A command that was stopped from its start has chosen no nodes.
        let has_more =
            job.has_pending_nodes() || (job.has_earlier_runs() && progress.needs_search());
        (job.excess_failures().is_some() && has_more)
            || (progress.hold.is_some() && !progress.is_finished())
            || !progress.runs.is_empty()
    }

    /// Returns true if the command works on the file of a named job, which needs a person's decision.
    fn continues_troubled_job(&self) -> bool {
        let JobUse::Run(JobRun { job, .. }) = &self.job else { return false };
        job.has_user_chosen_name() && job.progress().standing() == Standing::Troubled
    }

    /// Returns true if a source of nodes is silent, or a region is missing that the user does not accept.
    fn lacks_region_or_source(&self) -> bool {
        self.shortfall.lacks_required_region() || !self.shortfall.silent_sources.is_empty()
    }

    /// Returns true if the file of `--except` shows nodes that keep the command from succeeding.
    fn inherits_trouble(&self) -> bool {
        let Some(job) = self.job() else { return false };
        let has = |state| job.other_nodes_in_state(state).next().is_some();
        // A playbook may tolerate failures in its own run, but a later run must not hide them.
        let is_playbook = matches!(&self.job, JobUse::Run(job_run) if job_run.run.is_playbook);
        has(State::Silent)
            || job.has_unreported_task()
            || (is_playbook
                && job.kind() == JobKind::Continued
                && ([State::Failed, State::Undone, State::Passed].into_iter().any(has)
                    || job.progress().done_but_not_undone() > 0))
    }

    /// Returns true if the command has changed nodes, and certainly was meant for one that is offline.
    fn has_missed_change(&self) -> bool {
        // The plan of a playbook has the same shortfall as its run.
        matches!(self.job, JobUse::Run(_)) && self.shortfall.missed_change == MissedChange::Certain
    }

    /// Returns true if the command has `--strict`, and a known node was missed or may have been.
    fn fails_strict(&self) -> bool {
        let shortfall = self.shortfall;
        let lacks_list = shortfall.lack_of_lists(|_| true).is_some();
        if shortfall.is_strict && (shortfall.lacks_nodes() || lacks_list) {
            return true;
        }
        // The gateways may have forgotten a node that the job of `--except` still waits for.
        let JobUse::Run(JobRun { job, is_strict: true, .. }) = &self.job else { return false };
        job.is_rerun_with_same_selection()
            && [State::Missed, State::Absent]
                .iter()
                .any(|state| job.other_nodes_in_state(*state).next().is_some())
    }
}
