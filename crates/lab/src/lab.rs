//! A fabric of real processes.

mod error;
mod files;
mod keys;
mod list;
mod options;
mod processes;
mod region;
mod relays;
mod start;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use error::UpError;
pub(crate) use error::down_command;
pub(crate) use list::List;
pub use options::{Options, ReadyCheck, Relayed, even_costs};
pub use region::{Gateway, Nodes, Region};
pub(crate) use start::again::start_stopped;
pub(crate) use start::join::add_region;

use crate::manifest::Manifest;
use crate::names;
use crate::pki::Pki;
use crate::progress::Progress;
use crate::relay::Relay;
use crate::sockets::Sockets;
use keys::Keys;
use relays::Relays;

/// A running fabric. When it is dropped, all processes end and the sockets are deleted. Other files
/// remain.
pub struct Lab {
    dir: PathBuf,
    /// The keys of the first region.
    keys: Arc<Keys>,
    /// The regions, in the order of their start. The first gateway of the first region is the seed
    /// for all others.
    regions: Vec<Region>,
    relays: Relays,
    /// The last field, so that it is dropped after the processes that use it.
    sockets: Sockets,
}

impl Lab {
    /// Starts a fabric and waits until it is ready: brokers accept connections, nodes are
    /// connected, gateways answer on `/readyz`, and [`Options::ready`] succeeds. Then writes
    /// `lab.json`.
    ///
    /// If this function fails or is cancelled, all processes that it started end.
    pub async fn up(options: &Options, progress: Arc<dyn Progress>) -> Result<Self, UpError> {
        start::up(options, progress).await
    }

    /// Returns the folder with all files.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the CA, for issuing more certificates. If each region has its own CA, returns that
    /// of the first region.
    pub fn pki(&self) -> &Pki {
        &self.keys.pki
    }

    /// Returns the regions, in the order of their start.
    pub fn regions(&self) -> &[Region] {
        &self.regions
    }

    /// Returns the region with this name.
    pub fn region(&self, name: &str) -> Option<&Region> {
        self.regions.iter().find(|region| region.name() == name)
    }

    /// Returns the region with this name, for ending and starting its processes.
    pub fn region_mut(&mut self, name: &str) -> Option<&mut Region> {
        self.regions.iter_mut().find(|region| region.name() == name)
    }

    /// Returns the gateway with this name.
    pub fn gateway(&self, name: &str) -> Option<&Gateway> {
        self.regions.iter().flat_map(Region::gateways).find(|gateway| gateway.name() == name)
    }

    /// Returns the gateway with this name, for ending and starting it.
    pub fn gateway_mut(&mut self, name: &str) -> Option<&mut Gateway> {
        let mut gateways = self.regions.iter_mut().flat_map(Region::gateways_mut);
        gateways.find(|gateway| gateway.name() == name)
    }

    /// Returns the relay through which the gateway `from` dials the gateway `to`, or `None` if
    /// links have no relays.
    pub fn link_relay(&self, from: &str, to: &str) -> Option<&Relay> {
        self.relays.link(from, to)
    }

    /// Returns the relays of all links between two regions, in both directions. If both names are
    /// the same, returns those between the gateways of that region. The list is empty if links have
    /// no relays.
    pub fn link_relays(&self, region: &str, other: &str) -> Vec<&Relay> {
        self.relays.links(region, other)
    }

    /// Returns the relays between a region's gateways and its broker, one for each server. The list
    /// is empty unless [`Relayed::LinksAndBrokers`] is set.
    pub fn broker_relays(&self, region: &str) -> &[Relay] {
        self.relays.brokers(region)
    }

    /// Returns the content of `lab.json` with the current process ids. An id is 0 if the process
    /// does not run.
    pub fn manifest(&self) -> Manifest {
        let entries = self.regions.iter().map(|region| (region.name().to_owned(), region.entry()));
        Manifest {
            fabric: names::FABRIC.to_owned(),
            pki: self.keys.pki_files(),
            client: self.keys.client_files(),
            regions: entries.collect::<BTreeMap<_, _>>(),
        }
    }

    /// Lets all processes continue after the lab is dropped. [`crate::cli::down`] ends them. Use
    /// this only for [`Lifetime::Detachable`](crate::process::Lifetime::Detachable) processes without
    /// relays, because relays end with the lab.
    pub fn release(mut self) {
        self.regions.iter_mut().for_each(Region::release);
        self.sockets.keep();
    }
}
