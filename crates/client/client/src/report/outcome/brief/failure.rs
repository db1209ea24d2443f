//! Chooses the failure with which a command ends.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use antiphon_output::human;
use antiphon_wire::Identity;

use super::names::fold;
use super::{COLUMNS, FAILURE_ROWS_MAX};
use crate::job::{Progress, State};
use crate::text::{cut_middle, message_line};

/// The number of characters for the names of the nodes.
const NAMES_WIDTH: usize = 44;
/// The number of characters that the reason keeps, however long the names are.
const REASON_WIDTH_MIN: usize = 30;
/// The beginning of a job's message for a node that has refused its request.
const NOT_RUN: &str = "not run: ";

/// The commonest reason why nodes have not succeeded.
#[derive(Debug)]
pub(crate) struct Failure {
    /// The text before the reason, which names the nodes.
    lead: String,
    reason: String,
}

impl Failure {
    /// Returns the commonest failure. `reported` has the reasons of this run by node, which may have more than
    /// a job keeps. Reasons with the same `wording` count as one.
    pub(crate) fn commonest(
        progress: &Progress,
        reported: &BTreeMap<String, String>,
        wording: impl Fn(&str) -> String,
    ) -> Option<Self> {
        let stored = |state| {
            let nodes = progress.in_state(state);
            nodes.filter_map(|node| Some((node.as_str(), progress.messages.of(node)?)))
        };
        let mut failed: BTreeMap<_, _> = progress
            .in_state(State::Failed)
            .map(|node| (node.as_str(), "no reason given"))
            .collect();
        failed.extend(stored(State::Failed));
        // A playbook reports its silent nodes as failed too.
        let is_failed =
            |node: &str| progress.state_by_name(node).is_none_or(|it| it == State::Failed);
        let reported = reported.iter().filter(|(node, _)| is_failed(node));
        failed.extend(reported.map(|(node, reason)| (node.as_str(), reason.as_str())));
        // A large fleet always has disabled nodes, which must not hide a rarer failure.
        let disabled = progress.disabled_nodes().map(Identity::as_str);
        let mut not_run: BTreeMap<_, _> =
            disabled.filter_map(|node| failed.remove_entry(node)).collect();
        not_run.extend(stored(State::Missed));
        Self::among("Failed on", &failed, &wording)
            .or_else(|| Self::among("No result from", &stored(State::Silent).collect(), &wording))
            .or_else(|| Self::among("Not run on", &not_run, &wording))
    }

    fn among(
        label: &str,
        reasons: &BTreeMap<&str, &str>,
        wording: impl Fn(&str) -> String,
    ) -> Option<Self> {
        let mut kinds = BTreeMap::<_, (&str, BTreeSet<&str>)>::new();
        for (node, reason) in reasons {
            kinds
                .entry(wording(reason))
                .or_insert_with(|| (reason, BTreeSet::new()))
                .1
                .insert(node);
        }
        let (reason, nodes) = kinds.into_values().min_by_key(|(_, nodes)| Reverse(nodes.len()))?;
        let names = fold(&nodes, 0, NAMES_WIDTH, NAMES_WIDTH);
        let lead = match (reasons.len() - nodes.len()) as u64 {
            0 => format!("{label} {names}: "),
            others => {
                format!(
                    "{label} {names} ({} with other errors): ",
                    human::count(others, "more node")
                )
            }
        };
        Some(Self { lead, reason: message_line(reason.strip_prefix(NOT_RUN).unwrap_or(reason)) })
    }

    /// Returns the line for a command that has no other closing lines about its failures.
    pub(crate) fn line(&self) -> String {
        self.line_within(FAILURE_ROWS_MAX * COLUMNS)
    }

    /// Returns the line, cut to `width` characters. The reason keeps both ends, because the first names what
    /// has failed, and programs print the cause last.
    pub(super) fn line_within(&self, width: usize) -> String {
        let room = width.saturating_sub(self.lead.chars().count() + 1).max(REASON_WIDTH_MIN);
        format!("{}{}", self.lead, cut_middle(&self.reason, room / 2, room - room / 2))
    }
}
