//! `antiphon req`: runs an action on nodes.

mod absent;
mod help;
mod logs;
mod print;
mod run;
mod thaw;
mod wait;
mod warnings;

use std::process::ExitCode;
use std::time::Duration;

use antiphon_errors::Exit;
use antiphon_playbook::Count;
use clap::{Args, ValueEnum};

pub use self::help::AgentHelp;
use self::run::Plan;
use super::options::{GroupArgs, RunJobArgs, duration, seconds};
use super::piped::refuse_list;
use super::session::Session;
use super::{
    CommandError, ConnectArgs, DiscoveryArgs, FilterArgs, FormatArgs, conclude, prepare_action,
    with_client,
};
use crate::cli::console::Console;
use crate::config::Config;
use crate::connection::client::Client;
use crate::environment::Environment;
use crate::environment::options::Options;
use crate::job::JobSettings;
use crate::report::render::Show;
use crate::request::limit::{Limit, Pick};
use crate::run::rpc::Batches;

/// Options of `antiphon req`.
#[derive(Clone, Debug, Default, Args)]
pub struct ReqArgs {
    /// The configuration options.
    #[command(flatten)]
    pub connect: ConnectArgs,
    /// The agent; without an action, its actions are listed
    pub(crate) agent: String,
    /// The action to run; add -h to see its inputs
    pub(crate) action: String,
    /// The action's inputs, as name=value
    #[arg(value_name = "NAME=VALUE")]
    pub(crate) inputs: Vec<String>,
    /// The filter options.
    #[command(flatten)]
    pub(crate) filter: FilterArgs,
    /// The discovery options.
    #[command(flatten)]
    pub(crate) discovery: DiscoveryArgs,
    /// The limit and batch options.
    #[command(flatten)]
    pub(crate) batch: BatchArgs,
    /// The output options.
    #[command(flatten)]
    pub format: FormatArgs,
    /// Which replies to show [default: as the agent's DDL specifies]
    #[arg(long, value_enum, value_name = "WHICH", conflicts_with_all = ["group", "group_by"])]
    pub(crate) display: Option<DisplayArg>,
    /// Print only the names of the nodes on which the action succeeded, or of those that --display or
    /// --show-if selects
    #[arg(long, conflicts_with_all = ["json", "output", "verbose", "reply_to", "group", "group_by"])]
    pub(crate) senders: bool,
    /// Sort the replies by node name
    #[arg(long)]
    pub(crate) sort: bool,
    /// Show each reply's data as it was received, and all statistics
    #[arg(short = 'v', long)]
    pub(crate) verbose: bool,
    /// Do not show a progress bar
    #[arg(long = "np")]
    pub(crate) no_progress: bool,
    /// How long to wait for the replies of each batch, in seconds [default: the agent's timeout
    /// plus the discovery timeout]
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    pub(crate) timeout: Option<Duration>,
    /// Have the nodes send their replies to this subject, and do not wait for them
    #[arg(long, value_name = "SUBJECT", conflicts_with_all = ["group", "group_by"])]
    pub(crate) reply_to: Option<String>,
    /// For puppet runonce and shell start: follow each run or command to its end, and count a node as done
    /// only if it has succeeded. For these and for shell run, --batch then starts the next node as soon as
    /// one has finished
    #[arg(long, conflicts_with = "reply_to")]
    wait: bool,
    /// With --wait: how long a Puppet run may take to appear, in addition to any splay [default: 2m]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    start_timeout: Option<Duration>,
    /// With --wait: how long a Puppet run or a command may take before its result is unknown, and how long
    /// to wait for a node that is busy with another run. It kills nothing. For shell run, the input timeout= takes its
    /// place [default: 30m]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    run_timeout: Option<Duration>,
    /// Show only the successful replies that match OUTPUT=VALUE, or another of the operators == != =~ <
    /// <= > >=; all conditions must hold. This does not select nodes: all of them still run the action.
    /// With a condition on the exitcode of shell run, other exit codes are not failures, unless you also pass
    /// --job, --stop-at or --wait
    #[arg(long, value_name = "CONDITION", conflicts_with = "reply_to")]
    show_if: Vec<String>,
    #[command(flatten)]
    job: RunJobArgs,
    #[command(flatten)]
    grouping: GroupArgs,
}

/// The options that limit how many nodes are asked, and how many at once.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct BatchArgs {
    /// Send the request to this many nodes at a time, such as 20 or 10%
    #[arg(long, value_name = "SIZE", value_parser = batch_size)]
    pub(crate) batch: Option<Count>,
    /// The pause between two batches, in seconds [default: 1]
    #[arg(long, value_name = "SECONDS", value_parser = seconds, requires = "batch")]
    pub(crate) batch_sleep: Option<Duration>,
    /// Send the request to at most this many nodes, such as 10 or 10%. With --job, the limit covers
    /// all runs together
    #[arg(long, value_name = "LIMIT")]
    pub(crate) limit: Option<String>,
    /// Choose the nodes for --limit at random; the same seed chooses the same nodes
    #[arg(long, value_name = "SEED", requires = "limit")]
    pub(crate) limit_seed: Option<u64>,
    /// Do not send the request to further nodes while more than N nodes have failed or not replied, such
    /// as 0, 10 or 5%. Needs --batch or --job. Implies --wait for puppet runonce and shell start [default:
    /// stop batches of commands, service starts, Puppet runs and tasks once most nodes have failed]
    #[arg(long, value_name = "N")]
    pub(crate) stop_at: Option<String>,
}

