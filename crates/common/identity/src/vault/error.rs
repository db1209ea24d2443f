//! The reasons why there is no certificate from Vault.

use std::path::PathBuf;

use crate::credentials::CredentialsError;
use crate::error::IdentityError;
use crate::trust::TrustError;

/// The reason why there is no new certificate. The old one stays in use.
///
/// [`kind`](Self::kind) is stable and meant for metric labels. The message is meant for people.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum VaultError {
    /// Vault does not answer, or its certificate is not trusted. Worth a retry.
    #[error(
        "cannot reach Vault at {address} ({detail}): check that it runs, and check address and ca"
    )]
    Unreachable {
        /// Its address.
        address: String,
        /// The cause.
        detail: String,
    },
    /// Vault is sealed or was never initialised. An operator has to unseal it.
    #[error("Vault at {address} is sealed or not set up: unseal it (vault operator unseal)")]
    Sealed {
        /// Its address.
        address: String,
    },
    /// The log-in was refused, because the role id or the secret id is wrong, used up or revoked.
    #[error(
        "Vault at {address} refuses the log-in ({detail}): role id or secret id is wrong, used up or \
         revoked; check role_id and auth_mount, or make a new secret id"
    )]
    LoginRefused {
        /// Its address.
        address: String,
        /// Vault's error message.
        detail: String,
    },
    /// The wrapping token has expired, or was already used, possibly by an attacker.
    #[error(
        "the wrapping token in {} has expired or was already used, possibly by an attacker ({detail}): \
         find out who used it, and put a new one there",
        path.display()
    )]
    WrappingSpent {
        /// The file.
        path: PathBuf,
        /// Vault's error message.
        detail: String,
    },
    /// We are logged in, but our policy does not permit the request.
    #[error(
        "Vault at {address} denies {path}: the AppRole's policy must permit update on it; check mount \
         and role too"
    )]
    Denied {
        /// Its address.
        address: String,
        /// The path of the request.
        path: String,
    },
    /// The PKI engine or its role does not exist.
    #[error("Vault at {address} has no {path} ({detail}): check mount and role")]
    WrongRole {
        /// Its address.
        address: String,
        /// The path of the request.
        path: String,
        /// Vault's error message.
        detail: String,
    },
    /// The role does not sign the requested certificate.
    #[error(
        "Vault at {address} does not sign this certificate ({detail}): names, ttl and key \
         type must fit the role"
    )]
    Refused {
        /// Its address.
        address: String,
        /// Vault's error message.
        detail: String,
    },
    /// Vault sent an unexpected response.
    #[error("unexpected response from Vault at {address}: {detail}")]
    UnexpectedResponse {
        /// Its address.
        address: String,
        /// The unexpected part.
        detail: String,
    },
    /// The secret id cannot be read.
    #[error("secret id file {}: {detail}", path.display())]
    SecretFile {
        /// The file.
        path: PathBuf,
        /// The problem.
        detail: String,
    },
    /// The CA for Vault's own certificate cannot be read.
    #[error("cannot load the CA for Vault")]
    Trust(#[from] TrustError),
    /// No key could be generated.
    #[error("cannot generate a key: {detail}")]
    Key {
        /// The cause.
        detail: String,
    },
    /// The signed certificate is not usable.
    #[error("the certificate that Vault signed is not usable")]
    Unusable(#[from] CredentialsError),
    /// The signed certificate does not contain our names, or peers would reject it.
    #[error("the certificate that Vault signed would be rejected")]
    Misnamed(#[from] IdentityError),
    /// The files cannot be written.
    #[error("cannot write {}: {detail}", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The cause.
        detail: String,
    },
}

impl VaultError {
    /// Returns a stable label: lower-case words joined by `-`.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Unreachable { .. } => "unreachable",
            Self::Sealed { .. } => "sealed",
            Self::LoginRefused { .. } => "login-refused",
            Self::WrappingSpent { .. } => "wrapping-spent",
            Self::Denied { .. } => "denied",
            Self::WrongRole { .. } => "wrong-role",
            Self::Refused { .. } => "refused",
            Self::UnexpectedResponse { .. } => "odd-answer",
            Self::SecretFile { .. } => "secret-file",
            Self::Trust(_) => "trust",
            Self::Key { .. } => "key",
            Self::Unusable(_) => "unusable",
            Self::Misnamed(_) => "misnamed",
            Self::Write { .. } => "write",
        }
    }
}
