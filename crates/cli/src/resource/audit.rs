//! `antiphon audit`: events of the audit logs of several gateways.

mod events;
mod gaps;
mod journeys;

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::audit::{AuditEvent, AuditLine, SignedCaller};
use antiphon_core::{
    AuditedContent, AuditedRequest, AuditedTarget, BodyFault, DropReason, GatewayId, RegionId,
    RegionUnits, RejectedMessages, RejectedRegion, RequestContent, RequestView, RequestedNodes,
    ReturnedView, Tally, policy::CallerProof,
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
    /// Messages with the mark of the fabric, more than the logs show that gateways have published.
    Claim {
        /// The merged lines.
        #[serde(flatten)]
        line: AuditLine,
        /// False if no gateway of the region accepted them; `None` if a log could not show that.
        accepted: Option<bool>,
    },
    /// No gateway of the region listened.
    Gap(Gap),
}

impl Entry {
    /// Returns the time of the event, or when the gap began.
    pub fn time(&self) -> &str {
        match self {
            Self::Event(line) | Self::Claim { line, .. } => &line.timestamp,
            Self::Gap(gap) => &gap.from,
        }
    }

    /// Returns true for a request of which the log may lack names of nodes.
    pub fn lacks_names(&self) -> bool {
        let Self::Event(line) = self else { return false };
        line.event.request().is_some_and(AuditedRequest::lacks_names)
    }
}

/// Returns one row for each entry.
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
    let rows = entries.iter().map(row);
    Table::new(columns).or_say("no such event is in the audit logs").with_rows(rows)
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
        Entry::Claim { line, accepted } => {
            let mut row = Row::of(line);
            let verdict = match accepted {
                Some(_) => "no gateway recorded accepting it",
                None => "not all logs can confirm that",
            };
            let origin = line.event.request().and_then(|entry| entry.claimed_origin.as_deref());
            row.problems.push(format!("claims to be from {}: {verdict}", origin.unwrap_or("?")));
            (&line.region, Some(&line.gateway), row)
        }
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
            AuditEvent::Outcome(entry) if entry.request.is_empty() => Self {
                what: Some("answers to unknown requests".to_owned()),
                ..Self::of_request(&line.region, entry)
            },
            AuditEvent::Request(entry) | AuditEvent::Outcome(entry) => {
                Self::of_request(&line.region, entry)
            }
            AuditEvent::Received(entry) | AuditEvent::Claimed(entry) => {
                let row = Self::of_request(&line.region, entry);
                let is_published = entry.refused.values().total() < entry.messages;
                let caller = match (row.caller, &entry.from) {
                    (Some(caller), Some(from)) => Some(format!("{caller} from {from}")),
                    (caller, _) => caller,
                };
                Self { caller, regions: is_published.then(|| line.region.to_string()), ..row }
            }
            AuditEvent::Order { from, operator, command, detail, .. } => Self {
                caller: Some(format!("{operator} from {from}")),
                what: Some(format!("{command} {detail}")),
                ..Self::default()
            },
            AuditEvent::Bucket { from, bucket, changes } => Self {
                caller: Some(format!("region {from}")),
                what: Some(format!(
                    "bucket {bucket}: {} written, {} removed, {}",
                    changes.written,
                    changes.removed,
                    human::count(changes.local_writes, "local write")
                )),
                ..Self::default()
            },
            AuditEvent::Overflow { lines, callers } => Self {
                caller: callers.iter().max_by_key(|(_, lines)| **lines).map(|most| most.0.clone()),
                what: Some(format!("{} in the overflow", human::count(*lines, "line"))),
                ..Self::default()
            },
            AuditEvent::Removed { until, .. } => Self::of_problem(
                format!("the log of {} was full", line.gateway),
                format!("lines until {} were deleted", second(until)),
            ),
            AuditEvent::ClockJump { by_ms } => {
                let by = human::span(Duration::from_secs((by_ms.unsigned_abs() + 500) / 1000));
                let direction = if *by_ms < 0 { "back" } else { "ahead" };
                Self::of_problem(
                    format!("the clock of {} jumped", line.gateway),
                    format!("{by} {direction}"),
                )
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
            AuditEvent::Listening
            | AuditEvent::NotListening
            | AuditEvent::Continued { .. }
            | AuditEvent::Unknown => Self::default(),
        }
    }

    fn of_request(region: &RegionId, entry: &AuditedRequest) -> Self {
        let merged = Merged::of(view(region, entry));
        let outcome = Outcome::of(&merged);
        let content = entry.content.as_ref();
        let body = content.and_then(|content| content.body).map(|fault| match fault {
            BodyFault::Ambiguous => "its body is ambiguous, so its action is unknown",
            BodyFault::TooLarge => "it is too large to log its action",
            BodyFault::Unreadable => "its body cannot be read",
        });
        Self {
            caller: caller(&merged.request).map(str::to_owned),
            what: what(&merged.request).or_else(|| Some(entry.subject.clone())),
            nodes: nodes(&merged.request),
            regions: Some(human::list(outcome.reached())),
            answers: Some(outcome.answers()),
            problems: body.map(str::to_owned).into_iter().chain(outcome.problems()).collect(),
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
        unreachable: Default::default(),
        for_other_regions: 0,
        siblings: Vec::new(),
        sent: entry.sent.iter().map(units).collect(),
        returned: returned.collect(),
        published: Vec::new(),
        answered: Vec::new(),
        answers_in_doubt: Default::default(),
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
            count: Some(entry.named()),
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
    /// until until. The event received is left out if the region of the client has logged the
    /// request, and claimed if another gateway has received it. Otherwise claimed has the key
    /// accepted: false, or null if not all logs of the region could be checked.
    #[schemars(with = "Vec<Map<String, Value>>")]
    pub events: &'a [Entry],
    /// True if there are older events.
    pub more: bool,
    /// The gateways that did not answer, and those that have stopped.
    pub silent: &'a [Silent],
    /// The parts of the other logs that are missing in the searched time.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    pub unread: &'a [Unread],
}

/// A part of a gateway's log that could not be searched.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Unread {
    /// The gateway.
    pub gateway: GatewayId,
    /// Its region.
    pub region: RegionId,
    /// The part and the reason, for people.
    pub reason: String,
}
