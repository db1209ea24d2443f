//! The documents of `antiphon jobs`.

use std::collections::BTreeMap;

use antiphon_playbook::HERE;
use antiphon_wire::Identity;
use schemars::JsonSchema;
use serde::Serialize;

use crate::job::{Header, JobSummary, Overview, Progress, Reason, State, format_rfc3339, now_ms};

/// The stored jobs of this user on this machine, the latest first.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.jobs.v1")]
pub struct JobsDocument {
    /// The jobs.
    pub(super) jobs: Vec<ListedJob>,
}

/// One job with its nodes.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.job-nodes.v1")]
pub struct JobDocument<'a> {
    /// The job.
    job: ListedJob,
    /// The nodes by their state. A finished job that has expired under 0.6.0 or 0.7.0 may have lost them.
    nodes: Nodes<'a>,
}

/// One job. For a file of 0.5.0, its selection, user and times are null.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct ListedJob {
    #[serde(flatten)]
    pub(super) summary: JobSummary,
    /// The action without its inputs, such as req puppet disable.
    pub(super) action: String,
    /// The conditions that select its nodes, for people.
    pub(super) selection: Option<String>,
    /// The account that began it.
    user: Option<String>,
    /// The user who had changed to that account with sudo.
    sudo_user: Option<String>,
    /// The start time, RFC 3339 in UTC.
    #[schemars(extend("format" = "date-time"))]
    pub(super) begun: Option<String>,
    /// The time since its start.
    pub(super) age_ms: Option<u64>,
    /// The time from which --job no longer continues it, RFC 3339 in UTC.
    #[schemars(extend("format" = "date-time"))]
    pub(super) expires: Option<String>,
    /// True if that time has passed.
    pub(super) expired: bool,
    /// The time at which it was finished, RFC 3339 in UTC.
    #[schemars(extend("format" = "date-time"))]
    pub(super) finished_at: Option<String>,
    /// The runs of a playbook that have not ended. Their nodes count as silent while a process executes them.
    pub(super) runs: Vec<String>,
    /// The id of the process that is working on the job; null if there is none, or if the system does not
    /// name it.
    #[schemars(extend("$comment" = "since 0.8.0"))]
    pub(super) locked_by: Option<u32>,
    /// Both users, for people.
    #[serde(skip)]
    pub(super) users: Option<String>,
    #[serde(skip)]
    pub(super) begun_ms: Option<u64>,
}

/// The names of a job's nodes.
#[derive(Debug, Serialize, JsonSchema)]
struct Nodes<'a> {
    /// Nodes that have acted with success.
    done: Vec<&'a str>,
    /// Nodes that have reported a failure, or whose steps were undone.
    failed: Vec<&'a str>,
    /// Nodes that were asked and have not answered. They may have acted.
    silent: Vec<&'a str>,
    /// Nodes that have started a task, a Puppet run or a shell command, and whose result is not known yet.
    running: Vec<&'a str>,
    /// Nodes that have not been asked yet, or are to be asked once more.
    missed: Vec<&'a str>,
    /// Nodes that the user leaves out or has dismissed, and nodes that no longer match.
    left_out: Vec<&'a str>,
    /// Nodes that have passed all steps that they got from a playbook that ended early.
    #[schemars(extend("$comment" = "since 0.7.0"))]
    passed: Vec<&'a str>,
    /// The missed nodes that were absent during a search with a filter.
    #[schemars(extend("$comment" = "since 0.7.0"))]
    may_not_match: Vec<&'a str>,
    /// The nodes that are left out, by their reason.
    #[schemars(extend("$comment" = "since 0.7.0"))]
    left_out_reasons: LeftOut<'a>,
    /// The failed and passed nodes by their shortened message, which is untrusted text for people.
    #[schemars(extend("$comment" = "since 0.7.0"))]
    messages: BTreeMap<&'a str, Vec<&'a str>>,
    /// The failed nodes by the lines that list the failures of their Puppet run, which are untrusted text for people.
    #[schemars(extend("$comment" = "since 0.10.0"))]
    details: BTreeMap<&'a str, Vec<&'a str>>,
    /// The failed nodes that have not failed themselves: a playbook has only undone their steps.
    #[schemars(extend("$comment" = "since 0.8.0"))]
    undone: Vec<&'a str>,
    /// The nodes, in any state, on which a step could not be undone, by the run for antiphon playbook undo.
    /// An empty name is this machine.
    #[schemars(extend("$comment" = "since 0.8.0"))]
    not_undone: BTreeMap<&'a str, Vec<&'a str>>,
    /// The failed, silent and running nodes by the id of their task, for antiphon tasks status.
    #[schemars(extend("$comment" = "since 0.8.0"))]
    tasks: BTreeMap<&'a str, Vec<&'a str>>,
    /// The failed nodes that have refused the request because Puppet is disabled.
    #[schemars(extend("$comment" = "since 0.10.0"))]
    disabled: Vec<&'a str>,
    /// The done nodes whose Puppet run only looks successful, because its log was missing.
    #[schemars(extend("$comment" = "since 0.11.0"))]
    unconfirmed: Vec<&'a str>,
    /// The missed nodes that an interrupted run of a playbook has reserved, and has not changed.
    #[schemars(extend("$comment" = "since 0.12.0"))]
    untouched: Vec<&'a str>,
}

