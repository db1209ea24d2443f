//! Options that several commands share.

use std::path::PathBuf;
use std::time::Duration;

use antiphon_output::document::{json, yaml};
use antiphon_wire::Filter;
use clap::{Args, ValueEnum};
use serde::Serialize;

use super::CommandError;
use crate::config::{Config, Profile, Protocol, Source};
use crate::discovery::Wanted;
use crate::environment::Environment;
use crate::environment::options::Options;
use crate::request::ddl::changes_nothing;
use crate::request::filter::FilterWords;

/// The options that choose the configuration.
#[derive(Clone, Debug, Default, Args)]
pub struct ConnectArgs {
    /// The configuration file: Choria's client.conf, or TOML if the name ends in .toml [default:
    /// Choria's usual files]
    #[arg(long, value_name = "FILE", conflicts_with = "lab")]
    pub config: Option<PathBuf>,
    /// Connect to the lab in this directory, as its client
    #[arg(long, value_name = "DIR")]
    pub lab: Option<PathBuf>,
    /// The lab region whose broker the client connects to; to select nodes by region, use
    /// --federations [default: the first region]
    #[arg(long, value_name = "NAME")]
    pub region: Option<String>,
    /// The version of Choria's protocol to use in the lab
    #[arg(long, value_enum, default_value = "v1", requires = "lab")]
    pub protocol: Protocol,
    /// Send the request only to these regions, or to these members of a Choria Federation
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub federations: Vec<String>,
}

impl ConnectArgs {
    pub(super) fn profile(&self, environment: &Environment) -> Result<Profile, CommandError> {
        let source = match (&self.lab, &self.config) {
            (Some(folder), _) => Source::Lab {
                folder: folder.clone(),
                region: self.region.clone(),
                protocol: self.protocol,
            },
            (None, Some(path)) => Source::File(path.clone()),
            (None, None) => Source::Search,
        };
        Ok(Profile::load(&source, &self.federations, environment)?)
    }
}

/// The options that select nodes.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct FilterArgs {
    /// Only nodes with this fact: name=value, with one of the operators = == != < <= > >= =~; the
    /// value can be a /regex/
    #[arg(short = 'F', long = "wf", value_name = "FACT")]
    pub(crate) facts: Vec<String>,
    /// Only nodes with this configuration management class; can be a /regex/
    #[arg(short = 'C', long = "wc", value_name = "CLASS")]
    pub(crate) classes: Vec<String>,
    /// Only nodes with this agent; can be a /regex/
    #[arg(short = 'A', long = "wa", value_name = "AGENT")]
    pub(crate) agents: Vec<String>,
    /// Only nodes with this name; can be a /regex/
    #[arg(short = 'I', long = "wi", value_name = "IDENTITY")]
    pub(crate) identities: Vec<String>,
    /// Only nodes with these facts and classes, separated by spaces
    #[arg(short = 'W', long = "with", value_name = "FILTER")]
    pub(crate) combined: Vec<String>,
    /// Only nodes whose agents, classes and facts match this expression
    #[arg(short = 'S', long = "select", value_name = "EXPR")]
    pub(crate) compound: Option<String>,
    /// The collective to send the request to [default: the main collective]
    #[arg(short = 'T', long = "target", value_name = "COLLECTIVE")]
    pub(crate) target: Option<String>,
}

impl FilterArgs {
    pub(super) fn filter(&self, agent: Option<&str>) -> Result<Filter, CommandError> {
        let words = self.words();
        if words != FilterWords::default() && words.filter(None)? == Filter::default() {
            return Err(CommandError::EmptyFilter);
        }
        Ok(words.filter(agent)?)
    }

    /// Returns the nodes that these options select. The nodes also need `agent`.
    pub(super) fn wanted(&self, agent: &str, config: &Config) -> Result<Wanted, CommandError> {
        Ok(Wanted {
            collective: config.collective(self.target.as_deref())?,
            agent: agent.to_owned(),
            action: None,
            is_change: false,
            filter: self.filter(Some(agent))?,
            written: self.words().written(Some(agent))?,
        })
    }

    /// Returns the nodes that these options select, for an action of `agent`.
    pub(super) fn wanted_for(
        &self,
        agent: &str,
        action: &str,
        config: &Config,
    ) -> Result<Wanted, CommandError> {
        Ok(Wanted {
            action: Some((agent.to_owned(), action.to_owned())),
            is_change: !changes_nothing(agent, action),
            ..self.wanted(agent, config)?
        })
    }

    fn words(&self) -> FilterWords {
        FilterWords {
            facts: self.facts.clone(),
            classes: self.classes.clone(),
            agents: self.agents.clone(),
            identities: self.identities.clone(),
            combined: self.combined.clone(),
            compound: self.compound.clone(),
        }
    }
}

/// The options that decide whether missed regions and nodes fail a command.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct ReachArgs {
    /// Do not fail if these regions cannot be reached. Give names, patterns with *, or the word all
    /// [default: as configured]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    allow_missing_regions: Vec<String>,
    /// Exit with 1 if a known node was missed, if a site or a region that is allowed to be missing was
    /// not reached, or if a region has no node list
    #[arg(long)]
    strict: bool,
}

