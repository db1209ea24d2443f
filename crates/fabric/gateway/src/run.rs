//! The process of a gateway: configuration, log, signals and exit code.

mod supervisor;

use std::{
    env,
    io::{self, Write as _},
    mem,
    num::NonZero,
    path::Path,
    pin::pin,
    process::ExitCode,
    thread,
    time::Duration,
};

use antiphon_admin::ReloadQuery;
use antiphon_core::policy::Policy;
use antiphon_errors::Exit;
use antiphon_host::{disk, log::FlushOnDrop, signals::StopSignals};
use anyhow::Context;
use sd_notify::NotifyState;
use tokio::{
    runtime,
    signal::unix::{SignalKind, signal},
    time::{Instant, sleep, timeout_at},
};

use self::supervisor::{Watchdog, notify};
use crate::{
    config::{self, Config},
    daemon::{Daemon, StartError, stored_link_rules},
    environment,
    operator::log,
};

/// Time after which the supervisor is notified that the gateway is ready, although it still waits
/// for its first certificate.
const READY_AFTER: Duration = Duration::from_secs(20);
/// Time for which a start may go on after a signal to stop.
const HUNG_START: Duration = Duration::from_secs(10);
/// The least number of threads for tasks. With one, reading the broker would wait for all other work, and a
/// gateway with a CPU quota of 1.5 processors could use only one.
const WORKER_THREADS_MIN: usize = 2;
/// Limit for threads that do blocking work, such as writing files and verifying signatures.
/// Further work waits. Each thread keeps memory of its own.
const BLOCKING_THREADS_MAX: usize = 64;
/// Time after which an idle blocking thread ends.
const BLOCKING_THREAD_KEPT: Duration = Duration::from_secs(1);

/// The purpose for which a gateway runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunPurpose {
    /// It forwards or observes requests, as its configuration states.
    Configured,
    /// It only observes them, as with `observe = true` in its configuration.
    Observe,
}

/// Runs a gateway until it has drained: `antiphon gateway run`.
///
/// SIGHUP reloads the configuration and the policy. SIGTERM and SIGINT start a drain; a second one
/// ends the process at once. Returns 0 after a drain, 64 for an invalid configuration or a damaged
/// file of orders, and 2 for any other failure, such as unusable certificates, keys or secrets.
pub fn run(path: &Path, purpose: RunPurpose) -> ExitCode {
    let mut config = match config::check(path) {
        Ok(config) => config,
        Err(problems) => {
            writeln!(io::stderr(), "{problems}").ok();
            // The supervisor has to try again, because the clock may still be set, or a file renewed.
            let may_pass = problems.list().iter().all(|problem| problem.is_temporary);
            return if may_pass { Exit::Problem.into() } else { Exit::Usage.into() };
        }
    };
    if purpose == RunPurpose::Observe {
        config.observe_always();
    }
    log::start(&config.log);
    let _last_lines = FlushOnDrop;
    for warning in &config.warnings {
        tracing::warn!("{warning}");
    }
    if config.observe.is_some() {
        tracing::info!("this gateway observes: `antiphon observe` shows what it would forward");
    }
    let policy = &config.policy;
    if let Some(file) = policy.file.as_ref().filter(|_| policy.policy == Policy::default()) {
        tracing::warn!(file = %file.display(), "the policy file allows all messages");
    }
    let ended = match build_runtime() {
        Ok(runtime) => {
            let mut daemon = None;
            let ended = runtime.block_on(drive(config, &mut daemon));
            shut_down(runtime, daemon);
            for (file, _) in disk::stalled() {
                tracing::warn!(file = %file.display(), "exiting although the disk does not respond");
            }
            ended
        }
        Err(error) => Err(error.into()),
    };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!(error = format!("{error:#}"), "gateway failed");
            // The supervisor need not try again until the operator has acted.
            let is_damaged = matches!(error.downcast_ref(), Some(StartError::Orders(_)));
            if is_damaged { Exit::Usage.into() } else { Exit::Problem.into() }
        }
    }
}

