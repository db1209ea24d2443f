//! `antiphon audit`.

mod logs;
mod moment;
mod quota;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::audit::AuditQuery;
use antiphon_core::{GatewayId, RegionId};
use anyhow::anyhow;

use self::{logs::Logs, moment::Moment};
use super::{ReportFormat, check_region};
use crate::{
    Exit, Failure,
    command::runtime,
    output::{human, screen::message, text::clean_line},
    resource::audit,
    source::{admin::AdminArgs, archive::Silent},
};

/// The arguments of `antiphon audit`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Only this request; the beginning of its ID is enough
    request: Option<String>,
    /// Only requests of this caller, such as alice or choria=alice.mcollective
    #[arg(long, value_name = "NAME")]
    caller: Option<String>,
    /// Only requests to this agent
    #[arg(long, value_name = "AGENT")]
    agent: Option<String>,
    /// Only requests of clients in this region
    #[arg(long, value_name = "REGION")]
    region: Option<RegionId>,
    /// Only events since this time: 30d, 2026-12-22 or 2026-12-22T14:30:00Z
    #[arg(long, value_name = "TIME")]
    since: Option<Moment>,
    /// Only events before this time
    #[arg(long, value_name = "TIME")]
    until: Option<Moment>,
    /// Number of latest events to show
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// Timeout for each answer of a gateway
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: ReportFormat,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Shows events from the audit logs of all gateways, the newest first.
///
/// # Errors
/// Fails if no gateway answers, or if the region is unknown.
pub fn run(args: &Args) -> Result<Exit, Failure> {
    runtime()?.block_on(args.show())
}

impl Args {
    async fn show(&self) -> Result<Exit, Failure> {
        let mut asked = self.admin.connect().await?;
        let report = asked.report().await?;
        check_region(&report, self.region.as_ref().map(RegionId::as_str))?;
        let query = self.query(report.at);
        let limit = usize::try_from(self.limit).unwrap_or(usize::MAX);
        let mut logs = Logs::new(asked, &report, self.region.as_ref(), self.timeout);
        let (events, is_complete) = logs.latest(query, limit).await?;
        // Other regions need not give access to their logs, so they matter only if they were named.
        let ours = self.region.as_ref().unwrap_or(&report.core.region);
        let is_silent = logs.silent.iter().any(|silent| silent.region == *ours);
        print_silent(&logs.silent);
        if !logs.has_answers() {
            return Err(Failure::problem(anyhow!("no gateway gave access to its audit log")));
        }
        let entries = events.entries();
        if let Some(format) = self.output.of_document() {
            let header = (&report).into();
            format.show(&audit::Document {
                header,
                events: &entries,
                more: !is_complete,
                silent: &logs.silent,
            })?;
        } else {
            self.output.screen().show_tables(&[audit::rows(&entries)])?;
            if let (false, Some(last)) = (is_complete, entries.last()) {
                message(format_args!("older events: add --until {}", clean_line(last.time())));
            }
        }
        Ok(if is_silent { Exit::Problem } else { Exit::Good })
    }

    fn query(&self, now: Duration) -> AuditQuery {
        AuditQuery {
            since: self.since.map(|since| since.before(now)).unwrap_or_default(),
            until: self.until.map(|until| until.before(now)),
            caller: self.caller.clone(),
            agent: self.agent.clone(),
            request: self.request.clone(),
            limit: usize::try_from(self.limit).unwrap_or(usize::MAX),
            at: None,
        }
    }
}

/// Prints which gateways did not answer. Most have the same reason: their region gives no access.
fn print_silent(silent: &[Silent]) {
    let mut reasons: BTreeMap<&str, BTreeSet<&GatewayId>> = BTreeMap::new();
    for Silent { gateway, reason, .. } in silent {
        reasons.entry(reason).or_default().insert(gateway);
    }
    for (reason, gateways) in reasons {
        message(format_args!("{}: {reason}", human::list(gateways)));
    }
}
