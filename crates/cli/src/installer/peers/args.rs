//! The options that only an installation with `--peer` has.

use std::{net::IpAddr, path::PathBuf, time::Duration};

use antiphon_core::{Endpoint, RegionId};

use crate::identity::holder::LINK_PORT;

pub(super) const PUPPET_PORT: u16 = 8140;

/// The options for a gateway on the machine of Choria's broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
#[command(next_help_heading = "On the machine of Choria's broker")]
#[group(requires = "install", conflicts_with_all = ["file", "join", "seed", "hub", "names"])]
pub(in crate::installer) struct PeerArgs {
    /// Another region and all its broker machines, named as in their certificates; may be repeated.
    /// Other values then come from Choria's and Puppet's files. A later run adds to the earlier ones
    #[arg(long, value_name = "REGION=HOST,...", value_parser = peer)]
    pub(super) peer: Vec<Peer>,
    /// The CA of a region that has its own, best followed by its CRL; may be repeated. The gateway
    /// then asks this region's Puppet CA for a certificate to vouch for these callers
    #[arg(long, value_name = "REGION=FILE", value_parser = peer_ca)]
    pub(super) peer_ca: Vec<(RegionId, PathBuf)>,
    /// Forward requests, after a run with --observe
    #[arg(long, conflicts_with = "observe")]
    pub(super) forward: bool,
    /// The configuration of Choria's broker [default: /etc/choria/broker.conf]
    #[arg(long, value_name = "FILE")]
    pub(super) choria_config: Option<PathBuf>,
    /// The name in this machine's certificate [default: the broker's identity]
    #[arg(long, value_name = "NAME", value_parser = host)]
    pub(super) host: Option<String>,
    /// The other broker machines of this region [default: the peers of the broker]
    #[arg(long, value_name = "HOST,...", value_delimiter = ',', value_parser = host)]
    pub(super) sibling: Vec<String>,
    /// The list of revoked certificates [default: that of Puppet's agent]
    #[arg(long, value_name = "FILE")]
    pub(super) crl: Option<PathBuf>,
    /// Use no list of revoked certificates for links
    #[arg(long, conflicts_with = "crl")]
    pub(super) no_crl: bool,
    /// Use no monitoring port
    #[arg(long, conflicts_with = "monitor")]
    pub(super) no_monitors: bool,
    /// The Puppet CA that signs the certificate to vouch with [default: that of Puppet's agent]
    #[arg(long, value_name = "HOST[:PORT]", value_parser = puppet_ca)]
    pub(super) puppet_ca: Option<Endpoint>,
    /// The name of the certificate to vouch with [default: HOST.privileged.mcollective]
    #[arg(long, value_name = "NAME", value_parser = host)]
    pub(super) vouch_name: Option<String>,
    /// Replace the key and the certificate to vouch with
    #[arg(long, conflicts_with = "vouch_certificate")]
    pub(super) renew_vouch: bool,
    /// The time to wait until that certificate is signed [default: 10m]
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    pub(super) wait: Option<Duration>,
}

/// Another region, and the addresses of its gateways.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Peer {
    pub(super) region: RegionId,
    pub(super) gateways: Vec<Endpoint>,
}

fn peer(text: &str) -> Result<Peer, String> {
    let (region, hosts) =
        text.split_once('=').ok_or("expected REGION=HOST, such as us=broker.us.example.net")?;
    let region = region.parse::<RegionId>().map_err(|error| error.to_string())?;
    let gateways = hosts.split(',').map(|host| address(host.trim(), LINK_PORT));
    Ok(Peer { region, gateways: gateways.collect::<Result<_, _>>()? })
}

fn peer_ca(text: &str) -> Result<(RegionId, PathBuf), String> {
    let (region, file) =
        text.split_once('=').ok_or("expected REGION=FILE, such as us=us-ca.pem")?;
    Ok((region.parse::<RegionId>().map_err(|error| error.to_string())?, file.into()))
}

fn puppet_ca(text: &str) -> Result<Endpoint, String> {
    address(text, PUPPET_PORT)
}

/// Parses a host name with an optional port.
pub(super) fn address(text: &str, default_port: u16) -> Result<Endpoint, String> {
    let complete = match text.rsplit_once(':') {
        Some((name, port)) => format!("{}:{port}", host(name)?),
        None => format!("{}:{default_port}", host(text)?),
    };
    complete.parse::<Endpoint>().map_err(|error| error.to_string())
}

/// Parses a name of a certificate. An IP address is rejected, because it identifies no gateway.
pub(super) fn host(text: &str) -> Result<String, String> {
    let name = text.strip_suffix('.').unwrap_or(text);
    let is_label = |label: &str| {
        label.starts_with(|first: char| first.is_ascii_alphanumeric())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    if name.split('.').all(is_label) && name.parse::<IpAddr>().is_err() {
        return Ok(name.to_ascii_lowercase());
    }
    Err(format!(
        "{text:?} is not a host name: use the name that puppet config print certname shows there"
    ))
}
