//! A run of a playbook as part of a job, which later runs may finish.
//!
//! An interrupted run can be resumed at any time, with the same nodes. So a run marks all its nodes as
//! asked before its first step, and stores their results at its end.

mod debts;
mod results;
mod review;

use std::collections::BTreeSet;

use antiphon_errors::Exit;
use antiphon_output::quoted;
use antiphon_playbook::{HERE, NodeSet, NodeSource};
use antiphon_wire::Identity;
use serde_json::json;

pub(super) use self::debts::take_over_debts;
use self::results::Results;
pub(in crate::cli) use self::review::{review_content, review_job, show_interrupted_runs};
use super::PlaybookError;
use super::begin::Prepared;
use super::intent::requests_to_nodes;
use super::nodes::{Found, used_sets, wanted};
use super::resume::{report, stored_playbook};
use crate::cli::console::Console;
use crate::cli::job::OpenJob;
use crate::cli::session::Session;
use crate::cli::{CommandError, Verdict, end, job};
use crate::connection::client::Client;
use crate::discovery::Wanted;
use crate::environment::Environment;
use crate::job::{Access, Acting, Inputs, Job, JobError, Selection, State as NodeState, Work};
use crate::one_line;
use crate::report::outcome::{Offer, Run};
use crate::run::playbook::{
    Begun, Fleet, Name, Omitted, Playbook, Report, Secrets, Setup, State, Store,
};
use crate::shortfall::Shortfall;

/// Returns the job of a run.
pub(super) async fn open(
    prepared: &Prepared,
    access: Access,
    session: &mut Session<'_>,
    environment: &Environment,
) -> Result<OpenJob, PlaybookError> {
    let Prepared { playbook, inputs, .. } = prepared;
    if !is_repeatable(playbook) && job::given_option(session.client) == Some(job::JOB) {
        let problem = "the playbook needs exactly one node set, without a limit".to_owned();
        return Err(CommandError::Option { option: job::JOB, problem }.into());
    }
    if job::from_job(session.client).is_some() {
        check_from_job(playbook)?;
    }
    let (selection, wanted) = selection(prepared, session.client)?;
    let requests = requests_to_nodes(playbook);
    let mut compared = inputs.clone();
    compared.retain(|name, _| !playbook.is_secret(name));
    let work = Work {
        action: format!("playbook {}", playbook.name),
        selection,
        has_secrets: compared.len() < inputs.len(),
        inputs: Inputs { compared: json!([compared, requests]), all: json!([inputs, requests]) },
    };
    let mut open = Box::pin(job::open(work, &wanted, access, session)).await?;
    open.warning.iter().for_each(|line| session.console.say(line));
    review_job(&mut open.job, environment).map_err(CommandError::from)?;
    Ok(open)
}

/// Checks that `--from-job` can narrow the nodes of a playbook.
fn check_from_job(playbook: &Playbook) -> Result<(), CommandError> {
    let has_source = |set: &NodeSet| {
        set.source != NodeSource::Nodes
            || set.list.is_some()
            || !set.command.is_empty()
            || !set.options.is_empty()
    };
    let problem = match used_sets(playbook).as_slice() {
        [(name, set)] if has_source(set) => format!(
            "node set {name} in line {} has its own source of nodes; give it only filters",
            set.line
        ),
        [_] => return Ok(()),
        sets => format!("the playbook needs exactly one node set, but uses {}", sets.len()),
    };
    Err(CommandError::Option { option: job::FROM_JOB, problem })
}

/// Returns true if a later run can finish the job of a playbook. It would choose further nodes for a
/// limit. With several sets, it would leave out nodes that every batch needs, such as a load balancer.
pub(super) fn is_repeatable(playbook: &Playbook) -> bool {
    matches!(used_sets(playbook).as_slice(), [(_, set)] if set.limit.is_none())
}

