//! `antiphon playbook run`: starts a run.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use antiphon_errors::Exit;
use antiphon_playbook::Mask;
use antiphon_wire::Version;
use clap::Args;
use serde_json::{Map, Value};

use super::canaries::required_regions;
use super::existing_job::{ExistingJob, note_on_follow};
use super::facts::add_facts;
use super::finish::{self, Ended};
use super::nodes::{Found, SearchContext, find_nodes};
use super::plan::{outline, warn_of_missing_facts};
use super::resume::report;
use super::retries;
use super::screen::Screen;
use super::{FileArgs, PlaybookError, TasksFromArgs, pairs, read, wrong};
use crate::cli::console::Console;
use crate::cli::job::OpenJob;
use crate::cli::offline::{self, Reader};
use crate::cli::options::RunJobArgs;
use crate::cli::piped::refuse_list;
use crate::cli::region::LOCAL;
use crate::cli::session::Session;
use crate::cli::{CommandError, ConnectArgs, FormatArgs, Verdict, client, job};
use crate::config::Config;
use crate::connection::client::Client;
use crate::environment::Environment;
use crate::job::{Access, Job, RunEnd, State as NodeState, now_ms};
use crate::request::new_request_id;
use crate::run::playbook::{
    Begun, DriveError, Driver, Event, Folder, Lock, Omitted, Playbook, Report, Secrets, Setup,
    State, Store, StoreError, Way, Work, check, check_tasks, find_inputs, timeouts,
};
use crate::run::tasks::Source;
use crate::shortfall::MissedChange;

/// Options of `antiphon playbook run`.
#[derive(Clone, Debug, Default, Args)]
pub struct RunPlaybookArgs {
    /// The playbook and its inputs.
    #[command(flatten)]
    pub(crate) file: FileArgs,
    /// The configuration options.
    #[command(flatten)]
    pub connect: ConnectArgs,
    /// The fact that contains a node's region [default: the region that its gateway reports]
    #[arg(long, value_name = "FACT")]
    pub(crate) region_fact: Option<String>,
    /// The source of tasks.
    #[command(flatten)]
    pub(crate) tasks: TasksFromArgs,
    /// Continue after each wave without asking
    #[arg(short = 'y', long)]
    pub(crate) yes: bool,
    /// The output options.
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    #[command(flatten)]
    pub(super) job: RunJobArgs,
}

/// A playbook with its inputs, checked as far as possible without a broker.
pub(super) struct Prepared {
    pub(super) text: String,
    pub(super) playbook: Playbook,
    /// All inputs, including secret ones.
    pub(super) inputs: Map<String, Value>,
    pub(super) folder: PathBuf,
    pub(super) config: Config,
    pub(super) tasks: Option<Source>,
    /// The warnings about the playbook, each with its file and line.
    pub(super) warnings: Vec<String>,
}

impl Prepared {
    /// Reads and checks a playbook. Reports mistakes in the playbook before mistakes in the
    /// configuration.
    pub(super) async fn new(
        file: &FileArgs,
        tasks: &TasksFromArgs,
        config: impl FnOnce() -> Result<Config, CommandError>,
        environment: &Environment,
    ) -> Result<Self, PlaybookError> {
        let (text, playbook) = match ExistingJob::find(environment) {
            Some(job) => job.read(&file.file)?,
            None => read(&file.file)?,
        };
        let folder = file.file.parent().unwrap_or(Path::new(""));
        let folder = environment.folder.join(folder);
        let given = find_inputs(&playbook, pairs(&file.inputs)?, &folder, environment)?;
        let inputs = playbook.bind(&given).map_err(PlaybookError::Inputs)?;
        let config = config()?;
        let setup = Setup { inputs: inputs.clone(), ..Setup::default() };
        let values = setup.values(&playbook, Secrets::Plain);
        let mut problems = check(&playbook, &values, &config.libraries);
        let tasks = tasks.source(&playbook, &config, environment).await?;
        if let Some(source) = &tasks {
            problems.extend(check_tasks(&playbook, &values, source).await);
        }
        if !problems.is_empty() {
            return Err(wrong(&file.file, problems));
        }
        // A set may read its list from `/dev/stdin`.
        if playbook.nodes.values().all(|set| set.list.is_none()) {
            refuse_list("the playbook", environment)?;
        }
        let warnings = file.warnings(&playbook, &values);
        Ok(Self { text, playbook, inputs, folder, config, tasks, warnings })
    }

