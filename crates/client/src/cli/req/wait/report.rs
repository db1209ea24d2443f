//! Prints the results of a rollout, in the form of replies to its request.

use std::time::SystemTime;

use antiphon_output::human;
use antiphon_wire::Identity;

use crate::cli::job::Chosen;
use crate::cli::req::ReqArgs;
use crate::cli::req::print::Report;
use crate::cli::req::run::Plan;
use crate::cli::session::Session;
use crate::cli::view::View;
use crate::cli::{CommandError, Verdict};
use crate::client::Client;
use crate::console::Console;
use crate::rollout::{End, FollowedWork, NOTE, RESULT, WorkResult};
use crate::rpc::Gathered;
use crate::text::some_nodes;

/// The number of nodes that the warning about missing logs names.
const NAMED: usize = 3;

impl ReqArgs {
    /// Prints the results, and returns the verdict on the nodes.
    pub(super) async fn report(
        &self,
        plan: &Plan,
        end: &End,
        started: SystemTime,
        Chosen { found, absent, .. }: &mut Chosen,
        session: &mut Session<'_>,
    ) -> Result<Verdict, CommandError> {
        let results: Vec<_> = end.window.results().collect();
        let purpose = self.discovery.purpose(session.client, &plan.wanted);
        let unanswered = end.unanswered.iter().map(Identity::as_str).collect();
        found.explain_silence(unanswered, purpose, session).await;

        let mut gathered = self.as_replies(&results, absent, session.client);
        let stats = &mut gathered.results.stats;
        stats.start = started;
        stats.request_time = started.elapsed().unwrap_or_default();
        stats.discover_time = found.duration;
        let view = &self.view_of_results(plan, &results, session.client)?;
        let is_empty = results.is_empty() && absent.is_empty();
        let mut verdict = Verdict::Good;
        if !is_empty || view.is_grouped || self.format.is_document() {
            let report = Report { action: &plan.action, view, gathered: &gathered, found, absent };
            verdict = self.print(report, session).await?;
        }
        warn_of_missing_logs(&results, session.console);

        let has_replied = |(node, _): &(&Identity, WorkResult)| end.window.has_replied(node);
        Ok(match verdict {
            // The region of the remaining nodes was lost, or the user has interrupted the command.
            _ if session.client.job.has_unasked() => Verdict::Partial,
            _ if is_empty => Verdict::Good,
            Verdict::Nobody if results.iter().any(has_replied) => Verdict::Partial,
            Verdict::Good | Verdict::Partial | Verdict::Nobody | Verdict::Usage => verdict,
        })
    }

    /// Returns each result as a reply. The statistics count a node without a known result as silent.
    fn as_replies(
        &self,
        results: &[(&Identity, WorkResult)],
        absent: &[Identity],
        client: &Client,
    ) -> Gathered {
        let mut gathered = Gathered { is_followed: true, ..self.no_replies() };
        let stats = &mut gathered.results.stats;
        let nodes = results.iter().map(|(node, _)| *node).chain(absent);
        stats.no_responses = nodes.map(ToString::to_string).collect();
        stats.discovered = stats.no_responses.len();
        let now = SystemTime::now();
        for (node, result) in results {
            let reply = result.to_reply(node.as_str(), &self.action, now);
            if !result.kind.is_open() {
                stats.count(&reply);
            }
            gathered.results.replies.push(reply);
            gathered.places.push(client.regions.place(node.as_str()));
        }
        gathered
    }

    /// Returns the view for the results. A Puppet run gets the table unless the user has chosen another
    /// format, and that has a column for notes only if there are any.
    fn view_of_results(
        &self,
        plan: &Plan,
        results: &[(&Identity, WorkResult)],
        client: &Client,
    ) -> Result<View, CommandError> {
        let mut options = client.options.clone();
        let is_puppet = plan.wait.is_some_and(|wait| wait.work == FollowedWork::PuppetRun);
        let has_other_format = self.is_terse() || self.verbose || self.display.is_some();
        if is_puppet && (options.group || !has_other_format) && options.group_by.is_empty() {
            let has_notes = results
                .iter()
                .any(|(_, result)| result.kind.is_done() && !result.note().is_empty());
            let columns = [RESULT].into_iter().chain(has_notes.then_some(NOTE));
            options.group_by = columns.map(str::to_owned).collect();
        }
        View::of_action(&options, self.format, &self.agent, &plan.action)
    }
}

fn warn_of_missing_logs(results: &[(&Identity, WorkResult)], console: &mut Console) {
    let unconfirmed =
        results.iter().filter(|(_, result)| result.kind.is_done() && result.is_unconfirmed());
    let nodes: Vec<_> = unconfirmed.map(|(node, _)| node.as_str()).collect();
    if !nodes.is_empty() {
        console.warn(&format!(
            "success is unconfirmed on {} ({}): the agent returned no log, so Puppet may have applied a cached catalog after a compile error. With --strict, such runs do not count as done",
            human::count(nodes.len() as u64, "node"),
            some_nodes(nodes, NAMED)
        ));
    }
}
