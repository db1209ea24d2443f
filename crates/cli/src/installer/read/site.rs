//! The values that describe this machine and its cluster, from options, Choria and Puppet.

use std::{
    collections::BTreeSet,
    fmt::Display,
    net::{IpAddr, SocketAddr},
    path::PathBuf,
};

use antiphon_identity::{Credentials, TrustBundle};

use super::{
    choria::Choria,
    puppet::Puppet,
    siblings::{self, Probe},
};
use crate::{
    Failure,
    installer::{
        copy::Sources,
        notes::Notes,
        record::{Certnames, Options},
        stop,
    },
};

const CLIENT_PORT: u16 = 4222;
const FILE_OPTIONS: &str = "--certificate, --key and --ca";

/// A value, and the option or setting that it comes from.
#[derive(Clone)]
pub(crate) struct Found<T> {
    pub(crate) value: T,
    pub(crate) source: String,
}

/// This machine and its cluster.
pub(crate) struct Site {
    pub(crate) choria: Choria,
    pub(crate) puppet: Puppet,
    /// The name in this machine's certificate.
    pub(crate) host: String,
    /// The other DNS names in that certificate.
    pub(crate) aliases: Vec<String>,
    /// The files of Puppet's agent.
    pub(crate) sources: Sources,
    /// True if the agent's key may sign certificates, as on a Puppet Server.
    pub(crate) has_signing_key: bool,
    pub(crate) servers: Vec<String>,
    /// The names in the certificates of the other machines.
    pub(crate) siblings: BTreeSet<String>,
    pub(crate) certnames: Certnames,
    pub(crate) collectives: Vec<String>,
    pub(crate) monitors: Vec<String>,
}

impl<T> Found<T> {
    pub(crate) fn new(value: T, source: impl Display) -> Self {
        Self { value, source: source.to_string() }
    }
}

impl Found<Vec<String>> {
    /// Records the values with their source, and returns them.
    fn noted(self, label: &str, notes: &mut Notes) -> Vec<String> {
        let values = if self.value.is_empty() { "none".to_owned() } else { self.value.join(", ") };
        notes.value(label, values, &self.source);
        self.value
    }
}

impl Site {
    /// Finds the values. `known` contains the siblings that the last run has found.
    pub(crate) async fn find(
        choria: Choria,
        options: &Options,
        known: &Certnames,
        notes: &mut Notes,
    ) -> Result<Self, Failure> {
        let puppet = Puppet::default();
        let sources = Locator { choria: &choria, puppet: &puppet, options }.sources(notes)?;
        let own = sources.load().map_err(|error| {
            stop(format_args!(
                "{error}: get a certificate with puppet ssl bootstrap, or give {FILE_OPTIONS}"
            ))
        })?;
        let host = host(&own, options, notes)?;

        let port = choria.broker.port("plugin.choria.network.client_port", CLIENT_PORT)?;
        let servers = match options.servers.clone() {
            Some(servers) => Found::new(servers, "--broker"),
            // With another machine's server, the loss of either machine would lose messages.
            None => Found::new(vec![format!("tls://{host}:{}", port.value)], &port.source),
        };
        let servers = servers.noted("broker", notes);

        let mut certnames = known.clone();
        let mut source = "--sibling".to_owned();
        if options.siblings.is_empty() {
            let mut hosts = siblings::hosts(&choria.broker, &host, notes).await?;
            hosts.value.retain(|other| *other != host && !options.removed.contains(other));
            let trust = TrustBundle::from_file(&sources.ca).map_err(Failure::usage)?;
            let probe = Probe { own: &own, trust, client_port: port.value };
            certnames = probe.certnames(&hosts, known).await?;
            source = hosts.source;
        }
        let mut siblings: BTreeSet<_> =
            certnames.values().chain(options.named_siblings()).cloned().collect();
        // An alias may have led to this machine.
        siblings.retain(|name| !has_name(&own, name) && !options.removed.contains(name));
        Found::new(Vec::from_iter(siblings.clone()), source).noted("siblings", notes);

        let collectives = match options.collectives.clone() {
            Some(collectives) => Found::new(collectives, "--collective"),
            None => choria.collectives(),
        };
        let collectives = collectives.noted("collectives", notes);
        let monitors = match options.monitors.clone() {
            Some(monitors) if monitors.is_empty() => Found::new(monitors, "--no-monitors"),
            Some(monitors) => Found::new(monitors, "--monitor"),
            None => monitors(&choria, &host, &siblings)?,
        };
        let monitors = monitors.noted("monitors", notes);
        let mut aliases = own.leaf().dns_names.clone();
        aliases.retain(|name| !name.eq_ignore_ascii_case(&host));
        Ok(Self {
            aliases,
            choria,
            puppet,
            host,
            sources,
            has_signing_key: own.may_sign_certificates(),
            servers,
            siblings,
            certnames,
            collectives,
            monitors,
        })
    }

    /// Returns the names of all machines of the cluster.
    pub(crate) fn hosts(&self) -> BTreeSet<&str> {
        self.siblings.iter().chain([&self.host]).map(String::as_str).collect()
    }
}

fn has_name(own: &Credentials, host: &str) -> bool {
    own.leaf().dns_names.iter().any(|name| name.eq_ignore_ascii_case(host))
}

