//! The values of the new file: from flags, from the certificate, and from questions on the
//! terminal.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    str::FromStr,
};

use antiphon_broker::{MonitorUrl, ServerUrl};
use antiphon_core::{Endpoint, GatewayId, RegionId};
use antiphon_gateway::config::ADMIN_FOLDER_DEFAULT;
use antiphon_https::tcp::loopback;
use antiphon_wire::Collective;
use anyhow::anyhow;
use rustix::fs::{Access, access};

use super::{
    choria::{Choria, has_broker_file},
    join::Join,
    prompt::Prompt,
    site,
};
use crate::{
    Failure,
    identity::holder::{Holder, LINK_PORT, check_dialable},
    installer::{Args, COLLECTIVE_DEFAULT, args::server, record::Options, stop},
    output::screen::message,
};

/// The difference between the port for links and the port for metrics and health.
const HTTP_PORT_OFFSET: u16 = 2;
/// The monitoring port of nats-server in the examples of its documentation.
const MONITOR_PORT: u16 = 8222;

/// The first port that a process without privileges may listen on.
const UNPRIVILEGED_PORT_MIN: u16 = 1024;

/// All values of the new file.
pub(crate) struct Answers {
    /// The folder of the new file. Relative paths in the file start here.
    pub(crate) folder: PathBuf,
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
    pub(crate) ca: PathBuf,
    pub(crate) fabric: RegionId,
    pub(crate) region: RegionId,
    pub(crate) gateway: GatewayId,
    /// The host names of gateways whose certificates have no `antiphon://` URI, by region.
    pub(crate) names: BTreeMap<RegionId, BTreeSet<String>>,
    pub(crate) broker: Vec<ServerUrl>,
    pub(crate) monitors: Vec<MonitorUrl>,
    pub(crate) advertise: Endpoint,
    pub(crate) seeds: Vec<Endpoint>,
    pub(crate) collectives: Vec<Collective>,
    /// The path of the admin socket: absolute, or relative to the file.
    pub(crate) socket: PathBuf,
    /// True if the gateway only observes.
    pub(crate) observe: bool,
    /// True if other teams run the other regions.
    pub(crate) separate_teams: bool,
    /// The setting for transit; `None`: the file only has a comment about it.
    pub(crate) transit: Option<bool>,
    /// The share of its nodes that the region may suddenly lose, in per cent.
    pub(crate) may_lose: Option<u8>,
    /// The time for which the region knows an absent node.
    pub(crate) known_for: Option<std::time::Duration>,
    /// True if peers may find an IPv6 address for the advertised name.
    pub(crate) needs_ipv6: bool,
    /// The signed list of regions, if the gateway uses one.
    pub(crate) join: Option<Join>,
    /// The regions of which the gateway is a spoke.
    pub(crate) hubs: Vec<RegionId>,
    /// True if other regions cannot dial the gateway.
    pub(crate) behind_firewall: bool,
    /// True if federated clients can name each listed region.
    pub(crate) serves_region_names: bool,
    /// The files with which the gateway vouches for callers of listed regions.
    pub(crate) vouch: Option<VouchFiles>,
}

/// A certificate that the region's nodes accept as privileged, and its key.
pub(crate) struct VouchFiles {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
}

