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

use crate::lab::{Lab, Options, ReadyCheck, UpError, down_command};
use crate::manifest::Manifest;
use crate::process::Lifetime;
use crate::progress::Progress;
use crate::wait;

/// The options of `antiphon lab up`.
#[derive(Clone, Debug, clap::Args)]
pub struct UpOptions {
    /// Folder for the lab's files; created if it is missing
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
    /// Number of regions, which are named eu, us, ap, ...
    #[arg(long, default_value_t = 3, value_name = "N")]
    pub regions: usize,
    /// Number of gateways in each region
    #[arg(long, default_value_t = 2, value_name = "N")]
    pub gateways: usize,
    /// Number of nodes with protocol v1 in each region
    #[arg(long, default_value_t = 10, value_name = "N")]
    pub nodes: usize,
    /// Number of additional nodes with protocol v2 in each region
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub v2_nodes: usize,
    /// Number of broker servers in each region
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub brokers: usize,
    /// Give each region its own CA, which nodes in other regions do not trust
    #[arg(long)]
    pub own_cas: bool,
}

/// The options of `antiphon lab down` and `antiphon lab status`.
#[derive(Clone, Debug, clap::Args)]
pub struct DirOptions {
    /// Folder of the lab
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

/// Starts a lab with processes of this program and leaves it running. Waits until `whole` succeeds.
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
        ready,
        lifetime: Lifetime::Detachable,
        ..Options::new(&options.dir, program)
    };
    let lab = tokio::select! {
        lab = Lab::up(&options, progress) => lab?,
        () = wait::interrupted() => return Err(UpCommandError::Interrupted),
    };
    let up = Up { dir: lab.dir().to_owned(), manifest: lab.manifest() };
    lab.release();
    Ok(up)
}

impl fmt::Display for Up {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const PING: CommandLine = CommandLine::new("antiphon ping");
        const REGIONS: CommandLine = CommandLine::new("antiphon regions");
        const STATUS: CommandLine = CommandLine::new("antiphon lab status");
        let dir = self.dir.display();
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