fn build_runtime() -> io::Result<runtime::Runtime> {
    let mut builder = runtime::Builder::new_multi_thread();
    // tokio follows this variable only if no number is set.
    if env::var_os("TOKIO_WORKER_THREADS").is_none() {
        let processors = thread::available_parallelism().map_or(1, NonZero::get);
        builder.worker_threads(processors.max(WORKER_THREADS_MIN));
    }
    builder
        .enable_all()
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .thread_keep_alive(BLOCKING_THREAD_KEPT)
        .build()
}

/// Ends the daemon's tasks, and then the runtime. Waits for the disks only for a limited time.
///
/// A task in [`disk::access`] has given up its worker, so the runtime would stop its timers without
/// waiting for that task, which would then panic.
fn shut_down(runtime: runtime::Runtime, daemon: Option<Daemon>) {
    let deadline = Instant::now() + disk::EXIT_TIMEOUT;
    let stopping = async {
        match daemon {
            Some(daemon) => timeout_at(deadline, daemon.stop()).await.is_ok(),
            None => true,
        }
    };
    if runtime.block_on(stopping) {
        runtime.shutdown_timeout(deadline.saturating_duration_since(Instant::now()));
    } else {
        // A task still waits for its disk, so the runtime has to last as long as the process.
        mem::forget(runtime);
    }
}

/// Starts the daemon and handles signals until it has drained or failed. Leaves it in `started`,
/// for the caller to stop.
async fn drive(config: Config, started: &mut Option<Daemon>) -> anyhow::Result<()> {
    let mut signals = StopSignals::listen().context("cannot listen for signals")?;
    let mut hangup = signal(SignalKind::hangup()).context("cannot listen for SIGHUP")?;
    let (gateway, region) = (config.gateway.clone(), config.region.clone());
    let starting = tokio::spawn(end_hung_start(StopSignals::listen()?));
    let watchdog = Watchdog::start();
    let mut notified = false;
    let environment = {
        let mut environment = pin!(environment::real(&config, stored_link_rules(&config)?));
        loop {
            tokio::select! {
                environment = &mut environment => break environment?,
                _ = signals.next() => return Ok(()),
                () = sleep(READY_AFTER), if !notified => {
                    notified = true;
                    tracing::warn!("waiting for the first certificate");
                    notify(NotifyState::Ready);
                }
            }
        }
    };
    let daemon = started.insert(Daemon::start(config, environment).await?);
    starting.abort();
    tracing::info!(%gateway, %region, "started");
    // A gateway is ready once it listens, even without its broker and links.
    if !notified {
        notify(NotifyState::Ready);
    }
    let (shell, reloads) = (daemon.shell().clone(), daemon.reloads().clone());
    watchdog.watch(shell.clone());
    let mut wait = pin!(daemon.wait());
    loop {
        tokio::select! {
            ended = &mut wait => return Ok(ended?),
            _ = signals.next() => break,
            _ = hangup.recv() => {
                // An error means that the shell has ended, which `wait` reports.
                let query = ReloadQuery { by: "SIGHUP".to_owned(), ..ReloadQuery::default() };
                tokio::select! {
                    _ = reloads.reload(query) => {}
                    // The reload may wait for a hung disk.
                    _ = signals.next() => break,
                }
            }
        }
    }
    notify(NotifyState::Stopping);
    let drained = async {
        // The shell no longer answers if an earlier drain is just ending.
        shell.drain(None).await.ok();
        anyhow::Ok(wait.await?)
    };
    tokio::select! {
        ended = drained => ended,
        _ = signals.repeated() => anyhow::bail!("second signal received, exiting without draining"),
    }
}

/// Ends the process some time after a signal. The start reads files, and handles no signal while it
/// waits for their disk.
async fn end_hung_start(mut signals: StopSignals) {
    signals.next().await;
    sleep(HUNG_START).await;
    tracing::error!("stopped during a start that hangs: check the disks");
    antiphon_host::log::flush();
    std::process::exit(Exit::Problem.code().into());
}
