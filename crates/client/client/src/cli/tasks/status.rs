//! `antiphon tasks status`: shows the state of a task on its nodes.

use std::process::ExitCode;

use antiphon_errors::Exit;
use clap::Args;

use super::super::{CommandError, ConnectArgs, DiscoveryArgs, FilterArgs, FormatArgs, with_client};
use super::follow::{Bar, Display, report};
use crate::cli::console::Console;
use crate::cli::options::ReachArgs;
use crate::cli::region;
use crate::cli::session::Session;
use crate::environment::Environment;
use crate::gateways::Guess;
use crate::run::rpc::Recipients;
use crate::run::tasks;
use crate::run::tasks::{AGENT, Event, State, TaskId};

/// Options of `antiphon tasks status`.
#[derive(Clone, Debug, Args)]
pub struct StatusArgs {
    /// The task ID that `antiphon tasks run` printed
    pub(crate) id: TaskId,
    /// Wait for the task to finish
    #[arg(long)]
    pub(crate) wait: bool,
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
    /// Show the output of all nodes, not only of those that failed
    #[arg(short = 'v', long)]
    pub(crate) verbose: bool,
    /// Do not show a progress bar
    #[arg(long = "np")]
    pub(crate) no_progress: bool,
    #[command(flatten)]
    pub(super) reach: ReachArgs,
}

impl StatusArgs {
    /// Asks the nodes for the state of the task and prints it.
    pub async fn run(self, console: &mut Console, environment: &Environment) -> ExitCode {
        let work = async |session: &mut Session<'_>| self.in_session(session, environment).await;
        with_client(&self.connect, console, environment, work).await
    }

    /// Runs the command with a connected client. Nodes that do not know the task are left out of
    /// the report.
    pub async fn in_session(
        &self,
        session: &mut Session<'_>,
        environment: &Environment,
    ) -> Result<Exit, CommandError> {
        let configured = self.connect.configured_region(&session.client.config, environment)?;
        let wanted = self.filter.wanted_for(AGENT, "task_status", &session.client.config)?;
        let mut found = self.discovery.nodes(&wanted, session).await?;
        // The task may never have run on the missed nodes.
        found.reach.shortfall.is_for_all = false;
        let (collective, nodes) = (&wanted.collective, &found.nodes);
        if nodes.is_empty() {
            return Err(found.fail(CommandError::NoNodes, session.console));
        }
        let mut trouble = |event: Event<'_>| {
            if let Event::Trouble(trouble) = event {
                session.console.warn(trouble);
            }
        };
        let recipients = if found.have_answered {
            Recipients::Awaited
        } else {
            Recipients::Queried(Guess::AtTimeout)
        };
        let mut outcomes =
            tasks::look_at(recipients, session.client, &self.id, collective, nodes, &mut trouble)
                .await?;
        let silent = outcomes.iter().filter(|outcome| outcome.state == State::Silent);
        let silent = silent.map(|outcome| outcome.node.as_str()).collect();
        found
            .explain_silence(silent, self.discovery.purpose(session.client, &wanted), session)
            .await;
        let asked = outcomes.len();
        outcomes.retain(|outcome| outcome.state != State::NotRun);
        if outcomes.is_empty() {
            let unknown = CommandError::UnknownTask { id: self.id.clone(), nodes: asked };
            return Err(found.fail(unknown, session.console));
        }
        let running = outcomes.iter().filter(|outcome| outcome.state == State::Running);
        let running: Vec<_> = running.map(|outcome| outcome.node.clone()).collect();
        if self.wait && !running.is_empty() {
            let mut bar = Bar::new(running.len(), !self.no_progress, session.console);
            let mut show = |event: Event<'_>| bar.show(&event, session.console);
            let followed =
                tasks::follow(session.client, &self.id, collective, &running, None, &mut show)
                    .await;
            bar.finish();
            outcomes.retain(|outcome| outcome.state != State::Running);
            outcomes.extend(followed?);
            outcomes.sort_by(|outcome, other| outcome.node.cmp(&other.node));
        }
        let region = region::name(configured.as_deref(), session.client).await;
        let display = Display {
            format: self.format,
            all: self.verbose,
            context: found.context(session.client),
            grouping: None,
        };
        let verdict = report(&self.id, &outcomes, &region, display, session).await?;
        Ok(found.end(verdict, session.console))
    }
}
