//! Prints the replies of `antiphon req`.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use antiphon_output::human;
use antiphon_wire::Identity;

use super::ReqArgs;
use crate::cli::console::Console;
use crate::cli::discovery::Found;
use crate::cli::names::plain_names;
use crate::cli::session::Session;
use crate::cli::view::{Fleet, Replies, View, mention_failures, verdict};
use crate::cli::{CommandError, Verdict, region};
use crate::connection::regions::ReplyOrigin;
use crate::replies::results::{Results, RpcReply};
use crate::replies::show_if;
use crate::replies::show_if::Match;
use crate::report::render;
use crate::report::render::{Additions, Show};
use crate::request::ddl::Action;
use crate::run::rollout::RESULT;
use crate::shortfall::missed::UNKNOWN_REGION;
use crate::text::some_nodes;

/// The maximum number of nodes to name in a warning.
const NAMED: usize = 100;
/// The same for a warning that has the reason for their failure.
const NAMED_WITH_REASON: usize = 3;
/// The maximum number of such warnings.
const REASONS_MAX: usize = 3;

/// The result of a request, and the way in which it is shown.
pub(super) struct Report<'a> {
    pub(super) action: &'a Action,
    pub(super) view: &'a View,
    pub(super) results: &'a Results,
    pub(super) found: &'a Found,
    /// The listed nodes that were not asked, because they have not answered a ping.
    pub(super) absent: &'a [Identity],
}

impl ReqArgs {
    /// Prints the replies. Returns the verdict on all nodes, whichever of them are shown.
    pub(super) async fn print(
        &self,
        Report { action, view, results, found, absent }: Report<'_>,
        session: &mut Session<'_>,
    ) -> Result<Verdict, CommandError> {
        let fleet = Fleet { replies: Replies::Action(results), found, absent };
        mention_failures(&fleet, session);
        let mut verdict = verdict(results, session.console);
        let shown = self.select(view, results, &mut verdict, session.console);
        let shown = &*shown;
        let style = session.console.style;
        if view.is_grouped {
            view.print_table(&fleet, session).await?;
            let footer = if self.verbose { render::verbose_footer } else { render::finished_line };
            session.console.print(&footer(&shown.stats, style))?;
        } else if self.senders {
            // The next command would act on failed nodes too, so only an option puts them on the list.
            let unless_given = if view.conditions.is_empty() { Show::Ok } else { Show::All };
            let show = if self.display.is_some() { self.show() } else { unless_given };
            let names = render::senders(shown, action, show);
            let (names, with_names) = plain_names(names.lines(), verdict, session.console);
            verdict = with_names;
            session.console.print(&names)?;
            if self.display.is_none() && view.conditions.is_empty() && !results.is_followed {
                warn_of_failed_senders(shown, action, session.console);
            }
        } else if self.format.is_document() {
            let configured = session.client.own_region.clone();
            // Only replies from the client's own region are worth a question to the gateways.
            let own_region = if shown.origins.contains(&ReplyOrigin::Own) {
                region::name(configured.as_deref(), session.client).await
            } else {
                String::new()
            };
            let regions = shown.origins.iter().map(|origin| origin.region(&own_region));
            let additions = Additions {
                regions: regions.map(|region| region.unwrap_or(UNKNOWN_REGION)).collect(),
                show_if: view.conditions.iter().map(|condition| condition.typed.as_str()).collect(),
                context: found.context(session.client),
            };
            let document = render::results_document(shown, action, additions);
            session.console.print(&self.format.write(&document, 3))?;
        } else {
            let is_selected = !view.conditions.is_empty() && self.display.is_none();
            let show = if is_selected { Show::All } else { self.show() };
            let blocks = if results.is_followed { render::result_blocks } else { render::replies };
            let mut text = blocks(shown, action, show, self.verbose, session.layout());
            if self.is_brief(session.client) {
                text.push_str(&render::brief_summaries(shown, action, session.layout()));
                text.push_str(&render::footer(&shown.stats, style));
            } else {
                text.push_str(&render::summaries(shown, action, session.layout()));
                text.push('\n');
                let footer = if self.verbose { render::verbose_footer } else { render::footer };
                text.push_str(&footer(&shown.stats, style));
                text.push_str(&found.reach.shortfall.missing().footer());
            }
            view.print_blocks(&text, &fleet, session).await?;
        }
        warn_of_failures_in_outputs(results, session.console);
        Ok(verdict)
    }

