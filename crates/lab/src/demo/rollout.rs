//! The steps of the demonstration in which a rollout stops at failed Puppet runs, and is finished
//! after the repair.

use std::{fs, io, path::PathBuf};

use super::{DemoError, Stage, say};
use crate::node_config::PUPPET_ERROR;

const ROLLOUT: &str = "req puppet runonce -C roles::web --batch 5 --stop-at 0 --job deploy-4f2a";
/// The number of nodes that run Puppet at a time.
const BATCH: usize = 5;
/// The number of nodes with the class `roles::web`.
const WEB_SERVERS: usize = 9;
/// The error with which the deployed code fails to compile.
const ERROR: &str = "Unknown variable: 'prot'";
/// The beginning of the command that the stopped rollout advises.
const RETRY: &str = "jobs retry deploy-4f2a";
/// The exit code of a rollout that has stopped.
const STOPPED: i32 = 2;

/// Shows the rollout of broken code, and returns the command that it advises.
pub(super) async fn fail(stage: &mut Stage) -> Result<String, DemoError> {
    stage.begin("New Puppet code has a typo, and the rollout stops");
    say("You run Puppet on the nine web servers, five at a time, and allow no failure.");
    change_code(stage, |file| fs::write(file, ERROR))?;
    let output = stage.shell.show(ROLLOUT, STOPPED).await?;
    let printed = |text: &str| {
        let rest = output.lines().find_map(|line| line.get(line.find(text)?..));
        rest.ok_or_else(|| DemoError::Failed(format!("the rollout did not print \"{text}\"")))
    };
    printed(ERROR)?;
    let advice = printed(RETRY)?.to_owned();
    check_runs(stage, &[1; BATCH])?;
    say("\n-> Exit code 2: Antiphon followed the first five runs to their end, and shows");
    say("   Puppet's error. The other four nodes were not started.");
    Ok(advice)
}

pub(super) async fn finish(stage: &mut Stage, advice: &str) -> Result<(), DemoError> {
    stage.begin("You fix the typo, and follow the advice");
    change_code(stage, fs::remove_file)?;
    stage.shell.show(advice, 0).await?;
    stage.shell.show(ROLLOUT, 0).await?;
    check_runs(stage, &[&[1; WEB_SERVERS - BATCH][..], &[2; BATCH]].concat())?;
    say("\n-> Exit code 0: Puppet has succeeded on all nine. Only the five nodes that had");
    say("   failed ran it twice.");
    Ok(())
}

/// Applies `change` to the file with the compile error in each region.
fn change_code(stage: &Stage, change: fn(PathBuf) -> io::Result<()>) -> Result<(), DemoError> {
    let regions = stage.lab.regions().iter();
    let mut files = regions.map(|region| stage.lab.dir().join(region.name()).join(PUPPET_ERROR));
    files.try_for_each(change).map_err(DemoError::Folder)
}

/// Fails unless the nodes that have run Puppet did so as often as `expected`, in ascending order.
fn check_runs(stage: &Stage, expected: &[usize]) -> Result<(), DemoError> {
    let mut runs: Vec<usize> = stage.calls("runonce").into_values().collect();
    runs.sort_unstable();
    if runs == expected {
        return Ok(());
    }
    Err(DemoError::Failed(format!("nodes have run Puppet {runs:?} times, expected {expected:?}")))
}
