//! Collects every node that a command was meant for: from its replies, its search and its job.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_wire::Identity;

use crate::cli::discovery::Found;
use crate::connection::client::Client;
use crate::connection::regions::ReplyOrigin;
use crate::job::{Gap, Reason, Scope, State};
use crate::replies::grouping::{Blind, Census, Node, Status};
use crate::replies::last_lines::LastLines;
use crate::replies::puppet_run::{package_error_in, without_node};
use crate::replies::results::{Results, RpcReply};
use crate::replies::show_if;
use crate::replies::show_if::{Condition, Match};
use crate::report::render::TaskReply;
use crate::run::rollout::ResultKind;
use crate::run::rpc::INVALID_REPLY;
use crate::run::tasks;
use crate::shortfall::missed::{MissedInRegion, UNKNOWN_REGION};

/// All that a command has learned about its nodes, apart from its job.
pub(in crate::cli) struct Fleet<'a> {
    pub(in crate::cli) replies: Replies<'a>,
    pub(in crate::cli) found: &'a Found,
    /// The listed nodes that were not asked, because they have not answered a ping.
    pub(in crate::cli) absent: &'a [Identity],
}

pub(in crate::cli) enum Replies<'a> {
    Action(&'a Results),
    Task(Vec<TaskReply<'a>>),
}

/// The texts that replace the messages of failed nodes in the table, by node.
pub(super) type Explanations<'a> = BTreeMap<&'a str, String>;

impl Fleet<'_> {
    pub(super) fn has_several_nodes(&self) -> bool {
        match &self.replies {
            Replies::Action(results) => results.stats.discovered > 1,
            Replies::Task(replies) => replies.len() > 1,
        }
    }

    /// Returns true if the replies are the results of `--wait`.
    pub(super) fn is_followed(&self) -> bool {
        matches!(&self.replies, Replies::Action(results) if results.is_followed)
    }

    /// Returns true if there is a sign of a region besides the client's own.
    pub(super) fn has_other_regions(&self, client: &Client) -> bool {
        let missing = self.found.reach.shortfall.regions();
        client.regions.has_remote() || !missing.regions.is_empty() || !missing.away.is_empty()
    }

    /// Returns the nodes that have reported a failure, each with the reason on one line.
    pub(super) fn failures(&self) -> BTreeMap<String, String> {
        match &self.replies {
            Replies::Action(results) => {
                let failed = results.replies.iter().filter(|reply| {
                    !results.has_succeeded(reply)
                        && matches!(status_of_failure(reply, results), Status::Failed(_))
                });
                let explain = |reply: &RpcReply| {
                    let in_outputs = results.failure_in_outputs(reply);
                    let message = without_node(
                        &in_outputs.map_or_else(|| reply.brief_reason(), Into::into),
                        &reply.sender,
                    );
                    LastLines::of(&reply.sender, &reply.data).summary_with(&message)
                };
                failed.map(|reply| (reply.sender.clone(), explain(reply))).collect()
            }
            Replies::Task(replies) => {
                let failed = replies.iter().filter(|it| it.outcome.state == tasks::State::Failed);
                let explain = |reply: &TaskReply<'_>| {
                    let (message, printed) =
                        reply.message.split_once('\n').unwrap_or((&reply.message, ""));
                    let node = reply.outcome.node.as_str();
                    LastLines::of_mixed(node, printed).summary_with(&without_node(message, node))
                };
                failed.map(|reply| (reply.outcome.node.to_string(), explain(reply))).collect()
            }
        }
    }

    /// Returns the failures that have a better text than their message: a result of `--wait` with the last lines
    /// of its output, and the error of a package manager.
    pub(super) fn explanations(&self) -> Explanations<'_> {
        let Replies::Action(results) = &self.replies else { return Explanations::new() };
        let explain = |reply: &RpcReply| {
            if results.is_followed && ResultKind::Failed.is_result_in(reply) {
                Some(LastLines::of(&reply.sender, &reply.data).below(reply.reason()))
            } else {
                package_error_in(&reply.message)
            }
        };
        let replies = results.replies.iter();
        replies.filter_map(|reply| Some((reply.sender.as_str(), explain(reply)?))).collect()
    }

    /// Returns all nodes. The sources come in the order of their weight, because a node is taken only once.
    pub(super) fn census<'c>(
        &'c self,
        conditions: &[Condition],
        explanations: &'c Explanations<'_>,
        own_region: &'c str,
        client: &'c Client,
    ) -> Census<'c> {
        let listed = self.found.reach.shortfall.missed.regions_by_node();
        let locate = |name: &'c str| {
            let listed = || listed.get(name).copied().filter(|region| *region != UNKNOWN_REGION);
            Node { name, region: client.regions.only_region(name, own_region).or_else(listed) }
        };
        let mut census = Census::default();
        for node in self.absent {
            census.add(locate(node.as_str()), Status::Missed);
        }
        match &self.replies {
            Replies::Action(results) => {
                add_replies(results, conditions, explanations, own_region, &mut census);
                for name in &results.stats.no_responses {
                    let status = match client.job.progress().state_by_name(name) {
                        // After an interrupt, the statistics count the later batches as silent too.
                        Some(state) if state.is_waiting() => Status::NotAsked,
                        Some(State::Failed) => Status::Failed(INVALID_REPLY),
                        Some(_) | None => Status::Silent,
                    };
                    census.add(locate(name), status);
                }
            }
            Replies::Task(replies) => {
                for reply in replies {
                    let node = locate(reply.outcome.node.as_str());
                    add_task_reply(node, reply, &mut census);
                    client
                        .regions
                        .namesakes(node.name)
                        .skip(1)
                        .for_each(|_| census.add_namesake(node.name));
                }
            }
        }
        self.add_shortfall(client, &mut census);
        self.add_job(client, locate, &mut census);
        census
    }

    /// Adds the known nodes that the search has missed, and the regions that it has not reached.
    fn add_shortfall<'c>(&'c self, client: &Client, census: &mut Census<'c>) {
        let reach = &self.found.reach;
        let missing = reach.shortfall.regions();
        for lost in &missing.regions {
            census.add_blind(Some(&lost.region), Blind::Unreached);
        }
        for site in &missing.away {
            census.add_blind(Some(&site.region), Blind::Away);
        }
        if !missing.sources.is_empty() || !reach.shortfall.silent_sources.is_empty() {
            census.add_blind(None, Blind::Uncertain);
        }
        let status = if reach.has_conditions { Status::MaybeMissed } else { Status::Missed };
        // Without their names, not even a filter on names can be checked.
        let unnamed = if reach.shortfall.is_for_all { status } else { Status::MaybeMissed };
        for (region, nodes) in &reach.shortfall.missed.nodes {
            let known = Some(region.as_str()).filter(|region| *region != UNKNOWN_REGION);
            for name in nodes.names() {
                // The job knows that a node matches if an earlier run has found it.
                let is_meant = client.job.progress().state_by_name(name) == Some(State::Missed);
                census.add(
                    Node { name, region: known },
                    if is_meant { Status::Missed } else { status },
                );
            }
            census.add_unnamed(region, nodes.unnamed(), unnamed);
            if nodes.uncertain {
                census.add_blind(known, Blind::Uncertain);
            }
        }
    }

    /// Adds the nodes of the job that this run has not asked, and the regions that no run has reached.
    fn add_job<'c>(
        &self,
        client: &'c Client,
        locate: impl Fn(&'c str) -> Node<'c>,
        census: &mut Census<'c>,
    ) {
        let progress = client.job.progress();
        let has_searched = client.job.has_earlier_runs() && !self.found.method.is_empty();
        for node in progress.in_states(|_| true) {
            if census.has(node.as_str()) {
                continue;
            }
            let status = match progress.state(node) {
                // An entry of the user's list that no search has found may not be a node at all.
                Some(State::LeftOut(_)) if progress.unchecked.contains(node) => continue,
                None | Some(State::LeftOut(Reason::Unmatched)) => continue,
                Some(State::LeftOut(Reason::Listed | Reason::Dismissed | Reason::Unexported)) => {
                    Status::LeftOut
                }
                Some(State::Done) => Status::DoneEarlier,
                Some(State::Failed | State::Undone | State::Passed) => {
                    Status::FailedEarlier(progress.messages.of(node).unwrap_or_default())
                }
                Some(State::Silent) => Status::Silent,
                Some(State::Running) => Status::Running,
                // The command has looked for the node, which has not replied.
                Some(State::Missed)
                    if has_searched
                        && client.regions.origin_of(node.as_str()) == ReplyOrigin::Unknown =>
                {
                    Status::Missed
                }
                Some(State::Missed) => Status::NotAsked,
                Some(State::Absent) => Status::MaybeMissed,
            };
            let located = locate(node.as_str());
            census.add(
                Node { region: located.region.or(progress.regions.of(node)), ..located },
                status,
            );
        }
        let Scope::Regions(open) = &progress.scope else { return };
        let missed = &self.found.reach.shortfall.missed.nodes;
        for (region, gap) in open {
            let counted = missed.get(region).map_or(0, MissedInRegion::unnamed);
            match gap {
                // The row of the missed nodes has these already.
                Gap::Unnamed(nodes) if (1..=counted).contains(nodes) => {}
                Gap::Unreached | Gap::Unexpected => {
                    census.add_blind(Some(region), Blind::Unreached)
                }
                Gap::Unnamed(_) | Gap::Unlisted => census.add_blind(Some(region), Blind::Uncertain),
            }
        }
    }
}

