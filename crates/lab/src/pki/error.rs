//! The error when the lab's keys and certificates cannot be created.

use std::io;
use std::path::{Path, PathBuf};

/// The error when a key, certificate or token cannot be created.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PkiError {
    /// A file or folder cannot be written.
    #[error("cannot write {}", path.display())]
    Write {
        /// The path.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file of a key cannot be read.
    #[error("cannot read {}: {reason}", path.display())]
    Read {
        /// The path.
        path: PathBuf,
        /// The reason, for people.
        reason: String,
    },
    /// An RSA key cannot be created.
    #[error("cannot create an RSA key: {0}")]
    Key(String),
    /// A certificate cannot be created.
    #[error("cannot create the certificate {name}")]
    Certificate {
        /// The name of the certificate.
        name: String,
        /// The error of the certificate library.
        source: rcgen::Error,
    },
    /// A token cannot be created.
    #[error("cannot create the token {name}")]
    Token {
        /// The name of the token.
        name: String,
        /// The error of the issuer.
        source: antiphon_identity::v2::IssueError,
    },
    /// The seed of an Ed25519 key cannot be created.
    #[error("cannot create an Ed25519 seed")]
    Seed(#[from] antiphon_identity::SignError),
}

impl PkiError {
    pub(super) fn read(path: &Path, reason: impl ToString) -> Self {
        Self::Read { path: path.to_owned(), reason: reason.to_string() }
    }

    pub(super) fn write(path: &Path, source: io::Error) -> Self {
        Self::Write { path: path.to_owned(), source }
    }
}
