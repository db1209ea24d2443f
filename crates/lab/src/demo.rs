//! The demonstration: a question to the fleet, a Puppet rollout that fails and is repaired, a job
//! that misses a region and is finished later, a detour, and a killed gateway, in less than a minute.
//!
//! The commands of clients and operators run as separate processes. Each is printed as it is run,
//! with its own output.

mod rollout;
mod shell;
mod story;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::ExitStatus,
    sync::Arc,
};

use serde_json::Value;

use self::shell::Shell;
use crate::{
    Lab, Nodes, Options, ReadyCheck, Relayed, UpError, even_costs, node_config::NodeFiles,
    progress::Terminal, wait,
};

/// Number of nodes in each region.
const NODES: usize = 10;
/// The region of the client.
const HOME: &str = "eu";

/// The error when the demonstration fails.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DemoError {
    /// The lab did not start.
    #[error("cannot start or change the fabric")]
    Up(#[from] UpError),
    /// A folder or a file cannot be created.
    #[error("cannot create the files of the fabric")]
    Folder(#[source] std::io::Error),
    /// A command cannot be started.
    #[error("cannot run `antiphon {command}`")]
    Run {
        /// The arguments of the command.
        command: String,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// A command ended with another exit code than expected.
    #[error("`antiphon {command}` ended unexpectedly ({status}): {reason}")]
    Unexpected {
        /// The arguments of the command.
        command: String,
        /// The exit status of the command.
        status: ExitStatus,
        /// The last lines of its messages.
        reason: String,
    },
    /// A step failed. The files of the lab were kept.
    #[error("the step \"{step}\" failed (the logs are in {})", folder.display())]
    Step {
        /// The title of the step.
        step: &'static str,
        /// The folder with the logs, and with the output of a command that failed.
        folder: PathBuf,
        /// The reason.
        source: Box<DemoError>,
    },
    /// The fabric did not behave as the demonstration expects.
    #[error("{0}")]
    Failed(String),
}

/// Runs the demonstration with this `antiphon` binary, then stops all processes. Deletes the files
/// unless a step failed.
pub async fn run(program: &Path, ready: ReadyCheck) -> Result<(), DemoError> {
    let folder = std::env::temp_dir().join(format!("antiphon-demo-{}", std::process::id()));
    std::fs::create_dir_all(&folder).map_err(DemoError::Folder)?;
    let shown = tokio::select! {
        shown = show(&folder, program, ready) => shown,
        () = wait::interrupted() => Err(DemoError::Failed("interrupted".to_owned())),
    };
    if !matches!(shown, Err(DemoError::Step { .. })) {
        // The files are no longer needed, so an error is ignored.
        std::fs::remove_dir_all(&folder).ok();
    }
    shown
}

async fn show(folder: &Path, program: &Path, ready: ReadyCheck) -> Result<(), DemoError> {
    let dir = folder.join("lab");
    let mut options = Options::new(&dir, program);
    options.nodes = NODES;
    options.last_node_apart = true;
    options.node_audit = true;
    options.relayed = Relayed::Links;
    options.gateway_settings = even_costs();
    options.ready = Some(ready);
    let failed =
        |step, source| DemoError::Step { step, folder: dir.clone(), source: Box::new(source) };
    let lab = match Lab::up(&options, Arc::new(Terminal::default())).await {
        Ok(lab) => lab,
        // No process has written a log if the lab has no folder yet.
        Err(error) if !dir.exists() => return Err(error.into()),
        Err(error) => return Err(failed("Start", error.into())),
    };
    let shell = Shell::of(&lab, program).map_err(DemoError::Folder)?;
    let mut stage = Stage { lab, shell, step: "" };
    story::tell(&mut stage).await.map_err(|error| failed(stage.step, error))
}

/// The lab, and the shell of its user.
struct Stage {
    lab: Lab,
    shell: Shell,
    /// The title of the current step.
    step: &'static str,
}

impl Stage {
    fn begin(&mut self, title: &'static str) {
        self.step = title;
        say(&format!("\n\n== {title}"));
    }

    /// Returns the nodes whose audit logs show an action, with the number of calls.
    fn calls(&self, action: &str) -> BTreeMap<String, usize> {
        let is_action = |line: &&str| {
            let call = serde_json::from_str::<Value>(line).unwrap_or_default();
            call.get("action").is_some_and(|called| called == action)
        };
        let mut calls = BTreeMap::new();
        for region in self.lab.regions() {
            let folder = self.lab.dir().join(region.name());
            for node in region.nodes().iter().flat_map(Nodes::identities) {
                // A node that has run no call has no log.
                let log = std::fs::read_to_string(NodeFiles::of(&folder, node).audit);
                let times = log.unwrap_or_default().lines().filter(is_action).count();
                if times > 0 {
                    calls.insert(node.clone(), times);
                }
            }
        }
        calls
    }
}

#[allow(clippy::print_stdout, reason = "the demonstration prints its results")]
fn say(text: &str) {
    println!("{text}");
}
