//! Keeps a key that may sign certificates at Puppet's CA away from gateways.
//!
//! The agent of a Puppet Server has such a key: its certificate contains `pp_cli_auth`. A gateway that
//! already uses one keeps it, because its peers would refuse another certificate. No other gateway
//! gets one.

use std::path::Path;

use antiphon_identity::{CredentialFiles, Credentials, KeyAccess, UnixTime};
use toml_edit::DocumentMut;

use super::{
    document::{get, texts},
    folder::{self, Folder},
    stop,
};
use crate::Failure;

/// Returns true if the key may sign certificates; `None` if the files cannot be loaded.
pub(super) fn may_sign(certificate: &Path, key: &Path, ca: &Path) -> Option<bool> {
    let mut files = CredentialFiles::new(certificate.into(), key.into(), ca.into());
    files.key_access = KeyAccess::Anyone;
    let credentials = Credentials::load_even_if_expired(&files, UnixTime::now()).ok()?;
    Some(credentials.may_sign_certificates())
}

/// Returns [`may_sign`] for the files that a configuration names for links.
pub(super) fn configured_may_sign(folder: &Folder, config: &DocumentMut) -> Option<bool> {
    let file = |key: &str, usual: &str| {
        folder.file(texts(get(config, &["link", "tls", key])).first().copied().unwrap_or(usual))
    };
    may_sign(
        &file("certificate", folder::CERTIFICATE),
        &file("key", folder::KEY),
        &file("ca", folder::CA),
    )
}

/// Returns the error for a certificate whose key may sign certificates.
pub(super) fn refusal(certificate: &Path, cure: &str) -> Failure {
    stop(format_args!(
        "{} contains pp_cli_auth, so the gateway could use its key to have any certificate signed by \
         Puppet's CA: {cure}",
        certificate.display()
    ))
}

/// The cure for a gateway that cannot request a certificate itself.
pub(super) const USE_ANOTHER: &str = "create another certificate with puppetserver ca generate \
    --certname NAME, and give it with --certificate and --key";
