//! `antiphon config new`: creates the configuration of a gateway, and installs or changes it.
//!
//! Every run with `--install` takes the same steps, each in the module of that name:
//!
//! 1. `read` finds what is installed, and the values in options and in Choria's and Puppet's files.
//! 2. `plan` computes the new configuration and the files to copy, and `preflight` tests them against
//!    the broker and the peers. Nothing has changed until here.
//! 3. `apply` gets certificates, writes the files, and starts or reloads the gateway.
//! 4. `report` describes the result from the configuration and from the gateway, not from the options.

mod apply;
mod args;
mod cluster;
pub mod copy;
mod document;
mod file;
pub(crate) mod folder;
mod known_for;
mod links;
mod may_lose;
mod notes;
mod plan;
mod preflight;
mod read;
mod record;
mod removal;
mod rename;
mod report;
mod retired;
mod signing_key;
#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, fmt::Display, path::Path};

use antiphon_gateway::config::Problems;
use anyhow::anyhow;
use tokio::signal::unix::{SignalKind, signal};

use self::{apply::Written, folder::Folder, notes::Notes, plan::Plan, read::Machine};
pub use self::{args::Args, copy::stale_copies};
pub(crate) use self::{cluster::BrokerCluster, plan::text::regions_section};
use crate::{Exit, Failure, output::screen::message};

/// The collective of a Choria that configures none.
const COLLECTIVE_DEFAULT: &str = "mcollective";
/// The command that changes an installed gateway, before its options.
const AGAIN: &str = "antiphon config new --install";

/// The error for Ctrl-C, SIGTERM and SIGHUP.
#[derive(Debug, thiserror::Error)]
#[error("interrupted: run the same command again to resume")]
struct Interrupted(SignalKind);

/// Runs the command. A peer that has no gateway yet is not an error, because one region has to be the
/// first.
pub(crate) fn run(args: &Args) -> Result<Exit, Failure> {
    if !args.install {
        return file::run(args);
    }
    folder::require_root()?;
    let folder = Folder::of_service()?;
    crate::runtime::runtime()?.block_on(Box::pin(install(args.clone(), &folder))).inspect_err(
        |failure| {
            if let Some(Interrupted(kind)) = failure.error.downcast_ref::<Interrupted>() {
                message(failure);
                // A shell stops its script only if the signal itself has ended the command.
                signal_hook::low_level::emulate_default_handler(kind.as_raw_value()).ok();
            }
        },
    )
}

async fn install(mut args: Args, folder: &Folder) -> Result<Exit, Failure> {
    let mut notes = Notes::default();
    let prepared = Box::pin(prepare(&mut args, folder, &mut notes)).await;
    let (plan, mut written) = prepared.inspect_err(|_| notes.show_all())?;
    // The difference is printed at once, because the files stay changed if the service fails.
    report::show_difference(&plan, &written);
    let starting = Box::pin(apply::start(&plan, &mut written.config, &mut notes));
    match unless_interrupted(starting).await {
        Ok(running) => Ok(report::show_result(&plan, &written.config, running.as_ref(), notes)),
        Err(failure) => {
            // The next run finds these settings installed, and no longer explains them.
            report::show_advice(&plan, &written.config, notes);
            Err(failure)
        }
    }
}

/// Takes all steps up to writing the files.
async fn prepare<'a>(
    args: &mut Args,
    folder: &'a Folder,
    notes: &mut Notes,
) -> Result<(Plan<'a>, Written), Failure> {
    let machine = Box::pin(Machine::read(args, folder, notes)).await?;
    let plan = Plan::make(args, folder, machine)?;
    Box::pin(preflight::run(args, &plan, notes)).await?;
    unless_interrupted(Box::pin(apply::enrol::obtain(args, &plan, notes))).await?;
    let written = apply::write(&plan)?;
    Ok((plan, written))
}

/// Turns a signal during a long step into an error, so that the collected warnings are still printed.
async fn unless_interrupted<T>(
    step: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    // A handler would undo the effect of `nohup`.
    let handles_hangup = !antiphon_client::may_ignore_hangup();
    let interrupted = tokio::select! {
        biased;
        Some(error) = interruption(SignalKind::interrupt()) => error,
        Some(error) = interruption(SignalKind::terminate()) => error,
        Some(error) = interruption(SignalKind::hangup()), if handles_hangup => error,
        result = step => return result,
    };
    Err(Failure::unanswered(interrupted))
}

/// Waits for a signal. Installs the handler when it is first polled, and returns `None` if that fails.
async fn interruption(kind: SignalKind) -> Option<Interrupted> {
    signal(kind).ok()?.recv().await.map(|()| Interrupted(kind))
}

/// Prints the reasons why a gateway would not start.
fn show_problems(problems: &Problems) {
    // The broker and the links use the same certificate files: some problems occur twice.
    let mut shown = BTreeSet::new();
    for problem in problems.list().iter().filter(|problem| shown.insert(&problem.reason)) {
        message(format_args!("{}: {}", problem.key, problem.reason));
    }
}

/// Returns the error for a value that the operator must give or correct.
fn stop(reason: impl Display) -> Failure {
    Failure::usage(anyhow!("{reason}"))
}

fn is_there(file: &Path) -> Failure {
    stop(format_args!("{} exists already; use --force to replace it", file.display()))
}
