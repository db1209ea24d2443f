//! Starts the stopped processes of a running lab again, with the files and ports that they had.

use std::net::SocketAddr;
use std::path::Path;

use super::wait_until_ready;
use crate::lab::files::Files;
use crate::lab::region::wait_for_gateway;
use crate::lab::{Options, UpError, processes};
use crate::manifest::{Manifest, RegionEntry};
use crate::nats;
use crate::node_config::NodeFiles;
use crate::process::Process;
use crate::progress::Progress;
use crate::running::Running;

/// Starts the processes of `lab` that are not among the `running` ones, waits until the fabric is
/// ready, and updates `lab.json`. Returns the started processes.
pub(crate) async fn start_stopped(
    options: &Options,
    lab: &mut Manifest,
    running: &[Running],
    progress: &dyn Progress,
) -> Result<Vec<Process>, UpError> {
    let files = Files::create(&options.dir)?;
    let mut restart = Restart { options, files, running, started: Vec::new() };
    for (name, region) in &mut lab.regions {
        restart.brokers(name, region).await?;
        // The nodes come first, so that the gateways know them when they offer the region.
        restart.nodes(name, region).await?;
    }
    restart.gateways(lab).await?;
    if let Some(ready) = options.ready.as_ref().filter(|_| !restart.started.is_empty()) {
        wait_until_ready(ready, lab, progress).await?;
    }
    let dir = restart.files.dir();
    lab.write(dir).map_err(|source| UpError::write(dir, source))?;
    progress.end();
    Ok(restart.started)
}

/// The data that all stages need.
struct Restart<'a> {
    options: &'a Options,
    files: Files,
    running: &'a [Running],
    started: Vec<Process>,
}

impl Restart<'_> {
    fn is_stopped(&self, config: &Path) -> bool {
        !self.running.iter().any(|process| process.uses(config))
    }

    async fn brokers(&mut self, name: &str, region: &mut RegionEntry) -> Result<(), UpError> {
        let folder = self.files.region(name)?;
        for (index, pid) in region.broker_pids.iter_mut().enumerate() {
            let config = folder.join(nats::config_name(name, index + 1));
            if self.is_stopped(&config) {
                let process = nats::start_again(&config, self.options.lifetime).await?;
                *pid = process.pid().unwrap_or(0);
                self.started.push(process);
            }
        }
        Ok(())
    }

    async fn nodes(&mut self, name: &str, region: &RegionEntry) -> Result<(), UpError> {
        let folder = self.files.region(name)?;
        for (index, group) in processes::groups(self.options, &region.nodes).iter().enumerate() {
            let mut stopped = group.to_vec();
            stopped.retain(|identity| self.is_stopped(&NodeFiles::of(&folder, identity).config));
            if !stopped.is_empty() {
                let mut nodes = processes::nodes(self.options, &folder, index + 1, stopped);
                nodes.start().await?;
                self.started.push(nodes.process);
            }
        }
        Ok(())
    }

    /// Starts the gateways of all regions together, because they wait for each other.
    async fn gateways(&mut self, lab: &mut Manifest) -> Result<(), UpError> {
        let mut starting: Vec<(Process, SocketAddr)> = Vec::new();
        for (region, entry) in &mut lab.regions {
            let folder = self.files.region(region)?;
            for (name, gateway) in &mut entry.gateways {
                if self.is_stopped(&gateway.config) {
                    let mut process = processes::gateway(self.options, &folder, name);
                    process.start()?;
                    gateway.pid = process.pid().unwrap_or(0);
                    starting.push((process, gateway.http));
                }
            }
        }
        for (mut process, http) in starting {
            wait_for_gateway(&mut process, http).await?;
            self.started.push(process);
        }
        Ok(())
    }
}
