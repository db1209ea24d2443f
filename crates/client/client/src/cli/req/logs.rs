//! Checks the logs of the Puppet runs that look successful in the replies to `last_run_summary`.
//!
//! After a compile error, Puppet applies its cached catalog, and only its log shows that. But a log can have
//! 250 kB, and the logs of a whole fleet at once would crowd out the summaries. So they are fetched afterwards, a
//! few at a time. Each is dropped as soon as it has been judged, because it contains diffs.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_wire::Identity;
use serde_json::Value;

use super::ReqArgs;
use super::run::Plan;
use crate::cli::progress::new_bar;
use crate::cli::session::Session;
use crate::one_line;
use crate::replies::outputs::LastRun;
use crate::replies::puppet_run::{LOG_LOST, missing_logs_warning, without_node};
use crate::replies::results::Results;
use crate::replies::show_if;
use crate::run::rpc::{Call, Progress, Recipients, call_on};

/// The input that requests the log, and the output that contains it.
const LOGS: &str = "logs";
/// The number of logs that are requested at once.
const LOGS_AT_ONCE: usize = 50;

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
            // The job would take these requests for its action, and a missing log for a failure.
            let job = std::mem::take(&mut session.client.job);
            errors = self.fetch_logs(plan, asked, results, session).await;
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
        missing_logs_warning(&unconfirmed)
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
        asked: &[Identity],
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
            if LastRun::is_marked_unconfirmed(&reply.data) {
                positions.entry(reply.sender.clone()).or_default().push(position);
            }
        }
        let nodes = asked.into_iter().filter(|node| positions.contains_key(node.as_str()));
        let nodes: Vec<_> = nodes.cloned().collect();

        let batches = self.batch.batches(session.client);
        let size = batches.map_or(LOGS_AT_ONCE, |batches| batches.size.min(LOGS_AT_ONCE));
        let is_shown = !self.no_progress && !self.is_terse();
        let bar = new_bar("Checking logs: {pos} / {len}", nodes.len(), is_shown, session.console);
        let mut errors = LogErrors::new();
        for batch in nodes.chunks(size) {
            if session.client.stop.is_cancelled() {
                break;
            }
            let mut call = Call { batches: None, ..self.call(plan, Some(batch), session.client) };
            call.data.insert(LOGS.to_owned(), true.into());
            let mut report = |progress: Progress<'_>| match progress {
                Progress::Answer(_) => bar.inc(1),
                Progress::Trouble(trouble) => bar.suspend(|| session.console.warn(trouble)),
            };
            let logs = match call_on(Recipients::Awaited, session.client, &call, &mut report).await
            {
                Ok(logs) => logs,
                // The summaries are still worth printing.
                Err(error) => {
                    errors.extend(batch.iter().map(|node| (node.to_string(), one_line(&error))));
                    break;
                }
            };
            results.stats.request_time += logs.stats.request_time;
            let silent = logs.stats.no_responses.iter();
            errors.extend(silent.map(|node| (node.clone(), LOG_LOST.to_owned())));
            for (mut log, origin) in logs.replies.into_iter().zip(logs.origins) {
                let mut positions = positions.get(&log.sender).into_iter().flatten();
                let position = positions.find(|at| results.origins.get(**at) == Some(&origin));
                let Some(summary) = position.and_then(|at| results.replies.get_mut(*at)) else {
                    continue;
                };
                if !log.status.is_ok() {
                    errors.insert(log.sender.clone(), without_node(log.reason(), &log.sender));
                    continue;
                }
                // Puppet may have run again meanwhile, so the log counts only with its own summary.
                LastRun::mark(&log.sender, &mut log.data);
                match summary.data.remove(LOGS) {
                    Some(empty) => log.data.insert(LOGS.to_owned(), empty),
                    None => log.data.remove(LOGS),
                };
                summary.data = log.data;
            }
        }
        bar.finish_and_clear();
        errors
    }
}