impl ReachArgs {
    pub(super) fn options(&self) -> Options {
        Options {
            allow_missing_regions: self.allow_missing_regions.clone(),
            strict: self.strict,
            ..Options::default()
        }
    }
}

/// The option that excludes nodes.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct ExceptArgs {
    /// Exclude the nodes in this file, which can be a node list, the result of an earlier command, or
    /// the file that an incomplete run has stored; - means standard input
    #[arg(long = "except", id = "except", value_name = "FILE")]
    pub(super) files: Vec<PathBuf>,
}

/// The options that choose the nodes for a change, apart from filters.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct TargetArgs {
    #[command(flatten)]
    reach: ReachArgs,
    #[command(flatten)]
    except: ExceptArgs,
    /// Select the nodes on which this job succeeded, for example to reverse it; filters narrow them
    #[arg(long, value_name = "NAME")]
    from_job: Option<String>,
}

impl TargetArgs {
    pub(super) fn options(&self) -> Options {
        Options {
            except: self.except.files.clone(),
            from_job: self.from_job.clone(),
            ..self.reach.options()
        }
    }
}

/// The options of the commands that run a job.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct RunJobArgs {
    #[command(flatten)]
    targets: TargetArgs,
    /// Create or continue this job. You can safely rerun the command: unless you ask for a retry,
    /// Antiphon never resends the action to a node that may have run it (though in rare cases a cluster
    /// of brokers can duplicate it), and the command exits with 0 only when the job is finished
    #[arg(long, value_name = "NAME")]
    job: Option<String>,
    /// How long after its first run the job expires, such as 12h. An expired job sends no more requests
    /// [default: 7d]
    #[arg(long, value_name = "DURATION", value_parser = duration, requires = "job")]
    expires: Option<Duration>,
}

impl RunJobArgs {
    pub(super) fn options(&self) -> Options {
        Options { job: self.job.clone(), expires: self.expires, ..self.targets.options() }
    }
}

/// The options that group the nodes in one table.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct GroupArgs {
    /// Print one table that groups the nodes by their replies and counts them by region, instead of
    /// each reply
    #[arg(long)]
    pub(super) group: bool,
    /// Group the nodes by these outputs, such as ensure,arch. Use dots for nested values. Implies --group
    #[arg(long, value_name = "OUTPUTS", value_delimiter = ',', value_parser = output_name)]
    pub(super) group_by: Vec<String>,
}

impl GroupArgs {
    /// Returns true if the user has asked for the table.
    pub(super) fn is_grouped(&self) -> bool {
        self.group || !self.group_by.is_empty()
    }
}

/// The option `--lab` of the commands that connect to nothing. Users of a lab add it to every command.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct UnusedLabArgs {
    /// Has no effect, because a lab's jobs and playbook runs are stored with your others
    // Commands with the id `lab` depend on the saved context.
    #[arg(long = "lab", id = "unused-lab", value_name = "DIR")]
    _lab: Option<PathBuf>,
}

/// The options for the output format.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct FormatArgs {
    /// The output format
    #[arg(short = 'o', long = "output", value_enum, default_value = "table")]
    pub(crate) output: Format,
    /// The same as -o json
    #[arg(short = 'j', long)]
    pub(crate) json: bool,
}

/// The output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Text.
    #[default]
    Table,
    /// JSON.
    Json,
    /// YAML.
    Yaml,
    /// An inventory for OpenBolt, which only `antiphon find` offers.
    #[value(skip)]
    Bolt,
}

impl FormatArgs {
    /// Returns true if the user wants JSON.
    pub fn is_json(self) -> bool {
        self.output == Format::Json || (self.json && self.output != Format::Yaml)
    }

    /// Returns true if the user wants a document for programs.
    pub(super) fn is_document(self) -> bool {
        self.json || self.output != Format::Table
    }

    /// Returns a document as text. JSON is indented by `indent` spaces.
    pub(super) fn write(self, document: &impl Serialize, indent: usize) -> String {
        match self.output {
            Format::Yaml => yaml(document),
            Format::Table | Format::Json | Format::Bolt => json(document, indent),
        }
    }
}

/// Parses a number of seconds, with an optional fraction or unit (`1.5`, `500ms`).
pub(super) fn seconds(text: &str) -> Result<Duration, String> {
    let bad = || format!("{text:?} is not a number of seconds");
    match text.parse::<f64>() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).map_err(|_| bad()),
        Err(_) => humantime::parse_duration(text).map_err(|_| bad()),
    }
}

/// Parses a duration with a unit (`90s`, `12h`).
pub(super) fn duration(text: &str) -> Result<Duration, &'static str> {
    let duration = humantime::parse_duration(text).ok().filter(|duration| duration.as_secs() > 0);
    duration.ok_or("expected a duration of at least a second, such as 90s, 12h or 30d")
}

fn output_name(text: &str) -> Result<String, &'static str> {
    let name = Some(text.trim()).filter(|name| !name.is_empty());
    name.map(str::to_owned).ok_or("expected the names of outputs, such as ensure,arch")
}
