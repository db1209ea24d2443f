//! `antiphon tasks run`: runs a task on nodes.

mod input;
mod late;

use std::process::ExitCode;
use std::time::Duration;

use antiphon_errors::Exit;
use antiphon_playbook::Revision;
use antiphon_wire::Identity;
use clap::Args;
use serde_json::{Map, Value, json};

use super::super::discovery::DiscoveryMethod;
use super::super::job::{ChosenNodes, CommandSpecificSteps, JobRunPlan};
use super::super::options::{GroupArgs, RunJobArgs, seconds};
use super::super::{
    BatchArgs, CommandError, ConnectArgs, DiscoveryArgs, FilterArgs, FormatArgs, Verdict, conclude,
    job, prepare_action, region, with_client,
};
use super::TaskSourceArgs;
use super::follow::{Bar, Display, report};
use crate::cli::console::Console;
use crate::cli::session::Session;
use crate::cli::view::{Fleet, Replies, View};
use crate::config::Config;
use crate::discovery::Wanted;
use crate::environment::Environment;
use crate::job::{Acting, Inputs as JobInputs, Job, Work};
use crate::report::render::TaskReply;
use crate::request::limit::Limit;
use crate::run::tasks;
use crate::run::tasks::{AGENT, Inputs, Noop, Outcome, Run, Task, TaskId, TaskName};

/// Options of `antiphon tasks run`.
#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    /// The task: module::task, or just module for its init task
    pub(crate) task: TaskName,
    /// The inputs: name=value, a JSON object, or @file with an object in JSON or YAML; later values
    /// override earlier ones
    #[arg(value_name = "NAME=VALUE")]
    pub(crate) inputs: Vec<String>,
    /// The source of tasks.
    #[command(flatten)]
    pub(crate) source: TaskSourceArgs,
    /// Run the task in noop mode, in which it changes nothing
    #[arg(long)]
    pub(crate) noop: bool,
    /// The user to run the task as [default: the user that the node's service runs as]
    #[arg(long, value_name = "USER")]
    pub(crate) run_as: Option<String>,
    /// Start the task, and do not wait for it to finish
    #[arg(long, visible_alias = "no-wait", conflicts_with_all = ["batch", "timeout"])]
    pub(crate) background: bool,
    /// How long to wait for the task, in seconds; it keeps running after that [default: until it
    /// finishes]
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    pub(crate) timeout: Option<Duration>,
    /// The configuration options.
    #[command(flatten)]
    pub connect: ConnectArgs,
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
    /// Show the output of all nodes, not only of those that failed
    #[arg(short = 'v', long)]
    pub(crate) verbose: bool,
    /// Do not show a progress bar
    #[arg(long = "np")]
    pub(crate) no_progress: bool,
    #[command(flatten)]
    pub(super) job: RunJobArgs,
    #[command(flatten)]
    grouping: GroupArgs,
}

/// A task run, checked as far as possible without a broker.
pub struct Plan {
    task: Task,
    inputs: Inputs,
    /// The inputs that the user has given, without sensitive ones.
    compared: Map<String, Value>,
    limit: Option<Limit>,
    /// The client's own region, if it is configured.
    region: Option<String>,
    view: View,
}

/// The steps of a task run within its job.
struct TaskSteps<'a> {
    args: &'a RunArgs,
    plan: &'a Plan,
    run: &'a Run<'a>,
    wanted: &'a Wanted,
}

impl CommandSpecificSteps for TaskSteps<'_> {
    async fn collect_results_since_last_run(
        &self,
        job: &mut Job,
        session: &mut Session<'_>,
    ) -> Result<(), CommandError> {
        late::add_results(job, self.run, session).await
    }

    async fn find_nodes(
        &self,
        method: DiscoveryMethod,
        session: &mut Session<'_>,
    ) -> Result<ChosenNodes, CommandError> {
        let (found, absent) =
            self.args.discovery.follow_to_answering(method, self.wanted, session).await?;
        Ok(ChosenNodes { found, absent, ..ChosenNodes::default() })
    }

    async fn prepare_chosen_nodes(
        &self,
        chosen: &mut ChosenNodes,
        _: &mut Job,
        _: &mut Session<'_>,
    ) -> Result<(), CommandError> {
        if !chosen.found.has_users_order {
            chosen.found.nodes.sort();
        }
        Ok(())
    }

    async fn send_action_and_print_results(
        &self,
        chosen: &mut ChosenNodes,
        session: &mut Session<'_>,
    ) -> Result<Verdict, CommandError> {
        self.args.run_and_report(self.plan, self.run, self.wanted, chosen, session).await
    }
}

impl RunArgs {
    /// Runs the task and prints the results.
    pub async fn run(mut self, console: &mut Console, environment: &Environment) -> ExitCode {
        // Reports mistakes in the task before connecting to a broker.
        let planned = match self.connect.profile(environment) {
            Ok(profile) => self.plan(&profile.config, console, environment).await,
            Err(error) => Err(error),
        };
        let plan = match planned {
            Ok(plan) => plan,
            Err(error) => return conclude(Err(error), console),
        };
        let filter = self.filter.filter(Some(AGENT));
        if let Err(error) =
            prepare_action(&mut self.discovery, filter, !self.noop, console, environment).await
        {
            return conclude(Err(error), console);
        }
        let work = async |session: &mut Session<'_>| self.on_nodes(&plan, session).await;
        with_client(&self.connect, console, environment, work).await
    }

