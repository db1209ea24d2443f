//! Errors in the configuration.

use std::path::PathBuf;

use antiphon_wire::IdError;

/// The reason why there is no usable configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// No file was specified, and none exists in the usual places.
    #[error(
        "no configuration found: none of {searched} exists; specify a file with --config, or a lab with --lab"
    )]
    NotFound {
        /// The places that were searched.
        searched: String,
    },
    /// The file cannot be read.
    #[error("cannot read {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The file has a syntax error.
    #[error("{} is malformed: {detail}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The position and the cause, on one line.
        detail: String,
    },
    /// Settings are missing or invalid.
    #[error("{}: {}", path.display(), problems.join("; "))]
    Invalid {
        /// The file.
        path: PathBuf,
        /// All mistakes. Each names its key.
        problems: Vec<String>,
    },
    /// The name of a federation cluster is invalid.
    #[error("{name}: {error}")]
    Federation {
        /// The file, option or variable that contains the name.
        name: String,
        /// The cause.
        error: IdError,
    },
    /// The environment and the command line together leave no federation cluster to ask.
    #[error("CHORIA_FED_COLLECTIVE has no name, or none of --federations; change or unset it")]
    NoFederation,
    /// The client is not a member of the collective.
    #[error("collective {collective:?} is not one of {known} ({})", path.display())]
    UnknownCollective {
        /// The requested collective.
        collective: String,
        /// The collectives of the client.
        known: String,
        /// The configuration file.
        path: PathBuf,
    },
}
