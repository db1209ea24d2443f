//! `antiphon events`: starts and stops of nodes, and new states of their autonomous agents.

use antiphon_admin::{Answer, Report};
use antiphon_core::{NodeChangeView, NodeChangesView, RegionId};
use schemars::JsonSchema;
use serde::Serialize;

use super::document::{Header, Timestamp};
use crate::output::{
    human,
    table::{Cell, Column, Table, Tone},
};
use crate::source::archive::Silent;

/// Returns a row for each event, the oldest first.
pub fn rows(answers: &[Answer<NodeChangesView>]) -> Table {
    let columns = ["TIME", "REGION", "NODE", "EVENT"].map(Column::words).into();
    let rows = by_time(answers).into_iter().map(|(region, event)| row(region, event));
    Table::new(columns).or_say("no events in the last hour").with_rows(rows)
}

/// New events of nodes in one region, from one of its gateways, the oldest first.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.events.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// The events.
    events: Vec<Event<'a>>,
    /// The gateways whose events are missing, in a document without events. Left out if there are none.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    #[schemars(extend("$comment" = "since 0.2.0"))]
    silent: &'a [Silent],
}

/// One event.
#[derive(Debug, Serialize, JsonSchema)]
struct Event<'a> {
    /// The time when the gateway heard of it.
    at: Timestamp,
    /// The name of the node.
    node: &'a str,
    /// The event, for people.
    event: &'a str,
}

/// Returns the events that one gateway has read from its broker, for programs.
pub fn document(answer: &Answer<NodeChangesView>) -> Document<'_> {
    let events = answer.content.changes.iter().map(|event| Event {
        at: event.at.into(),
        node: event.node.as_str(),
        event: &event.text,
    });
    Document { header: answer.into(), events: events.collect(), silent: &[] }
}

/// Returns the document that names the gateways whose events are missing.
pub(crate) fn silence<'a>(report: &'a Report, silent: &'a [Silent]) -> Document<'a> {
    Document { header: report.into(), events: Vec::new(), silent }
}

fn by_time(answers: &[Answer<NodeChangesView>]) -> Vec<(&RegionId, &NodeChangeView)> {
    let of_one = answers.iter().map(|answer| (&answer.region, &answer.content.changes));
    let mut all: Vec<_> = of_one
        .flat_map(|(region, events)| events.iter().map(move |event| (region, event)))
        .collect();
    all.sort_by_key(|(_, event)| event.at);
    all
}

fn row(region: &RegionId, event: &NodeChangeView) -> Vec<Cell> {
    let text = Cell::from(event.text.as_str());
    vec![
        human::moment(event.at).into(),
        region.as_str().into(),
        event.node.as_str().into(),
        if event.is_stop { text.tone(Tone::Warning) } else { text },
    ]
}
