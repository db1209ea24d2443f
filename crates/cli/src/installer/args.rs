//! The options of `antiphon config new`.

use std::{net::IpAddr, path::PathBuf, time::Duration};

use antiphon_broker::{MonitorUrl, ServerUrl, ServerUrlError};
use antiphon_core::{Endpoint, GatewayId, RegionId};
use antiphon_gateway::config::percent;
use antiphon_wire::Collective;

use crate::identity::holder::LINK_PORT;

pub(crate) const PUPPET_PORT: u16 = 8140;

// The help shows these headings in the order of their first options. `-h` has only the common options.
const JOIN: &str = "Install and join, as root on each broker";
const LATER: &str = "Change an installed gateway, with --install";
const VALUES: &str = "Settings that --install detects on a broker";
const OTHER: &str = "Join with a signed list or with seeds, instead of --peer";

/// The options that name the other regions in place of `--peer`.
const WITHOUT_PEER: [&str; 3] = ["join", "seed", "hub"];

/// The arguments of `antiphon config new`. On a terminal, the command asks for missing values.
#[derive(Clone, Debug, clap::Args)]
#[command(group(clap::ArgGroup::new("other_regions").args(["join", "install"]).multiple(true)))]
pub struct Args {
    /// The file to write; - means standard output
    #[arg(default_value = "gateway.toml", hide_short_help = true)]
    pub(crate) file: PathBuf,
    /// Install and start the gateway
    ///
    /// Puts the configuration and the files that it refers to into /etc/antiphon, and starts the
    /// antiphon-gateway service. On a machine that runs Choria's broker, you only need --region to
    /// get started.
    #[arg(long, conflicts_with = "file", help_heading = JOIN)]
    pub(crate) install: bool,
    /// Your name for this broker cluster
    #[arg(long, value_name = "NAME", help_heading = JOIN)]
    pub(crate) region: Option<RegionId>,
    #[command(flatten)]
    pub(crate) peers: PeerArgs,
    /// Other teams run the other regions
    ///
    /// The callers of --peer-ca are renamed, so that they do not get the rights of your own. No other
    /// region can lift this region's halts, read its requests or carry its messages.
    #[arg(long, help_heading = JOIN)]
    pub(crate) separate_teams: bool,
    /// No connection from other regions may come in
    ///
    /// The gateway then opens all links itself. Two such regions reach each other through a third.
    #[arg(long, help_heading = JOIN)]
    pub(crate) behind_firewall: bool,
    /// Do not forward requests yet
    ///
    /// The gateway only records what it would forward, and `antiphon observe` shows the result.
    #[arg(long, help_heading = JOIN)]
    pub(crate) observe: bool,
    /// Start forwarding, after --observe
    #[arg(long, requires = "install", conflicts_with = "observe", help_heading = LATER)]
    pub(crate) forward: bool,
    /// A collective whose requests are forwarded to and from other regions; repeat the option for
    /// each collective [default: mcollective; with --install on a broker, those in Choria's configuration]
    #[arg(long, value_name = "NAME", help_heading = LATER, hide_short_help = true)]
    pub(crate) collective: Vec<Collective>,
    /// Carry messages between other regions [default with --install: the same as the region's
    /// running gateways; otherwise on, unless you use --separate-teams or --hub]
    #[arg(long, help_heading = LATER, hide_short_help = true)]
    pub(crate) transit: bool,
    /// Do not carry messages between other regions
    #[arg(long, conflicts_with = "transit", help_heading = LATER, hide_short_help = true)]
    pub(crate) no_transit: bool,
    /// The percentage of its nodes that the region may suddenly lose before commands exit with 2;
    /// 100% turns this check off [default with --install: the same as the region's running
    /// gateways; in a new region, 25%]
    #[arg(long, value_name = "SHARE", value_parser = percent, help_heading = LATER, hide_short_help = true)]
    pub(crate) may_lose: Option<u8>,
    /// How long an offline node still counts as missing, at most 30d [default
    /// with --install: the same as the region's running gateways; in a new region, 7d, or 1d with --may-lose 100%]
    #[arg(long, value_name = "TIME", value_parser = super::known_for::parse, help_heading = LATER, hide_short_help = true)]
    pub(crate) known_for: Option<Duration>,
    /// Replace an existing file. With --install, discard earlier options and manual edits, but keep
    /// the policy, the audit log, the transit setting, --may-lose, --known-for, the gateway's own
    /// certificate and the names of other CAs' callers
    #[arg(long, help_heading = LATER, hide_short_help = true)]
    pub(crate) force: bool,
    /// The gateway's certificate (PEM). If it contains a URI antiphon://FABRIC/REGION/GATEWAY,
    /// --fabric, --region and --gateway are not needed
    #[arg(long, value_name = "FILE", help_heading = VALUES, hide_short_help = true)]
    pub(crate) certificate: Option<PathBuf>,
    /// The certificate's private key
    #[arg(long, value_name = "FILE", help_heading = VALUES, hide_short_help = true)]
    pub(crate) key: Option<PathBuf>,
    /// The CA of the broker. It also applies to the other gateways, unless a signed list specifies
    /// their CAs
    #[arg(long, value_name = "FILE", help_heading = VALUES, hide_short_help = true)]
    pub(crate) ca: Option<PathBuf>,
    /// A server in the region's broker cluster: HOST:4222, or nats://HOST:4222 without TLS; may be
    /// repeated
    #[arg(long, value_name = "URL", value_parser = server, help_heading = VALUES, hide_short_help = true)]
    pub(crate) broker: Vec<ServerUrl>,
    /// A broker server's monitoring endpoint; may be repeated [default: http://HOST:8222 for each
    /// server]
    #[arg(long, value_name = "URL", help_heading = VALUES, hide_short_help = true)]
    pub(crate) monitor: Vec<MonitorUrl>,
    /// The address at which gateways in other regions reach this one [default: port 7440 at the
    /// host name in the certificate, or else at this host's full name]
    #[arg(long, value_name = "HOST:PORT", help_heading = VALUES, hide_short_help = true)]
    pub(crate) advertise: Option<Endpoint>,
    /// The name of the fabric, which is the same in all regions [default with --peer: choria]
    #[arg(long, value_name = "NAME", help_heading = VALUES, hide_short_help = true)]
    pub(crate) fabric: Option<RegionId>,
    /// The name of the gateway, such as eu-1
    #[arg(long, value_name = "NAME", help_heading = VALUES, hide_short_help = true)]
    pub(crate) gateway: Option<GatewayId>,
    /// A certificate that this region's nodes accept as privileged. The gateway uses it to vouch
    /// for callers from all regions in the signed list, or from the regions given with --peer-ca
    #[arg(long, value_name = "FILE", requires_all = ["other_regions", "vouch_key"], help_heading = VALUES, hide_short_help = true)]
    pub(crate) vouch_certificate: Option<PathBuf>,
    /// The private key of the privileged certificate
    #[arg(long, value_name = "FILE", requires = "vouch_certificate", help_heading = VALUES, hide_short_help = true)]
    pub(crate) vouch_key: Option<PathBuf>,
    /// The signed list of regions, from `antiphon region init`, `add` or `export`. It supplies the
    /// gateway's names, the other regions, and the keys that may change the list. An installed
    /// gateway switches to the list, and vouches for the callers of new regions with another CA
    #[arg(long, value_name = "FILE", conflicts_with = "names", help_heading = OTHER, hide_short_help = true)]
    pub(crate) join: Option<PathBuf>,
    /// Accept the list only if it has this fingerprint
    #[arg(long, value_name = "TEXT", requires = "join", help_heading = OTHER, hide_short_help = true)]
    pub(crate) fingerprint: Option<String>,
    /// Make the region a site of this hub, so that it connects only to the hub and needs no open
    /// port. It first connects to the hub's gateways in the signed list, or to those given with
    /// --seed. May be repeated
    #[arg(long, value_name = "REGION", help_heading = OTHER, hide_short_help = true)]
    pub(crate) hub: Vec<RegionId>,
    /// A gateway in another region to connect to first; may be repeated
    #[arg(long, value_name = "HOST:PORT", help_heading = OTHER, hide_short_help = true)]
    pub(crate) seed: Vec<Endpoint>,
    /// The region and host name of another gateway, if its certificate does not contain an
    /// antiphon:// URI; may be repeated
    #[arg(long = "name", value_name = "REGION=DNS", value_parser = name, help_heading = OTHER, hide_short_help = true)]
    pub(crate) names: Vec<(RegionId, String)>,
}

