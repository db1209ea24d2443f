//! Checks certificates, their CAs, and the permissions of the key files.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::AuthorityFacts;
use antiphon_errors::with_sources;
use antiphon_identity::{Date, KeyAccess, Lifetime, UnixTime};

use crate::config::{Config, UsedCertificate};

/// The result for one certificate and its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateResult {
    /// The section that names it, such as `[link] tls`.
    pub setting: &'static str,
    /// The certificate's file.
    pub file: String,
    /// The last second of its validity as text, in the format of RFC 3339.
    pub not_after_date: String,
    /// Its period of validity.
    pub lifetime: Lifetime,
    /// The CAs above it that the configured files contain.
    pub issuers: Vec<AuthorityFacts>,
    /// The reason why the configured CA does not accept the certificate for its purpose; `None` if
    /// it does.
    pub untrusted: Option<String>,
    /// The file of the key, if every user on this host may read or write it.
    pub open_key: Option<String>,
}

/// Checks all configured certificates. Those that cannot be read are left out, because they are
/// already reported as problems of the configuration.
pub(super) fn certificates(config: &Config, now: Duration) -> Vec<CertificateResult> {
    config.certificates().iter().filter_map(|used| certificate(used, now)).collect()
}

/// Returns the names of the CAs that may issue certificates for any region. If the old certificate
/// of a renewed CA is still in the file, the CA is returned once.
pub(super) fn general_cas(config: &Config) -> Vec<String> {
    let Ok(own) = config.link.tls.credentials() else { return Vec::new() };
    let trust = own.credentials.trust();
    let general = trust.authorities().filter(|ca| trust.is_general(ca));
    let general: BTreeMap<_, _> = general.map(|ca| (ca.fingerprint, ca.name)).collect();
    general.into_values().map(str::to_owned).collect()
}

/// Returns the CAs that are bound to more than one region, with these regions.
pub(super) fn shared_cas(config: &Config) -> BTreeMap<String, BTreeSet<String>> {
    let own = config.link.tls.credentials();
    own.map(|own| own.credentials.trust().shared_cas()).unwrap_or_default()
}

fn certificate(used: &UsedCertificate<'_>, now: Duration) -> Option<CertificateResult> {
    let UsedCertificate { setting, tls, purposes, .. } = used;
    let own = tls.credentials().ok()?.credentials;
    let now = UnixTime::since_unix_epoch(now);
    let untrusted = tls.rejection(purposes, now).map(|error| with_sources(&error));
    let is_open = KeyAccess::OwnerAndGroup.check(&tls.files.key).is_err();
    Some(CertificateResult {
        setting,
        file: tls.files.certificate.display().to_string(),
        lifetime: own.leaf().validity.into(),
        not_after_date: Date(own.not_after()).to_string(),
        issuers: own.issuers().iter().map(|ca| ca.authority().into()).collect(),
        untrusted,
        open_key: is_open.then(|| tls.files.key.display().to_string()),
    })
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt as _};

    use super::*;
    use crate::testing::Authority;

    #[test]
    fn a_key_that_others_may_read_or_write_is_reported() {
        let authority = Authority::new();
        let mut files = authority.issue("gw", &[], &["localhost"]);
        files.key_access = KeyAccess::Anyone;
        for (mode, open) in [(0o640, false), (0o604, true), (0o602, true)] {
            fs::set_permissions(&files.key, fs::Permissions::from_mode(mode)).unwrap();
            let tls = files.clone().into();
            let used = UsedCertificate { setting: "", key: "", tls: &tls, purposes: &[] };
            let result = certificate(&used, Duration::ZERO).unwrap();
            assert_eq!(result.open_key.is_some(), open, "{mode:o}");
        }
    }
}