    /// Looks up the task, and checks it against the options.
    pub async fn plan(
        &self,
        config: &Config,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<Plan, CommandError> {
        self.connect.check_region()?;
        self.filter.check_for_action()?;
        let view = View::of_task(&self.grouping, self.format)?;
        let mut source = self.source.look_up(config, environment).await?;
        if let Some(timeout) = self.timeout {
            source = source.with_patience(timeout);
        }
        let stop = console.stop.clone();
        let task = tokio::select! {
            task = source.task(&self.task, &self.source.environment) => task?,
            () = stop.cancelled() => return Err(CommandError::Interrupted),
        };
        let noop = if self.noop { Noop::Yes } else { Noop::No };
        let mut compared = input::read(&task, &self.inputs)?;
        let inputs = task.inputs(compared.clone(), noop)?;
        compared.retain(|name, value| !value.is_null() && !inputs.secret.contains(name));
        inputs.notes.iter().for_each(|note| console.warn(note));
        let region = self.connect.configured_region(config, environment)?;
        Ok(Plan { task, inputs, compared, limit: self.batch.limit()?, region, view })
    }

    /// Runs the task with a connected client.
    pub async fn on_nodes(
        &self,
        plan: &Plan,
        session: &mut Session<'_>,
    ) -> Result<Exit, CommandError> {
        let Plan { task, inputs, limit, .. } = plan;
        session.prints_table = self.grouping.is_grouped();
        let wanted = self.filter.wanted_for(AGENT, "run_no_wait", &session.client.config)?;
        let run = Run {
            id: TaskId::random().map_err(tasks::TaskError::from)?,
            task,
            inputs,
            run_as: self.run_as.as_deref(),
            environment: &self.source.environment,
            collective: &wanted.collective,
            timeout: self.timeout,
        };
        run.check().map_err(tasks::TaskError::from)?;
        let method = self.discovery.choose_method_in(&wanted, session)?;
        let work = Work {
            action: format!("task {}{}", task.name, if self.noop { " noop" } else { "" }),
            selection: job::selection_of_command(&wanted, &method, &self.batch, session.client)
                .await?,
            inputs: JobInputs {
                compared: json!([plan.compared, run.run_as, run.environment]),
                all: json!([inputs.values, run.run_as, run.environment]),
            },
            has_secrets: !inputs.secret.is_empty(),
        };
        let sequence = JobRunPlan {
            work,
            method,
            wanted: &wanted,
            discovery: &self.discovery,
            batch: &self.batch,
            limit: *limit,
            stop_at: job::stop_at(&self.batch, session.client)?,
            stops_by_default: if self.noop { None } else { Some(Revision::V0_11) },
            acting: Acting::Task(run.id.request_id().clone()),
            is_stored: true,
            is_harmless: false,
            is_noop: self.noop,
            is_pipeable: self.format.is_document(),
        };
        let steps = TaskSteps { args: self, plan, run: &run, wanted: &wanted };
        let exit = sequence.run(&steps, session).await;
        session.end();
        exit
    }

    async fn run_and_report(
        &self,
        plan: &Plan,
        run: &Run<'_>,
        wanted: &Wanted,
        ChosenNodes { found, absent, .. }: &mut ChosenNodes,
        session: &mut Session<'_>,
    ) -> Result<Verdict, CommandError> {
        let region = region::name(plan.region.as_deref(), session.client).await;
        let count = found.nodes.len();
        let mut outcomes = Vec::new();
        if count > 0 {
            session
                .console
                .say(&format!("Running {} on {count} nodes, task id {}", run.task.name, run.id));
            outcomes = self.all(run, &found.nodes, session).await?;
        }
        let silent = outcomes.iter().filter(|outcome| outcome.state == tasks::State::Silent);
        let unheard = silent.map(|outcome| outcome.node.as_str()).collect();
        found
            .explain_silence(unheard, self.discovery.purpose(session.client, wanted), session)
            .await;
        mask(&mut outcomes, run.inputs);
        outcomes.extend(absent.iter().cloned().map(Outcome::absent));
        let replies = Replies::Task(outcomes.iter().map(TaskReply::of).collect());
        let fleet = Fleet { replies, found, absent };
        let display = Display {
            format: self.format,
            all: self.verbose,
            context: found.context(session.client),
            grouping: Some((&plan.view, &fleet)),
        };
        report(&run.id, &outcomes, &region, display, session).await
    }

    /// Runs or starts the task on all nodes. All nodes download the files first, so that a server
    /// without the files is noticed before the task runs anywhere. Then the task runs batch by
    /// batch.
    async fn all(
        &self,
        run: &Run<'_>,
        nodes: &[Identity],
        session: &mut Session<'_>,
    ) -> Result<Vec<Outcome>, CommandError> {
        let mut bar =
            Bar::new(nodes.len(), !self.no_progress && !self.format.is_document(), session.console);
        let mut show = |event: tasks::Event<'_>| bar.show(&event, session.console);
        let outcomes = match self.background {
            true => tasks::start_all(session.client, run, nodes, &mut show).await,
            false => {
                let batches = self.batch.batches(session.client);
                tasks::run_in_batches(session.client, run, nodes, batches, &mut show).await
            }
        };
        bar.finish();
        Ok(outcomes?)
    }
}

/// Masks the inputs that the task marks as sensitive, because nodes may repeat them.
fn mask(outcomes: &mut [Outcome], inputs: &Inputs) {
    let mask = tasks::secrets(inputs);
    if mask.is_empty() {
        return;
    }
    for outcome in outcomes {
        outcome.reason = mask.text(&outcome.reason);
        outcome.stderr = mask.text(&outcome.stderr);
        let output = Value::Object(std::mem::take(&mut outcome.output));
        if let Value::Object(output) = mask.value(output) {
            outcome.output = output;
        }
    }
}
