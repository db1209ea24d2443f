//! The names and the address of a gateway, as they follow from its certificate.

use std::{
    net::{IpAddr, Ipv4Addr},
    path::Path,
};

use antiphon_core::{Endpoint, GatewayId, RegionId};
use antiphon_identity::inspect::Inspected;
use anyhow::anyhow;

use crate::Failure;

/// The default port for links.
pub(crate) const LINK_PORT: u16 = 7440;
/// The name that `puppetserver ca setup` adds to the certificate of every server, also with its
/// domain.
const PUPPET: &str = "puppet";

/// Rejects an address that names no single host, such as `0.0.0.0`.
pub(crate) fn check_dialable(flag: &str, address: &Endpoint) -> Result<(), Failure> {
    let is_no_host =
        |ip: IpAddr| ip.is_unspecified() || ip.is_multicast() || ip == Ipv4Addr::BROADCAST;
    if address.host().parse().is_ok_and(is_no_host) {
        let advice = "use the name or address at which other hosts reach the gateway";
        return Err(Failure::usage(anyhow!("{flag}: no gateway can dial {address}: {advice}")));
    }
    Ok(())
}

/// The identity in a certificate: fabric, region and gateway, or else its DNS names.
#[derive(Default)]
pub(crate) struct Holder {
    pub(crate) fabric: Option<RegionId>,
    pub(crate) region: Option<RegionId>,
    pub(crate) gateway: Option<GatewayId>,
    /// The names that identify the region, if no URI does.
    pub(crate) names: Vec<String>,
    /// The names of the host.
    pub(crate) hosts: Vec<String>,
}

impl Holder {
    /// Returns the host name that identifies the holder: its subject's, if it has several.
    pub(crate) fn host(&self) -> Option<String> {
        let names = if self.region.is_some() { &self.hosts } else { &self.names };
        names.iter().find(|name| !name.contains('*')).map(|name| name.to_ascii_lowercase())
    }

    /// Reads the identity from a certificate file.
    pub(crate) fn read(certificate: &Path) -> Result<Self, Failure> {
        Inspected::from_file(certificate).map(Self::of).map_err(Failure::usage)
    }

    fn of(read: Vec<Inspected>) -> Self {
        let Some(first) = read.into_iter().next() else { return Self::default() };
        let uri = first.leaf.uris.iter().find_map(|uri| uri.strip_prefix("antiphon://"));
        let mut hosts = first.leaf.dns_names;
        // A Puppet Server's certificate has further names, such as `puppet`, which the servers of
        // other regions have too. Gateways refuse a certificate that matches two regions.
        let is_subject = |host: &String| first.leaf.common_names.contains(host);
        hosts.sort_by_key(|host| !is_subject(host));
        let Some(uri) = uri else {
            let mut names = hosts.clone();
            if hosts.iter().any(|host| is_subject(host) && host != PUPPET) {
                names.retain(|name| is_subject(name) || name.split('.').next() != Some(PUPPET));
            } else if hosts.len() > 1 {
                names.retain(|name| name != PUPPET);
            }
            return Self { names, hosts, ..Self::default() };
        };
        let mut parts = uri.split('/');
        let mut next = || parts.next().unwrap_or_default();
        Self {
            fabric: next().parse().ok(),
            region: next().parse().ok(),
            gateway: next().parse().ok(),
            names: Vec::new(),
            hosts,
        }
    }
}
