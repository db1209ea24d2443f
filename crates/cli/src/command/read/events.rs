//! `antiphon events`.

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::{Answer, Report};
use antiphon_core::{GatewayId, NodeChangesView, RegionId, RegionView};
use antiphon_wire::Identity;
use tokio::time::sleep;

use super::{ReportFormat, check_region};
use crate::{
    Exit, Failure,
    output::{
        human, render,
        screen::{message, print},
    },
    resource::events,
    source::{admin::AdminArgs, archive::Silent, node_changes::NodeChanges},
};

/// The interval at which the gateways are queried.
const POLL: Duration = Duration::from_secs(1);

/// The arguments of `antiphon events`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Show only events of nodes in this region
    #[arg(long, value_name = "NAME")]
    region: Option<RegionId>,
    /// Show only events of this node; its name without the domain is enough
    #[arg(long, value_name = "NAME")]
    node: Option<Identity>,
    /// Show the events of the last hour, and exit
    #[arg(long)]
    no_follow: bool,
    /// How long to wait for gateways to reply
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// Output format; JSON and YAML print one document for each gateway that has new events
    #[arg(short, long, value_enum, default_value_t)]
    output: ReportFormat,
    #[command(flatten)]
    admin: AdminArgs,
}

impl Args {
    /// Shows the events of the last hour, and then new ones until interrupted.
    pub async fn run(&self) -> Result<Exit, Failure> {
        let mut gateway = self.admin.connect().await?;
        let mut changes = NodeChanges::new(self.region.clone(), self.node.clone());
        let mut reported = BTreeSet::new();
        let (mut is_first, mut has_header) = (true, false);
        loop {
            let report = gateway.report().await?;
            check_region(&report, self.region.as_ref().map(RegionId::as_str))?;
            let (answers, silent) = changes.next(&gateway, &report, self.timeout).await?;
            if is_first {
                self.report_missing(&report, &answers);
            }
            if report_silent(&silent, &mut reported)
                && let Some(format) = self.output.of_document()
            {
                format.show_next(&events::silence(&report, &silent))?;
            }
            has_header |= self.show(&answers, has_header)?;
            is_first = false;
            if self.no_follow {
                let is_complete = silent.iter().all(|it| it.away);
                return Ok(if is_complete { Exit::Good } else { Exit::Problem });
            }
            tokio::select! {
                () = sleep(POLL) => {}
                stop = super::interrupt::interrupted() => return stop.map(|()| Exit::Good),
            }
        }
    }

    /// Prints why there are no events yet.
    fn report_missing(&self, report: &Report, answers: &[Answer<NodeChangesView>]) {
        let is_shown = |region: &&RegionView| {
            self.region.as_ref().is_none_or(|wanted| *wanted == region.region)
        };
        let shown = report.core.regions.iter().filter(is_shown);
        for region in shown.filter(|region| !region.observed.is_empty()) {
            let (name, observed) = (&region.region, human::list(&region.observed));
            message(format_args!("{name} reports no events while it only observes {observed}"));
        }
        let sends_none = |answer: &Answer<NodeChangesView>| answer.content.kinds.is_empty();
        let has_none = |answer: &Answer<NodeChangesView>| answer.content.changes.is_empty();
        if answers.is_empty() {
            return;
        }
        if answers.iter().all(sends_none) {
            message("no region sends events of its nodes: set `send` in [events]");
        } else if !self.no_follow && answers.iter().all(has_none) {
            message("no events in the last hour: waiting for new ones");
        }
    }

    /// Prints new events. Returns true if it has printed rows of a table, which have a header only
    /// the first time.
    fn show(&self, answers: &[Answer<NodeChangesView>], has_header: bool) -> Result<bool, Failure> {
        if let Some(format) = self.output.of_document() {
            for answer in answers.iter().filter(|answer| !answer.content.changes.is_empty()) {
                format.show_next(&events::document(answer))?;
            }
            return Ok(false);
        }
        let table = events::rows(answers);
        if self.no_follow {
            self.output.screen().show_tables(&[table])?;
            return Ok(true);
        }
        if table.rows.is_empty() {
            return Ok(false);
        }
        let drawn = render::table(&table, self.output.screen());
        let lines = drawn.lines().skip(usize::from(has_header)).map(|line| format!("{line}\n"));
        print(&lines.collect::<String>())?;
        Ok(true)
    }
}

/// Prints which gateways do not answer, once until they answer again. Returns true if it printed any.
fn report_silent(silent: &[Silent], reported: &mut BTreeSet<GatewayId>) -> bool {
    reported.retain(|gateway| silent.iter().any(|other| other.gateway == *gateway));
    let before = reported.len();
    let new = silent.iter().filter(|it| reported.insert(it.gateway.clone()));
    for Silent { gateway, region, reason, .. } in crate::source::absence::print_away(new) {
        message(format_args!("{gateway} of {region}: {reason}"));
    }
    reported.len() > before
}