    /// Returns the data with which a run on these nodes starts. It does not contain secret inputs.
    pub(super) fn begun(
        &self,
        found: &Found,
        (connect, tasks): (&ConnectArgs, &TasksFromArgs),
        client: &Client,
        environment: &Environment,
    ) -> Result<Begun, PlaybookError> {
        let random = new_request_id(Version::V1);
        let random = random.map_err(|error| CommandError::Exchange(error.into()))?.to_string();
        // Of the 128 random bits, the first ones name the run and the last ones prefix the ids of
        // its tasks.
        let (name, prefix) = random.split_at_checked(12).unwrap_or_default();
        let name = name.get(..6).unwrap_or_default();
        let at_ms = now_ms();
        let listen = client.config.discovery_timeout;
        let setup = Setup {
            id: format!("{}-{name}", self.playbook.name),
            caller: client.signer().caller().to_string(),
            inputs: self.inputs.clone(),
            fleet: found.fleet.clone(),
            timeouts: timeouts(&self.playbook, &client.config.libraries, listen),
            rules: self.playbook.rules,
            started_ms: Some(at_ms),
            ..Setup::default()
        };
        Ok(Begun {
            at_ms,
            playbook: self.playbook.name.clone(),
            way: way(connect, tasks, environment),
            folder: self.folder.clone(),
            setup: setup.without_secrets(&self.playbook),
            collectives: found.collectives.clone(),
            task_prefix: prefix.to_owned(),
        })
    }
}

/// A run that may begin as soon as it has its nodes.
struct Ready {
    prepared: Prepared,
    screen: Screen,
    store: Store,
    lock: Option<Lock>,
}

impl RunPlaybookArgs {
    /// Runs the command with an existing client, and returns its exit code.
    pub async fn run_with(
        &self,
        client: &mut Client,
        console: &mut Console,
        environment: &Environment,
    ) -> ExitCode {
        let result = match self.prepare(|| Ok(client.config.clone()), console, environment).await {
            Ok(ready) => {
                Box::pin(self.on_nodes(ready, &mut Session::new(client, console), environment))
                    .await
            }
            Err(error) => Err(error),
        };
        super::end(result, console)
    }

