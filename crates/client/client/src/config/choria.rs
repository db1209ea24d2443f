//! Reads Choria's configuration files. `antiphon-choria-config` lists the supported keys.

mod brokers;
mod security;

use std::path::{Path, PathBuf};

use antiphon_choria_config::{LIST_SYNTAX, Settings as Values};
use antiphon_identity::tls::BrokerTls;
use antiphon_wire::{Cluster, Collective};

use super::settings::Settings;
use super::sources::SourceSettings;
use super::{
    AskGateways, CONNECT_TIMEOUT_DEFAULT, Config, ConfigError, DISCOVERY_TIMEOUT_DEFAULT, Profile,
    Security, TTL_DEFAULT, federations,
};
use crate::environment::Environment;

/// Returns the first of Choria's usual files that exists.
pub(super) fn search(environment: &Environment) -> Result<PathBuf, ConfigError> {
    let places = [
        "~/.choriarc",
        "~/.mcollective",
        "/etc/choria/client.conf",
        "/usr/local/etc/choria/client.conf",
        "/etc/puppetlabs/mcollective/client.cfg",
    ];
    let found = places.iter().map(|place| environment.expand(place)).find(|path| path.is_file());
    found.ok_or_else(|| ConfigError::NotFound { searched: places.join(", ") })
}

/// Reads the configuration file of a client, and the files that add to it.
///
/// # Errors
/// Returns an error if a file cannot be read or if settings are invalid. The error lists all
/// invalid settings.
pub(super) fn load(
    path: &Path,
    flag: &[String],
    environment: &Environment,
) -> Result<Profile, ConfigError> {
    profile(Settings::read(path, environment)?, path, flag, environment)
}

/// Returns the profile in the settings of the file `path`.
pub(super) fn profile<'e>(
    settings: Settings<'e>,
    path: &'e Path,
    flag: &[String],
    environment: &'e Environment,
) -> Result<Profile, ConfigError> {
    let clusters = settings.list("plugin.choria.federation.collectives");
    let federations = federations(&clusters, flag, environment, path)?;
    let profile = Reader { settings, environment, path }.profile(federations);
    profile.map_err(|problems| ConfigError::Invalid { path: path.to_owned(), problems })
}

struct Reader<'e> {
    settings: Settings<'e>,
    environment: &'e Environment,
    path: &'e Path,
}

impl Reader<'_> {
    fn profile(mut self, federations: Vec<Cluster>) -> Result<Profile, Vec<String>> {
        let config = self.config(federations);
        let settings = &mut self.settings;
        let anonymous_tls = config.tls.is_none() && !self.environment.is_on("INSECURE_DISABLE_TLS");
        let profile = Profile {
            credentials: self
                .environment
                .get("MCOLLECTIVE_NATS_CREDENTIALS")
                .or_else(|| settings.text("plugin.nats.credentials"))
                .map(|path| self.environment.expand(path)),
            anonymous_tls,
            tls: BrokerTls {
                cipher_suites: settings.list("plugin.security.cipher_suites"),
                curves: settings.list("plugin.security.ecc_curves"),
            },
            handshake_first: settings.boolean("plugin.antiphon.handshake_first", false),
            // Choria's provider `puppet` always allows them.
            legacy_certificates: settings
                .boolean("plugin.security.support_legacy_certificates", false)
                || settings.text("plugin.security.provider").is_none_or(|name| name == "puppet"),
            require_filter: settings.boolean("plugin.choria.require_client_filter", false),
            allow_missing_regions: settings.list("plugin.antiphon.allow_missing_regions"),
            ask_gateways: match settings
                .word("plugin.antiphon.ask_gateways", ["auto", "required", "off"])
            {
                Some("required") => AskGateways::Required,
                Some("off") => AskGateways::Off,
                Some(_) | None => AskGateways::Auto,
            },
            stores_unnamed_jobs: settings.boolean("plugin.antiphon.store_jobs", true),
            colour: settings.boolean("color", true),
            sources: SourceSettings::of_choria(settings, config.tls.as_ref(), self.environment),
            ignored_lines: settings.ignored_lines().to_vec(),
            ignored_batch_size: settings
                .text("default_batch_size")
                .and_then(|size| size.parse().ok())
                .filter(|size| *size > 0),
            config,
        };
        if self.settings.problems.is_empty() { Ok(profile) } else { Err(self.settings.problems) }
    }

    fn config(&mut self, federations: Vec<Cluster>) -> Config {
        let identity = self.identity();
        let security = self.security(&identity);
        let (collectives, main_collective) = self.collectives(&security);
        let (brokers, srv) = self.brokers(!federations.is_empty());
        let (tls, login) = (self.tls(&security), self.login());
        let remote_signer = self.remote_signer(&security);
        let libraries = libraries(self.settings.values(), self.environment);
        let settings = &mut self.settings;
        Config {
            origin: self.path.to_owned(),
            tls,
            identity,
            collectives,
            main_collective,
            brokers,
            srv,
            federations,
            login,
            connect_timeout: settings
                .duration("plugin.choria.network.connect_timeout", CONNECT_TIMEOUT_DEFAULT),
            remote_signer,
            security,
            ttl: settings.duration("ttl", TTL_DEFAULT),
            discovery_method: discovery_method(settings.values()).to_owned(),
            discovery_timeout: settings.duration("discovery_timeout", DISCOVERY_TIMEOUT_DEFAULT),
            discovery_window: settings
                .boolean("plugin.choria.discovery.broadcast.windowed_timeout", false),
            limit_random: settings.word("rpclimitmethod", ["first", "random"]) == Some("random"),
            libraries,
        }
    }

    fn identity(&self) -> String {
        let configured = self.settings.text("identity").map(str::to_owned);
        configured.unwrap_or_else(|| super::host_name(self.environment))
    }

    fn collectives(&mut self, security: &Security) -> (Vec<Collective>, Collective) {
        let default = match security {
            Security::V1 { .. } => "mcollective",
            Security::V2 { .. } => "choria",
        };
        let mut names = self.settings.list("collectives");
        if names.is_empty() {
            names.push(default.to_owned());
        }
        let main = self.settings.text("main_collective").map(str::to_owned);
        let main = main.unwrap_or_else(|| names.first().cloned().unwrap_or_default());
        if !names.contains(&main) {
            let wrong = format!(" is {main:?}, which is not one of collectives");
            self.settings.problem("main_collective", &wrong);
        }
        for name in names.iter().filter(|name| name.contains(LIST_SYNTAX)) {
            self.settings.problem("collectives", &format!(": {name:?} is not a collective"));
        }
        let mut parse = |key: &str, name: String| {
            Collective::try_from(name).unwrap_or_else(|error| {
                self.settings.problem(key, &format!(": {error}"));
                Collective::try_from(default).expect("the default names are valid")
            })
        };
        let collectives = names.into_iter().map(|name| parse("collectives", name)).collect();
        (collectives, parse("main_collective", main))
    }
}

pub(super) fn discovery_method(values: &Values) -> &str {
    values.text("default_discovery_method").unwrap_or("mc")
}

pub(super) fn libraries(values: &Values, environment: &Environment) -> Vec<PathBuf> {
    let keys = ["plugin.choria.agent_provider.mcorpc.libdir", "libdir"];
    let texts = keys.iter().filter_map(|key| values.text(key));
    let folders = texts.flat_map(|text| text.split([':', ','])).map(str::trim);
    folders.filter(|folder| !folder.is_empty()).map(|folder| environment.expand(folder)).collect()
}
