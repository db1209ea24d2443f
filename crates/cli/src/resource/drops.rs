//! `antiphon drops`: dropped messages with their reasons, and the latest examples.

mod meaning;

pub use meaning::{is_loss, meaning};

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::Report;
use antiphon_core::{DropExample, DropReason, RegionId, Snapshot};
use schemars::JsonSchema;
use serde::Serialize;

use super::{
    Total, add_count,
    document::{Header, Timestamp},
};
use crate::output::{
    human,
    table::{Cell, Column, Table},
};

/// Numbers of drops for one reason and destination.
#[derive(Debug, Default, Serialize, JsonSchema)]
struct Count {
    /// Messages that this gateway dropped, including those that other gateways routed.
    here: u64,
    /// The part of them that was dropped in the last minute.
    last_minute: u64,
    /// Messages that this gateway routed, and any gateway dropped.
    ours: u64,
}

/// Returns one row for each reason and destination.
pub fn rows(snapshot: &Snapshot) -> Table {
    let columns = vec![
        Column::words("REASON"),
        Column::words("TO"),
        Column::numbers("HERE"),
        Column::numbers("1 MIN"),
        Column::numbers("OURS"),
        Column::words("MEANING"),
    ];
    let rows = counts(snapshot).into_iter().map(|((reason, to), count)| {
        let to = Cell::optional(to);
        vec![
            reason.label().into(),
            to,
            count.here.into(),
            count.last_minute.into(),
            count.ours.into(),
            meaning(reason).into(),
        ]
    });
    let uncounted = snapshot.answers_in_doubt.iter().map(|(region, requests)| {
        let meaning = format!(
            "answers from {region} to {} may be missing: see antiphon requests",
            human::count(*requests, "request")
        );
        vec!["-".into(), "-".into(), "?".into(), "?".into(), "?".into(), meaning.into()]
    });
    Table::new(columns).or_say("nothing was dropped").with_rows(rows.chain(uncounted))
}

/// Returns the latest drops, newest first, at most `limit`.
pub fn example_rows(report: &Report, limit: usize) -> Table {
    let columns = vec![
        Column::numbers("AGO"),
        Column::words("REASON"),
        Column::words("TO"),
        Column::numbers("COUNT"),
        Column::words("SUBJECT"),
        Column::words("REQUEST").if_wide(),
        Column::numbers("SIZE").if_wide(),
    ];
    let latest = report.core.examples.iter().rev().take(limit);
    Table::new(columns).with_rows(latest.map(|example| example_row(example, report.at)))
}

fn example_row(example: &DropExample, now: Duration) -> Vec<Cell> {
    let dropped = &example.dropped;
    vec![
        human::span(now.saturating_sub(example.at)).into(),
        dropped.reason.label().into(),
        Cell::optional(dropped.to.as_ref()),
        dropped.count.into(),
        dropped.subject.as_str().into(),
        Cell::optional(dropped.request.as_ref()),
        human::bytes(dropped.size).into(),
    ]
}

fn counts(snapshot: &Snapshot) -> BTreeMap<(DropReason, Option<&RegionId>), Count> {
    let mut counts: BTreeMap<_, Count> = BTreeMap::new();
    for view in &snapshot.drops {
        let count = counts.entry((view.reason, view.to.as_ref())).or_default();
        add_count(&mut count.here, view.count);
        add_count(&mut count.last_minute, view.recent);
    }
    for view in snapshot.tallies.iter().chain(&snapshot.events) {
        for (reason, count) in &view.tally.dropped {
            let known = counts.entry((*reason, Some(&view.key.to))).or_default();
            add_count(&mut known.ours, *count);
        }
    }
    counts
}

/// Numbers of messages that this gateway dropped in the last minute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recent {
    /// All drops.
    pub count: u64,
    /// Drops of messages on their way between regions, without those that were refused before
    /// routing.
    pub units: u64,
}

/// Returns the drops of the last minute.
pub fn recent(report: &Report) -> Recent {
    let count = report.core.drops.iter().map(|view| view.recent).total();
    Recent { count, units: report.recent_losses() }
}

/// Dropped messages, and the reasons.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.drops.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// Ordered by reason and destination.
    drops: Vec<Drops<'a>>,
    /// Requests that stay in their region because no other region needs them. Nothing is lost.
    local: Vec<Local>,
    /// The latest messages that this gateway dropped, newest first.
    examples: Vec<Example<'a>>,
    /// The number of remembered requests whose answers may be missing, by the region of the nodes. A
    /// broker discards answers when the connection of a gateway breaks, and does not count them.
    #[schemars(extend("$comment" = "since 0.4.0"))]
    answers_in_doubt: &'a BTreeMap<RegionId, u64>,
}

/// The drops for one reason and destination.
#[derive(Debug, Serialize, JsonSchema)]
struct Drops<'a> {
    /// The reason; a stable label.
    reason: DropReason,
    /// The destination region; null if the message was refused before routing.
    to: Option<&'a RegionId>,
    #[serde(flatten)]
    count: Count,
}

/// The requests that stay in their region for one reason.
#[derive(Debug, Serialize, JsonSchema)]
struct Local {
    /// The reason; a stable label.
    reason: DropReason,
    /// The number of requests.
    count: u64,
    /// The part of them in the last minute.
    last_minute: u64,
}

/// One dropped message.
#[derive(Debug, Serialize, JsonSchema)]
struct Example<'a> {
    /// The time, RFC 3339 in UTC.
    at: Timestamp,
    /// The reason.
    reason: DropReason,
    /// The destination region.
    to: Option<&'a RegionId>,
    /// The subject that the message came from or was for, at most 256 characters of it.
    subject: &'a str,
    /// The id of the request, if it could be read.
    request: Option<&'a str>,
    /// The size of the payload.
    size_bytes: u64,
    /// The number of messages. It is more than one for a message to several nodes.
    count: u64,
}

/// Returns the drops for programs, with all examples, newest first.
pub fn document(report: &Report) -> Document<'_> {
    let core = &report.core;
    let drops = counts(core).into_iter().map(|((reason, to), count)| Drops { reason, to, count });
    let local = core.local.iter().map(|view| Local {
        reason: view.reason,
        count: view.count,
        last_minute: view.recent,
    });
    let examples = core.examples.iter().rev().map(|DropExample { at, dropped, .. }| Example {
        at: (*at).into(),
        reason: dropped.reason,
        to: dropped.to.as_ref(),
        subject: &dropped.subject,
        request: dropped.request.as_deref(),
        size_bytes: dropped.size,
        count: dropped.count,
    });
    Document {
        header: report.into(),
        drops: drops.collect(),
        local: local.collect(),
        examples: examples.collect(),
        answers_in_doubt: &core.answers_in_doubt,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_that_other_gateways_dropped_are_counted_too() {
        let report = include_bytes!("../../tests/golden/report.json");
        let mut report: Report = serde_json::from_slice(report).unwrap();
        let ours = |report: &Report| counts(&report.core).values().map(|count| count.ours).total();
        let messages = ours(&report);
        assert!(messages > 0);
        report.core.events.clone_from(&report.core.tallies);
        assert_eq!(ours(&report), 2 * messages);
    }
}