/// The answers to show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum DisplayArg {
    /// Successful replies.
    Ok,
    /// Failed replies.
    Failed,
    /// All replies.
    All,
    /// No replies.
    None,
}

impl ReqArgs {
    /// Returns the options for discovery and jobs.
    pub fn options(&self) -> Options {
        self.job.options()
    }

    /// Sends the request and prints the answers.
    pub async fn run(mut self, console: &mut Console, environment: &Environment) -> ExitCode {
        let environment = &environment.with_options(self.options());
        // Reports mistakes in the request before connecting to a broker.
        let planned = self.connect.profile(environment);
        let planned = planned.and_then(|profile| {
            self.checked(&profile.config, Some(&JobSettings::of(environment)), console)
        });
        let prepared = match planned {
            Ok(plan) if plan.is_for_any_node() => refuse_list("the broker", environment),
            Ok(plan) => {
                let (filter, is_change) = (plan.wanted.filter, plan.wanted.is_change);
                prepare_action(&mut self.discovery, Ok(filter), is_change, console, environment)
                    .await
            }
            Err(error) => Err(error),
        };
        if let Err(error) = prepared {
            return conclude(Err(error), console);
        }
        let work = async |session: &mut Session<'_>| self.in_session(session).await;
        with_client(&self.connect, console, environment, work).await
    }

    /// Runs the command with a connected client.
    pub async fn in_session(&self, session: &mut Session<'_>) -> Result<Exit, CommandError> {
        let plan = self.checked(
            &session.client.config,
            session.client.job_settings.as_ref(),
            session.console,
        )?;
        session.prints_table = plan.wait.is_some() || self.grouping.is_grouped();
        warnings::before_request(self, &session.client.config.libraries, session.console);
        if self.format.is_document() && !matches!(self.show(), Show::Described | Show::All) {
            session.console.warn(
                "--display does not apply to JSON or YAML; to pass on those nodes, use --senders",
            );
        }
        let exit = self.ask(&plan, session).await;
        session.end();
        exit
    }

    /// Plans the request. If it is refused, also mentions a damaged DDL, which may be the reason.
    fn checked(
        &self,
        config: &Config,
        settings: Option<&JobSettings>,
        console: &mut Console,
    ) -> Result<Plan, CommandError> {
        self.plan(config, settings)
            .inspect_err(|_| warnings::after_refusal(self, &config.libraries, console))
    }

    fn show(&self) -> Show {
        match self.display {
            None => Show::Described,
            Some(DisplayArg::Ok) => Show::Ok,
            Some(DisplayArg::Failed) => Show::Failed,
            Some(DisplayArg::All) => Show::All,
            Some(DisplayArg::None) => Show::None,
        }
    }
}

impl BatchArgs {
    pub(super) fn limit(&self) -> Result<Option<Limit>, CommandError> {
        Ok(self.limit.as_deref().map(str::parse).transpose()?)
    }

    /// Returns the choice of nodes for `--limit`. `first` applies unless they are chosen at random.
    pub(super) fn pick(&self, first: Pick, config: &Config) -> Pick {
        match (self.limit_seed, config.limit_random) {
            (Some(seed), _) => Pick::Random { seed },
            (None, false) => first,
            (None, true) => Pick::Random { seed: any_seed() },
        }
    }

    pub(super) fn is_batched(&self) -> bool {
        self.batch.is_some_and(|size| size != Count::Nodes(0))
    }

    /// Returns the batches for the nodes of the client's job.
    pub(super) fn batches(&self, client: &Client) -> Option<Batches> {
        self.batches_of(client.job.percent_base())
    }

    /// Returns the batches, if a percentage refers to this number of nodes.
    pub(super) fn batches_of(&self, nodes: usize) -> Option<Batches> {
        let size = match self.batch.filter(|_| self.is_batched())? {
            Count::Nodes(size) => size,
            share @ Count::Percent(_) => share.of_at_least_one(nodes),
        };
        Some(Batches { size, pause: self.batch_sleep.unwrap_or(Duration::from_secs(1)) })
    }
}

fn batch_size(text: &str) -> Result<Count, &'static str> {
    let size = text.parse().ok().filter(|size| *size != Count::Percent(0));
    size.ok_or("expected a number of nodes, or 1% to 100%")
}

/// Returns a seed that depends on the current time.
fn any_seed() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    now.map_or(0, |now| now.as_secs() ^ u64::from(now.subsec_nanos()) << 32)
}
