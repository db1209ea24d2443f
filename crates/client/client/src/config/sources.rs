//! The settings for sources of nodes: PuppetDB, an external program and inventory files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use antiphon_broker::Srv;
use antiphon_config::Table;
use serde::Deserialize;

use super::TlsFiles;
use super::settings::Settings;
use crate::environment::Environment;

/// The port of PuppetDB.
pub(crate) const PORT: u16 = 8081;

/// The host of PuppetDB if neither the configuration nor DNS names one, as in Choria.
const DEFAULT_HOST: &str = "puppet";

const HOST_KEY: &str = "plugin.choria.puppetdb_host";
const PORT_KEY: &str = "plugin.choria.puppetdb_port";
/// The prefix of our own keys, which name more than one PuppetDB in a file of Choria.
const NAMED_KEY: &str = "plugin.antiphon.puppetdb.";

/// The sources in which nodes can be found without asking them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceSettings {
    /// The PuppetDBs.
    pub databases: Vec<Database>,
    /// The DNS records that name a PuppetDB. They are used if `databases` is empty.
    pub records: Option<DatabaseRecords>,
    /// The external program and its arguments.
    pub command: Vec<String>,
    /// The inventory file.
    pub inventory: Option<PathBuf>,
    /// The options for discovery that are used if the user gives none.
    pub options: BTreeMap<String, String>,
}

/// A PuppetDB.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Database {
    /// The name, for messages.
    pub name: String,
    /// The URL, `https://host:port` or `http://host:port`.
    pub url: String,
    /// The CA of this PuppetDB, and the client's certificate for it.
    pub tls: Option<TlsFiles>,
}

/// The DNS records that name a PuppetDB, as in Choria.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatabaseRecords {
    /// The records of PuppetDB, and those of Puppet Servers, on which it often runs too. `None` if
    /// DNS is not used.
    srv: Option<(Srv, Srv)>,
    port: u16,
    tls: Option<TlsFiles>,
}

/// An entry of the table `[puppetdb]`. Paths are relative to the file.
#[derive(Clone, Debug, Deserialize)]
#[serde(untagged, expecting = "expected a URL, or a table with url, ca, certificate and key")]
enum DatabaseEntry {
    Url(String),
    Table(DatabaseTable),
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct DatabaseTable {
    url: String,
    ca: Option<PathBuf>,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
}

impl SourceSettings {
    /// Reads the settings of a TOML file. `tls` contains the files for the broker, which are also
    /// used for a PuppetDB without its own.
    pub(super) fn of_toml(root: &Table<'_>, tls: Option<&TlsFiles>) -> Self {
        let puppetdb = root.section("puppetdb");
        let database = |name: &str| {
            let table = match puppetdb.get(name).optional()? {
                DatabaseEntry::Url(url) => {
                    DatabaseTable { url, ca: None, certificate: None, key: None }
                }
                DatabaseEntry::Table(table) => table,
            };
            let file = |path: Option<PathBuf>| path.map(|path| root.resolve(path));
            let tls = with_own(tls, file(table.ca), (file(table.certificate), file(table.key)));
            let tls = tls.map_err(|problem| format!("puppetdb.{name} {problem}"));
            Some(Database { name: name.to_owned(), url: table.url, tls: puppetdb.keep(name, tls)? })
        };
        let discovery = root.section("discovery");
        let mut command = discovery.texts("command").or_default();
        if let Some(program) = command.first_mut() {
            *program = program_in(&root.resolve(""), program);
        }
        Self {
            databases: puppetdb.names().into_iter().filter_map(database).collect(),
            records: None,
            command,
            inventory: discovery.path("inventory").optional(),
            options: discovery.texts_by_name("options").or_default(),
        }
    }