impl Answers {
    /// Takes the values from flags and from the certificate, and asks for the missing ones.
    pub(crate) fn gather(mut args: Args) -> Result<Self, Failure> {
        if args.vouch_key.is_some() && args.join.is_none() {
            return Err(stop("--vouch-certificate needs --join or --peer"));
        }
        if args.collective.is_empty() {
            args.collective.extend(COLLECTIVE_DEFAULT.parse::<Collective>().ok());
        }
        let transit = args.transit();
        let mut prompt = Prompt::at_terminal();
        prompt.hint = peer_hint(&args);
        if let Some(hint) = prompt.hint.filter(|_| prompt.answers) {
            message(hint);
        }
        let folder = args.file.parent().unwrap_or(Path::new("")).to_owned();
        let certificate =
            prompt.want(args.certificate, "--certificate", "Certificate of the gateway (PEM file)");
        let key = prompt.want(args.key, "--key", "Key of the certificate (PEM file)");
        let ca = prompt.want(args.ca, "--ca", "CA of the other gateways and the broker (PEM file)");
        // The check of the new configuration reports why a certificate cannot be read.
        let presented = certificate.as_deref().and_then(|file| Holder::read(file).ok());
        let mut presented = presented.unwrap_or_default();
        let join =
            args.join.map(|file| Join::read(file, args.fingerprint.as_deref())).transpose()?;
        if let (Some(file), false) = (&certificate, presented.names.is_empty()) {
            prompt.note = format!(" ({} contains no antiphon:// URI)", file.display());
        }
        if let Some(join) = &join {
            prompt.note = format!(" ({} lists no host of the certificate)", join.file.display());
            presented.fabric.get_or_insert_with(|| join.list.fabric_name().clone());
            if let Some((region, gateway)) = join.find(&presented) {
                (presented.region, presented.gateway) = (Some(region), Some(gateway));
            }
            presented.names.clear();
        }
        let fabric =
            prompt.want(args.fabric.or(presented.fabric), "--fabric", "Name of the fabric");
        let region =
            prompt.want(args.region.or(presented.region), "--region", "Name of this region");
        let gateway =
            prompt.want(args.gateway.or(presented.gateway), "--gateway", "Name of this gateway");
        let broker = match args.broker.as_slice() {
            [] => {
                let server = prompt.want(
                    None::<Server>,
                    "--broker",
                    "Server of the region's broker (host:port)",
                );
                server.into_iter().map(|Server(url)| url).collect()
            }
            [..] => args.broker,
        };
        let mut seeds = args.seed;
        if let (Some(join), true) = (&join, seeds.is_empty()) {
            args.hub.iter().try_for_each(|hub| join.addresses(hub).map(|its| seeds.extend(its)))?;
        }
        if seeds.is_empty() && join.is_none() {
            let question = "Gateway of another region (host:port, empty for none)";
            seeds.extend(prompt.may_want::<Endpoint>(question));
        }
        if seeds.is_empty() && !args.hub.is_empty() {
            return Err(Failure::usage(anyhow!(
                "--hub needs --join, or --seed for each gateway of the hub"
            )));
        }
        args.advertise.iter().try_for_each(|address| check_dialable("--advertise", address))?;
        seeds.iter().try_for_each(|seed| check_dialable("--seed", seed))?;
        let missing = || prompt.missing();
        let gateway = gateway.ok_or_else(missing)?;
        let region = region.ok_or_else(missing)?;
        let own = presented.names.into_iter().map(|name| (region.clone(), name));
        let mut names = BTreeMap::<RegionId, BTreeSet<String>>::new();
        for (region, name) in own.chain(args.names) {
            names.entry(region).or_default().insert(name);
        }
        let socket = PathBuf::from(format!("{gateway}.sock"));
        // Only the service of the packages can use this folder, and root.
        let has_folder = access(ADMIN_FOLDER_DEFAULT, Access::WRITE_OK).is_ok();
        let monitors = match args.monitor.as_slice() {
            [] => broker.iter().filter_map(monitor_of).collect(),
            [..] => args.monitor,
        };
        if broker.is_empty() {
            return Err(missing());
        }
        let certificate = certificate.ok_or_else(missing)?;
        let listed = join.as_ref().map(|join| join.require(&region, &gateway, &certificate));
        let listed = listed.transpose()?.flatten().cloned();
        let advertise = args.advertise.or_else(|| listed.as_ref()?.address.clone());
        let vouch = args.vouch_certificate.zip(args.vouch_key).map(|(certificate, key)| {
            io::Result::Ok(VouchFiles {
                certificate: from_folder(&folder, certificate)?,
                key: from_folder(&folder, key)?,
            })
        });
        let join = join
            .map(|Join { file, list }| from_folder(&folder, file).map(|file| Join { file, list }));
        Ok(Self {
            certificate: from_folder(&folder, certificate)?,
            join: join.transpose()?,
            vouch: vouch.transpose()?,
            serves_region_names: false,
            behind_firewall: args.behind_firewall
                || !args.hub.is_empty()
                || listed.is_some_and(|it| it.address.is_none()),
            hubs: args.hub,
            key: from_folder(&folder, key.ok_or_else(missing)?)?,
            ca: from_folder(&folder, ca.ok_or_else(missing)?)?,
            fabric: fabric.ok_or_else(missing)?,
            region,
            socket: if has_folder { Path::new(ADMIN_FOLDER_DEFAULT).join(socket) } else { socket },
            gateway,
            names,
            broker,
            monitors,
            advertise: advertise.map_or_else(|| this_host(&presented.hosts), Ok)?,
            seeds,
            collectives: args.collective,
            observe: args.observe,
            separate_teams: args.separate_teams,
            transit,
            may_lose: args.may_lose,
            known_for: args.known_for,
            needs_ipv6: false,
            folder,
        })
    }