    /// Returns the replies that `--show-if` selects, with the statistics of all. Warns of the nodes for which
    /// it is unknown whether they would match.
    fn select<'a>(
        &self,
        view: &View,
        results: &'a Results,
        verdict: &mut Verdict,
        console: &mut Console,
    ) -> Cow<'a, Results> {
        if view.conditions.is_empty() {
            return Cow::Borrowed(results);
        }
        let mut not_numbers = BTreeMap::<_, BTreeSet<_>>::new();
        // Only a condition on the result itself passes on nodes that are not done.
        let may_select_failures =
            results.is_followed && show_if::tests_output(&view.conditions, RESULT);
        let selected = results.select(|reply| {
            if !reply.status.is_ok() && !may_select_failures {
                console.warn(&format!("{} failed: {}", reply.sender, reply.brief_reason()));
                return false;
            }
            let result = show_if::test(&view.conditions, &reply.data);
            if let Match::NotANumber(output) = result {
                not_numbers.entry(output).or_default().insert(reply.sender.as_str());
            }
            result == Match::Yes
        });
        for (output, nodes) in not_numbers {
            let count = human::count(nodes.len() as u64, "node");
            let nodes = some_nodes(nodes, NAMED);
            let reason = if show_if::tests_version(&view.conditions, output) {
                format!(
                    "it is a version, not a number: {nodes}; select versions with {output}=/regex/"
                )
            } else {
                format!("it is not a number there: {nodes}")
            };
            console
                .warn(&format!("--show-if cannot compare {output} on {count}, because {reason}"));
            // Otherwise a script would take an empty selection for the answer that no node matches.
            *verdict = Verdict::Partial;
        }
        warn_of_namesakes(results, &selected, console);
        note_versions(view, results, console);
        let has_list =
            |typed: &str| typed.split_once(',').is_some_and(|(_, rest)| rest.contains('='));
        if selected.replies.is_empty() && view.conditions.iter().any(|it| has_list(&it.typed)) {
            console.warn("--show-if takes a comma as part of the value; to give several conditions, repeat the option");
        }
        let stats = &results.stats;
        if self.is_terse() {
            let (not_asked, silent): (Vec<_>, Vec<_>) = (stats.no_responses.iter())
                .map(String::as_str)
                .partition(|node| stats.not_asked.contains(*node));
            for (text, nodes) in [("no reply from", silent), ("not sent to", not_asked)] {
                if !nodes.is_empty() {
                    console.warn(&format!("{text} {}", some_nodes(nodes, NAMED)));
                }
            }
        }
        if !self.is_terse() || console.progress {
            let count = selected.replies.len();
            let all = if may_select_failures {
                human::count(results.replies.len() as u64, "result")
            } else {
                let tested = results.replies.iter().filter(|reply| reply.status.is_ok()).count();
                let kind = if tested == stats.ok { "successful replies" } else { "replies" };
                format!("{tested} {kind}")
            };
            console.say(&format!("--show-if selects {count} of {all}"));
        }
        Cow::Owned(selected)
    }
}

/// Names the nodes that have failed with status 0, because their replies and rows look like any other.
fn warn_of_failures_in_outputs(results: &Results, console: &mut Console) {
    let mut by_reason = BTreeMap::<_, BTreeSet<_>>::new();
    for reply in &results.replies {
        if let Some(reason) = results.failure_in_outputs(reply) {
            by_reason.entry(reason).or_default().insert(reply.sender.as_str());
        }
    }
    // At a terminal, the closing lines name the commonest failure.
    let is_only_failure =
        by_reason.len() == 1 && results.replies.iter().all(|reply| reply.status.is_ok());
    if console.progress && is_only_failure {
        return;
    }
    let mut by_reason: Vec<_> = by_reason.into_iter().collect();
    by_reason.sort_by_key(|(_, nodes)| Reverse(nodes.len()));
    for (reason, nodes) in by_reason.iter().take(REASONS_MAX) {
        let nodes = some_nodes(nodes.iter().copied(), NAMED_WITH_REASON);
        console.warn(&format!("failed on {nodes}: {reason}"));
    }
    let others: usize = by_reason.iter().skip(REASONS_MAX).map(|(_, nodes)| nodes.len()).sum();
    if others > 0 {
        console
            .warn(&format!("failed on {} for other reasons", human::count(others as u64, "node")));
    }
}

fn warn_of_failed_senders(results: &Results, action: &Action, console: &mut Console) {
    let failed = render::senders(results, action, Show::Failed);
    if !failed.is_empty() {
        console.warn(&format!(
            "the list leaves out the nodes on which the action failed: {}; to list those, use --display failed",
            some_nodes(failed.lines(), NAMED)
        ));
    }
}

/// Points out a value that `--show-if` has read as a decimal number, although it may be a version. Prints
/// nothing without a terminal, because it may as well be a load average that a cron job checks.
fn note_versions(view: &View, results: &Results, console: &mut Console) {
    if !console.progress {
        return;
    }
    let mut replies = results.replies.iter().filter(|reply| reply.status.is_ok());
    let ambiguity = replies.find_map(|reply| show_if::ambiguity(&view.conditions, &reply.data));
    if let Some((condition, value)) = ambiguity {
        console.say(&format!(
            "note: {} reads {value} as a decimal number; if it is a version, the selection is wrong, so use a /regex/ instead",
            condition.typed
        ));
    }
}

/// Warns of selected nodes whose name a node of another region has too, if that one is not selected.
fn warn_of_namesakes(all: &Results, selected: &Results, console: &mut Console) {
    let repeated = &all.stats.unexpected;
    let repeated = |(reply, _): &(&RpcReply, &ReplyOrigin)| repeated.contains_key(&reply.sender);
    let chosen = selected
        .replies_with_origins()
        .filter(repeated)
        .map(|(reply, origin)| (&reply.sender, origin));
    let chosen: BTreeSet<_> = chosen.collect();
    let names: BTreeSet<_> = chosen.iter().map(|(name, _)| *name).collect();
    let others = all.replies_with_origins().filter(|(reply, origin)| {
        names.contains(&reply.sender) && !chosen.contains(&(&reply.sender, *origin))
    });
    let shared: BTreeSet<_> = others.map(|(reply, _)| reply.sender.as_str()).collect();
    if !shared.is_empty() {
        console.warn(&format!(
            "a request to these names also reaches a node in another region that is not selected: {}; limit it with --federations",
            some_nodes(shared, NAMED)
        ));
    }
}
