//! The content of certificates, for display.

use std::path::Path;

use antiphon_text::{FileKind, read_bytes};
use rustls::pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;

use crate::certificate::{Leaf, parse_x509};
use crate::credentials::CredentialsError;
use crate::error::IdentityError;
use crate::pem;

/// A certificate and its content, which is not verified.
#[derive(Clone, Debug)]
pub struct Inspected {
    /// The certificate, as DER.
    pub certificate: CertificateDer<'static>,
    /// Its names, validity and fingerprint.
    pub leaf: Leaf,
    /// Its subject, in a form close to RFC 4514.
    pub subject: String,
    /// The subject of its issuer.
    pub issuer: String,
    /// Its serial number, as pairs of hex digits with colons in between.
    pub serial: String,
    /// True if it may sign other certificates.
    pub is_ca: bool,
    /// True if it permits client authentication.
    pub client: bool,
    /// True if it permits server authentication.
    pub server: bool,
}

impl Inspected {
    /// Reads all certificates of a PEM file, in order.
    pub fn from_file(path: &Path) -> Result<Vec<Self>, CredentialsError> {
        let text = read_bytes(path, FileKind::Certificates).map_err(|source| {
            CredentialsError::Read { what: "certificate", path: path.to_owned(), source }
        })?;
        Self::from_pem(&text, path)
    }

    /// Parses all certificates of a PEM text. `path` is only used in error messages.
    pub fn from_pem(text: &[u8], path: &Path) -> Result<Vec<Self>, CredentialsError> {
        let (what, file) = ("certificate", || path.to_owned());
        let found = pem::certificates(text).map_err(|error| CredentialsError::Pem {
            what,
            path: file(),
            detail: error.to_string(),
        })?;
        let all = found.into_iter().map(Self::of).collect::<Result<_, _>>();
        all.map_err(|source| CredentialsError::Certificate { path: file(), source })
    }

    fn of(certificate: CertificateDer<'static>) -> Result<Self, IdentityError> {
        let leaf = Leaf::parse(&certificate)?;
        let x509 = parse_x509(&certificate)?;
        let (client, server) = usages(&x509);
        let (subject, issuer) = (x509.subject().to_string(), x509.issuer().to_string());
        let (serial, is_ca) = (x509.raw_serial_as_string(), x509.is_ca());
        Ok(Self { leaf, subject, issuer, serial, is_ca, client, server, certificate })
    }
}

/// Returns true for each of client and server authentication if the certificate permits it. Without
/// a list of usages, it permits both.
fn usages(x509: &X509Certificate<'_>) -> (bool, bool) {
    match x509.extended_key_usage() {
        Ok(Some(usage)) => {
            let usage = usage.value;
            (usage.any || usage.client_auth, usage.any || usage.server_auth)
        }
        Ok(None) | Err(_) => (true, true),
    }
}