fn add_replies<'c>(
    results: &'c Results,
    conditions: &[Condition],
    explanations: &'c Explanations<'_>,
    own_region: &'c str,
    census: &mut Census<'c>,
) {
    let node =
        |name: &'c str, origin: &'c ReplyOrigin| Node { name, region: origin.region(own_region) };
    let unasked = unasked_senders(results);
    for (reply, origin) in results.replies_with_origins() {
        let node = node(&reply.sender, origin);
        if !reply.status.is_ok() {
            let explained = explanations.get(node.name).map(|text| Status::Failed(text));
            let status = explained.unwrap_or_else(|| status_of_failure(reply, results));
            census.add_other_reply(node, status);
            continue;
        }
        match show_if::test(conditions, &reply.data) {
            _ if unasked.contains(node.name) => census.add_other_reply(node, Status::Unexpected),
            Match::Yes => census.add_reply(node, &reply.data),
            Match::No => census.add_other_reply(node, Status::NotSelected),
            Match::NotANumber(_) => census.add_other_reply(node, Status::NotComparable),
        }
    }
    for (name, origin) in &results.silent_namesakes {
        census.add(node(name, origin), Status::Silent);
    }
}

/// Returns the row for a reply whose status is not 0. With `--wait`, that is not always a failure.
fn status_of_failure<'c>(reply: &'c RpcReply, results: &Results) -> Status<'c> {
    let is = |kind: ResultKind| results.is_followed && kind.is_result_in(reply);
    if is(ResultKind::NotRun) {
        Status::NotRun(reply.reason())
    } else if is(ResultKind::Unknown) {
        Status::Unknown(reply.reason())
    } else if is(ResultKind::Running) {
        Status::Running
    } else {
        Status::Failed(reply.reason())
    }
}

