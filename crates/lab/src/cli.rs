//! `antiphon lab up | add | remove | down | status`.

mod down;
mod regions;
mod status;

use std::env;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use antiphon_output::CommandLine;
pub use down::{Down, DownError, down};
pub use regions::{AddOptions, RemoveOptions, add, remove};
pub use status::{Status, StatusError, StatusRow, status};

use crate::lab::{Lab, Options, ReadyCheck, UpError, down_command, start_stopped};
use crate::manifest::Manifest;
use crate::process::Lifetime;
use crate::progress::Progress;
use crate::running::{self, Running};
use crate::{sockets, wait};

/// The options of `antiphon lab up`.
#[derive(Clone, Debug, clap::Args)]
pub struct UpOptions {
    /// The directory for the lab's files; it is created if necessary
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
    /// The number of regions, which are named eu, us, ap, ...
    #[arg(long, default_value_t = 3, value_name = "N")]
    pub regions: usize,
    /// The number of gateways in each region
    #[arg(long, default_value_t = 2, value_name = "N")]
    pub gateways: usize,
    /// The number of protocol v1 nodes in each region
    #[arg(long, default_value_t = 10, value_name = "N")]
    pub nodes: usize,
    /// The number of additional protocol v2 nodes in each region
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub v2_nodes: usize,
    /// The number of broker servers in each region
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub brokers: usize,
    /// Give each region its own CA, which nodes in other regions do not trust
    #[arg(long)]
    pub own_cas: bool,
}

/// The options of `antiphon lab down` and `antiphon lab status`.
#[derive(Clone, Debug, clap::Args)]
pub struct DirOptions {
    /// The lab's directory
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
}

/// A lab that runs in the background. Displays the commands to use it.
#[derive(Clone, Debug)]
pub struct Up {
    /// The lab's folder.
    pub dir: PathBuf,
    /// The content of `lab.json`.
    pub manifest: Manifest,
    /// The names of the processes that were started again. `None` if the lab is new.
    pub restarted: Option<Vec<String>>,
}

/// The error of `antiphon lab up`, `add` or `remove`. All processes that it started have ended.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum UpCommandError {
    /// The path of the running program is unknown.
    #[error("cannot determine the path of this program")]
    Program(#[source] std::io::Error),
    /// The lab did not start.
    #[error(transparent)]
    Up(#[from] UpError),
    /// The processes of a removed region did not end.
    #[error(transparent)]
    Down(#[from] DownError),
    /// The command received Ctrl-C or SIGTERM.
    #[error("interrupted; all processes that the command started have ended")]
    Interrupted,
}

/// Starts a lab with processes of this program and leaves it running. Waits until `ready` succeeds.
///
/// If a lab already runs in the folder, starts those of its processes that have stopped instead.
pub async fn up(
    options: &UpOptions,
    ready: Option<ReadyCheck>,
    progress: Arc<dyn Progress>,
) -> Result<Up, UpCommandError> {
    let program = env::current_exe().map_err(UpCommandError::Program)?;
    up_with(&program, options, ready, progress).await
}

/// Starts a lab like [`up`], with processes of another program.
pub async fn up_with(
    program: &Path,
    options: &UpOptions,
    ready: Option<ReadyCheck>,
    progress: Arc<dyn Progress>,
) -> Result<Up, UpCommandError> {
    let options = Options {
        regions: options.regions,
        gateways: options.gateways,
        nodes: options.nodes,
        v2_nodes: options.v2_nodes,
        brokers: options.brokers,
        own_cas: options.own_cas,
        last_node_apart: true,
        ready,
        lifetime: Lifetime::Detachable,
        ..Options::new(&options.dir, program)
    };
    let starting = async {
        match running_lab(&options.dir) {
            Some((manifest, running)) => restart(&options, manifest, &running, &*progress).await,
            None => create(&options, progress).await,
        }
    };
    tokio::select! {
        up = starting => Ok(up?),
        () = wait::interrupted() => Err(UpCommandError::Interrupted),
    }
}

/// Returns the lab in `dir` with its processes, unless none of them runs, or it was shut down.
fn running_lab(dir: &Path) -> Option<(Manifest, Vec<Running>)> {
    let running = running::find(dir).ok().filter(|running| !running.is_empty())?;
    let manifest = Manifest::read(dir).ok().filter(|_| sockets::exist(dir))?;
    Some((manifest, running))
}

async fn create(options: &Options, progress: Arc<dyn Progress>) -> Result<Up, UpError> {
    let lab = Lab::up(options, progress).await?;
    let up = Up { dir: lab.dir().to_owned(), manifest: lab.manifest(), restarted: None };
    lab.release();
    Ok(up)
}

async fn restart(
    options: &Options,
    mut manifest: Manifest,
    running: &[Running],
    progress: &dyn Progress,
) -> Result<Up, UpError> {
    let mut names = Vec::new();
    for mut process in start_stopped(options, &mut manifest, running, progress).await? {
        process.release();
        names.push(process.name().to_owned());
    }
    let dir = options.dir.canonicalize().unwrap_or_else(|_| options.dir.clone());
    Ok(Up { dir, manifest, restarted: Some(names) })
}

impl fmt::Display for Up {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const PING: CommandLine = CommandLine::new("antiphon ping");
        const REGIONS: CommandLine = CommandLine::new("antiphon regions");
        const STATUS: CommandLine = CommandLine::new("antiphon lab status");
        let dir = self.dir.display();
        match self.restarted.as_deref() {
            None => {}
            Some([]) => {
                writeln!(f, "The lab already runs, and keeps its options. Nothing had stopped.")?
            }
            Some(names) => {
                let names = names.join(", ");
                writeln!(
                    f,
                    "The lab already runs, and keeps its options. Started again: {names}."
                )?;
            }
        }
        writeln!(f, "The fabric is running. {dir}/lab.json lists its addresses and files.")?;
        for (name, region) in &self.manifest.regions {
            let gateways: Vec<_> = region.gateways.keys().map(String::as_str).collect();
            writeln!(
                f,
                "  {name}: broker {}, gateways {}, {} nodes",
                region.brokers.join(" "),
                gateways.join(" "),
                region.nodes.len(),
            )?;
        }
        writeln!(f, "Ping all nodes:     {}", PING.option("--lab", &dir))?;
        writeln!(f, "Show the regions:   {}", REGIONS.option("--lab", &dir))?;
        writeln!(f, "Show the processes: {}", STATUS.option("--dir", &dir))?;
        write!(f, "Stop the fabric:    {}", down_command(&self.dir))
    }
}
