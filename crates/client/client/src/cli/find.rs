//! `antiphon find`: lists the nodes that match a filter.

use std::process::ExitCode;

use antiphon_errors::Exit;
use antiphon_wire::Identity;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};

use super::discovery::{DiscoveryMethod, Found};
use super::job::OpenJob;
use super::names::{leave_out, plain_names};
use super::options::{ExceptArgs, Format, ReachArgs};
use super::region::{self, LOCAL};
use super::session::Session;
use super::{
    CommandError, ConnectArgs, DiscoveryArgs, FilterArgs, FormatArgs, Verdict, conclude, connected,
    end, job, prepare, profile, with_client,
};
use crate::cli::console::Console;
use crate::config::Config;
use crate::config::sources::SourceSettings;
use crate::discovery::Wanted;
use crate::environment::Environment;
use crate::environment::options::Options;
use crate::job::{Job, JobSettings};
use crate::report::openbolt::{Alias, Groups, Transport};
use crate::report::outcome::JobUse;

/// The agent that discovery asks for, as in Choria. Every node has it.
const AGENT: &str = "rpcutil";

/// Options of `antiphon find`.
#[derive(Clone, Debug, Default, Args)]
#[command(mut_arg("output", |output| output.value_parser(formats())))]
pub struct FindArgs {
    /// The configuration options.
    #[command(flatten)]
    pub connect: ConnectArgs,
    /// The filter options.
    #[command(flatten)]
    pub(crate) filter: FilterArgs,
    /// The discovery options.
    #[command(flatten)]
    pub(crate) discovery: DiscoveryArgs,
    /// The output options.
    #[command(flatten)]
    pub format: FormatArgs,
    /// Also show the node count and the time taken
    #[arg(short = 'v', long)]
    pub(crate) verbose: bool,
    /// The region of a gateway near the client. An inventory uses it as the name of the client's own
    /// region if neither the configuration nor a gateway on its broker names that, and if no answer came
    /// from this region through a gateway.
    #[arg(skip)]
    pub gateway_region: Option<String>,
    #[command(flatten)]
    reach: ReachArgs,
    #[command(flatten)]
    except: ExceptArgs,
}

/// A search, checked as far as possible without a broker.
pub struct Search {
    wanted: Wanted,
    open: OpenJob,
    method: DiscoveryMethod,
}

/// Returns the parser for output formats: the usual ones, and an inventory for OpenBolt.
fn formats() -> impl TypedValueParser<Value = Format> {
    let usual = Format::value_variants().iter().filter_map(ValueEnum::to_possible_value);
    let bolt = PossibleValue::new("bolt").help("OpenBolt inventory with a group for each region");
    let names = PossibleValuesParser::new(usual.chain([bolt]));
    names.map(|name| Format::from_str(&name, false).unwrap_or(Format::Bolt))
}

impl FindArgs {
    /// Returns the options for discovery and jobs.
    pub fn options(&self) -> Options {
        Options { except: self.except.files.clone(), ..self.reach.options() }
    }

    /// Finds the nodes and prints their names.
    pub async fn run(mut self, console: &mut Console, environment: &Environment) -> ExitCode {
        let environment = &environment.with_options(self.options());
        self.filter.warn_of_empty_condition(console);
        let filter = self.filter.filter(Some(AGENT));
        if let Err(error) = prepare(&mut self.discovery, filter, console, environment).await {
            return conclude(Err(error), console);
        }
        if self.is_inventory() {
            let work =
                async |session: &mut Session<'_>| self.print_inventory(session, environment).await;
            return with_client(&self.connect, console, environment, work).await;
        }
        let result = self.begin(console, environment).await;
        conclude(result, console)
    }

