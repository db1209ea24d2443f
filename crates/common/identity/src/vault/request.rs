//! Generation of keys, and of certificate requests for them.

use rcgen::{
    CertificateParams, DistinguishedName, DnType, KeyPair, PKCS_ECDSA_P256_SHA256, SanType,
};

use super::config::{KeyType, Subject};
use super::error::VaultError;
use crate::rsa_key;

/// A key, and a certificate request that it signed.
pub(super) struct Request {
    /// The key, as PKCS#8 in PEM.
    pub(super) key: String,
    /// The request, as PKCS#10 in PEM.
    pub(super) request: String,
}

impl Request {
    /// Generates a key and a request. For RSA, this takes about a tenth of a second of processor
    /// time.
    pub(super) fn make(subject: &Subject, kind: KeyType) -> Result<Self, VaultError> {
        let key = key(kind)?;
        let request = params(subject)
            .and_then(|params| params.serialize_request(&key))
            .and_then(|request| request.pem())
            .map_err(failed)?;
        Ok(Self { key: key.serialize_pem(), request })
    }
}

fn key(kind: KeyType) -> Result<KeyPair, VaultError> {
    match kind {
        KeyType::EcdsaP256 => KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(failed),
        KeyType::Rsa2048 => rsa_key::generate().map_err(failed),
    }
}

fn params(subject: &Subject) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    if let Some(name) = &subject.common_name {
        params.distinguished_name.push(DnType::CommonName, name.as_str());
    }
    for uri in &subject.uris {
        params.subject_alt_names.push(SanType::URI(uri.as_str().try_into()?));
    }
    for name in &subject.dns_names {
        params.subject_alt_names.push(SanType::DnsName(name.as_str().try_into()?));
    }
    Ok(params)
}

fn failed(error: impl ToString) -> VaultError {
    VaultError::Key { detail: error.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ecdsa_key_is_on_the_configured_curve() {
        assert_eq!(key(KeyType::EcdsaP256).unwrap().algorithm(), &PKCS_ECDSA_P256_SHA256);
    }
}
