//! `antiphon playbook resume`, `undo` and `stop`.

use std::process::ExitCode;

use antiphon_errors::Exit;
use antiphon_playbook::Revision;
use clap::{Args, ValueEnum};

use super::begin::{Running, take_lock};
use super::screen::Screen;
use super::{PlaybookError, TasksFromArgs, finish, pairs};
use crate::cli::console::Console;
use crate::cli::session::Session;
use crate::cli::{ConnectArgs, FormatArgs, Verdict, client};
use crate::connection::client::Client;
use crate::environment::Environment;
use crate::job::Job;
use crate::run::playbook::{
    Begun, Decision, Driver, Event, Folder, Lock, Playbook, Report, State, Store, StoreError, Way,
    find_inputs,
};

/// Options of `antiphon playbook resume`.
#[derive(Clone, Debug, Default, Args)]
pub struct ResumeArgs {
    /// The run's name, or its first characters [default: the latest run]
    pub(crate) run: Option<String>,
    /// The run's secret inputs, as name=value
    #[arg(value_name = "NAME=VALUE")]
    pub(crate) inputs: Vec<String>,
    /// What to do with nodes that may have run a step before the crash
    #[arg(long, value_enum, value_name = "WHAT")]
    pub(crate) after_crash: Option<AfterCrashArg>,
    /// Continue after each wave without asking
    #[arg(short = 'y', long)]
    pub(crate) yes: bool,
    /// The output options.
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

/// The decision about nodes that may have executed a step before a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum AfterCrashArg {
    /// Repeat the step on these nodes.
    Again,
    /// Skip the step on these nodes.
    Skip,
}

/// Options of `antiphon playbook undo`.
#[derive(Clone, Debug, Default, Args)]
pub struct UndoArgs {
    /// The options for resuming a run.
    #[command(flatten)]
    pub(crate) resume: ResumeArgs,
}

/// Options of `antiphon playbook stop`.
#[derive(Clone, Debug, Default, Args)]
pub struct StopArgs {
    /// The run's name, or its first characters [default: the latest run]
    pub(crate) run: Option<String>,
    /// Pause the run when its current batch is finished; playbook resume continues it
    #[arg(long)]
    pub(crate) after_batch: bool,
}

/// The purpose for which an interrupted run is taken over.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TakeoverPurpose {
    GoOn,
    Undo,
}

/// A stored run that may be taken over as soon as the broker is reached.
struct Takeover {
    purpose: TakeoverPurpose,
    /// The run, without its job and its source of tasks.
    run: Running,
    /// True if it has ended, and only its failed undos are repeated.
    has_ended: bool,
    lock: Option<Lock>,
}

impl ResumeArgs {
    /// Runs the command with an existing client, and returns its exit code.
    pub async fn run_with(
        &self,
        client: &mut Client,
        console: &mut Console,
        environment: &Environment,
    ) -> ExitCode {
        self.take_over_with(TakeoverPurpose::GoOn, &mut Session::new(client, console), environment)
            .await
    }

    async fn take_over_with(
        &self,
        purpose: TakeoverPurpose,
        session: &mut Session<'_>,
        environment: &Environment,
    ) -> ExitCode {
        let result = match self.prepare(purpose, environment) {
            Ok(takeover) => Box::pin(self.drive(takeover, session, environment)).await,
            Err(error) => Err(error),
        };
        super::end(result, session.console)
    }