/// The options that only a gateway on the machine of Choria's broker has.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
#[group(requires = "install", conflicts_with_all = ["file", "names"])]
pub(crate) struct PeerArgs {
    /// Another region and all its brokers
    ///
    /// Use the host names that are in the brokers' certificates. You can repeat the option, and a
    /// later run adds to the peers of earlier runs.
    #[arg(long, value_name = "REGION=HOST,...", value_parser = peer, conflicts_with_all = WITHOUT_PEER, help_heading = JOIN)]
    pub(crate) peer: Vec<Peer>,
    /// Another region's CA, if it differs
    ///
    /// The file should also contain the CA's CRL. You can repeat the option. The gateway then
    /// requests a privileged certificate from this region's Puppet CA, so that it can vouch for the
    /// other region's callers. A region's first CA also needs --same-team or --separate-teams.
    #[arg(long, value_name = "REGION=FILE", value_parser = peer_ca, conflicts_with_all = WITHOUT_PEER, help_heading = JOIN)]
    pub(crate) peer_ca: Vec<(RegionId, PathBuf)>,
    /// Let the callers of --peer-ca keep their names
    ///
    /// That CA's admin.mcollective then has all the rights of your own.
    #[arg(long, conflicts_with_all = ["separate_teams", "join"], help_heading = JOIN)]
    pub(crate) same_team: bool,
    /// Request a certificate named HOST.antiphon from the Puppet CA, and use it instead of the
    /// Puppet agent's. This is the default for a new gateway on a Puppet Server. A gateway that is
    /// already installed switches to it when you run the command a second time
    #[arg(long, help_heading = JOIN, hide_short_help = true)]
    pub(crate) own_certificate: bool,
    /// Remove another region, or a broker
    ///
    /// The broker may be in any region. May be repeated.
    #[arg(long, value_name = "REGION|HOST", value_delimiter = ',', conflicts_with_all = WITHOUT_PEER, help_heading = LATER)]
    pub(crate) remove: Vec<String>,
    /// Where callers from other CAs keep their own names, accept only the names in this machine's
    /// certname_whitelist, as a new installation does
    #[arg(long, help_heading = LATER, hide_short_help = true)]
    pub(crate) apply_whitelist: bool,
    /// Replace the privileged certificate and its key
    #[arg(long, conflicts_with = "vouch_certificate", help_heading = LATER, hide_short_help = true)]
    pub(crate) renew_vouch: bool,
    /// Replace the certificate that --own-certificate requested, and its key
    #[arg(long, help_heading = LATER, hide_short_help = true)]
    pub(crate) renew_certificate: bool,
    /// The Choria broker's configuration file [default: /etc/choria/broker.conf]
    #[arg(long, value_name = "FILE", help_heading = VALUES, hide_short_help = true)]
    pub(crate) choria_config: Option<PathBuf>,
    /// The name in this machine's certificate [default: the broker's identity]
    #[arg(long, value_name = "NAME", value_parser = host, help_heading = VALUES, hide_short_help = true)]
    pub(crate) host: Option<String>,
    /// The other broker machines in this region [default: the broker's peers]
    #[arg(long, value_name = "HOST,...", value_delimiter = ',', value_parser = host, help_heading = VALUES, hide_short_help = true)]
    pub(crate) sibling: Vec<String>,
    /// The certificate revocation list (CRL) [default: the Puppet agent's CRL]
    #[arg(long, value_name = "FILE", help_heading = VALUES, hide_short_help = true)]
    pub(crate) crl: Option<PathBuf>,
    /// Do not use a CRL for links
    #[arg(long, conflicts_with = "crl", help_heading = VALUES, hide_short_help = true)]
    pub(crate) no_crl: bool,
    /// Do not use the brokers' monitoring endpoints
    #[arg(long, conflicts_with = "monitor", help_heading = VALUES, hide_short_help = true)]
    pub(crate) no_monitors: bool,
    /// The Puppet CA to request certificates from [default: the one that the Puppet agent uses]
    #[arg(long, value_name = "HOST[:PORT]", value_parser = puppet_ca, help_heading = VALUES, hide_short_help = true)]
    pub(crate) puppet_ca: Option<Endpoint>,
    /// The name of the privileged certificate [default: HOST.privileged.mcollective]
    #[arg(long, value_name = "NAME", value_parser = host, help_heading = VALUES, hide_short_help = true)]
    pub(crate) vouch_name: Option<String>,
    /// How long to wait for a requested certificate to be signed [default: 10m]
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, help_heading = VALUES, hide_short_help = true)]
    pub(crate) wait: Option<Duration>,
}