/// Returns the name by which other gateways recognise this machine's certificate.
fn host(own: &Credentials, options: &Options, notes: &mut Notes) -> Result<String, Failure> {
    let certname = siblings::certname(own.leaf()).ok_or_else(|| {
        stop(format_args!(
            "the certificate contains no DNS name: renew it, because today's Puppet CA adds one, or \
             give {FILE_OPTIONS}"
        ))
    })?;
    let found = match &options.host {
        Some(host) if has_name(own, host) => Found::new(host.clone(), "--host"),
        Some(host) => {
            return Err(stop(format_args!(
                "--host: the certificate is for {certname}, not for {host}"
            )));
        }
        None => Found::new(certname, "the certificate"),
    };
    notes.value("host", &found.value, &found.source);
    Ok(found.value)
}

/// Returns the monitoring ports that the gateway can reach. If they listen only on loopback, that is
/// the one of this machine, and the siblings read the others.
pub(super) fn monitors(
    choria: &Choria,
    host: &str,
    siblings: &BTreeSet<String>,
) -> Result<Found<Vec<String>>, Failure> {
    let Found { value: port, source } = choria.broker.port("plugin.choria.stats_port", 0)?;
    if port == 0 {
        return Ok(Found::new(Vec::new(), format_args!("{source}: monitoring is off")));
    }
    let address = choria.broker.text("plugin.choria.stats_address");
    let Found { value: address, source } =
        address.unwrap_or_else(|| Found::new("127.0.0.1".to_owned(), source));
    let ip = address.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    let is_local = address == "localhost" || ip.is_some_and(|ip| ip.is_loopback());
    let own = match ip {
        Some(ip) if ip.is_unspecified() => format!("{host}:{port}"),
        Some(ip) => SocketAddr::new(ip, port).to_string(),
        None => format!("{address}:{port}"),
    };
    if is_local {
        return Ok(Found::new(vec![format!("http://{own}")], source));
    }
    let all = siblings.iter().map(|sibling| format!("{sibling}:{port}")).chain([own]);
    let mut urls: Vec<_> = all.map(|address| format!("http://{address}")).collect();
    urls.sort();
    Ok(Found::new(urls, source))
}

/// The settings that lead to the certificate files of the broker.
struct Locator<'a> {
    choria: &'a Choria,
    puppet: &'a Puppet,
    options: &'a Options,
}

impl Locator<'_> {
    fn sources(&self, notes: &mut Notes) -> Result<Sources, Failure> {
        let Options { certificate, key, ca, .. } = self.options;
        let certificate = self.file("certificate", certificate.clone(), notes, || {
            Ok(format!("certs/{}.pem", self.identity()?))
        })?;
        let key = self.file("key", key.clone(), notes, || {
            Ok(format!("private_keys/{}.pem", self.identity()?))
        })?;
        let ca = self.file("ca", ca.clone(), notes, || Ok("certs/ca.pem".to_owned()))?;

        // A CA that is not in an agent's ssldir has no usual place for its CRL.
        let ssldir = if ca.ends_with("certs/ca.pem") { ca.ancestors().nth(2) } else { None };
        let usual = ssldir.map(|ssldir| ssldir.join("crl.pem")).filter(|crl| crl.exists());
        let crl = match self.options.crl.clone() {
            _ if self.options.no_crl => Found::new(None, "--no-crl"),
            Some(crl) => Found::new(Some(crl), "--crl"),
            None => Found::new(usual, "beside the CA"),
        };
        let shown = crl.value.as_ref().map(|file| file.display().to_string());
        notes.value("crl", shown.as_deref().unwrap_or("none"), &crl.source);
        Ok(Sources { certificate, key, ca, crl: crl.value, owners: None })
    }

    /// Finds a file. `name` is that of its option, and of its setting for Choria's
    /// security provider `file`.
    fn file(
        &self,
        name: &str,
        given: Option<PathBuf>,
        notes: &mut Notes,
        in_ssldir: impl FnOnce() -> Result<String, Failure>,
    ) -> Result<PathBuf, Failure> {
        let broker = &self.choria.broker;
        let provider = broker.text("plugin.security.provider");
        let found = if let Some(file) = given {
            Found::new(file, format_args!("--{name}"))
        } else if let Some(provider) = provider.filter(|provider| provider.value != "puppet") {
            let key = format!("plugin.security.{}.{name}", provider.value);
            let file = broker.text(&key).ok_or_else(|| {
                stop(format_args!(
                    "{}: the broker has no setting {key}: give {FILE_OPTIONS}",
                    provider.source
                ))
            })?;
            Found::new(PathBuf::from(file.value), file.source)
        } else {
            let ssldir = match broker.text("plugin.choria.ssldir") {
                Some(ssldir) => ssldir,
                None => self.puppet.setting("ssldir", FILE_OPTIONS)?,
            };
            Found::new(PathBuf::from(ssldir.value).join(in_ssldir()?), ssldir.source)
        };
        notes.value(name, found.value.display(), &found.source);
        if found.value.is_relative() {
            return Err(stop(format_args!(
                "{}: the path is not absolute: give --{name}",
                found.source
            )));
        }
        Ok(found.value)
    }

    /// Returns the name of this machine's files in the ssldir.
    fn identity(&self) -> Result<String, Failure> {
        let of_broker = self.choria.broker.text("identity").map(|found| found.value);
        match of_broker.or_else(|| self.options.host.clone()) {
            Some(identity) => Ok(identity),
            None => Ok(self.puppet.setting("certname", "--host")?.value),
        }
    }
}
