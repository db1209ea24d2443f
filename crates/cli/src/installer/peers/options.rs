//! The operator's choices: the options of this run, on top of those of earlier runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{PathBuf, absolute},
};

use antiphon_core::{Endpoint, GatewayId, RegionId};
use serde::{Deserialize, Serialize};

use super::{Args, stop};
use crate::Failure;

/// The options of all runs. `None` means that the value comes from the machine's files.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Options {
    pub(super) fabric: Option<RegionId>,
    pub(super) gateway: Option<GatewayId>,
    pub(super) peers: BTreeMap<RegionId, BTreeSet<Endpoint>>,
    /// The peers that have a CA of their own.
    pub(super) own_cas: BTreeSet<RegionId>,
    pub(super) choria_config: Option<PathBuf>,
    pub(super) host: Option<String>,
    pub(super) advertise: Option<Endpoint>,
    pub(super) siblings: BTreeSet<String>,
    pub(super) certificate: Option<PathBuf>,
    pub(super) key: Option<PathBuf>,
    pub(super) ca: Option<PathBuf>,
    pub(super) crl: Option<PathBuf>,
    pub(super) no_crl: bool,
    pub(super) servers: Option<Vec<String>>,
    pub(super) monitors: Option<Vec<String>>,
    pub(super) collectives: Option<Vec<String>>,
    pub(super) puppet_ca: Option<Endpoint>,
    pub(super) vouch_name: Option<String>,
    pub(super) observe: bool,
    pub(super) separate_teams: bool,
}

impl Options {
    /// Applies a command line. Peers and siblings are added, and other values are replaced.
    pub(super) fn apply(&mut self, args: &Args) -> Result<(), Failure> {
        let given = &args.peers;
        for peer in &given.peer {
            let known = self.peers.entry(peer.region.clone()).or_default();
            for gateway in &peer.gateways {
                // A host that is named again may have another port.
                known.retain(|earlier| earlier.host() != gateway.host());
                known.insert(gateway.clone());
            }
        }
        self.own_cas.extend(given.peer_ca.iter().map(|(region, _)| region.clone()));
        self.siblings.extend(given.sibling.iter().cloned());
        replace(&mut self.fabric, args.fabric.clone());
        replace(&mut self.gateway, args.gateway.clone());
        replace(&mut self.host, given.host.clone());
        replace(&mut self.advertise, args.advertise.clone());
        replace(&mut self.puppet_ca, given.puppet_ca.clone());
        replace(&mut self.vouch_name, given.vouch_name.clone());
        replace(&mut self.servers, texts(&args.broker));
        replace(&mut self.collectives, texts(&args.collective));
        replace(&mut self.monitors, texts(&args.monitor));
        if given.no_monitors {
            self.monitors = Some(Vec::new());
        }
        for (stored, file) in [
            (&mut self.choria_config, &given.choria_config),
            (&mut self.certificate, &args.certificate),
            (&mut self.key, &args.key),
            (&mut self.ca, &args.ca),
            (&mut self.crl, &given.crl),
        ] {
            replace(stored, file.as_ref().map(absolute).transpose()?);
        }
        self.no_crl = given.no_crl || (self.no_crl && given.crl.is_none());
        self.observe = args.observe || (self.observe && !given.forward);
        self.separate_teams |= args.separate_teams;
        Ok(())
    }

    /// Checks the peers against each other and against the name of the gateway's own region.
    pub(super) fn check_peers(&self, own: &RegionId) -> Result<(), Failure> {
        if self.peers.is_empty() {
            return Err(stop("missing: --peer REGION=HOST, a broker machine of the other region"));
        }
        if self.peers.contains_key(own) {
            return Err(stop(format_args!(
                "--region and --peer both name {own}: give each data centre its own name, this one \
                 with --region and the other with --peer. For a machine of this cluster, use --sibling"
            )));
        }
        if let Some(region) = self.own_cas.iter().find(|region| !self.peers.contains_key(*region)) {
            return Err(stop(format_args!(
                "--peer-ca {region}: no --peer names this region: use the same name in both options"
            )));
        }
        let mut regions = BTreeMap::new();
        for (region, gateway) in self.gateways() {
            if let Some(other) = regions.insert(gateway.host(), region) {
                return Err(stop(format_args!(
                    "--peer: {} would be in both {other} and {region}: name one region for it, and \
                     add --force to forget the options of earlier runs",
                    gateway.host()
                )));
            }
        }
        Ok(())
    }

    /// Returns the gateways of all peers.
    pub(super) fn gateways(&self) -> impl Iterator<Item = (&RegionId, &Endpoint)> {
        let peers = self.peers.iter();
        peers.flat_map(|(region, gateways)| gateways.iter().map(move |gateway| (region, gateway)))
    }
}

fn replace<T>(stored: &mut Option<T>, given: Option<T>) {
    if given.is_some() {
        *stored = given;
    }
}

fn texts(values: &[impl ToString]) -> Option<Vec<String>> {
    (!values.is_empty()).then(|| values.iter().map(ToString::to_string).collect())
}