    pub(super) async fn begin(
        self,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<Exit, PlaybookError> {
        let config = || Ok(self.connect.profile(environment)?.config);
        let ready = self.prepare(config, console, environment).await?;
        let mut client = client(&self.connect, console, environment).await?;
        let session = &mut Session::new(&mut client, console);
        let result = Box::pin(self.on_nodes(ready, session, environment)).await;
        client.close().await;
        result
    }

    /// Makes the checks that need no broker, and takes the playbook's lock.
    async fn prepare(
        &self,
        config: impl FnOnce() -> Result<Config, CommandError>,
        console: &Console,
        environment: &Environment,
    ) -> Result<Ready, PlaybookError> {
        self.connect.check_region()?;
        let prepared = Prepared::new(&self.file, &self.tasks, config, environment).await?;
        let screen = Screen::new(self.yes, self.format, console);
        if let Some(step) = asks_a_person(&prepared.playbook).filter(|_| !screen.can_ask()) {
            return Err(PlaybookError::NobodyToAsk { step });
        }
        let store = Store::of(environment)?;
        let lock = take_lock(&prepared.playbook, None, &store)?;
        Ok(Ready { prepared, screen, store, lock })
    }

    async fn on_nodes(
        &self,
        Ready { prepared, mut screen, store, mut lock }: Ready,
        session: &mut Session<'_>,
        environment: &Environment,
    ) -> Result<Exit, PlaybookError> {
        let mut open = finish::open(&prepared, Access::Append, session, environment).await?;
        let context = SearchContext {
            folder: &prepared.folder,
            own_region: own_region(&self.connect, &prepared, environment)?,
            region_fact: self.region_fact.as_deref(),
        };
        let is_halted = open.job.progress().hold.is_some()
            || finish::waits_for_run(&open.job, &prepared.playbook, &store);
        let is_idle = is_halted || open.job.can_skip_search();
        let found = if is_idle {
            Found::default()
        } else {
            match find(&prepared, &context, &mut open, session).await {
                Ok(found) => found,
                Err(error) => return end_without_run(open.job, error, session),
            }
        };
        let mut job = open.job;
        let mut begun =
            prepared.begun(&found, (&self.connect, &self.tasks), session.client, environment)?;
        // A job that only waits has not looked for the regions that a rollout names.
        let needs_no_nodes = job.is_named_by_job_option() || job.progress().has_debts();
        let only_waits = is_idle || (needs_no_nodes && found.fleet.regions.is_empty());
        if !only_waits {
            let planned = outline(&prepared.playbook, &begun.setup, &found)?;
            warn_of_missing_facts(&planned, session.console);
        }
        begun.setup.fleet.remove(&found.excluded);
        if !is_idle
            && let Err(error) = retries::put_first(&prepared.playbook, &mut begun.setup, &job)
        {
            return finish::conclude_without_run(job, Err(error), session);
        }
        begun.setup.required_regions =
            required_regions(&found, &job, &session.client.allow_missing_regions);
        if !is_halted
            && let Err(error) =
                finish::take_over_debts(&prepared, &mut begun, &mut job, session).await
        {
            return finish::conclude_without_run(job, Err(error), session);
        }
        let mut omitted = finish::omitted(&prepared.playbook, &found);
        if finish::is_repeatable(&prepared.playbook) {
            job::store(&mut job, session.client);
        }
        // Programs and webhooks must not run again for a job that has no node left.
        let has_left_out_all = is_idle || needs_no_nodes || !found.excluded.is_empty();
        if has_left_out_all && !begun.setup.has_work() {
            let report = empty_report(prepared.playbook, &begun, omitted.clone())?;
            finish::show_interrupted_runs(&mut job, environment);
            let report = Report { job: job.summary(), ..report };
            let result = self.print_empty(&report, session.console);
            offline::name_nodes(&found.shortfall, Reader::of(self.format), session.console);
            return finish::conclude(job, Ended { report: &report, omitted, result }, session);
        }
        // These come only with a run, so that cron does not repeat them for a finished job.
        prepared.warnings.iter().for_each(|warning| session.console.warn(warning));
        if let Some(note) = note_on_follow(&prepared.text, &prepared.playbook) {
            session.console.say(&note);
        }
        omitted.job_file = job.path().map(|path| environment.folder.join(path));
        omitted.is_reversal = job.has_origin();
        omitted.is_job_named = job.is_named_by_job_option();
        if let Some(lock) = &mut lock {
            lock.give_to(&begun.setup.id)?;
        }
        finish::reserve(&mut job, &prepared.playbook, &begun, session.client).await?;
        let folder = store.create_with(&begun, &omitted, &prepared.text).inspect_err(|_| {
            let end = RunEnd { debts: begun.setup.debts.clone(), ..RunEnd::default() };
            job.end_run(&begun.setup.id, end, |_| NodeState::Missed.into()).ok();
        })?;
        screen.begin(&begun);
        let inputs = prepared.inputs;
        let tasks = prepared.tasks;
        let run = Running { playbook: prepared.playbook, folder, begun, inputs, tasks, job };
        let exit = Box::pin(run.drive(session, &mut screen, |_| vec![Event::Started])).await;
        drop(lock);
        exit
    }

    /// Prints the report of a run that does not start, because no node is left.
    fn print_empty(
        &self,
        report: &Report,
        console: &mut Console,
    ) -> Result<Verdict, PlaybookError> {
        if self.format.is_document() {
            console.print(&self.format.write(report, 2))?;
        }
        Ok(if report.skipped.is_empty() { Verdict::Good } else { Verdict::Partial })
    }
}

/// Takes the lock of a playbook, if it has one. `own_run` is the run that the command takes over.
pub(super) fn take_lock(
    playbook: &Playbook,
    own_run: Option<&str>,
    store: &Store,
) -> Result<Option<Lock>, StoreError> {
    let is_kept_by = |run: &str| own_run != Some(run) && finish::open_report(run, store).is_some();
    playbook.lock.as_deref().map(|lock| store.lock(lock, is_kept_by)).transpose()
}

/// Ends a command whose search for nodes has failed.
fn end_without_run(
    mut job: Job,
    error: PlaybookError,
    session: &mut Session<'_>,
) -> Result<Exit, PlaybookError> {
    if job.is_named_by_job_option() && matches!(error, PlaybookError::Unreached { .. }) {
        return finish::conclude_without_run(job, Err(error), session);
    }
    // The node set is wrong. The corrected playbook would be refused under the same name.
    if job.is_named_by_job_option() && !job.has_earlier_runs() && error.verdict() == Verdict::Usage
    {
        job.delete_stored_file();
    }
    Err(error)
}

/// Returns the report of a run without any step.
fn empty_report(playbook: Playbook, begun: &Begun, omitted: Omitted) -> Result<Report, StoreError> {
    let report = Report::new(playbook, begun, &[], false)
        .map_err(|source| StoreError::Journal { run: begun.setup.id.clone(), source })?;
    Ok(Report { state: State::Good, next: None, ..report.with_omitted(omitted) })
}

/// Returns the name of the client's own region: the configured one, or `local` for a playbook that
/// calls it so. Returns `None` if the gateways are to name it.
pub(super) fn own_region(
    connect: &ConnectArgs,
    prepared: &Prepared,
    environment: &Environment,
) -> Result<Option<String>, CommandError> {
    let names_local = prepared.playbook.all_steps().iter().any(|step| {
        matches!(&step.work, Work::Steps { rollout: Some(rollout), .. } if rollout.names_region(LOCAL))
    });
    let configured = connect.configured_region(&prepared.config, environment)?;
    Ok(configured.or_else(|| names_local.then(|| LOCAL.to_owned())))
}

/// Finds the nodes of a playbook, with the facts that its rollouts need.
pub(super) async fn find(
    prepared: &Prepared,
    context: &SearchContext<'_>,
    open: &mut OpenJob,
    session: &mut Session<'_>,
) -> Result<Found, PlaybookError> {
    let caller = session.client.signer().caller().to_string();
    let setup = Setup { inputs: prepared.inputs.clone(), caller, ..Setup::default() };
    let values = setup.values(&prepared.playbook, Secrets::Plain);
    let mask = Mask::new(&prepared.playbook, &prepared.inputs);
    let found = find_nodes(&prepared.playbook, &values, context, open, session).await;
    let mut found = found.map_err(|error| error.masked(&mask))?;
    add_facts(&prepared.playbook, &mut found, session).await?;
    if session.client.stop.is_cancelled() {
        Err(CommandError::Interrupted.into())
    } else {
        Ok(found)
    }
}

/// A run that this process is about to execute.
pub(super) struct Running {
    pub(super) playbook: Playbook,
    pub(super) folder: Folder,
    pub(super) begun: Begun,
    /// All inputs, including secret ones.
    pub(super) inputs: Map<String, Value>,
    pub(super) tasks: Option<Source>,
    pub(super) job: Job,
}

impl Running {
    /// Executes the run to its end and prints the result.
    pub(super) async fn drive(
        self,
        session: &mut Session<'_>,
        screen: &mut Screen,
        first: impl FnOnce(crate::run::playbook::Taken) -> Vec<Event>,
    ) -> Result<Exit, PlaybookError> {
        // An earlier command or this one may have run steps, whatever has failed.
        self.drive_to_end(session, screen, first).await.map_err(PlaybookError::after_sending)
    }

