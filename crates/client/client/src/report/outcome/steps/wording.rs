//! The sentence of each step. One that repeats an action or leaves a node out names that cost.

use antiphon_output::{human, quoted};
use antiphon_playbook::HERE;
use antiphon_wire::Identity;

use super::{Step, rerun_option};
use crate::job::{Gap, Job, JobKind, Progress, Remark, State};
use crate::text::some_nodes;

/// The maximum number of nodes to name in a step.
const NAMED: usize = 10;

impl Step<'_> {
    /// Returns the text of a step for the job with this name. A command on a further line is indented.
    pub(crate) fn text(&self, name: &str, progress: &Progress) -> String {
        let (retry, dismiss) =
            (format!("antiphon jobs retry {name}"), format!("antiphon jobs dismiss {name}"));
        match self {
            Self::Undo(left) => {
                let host = if left.on_this_host { Some(HERE) } else { None };
                let nodes = host.into_iter().chain(left.nodes.iter().map(Identity::as_str));
                let (nodes, run) = (some_nodes(nodes, NAMED), &left.run);
                format!("Steps were not undone on {nodes}. To undo them: antiphon playbook undo {run}")
            }
            Self::EndHold => {
                let effect = nodes_to_retry(progress).map(|it| format!(" and repeat all steps on {it}"));
                format!("The job is held. To end the hold{}: {retry}", effect.unwrap_or_default())
            }
            Self::Resume(run) => {
                format!("A run was interrupted. To continue it: antiphon playbook resume {run}")
            }
            Self::RepeatPlaybook => "To finish the nodes that were left midway, run the playbook again. That repeats all steps on all its nodes.".to_owned(),
            Self::Retry if progress.has(State::Undone) || progress.has(State::Passed) => {
                let nodes = nodes_to_retry(progress).unwrap_or_default();
                format!("To repeat all steps on {nodes}: {retry}")
            }
            Self::Retry => format!("Repair the cause, and then try the failed nodes again: {retry}"),
            Self::RetryDisabled => {
                format!("To try the disabled nodes again, once Puppet is enabled there: {retry}")
            }
            Self::RerunLater => "Rerun this command later. Nodes that have already run the action will not repeat it.".to_owned(),
            Self::FetchResults => "Rerun this command to ask for the missing results again. It does not repeat those runs.".to_owned(),
            Self::RaiseLimit => "The job has reached its --limit. To continue, raise the limit or remove it.".to_owned(),
            Self::Continue(option) => format!(
                "To reach the remaining nodes, without repeating the action on the others, run its command with {option}"
            ),
            Self::RerunWith(option) => {
                let purpose = if progress.has_results_to_fetch() {
                    "To ask for the missing results, without repeating a run"
                } else if progress.has_debts() {
                    "To run the checks and final steps that the playbook still owes"
                } else {
                    "To finish later without repeating the action"
                };
                format!("{purpose}, rerun the original command with:\n  {option}")
            }
            Self::RerunAfterRetry(option) => {
                format!("Then, to skip the nodes that are done, rerun this command with:\n  {option}")
            }
            Self::CheckSilent => format!(
                "Check whether the silent nodes have run the action, and then retry or dismiss them: antiphon jobs show {name}"
            ),
            Self::ShowTask(id, nodes) => {
                let nodes = some_nodes(nodes.iter().map(|node| node.as_str()), NAMED);
                format!("To see the task's output on {nodes}: antiphon tasks status {}", quoted(id))
            }
            Self::FixCachedCatalog => format!(
                "Puppet keeps its cached catalog on {} of the failed nodes, which --stop-at ignores. Change their puppet.conf before a retry, or pass use_cached_catalog in a new job.",
                progress.cached()
            ),
            Self::AvoidDaemon => format!(
                "Puppet's daemon refuses these inputs on {}, so a retry helps only once it is stopped there.",
                human::count(progress.nodes_with(Remark::RefusedByDaemon).count() as u64, "node")
            ),
            Self::OmitStrict(region) => {
                format!("Region {region} has no node list. To finish the job without one, omit --strict.")
            }
            Self::ReportRegions(regions) => format!(
                "If regions stay missing, send the warning to an operator, or accept it with --allow-missing-regions {}",
                quoted(regions)
            ),
            Self::CheckMissed => "Check these nodes. To continue without one, list it in a file and add --except FILE".to_owned(),
            Self::SelectWithPuppetDb => "Offline nodes may not match the filter. With --dm puppetdb, a new command misses only those that do.".to_owned(),
            Self::RetrySilent => {
                // That option also takes the nodes with a running task.
                let running = if progress.has_running_task() { " and the running" } else { "" };
                format!(
                    "To let the next run try the silent{running} nodes again, although they may have run the action: {retry} --silent"
                )
            }
            Self::Dismiss(cost, arguments) => format!("{cost}: {dismiss} {arguments}"),
            Self::DismissLeftovers(leftovers) => leftovers.finishing_step(name),
            Self::DismissRegion(region, gap) => {
                let command = format!("{dismiss} --region {}", quoted(region));
                if *gap == Gap::Unexpected {
                    format!("Region {region} is no longer expected. To continue without it: {command}")
                } else {
                    format!("To continue without region {region}: {command}")
                }
            }
            Self::DismissCheck(region) => format!(
                "To continue without the check of {region}, and without its remaining nodes: {dismiss} --region {}",
                quoted(region)
            ),
            Self::GoOn(job) => despite_failures(job),
            // It fills in no name, because only the user knows which nodes are gone, and which have crashed.
            Self::Retire(region) => format!(
                "If a node is gone for good, an operator can retire it at a gateway: antiphon region forget {} --node NAME",
                region.map_or_else(|| "REGION".to_owned(), quoted)
            ),
        }
    }
}

/// Describes the nodes that `antiphon jobs retry` takes without options, if there are any.
fn nodes_to_retry(progress: &Progress) -> Option<String> {
    let others = match (progress.has(State::Failed), progress.has(State::Undone)) {
        (true, true) => Some("the failed and the undone nodes"),
        (true, false) => Some("the failed nodes"),
        (false, true) => Some("the undone nodes"),
        (false, false) => None,
    };
    if !progress.has(State::Passed) {
        return others.map(str::to_owned);
    }
    let midway = "the nodes that were left midway";
    Some(others.map_or_else(|| midway.to_owned(), |others| format!("{midway}, and on {others}")))
}

/// Returns the command that continues a job after the automatic stop.
fn despite_failures(job: &Job) -> String {
    let purpose = "To send the action to all remaining nodes, although it may fail there too";
    let job_option = match job.kind() {
        JobKind::Named { .. } | JobKind::Continued => Some(String::new()),
        JobKind::Unnamed => job.path().and_then(|path| Some(rerun_option(job, path)? + " ")),
    };
    let Some(options) = job_option.map(|option| option + "--stop-at 100%") else {
        return format!(
            "The job is not stored. {purpose}, list the nodes above in a file, and add --except FILE --stop-at 100%"
        );
    };
    let arguments = job.majority_rule().map_or(&[][..], |rule| &rule.arguments);
    if arguments.is_empty() {
        return format!("{purpose}, rerun the original command with:\n  {options}");
    }
    // Options after `--` would be taken for inputs.
    let end = arguments.iter().position(|word| word == "--").unwrap_or(arguments.len());
    let mut words: Vec<_> = arguments.iter().map(|word| quoted(word)).collect();
    words.insert(end, options);
    format!("{purpose}, run:\n  antiphon {}", words.join(" "))
}