/// The nodes that a job leaves out.
#[derive(Debug, Serialize, JsonSchema)]
struct LeftOut<'a> {
    /// Nodes on a list of --except.
    listed: Vec<&'a str>,
    /// Nodes that a person has dismissed.
    dismissed: Vec<&'a str>,
    /// Nodes that are alive, and do not match the filter.
    unmatched: Vec<&'a str>,
    /// Nodes from which an export rule keeps the action.
    unexported: Vec<&'a str>,
}

impl ListedJob {
    pub(super) fn new(
        header: &Header,
        Overview { summary, finished_ms, runs, .. }: Overview,
        locked_by: Option<u32>,
    ) -> Self {
        let definition = header.definition();
        let user = definition.map(|definition| &definition.user);
        let now_ms = now_ms();
        Self {
            summary,
            action: header.action().to_owned(),
            selection: definition.map(|definition| definition.selection.describe()),
            user: user.map(|user| user.account.clone()),
            sudo_user: user.and_then(|user| user.sudo_user.clone()),
            begun: definition.map(|definition| format_rfc3339(definition.begun_ms)),
            age_ms: definition.map(|definition| now_ms.saturating_sub(definition.begun_ms)),
            expires: definition.map(|definition| format_rfc3339(definition.expires_ms())),
            expired: definition.is_some_and(|definition| definition.is_expired(now_ms)),
            finished_at: finished_ms.map(format_rfc3339),
            runs,
            locked_by,
            begun_ms: definition.map(|definition| definition.begun_ms),
            users: user.map(|user| user.describe()),
        }
    }
}

impl<'a> JobDocument<'a> {
    pub(super) fn new(job: ListedJob, progress: &'a Progress) -> Self {
        let names = |wanted: &dyn Fn(State) -> bool| {
            progress.in_states(wanted).map(Identity::as_str).collect()
        };
        let in_state = |wanted| names(&|state| state == wanted);
        let labels = [&progress.messages, &progress.details, &progress.tasks];
        let [messages, details, tasks] = labels.map(|labels| {
            let groups = labels.group(progress.in_states(State::is_open)).into_iter();
            groups.filter_map(|(text, nodes)| {
                Some((text?, nodes.into_iter().map(Identity::as_str).collect()))
            })
        });
        let not_undone = progress.undos.open.iter().map(|left| {
            let host = left.on_this_host.then_some(HERE).into_iter();
            (left.run.as_str(), host.chain(left.nodes.iter().map(Identity::as_str)).collect())
        });
        let nodes = Nodes {
            done: in_state(State::Done),
            failed: names(&|state| matches!(state, State::Failed | State::Undone)),
            silent: in_state(State::Silent),
            running: in_state(State::Running),
            missed: names(&State::is_waiting),
            left_out: names(&|state| matches!(state, State::LeftOut(_))),
            passed: in_state(State::Passed),
            may_not_match: in_state(State::Absent),
            left_out_reasons: LeftOut {
                listed: in_state(State::LeftOut(Reason::Listed)),
                dismissed: in_state(State::LeftOut(Reason::Dismissed)),
                unmatched: in_state(State::LeftOut(Reason::Unmatched)),
                unexported: in_state(State::LeftOut(Reason::Unexported)),
            },
            messages: messages.collect(),
            details: details.collect(),
            undone: in_state(State::Undone),
            not_undone: not_undone.collect(),
            tasks: tasks.collect(),
            unconfirmed: progress.unconfirmed().map(Identity::as_str).collect(),
            untouched: progress.untouched().map(Identity::as_str).collect(),
            disabled: progress.disabled_nodes().map(Identity::as_str).collect(),
        };
        Self { job, nodes }
    }
}