/// Another region, and the addresses of its gateways.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Peer {
    pub(crate) region: RegionId,
    pub(crate) gateways: Vec<Endpoint>,
}

impl Args {
    /// Returns the setting for transit, if an option names it.
    pub(crate) fn transit(&self) -> Option<bool> {
        (self.transit || self.no_transit).then_some(self.transit)
    }

    /// Returns true if the options leave nothing to detect that a gateway needs to start.
    pub(crate) fn names_all_files(&self) -> bool {
        self.certificate.is_some()
            && self.key.is_some()
            && self.ca.is_some()
            && !self.broker.is_empty()
    }

    /// Returns true if other options than `--peer` name the other regions.
    pub(crate) fn joins_without_peer(&self) -> bool {
        self.join.is_some()
            || !self.seed.is_empty()
            || !self.hub.is_empty()
            || !self.names.is_empty()
    }
}

/// Parses the URL of a broker server. A URL without a scheme means TLS.
pub(crate) fn server(text: &str) -> Result<ServerUrl, ServerUrlError> {
    if text.contains("://") { text.parse() } else { format!("tls://{text}").parse() }
}

/// Parses a host name that identifies a region.
fn name(text: &str) -> Result<(RegionId, String), String> {
    let (region, name) = text.split_once('=').ok_or("expected REGION=DNS")?;
    let region = region.parse::<RegionId>().map_err(|error| error.to_string())?;
    Ok((region, name.to_owned()))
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
pub(crate) fn address(text: &str, default_port: u16) -> Result<Endpoint, String> {
    let complete = match text.rsplit_once(':') {
        Some((name, port)) => format!("{}:{port}", host(name)?),
        None => format!("{}:{default_port}", host(text)?),
    };
    complete.parse::<Endpoint>().map_err(|error| error.to_string())
}

/// Parses a name of a certificate. An IP address is rejected, because it identifies no gateway.
pub(crate) fn host(text: &str) -> Result<String, String> {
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
