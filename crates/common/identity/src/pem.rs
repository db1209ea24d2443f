//! Decoding and encoding of certificates and keys in PEM.
//!
//! Text before, between and after the sections is ignored, as in Go and OpenSSL, because
//! certificate files often contain a readable dump of themselves.

use antiphon_text::Text;
use data_encoding::BASE64;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};

/// The most certificates that are read from one text.
pub(crate) const CERTIFICATES_MAX: usize = 256;
/// The label of a section with a list of revoked certificates.
pub(crate) const CRL: &str = "X509 CRL";

/// The reason why a PEM text cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PemError {
    /// The text contains no section of the requested kind.
    #[error("contains no {0}")]
    Nothing(&'static str),
    /// A section is damaged.
    #[error("damaged PEM: {0}")]
    Damaged(String),
    /// The text contains too many certificates.
    #[error("more than {CERTIFICATES_MAX} certificates")]
    TooMany,
}

/// Returns all certificates of a text, in order. There is at least one.
pub(crate) fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, PemError> {
    let mut found = Vec::new();
    for certificate in CertificateDer::pem_slice_iter(&decoded(text)?) {
        if found.len() == CERTIFICATES_MAX {
            return Err(PemError::TooMany);
        }
        found.push(certificate.map_err(|error| pem_error(&error, "certificate"))?);
    }
    if found.is_empty() { Err(PemError::Nothing("certificate")) } else { Ok(found) }
}

/// Returns the first private key of a text. It must be PKCS#1, PKCS#8 or SEC1, and not encrypted.
pub(crate) fn private_key(text: &[u8]) -> Result<PrivateKeyDer<'static>, PemError> {
    PrivateKeyDer::from_pem_slice(&decoded(text)?)
        .map_err(|error| pem_error(&error, "unencrypted private key"))
}

/// Returns true if a text contains a private key of any kind, even an encrypted or damaged one.
#[must_use]
pub fn contains_private_key(text: &[u8]) -> bool {
    // A key stays a secret in UTF-16 without a byte-order mark, although it cannot be used.
    Text::decode(text).content.replace('\0', "").contains("PRIVATE KEY-----")
}

/// Returns the certificates of a text as PEM, without anything else. `None` if it has none, or a
/// damaged one.
#[must_use]
pub fn only_certificates(text: &[u8]) -> Option<String> {
    certificates(text).ok().map(|chain| encode_certificates(&chain))
}

/// Returns the CRLs of a text as PEM, without anything else. `None` if a section is damaged.
#[must_use]
pub fn only_crls(text: &[u8]) -> Option<String> {
    let text = decoded(text).ok()?;
    let lists = CertificateRevocationListDer::pem_slice_iter(&text);
    lists.map(|list| Some(encode(CRL, &list.ok()?))).collect()
}

/// Returns the text in UTF-8 without a byte-order mark. Editors and shells of Windows write UTF-16
/// and such marks, and the parser would skip the first section after a mark.
pub(crate) fn decoded(text: &[u8]) -> Result<Vec<u8>, PemError> {
    let text = Text::parse(text).map_err(|error| PemError::Damaged(error.to_string()))?;
    Ok(text.content.into_bytes())
}

/// Encodes certificates as PEM text (RFC 7468), without any other text that their file may contain.
pub(crate) fn encode_certificates(chain: &[CertificateDer<'_>]) -> String {
    chain.iter().map(|certificate| encode("CERTIFICATE", certificate)).collect()
}

/// Encodes one section.
pub(crate) fn encode(label: &str, der: &[u8]) -> String {
    /// The bytes that make a line of 64 characters.
    const LINE_BYTES: usize = 48;
    let lines: String = der.chunks(LINE_BYTES).map(|line| BASE64.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the library may add errors; none may repeat the text"
)]
/// Describes the error without repeating the text, which may be a secret.
fn pem_error(error: &pem::Error, wanted: &'static str) -> PemError {
    match error {
        pem::Error::NoItemsFound => PemError::Nothing(wanted),
        pem::Error::MissingSectionEnd { .. } => {
            PemError::Damaged("a section has no end".to_owned())
        }
        pem::Error::IllegalSectionStart { .. } => {
            PemError::Damaged("a section begins with a bad line".to_owned())
        }
        pem::Error::Base64Decode(_) => PemError::Damaged("a section is not base64".to_owned()),
        _ => PemError::Damaged("a section cannot be read".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_from_windows_lose_no_certificate() {
        let chain = [1, 2].map(|byte| CertificateDer::from(vec![byte; 3]));
        let text = encode_certificates(&chain).replace('\n', "\r\n");
        let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes);
        for bytes in [
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            b"\xff\xfe".iter().copied().chain(utf16).collect(),
        ] {
            assert_eq!(certificates(&bytes).unwrap(), chain);
        }
    }

    #[test]
    fn utf16_without_a_mark_is_refused_and_its_key_is_found() {
        let text = encode("PRIVATE KEY", b"key") + &encode(CRL, b"list");
        let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert!(private_key(&bytes).unwrap_err().to_string().contains("NUL characters"));
        assert_eq!(only_crls(&bytes), None);
        assert!(contains_private_key(&bytes));
    }
}
