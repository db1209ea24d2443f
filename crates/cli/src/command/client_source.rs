//! The client configuration for pings: that of a lab, a given file, or the one in Choria's usual
//! locations.

use std::path::Path;

use antiphon_client::{
    Environment,
    config::{ConfigError, Profile, Protocol, Source},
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
}

/// Returns the reason why there is no configuration, on one line. The commands that ask gateways call
/// the option `--client`, and those of clients `--config`.
pub(super) fn explain(error: &ConfigError) -> String {
    if let ConfigError::NotFound { searched } = error {
        return format!("no configuration found: none of {searched} exists; add --client FILE");
    }
    one_line(error)
}
