//! The command line.

mod agent_help;
mod examples;
pub mod exit_codes;
mod groups;
mod headings;
mod slips;
pub(crate) mod unparsed;

use std::ffi::OsString;

use antiphon_client::cli::{
    FactsArgs, FindArgs, JobsArgs, PingArgs, PlaybookCommand, ReqArgs, TasksCommand,
};
use antiphon_core::RegionId;
use antiphon_errors::with_sources;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand, error::ErrorKind};

use crate::{
    command::{
        change::{drain, halt, link, log_level, observe, policy, undrain},
        completion, config, context as contexts, gateway, identity, lab, man, node,
        read::{
            ReadArgs, archive, audit, check, events, explain, nodes, requests, top, topology, trace,
        },
        region,
        sim::{self, replay},
        version,
    },
    console,
    context::{self, Context, ContextError},
};

/// The parsed command line.
#[derive(Debug, Parser)]
#[command(name = "antiphon", version, max_term_width = 100)]
#[command(about = "Joins Choria data centres, and lets you finish jobs that have missed nodes")]
#[command(
    after_long_help = "Run 'antiphon COMMAND --help' to see a command's options and examples.\n\
    The manual starts at docs/README.md, in /usr/share/doc/antiphon or a checkout."
)]
#[command(subcommand_required = true, arg_required_else_help = true)]
pub struct Cli {
    /// The command to run.
    #[command(subcommand)]
    pub command: Command,
}

impl Cli {
    /// Parses the command line. If it does not say which gateway or file to query, the values of
    /// the selected context apply.
    pub fn read<T: Into<OsString> + Clone>(
        typed: impl IntoIterator<Item = T>,
        context: Result<Option<Context>, ContextError>,
    ) -> Result<Self, clap::Error> {
        let (context, wrong) = match context {
            Ok(context) => (context, None),
            Err(error) => (None, Some(error)),
        };
        let with_defaults = || match &context {
            Some(context) => context.set_defaults(command()),
            None => command(),
        };
        let mut command = with_defaults();
        let typed: Vec<OsString> = typed.into_iter().map(Into::into).collect();
        let first = typed.get(1).map(|word| word.to_string_lossy()).unwrap_or_default();
        let mut matches = command.try_get_matches_from_mut(&typed).map_err(|error| {
            agent_help::replace(&error, with_defaults, &typed)
                .unwrap_or_else(|| slips::advise(error, &first))
        })?;
        if let Some(error) = wrong.filter(|_| context::is_wanted(&matches)) {
            let text = with_sources(&error);
            return Err(clap::Error::raw(ErrorKind::InvalidValue, text + "\n"));
        }
        Self::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut command))
    }
}

/// Returns the complete command, with subcommands and options in groups, and with exit codes and
/// examples at the end of each help text.
pub fn command() -> clap::Command {
    let command = Cli::command().mut_subcommands(headings::arrange);
    groups::lead(examples::append(exit_codes::add(command)))
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show the state of one gateway, and whether it is healthy
    Status {
        /// Exit with 1 if there is a warning
        #[arg(long)]
        strict: bool,
        #[command(flatten)]
        args: ReadArgs,
    },
    /// List the regions of the fabric
    Regions(ReadArgs),
    /// List the gateways of the fabric
    Gateways(ReadArgs),
    /// List the nodes of all regions, or only the missing ones
    Nodes(nodes::Args),
    /// List the gateway's links to other gateways
    Links(ReadArgs),
    /// Show how messages reach other regions
    Routes {
        /// Show the routes to every gateway of this region
        region: Option<RegionId>,
        /// Also show unused routes, with their cost and the reason why they are not used
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        args: ReadArgs,
    },
    /// List the collectives, with their message counts
    Collectives(ReadArgs),
    /// Show which messages were dropped, and why
    Drops {
        /// The number of recent drops to show
        #[arg(long, value_name = "N", default_value_t = 10)]
        examples: usize,
        #[command(flatten)]
        args: ReadArgs,
    },
    /// Check the fabric for problems, and show how to fix them
    Check(check::Args),
    /// Save the reports of all gateways to a file, for --archive
    Archive(archive::Args),
    /// Show a live view of the fabric in the terminal
    Top(top::Args),
    /// Show the whole fabric in a browser
    Console(console::Args),
    /// Draw regions, gateways and links
    Topology(topology::Args),
    /// Explain where a message would go and why, without sending it
    Explain(explain::Args),
    /// Trace the route to a region and back, gateway by gateway
    Trace(trace::Args),
    /// Show recent requests, where they went, and their replies
    Requests(requests::Args),
    /// Search the audit logs of all regions
    Audit(audit::Args),
    /// Watch nodes start, stop and change their state
    Events(events::Args),
    /// Shut the gateway down without losing messages
    Drain(drain::Args),
    /// Cancel a drain, unless the gateway has already left the fabric
    Undrain(undrain::Args),
    /// Block requests between regions at once, or list the halts
    Halt(halt::HaltArgs),
    /// Lift halts, so that requests are forwarded again
    Resume(halt::ResumeArgs),
    /// Take the links to a region out of service, or put them back
    #[command(subcommand)]
    Link(link::Command),
    /// Show what would be forwarded, or turn observing on or off
    Observe(observe::Args),
    /// Show, check or change the gateway's policy
    #[command(subcommand)]
    Policy(policy::Command),
    /// Show the gateway's log level, or change it until a restart
    LogLevel(log_level::Args),
    /// Ping nodes, and show how fast they reply
    Ping(PingArgs),
    /// Find nodes by identity, class or fact
    Find(FindArgs),
    /// Run an action on nodes; with --job, reach missed nodes later
    Req(ReqArgs),
    /// Show the values of a fact, and how many nodes have each
    Facts(FactsArgs),
    /// Roll out a change by region, and stop if too many nodes fail
    #[command(subcommand)]
    Playbook(PlaybookCommand),
    /// Run Puppet tasks on nodes
    #[command(subcommand)]
    Tasks(TasksCommand),
    /// List the stored jobs, and what each still has to do
    ///
    /// A command such as `antiphon req puppet disable --job freeze-0107` creates a job, which records
    /// the nodes that it has reached. To finish the job, run the same command again later.
    Jobs(JobsArgs),
    /// Run a gateway, or reload its configuration
    #[command(subcommand)]
    Gateway(gateway::Command),
    /// Run Choria nodes, and check their files
    #[command(subcommand)]
    Node(node::Command),
    /// Add, change and remove regions in the signed list
    #[command(subcommand)]
    Region(region::Command),
    /// Show and verify certificates, and request new ones
    #[command(subcommand)]
    Identity(identity::Command),
    /// Create and check gateway configurations
    #[command(subcommand)]
    Config(config::Command),
    /// Run a complete fabric on this machine, for tests
    #[command(subcommand)]
    Lab(lab::Command),
    /// Simulate a fabric and its faults
    #[command(subcommand)]
    Sim(sim::Command),
    /// Replay a gateway's recording, and show its decisions
    Replay(replay::Args),
    /// Save fabrics by name, and select the one that commands use
    #[command(subcommand)]
    Context(contexts::Command),
    /// Print a completion script for a shell
    Completion(completion::Args),
    /// Show the versions of this binary and of the gateways
    Version(version::Args),
    /// Write the man pages to a directory
    Man(man::Args),
}