/// Returns the selection of the playbook's first node set, without secret inputs, and its filter.
fn selection(prepared: &Prepared, client: &Client) -> Result<(Selection, Wanted), PlaybookError> {
    let Prepared { playbook, inputs, .. } = prepared;
    let caller = client.signer().caller().to_string();
    let setup = Setup { inputs: inputs.clone(), caller, ..Setup::default() };
    let sets = used_sets(playbook);
    let first = sets.first().map(|(_, set)| set.expand(&setup.values(playbook, Secrets::Plain)));
    let set = first.unwrap_or_default();
    let mask = antiphon_playbook::Mask::new(playbook, inputs);
    let wanted = wanted(&set, client).map_err(|error| PlaybookError::from(error).masked(&mask))?;
    let mut selection = job::selection(&wanted, client);
    let NodeSet { query, options, list, command, .. } = &set;
    let conditions = &mut selection.conditions;
    conditions.extend(query.iter().map(|query| format!("--query {}", quoted(query))));
    conditions.extend(options.iter().map(|(name, value)| format!("--do {name}={}", quoted(value))));
    let printed = (!command.is_empty()).then(|| format!("the list from {}", command.join(" ")));
    let list = printed.or_else(|| list.as_ref().map(|file| format!("the list {file}")));
    let list = list.or_else(|| job::from_job(client).map(Selection::list_of_job));
    let selection = Selection {
        conditions: selection.conditions.iter().map(|text| mask.text(text)).collect(),
        identities: selection.identities.iter().map(|text| mask.text(text)).collect(),
        list: list.map(|list| mask.text(&list)),
        limit: (!is_repeatable(playbook)).then(|| "of the playbook".to_owned()),
        ..selection
    };
    Ok((selection, wanted))
}

/// Returns the nodes and regions without which a run starts.
pub(super) fn omitted(playbook: &Playbook, found: &Found) -> Omitted {
    Omitted {
        skipped: found.skipped.clone(),
        missing_regions: found.shortfall.regions().regions.clone(),
        away_regions: found.shortfall.regions().away.clone(),
        shortfall: Some(found.shortfall.clone()),
        can_be_finished: is_repeatable(playbook) && (found.has_gap || !found.skipped.is_empty()),
        ..Omitted::default()
    }
}

/// Adds the nodes of a new run to its job, with the debts that a kill could leave.
pub(super) async fn reserve(
    job: &mut Job,
    playbook: &Playbook,
    begun: &Begun,
    client: &mut Client,
) -> Result<(), CommandError> {
    job::begin(job, &identities(&begun.setup.fleet), Acting::Playbook, client).await?;
    let debts = antiphon_playbook::Run::new(playbook.clone(), begun.setup.clone()).possible_debts();
    Ok(job.reserve(&begun.setup.id, debts)?)
}

/// Returns the job of an interrupted run. The run can go on without the file, which has its nodes
/// already.
pub(super) fn reopen(
    omitted: &Omitted,
    begun: &Begun,
    console: &mut Console,
) -> Result<Job, CommandError> {
    let Some(path) = &omitted.job_file else { return Ok(Job::default()) };
    let cause = match Job::load(path, Access::Append) {
        Ok(mut job) if job.has_reserved(&begun.setup.id) => {
            job.begin_run_on_nodes(&identities(&begun.setup.fleet), Acting::Playbook)?;
            return Ok(if omitted.is_job_named { job.into_named() } else { job });
        }
        Ok(_) => format!("{} now belongs to another job", path.display()),
        // That may be a short run from cron. Without the file, the nodes would stay silent for ever.
        Err(error @ JobError::InUse { .. }) => return Err(error.into()),
        Err(error) => one_line(&error),
    };
    console.warn(&format!(
        "the results of this run are not stored in its job: {cause}; see them with antiphon playbook show"
    ));
    Ok(Job::default())
}

/// Returns true if a run may still ask its nodes.
pub(in crate::cli) fn holds_nodes(run: &str, environment: &Environment) -> bool {
    Store::of(environment).is_ok_and(|store| open_report(run, &store).is_some())
}

/// Returns true if the job must wait for a run that has not ended, and so has neither held it nor stored its debts.
/// Only if that run has no waves and no final steps, and has not failed, may another one serve late nodes.
pub(super) fn waits_for_run(job: &Job, playbook: &Playbook, store: &Store) -> bool {
    let has_order = playbook.has_rollout() || !job.progress().debts.final_steps.steps.is_empty();
    let mut reports = job.progress().runs.iter().filter_map(|run| open_report(run, store));
    reports.any(|report| has_order || report.error.is_some() || report.was_stopped || report.paused)
}

/// Returns the report of a run that has not ended.
pub(super) fn open_report(run: &str, store: &Store) -> Option<Report> {
    let (_, report) = stored_run(run, store)?;
    matches!(report.state, State::Running | State::Interrupted).then_some(report)
}

