//! Revocations from certificates and from the revocation lists of CAs.

use std::path::Path;

use antiphon_identity::{TrustBundle, TrustError, key_of};

use super::{Description, Digest, ListError, Revoked};

/// The serial numbers in one entry. Even the longest ones then fit into it.
const SERIALS_MAX: usize = 2000;

/// Returns the revocation of the key in the first certificate of a PEM text.
///
/// # Errors
/// Returns an error if the text has no certificate.
pub fn revoke_certificate(pem: &[u8]) -> Result<Revoked, ListError> {
    let key = key_of(pem).map_err(|error| ListError::Invalid(error.to_string()))?;
    Ok(Revoked { keys: [Digest(*key.as_bytes())].into(), ..Revoked::default() })
}

/// Returns the revocations for the certificates in a CRL (PEM or DER) that are not `known` yet, one
/// for each entry.
///
/// # Errors
/// Returns an error if the text has no list that one of the region's CAs has signed.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other errors are about the region's CAs")]
pub fn revoke_listed(
    crl: &[u8],
    of: &Description,
    known: &Revoked,
) -> Result<Vec<Revoked>, ListError> {
    let cas = format!("{}\n{}", of.ca, of.callers_ca.as_deref().unwrap_or_default());
    let listed = TrustBundle::from_pem(cas.as_bytes(), Path::new("ca"))
        .and_then(|bundle| bundle.serials_in(crl, Path::new("")))
        .map_err(|error| match error {
            TrustError::Revocation { detail, .. } => ListError::Invalid(detail),
            other => ListError::Invalid(other.to_string()),
        })?;
    let mut all = Vec::new();
    for (ca, serials) in listed {
        let ca = Digest(*ca.as_bytes());
        let is_known =
            |serial: &String| known.serials.get(&ca).is_some_and(|it| it.contains(serial));
        let new: Vec<String> = serials.into_iter().filter(|serial| !is_known(serial)).collect();
        all.extend(new.chunks(SERIALS_MAX).map(|part| Revoked {
            serials: [(ca, part.iter().cloned().collect())].into(),
            ..Revoked::default()
        }));
    }
    Ok(all)
}
