//! The parts of Choria's configuration that the link named `choria` needs. Mistakes in the others are
//! left to Choria's program.

use std::path::{Path, PathBuf};

use super::profile::is_toml;
use super::settings::Settings;
use super::{ConfigError, Profile, Source, choria};
use crate::environment::Environment;

/// The beginnings of the keys that have no effect on a broadcast discovery.
const UNUSED_KEYS: [&str; 9] = [
    "color",
    "default_discovery_options",
    "plugin.antiphon.puppetdb.",
    "plugin.choria.discovery.external.",
    "plugin.choria.discovery.inventory.",
    "plugin.choria.puppetdb_",
    "plugin.choria.puppetserver_",
    "plugin.choria.agent_provider.",
    "rpclimitmethod",
];

/// Choria's files, read but not checked.
pub(crate) struct LinkSettings {
    path: PathBuf,
    values: antiphon_choria_config::Settings,
}

impl LinkSettings {
    /// Reads this file, or else the one that Choria would find.
    pub(crate) fn read(
        path: Option<&Path>,
        environment: &Environment,
    ) -> Result<Self, ConfigError> {
        let path = path.map_or_else(|| choria::search(environment), |path| Ok(path.to_owned()))?;
        Ok(Self { values: super::read_values(&path, environment)?, path })
    }

    pub(crate) fn discovery_method(&self) -> &str {
        choria::discovery_method(&self.values)
    }

    /// Returns the folders with the descriptions of agents.
    pub(crate) fn libraries(&self, environment: &Environment) -> Vec<PathBuf> {
        choria::libraries(&self.values, environment)
    }

    /// Returns the profile for a broadcast. `federations` contains the values of `--federations`.
    pub(crate) fn into_profile(
        mut self,
        federations: &[String],
        environment: &Environment,
    ) -> Result<Profile, ConfigError> {
        if is_toml(&self.path) {
            return Profile::load(&Source::File(self.path), federations, environment);
        }
        let is_unused = |key: &str| UNUSED_KEYS.iter().any(|start| key.starts_with(start));
        self.values.retain(|key| !is_unused(&key.to_lowercase()));
        let settings = Settings::new(self.values, &self.path, environment);
        choria::profile(settings, &self.path, federations, environment)?.checked()
    }
}
