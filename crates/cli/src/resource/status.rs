//! `antiphon status`: the state of one gateway in about ten lines, and a verdict.

mod buckets;
mod document;

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::{Daemon, EnrolmentFacts, RegionsFacts, Report, Severity, Use};
use antiphon_core::{BrokerView, Priority, QueueView, Snapshot};
use schemars::JsonSchema;
use serde::Serialize;

pub use self::document::{Document, document};
use super::{
    Total, certificates, drops,
    finding::{Finding, brief_findings, findings},
    millis, observe,
};
use crate::{
    output::{
        human,
        summary::{self, Detail},
        table::{Cell, Column, Table, Tone},
    },
    source::{absence, view::View},
};

/// The most gateways with the same fault that have a row each in a summary.
const ALIKE_MAX: usize = 10;
/// The position of the verdict in a gateway's row.
const VERDICT: usize = 7;

/// Returns one line for each topic. The verdict comes last and has one line for each finding.
#[must_use]
pub fn rows(report: &Report) -> Table {
    rows_with(report, Detail::Whole)
}

/// Returns the lines of [`rows`]. A summary counts what would be long lists.
pub(crate) fn rows_with(report: &Report, detail: Detail) -> Table {
    let Report { core, daemon, .. } = report;
    let mut pairs: Vec<(&str, Cell)> = vec![
        (
            "gateway",
            format!("{} of region {}, fabric {}", core.gateway, core.region, core.fabric).into(),
        ),
        ("state", state(core).into()),
        ("version", version(daemon).into()),
        ("broker", broker(&core.broker, daemon)),
        ("links", links_up(core).line("up")),
        ("regions", regions_reached(core).line("others reachable")),
        ("waiting", waiting(core, detail).into()),
    ];
    pairs.extend(absence::lines(core).into_iter().map(|line| ("absent", line.into())));
    pairs.extend(daemon.settings.known_for.map(|time| {
        ("nodes", format!("known for {} after they have left", human::span(time)).into())
    }));
    pairs.extend(daemon.regions.as_ref().map(|list| ("list", list_line(list).into())));
    pairs.extend(observe::summary(report).map(|summary| ("observed", summary.into())));
    pairs.extend(buckets::of(report).map(|bucket| ("bucket", bucket.line().into())));
    let certificates = certificates::lines(report).into_iter();
    pairs.extend(certificates.map(|line| ("certificate", Cell::from(line))));
    pairs.extend(certificates::ca_lines(report).into_iter().map(|line| ("CA", Cell::from(line))));
    pairs.extend(
        daemon.enrolment.as_ref().map(|enrolment| ("renewal", renewal(enrolment, report.at))),
    );
    pairs.extend([("messages", messages(core).into()), ("drops", drops_line(report).into())]);
    pairs.extend(refused(daemon).map(|line| ("refused", line)));
    pairs.extend(verdict(&match detail {
        Detail::Whole => findings(report),
        Detail::Summary => brief_findings(report),
    }));
    Table::pairs(pairs)
}

fn list_line(list: &RegionsFacts) -> String {
    if !list.has_list {
        return "none yet".to_owned();
    }
    let members = human::count(list.members as u64, "member");
    let file =
        list.outdated_file.as_ref().map(|file| format!("; {file} lacks removals or revocations"));
    let (removed, file) = (list.removed.len(), file.unwrap_or_default());
    format!("{members}, {removed} removed or refused, checksum {}{file}", list.digest)
}

/// Returns one row for each gateway, for `--all`.
#[must_use]
pub fn summary(view: &View) -> Table {
    let columns = vec![
        Column::words("GATEWAY"),
        Column::words("REGION"),
        Column::words("STATE"),
        Column::words("BROKER"),
        Column::numbers("LINKS"),
        Column::numbers("REGIONS"),
        Column::numbers("DROPS"),
        Column::words("VERDICT"),
        Column::numbers("UP").if_wide(),
        Column::numbers("CERTIFICATE").if_wide(),
        Column::words("VERSION").if_wide(),
    ];
    let mut table = Table::new(columns);
    table.rows = view.reports().map(summary_row).collect();
    let regions = view.asked_first().take(1).flat_map(|report| &report.core.regions);
    let lost: Vec<_> = regions.filter(|it| it.is_lost()).map(|it| it.region.clone()).collect();
    table.rows.extend(view.silent.iter().filter(|gateway| !gateway.away).map(|gateway| {
        let mut row = vec![gateway.gateway.as_str().into(), gateway.region.as_str().into()];
        let state = if lost.contains(&gateway.region) { "lost" } else { "no answer" };
        row.push(Cell::from(state).tone(Tone::Problem));
        row.extend(["-", "-", "-", "-"].map(Cell::from));
        row.push(Cell::from(gateway.reason.as_str()).tone(Tone::Problem));
        row.extend(["-", "-", "-"].map(Cell::from));
        row
    }));
    table
}

