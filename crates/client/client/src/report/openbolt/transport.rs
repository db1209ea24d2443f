//! The settings with which OpenBolt connects to the client's brokers, as the same caller.
//!
//! OpenBolt uses Choria's library for Ruby, which reads configuration files differently from `choria`:
//! it needs keys that `choria` ignores, and accepts brokers only as `host:port`. An inventory can
//! override brokers and certificates, but these keys must be in a file.

use std::fs::DirBuilder;
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use antiphon_choria_config::Settings;
use antiphon_puppet::Sha256;
use antiphon_wire::{Collective, Version};
use serde::Serialize;

use crate::config::{Config, read_values};
use crate::connection::client::Client;
use crate::environment::Environment;

/// The keys without which Ruby's library does not start.
const RUBY_KEYS: [(&str, &str); 2] = [("connector", "nats"), ("securityprovider", "choria")];

/// The prefixes of the keys that are copied from a file of Choria. Others may contain passwords.
const COPIED: [&str; 3] = ["plugin.choria.", "plugin.security.", "plugin.nats.credentials"];

/// The options of the Choria transport.
#[derive(Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Transport<'a> {
    collective: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    config_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    brokers: Vec<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mcollective_certname: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ssl_ca: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ssl_cert: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ssl_key: Option<PathBuf>,
    /// The steps that are left to the user.
    #[serde(skip)]
    pub(crate) warnings: Vec<String>,
}

impl<'a> Transport<'a> {
    /// Returns the options for a client. Writes a configuration file for Ruby into the user's state
    /// folder, unless the client's own file is one.
    pub(crate) fn new(
        client: &'a Client,
        collective: &'a Collective,
        environment: &Environment,
    ) -> Self {
        let config = &client.config;
        let mut transport = Self { collective: collective.as_str(), ..Self::default() };
        transport.brokers = brokers(config);
        if config.remote_signer.is_none() {
            transport.mcollective_certname =
                client.signer().caller().as_str().strip_prefix("choria=");
        }
        // OpenBolt accepts these three only together.
        if let Some(tls) = &config.tls
            && let Some((certificate, key)) = &tls.own
        {
            [transport.ssl_ca, transport.ssl_cert, transport.ssl_key] =
                [&tls.ca, certificate, key].map(|path| Some(absolute(path)));
        }
        if client.signer().version() == Version::V2 {
            transport.warnings.push("OpenBolt needs a client with protocol v1".to_owned());
        }
        transport.choose_file(config, environment);
        transport
    }

    fn choose_file(&mut self, config: &Config, environment: &Environment) {
        let origin = absolute(&config.origin);
        let is_ours = origin
            .extension()
            .is_some_and(|end| ["toml", "json"].iter().any(|ours| end.eq_ignore_ascii_case(ours)));
        let settings = if is_ours { None } else { read_values(&origin, environment).ok() };
        let settings = settings.unwrap_or_default();
        if RUBY_KEYS.iter().all(|(key, _)| settings.text(key).is_some()) {
            self.config_file = Some(origin);
            return;
        }
        if config.login.is_some() {
            let variables = "MCOLLECTIVE_NATS_USERNAME and MCOLLECTIVE_NATS_PASSWORD";
            self.warnings
                .push(format!("the broker's password is not copied: set {variables} for OpenBolt"));
        }
        match write(&for_ruby(config, &settings), environment) {
            Ok(file) => self.config_file = Some(file),
            Err(error) => self.warnings.push(format!(
                "cannot write a configuration for OpenBolt: {error}; give it one with \
                 `connector = nats` and `securityprovider = choria` by --choria-config-file"
            )),
        }
    }
}

/// Returns the brokers as `host:port`. Empty if DNS names them.
fn brokers(config: &Config) -> Vec<&str> {
    let urls = config.brokers.iter().filter(|_| config.srv.is_none());
    urls.map(|url| url.split_once("://").map_or(url.as_str(), |(_, host)| host)).collect()
}

/// Returns a configuration file for Ruby. A later line overrides an earlier one.
fn for_ruby(config: &Config, settings: &Settings) -> String {
    let mut text = "# Written by `antiphon find -o bolt`.\n".to_owned();
    let mut add = |key: &str, value: &str| {
        if !value.is_empty() {
            text.push_str(&format!("{key} = {value}\n"));
        }
    };
    for (key, setting) in settings.iter() {
        if COPIED.iter().any(|prefix| key.starts_with(prefix)) {
            add(key, &setting.value);
        }
    }
    RUBY_KEYS.iter().for_each(|(key, value)| add(key, value));
    let collectives: Vec<_> = config.collectives.iter().map(Collective::as_str).collect();
    add("collectives", &collectives.join(","));
    add("main_collective", config.main_collective.as_str());
    add("ttl", &config.ttl.as_secs().to_string());
    if !config.federations.is_empty() {
        let clusters: Vec<_> = config.federations.iter().map(ToString::to_string).collect();
        add("plugin.choria.federation.collectives", &clusters.join(","));
        add("plugin.choria.federation_middleware_hosts", &brokers(config).join(","));
    }
    text
}

/// Writes a configuration file, and returns its path.
fn write(text: &str, environment: &Environment) -> io::Result<PathBuf> {
    let folder = environment.state_folder().ok_or_else(|| io::Error::other("HOME is not set"))?;
    let folder = folder.join("openbolt");
    // The name depends on the content, so that inventories for other configurations keep their file.
    let mut digest = Sha256::default();
    digest.update(text.as_bytes());
    let path = folder.join(format!("client-{:.12}.conf", digest.hex()));
    let written = || -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
        let mut file = tempfile::NamedTempFile::new_in(&folder)?;
        file.write_all(text.as_bytes())?;
        file.persist(&path)?;
        Ok(())
    };
    written().map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
    Ok(path)
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}