/// Returns the nodes of which every reply was unexpected.
fn unasked_senders(results: &Results) -> BTreeSet<&str> {
    let unexpected = &results.stats.unexpected;
    let mut replies = BTreeMap::<_, usize>::new();
    for reply in results.replies.iter().filter(|reply| unexpected.contains_key(&reply.sender)) {
        *replies.entry(reply.sender.as_str()).or_default() += 1;
    }
    replies
        .into_iter()
        .filter(|(name, count)| unexpected.get(*name) == Some(count))
        .map(|(name, _)| name)
        .collect()
}

fn add_task_reply<'c>(node: Node<'c>, reply: &'c TaskReply<'_>, census: &mut Census<'c>) {
    let status = match (reply.outcome.gap, reply.outcome.state) {
        (Some(tasks::ResultGap::NotAsked), _) => Status::NotAsked,
        (Some(tasks::ResultGap::Unreported), _) => {
            Status::Unreported(reply.outcome.reason.trim_start_matches(tasks::UNREPORTED))
        }
        (None, tasks::State::Succeeded) => return census.add_reply(node, &reply.values),
        (None, tasks::State::Running) => Status::Running,
        (None, tasks::State::Failed) => Status::Failed(&reply.message),
        (None, tasks::State::NotRun) => Status::NotRun(&reply.message),
        (None, tasks::State::Silent) => Status::Silent,
    };
    census.add(node, status);
}
