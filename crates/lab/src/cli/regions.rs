//! Adds a region to a lab that runs in the background, or removes one.

use std::env;
use std::path::PathBuf;
use std::sync::Arc;

use super::{Down, UpCommandError, down};
use crate::lab::{List, Options, ReadyCheck, UpError, add_region};
use crate::manifest::Manifest;
use crate::process::Lifetime;
use crate::progress::Progress;
use crate::wait;

/// The options of `antiphon lab add`.
#[derive(Clone, Debug, clap::Args)]
pub struct AddOptions {
    /// The lab's directory
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
    /// The number of gateways in the new region
    #[arg(long, default_value_t = 2, value_name = "N")]
    pub gateways: usize,
    /// The number of nodes in the new region, which all use protocol v1
    #[arg(long, default_value_t = 10, value_name = "N")]
    pub nodes: usize,
}

/// The options of `antiphon lab remove`.
#[derive(Clone, Debug, clap::Args)]
pub struct RemoveOptions {
    /// The region
    pub region: String,
    /// The lab's directory
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
}

/// Starts one more region and leaves it running. Returns its name.
pub async fn add(
    options: &AddOptions,
    ready: Option<ReadyCheck>,
    progress: Arc<dyn Progress>,
) -> Result<String, UpCommandError> {
    let program = env::current_exe().map_err(UpCommandError::Program)?;
    let options = Options {
        gateways: options.gateways,
        nodes: options.nodes,
        last_node_apart: true,
        ready,
        lifetime: Lifetime::Detachable,
        ..Options::new(&options.dir, &program)
    };
    let mut region = tokio::select! {
        added = Box::pin(add_region(options, progress)) => added?,
        () = wait::interrupted() => return Err(UpCommandError::Interrupted),
    };
    region.release();
    Ok(region.name().to_owned())
}

/// Removes a region from the fabric, and then ends its processes.
pub async fn remove(options: &RemoveOptions) -> Result<Down, UpCommandError> {
    let program = env::current_exe().map_err(UpCommandError::Program)?;
    Manifest::read(&options.dir).map_err(UpError::from)?;
    let dir = options.dir.canonicalize().unwrap_or_else(|_| options.dir.clone());
    List::of(&dir, &program).remove(&options.region).await?;
    Ok(down(&dir.join(&options.region)).await?)
}