    pub(super) async fn resume(
        self,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<Exit, PlaybookError> {
        Box::pin(self.take_over(TakeoverPurpose::GoOn, console, environment)).await
    }

    async fn take_over(
        self,
        purpose: TakeoverPurpose,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<Exit, PlaybookError> {
        let takeover = self.prepare(purpose, environment)?;
        let mut client = client(&connect(&takeover.run.begun.way), console, environment).await?;
        let session = &mut Session::new(&mut client, console);
        let result = Box::pin(self.drive(takeover, session, environment)).await;
        client.close().await;
        result
    }

    /// Finds the run, makes the checks that need no broker, and takes the playbook's lock.
    fn prepare(
        &self,
        purpose: TakeoverPurpose,
        environment: &Environment,
    ) -> Result<Takeover, PlaybookError> {
        let store = Store::of(environment)?;
        // The name of a run contains no `=`. So the first argument may already be an input.
        let (name, more) = match &self.run {
            Some(word) if word.contains('=') => (None, Some(word.clone())),
            name => (name.as_deref(), None),
        };
        let (folder, begun) = store.find(name)?;
        let playbook = stored_playbook(&folder)?;
        let report = report(&folder, &begun, &playbook)?;
        let has_ended = match (purpose, report.state, report.left.is_empty()) {
            (_, State::Running, _) => {
                return Err(StoreError::Running { run: folder.id.clone() }.into());
            }
            (_, State::Interrupted, _) => false,
            (TakeoverPurpose::Undo, _, false) => true,
            (TakeoverPurpose::Undo, _, true) => {
                return nothing(&folder, "has nothing left to undo");
            }
            (TakeoverPurpose::GoOn, _, _) => {
                return nothing(&folder, "has ended; to show its results: antiphon playbook show");
            }
        };
        let words: Vec<_> = more.into_iter().chain(self.inputs.iter().cloned()).collect();
        let inputs = secrets(&playbook, &begun, &words, environment)?;
        let mut lock = take_lock(&playbook, Some(&folder.id), &store)?;
        if let Some(lock) = &mut lock
            && playbook.rules.revision >= Revision::V0_12
        {
            lock.give_to(&folder.id)?;
        }
        let run = Running { playbook, folder, begun, inputs, tasks: None, job: Job::default() };
        Ok(Takeover { purpose, run, has_ended, lock })
    }

    async fn drive(
        &self,
        Takeover { purpose, mut run, has_ended, lock }: Takeover,
        session: &mut Session<'_>,
        environment: &Environment,
    ) -> Result<Exit, PlaybookError> {
        for step in run.playbook.unsafe_steps() {
            session.console.warn(&format!(
                "step {:?} in line {}: its script with ${{error}} or ${{failed}} is not run, because a shell would run text from nodes",
                step.name, step.line
            ));
        }
        let mut screen = Screen::new(self.yes, self.format, session.console);
        screen.begin(&run.begun);
        let decision = self.after_crash.map(|word| match word {
            AfterCrashArg::Again => Decision::Again,
            AfterCrashArg::Skip => Decision::Skip,
        });
        let Way { server, modules, .. } = run.begun.way.clone();
        let tasks = TasksFromArgs { server, modules };
        run.tasks = tasks.source(&run.playbook, &session.client.config, environment).await?;
        let omitted = run.folder.omitted()?;
        // A run that has ended has released its remaining nodes, and later runs may have asked them.
        if !has_ended {
            run.job = finish::reopen(&omitted, &run.begun, session.console)?;
        }
        // Another run of the same job has failed since this one was interrupted.
        if run.job.progress().hold.is_some() && purpose == TakeoverPurpose::GoOn {
            return finish::conclude_without_run(run.job, Ok(Verdict::Partial), session);
        }
        let exit = run.drive(session, &mut screen, |taken| match (has_ended, purpose) {
            (true, _) => vec![Event::Undo],
            (false, TakeoverPurpose::GoOn) if taken.is_new => vec![Event::Started],
            (false, TakeoverPurpose::GoOn) => {
                vec![Event::Resumed { published: taken.published, decision }]
            }
            (false, TakeoverPurpose::Undo) => {
                vec![Event::ResumedToUndo { published: taken.published, decision }]
            }
        });
        let exit = Box::pin(exit).await;
        if has_ended {
            finish::note_undo(&omitted, environment);
        }
        drop(lock);
        exit
    }
}

impl UndoArgs {
    /// Runs the command with an existing client, and returns its exit code.
    pub async fn run_with(
        &self,
        client: &mut Client,
        console: &mut Console,
        environment: &Environment,
    ) -> ExitCode {
        let session = &mut Session::new(client, console);
        self.resume.take_over_with(TakeoverPurpose::Undo, session, environment).await
    }

    pub(super) async fn undo(
        self,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<Exit, PlaybookError> {
        Box::pin(self.resume.take_over(TakeoverPurpose::Undo, console, environment)).await
    }
}

impl StopArgs {
    pub(super) fn stop(
        self,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<Exit, PlaybookError> {
        let (folder, begun) = Store::of(environment)?.find(self.run.as_deref())?;
        let run = &folder.id;
        if !folder.is_running() {
            let playbook = stored_playbook(&folder)?;
            return match report(&folder, &begun, &playbook)?.state {
                State::Interrupted => {
                    console.say(&format!(
                        "{run} is not running; to undo its steps: antiphon playbook undo {run}"
                    ));
                    Ok(Exit::Problem)
                }
                State::Running | State::Good | State::Failed | State::Nobody => {
                    nothing(&folder, "has ended")
                }
            };
        }
        if self.after_batch {
            return pause(&folder, console);
        }
        folder.ask_to_stop("stopped by antiphon playbook stop")?;
        console.say(&format!(
            "{run} is stopping: it waits for the current step, then runs the undo of each completed step. Tasks that run on nodes continue"
        ));
        Ok(Exit::Good)
    }
}

fn pause(folder: &Folder, console: &mut Console) -> Result<Exit, PlaybookError> {
    if !stored_playbook(folder)?.has_rollout() {
        return nothing(
            folder,
            "has no rollout, and so no batches; to stop it, omit --after-batch",
        );
    }
    if folder.stop_reason().is_some_and(|reason| reason != Driver::AFTER_BATCH) {
        return nothing(folder, "is stopping already");
    }
    folder.ask_to_stop(Driver::AFTER_BATCH)?;
    let run = &folder.id;
    console.say(&format!(
        "{run} pauses after its current batch, or runs to its end if its rollouts are over. To continue it then: antiphon playbook resume {run}"
    ));
    Ok(Exit::Good)
}

fn nothing<T>(folder: &Folder, state: &'static str) -> Result<T, PlaybookError> {
    Err(PlaybookError::Nothing { run: folder.id.clone(), state })
}

pub(super) fn stored_playbook(folder: &Folder) -> Result<Playbook, PlaybookError> {
    let (text, rules) = (folder.playbook()?, folder.begun()?.setup.rules);
    Playbook::parse_by(&text, rules)
        .map_err(|problems| super::wrong(folder.id.as_ref(), problems.0))
}

pub(super) fn report(
    folder: &Folder,
    begun: &Begun,
    playbook: &Playbook,
) -> Result<Report, PlaybookError> {
    let is_running = folder.is_running();
    let records = folder.records()?;
    let report = Report::new(playbook.clone(), begun, &records, is_running)
        .map_err(|source| StoreError::Journal { run: folder.id.clone(), source })?;
    Ok(report.with_omitted(folder.omitted()?))
}

/// Returns all inputs: the stored ones, and the secret ones, which must be supplied again.
fn secrets(
    playbook: &Playbook,
    begun: &Begun,
    words: &[String],
    environment: &Environment,
) -> Result<serde_json::Map<String, serde_json::Value>, PlaybookError> {
    let mut only_secrets = playbook.clone();
    only_secrets.inputs.retain(|_, input| input.secret);
    let given = find_inputs(&only_secrets, pairs(words)?, &begun.folder, environment)?;
    let mut inputs = only_secrets.bind(&given).map_err(PlaybookError::Inputs)?;
    inputs.extend(begun.setup.inputs.clone());
    Ok(inputs)
}

fn connect(way: &Way) -> ConnectArgs {
    let protocol = way.protocol.as_deref().and_then(|word| ValueEnum::from_str(word, true).ok());
    ConnectArgs {
        config: way.config.clone(),
        lab: way.lab.clone(),
        // Runs of 0.4.0 and earlier may have stored a region without a lab.
        region: way.region.clone().filter(|_| way.lab.is_some()),
        protocol: protocol.unwrap_or_default(),
        federations: way.federations.clone(),
    }
}
