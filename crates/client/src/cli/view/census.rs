//! Collects every node that a command was meant for: from its replies, its search and its job.

use std::collections::BTreeSet;

use antiphon_wire::Identity;
use serde_json::{Map, Value};

use crate::cli::discovery::Found;
use crate::client::Client;
use crate::grouping::{Blind, Census, Node, Status};
use crate::job::{Gap, Reason, Scope, State};
use crate::missed::UNKNOWN_REGION;
use crate::regions::Place;
use crate::rpc::Gathered;
use crate::show_if::{self, Condition, Match};
use crate::tasks::{self, Outcome};

/// All that a command has learned about its nodes, apart from its job.
pub(in crate::cli) struct Fleet<'a> {
    pub(in crate::cli) replies: Replies<'a>,
    pub(in crate::cli) found: &'a Found,
    /// The listed nodes that were not asked, because they have not answered a ping.
    pub(in crate::cli) absent: &'a [Identity],
}

pub(in crate::cli) enum Replies<'a> {
    Action(&'a Gathered),
    /// The outcomes, each with the values by which it is grouped.
    Task(Vec<(&'a Outcome, Map<String, Value>)>),
}

impl Fleet<'_> {
    pub(super) fn has_several_nodes(&self) -> bool {
        match &self.replies {
            Replies::Action(gathered) => gathered.results.stats.discovered > 1,
            Replies::Task(outcomes) => outcomes.len() > 1,
        }
    }

    /// Returns true if there is a sign of a region besides the client's own.
    pub(super) fn has_other_regions(&self, client: &Client) -> bool {
        let missing = self.found.reach.shortfall.regions();
        client.regions.has_remote() || !missing.regions.is_empty() || !missing.away.is_empty()
    }

    /// Returns the names of the nodes that have reported a failure.
    pub(super) fn failed(&self) -> BTreeSet<&str> {
        match &self.replies {
            Replies::Action(gathered) => {
                let failed = gathered.results.replies.iter().filter(|reply| !reply.status.is_ok());
                failed.map(|reply| reply.sender.as_str()).collect()
            }
            Replies::Task(outcomes) => outcomes
                .iter()
                .filter(|(outcome, _)| outcome.state == tasks::State::Failed)
                .map(|(outcome, _)| outcome.node.as_str())
                .collect(),
        }
    }

    /// Returns all nodes. The sources come in the order of their weight, because a node is taken only once.
    pub(super) fn census<'c>(
        &'c self,
        conditions: &[Condition],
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
            Replies::Action(gathered) => {
                add_replies(gathered, conditions, own_region, &mut census);
                for name in &gathered.results.stats.no_responses {
                    // After an interrupt, the statistics count the later batches as silent too.
                    let state = client.job.progress().state_by_name(name);
                    let is_unasked = state.is_some_and(State::is_waiting);
                    census.add(
                        locate(name),
                        if is_unasked { Status::NotAsked } else { Status::Silent },
                    );
                }
            }
            Replies::Task(outcomes) => {
                for (outcome, data) in outcomes {
                    let node = locate(outcome.node.as_str());
                    match outcome.state {
                        tasks::State::Succeeded => census.add_reply(node, data),
                        tasks::State::Running => census.add(node, Status::Running),
                        tasks::State::Failed => census.add(node, Status::Failed(&outcome.reason)),
                        tasks::State::NotRun => census.add(node, Status::NotRun(&outcome.reason)),
                        tasks::State::Silent => {
                            let refusal = outcome.reason.strip_prefix(tasks::UNREPORTED);
                            census.add(node, refusal.map_or(Status::Silent, Status::Unreported));
                        }
                    }
                }
            }
        }
        self.add_shortfall(client, &mut census);
        add_job(client, locate, &mut census);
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
            census.add_unnamed(region, nodes.unnamed(), status);
            if nodes.uncertain {
                census.add_blind(known, Blind::Uncertain);
            }
        }
    }
}

fn add_replies<'c>(
    gathered: &'c Gathered,
    conditions: &[Condition],
    own_region: &'c str,
    census: &mut Census<'c>,
) {
    let node = |name: &'c str, place: &'c Place| Node { name, region: place.region(own_region) };
    for (reply, place) in gathered.replies() {
        let node = node(&reply.sender, place);
        if !reply.status.is_ok() {
            census.add_other_reply(node, Status::Failed(reply.reason()));
            continue;
        }
        match show_if::test(conditions, &reply.data) {
            Match::Yes => census.add_reply(node, &reply.data),
            Match::No => census.add_other_reply(node, Status::NotSelected),
            Match::NotANumber(_) => census.add_other_reply(node, Status::NotComparable),
        }
    }
    for (name, place) in &gathered.silent_namesakes {
        census.add(node(name, place), Status::Silent);
    }
}

/// Adds the nodes of the job that this run has not asked, and the regions that no run has reached.
fn add_job<'c>(client: &'c Client, locate: impl Fn(&'c str) -> Node<'c>, census: &mut Census<'c>) {
    let progress = client.job.progress();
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
            Some(State::Missed) => Status::NotAsked,
            Some(State::Absent) => Status::MaybeMissed,
        };
        let located = locate(node.as_str());
        census
            .add(Node { region: located.region.or(progress.regions.of(node)), ..located }, status);
    }
    let Scope::Regions(open) = &progress.scope else { return };
    for (region, gap) in open {
        match gap {
            Gap::Unreached | Gap::Unexpected => census.add_blind(Some(region), Blind::Unreached),
            Gap::Unnamed(_) | Gap::Unlisted => census.add_blind(Some(region), Blind::Uncertain),
        }
    }
}
