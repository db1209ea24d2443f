//! Checks the logs of the Puppet runs in the replies to `last_run_summary`.
//!
//! After a compile error, Puppet applies its cached catalog, and only its log shows that. The same goes for the
//! error of a failed run. But a log can have 250 kB, and the logs of a whole fleet at once would crowd out the
//! summaries. So they are fetched afterwards, in a sliding window. Each is dropped as soon as it has been judged,
//! because it contains diffs.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_wire::Identity;
use serde_json::Value;

use super::ReqArgs;
use super::run::Plan;
use crate::cli::progress::new_bar;
use crate::cli::session::Session;
use crate::connection::regions::ReplyOrigin;
use crate::one_line;
use crate::replies::outputs::LastRun;
use crate::replies::puppet_run::{LOG_LOST, missing_logs_warning, without_node};
use crate::replies::results::{Results, RpcReply};
use crate::replies::show_if;
use crate::run::rpc::{Batches, Call, Progress, call_in_window};

/// The input that requests the log, and the output that contains it.
const LOGS: &str = "logs";

/// The reasons why logs could not be fetched, by node. Limit: the nodes of the command.
type LogErrors = BTreeMap<String, String>;

impl ReqArgs {
    /// Marks the replies whose logs show a failure, or are missing, if the command shows or selects the results
    /// of Puppet runs. Returns the warning about missing logs.
    pub(super) async fn check_logs(
        &self,
        plan: &Plan,
        asked: &[Identity],
        results: &mut Results,
        session: &mut Session<'_>,
    ) -> Option<String> {
        let requested = plan.data.get(LOGS).filter(|_| self.given_inputs().contains(LOGS));
        let requested = requested.and_then(Value::as_bool);
        if requested == Some(false) || !self.uses_last_run(plan, session) {
            return None;
        }
        let mut errors = LogErrors::new();
        if requested == Some(true) {
            let replies = results.replies.iter_mut().filter(|reply| reply.status.is_ok());
            replies.for_each(|reply| LastRun::mark(&reply.sender, &mut reply.data));
        } else {
            // A percentage refers to the nodes of the job.
            let batches = self.batch.batches(session.client);
            // The job would take these requests for its action, and a missing log for a failure.
            let job = std::mem::take(&mut session.client.job);
            errors = self.fetch_logs(plan, (asked, batches), results, session).await;
            session.client.job = job;
        }
        // A warning would make cron send mail, so it is left out if the table marks all these nodes.
        let are_marked = plan.view.conditions.is_empty() && plan.view.marks_unconfirmed_runs();
        if are_marked && !session.console.progress {
            return None;
        }
        let unconfirmed =
            results.replies.iter().filter(|reply| LastRun::is_marked_unconfirmed(&reply.data));
        let unconfirmed: Vec<_> = unconfirmed
            .map(|reply| (reply.sender.as_str(), errors.get(&reply.sender).map(String::as_str)))
            .collect();
        missing_logs_warning(&unconfirmed, false)
    }

    fn uses_last_run(&self, plan: &Plan, session: &Session<'_>) -> bool {
        // A few summaries fill a terminal, and the table then follows them.
        let may_add_table =
            session.console.progress && session.client.terminal.is_some() && !self.is_terse();
        LastRun::is_in_replies(&self.agent, &plan.action)
            && (show_if::tests_last_run(&plan.view.conditions)
                || (plan.view.groups_by_last_run() && (plan.view.is_grouped || may_add_table)))
    }

    async fn fetch_logs(
        &self,
        plan: &Plan,
        (asked, batches): (&[Identity], Option<Batches>),
        results: &mut Results,
        session: &mut Session<'_>,
    ) -> LogErrors {
        // Several regions may have a node with one name.
        let mut positions = BTreeMap::<_, Vec<_>>::new();
        let asked: BTreeSet<_> = asked.iter().collect();
        for (position, reply) in results.replies.iter_mut().enumerate() {
            if !reply.status.is_ok() {
                continue;
            }
            LastRun::mark(&reply.sender, &mut reply.data);
            if LastRun::has_run(&reply.data) {
                positions.entry(reply.sender.clone()).or_default().push(position);
            }
        }
        let nodes = asked.into_iter().filter(|node| positions.contains_key(node.as_str()));
        let nodes: Vec<_> = nodes.cloned().collect();

        if nodes.is_empty() || session.client.stop.is_cancelled() {
            return LogErrors::new();
        }

        let is_shown = !self.no_progress && !self.is_terse();
        let bar = new_bar("Checking logs: {pos} / {len}", nodes.len(), is_shown, session.console);
        let mut call =
            Call { batches, is_auxiliary: true, ..self.call(plan, Some(&nodes), session.client) };
        call.data.insert(LOGS.to_owned(), true.into());
        let mut errors = LogErrors::new();
        let mut on_log = |log: RpcReply, origin: ReplyOrigin| {
            let mut positions = positions.get(&log.sender).into_iter().flatten();
            let position = positions.find(|at| results.origins.get(**at) == Some(&origin));
            let Some(summary) = position.and_then(|at| results.replies.get_mut(*at)) else {
                return;
            };
            if log.status.is_ok() {
                replace_summary(summary, log);
            } else {
                errors.insert(log.sender.clone(), without_node(log.reason(), &log.sender));
            }
        };
        let mut report = |progress: Progress<'_>| match progress {
            Progress::Answer(_) => bar.inc(1),
            Progress::Trouble(trouble) => bar.suspend(|| session.console.warn(trouble)),
        };
        match call_in_window(session.client, &call, &mut on_log, &mut report).await {
            Ok(stats) => {
                results.stats.request_time += stats.request_time;
                errors.extend(stats.silent().map(|node| (node.clone(), LOG_LOST.to_owned())));
            }
            // The summaries are still worth printing.
            Err(error) => {
                errors.extend(nodes.iter().map(|node| (node.to_string(), one_line(&error))))
            }
        }
        bar.finish_and_clear();
        errors
    }
}

/// Replaces a summary by the one that has come with a log, and by the verdict on that log. Puppet may have run
/// again meanwhile, so a log counts only with its own summary.
fn replace_summary(summary: &mut RpcReply, mut log: RpcReply) {
    LastRun::mark(&log.sender, &mut log.data);
    match summary.data.remove(LOGS) {
        Some(empty) => log.data.insert(LOGS.to_owned(), empty),
        None => log.data.remove(LOGS),
    };
    summary.data = log.data;
}
