//! Choria's configuration files on this machine.

use std::{collections::BTreeSet, path::Path};

use antiphon_choria_config::{Settings, parse_boolean};

use super::site::Found;
use crate::{
    Failure,
    installer::{COLLECTIVE_DEFAULT, record::Options, stop},
    output::human,
};

const BROKER_FILE: &str = "/etc/choria/broker.conf";
/// The source of a value that no file sets.
pub(crate) const DEFAULT: &str = "Choria's default";

const TOKENS: &str = "clients log in with tokens, so the gateway needs one too: see \
    docs/reference/broker.md#permissions-of-chorias-broker";
const JOINED: &str = "this broker may be joined with other regions already: see docs/migrate.md";

/// The settings of a broker with which a gateway may not work, each with the reason.
const OBSTACLES: [(&str, &str); 7] = [
    (
        "plugin.choria.network.client_hosts",
        "the broker limits what certificates may do: see docs/reference/broker.md#chorias-broker",
    ),
    ("plugin.security.issuer.names", TOKENS),
    ("plugin.choria.network.client_signer_cert", TOKENS),
    ("plugin.choria.network.leafnode_remotes", JOINED),
    ("plugin.choria.network.leafnode_port", JOINED),
    ("plugin.choria.network.gateway_remotes", JOINED),
    ("plugin.choria.network.gateway_port", JOINED),
];

/// The files of the broker, and of the node and the client beside it.
pub(crate) struct Choria {
    pub(crate) broker: ChoriaFile,
    pub(crate) server: ChoriaFile,
    client: ChoriaFile,
}

/// The settings of one file and of `plugin.d`; none if the file does not exist.
pub(crate) struct ChoriaFile(Settings);

/// Returns true if the configuration of Choria's broker is in its usual place.
pub(crate) fn has_broker_file() -> bool {
    Path::new(BROKER_FILE).exists()
}

impl Choria {
    /// Reads the files. Fails if they describe no broker, unless the operator has named one.
    pub(crate) fn read(options: &Options) -> Result<Self, Failure> {
        let file = options.choria_config.as_deref().unwrap_or(Path::new(BROKER_FILE));
        if options.choria_config.is_some() && !file.exists() {
            return Err(stop(format_args!("--choria-config: {} does not exist", file.display())));
        }
        let broker = ChoriaFile::read(file)?;
        if options.servers.is_none() && broker.flag("plugin.choria.broker_network") != Some(true) {
            let reason = if file.exists() {
                "does not turn plugin.choria.broker_network on"
            } else {
                "does not exist"
            };
            return Err(stop(format_args!(
                "this machine runs no Choria broker, because {} {reason}: run the command on a \
                 broker's machine, or give --choria-config FILE or --broker HOST:PORT",
                file.display()
            )));
        }
        Ok(Self {
            broker,
            server: ChoriaFile::read(&file.with_file_name("server.conf"))?,
            client: ChoriaFile::read(&file.with_file_name("client.conf"))?,
        })
    }

    /// Fails if the broker has a setting that the operator must consider first.
    pub(crate) fn require_no_obstacle(&self) -> Result<(), Failure> {
        for (key, reason) in OBSTACLES {
            // The port 0 turns a feature off.
            if let Some(found) = self.broker.text(key).filter(|found| found.value != "0") {
                return Err(stop(format_args!(
                    "{}: {key}: {reason}. To install all the same, give --broker HOST:PORT",
                    found.source
                )));
            }
        }
        Ok(())
    }

    /// Returns the collectives that any of the files names.
    pub(crate) fn collectives(&self) -> Found<Vec<String>> {
        let files = [&self.server, &self.client, &self.broker];
        let lists: Vec<_> = files.iter().filter_map(|file| file.list("collectives")).collect();
        let names: BTreeSet<_> = lists.iter().flat_map(|list| list.value.clone()).collect();
        if names.is_empty() {
            return Found::new(vec![COLLECTIVE_DEFAULT.to_owned()], DEFAULT);
        }
        Found::new(names.into_iter().collect(), human::list(lists.iter().map(|list| &list.source)))
    }

    pub(crate) fn has_network_broker(&self) -> bool {
        self.broker.flag("plugin.choria.broker_network") == Some(true)
    }

    pub(crate) fn has_federation_broker(&self) -> bool {
        self.broker.flag("plugin.choria.broker_federation") == Some(true)
    }

    /// Returns the patterns of the certificates that may sign for others, if the node sets them.
    pub(crate) fn privileged_users(&self) -> Option<Found<Vec<String>>> {
        self.server.list("plugin.choria.security.privileged_users")
    }

    /// Returns the patterns of the certificates that may call, if the node sets them.
    pub(crate) fn allowed_users(&self) -> Option<Found<Vec<String>>> {
        self.server.list("plugin.choria.security.certname_whitelist")
    }
}

impl ChoriaFile {
    fn read(file: &Path) -> Result<Self, Failure> {
        let mut settings = Settings::default();
        if file.exists() {
            settings.read(file, "").map_err(Failure::usage)?;
            settings.read_plugins(file).map_err(Failure::usage)?;
        }
        Ok(Self(settings))
    }

    pub(crate) fn text(&self, key: &str) -> Option<Found<String>> {
        let setting = self.0.setting(key)?;
        let source = format!("{}:{}", setting.file.display(), setting.line);
        Some(Found::new(setting.value.clone(), source))
    }

    pub(crate) fn list(&self, key: &str) -> Option<Found<Vec<String>>> {
        let Found { value, source } = self.text(key)?;
        let entries = value.split([',', '\n']).map(str::trim).filter(|entry| !entry.is_empty());
        Some(Found::new(entries.map(str::to_owned).collect(), source))
    }

    pub(crate) fn flag(&self, key: &str) -> Option<bool> {
        self.0.text(key).and_then(parse_boolean)
    }

    pub(crate) fn port(&self, key: &str, default: u16) -> Result<Found<u16>, Failure> {
        let Some(Found { value, source }) = self.text(key) else {
            return Ok(Found::new(default, DEFAULT));
        };
        match value.parse() {
            Ok(port) => Ok(Found::new(port, source)),
            Err(_) => Err(stop(format_args!("{source}: {key}: expected a port, found {value:?}"))),
        }
    }
}