    /// Takes the defaults for `--install --join` from Choria's files, if this machine is a broker.
    pub(super) fn follow_choria(&mut self, args: &Args) -> Result<(), Failure> {
        let Some(join) = &self.join else { return Ok(()) };
        self.serves_region_names = true;
        if !has_broker_file() {
            return Ok(());
        }
        let choria = Choria::read(&Options { servers: Some(Vec::new()), ..Options::default() })?;
        self.serves_region_names = !choria.has_federation_broker();
        if !choria.has_network_broker() {
            return Ok(());
        }
        if args.collective.is_empty() {
            let names = choria.collectives().value;
            self.collectives =
                names.iter().map(|name| name.parse().map_err(stop)).collect::<Result<_, _>>()?;
        }
        if args.monitor.is_empty() {
            let listed = join.list.member_description(&self.region).map(|it| &it.gateways);
            let others = listed.into_iter().flatten().filter(|(name, _)| **name != self.gateway);
            let siblings = others.filter_map(|(_, listed)| listed.host.clone()).collect();
            let urls = site::monitors(&choria, self.advertise.host(), &siblings)?.value;
            self.monitors =
                urls.iter().map(|url| url.parse().map_err(stop)).collect::<Result<_, _>>()?;
        }
        Ok(())
    }

    /// Returns the admin address as it can be typed in the current folder.
    pub(crate) fn admin_from_here(&self) -> String {
        format!("unix:{}", self.folder.join(&self.socket).display())
    }

    /// Returns the address on which to listen for links: all interfaces, unless the advertised
    /// address is a loopback address.
    pub(crate) fn listen(&self) -> SocketAddr {
        let all = match self.advertise.host().parse().unwrap_or_else(|_| loopback()) {
            IpAddr::V4(_) if !self.needs_ipv6 => Ipv4Addr::UNSPECIFIED.into(),
            IpAddr::V4(_) | IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let host = self.loopback().unwrap_or(all);
        SocketAddr::new(host, self.advertise.port())
    }

    /// Returns the address for metrics and health, which is only reachable from this host.
    pub(crate) fn http(&self) -> SocketAddr {
        let host = self.loopback().unwrap_or_else(loopback);
        SocketAddr::new(host, http_port(self.advertise.port(), &self.broker))
    }

    /// Returns the reasons why other gateways may be unable to dial the advertised address.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let address = &self.advertise;
        let is_local = self.loopback().is_some();
        let mut warnings = Vec::new();
        if !self.hubs.is_empty() {
            return warnings;
        }
        if !address.host().contains(['.', ':']) && !is_local {
            warnings.push(format!(
                "Other gateways dial {address}. Where this name is unknown, set --advertise"
            ));
        }
        if let Some(seed) = self.seeds.iter().find(|seed| is_local && loopback_of(seed).is_none()) {
            warnings.push(format!(
                "Only this host can dial {address}, but {seed} is on another one: set --advertise"
            ));
        }
        if address.port() < UNPRIVILEGED_PORT_MIN {
            let port = address.port();
            warnings.push(format!(
                "Listening on port {port} needs root or CAP_NET_BIND_SERVICE. If the port is forwarded to another one, change listen in [link]"
            ));
        }
        warnings
    }

    /// Returns the advertised host if it is a loopback address. Several gateways on one host have
    /// one such address each.
    fn loopback(&self) -> Option<IpAddr> {
        loopback_of(&self.advertise)
    }
}

/// Returns a hint about `--peer`, if the operator installs without having chosen another way.
fn peer_hint(args: &Args) -> Option<&'static str> {
    (args.install && args.certificate.is_none() && args.join.is_none()).then_some(
        "On the machine of Choria's broker, give only --region NAME instead, and --peer REGION=HOST \
         for each other region. With --force, repeat the options of earlier runs too",
    )
}