/// Returns the table of [`summary`](fn@summary) with one row for all good gateways, and one for many with the same
/// verdict.
pub(crate) fn brief_summary(view: &View) -> Table {
    let mut table = summary::shorten_cells(summary(view));
    let mut alike: BTreeMap<String, Vec<Vec<Cell>>> = BTreeMap::new();
    for row in table.rows.extract_if(.., |row| summary::has_fault(row)) {
        let verdict = row.get(VERDICT).map(|cell| cell.text.clone());
        alike.entry(verdict.unwrap_or_default()).or_default().push(row);
    }
    for rows in alike.into_values() {
        if rows.len() <= ALIKE_MAX {
            table.rows.extend(rows);
            continue;
        }
        let first = rows.iter().flatten().next().map_or("", |cell| &cell.text);
        table.rows.push(summary::merge(format!("{first} and {} more", rows.len() - 1), &rows));
    }
    summary::fold(table, "gateway", summary::has_fault)
}

fn summary_row(report: &Report) -> Vec<Cell> {
    let Report { core, daemon, .. } = report;
    let findings = findings(report);
    let verdict = match findings.split_first() {
        None => Cell::from("good").tone(Tone::Good),
        Some((worst, [])) => finding_cell(worst),
        Some((worst, more)) => {
            let cell = finding_cell(worst);
            Cell { text: format!("{} (and {} more)", cell.text, more.len()), ..cell }
        }
    };
    // The certificate for links does not outlast the CAs above it.
    let link = daemon.certificates.iter().filter(|own| own.of == Use::Link);
    let cas = link.flat_map(|own| &own.issuers).map(|ca| ca.not_after);
    let left = cas.fold(daemon.certificate.not_after, Duration::min).saturating_sub(report.at);
    let broker = if core.broker.up { ("up", Tone::Good) } else { ("away", Tone::Problem) };
    vec![
        core.gateway.as_str().into(),
        core.region.as_str().into(),
        core.state.label().into(),
        Cell::from(broker.0).tone(broker.1),
        links_up(core).short(),
        regions_reached(core).short(),
        drops::recent(report).count.into(),
        verdict,
        Cell::measure(human::span(daemon.uptime), millis(daemon.uptime)),
        Cell::measure(human::days(left), millis(left)),
        daemon.version.as_str().into(),
    ]
}

fn state(core: &Snapshot) -> String {
    let joined = match (core.joined, core.observes) {
        (true, true) => "observes requests and forwards none",
        (true, false) => "takes messages",
        (false, _) => "takes no messages",
    };
    format!("{}, {joined}", core.state.label())
}

fn version(daemon: &Daemon) -> String {
    format!("{}, up {}, process {}", daemon.version, human::span(daemon.uptime), daemon.pid)
}

fn broker(broker: &BrokerView, daemon: &Daemon) -> Cell {
    let since = human::span(broker.since);
    if !broker.up {
        return Cell::from(format!("not connected for {since}")).tone(Tone::Problem);
    }
    let lost = match daemon.broker.lost {
        0 => String::new(),
        lost => {
            format!(", {} lost because the gateway read too slowly", human::count(lost, "message"))
        }
    };
    let readers = match daemon.broker.readers {
        Some(0) if daemon.troubles.connection_limit.is_some() => {
            ", no readers because it has no free connections".to_owned()
        }
        None | Some(0) => String::new(),
        Some(readers) => format!(", {}", human::count(readers, "reader")),
    };
    let text = format!("up {since}, {}, nats-server {}{readers}{lost}", broker.url, broker.version);
    Cell::from(text).tone(Tone::Good)
}

/// The working part of a whole, such as the links that are up.
struct Share {
    part: usize,
    whole: usize,
    is_problem: bool,
}

impl Share {
    /// Returns the form for a line: `3 of 5 up`.
    fn line(&self, what: &str) -> Cell {
        self.cell(format!("{} of {} {what}", self.part, self.whole))
    }

    /// Returns the form for a table: `3/5`.
    fn short(&self) -> Cell {
        self.cell(format!("{}/{}", self.part, self.whole))
    }

    fn cell(&self, text: String) -> Cell {
        Cell::from(text).tone(if self.is_problem { Tone::Problem } else { Tone::Plain })
    }
}

fn links_up(core: &Snapshot) -> Share {
    let up = core.links.iter().filter(|link| link.state.is_up()).count();
    let away = core.away();
    let excused = core.links.iter().filter(|it| !it.state.is_up() && away.contains(&it.region));
    let whole = core.links.len() - excused.count();
    Share { part: up, whole, is_problem: up < whole }
}

