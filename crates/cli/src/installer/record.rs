//! The state that an installation with `--peer` keeps between runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{PathBuf, absolute},
};

use antiphon_core::{Endpoint, GatewayId, RegionId};
use antiphon_identity::puppet_ca::GATEWAY_SUFFIX;
use serde::{Deserialize, Serialize};

use super::{Args, args, removal::Removal, stop};
use crate::Failure;

/// The limit for the removed names that are remembered. Beyond it, the oldest are forgotten.
const REMOVED_MAX: usize = 1024;

/// The name in the certificate of each server, by the host under which Choria knows it.
pub(crate) type Certnames = BTreeMap<String, String>;

/// The state that a run leaves for the next one.
#[derive(Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) region: RegionId,
    pub(crate) gateway: GatewayId,
    /// The generated text. Where the configuration differs from it, the operator has edited it.
    pub(crate) generated: String,
    pub(crate) options: Options,
    pub(crate) certnames: Certnames,
}

/// The options of all runs. `None` means that the value comes from the machine's files.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Options {
    pub(crate) fabric: Option<RegionId>,
    pub(crate) gateway: Option<GatewayId>,
    pub(crate) peers: BTreeMap<RegionId, BTreeSet<Endpoint>>,
    /// The peers that have a CA of their own.
    pub(crate) own_cas: BTreeSet<RegionId>,
    /// The peers whose callers must also match this machine's `certname_whitelist`.
    pub(crate) whitelisted: BTreeSet<RegionId>,
    /// The hosts of all regions whose gateways may have a certificate of their own.
    pub(crate) own_certificates: BTreeSet<String>,
    /// The regions and hosts of `--remove` that no later option has named, the oldest first.
    pub(crate) removed: Vec<String>,
    pub(crate) choria_config: Option<PathBuf>,
    pub(crate) host: Option<String>,
    pub(crate) advertise: Option<Endpoint>,
    pub(crate) siblings: BTreeSet<String>,
    pub(crate) certificate: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) crl: Option<PathBuf>,
    pub(crate) no_crl: bool,
    pub(crate) servers: Option<Vec<String>>,
    pub(crate) monitors: Option<Vec<String>>,
    pub(crate) collectives: Option<Vec<String>>,
    pub(crate) puppet_ca: Option<Endpoint>,
    pub(crate) vouch_name: Option<String>,
    pub(crate) observe: bool,
    pub(crate) separate_teams: bool,
}

impl Options {
    /// Applies a command line. Peers and siblings are added, and other values are replaced.
    pub(crate) fn apply(&mut self, args: &Args) -> Result<(), Failure> {
        let given = &args.peers;
        for peer in &given.peer {
            self.removed.retain(|name| name != peer.region.as_str());
            let mut named = Vec::new();
            for gateway in &peer.gateways {
                named
                    .push(args::address(self.admit(gateway.host()), gateway.port()).map_err(stop)?);
            }
            let known = self.peers.entry(peer.region.clone()).or_default();
            // A host that is named again may have another port.
            known.retain(|earlier| named.iter().all(|gateway| gateway.host() != earlier.host()));
            known.extend(named);
        }
        for certname in &given.sibling {
            // The new certificate of one sibling is no reason to stop following Choria's cluster.
            if self.admit(certname) == certname {
                self.siblings.insert(certname.clone());
            }
        }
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
        self.observe = args.observe || (self.observe && !args.forward);
        self.separate_teams |= args.separate_teams;
        for (region, _) in &given.peer_ca {
            if self.own_cas.insert(region.clone()) && !self.separate_teams {
                self.whitelisted.insert(region.clone());
            }
        }
        if given.apply_whitelist && !self.separate_teams {
            self.whitelisted.clone_from(&self.own_cas);
        }
        Ok(())
    }

    /// Notes a name of `--peer` or `--sibling`, and returns its host.
    fn admit<'a>(&mut self, certname: &'a str) -> &'a str {
        let host = host_of(certname);
        self.removed.retain(|name| host_of(name) != host);
        if host != certname {
            self.own_certificates.insert(host.to_owned());
        }
        host
    }

    /// Forgets regions and hosts.
    pub(crate) fn remove(&mut self, Removal { regions, hosts, .. }: &Removal) {
        self.peers.retain(|region, _| !regions.contains(region.as_str()));
        self.own_cas.retain(|region| !regions.contains(region.as_str()));
        self.whitelisted.retain(|region| !regions.contains(region.as_str()));
        for gateways in self.peers.values_mut() {
            gateways.retain(|gateway| !hosts.contains(gateway.host()));
        }
        self.siblings.retain(|host| !hosts.contains(host));
        for host in hosts {
            // The gateway recognises a retired host by the name in its certificate.
            if self.own_certificates.remove(host) {
                self.removed.push(format!("{host}{GATEWAY_SUFFIX}"));
            }
        }
        self.removed.extend(regions.iter().chain(hosts).cloned());
        self.removed.drain(..self.removed.len().saturating_sub(REMOVED_MAX));
    }

    /// Returns the name by which `--peer` and `--sibling` admit the gateway of a host.
    pub(crate) fn certname(&self, host: &str) -> String {
        let suffix = if self.own_certificates.contains(host) { GATEWAY_SUFFIX } else { "" };
        format!("{host}{suffix}")
    }

    /// Returns the hosts of this region that options have named.
    pub(crate) fn named_siblings(&self) -> impl Iterator<Item = &String> {
        let is_sibling = |host: &&String| self.gateways().all(|(_, peer)| peer.host() != *host);
        self.own_certificates.iter().filter(is_sibling).chain(&self.siblings)
    }

    /// Checks the peers against each other and against the name of the gateway's own region.
    pub(crate) fn check_peers(&self, own: &RegionId) -> Result<(), Failure> {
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
            if let Some(other) = regions.insert(gateway.host(), region)
                && other != region
            {
                return Err(stop(format_args!(
                    "--peer: {host} would be in both {other} and {region}: name one region for it. \
                     To move it to another region, add --remove {host}",
                    host = gateway.host()
                )));
            }
        }
        Ok(())
    }

    /// Returns the gateways of all peers.
    pub(crate) fn gateways(&self) -> impl Iterator<Item = (&RegionId, &Endpoint)> {
        let peers = self.peers.iter();
        peers.flat_map(|(region, gateways)| gateways.iter().map(move |gateway| (region, gateway)))
    }
}

/// Returns the host that has a certificate of this name: its agent's, or its gateway's own.
pub(crate) fn host_of(certname: &str) -> &str {
    certname.strip_suffix(GATEWAY_SUFFIX).unwrap_or(certname)
}

fn replace<T>(stored: &mut Option<T>, given: Option<T>) {
    if given.is_some() {
        *stored = given;
    }
}

fn texts(values: &[impl ToString]) -> Option<Vec<String>> {
    (!values.is_empty()).then(|| values.iter().map(ToString::to_string).collect())
}
