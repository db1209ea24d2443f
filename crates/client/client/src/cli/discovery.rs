//! The options that choose how nodes are found, and discovery with them.

mod follow;
mod found;
mod gaps;
mod listed;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use antiphon_text::read_text;
use antiphon_wire::Identity;
use clap::Args;
use tokio::time::Instant;

pub(super) use found::Found;
pub(super) use gaps::report as report_gaps;

use super::CommandError;
use super::answering::{answering, mark_harmless};
use super::job::{FROM_JOB, Revisit, from_job};
use super::judgement::{Purpose, Reach};
use super::options::seconds;
use crate::cli::console::Console;
use crate::cli::session::Session;
use crate::config::Config;
use crate::config::sources::{SourceSettings, command_line};
use crate::connection::client::{Client, is_empty};
use crate::discovery::{Discovered, GROUP, ListFormat, Source, Validation, Wanted};
use crate::job::Job;
use crate::request::filter::literal_identities;

/// The options for discovery.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct DiscoveryArgs {
    /// The discovery method: broadcast (mc), puppetdb (choria), external, inventory, flatfile (file)
    /// or stdin [default: as configured]
    #[arg(long = "dm", value_name = "METHOD")]
    pub(crate) method: Option<String>,
    /// An option for the discovery method: command=... for external, file=... for inventory and
    /// flatfile. An external program receives all options
    #[arg(long = "do", value_name = "NAME=VALUE", value_parser = option)]
    pub(crate) options: Vec<(String, String)>,
    /// Select the nodes with this PuppetDB query (PQL)
    #[arg(long, value_name = "PQL", conflicts_with = "nodes")]
    pub(crate) query: Option<String>,
    /// How long to wait for nodes during discovery, in seconds
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    pub(crate) discovery_timeout: Option<Duration>,
    /// End discovery when no node has replied for 300 ms
    #[arg(long)]
    pub(crate) discovery_window: bool,
    /// Read the nodes from this file: plain text, .csv, .json or .yaml; - means standard input
    #[arg(long, value_name = "FILE")]
    pub(crate) nodes: Option<PathBuf>,
    /// The folder at which relative paths in `options` start. By default the working folder.
    #[arg(skip)]
    pub(crate) folder: PathBuf,
}

/// The method by which a command finds its nodes.
pub(super) struct DiscoveryMethod {
    /// The name of the discovery method.
    pub(super) name: String,
    /// The source that names the nodes. `None` if only a broadcast finds them.
    pub(super) source: Option<Source>,
    /// The part of the fleet that a later run of a job still needs.
    pub(super) revisit: Revisit,
    job_run: JobRun,
}

/// The place of a command among the runs of a named job.
#[derive(Clone, Copy, PartialEq, Eq)]
enum JobRun {
    None,
    /// The run that names the regions that it does not ask.
    First,
    /// A run whose list of nodes is fixed, even if it lacks a region.
    Later,
}

impl DiscoveryMethod {
    /// Returns true if the nodes themselves are asked. Sources that ignore the filter only name
    /// nodes, of which those count that match it.
    pub(super) fn asks_nodes(&self, wanted: &Wanted) -> bool {
        self.source
            .as_ref()
            .is_none_or(|source| source.ignores_filter() && !is_empty(&wanted.filter))
    }

    /// Returns true if a broadcast is sent.
    pub(super) fn broadcasts(&self, wanted: &Wanted) -> bool {
        self.asks_nodes(wanted) && literal_identities(&wanted.filter, &wanted.agent).is_none()
    }

    /// Returns the nodes that the source names. `allowed` has the regions that may be missing.
    pub(super) async fn look_up(
        self,
        wanted: &Wanted,
        allowed: &[String],
        console: &mut Console,
    ) -> Result<Found, CommandError> {
        let start = Instant::now();
        let named = self.named(wanted, console).await?.unwrap_or_default();
        Ok(self.found(named, Reach::default(), allowed, start, console))
    }

    async fn named(
        &self,
        wanted: &Wanted,
        console: &mut Console,
    ) -> Result<Option<Discovered>, CommandError> {
        let Some(source) = &self.source else { return Ok(None) };
        tokio::select! {
            named = source.find(wanted) => Ok(Some(named?)),
            () = console.stop.cancelled() => Err(CommandError::Interrupted),
        }
    }

    /// Prints the problems of discovery as warnings, and returns the nodes.
    fn found(
        self,
        discovered: Discovered,
        mut reach: Reach,
        allowed: &[String],
        start: Instant,
        console: &mut Console,
    ) -> Found {
        for missing in &discovered.missing {
            console.warn(&format!(
                "{missing}; its nodes are missing; use --dm broadcast to discover nodes directly"
            ));
        }
        print_warnings(&discovered, console);
        let Discovered { nodes, missing, gaps, .. } = discovered;
        if self.job_run != JobRun::Later {
            reach.shortfall.add_regions(gaps::report(gaps, allowed, console));
        }
        reach.shortfall.silent_sources = missing;
        Found { method: self.name, nodes, reach, duration: start.elapsed(), ..Found::default() }
    }
}

