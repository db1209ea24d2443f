//! `antiphon nodes`.

use std::{collections::BTreeSet, path::PathBuf, time::Duration};

use antiphon_admin::{Report, nodes::NodesQuery};
use antiphon_client::config::ConfigError;

use super::{ReportFormat, check_region};
use crate::{
    Exit, Failure,
    command::{
        client_source::{self, ClientSource},
        pings::answering,
    },
    output::{document::sorted, human, pick::PickArgs, screen::message},
    resource::nodes::{self, Shown},
    source::{
        admin::AdminArgs,
        nodes::{FabricNodes, query},
    },
};

/// The default of `--since`. Each region adds the nodes that it remembers for longer.
const SINCE_DEFAULT: Duration = Duration::from_secs(86_400);

/// The arguments of `antiphon nodes`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Show only nodes that have disconnected or do not reply
    #[arg(long)]
    missing: bool,
    /// Include offline nodes that were connected within this time, at most 30d [default: 1d, or as
    /// long as their region remembers them]
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    since: Option<Duration>,
    /// With --missing: the client configuration for the ping [default: Choria's usual files]
    #[arg(long, value_name = "FILE")]
    client: Option<PathBuf>,
    /// With --missing: do not send a ping, and show only what the brokers have noticed
    #[arg(long)]
    no_ping: bool,
    /// How long to wait for other gateways to reply
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: ReportFormat,
    #[command(flatten)]
    pick: PickArgs,
    #[command(flatten)]
    admin: AdminArgs,
}

impl Args {
    /// Shows the nodes of all regions, or only the missing ones.
    pub async fn run(&self) -> Result<Exit, Failure> {
        let mut asked = self.admin.connect().await?;
        let report = asked.report().await?;
        check_region(&report, self.pick.region())?;
        let recent = NodesQuery::seen_within(self.since.unwrap_or(SINCE_DEFAULT), report.at);
        let wanted = NodesQuery { with_known: self.since.is_none(), ..recent };
        let region = self.pick.region();
        let mut found = query(&asked, &report.core, region, &wanted, self.timeout).await?;
        let mut exit = explain_gaps(&found);
        nodes::duplicates(&found).iter().for_each(|text| message(format_args!("{text}")));
        if !self.missing {
            explain_empty_lists(&found);
        }
        let shown = if self.missing { Shown::Missing } else { Shown::All };
        if self.missing && !self.no_ping && !self.find_silent(&report, &mut found).await {
            exit = Exit::Problem;
        }
        if let Some(format) = self.output.of_document() {
            let mut document = sorted(&nodes::document((&report).into(), &found, shown));
            // Filters must not hide the regions whose nodes are unknown.
            let mut listed = document.remove_entry("nodes").into_iter().collect();
            self.pick.fields(&mut listed)?;
            document.append(&mut listed);
            format.show(&document)?;
        } else {
            let mut tables = [nodes::rows(&found, shown, report.at)];
            self.pick.tables(&mut tables)?;
            self.output.screen().show_tables(&tables)?;
        }
        Ok(exit)
    }

    /// Pings all nodes, and marks those that are connected but do not answer. Returns false if that
    /// is not possible for all regions.
    async fn find_silent(&self, report: &Report, found: &mut FabricNodes) -> bool {
        let client = ClientSource { lab: self.admin.lab(), file: self.client.as_deref() };
        let profile = match client.load(report.core.region.as_str()) {
            Ok(profile) => profile,
            Err(error) => {
                // A missing configuration is only an error if the user named one.
                let is_optional = self.client.is_none();
                let is_complete = is_optional && matches!(error, ConfigError::NotFound { .. });
                let error = client_source::explain(&error);
                message(format_args!(
                    "silent nodes are not shown: the client cannot ping: {error}"
                ));
                return is_complete;
            }
        };
        let collective = profile.config.main_collective.to_string();
        let expected = found.unheard(&collective, &BTreeSet::new());
        let answered = if expected.is_empty() {
            BTreeSet::new()
        } else {
            match answering(profile, &expected).await {
                Ok(answered) => answered,
                Err(error) => {
                    message(format_args!("silent nodes are not shown: the ping failed: {error}"));
                    return false;
                }
            }
        };
        let without_answer = found.mark_silent(&collective, &answered);
        for region in &without_answer {
            message(format_args!("no node of region {region} answered: see antiphon check"));
        }
        without_answer.is_empty()
    }
}

/// Prints which regions are unknown or incomplete.
fn explain_gaps(found: &FabricNodes) -> Exit {
    nodes::gaps(found).into_iter().for_each(message);
    let is_whole = found.regions.iter().all(|region| region.problem.is_empty());
    if found.unknown.iter().all(|region| region.away) && is_whole {
        Exit::Good
    } else {
        Exit::Problem
    }
}

/// Prints which regions had no nodes when their brokers were last read.
fn explain_empty_lists(found: &FabricNodes) {
    for region in found.regions.iter().filter(|region| region.nodes.is_empty()) {
        let (name, read) = (&region.region, human::moment(region.read));
        message(format_args!(
            "region {name}: no node was connected at {read}, when its brokers were last read \
             ([hints] poll)"
        ));
    }
}