/// Returns the playbook and the report of a run, or `None` if they cannot be read.
fn stored_run(run: &str, store: &Store) -> Option<(Playbook, Report)> {
    let folder = store.folder(run);
    let playbook = stored_playbook(&folder).ok()?;
    let report = report(&folder, &folder.begun().ok()?, &playbook).ok()?;
    Some((playbook, report))
}

/// Stores the results of a run that has ended, and adds the job to its report.
pub(super) fn add_results(
    job: &mut Job,
    playbook: &Playbook,
    report: &mut Report,
    store: &Store,
    console: &mut Console,
) {
    let results = Results::of(playbook, report);
    let ended = job.end_run(&report.run, results.run_end(), |node| results.of_node(node.as_str()));
    for (node, details) in results.details() {
        if job.progress().state(&node) == Some(crate::job::State::Failed) {
            job.set_details(&node, details.kind, details.text);
        }
    }
    let saved = ended.and_then(|()| job.save_pending_results());
    if let Err(error) = saved.and_then(|()| job.add_review(review::review(job.progress(), store))) {
        console.warn(&one_line(&error));
    }
    review::interrupted_runs(job.progress(), store).into_iter().for_each(|run| job.show_run(run));
    report.job = job.summary();
}

/// Lets the job wait for the nodes that went offline during a run, like those that were offline at its
/// start. Otherwise the run would seem to have ended before their turn.
pub(super) fn wait_for(
    offline: &BTreeSet<Name>,
    job: &mut Job,
    begun: &Begun,
) -> Result<(), CommandError> {
    if offline.is_empty() || !job.is_named_by_job_option() {
        return Ok(());
    }
    let mut others = identities(&begun.setup.fleet);
    others.retain(|node| !offline.contains(node.as_str()));
    Ok(job.begin_run_on_nodes(&others, Acting::Playbook)?)
}

/// Notes in the job of an ended run that its steps have been undone. Ignores errors, because the next
/// command that opens the job reviews it again.
pub(super) fn note_undo(omitted: &Omitted, environment: &Environment) {
    let job = omitted.job_file.as_ref().and_then(|path| Job::load(path, Access::Append).ok());
    if let Some(mut job) = job {
        review_job(&mut job, environment).and_then(|()| job.save_and_mark_if_finished()).ok();
    }
}

/// The end of a run.
pub(super) struct Ended<'a> {
    pub(super) report: &'a Report,
    pub(super) omitted: Omitted,
    pub(super) result: Result<Verdict, PlaybookError>,
}

/// Prints what is left of the job after a run, and returns the exit code.
pub(super) fn conclude(
    job: Job,
    Ended { report, omitted, result }: Ended<'_>,
    session: &mut Session<'_>,
) -> Result<Exit, PlaybookError> {
    let is_good = report.state == State::Good;
    let has_midway_nodes = !is_good && !report.midway.healthy.is_empty();
    let is_unfinished = |state| matches!(state, NodeState::Passed | NodeState::Undone);
    let has_debts = job.path().is_some() && job.progress().has_debts();
    let needs_rerun = if is_good {
        omitted.can_be_finished
    } else {
        job.path().is_some() && job.progress().count(is_unfinished) > 0
    };
    let offer = if needs_rerun || has_debts { Offer::Always } else { Offer::IfWatched };
    let run = Run {
        offer,
        is_playbook: true,
        has_failed: report.state == State::Failed,
        has_midway_nodes,
    };
    let last_lines = report.last_lines();
    for (node, why) in report.failed.iter().filter(|(node, _)| &***node != HERE) {
        let reason = last_lines.get(&**node).map_or_else(|| why.clone(), |it| it.summary_with(why));
        session.failures.insert(node.to_string(), reason);
    }
    session.offline.extend(report.skipped.iter().map(ToString::to_string));
    end::with_job(result, &omitted.shortfall(), job, run, session)
}

/// Does the same as [`conclude`] for a command that could not begin or resume its run.
pub(super) fn conclude_without_run(
    job: Job,
    result: Result<Verdict, PlaybookError>,
    session: &mut Session<'_>,
) -> Result<Exit, PlaybookError> {
    let run = Run { is_playbook: true, ..Run::default() };
    end::with_job(result, &Shortfall::default(), job, run, session)
}

fn identities(fleet: &Fleet) -> Vec<Identity> {
    fleet.regions.keys().filter_map(|node| node.parse().ok()).collect()
}
