//! `antiphon audit`.

mod coverage;
mod log;
mod logs;
mod moment;
mod quota;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::{
    Report,
    audit::{AuditQuery, timestamp},
};
use antiphon_core::{GatewayId, RegionId};
use anyhow::anyhow;

use self::{
    coverage::Period,
    log::Log,
    logs::{Found, Logs},
    moment::Moment,
};
use super::{ReportFormat, check_region};
use crate::{
    Exit, Failure,
    output::{CommandLine, human, screen::message, text::clean_line},
    resource::audit::{self, Entry, Unread},
    source::{absence, admin::AdminArgs, archive::Silent},
};

/// The arguments of `antiphon audit`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Only this request; the first characters of its ID are enough
    request: Option<String>,
    /// Only requests from this caller, such as alice, ann.lee or choria=alice.mcollective
    #[arg(long, value_name = "NAME")]
    caller: Option<String>,
    /// Only requests to this agent
    #[arg(long, value_name = "AGENT")]
    agent: Option<String>,
    /// Only requests addressed to this node, and broadcasts, because they may have reached it
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    node: Option<String>,
    /// Only the logs of this region
    #[arg(long, value_name = "REGION")]
    region: Option<RegionId>,
    /// Only events since this time: 30d, 2026-12-22 or 2026-12-22T14:30:00+01:00
    #[arg(long, value_name = "TIME")]
    since: Option<Moment>,
    /// Only events before this time
    #[arg(long, value_name = "TIME")]
    until: Option<Moment>,
    /// The number of most recent events to show
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// How long to wait for each reply from a gateway
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: ReportFormat,
    #[command(flatten)]
    admin: AdminArgs,
}

impl Args {
    /// Shows events from the audit logs of all gateways, the newest first.
    pub async fn run(&self) -> Result<Exit, Failure> {
        let mut asked = self.admin.connect().await?;
        let report = asked.report().await?;
        check_region(&report, self.region.as_ref().map(RegionId::as_str))?;
        let query = self.query(report.at);
        let mut search = Logs::new(asked, &report, self.region.as_ref(), self.timeout);
        let Found { mut events, cut, logs } = search.latest(&query).await?;
        let period = Period {
            since: cut.clone().or(self.since.map(|_| timestamp(query.since))),
            until: query.until.map(timestamp),
        };
        let (mut silent, unread) = (search.silent, coverage::unread(&logs, &period));
        silent.extend(coverage::stopped(&report, self.region.as_ref(), (&logs, &silent), &period));
        absence::excuse(&mut silent, &report.core);
        print_silent(&silent);
        if logs.is_empty() {
            return Err(Failure::problem(anyhow!("no gateway gave access to its audit log")));
        }
        let old = logs.iter().filter(|log| log.state.is_none()).map(|log| &log.target.region);
        let partial =
            silent.iter().map(|all| &all.region).chain(unread.iter().map(|all| &all.region));
        old.chain(partial).for_each(|region| events.set_unchecked(region.clone()));
        let entries = events.entries();
        if let Some(format) = self.output.of_document() {
            format.show(&audit::Document {
                header: (&report).into(),
                events: &entries,
                more: cut.is_some(),
                silent: &silent,
                unread: &unread,
            })?;
        } else {
            self.output.screen().show_tables(&[audit::rows(&entries)])?;
            if let Some(cut) = &cut {
                message(format_args!("older events: {}", older(cut)));
            }
        }
        self.print_notes(&entries, &logs, &unread);
        let is_missing = |one: &Silent| !one.away && self.is_needed(one, &report, &logs, &silent);
        let is_partial = !unread.is_empty() || silent.iter().any(is_missing);
        Ok(if is_partial { Exit::Problem } else { Exit::Good })
    }

    /// Returns true if the result is partial without the log of this gateway. Other regions need not
    /// give access to their logs.
    fn is_needed(&self, silent: &Silent, report: &Report, logs: &[Log], all: &[Silent]) -> bool {
        silent.region == *self.region.as_ref().unwrap_or(&report.core.region)
            || logs.iter().any(|log| log.target.region == silent.region)
            || !all.iter().any(|other| other.region == silent.region && declines(&other.reason))
    }

    /// Prints what the events lack, and what may not belong to them.
    fn print_notes(&self, entries: &[Entry], logs: &[Log], unread: &[Unread]) {
        for Unread { gateway, reason, .. } in unread {
            message(format_args!("{gateway}: {}", clean_line(reason)));
        }
        let similar: BTreeSet<_> = logs.iter().flat_map(|log| &log.similar_callers).collect();
        if !similar.is_empty() {
            let names = human::list(similar.into_iter().map(|name| clean_line(name)));
            message(format_args!("not shown, because they are other callers: {names}"));
        }
        let unsure = entries.iter().filter(|entry| entry.lacks_names()).count();
        if self.node.is_some() && unsure > 0 {
            let requests = human::count(unsure as u64, "request");
            message(format_args!(
                "{requests} may be for other nodes: audit logs of 0.1.0 have only 100 names"
            ));
        }
    }

    fn query(&self, now: Duration) -> AuditQuery {
        AuditQuery {
            caller: self.caller.clone(),
            since: self.since.map(|since| since.before(now)).unwrap_or_default(),
            until: self.until.map(|until| until.before(now)),
            agent: self.agent.clone(),
            request: self.request.clone(),
            node: self.node.clone(),
            limit: usize::try_from(self.limit).unwrap_or(usize::MAX),
            ..AuditQuery::default()
        }
    }
}

/// Returns true if a gateway gave no log on purpose, and not because of a fault. All releases report
/// that only in words.
fn declines(reason: &str) -> bool {
    ["`admin.answer`", "keeps no audit log", "shuts out region", "has shut out"]
        .iter()
        .any(|words| reason.contains(words))
}

/// Returns the option that continues a search. The time may be any text of another region.
fn older(cut: &str) -> CommandLine {
    CommandLine::new("add").option("--until", clean_line(cut))
}

/// Prints which gateways did not answer. Most have the same reason: their region gives no access.
fn print_silent(silent: &[Silent]) {
    let mut reasons: BTreeMap<&str, BTreeSet<&GatewayId>> = BTreeMap::new();
    for Silent { gateway, reason, .. } in absence::print_away(silent) {
        reasons.entry(reason).or_default().insert(gateway);
    }
    for (reason, gateways) in reasons {
        message(format_args!("{}: {}", human::list(gateways), clean_line(reason)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_that_fails_has_not_declined() {
        use antiphon_core::AskFailure;
        for failure in [AskFailure::Late, AskFailure::NoRoute, AskFailure::Busy] {
            assert!(!declines(&failure.to_string()), "{failure}");
        }
        assert!(declines("its region answers this only for the regions in `admin.answer`"));
    }

    #[test]
    fn the_time_in_the_suggested_option_is_one_word() {
        let time = "2026-12-24T07:00:00.000Z";
        assert_eq!(older(time).as_str(), format!("add --until {time}"));
        assert_eq!(older("9;$(id)").as_str(), "add --until '9;$(id)'");
    }
}
