//! `antiphon facts`: shows the values of a fact, and how many nodes have each of them.

use std::process::ExitCode;

use antiphon_errors::Exit;
use clap::Args;
use serde_json::{Map, Value};

use super::discovery::Found;
use super::options::{GroupArgs, ReachArgs};
use super::progress::call_with_bar;
use super::view::{Fleet, Replies, View, mention_failures, verdict};
use super::{
    CommandError, ConnectArgs, DiscoveryArgs, FilterArgs, FormatArgs, conclude, prepare,
    with_client,
};
use crate::cli::console::Console;
use crate::cli::session::Session;
use crate::environment::Environment;
use crate::environment::options::Options;
use crate::replies::results::Results;
use crate::report::render::{facts_text, finished_line, footer, tally, verbose_footer};
use crate::request::ddl::find;
use crate::run::rpc::Call;

const AGENT: &str = "rpcutil";
const ACTION: &str = "get_fact";

/// Options of `antiphon facts`.
#[derive(Clone, Debug, Default, Args)]
pub struct FactsArgs {
    /// The configuration options.
    #[command(flatten)]
    pub connect: ConnectArgs,
    /// The name of the fact, for example os.family
    pub(crate) fact: String,
    /// The filter options.
    #[command(flatten)]
    pub(crate) filter: FilterArgs,
    /// The discovery options.
    #[command(flatten)]
    pub(crate) discovery: DiscoveryArgs,
    /// The output options.
    #[command(flatten)]
    pub format: FormatArgs,
    /// List the nodes with each value
    #[arg(short = 'n', long)]
    pub(crate) show_nodes: bool,
    /// Show the most frequent values first
    #[arg(short = 'r', long)]
    pub(crate) reverse: bool,
    /// List the nodes, and show all statistics
    #[arg(short = 'v', long)]
    pub(crate) verbose: bool,
    #[command(flatten)]
    reach: ReachArgs,
    #[command(flatten)]
    grouping: GroupArgs,
}

impl FactsArgs {
    /// Returns the options for discovery and jobs.
    pub fn options(&self) -> Options {
        self.reach.options()
    }

    /// Asks the nodes for the fact and prints the distribution of its values.
    pub async fn run(mut self, console: &mut Console, environment: &Environment) -> ExitCode {
        let environment = &environment.with_options(self.options());
        self.filter.warn_of_empty_condition(console);
        let view = View::of_fact(&self.grouping, self.format, &self.fact);
        let filter = view.and_then(|_| self.filter.filter(Some(AGENT)));
        if let Err(error) = prepare(&mut self.discovery, filter, console, environment).await {
            return conclude(Err(error), console);
        }
        let work = async |session: &mut Session<'_>| self.in_session(session).await;
        with_client(&self.connect, console, environment, work).await
    }

    /// Runs the command with a connected client.
    pub async fn in_session(&self, session: &mut Session<'_>) -> Result<Exit, CommandError> {
        let view = View::of_fact(&self.grouping, self.format, &self.fact)?;
        session.prints_table = self.grouping.is_grouped();
        let (results, found) = self.gather(session).await?;
        let results = &results;
        if results.stats.responses() == 0 {
            return Err(found.fail(CommandError::NoResponses, session.console));
        }
        let fleet = Fleet { replies: Replies::Action(results), found: &found, absent: &[] };
        mention_failures(&fleet, session);
        let verdict = verdict(results, session.console);
        if view.is_grouped {
            view.print_table(&fleet, session).await?;
            let footer = if self.verbose { verbose_footer } else { finished_line };
            session.console.print(&footer(&results.stats, session.console.style))?;
        } else {
            self.print_counts(results, &view, &fleet, session).await?;
        }
        let exit = found.end(verdict, session.console);
        session.end();
        Ok(exit)
    }

    /// Prints the number of nodes with each value, as Choria does.
    async fn print_counts(
        &self,
        results: &Results,
        view: &View,
        fleet: &Fleet<'_>,
        session: &mut Session<'_>,
    ) -> Result<(), CommandError> {
        for reply in results.replies.iter().filter(|reply| !reply.status.is_ok()) {
            session.console.warn(&format!("{} failed: {}", reply.sender, reply.message));
        }
        let counts = tally(&results.replies);
        if self.format.is_document() {
            return Ok(session.console.print(&self.format.write(&counts, 2))?);
        }
        let nodes = self.show_nodes || self.verbose;
        let report = facts_text(session.layout(), &self.fact, &counts, nodes, self.reverse);
        let render = if self.verbose { verbose_footer } else { footer };
        let footer = render(&results.stats, session.console.style);
        let missing = fleet.found.reach.shortfall.missing().footer();
        view.print_blocks(&format!("{report}{footer}{missing}"), fleet, session).await
    }

    async fn gather(&self, session: &mut Session<'_>) -> Result<(Results, Found), CommandError> {
        let wanted = self.filter.wanted_for(AGENT, ACTION, &session.client.config)?;
        let mut found = self.discovery.nodes(&wanted, session).await?;
        if found.nodes.is_empty() {
            return Err(found.fail(CommandError::NoNodes, session.console));
        }
        let ddl = find(AGENT, &[])?;
        let listen =
            self.discovery.discovery_timeout.unwrap_or(session.client.config.discovery_timeout);
        let request = Call {
            ddl: &ddl,
            action: ACTION,
            data: Map::from_iter([("fact".to_owned(), Value::from(self.fact.as_str()))]),
            collective: &wanted.collective,
            nodes: Some(&found.nodes),
            batches: None,
            judges_outputs: true,
            is_auxiliary: false,
            timeout: listen.saturating_add(ddl.timeout()),
        };
        let bar = !self.format.is_document();
        let mut results = call_with_bar(session.client, &request, bar, session.console).await?;
        results.stats.discover_time = found.duration;
        let silent = results.stats.no_responses.iter().map(String::as_str).collect();
        found
            .explain_silence(silent, self.discovery.purpose(session.client, &wanted), session)
            .await;
        Ok((results, found))
    }
}
