//! Asks nodes for the results of tasks that earlier runs of a job have started.

use std::collections::BTreeMap;

use antiphon_wire::Identity;

use crate::cli::CommandError;
use crate::cli::session::Session;
use crate::job::{Job, NodeResult, State};
use crate::run::tasks;
use crate::run::tasks::{Event, Outcome, Run, TaskId};
use crate::text::some_nodes;

/// The maximum number of different refusals to print for one task.
const MESSAGES_SHOWN: usize = 10;
/// The maximum number of nodes to name with each.
const NAMED: usize = 10;

/// Adds the results of the job's running and silent nodes, as far as these have one by now. A node that
/// refuses to report the state of its task keeps its stored state, and one that fails to becomes silent.
pub(super) async fn add_results(
    job: &mut Job,
    run: &Run<'_>,
    session: &mut Session<'_>,
) -> Result<(), CommandError> {
    for (id, nodes) in open_tasks(job) {
        let mut trouble = |event: Event<'_>| {
            if let Event::Trouble(trouble) = event {
                session.console.warn(trouble);
            }
        };
        let outcomes =
            tasks::look(session.client, &id, run.collective, &nodes, &mut trouble).await?;
        let mut unreported: BTreeMap<String, Vec<Identity>> = BTreeMap::new();
        for outcome in outcomes {
            let has_started = job.progress().state(&outcome.node) == Some(State::Running);
            let outcome = if has_started { outcome.after_start() } else { outcome };
            if let Some(result) = result_of(&outcome, &id, run) {
                job.set_late_result(outcome.node.clone(), result);
            }
            if outcome.is_unreported() {
                unreported.entry(outcome.reason).or_default().push(outcome.node);
            }
        }
        let mask = tasks::secrets(run.inputs);
        for (reason, nodes) in unreported.iter().take(MESSAGES_SHOWN) {
            let nodes = some_nodes(nodes.iter().map(Identity::as_str), NAMED);
            session.console.warn(&format!("task {id} on {nodes}: {}", mask.text(reason)));
            job.note_unreported_task();
        }
        job.save_pending_results()?;
    }
    Ok(())
}

/// Returns the tasks without a known result, with their nodes.
fn open_tasks(job: &Job) -> Vec<(TaskId, Vec<Identity>)> {
    let progress = job.progress();
    let nodes = progress.in_states(|state| matches!(state, State::Running | State::Silent));
    let groups = progress.tasks.group(nodes).into_iter();
    groups
        .filter_map(|(id, nodes)| Some((id?.parse().ok()?, nodes.into_iter().cloned().collect())))
        .collect()
}

fn result_of(outcome: &Outcome, id: &TaskId, run: &Run<'_>) -> Option<NodeResult> {
    let (state, summary) = match outcome.state {
        tasks::State::Succeeded => return Some(State::Done.into()),
        tasks::State::Running => return Some(State::Running.into()),
        tasks::State::Silent if outcome.has_unreadable_state() => {
            (State::Silent, "the node fails to report the task's state")
        }
        tasks::State::Silent => return None,
        // The start may still be on its way to a node that has never confirmed it.
        tasks::State::NotRun => return None,
        tasks::State::Failed => (State::Failed, "the task has failed"),
    };
    let message = if run.inputs.secret.is_empty() {
        outcome.reason.clone()
    } else {
        // The earlier run may have had other secrets, which this one cannot mask.
        format!("{summary}; see antiphon tasks status {id}")
    };
    Some(NodeResult::new(state, message))
}
