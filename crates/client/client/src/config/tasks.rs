//! The settings for Puppet tasks, and the client's own region.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use antiphon_broker::Srv;
use antiphon_config::Table;
use antiphon_puppet::TlsFiles;
use antiphon_text::read_sound_text;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::settings::read_values;
use super::{Config, ConfigError, toml_file};
use crate::environment::Environment;

/// The default port of a Puppet Server.
const PORT: u16 = 8140;

/// The settings for tasks: `[tasks]` in a TOML file, keys in a Choria file, or the modules of a
/// lab.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskSettings {
    /// The URL of the Puppet Server, `https://host:port`.
    pub server: Option<String>,
    /// The DNS records that name the Puppet Server. `server` is used if there are no such records.
    pub srv: Option<Srv>,
    /// The folders with modules. They are used instead of a server.
    pub modules: Vec<PathBuf>,
    /// The TLS files for the Puppet Server, if they differ from those for the broker.
    pub tls: Option<TlsFiles>,
    /// The client's own region.
    pub region: Option<String>,
}

impl TaskSettings {
    /// Reads the settings from the file of a configuration.
    pub fn of(config: &Config, environment: &Environment) -> Result<Self, ConfigError> {
        let path = config.origin.as_path();
        match path.extension().and_then(|end| end.to_str()) {
            Some("json") => Self::of_lab(path),
            Some("toml") => toml_file::read(path, |root| {
                // The other keys were checked when the configuration was loaded.
                root.names();
                Some(Self::of_toml(root))
            }),
            Some(_) | None => Self::of_choria(path, environment),
        }
    }

    /// Returns the Puppet Servers in DNS. They take precedence over the configured one, as in `mco tasks`.
    pub(crate) async fn servers_in_dns(&self) -> Vec<String> {
        let Some(srv) = &self.srv else { return Vec::new() };
        let servers = srv.look_up().await.unwrap_or_default();
        servers
            .iter()
            .map(|server| format!("https://{}:{}", server.host(), server.port()))
            .collect()
    }

    /// Returns the settings of a lab. Its modules are in a folder beside `lab.json`, and its nodes
    /// use the same folder.
    fn of_lab(path: &Path) -> Result<Self, ConfigError> {
        #[derive(Deserialize)]
        struct Lab {
            regions: BTreeMap<String, IgnoredAny>,
        }
        let text = read_sound_text(path)
            .map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
        let lab: Lab = serde_json::from_str(&text).map_err(|error| ConfigError::Malformed {
            path: path.to_owned(),
            detail: error.to_string(),
        })?;
        let region = lab.regions.into_keys().next();
        Ok(Self { modules: vec![path.with_file_name("modules")], region, ..Self::default() })
    }

    pub(super) fn of_toml(root: &Table<'_>) -> Self {
        let tasks = root.section("tasks");
        let tls = |table: Table<'_>| {
            let [ca, certificate, key] =
                ["ca", "certificate", "key"].map(|key| table.path(key).required());
            Some(TlsFiles { ca: ca?, own: Some((certificate?, key?)) })
        };
        Self {
            server: tasks.text("server").optional(),
            modules: tasks.search_path("modules").or_default(),
            srv: None,
            tls: tasks.table("tls").optional().and_then(tls),
            region: root.text("region").optional(),
        }
    }

    /// Reads `plugin.choria.puppetserver_host` and `.puppetserver_port`, and our own key
    /// `plugin.antiphon.region`.
    fn of_choria(path: &Path, environment: &Environment) -> Result<Self, ConfigError> {
        let settings = read_values(path, environment)?;
        let host = settings.text("plugin.choria.puppetserver_host");
        let port = settings.text("plugin.choria.puppetserver_port");
        let port = port.map_or_else(|| PORT.to_string(), str::to_owned);
        let server = host.map(|host| format!("https://{host}:{port}"));
        let region = settings.text("plugin.antiphon.region").map(str::to_owned);
        let use_srv = settings.text("plugin.choria.use_srv").unwrap_or_default().to_lowercase();
        let use_srv = !matches!(use_srv.as_str(), "0" | "no" | "false" | "n" | "f");
        let domain = environment.get("CHORIA_SRV_DOMAIN");
        let domain = domain.or_else(|| settings.text("plugin.choria.srv_domain"));
        let srv = use_srv.then(|| Srv::puppet_servers(domain.map(str::to_owned)));
        Ok(Self { server, srv, region, ..Self::default() })
    }
}