    /// Reads the settings of a Choria file.
    pub(super) fn of_choria(
        settings: &mut Settings<'_>,
        tls: Option<&TlsFiles>,
        environment: &Environment,
    ) -> Self {
        let port = settings.text(PORT_KEY).unwrap_or_default().to_owned();
        let port = match (port.is_empty(), port.parse()) {
            (true, _) => PORT,
            (false, Ok(port)) => port,
            (false, Err(_)) => {
                settings.problem(PORT_KEY, &format!(" is {port:?}; it must be a port"));
                PORT
            }
        };
        let mut databases = named(settings, tls);
        if let (true, Some(host)) = (databases.is_empty(), settings.text(HOST_KEY)) {
            databases.push(Database::at(host, port, tls));
        }
        let command = settings.text("plugin.choria.discovery.external.command").unwrap_or_default();
        let command = environment.expand(command).display().to_string();
        let command = command_line(&command, &environment.folder).unwrap_or_else(|problem| {
            settings.problem("plugin.choria.discovery.external.command", &format!(": {problem}"));
            Vec::new()
        });
        let options = settings.text("default_discovery_options").unwrap_or_default();
        let options = options.lines().filter_map(|line| line.split_once('='));
        let options =
            options.map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()));
        Self {
            databases,
            options: options.collect(),
            command,
            inventory: settings.path("plugin.choria.discovery.inventory.source"),
            records: Some(DatabaseRecords {
                srv: settings.boolean("plugin.choria.use_srv", true).then(|| {
                    let domain = environment.get("CHORIA_SRV_DOMAIN");
                    let domain = domain.or_else(|| settings.text("plugin.choria.srv_domain"));
                    let domain = domain.map(str::to_owned);
                    (Srv::puppet_databases(domain.clone()), Srv::puppet_servers(domain))
                }),
                port,
                tls: tls.cloned(),
            }),
        }
    }
}

/// Returns the PuppetDBs of our own keys: `plugin.antiphon.puppetdb.NAME` is a URL, and the same key
/// with `.ca`, `.certificate` or `.key` is a file.
fn named(settings: &mut Settings<'_>, tls: Option<&TlsFiles>) -> Vec<Database> {
    let keys = settings.keys(NAMED_KEY);
    let mut databases = Vec::new();
    for name in keys.iter().filter(|name| !name.contains('.')) {
        let key = format!("{NAMED_KEY}{name}");
        let file = |part: &str| settings.path(&format!("{key}.{part}"));
        let tls = with_own(tls, file("ca"), (file("certificate"), file("key")));
        let url = settings.text(&key).unwrap_or_default().to_owned();
        match tls {
            Ok(tls) => databases.push(Database { name: name.clone(), url, tls }),
            Err(problem) => settings.problem(&key, &format!(" {problem}")),
        }
    }
    databases
}

/// Returns the TLS files of a PuppetDB: its own, and those for the broker in place of missing ones.
fn with_own(
    broker: Option<&TlsFiles>,
    ca: Option<PathBuf>,
    own: (Option<PathBuf>, Option<PathBuf>),
) -> Result<Option<TlsFiles>, String> {
    let own = match own {
        (Some(certificate), Some(key)) => Some((certificate, key)),
        (None, None) => broker.and_then(|files| files.own.clone()),
        _ => return Err("needs both certificate and key, or neither".to_owned()),
    };
    let ca = ca.or_else(|| broker.map(|files| files.ca.clone()));
    Ok(ca.map(|ca| TlsFiles { ca, own }))
}

/// Splits a command line into words, as a shell does. A relative path of the program starts at
/// `folder`.
pub(crate) fn command_line(text: &str, folder: &Path) -> Result<Vec<String>, String> {
    let mut words = shlex::split(text).ok_or_else(|| format!("{text:?} has an open quote"))?;
    if let Some(program) = words.first_mut() {
        *program = program_in(folder, program);
    }
    Ok(words)
}

/// Returns the path of a program whose relative path starts at `folder`. A name without a slash is
/// looked up in `PATH`.
fn program_in(folder: &Path, program: &str) -> String {
    match program.contains('/') {
        true => folder.join(program).display().to_string(),
        false => program.to_owned(),
    }
}

impl Database {
    fn at(host: &str, port: u16, tls: Option<&TlsFiles>) -> Self {
        let (scheme, name) = host.split_once("://").unwrap_or(("https", host));
        let name = name.trim_end_matches('/');
        Self { name: name.to_owned(), url: format!("{scheme}://{name}:{port}"), tls: tls.cloned() }
    }
}

impl DatabaseRecords {
    /// Returns the servers of one PuppetDB, in the order in which to try them: those in DNS, otherwise those on
    /// the Puppet Servers, otherwise that on the host `puppet`.
    pub(crate) async fn look_up(&self) -> Vec<Database> {
        let at = |host: &str, port| Database::at(host, port, self.tls.as_ref());
        if let Some((databases, servers)) = &self.srv {
            let found = databases.look_up().await.unwrap_or_default();
            if !found.is_empty() {
                return found.iter().map(|server| at(server.host(), server.port())).collect();
            }
            let found = servers.look_up().await.unwrap_or_default();
            if !found.is_empty() {
                return found.iter().map(|server| at(server.host(), self.port)).collect();
            }
        }
        vec![at(DEFAULT_HOST, self.port)]
    }
}
