//! The client configuration for pings: that of a lab, a given file, or the one in Choria's usual
//! locations.

use std::path::Path;

use antiphon_client::{
    Environment,
    config::{ConfigError, Profile, Protocol, Security, Source},
    one_line,
};

/// The source of a client's configuration.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClientSource<'a> {
    /// The folder of a lab, which has a client in every region.
    pub(super) lab: Option<&'a Path>,
    /// The configuration file of a client.
    pub(super) file: Option<&'a Path>,
}

impl ClientSource<'_> {
    /// Loads the client's configuration. In a lab, this is the client in `region`.
    pub(super) fn load(&self, region: &str) -> Result<Profile, ConfigError> {
        let source = match (self.lab, self.file) {
            (_, Some(file)) => Source::File(file.to_owned()),
            (Some(folder), None) => {
                let (folder, region) = (folder.to_owned(), Some(region.to_owned()));
                Source::Lab { folder, region, protocol: Protocol::V1 }
            }
            (None, None) => Source::Search,
        };
        Profile::load(&source, &[], &Environment::of_process())
    }

    /// Returns true if the configuration was only found, and this user has never enrolled for it.
    /// Choria's Puppet module writes `client.conf` for all users, and root has no certificate.
    pub(super) fn lacks_credentials(&self, profile: &Profile) -> bool {
        if self.lab.is_some() || self.file.is_some() {
            return false;
        }
        let credential = match (&profile.config.remote_signer, &profile.config.security) {
            (Some(signer), _) => &signer.token,
            (None, Security::V1 { certificate, .. }) => certificate,
            (None, Security::V2 { token, .. }) => token,
        };
        credential.try_exists().is_ok_and(|exists| !exists)
    }
}

/// Returns the reason why there is no configuration, on one line. The commands that ask gateways call
/// the option `--client`, and those of clients `--config`.
pub(super) fn explain(error: &ConfigError) -> String {
    if let ConfigError::NotFound { searched } = error {
        return format!("no configuration found: none of {searched} exists; add --client FILE");
    }
    one_line(error)
}