/// Returns the port for metrics and health, which depends on the port for links.
pub(crate) fn http_port(link: u16, broker: &[ServerUrl]) -> u16 {
    // Several gateways on one host differ in their port for links. A port such as 443 is chosen
    // for a firewall instead, and its neighbours belong to other services.
    let is_free = |port: &u16| {
        link >= UNPRIVILEGED_PORT_MIN
            && *port != MONITOR_PORT
            && broker.iter().all(|server| server.port() != *port)
    };
    link.checked_add(HTTP_PORT_OFFSET).filter(is_free).unwrap_or(LINK_PORT + HTTP_PORT_OFFSET)
}

fn loopback_of(address: &Endpoint) -> Option<IpAddr> {
    match address.host() {
        "localhost" => Some(loopback()),
        host => host.parse().ok().filter(IpAddr::is_loopback),
    }
}

/// Returns a path that is also valid in `folder`: an absolute one, unless `folder` is empty.
fn from_folder(folder: &Path, file: PathBuf) -> io::Result<PathBuf> {
    if folder.as_os_str().is_empty() { Ok(file) } else { std::path::absolute(file) }
}

/// Returns the address at which other regions can dial this host. The kernel often knows only the
/// first part of the name, which other regions cannot resolve.
fn this_host(certified: &[String]) -> Result<Endpoint, Failure> {
    let short = crate::source::admin::host_name();
    let name = certified_host(certified, short.trim())
        .or_else(full_name)
        .unwrap_or_else(|| short.trim().to_owned());
    let unknown = |error| {
        Failure::usage(anyhow!("add --advertise, because this host's name cannot be used: {error}"))
    };
    format!("{name}:{LINK_PORT}").parse().map_err(unknown)
}

/// Returns the full host name in a certificate. If there are several, one that begins with this
/// host's `short` name is preferred.
fn certified_host(names: &[String], short: &str) -> Option<String> {
    let full = || names.iter().filter(|name| is_full(name) && !name.contains('*'));
    let own = |name: &&String| name.split('.').next() == short.split('.').next();
    full().find(own).or_else(|| full().next()).cloned()
}

/// Returns true if other hosts can resolve a name. On some systems, `/etc/hosts` names the host
/// `localhost.localdomain`.
fn is_full(name: &str) -> bool {
    name.contains('.') && !name.starts_with("localhost.")
}

/// Returns the host name with its domain, as the system's resolver knows it.
fn full_name() -> Option<String> {
    let output = Command::new("hostname").arg("--fqdn").stderr(Stdio::null()).output().ok()?;
    let name = String::from_utf8(output.stdout).ok()?.trim().to_owned();
    (output.status.success() && is_full(&name)).then_some(name)
}

fn monitor_of(server: &ServerUrl) -> Option<MonitorUrl> {
    let host = server.host();
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    format!("http://{host}:{MONITOR_PORT}").parse().ok()
}

/// A broker server in the form that the user types, with an optional scheme.
struct Server(ServerUrl);

impl FromStr for Server {
    type Err = antiphon_broker::ServerUrlError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        server(text).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, FromArgMatches};

    use super::*;

    #[test]
    fn install_without_values_mentions_peer() {
        for (line, has_hint) in [
            ("new --install --force", true),
            ("new --install", true),
            ("new --install --certificate a.pem", false),
            ("new --force", false),
        ] {
            let command = Args::augment_args(clap::Command::new("new"));
            let matches = command.try_get_matches_from(line.split_whitespace()).unwrap();
            let hint = peer_hint(&Args::from_arg_matches(&matches).unwrap());

            let error = Prompt { hint, ..Prompt::at_terminal() }.missing().to_string();

            assert_eq!(error.contains("--peer REGION=HOST"), has_hint, "{line}: {error}");
        }
    }

    #[test]
    fn the_host_is_named_as_in_its_certificate() {
        let host = |names: &[&str]| {
            let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
            certified_host(&names, "eu-1")
        };
        assert_eq!(
            host(&["puppet", "a.example.net", "eu-1.example.net"]).unwrap(),
            "eu-1.example.net"
        );
        assert_eq!(host(&["*.example.net", "gw.example.net"]).unwrap(), "gw.example.net");
        assert_eq!(host(&["eu-1", "*.example.net"]), None, "other regions cannot resolve these");
        assert_eq!(host(&["localhost.localdomain"]), None);
    }
}
