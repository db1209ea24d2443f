//! `antiphon audit`: events of the audit logs of several gateways.

mod events;
mod gaps;

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::audit::{AuditEvent, AuditLine, SignedCaller};
use antiphon_core::{
    AuditedContent, AuditedRequest, AuditedTarget, DropReason, RegionId, RegionUnits,
    RejectedMessages, RejectedRegion, RequestContent, RequestView, RequestedNodes, ReturnedView,
    Tally, policy::CallerProof,
};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};

pub use self::{events::Events, gaps::Gap};
use super::{
    Total,
    document::Header,
    requests::{Merged, Outcome, caller, nodes, what},
};
use crate::{
    output::{
        human,
        table::{Cell, Column, Table, Tone},
    },
    source::archive::Silent,
};

/// Characters of a request id in a list.
const ID_SHOWN: usize = 10;

/// An event of one region, or a time in which its log has a gap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Entry {
    /// An event. Requests are merged from the lines of all gateways of the region.
    Event(AuditLine),
    /// No gateway of the region listened.
    Gap(Gap),
}

impl Entry {
    /// Returns the time of the event, or when the gap began.
    #[must_use]
    pub fn time(&self) -> &str {
        match self {
            Self::Event(line) => &line.timestamp,
            Self::Gap(gap) => &gap.from,
        }
    }
}

/// Returns one row for each entry.
#[must_use]
pub fn rows(entries: &[Entry]) -> Table {
    let columns = vec![
        Column::words("TIME"),
        Column::words("REGION"),
        Column::words("CALLER").at_most(24),
        Column::words("WHAT").at_most(30),
        Column::words("NODES").at_most(26),
        Column::words("REGIONS").at_most(20).if_wide(),
        Column::numbers("ANSWERS").if_wide(),
        Column::words("PROBLEMS"),
        Column::words("REQUEST").if_wide(),
        Column::words("HOST").if_wide(),
        Column::words("SIGNATURE").if_wide(),
        Column::words("GATEWAY").if_wide(),
    ];
    let mut table = Table::new(columns).or_say("no such event is in the audit logs");
    table.rows = entries.iter().map(row).collect();
    table
}

/// The cells that differ between the kinds of events.
#[derive(Default)]
struct Row {
    caller: Option<String>,
    what: Option<String>,
    nodes: Option<String>,
    regions: Option<String>,
    answers: Option<u64>,
    problems: Vec<String>,
    request: Option<String>,
    host: Option<String>,
    signature: Option<&'static str>,
}

fn row(entry: &Entry) -> Vec<Cell> {
    let (region, gateway, row) = match entry {
        Entry::Event(line) => (&line.region, Some(&line.gateway), Row::of(line)),
        Entry::Gap(gap) => (&gap.region, None, Row::of_gap(gap)),
    };
    let problems = Cell::from(human::list(&row.problems));
    let is_problem = !row.problems.is_empty();
    vec![
        second(entry.time()).into(),
        region.as_str().into(),
        Cell::optional(row.caller),
        Cell::optional(row.what),
        Cell::optional(row.nodes),
        Cell::optional(row.regions),
        Cell::optional(row.answers.filter(|answers| *answers > 0)),
        if is_problem { problems.tone(Tone::Problem) } else { problems },
        Cell::optional(row.request.map(|id| id.chars().take(ID_SHOWN).collect::<String>())),
        Cell::optional(row.host),
        Cell::optional(row.signature),
        Cell::optional(gateway),
    ]
}

/// Returns a time as people write it, without the fraction of the second.
fn second(time: &str) -> String {
    time.split('.').next().unwrap_or_default().replace('T', " ")
}

impl Row {
    fn of(line: &AuditLine) -> Self {
        match &line.event {
            AuditEvent::Request(entry) | AuditEvent::Outcome(entry) => {
                Self::of_request(&line.region, entry)
            }
            AuditEvent::Command { operator, command, detail } => Self {
                caller: Some(operator.clone()),
                what: Some(format!("{command} {detail}").trim_end().to_owned()),
                ..Self::default()
            },
            AuditEvent::Signature(signed) => {
                let SignedCaller { caller, vouched_as, request_id, from, .. } = signed;
                Self {
                    caller: Some(caller.clone()),
                    what: Some(format!("signed as {vouched_as}")),
                    regions: Some(from.to_string()),
                    request: request_id.clone(),
                    ..Self::default()
                }
            }
            AuditEvent::SignatureRefused { from, reason, .. } => Self {
                what: Some("not signed".to_owned()),
                regions: Some(from.to_string()),
                problems: vec![reason.clone()],
                ..Self::default()
            },
            AuditEvent::Missing { lines } => Self::of_problem(
                format!("{} missing", human::count(*lines, "line")),
                format!("the disk of {} was full", line.gateway),
            ),
            AuditEvent::Ended { .. } => Self::of_problem(
                format!("{} was killed", line.gateway),
                "its last second may be missing".to_owned(),
            ),
            AuditEvent::Listening | AuditEvent::NotListening | AuditEvent::Unknown => {
                Self::default()
            }
        }
    }