impl DiscoveryArgs {
    /// Finds the nodes that a user wants.
    pub(super) async fn nodes(
        &self,
        wanted: &Wanted,
        session: &mut Session<'_>,
    ) -> Result<Found, CommandError> {
        let method = self.choose_method_in(wanted, session)?;
        self.follow(method, wanted, session).await
    }

    /// Restricts a discovery method to the part of the fleet that a job still needs.
    pub(super) async fn for_job(
        &self,
        mut method: DiscoveryMethod,
        job: &Job,
        client: &mut Client,
        wanted: &Wanted,
    ) -> Result<DiscoveryMethod, CommandError> {
        if job.is_named_by_job_option() {
            method.job_run = if job.has_earlier_runs() { JobRun::Later } else { JobRun::First };
        }
        if method.broadcasts(wanted) {
            method.revisit =
                Box::pin(Revisit::of(job, self.purpose(client, wanted), client)).await?;
        }
        Ok(method)
    }

    pub(super) fn purpose<'a>(&self, client: &Client, wanted: &'a Wanted) -> Purpose<'a> {
        let action =
            wanted.action.as_ref().map(|(agent, action)| (agent.as_str(), action.as_str()));
        let timeout = self.discovery_timeout.unwrap_or(client.config.discovery_timeout);
        Purpose { collective: &wanted.collective, action, timeout }
    }

    /// Finds nodes like [`Self::nodes`], and pings those that were only named. Returns the nodes that
    /// answer, and the names of the others.
    pub(super) async fn answering_nodes(
        &self,
        wanted: &Wanted,
        session: &mut Session<'_>,
    ) -> Result<(Found, Vec<Identity>), CommandError> {
        let method = self.choose_method_in(wanted, session)?;
        self.follow_to_answering(method, wanted, session).await
    }

    /// Does the same as [`Self::answering_nodes`] with a method from [`Self::choose_method`].
    pub(super) async fn follow_to_answering(
        &self,
        method: DiscoveryMethod,
        wanted: &Wanted,
        session: &mut Session<'_>,
    ) -> Result<(Found, Vec<Identity>), CommandError> {
        let is_broadcast = method.source.is_none();
        let mut found = self.follow(method, wanted, session).await?;
        if is_broadcast && literal_identities(&wanted.filter, &wanted.agent).is_none() {
            return Ok((found, Vec::new()));
        }
        let named = std::mem::take(&mut found.nodes);
        let (here, silent) = answering(named, &wanted.collective, session).await?;
        found.nodes = here;
        mark_harmless(session.client);
        let names = silent.iter().map(Identity::as_str).collect();
        let purpose = self.purpose(session.client, wanted);
        found.explain_silence(names, purpose, session).await;
        found.reach.leave_out_excluded(&mut found.nodes, purpose, session).await?;
        Ok((found, silent))
    }

    /// Calls [`Self::choose_method`] with the configuration of a session's client.
    pub(super) fn choose_method_in(
        &self,
        wanted: &Wanted,
        Session { client, console, .. }: &mut Session<'_>,
    ) -> Result<DiscoveryMethod, CommandError> {
        match from_job(client) {
            Some(name) => self.method_from_job(name, wanted),
            None => self.choose_method(&client.config, &client.sources, wanted, console),
        }
    }

    /// Returns the method for `--from-job`, which replaces the configured method. Fails if an option names
    /// another source of nodes.
    fn method_from_job(
        &self,
        name: &str,
        wanted: &Wanted,
    ) -> Result<DiscoveryMethod, CommandError> {
        let has_group = wanted.written.identity.iter().any(|name| name.starts_with(GROUP));
        let others = [
            ("--nodes", self.nodes.is_some()),
            ("--query", self.query.is_some()),
            ("--dm", self.method.is_some()),
            ("--do", !self.options.is_empty()),
            ("-I group:NAME", has_group),
        ];
        if let Some((other, _)) = others.iter().find(|(_, is_given)| *is_given) {
            let problem = format!(
                "cannot be combined with {other}, because both choose the source of nodes; to select fewer nodes, use a filter or --except"
            );
            return Err(CommandError::Option { option: FROM_JOB, problem });
        }
        let source = Some(Source::Job { name: name.to_owned(), nodes: Vec::new() });
        Ok(DiscoveryMethod {
            name: "job".to_owned(),
            source,
            revisit: Revisit::default(),
            job_run: JobRun::None,
        })
    }

    /// Returns the discovery method to use. A list of nodes takes precedence over all other
    /// settings.
    pub(super) fn choose_method(
        &self,
        config: &Config,
        sources: &SourceSettings,
        wanted: &Wanted,
        console: &mut Console,
    ) -> Result<DiscoveryMethod, CommandError> {
        let name = match (&self.nodes, &self.query, &self.method) {
            (Some(_), _, _) => "flatfile",
            (None, Some(_), None) => "puppetdb",
            (None, _, Some(method)) => method,
            (None, None, None) => &config.discovery_method,
        };
        // Of the other methods, only inventories can evaluate an expression. As in Choria, the nodes
        // are asked instead.
        let is_default = self.nodes.is_none() && self.method.is_none() && self.query.is_none();
        let has_expression = !wanted.written.compound.is_empty();
        let options = match &*self.options {
            [] => sources.options.clone(),
            options => options.iter().cloned().collect(),
        };
        let name = match name {
            "inventory" => name,
            "flatfile" | "file" if options.contains_key("file") => name,
            _ if has_expression && is_default => "mc",
            "puppetdb" | "choria" | "external" if has_expression && self.query.is_none() => "mc",
            _ => name,
        };
        let has_group = wanted.written.identity.iter().any(|name| name.starts_with(GROUP));
        if has_group && name != "inventory" {
            let (needing, missing) = ("-I group:NAME", "--dm inventory");
            return Err(CommandError::Needs { needing, missing });
        }
        let is_puppetdb = matches!(name, "puppetdb" | "choria");
        if self.query.is_some() && !is_puppetdb {
            return Err(CommandError::Needs { needing: "--query", missing: "--dm puppetdb" });
        }
        let source = match name {
            "mc" | "broadcast" => None,
            "inventory" => Some(self.inventory(&options, sources)?),
            "external" => Some(self.external(options.clone(), config, sources)?),
            "flatfile" | "file" => Some(self.list(&options, console)?),
            "stdin" => Some(stdin(console)?),
            _ if is_puppetdb => {
                let (sources, query) = (Box::new(sources.clone()), self.query.clone());
                Some(Source::PuppetDb { sources, query })
            }
            other => return Err(CommandError::Method { method: other.to_owned() }),
        };
        self.check_options(name, &options)?;
        Ok(DiscoveryMethod {
            name: name.to_owned(),
            source,
            revisit: Revisit::default(),
            job_run: JobRun::None,
        })
    }

    fn external(
        &self,
        mut options: BTreeMap<String, String>,
        config: &Config,
        sources: &SourceSettings,
    ) -> Result<Source, CommandError> {
        let command = match options.remove("command").filter(|command| !command.is_empty()) {
            Some(command) => {
                command_line(&command, &std::env::current_dir()?.join(&self.folder))
                    .map_err(|problem| CommandError::Option { option: "--do command", problem })?
            }
            None => sources.command.clone(),
        };
        if command.is_empty() {
            let (needing, missing) = ("--dm external", "--do command=PROGRAM");
            return Err(CommandError::Needs { needing, missing });
        }
        let timeout = self.discovery_timeout.unwrap_or(config.discovery_timeout);
        Ok(Source::External { command, options, federations: config.federations.clone(), timeout })
    }

    fn inventory(
        &self,
        options: &BTreeMap<String, String>,
        sources: &SourceSettings,
    ) -> Result<Source, CommandError> {
        let file = self.file(options).or_else(|| sources.inventory.clone());
        let (needing, missing) = ("--dm inventory", "--do file=FILE");
        let file = file.ok_or(CommandError::Needs { needing, missing })?;
        let validation =
            if options.contains_key("novalidate") { Validation::Off } else { Validation::Strict };
        Ok(Source::Inventory { file, validation })
    }

    /// Returns the file that the option `file` names.
    fn file(&self, options: &BTreeMap<String, String>) -> Option<PathBuf> {
        options.get("file").map(|file| self.folder.join(file))
    }

    fn list(
        &self,
        options: &BTreeMap<String, String>,
        console: &mut Console,
    ) -> Result<Source, CommandError> {
        let path = self.nodes.clone().or_else(|| self.file(options));
        let (needing, missing) = ("--dm flatfile", "--nodes FILE");
        let path = path.ok_or(CommandError::Needs { needing, missing })?;
        if path.as_os_str() == "-" {
            return stdin(console);
        }
        let text = read_text(&path)
            .map_err(|source| CommandError::Read { name: path.display().to_string(), source })?
            .content;
        Ok(Source::List { text, format: ListFormat::of_file(&path), origin: path })
    }
}

fn stdin(console: &mut Console) -> Result<Source, CommandError> {
    let name = "standard input";
    let text = console
        .read_input()
        .map_err(|source| CommandError::Read { name: name.to_owned(), source })?;
    Ok(Source::List { text, format: ListFormat::Guess, origin: name.into() })
}

/// Parses an option for the discovery method.
fn option(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        Some(_) | None => Err(format!("{text:?} is not NAME=VALUE")),
    }
}

/// Prints the problems of discovery as warnings.
fn print_warnings(discovered: &Discovered, console: &mut Console) {
    for trouble in &discovered.troubles {
        console.warn(trouble);
    }
    if console.progress {
        discovered.notes.iter().for_each(|note| console.say(&format!("note: {note}")));
    }
    if !discovered.copies.is_empty() {
        let mut names: Vec<_> = discovered.copies.iter().map(ToString::to_string).collect();
        names.sort();
        names.dedup();
        console.warn(&format!(
            "found more than once, but the request is sent only once: {}",
            names.join(", ")
        ));
    }
}
