//! Prints the results of a rollout, in the form of replies to its request.

use std::borrow::Cow;
use std::time::SystemTime;

use antiphon_wire::Identity;

use crate::cli::job::ChosenNodes;
use crate::cli::judgement::Purpose;
use crate::cli::req::ReqArgs;
use crate::cli::req::print::Report;
use crate::cli::req::run::Plan;
use crate::cli::session::Session;
use crate::cli::view::View;
use crate::cli::{CommandError, Verdict};
use crate::connection::client::Client;
use crate::job::Job;
use crate::replies::results::Results;
use crate::run::rollout::{End, FollowedWork, NodeResults, Window, WorkResult};
use crate::text::some_nodes;

/// The maximum number of nodes to name in a warning.
const NAMED: usize = 100;

impl ReqArgs {
    /// Prints the results, and returns the verdict on the nodes.
    pub(super) async fn report(
        &self,
        plan: &Plan,
        end: &End<'_>,
        started: SystemTime,
        ChosenNodes { found, absent, .. }: &mut ChosenNodes,
        session: &mut Session<'_>,
    ) -> Result<Verdict, CommandError> {
        let results: Vec<_> = end.window.results().collect();
        if let Some(unanswered) = &end.unanswered {
            let purpose = self.discovery.purpose(session.client, &plan.wanted);
            let purpose = Purpose { action: Some((&self.agent, unanswered.action)), ..purpose };
            session.client.last_sent = Some(unanswered.sent.clone());
            let silent = unanswered.nodes.iter().map(Identity::as_str).collect();
            found.explain_silence(silent, purpose, session).await;
        }

        let mut replies = self.as_replies(&results, absent, session.client);
        let stats = &mut replies.stats;
        stats.start = started;
        stats.request_time = started.elapsed().unwrap_or_default();
        stats.discover_time = found.duration;
        let settings = end.window.settings();
        let view = &self.view_of_results(plan, settings.work, &results)?;
        session.offline.extend(absent.iter().map(ToString::to_string));
        let is_empty = results.is_empty() && absent.is_empty();
        let mut notes = if view.is_grouped {
            settings.work.table_notes(&results, settings)
        } else {
            Vec::new()
        };
        // At a terminal, long notes come first, because they would push the table off the screen.
        let is_at_terminal = session.client.terminal.is_some();
        for note in notes.extract_if(.., |note| is_at_terminal && note.contains('\n')) {
            session.console.print(&format!("{note}\n"))?;
        }
        let mut verdict = Verdict::Good;
        if !is_empty || view.is_grouped || self.format.is_document() {
            let report = Report { action: &plan.action, view, results: &replies, found, absent };
            verdict = self.print(report, session).await?;
        }
        for note in notes {
            session.console.print(&format!("{note}\n"))?;
        }
        let is_brief = is_at_terminal && !session.client.job.is_named_by_job_option();
        for warning in settings.work.warnings(&results, is_brief) {
            session.console.warn(&warning);
        }
        // At a terminal, the closing lines name the missed nodes.
        let missed = missed_warning(&end.window).filter(|_| !session.console.progress);
        for warning in missed.into_iter().chain(blocking_warning(&end.window, &session.client.job))
        {
            session.console.warn(&warning);
        }

        let has_replied =
            |(node, _): &(&Identity, Cow<'_, WorkResult>)| end.window.has_replied(node);
        Ok(match verdict {
            // The region of the remaining nodes was lost, or the user has interrupted the command.
            _ if session.client.job.has_pending_nodes() => Verdict::Partial,
            _ if is_empty => Verdict::Good,
            Verdict::Nobody if results.iter().any(has_replied) => Verdict::Partial,
            Verdict::Good | Verdict::Partial | Verdict::Nobody | Verdict::Usage => verdict,
        })
    }

    /// Returns each result as a reply. The statistics count a node without a known result as silent.
    fn as_replies(
        &self,
        results: &NodeResults<'_>,
        absent: &[Identity],
        client: &Client,
    ) -> Results {
        let mut made = Results { is_followed: true, ..self.no_replies() };
        let stats = &mut made.stats;
        let nodes = results.iter().map(|(node, _)| *node).chain(absent);
        stats.no_responses = nodes.map(ToString::to_string).collect();
        stats.discovered = stats.no_responses.len();
        let now = SystemTime::now();
        for (node, result) in results {
            let reply = result.to_reply(node.as_str(), &self.action, now);
            if !result.kind.is_open() {
                made.count(&reply);
            }
            made.replies.push(reply);
            made.origins.push(client.regions.origin_of(node.as_str()));
        }
        made
    }

    /// Returns the view for the results. Work that has a table gets it, unless the user has chosen another format.
    fn view_of_results(
        &self,
        plan: &Plan,
        work: &dyn FollowedWork,
        results: &NodeResults<'_>,
    ) -> Result<View, CommandError> {
        let mut grouping = self.grouping.clone();
        let has_other_format = self.is_terse() || self.verbose || self.display.is_some();
        if (grouping.group || !has_other_format) && grouping.group_by.is_empty() {
            let columns = work.columns(results, &plan.view.conditions);
            grouping.group_by = columns.into_iter().map(str::to_owned).collect();
        }
        View::of_action(&grouping, &self.show_if, self.format, &self.agent, &plan.action)
    }
}

fn missed_warning(window: &Window) -> Option<String> {
    let missed = some_nodes(window.missed().map(Identity::as_str), NAMED);
    (!missed.is_empty()).then(|| {
        format!("missed these nodes, which did not reply to two pings and were not sent the request: {missed}")
    })
}

/// Returns the warning about nodes that keep others from starting, although nothing has stopped the rollout.
fn blocking_warning(window: &Window, job: &Job) -> Option<String> {
    let blocking = some_nodes(window.blocking().map(Identity::as_str), NAMED);
    if blocking.is_empty() {
        return None;
    }
    let when = if window.settings().work.runs_in_background() {
        "A later run of this job continues if their work has ended"
    } else {
        "A later run of this job continues after their time limit"
    };
    let dismiss = job.summary().map_or_else(String::new, |job| {
        format!(
            ". To continue without a node whose work has ended: antiphon jobs dismiss {} NODE",
            job.name
        )
    });
    Some(format!(
        "no further node was started, because these nodes may still be at work, and fill the batch: {blocking}. {when}{dismiss}"
    ))
}