    fn of_request(region: &RegionId, entry: &AuditedRequest) -> Self {
        let merged = Merged { request: view(region, entry), parts: Vec::new() };
        let outcome = Outcome::of(&merged);
        let content = entry.content.as_ref();
        Self {
            caller: caller(&merged.request).map(str::to_owned),
            what: what(&merged.request).or_else(|| Some(entry.subject.clone())),
            nodes: nodes(&merged.request),
            regions: Some(human::list(outcome.reached())),
            answers: Some(outcome.answers()),
            problems: outcome.problems(),
            request: Some(entry.request.clone()).filter(|id| !id.is_empty()),
            host: content.and_then(|content| content.sender.clone()),
            signature: content.and_then(|content| content.signature).map(|proof| match proof {
                CallerProof::Verified => "verified",
                CallerProof::Refused => "invalid",
                CallerProof::Unasked => "-",
            }),
        }
    }

    fn of_gap(gap: &Gap) -> Self {
        let what = "no gateway listened".to_owned();
        Self::of_problem(what, format!("until {}", second(&gap.until)))
    }

    fn of_problem(what: String, problem: String) -> Self {
        Self { what: Some(what), problems: vec![problem], ..Self::default() }
    }
}

/// Returns a request in the form in which `antiphon requests` shows it.
fn view(region: &RegionId, entry: &AuditedRequest) -> RequestView {
    let lost = |to: &RegionId| entry.lost.get(to).cloned().unwrap_or_default();
    let units = |(to, created): (&RegionId, &u64)| {
        let (dropped, in_doubt) = (lost(to), entry.in_doubt.get(to).copied().unwrap_or_default());
        let failed = dropped.values().chain([&in_doubt]).total();
        let delivered = created.saturating_sub(failed);
        let created = delivered.saturating_add(failed);
        let tally = Tally { created, delivered, dropped, in_doubt, ..Tally::default() };
        RegionUnits { region: to.clone(), tally, pending: 0 }
    };
    let rejected =
        |(reason, count): (&DropReason, &u64)| RejectedMessages { reason: *reason, count: *count };
    let kept_from = entry.not_sent.iter().flat_map(|(region, reasons)| {
        reasons.iter().map(|(why, count)| RejectedRegion {
            region: region.clone(),
            why: why.to_string(),
            count: *count,
        })
    });
    let regions: BTreeSet<&RegionId> =
        entry.answers.keys().chain(entry.lost_answers.keys()).collect();
    let returned = regions.into_iter().map(|from| ReturnedView {
        region: from.clone(),
        published: entry.answers.get(from).copied().unwrap_or_default(),
        dropped: entry.lost_answers.get(from).cloned().unwrap_or_default(),
    });
    RequestView {
        request: entry.request.clone(),
        first: Duration::ZERO,
        last: Duration::ZERO,
        version: 0,
        content: entry.content.as_ref().map(|content| of_content(region, entry, content)),
        asked: None,
        messages: entry.messages,
        refused: entry.refused.iter().map(rejected).collect(),
        local: entry.local.iter().map(rejected).collect(),
        kept_from: kept_from.collect(),
        sent: entry.sent.iter().map(units).collect(),
        returned: returned.collect(),
        published: Vec::new(),
        answered: Vec::new(),
        vouched: Vec::new(),
        observed: None,
    }
}

fn of_content(from: &RegionId, entry: &AuditedRequest, content: &AuditedContent) -> RequestContent {
    let nodes = match content.target {
        AuditedTarget::All => RequestedNodes::All,
        AuditedTarget::Service => RequestedNodes::Service,
        AuditedTarget::Named => RequestedNodes::Named {
            first: entry.nodes.first().cloned().unwrap_or_default(),
            count: Some(entry.messages.max(entry.nodes.len() as u64)),
        },
    };
    RequestContent {
        from: from.clone(),
        is_federated: false,
        caller: content.caller.clone(),
        collective: content.collective.clone(),
        agent: content.agent.clone(),
        action: content.action.clone(),
        task: content.task.clone(),
        nodes,
        conditions: content.conditions.clone(),
    }
}

/// Events from the audit logs of all gateways.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.audit.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    pub header: Header<'a>,
    /// The events, the newest first, in the format of the log itself: antiphon.audit-log.v1.
    /// Requests include their outcome, and are merged from the logs of all gateways of their
    /// region. The event gap is a time in which no gateway of the region listened, from timestamp
    /// until until.
    #[schemars(with = "Vec<Map<String, Value>>")]
    pub events: &'a [Entry],
    /// True if there are older events.
    pub more: bool,
    /// The gateways that did not answer.
    pub silent: &'a [Silent],
}