fn regions_reached(core: &Snapshot) -> Share {
    let others: Vec<_> = core.regions.iter().filter(|region| !region.ours).collect();
    let reached = others.iter().filter(|region| region.route.is_some()).count();
    let is_problem = reached < others.len() && others.iter().any(|region| region.is_lost());
    Share { part: reached, whole: others.len(), is_problem }
}

fn waiting(core: &Snapshot, detail: Detail) -> String {
    let mut full: Vec<&QueueView> = core.queues.iter().filter(|queue| queue.bytes > 0).collect();
    let waits = |queue: &QueueView| {
        let what = match queue.priority {
            Priority::Message => String::new(),
            Priority::Event | Priority::Registration => format!(" of {}", queue.priority.label()),
        };
        format!("{}{what} for {}", human::bytes(queue.bytes), queue.region)
    };
    match detail {
        _ if full.is_empty() => "nothing".to_owned(),
        Detail::Whole => human::list(full.into_iter().map(waits)),
        Detail::Summary => {
            full.sort_by_key(|queue| std::cmp::Reverse(queue.bytes));
            summary::names(full.into_iter().map(waits)).unwrap_or_default()
        }
    }
}

fn renewal(enrolment: &EnrolmentFacts, at: Duration) -> Cell {
    let EnrolmentFacts { by, next, failures, trouble, .. } = enrolment;
    let next = next.map(|next| human::span(next.saturating_sub(at))).unwrap_or_default();
    match trouble {
        None => format!("by {by}, in {next}").into(),
        Some(trouble) => {
            let failed = human::count(u64::from(*failures), "attempt");
            let text = format!("by {by}: {}, {failed} failed, next in {next}", trouble.kind);
            Cell::from(text).tone(Tone::Warning)
        }
    }
}

fn messages(core: &Snapshot) -> String {
    let Account { created, delivered, dropped, in_doubt, pending } = Account::of(core);
    format!(
        "{created} sent, {delivered} delivered, {dropped} dropped, {in_doubt} in doubt, \
         {pending} pending"
    )
}

fn drops_line(report: &Report) -> String {
    let recent = drops::recent(report);
    let total = report.core.drops.iter().map(|view| view.count).total();
    format!("{} here in the last minute, {total} since the start", recent.count)
}

/// Returns the number of refused connections and statements by kind, since the start; `None` if
/// there are none.
fn refused(daemon: &Daemon) -> Option<Cell> {
    let words = daemon.refusals.iter().flat_map(|(place, kinds)| {
        let noun = if place == "gossip" { "gossip record" } else { place };
        kinds.iter().map(move |(kind, count)| format!("{} ({kind})", human::count(*count, noun)))
    });
    let words: Vec<String> = words.collect();
    let text = format!("{} since the start", words.join(", "));
    // A removed region may keep dialling.
    let mut kinds = daemon.refusals.values().flat_map(|kinds| kinds.keys());
    let is_expected = kinds.all(|kind| kind == antiphon_identity::IdentityError::REMOVED);
    let cell = Cell::from(text);
    (!words.is_empty()).then(|| if is_expected { cell } else { cell.tone(Tone::Warning) })
}

/// Returns `good`, or one line for each finding, the most severe first.
fn verdict(findings: &[Finding]) -> Vec<(&'static str, Cell)> {
    if findings.is_empty() {
        return vec![("verdict", Cell::from("good").tone(Tone::Good))];
    }
    let heads = std::iter::once("verdict").chain(std::iter::repeat(""));
    heads.zip(findings.iter().map(finding_cell)).collect()
}

fn finding_cell(finding: &Finding) -> Cell {
    let (word, tone) = match finding.severity {
        Severity::Problem => ("problem", Tone::Problem),
        Severity::Warning => ("warning", Tone::Warning),
    };
    Cell::from(format!("{word}: {}", finding.text)).tone(tone)
}

/// The sum of the units of all destinations.
#[derive(Debug, Serialize, JsonSchema)]
struct Account {
    /// Messages for one destination region that this gateway routed.
    created: u64,
    /// Messages that were published there and confirmed by the broker.
    delivered: u64,
    /// Dropped messages.
    dropped: u64,
    /// Messages whose outcome can no longer be found out.
    in_doubt: u64,
    /// Messages whose outcome is not known yet.
    pending: u64,
}

impl Account {
    fn of(core: &Snapshot) -> Self {
        let tallies = || core.tallies.iter().map(|view| &view.tally);
        Self {
            created: tallies().map(|tally| tally.created).total(),
            delivered: tallies().map(|tally| tally.delivered).total(),
            dropped: tallies().flat_map(|tally| tally.dropped.values()).total(),
            in_doubt: tallies().map(|tally| tally.in_doubt).total(),
            pending: core.tallies.iter().map(|view| view.pending).total(),
        }
    }
}