    /// Finds the nodes. Connects to a broker only if the discovery method needs one.
    async fn begin(
        &self,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<Exit, CommandError> {
        let profile = profile(&self.connect, console, environment)?;
        let settings = JobSettings::of(environment);
        let search = self.plan(&profile.config, &profile.sources, Some(&settings), console)?;
        if search.method.asks_nodes(&search.wanted) || environment.options.strict {
            let mut client = connected(profile, &self.connect, console, environment).await?;
            let result = self.in_session(search, &mut Session::new(&mut client, console)).await;
            client.close().await;
            return result;
        }
        if !self.connect.federations.is_empty() {
            console.warn("no discovery is sent, so the list may have nodes outside --federations; use --dm broadcast");
        }
        let allowed =
            [profile.allow_missing_regions, environment.options.allow_missing_regions.clone()];
        let found = search.method.look_up(&search.wanted, &allowed.concat(), console).await?;
        self.print(found, search.open, console)
    }

    /// Decides which nodes to search for, and how.
    pub fn plan(
        &self,
        config: &Config,
        sources: &SourceSettings,
        settings: Option<&JobSettings>,
        console: &mut Console,
    ) -> Result<Search, CommandError> {
        let wanted = self.filter.wanted(AGENT, config)?;
        let open = job::open_for_search(settings, console)?;
        let method = self.discovery.choose_method(config, sources, &wanted, console)?;
        Ok(Search { wanted, open, method })
    }

    /// Finds the nodes with a connected client, and prints them.
    pub async fn in_session(
        &self,
        Search { wanted, open, method }: Search,
        session: &mut Session<'_>,
    ) -> Result<Exit, CommandError> {
        let mut found = self.discovery.follow(method, &wanted, session).await?;
        found.miss_silent(self.discovery.purpose(session.client, &wanted), session).await?;
        self.print(found, open, session.console)
    }

    /// Returns true if the output is an inventory for OpenBolt.
    pub fn is_inventory(&self) -> bool {
        self.format.output == Format::Bolt && !self.format.json
    }

    /// Prints an inventory for OpenBolt with a connected client. The regions of the nodes are known
    /// from their answers, so nodes of a list that do not answer are left out.
    pub async fn print_inventory(
        &self,
        session: &mut Session<'_>,
        environment: &Environment,
    ) -> Result<Exit, CommandError> {
        let wanted = self.filter.wanted(AGENT, &session.client.config)?;
        let configured = self.connect.configured_region(&session.client.config, environment)?;
        let mut open = job::open_for_search(session.client.job_settings.as_ref(), session.console)?;
        let (mut found, mut silent) = self.discovery.answering_nodes(&wanted, session).await?;
        let Session { client, console, .. } = session;
        let has_none = found.nodes.is_empty();
        job::leave_out(&mut open, &mut found.nodes, &mut silent)?;
        let learned = if configured.is_none() { region::of_gateways(client).await } else { None };
        let nodes = &found.nodes;
        let is_other = |region: &String| {
            nodes.iter().any(|node| client.region(node.as_str()) == Some(region.as_str()))
        };
        let near = self.gateway_region.clone().filter(|region| !is_other(region));
        // Commands that were written without a configured name call the region `local`.
        let alias = learned.as_deref().map(|region| Alias { region, name: LOCAL });
        let own =
            configured.or_else(|| learned.clone()).or(near).unwrap_or_else(|| LOCAL.to_owned());
        let names = nodes.iter().map(Identity::as_str);
        let groups =
            Groups::new(names.map(|node| (client.region(node).unwrap_or(&own), node)), alias);
        let transport = Transport::new(client, &wanted.collective, environment);
        console.print(&groups.inventory(&transport, &found.reach.shortfall.missing()))?;
        transport.warnings.iter().for_each(|warning| console.warn(warning));
        for node in &silent {
            console.warn(&format!("left out {node}, which does not answer; check it and its name"));
        }
        let verdict = if silent.is_empty() { Verdict::Good } else { Verdict::Partial };
        let reason = "which OpenBolt would not take for the name of a node";
        let verdict = leave_out(&groups.left_out, reason, verdict, console);
        end_search((!has_none).then_some(verdict), found, &open.job, console)
    }

    fn print(
        &self,
        mut found: Found,
        mut open: OpenJob,
        console: &mut Console,
    ) -> Result<Exit, CommandError> {
        let has_none = found.nodes.is_empty();
        job::leave_out(&mut open, &mut found.nodes, &mut Vec::new())?;
        let nodes = &found.nodes;
        let mut verdict = Verdict::Good;
        if self.format.is_document() {
            console.print(&self.format.write(nodes, 2))?;
        } else {
            let lines;
            (lines, verdict) = plain_names(nodes.iter().map(Identity::as_str), verdict, console);
            console.print(&lines)?;
        }
        if self.verbose {
            let (count, method) = (nodes.len(), &found.method);
            let seconds = found.duration.as_secs_f64();
            console.say(&format!(
                "Discovered {count} nodes using the {method} method in {seconds:.2} seconds"
            ));
        }
        end_search((!has_none).then_some(verdict), found, &open.job, console)
    }
}

/// Ends the command. There is no verdict if it has found no node.
fn end_search(
    verdict: Option<Verdict>,
    found: Found,
    job: &Job,
    console: &mut Console,
) -> Result<Exit, CommandError> {
    let mut shortfall = found.reach.shortfall;
    job.remove_skipped_from_missed(&mut shortfall.missed);
    let job = JobUse::Exceptions(job);
    match verdict {
        Some(verdict) => Ok(end::with_result(verdict, &shortfall, job, console)),
        None => Err(end::without_nodes(CommandError::NoNodes, &shortfall, job, console)),
    }
}