    async fn drive_to_end(
        self,
        session: &mut Session<'_>,
        screen: &mut Screen,
        first: impl FnOnce(crate::run::playbook::Taken) -> Vec<Event>,
    ) -> Result<Exit, PlaybookError> {
        let Self { playbook, folder, begun, inputs, tasks, job } = self;
        let run = folder.id.clone();
        let failed = |source| PlaybookError::Drive { run: run.clone(), source };
        // The first Ctrl-C stops the run in an orderly way, so the client must still receive
        // answers.
        let stop = std::mem::take(&mut session.client.stop);
        let driver = Driver::new(playbook.clone(), folder.clone(), begun.clone(), inputs, stop);
        let (mut driver, taken) = driver.map_err(failed)?;
        if let Some(source) = tasks {
            driver.set_tasks(source);
        }
        // Only `playbook undo` takes over a run that has ended.
        let had_ended = driver.run().is_done();
        session.client.job = job;
        let driven = driver.drive(session.client, screen, first(taken)).await;
        let mut job = std::mem::take(&mut session.client.job);
        screen.finish();
        let has_disabled_nodes = driver.run().has_passed_over_disabled_nodes();
        drop(driver);
        if matches!(driven, Err(DriveError::Paused)) {
            let report = report(&folder, &begun, &playbook)?;
            super::show::print_summary(&report, screen.format(), session.console)?;
            return Ok(Exit::Problem);
        }
        let outcome = driven.map_err(failed)?;
        let mut report = report(&folder, &begun, &playbook)?;
        finish::add_results(&mut job, &playbook, &mut report, &folder.store(), session.console);
        finish::wait_for(&report.went_offline, &mut job, &begun)?;
        let result =
            super::show::conclude(&report, &folder, &outcome, screen.format(), session.console);
        // These nodes have not stopped the rollout, but they still lack the change.
        let result =
            result.map(|verdict| if has_disabled_nodes { Verdict::Partial } else { verdict });
        let mut omitted = folder.omitted()?;
        omitted.can_be_finished |=
            finish::is_repeatable(&playbook) && !report.went_offline.is_empty();
        if had_ended && let Some(shortfall) = &mut omitted.shortfall {
            // This is an undo, and the nodes that the run has missed have nothing to undo.
            shortfall.missed_change = MissedChange::None;
        }
        offline::name_nodes(&omitted.shortfall(), Reader::of(screen.format()), session.console);
        let ended = Ended { report: &report, omitted, result };
        let exit = finish::conclude(job, ended, session)?;
        // A resumed run may have no job that would know these nodes.
        let is_unconfirmed = !had_ended && !report.unconfirmed.is_empty();
        Ok(if exit == Exit::Good && is_unconfirmed { Exit::Warning } else { exit })
    }
}

/// Returns the name of the first step that asks the user for confirmation.
fn asks_a_person(playbook: &Playbook) -> Option<String> {
    playbook.all_steps().iter().find_map(|step| match &step.work {
        Work::Steps { rollout: Some(rollout), .. } => {
            (rollout.confirm != antiphon_playbook::Confirm::Never).then(|| step.name.clone())
        }
        Work::Steps { .. } | Work::Request(_) | Work::Wait(_) => None,
    })
}

/// Returns the connection options with absolute paths, so that another command can reach the same
/// broker from any folder.
fn way(connect: &ConnectArgs, tasks: &TasksFromArgs, environment: &Environment) -> Way {
    let whole = |path: &PathBuf| environment.folder.join(path);
    let protocol = clap::ValueEnum::to_possible_value(&connect.protocol);
    Way {
        config: connect.config.as_ref().map(whole),
        lab: connect.lab.as_ref().map(whole),
        region: connect.region.clone(),
        protocol: protocol.map(|protocol| protocol.get_name().to_owned()),
        federations: connect.federations.clone(),
        server: tasks.server.clone(),
        modules: tasks.modules.iter().map(whole).collect(),
    }
}
