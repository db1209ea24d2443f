//! The client's own region. Replies from this region have no gateway header.

use super::ConnectArgs;
use crate::config::tasks::TaskSettings;
use crate::config::{Config, ConfigError};
use crate::environment::Environment;

/// The name of the region if none is configured.
pub(super) const LOCAL: &str = "local";

impl ConnectArgs {
    /// Returns the client's own region: the option `--region` for a lab, otherwise the configured
    /// region, otherwise `local`.
    ///
    /// # Errors
    /// Returns an error if the configuration cannot be read again.
    pub fn own_region(
        &self,
        config: &Config,
        environment: &Environment,
    ) -> Result<String, ConfigError> {
        Ok(self.configured_region(config, environment)?.unwrap_or_else(|| LOCAL.to_owned()))
    }

    /// Returns the client's own region, if an option or the configuration names it.
    pub(super) fn configured_region(
        &self,
        config: &Config,
        environment: &Environment,
    ) -> Result<Option<String>, ConfigError> {
        match self.region.as_ref().filter(|_| self.lab.is_some()) {
            Some(region) => Ok(Some(region.clone())),
            None => Ok(TaskSettings::of(config, environment)?.region),
        }
    }
}
