//! The certificates of a gateway, and their renewal.

use std::time::Duration;

use antiphon_identity::Lifetime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::AuthorityFacts;

/// The gateway's certificate for links.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CertificateFacts {
    /// When it expires, since 1970-01-01 UTC.
    pub not_after: Duration,
    /// The same as a date, RFC 3339.
    pub not_after_date: String,
    /// SHA-256 of its DER, hexadecimal.
    pub fingerprint: String,
    /// The subject of the CA that issued it; empty: not known.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub issuer: String,
    /// Length of its lifetime; `None`: not known.
    #[serde(default)]
    pub life: Option<Duration>,
}

impl CertificateFacts {
    /// Returns its lifetime.
    pub fn lifetime(&self) -> Lifetime {
        Lifetime { end: self.not_after, length: self.life }
    }
}

/// The purpose of a certificate of this gateway.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Use {
    /// Links.
    Link,
    /// The broker connection.
    Broker,
    /// The broker's monitoring ports.
    Monitor,
    /// The admin port, if it is on TCP.
    Admin,
    /// Signing for callers of other regions that our nodes do not know.
    Vouch,
}

impl Use {
    /// Returns the label: `link`, `broker`, `monitor`, `admin` or `vouch`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Link => "link",
            Self::Broker => "broker",
            Self::Monitor => "monitor",
            Self::Admin => "admin",
            Self::Vouch => "vouch",
        }
    }
}

/// A certificate of this gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnCertificate {
    /// Its purpose.
    pub of: Use,
    /// Its file.
    pub file: String,
    /// The last second of its validity, since 1970-01-01 UTC.
    pub not_after: Duration,
    /// The same time as text, in the format of RFC 3339.
    pub not_after_date: String,
    /// SHA-256 of its DER, hexadecimal.
    pub fingerprint: String,
    /// The length of its whole period of validity.
    pub life: Duration,
    /// The number of times that renewed files were taken into use since the start.
    pub renewals: u64,
    /// The reason why the current content of the files is not used, with the name of the file;
    /// `None` if it is used.
    pub refused: Option<String>,
    /// The reason why the CAs beside it reject it, although they accepted the certificate before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unverified: Option<String>,
    /// The CAs above it that the gateway's files contain, beginning with its issuer. Empty if they
    /// contain none, and in archives of 0.1.0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub issuers: Vec<AuthorityFacts>,
    /// The CAs in the `ca` file beside it. Only for the admin port and vouching: the others are in
    /// [`TrustFacts`](super::TrustFacts).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub trusted: Vec<AuthorityFacts>,
}

impl OwnCertificate {
    /// Returns the period of validity.
    pub fn lifetime(&self) -> Lifetime {
        Lifetime { end: self.not_after, length: Some(self.life) }
    }
}

/// The state of certificates from Vault. Times are since 1970-01-01 UTC.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EnrolmentFacts {
    /// The signer: `pki/sign/gateway at https://vault.example.net:8200`.
    pub by: String,
    /// Number of certificates that were issued since the start.
    pub renewals: u64,
    /// When the last one was issued.
    pub last: Option<Duration>,
    /// When the next one will be requested.
    pub next: Option<Duration>,
    /// Number of failed attempts since the last success.
    pub failures: u32,
    /// The problem of the latest attempt; `None`: there is none.
    pub trouble: Option<EnrolmentTrouble>,
}

/// The reason why there is no new certificate. The old one stays in use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EnrolmentTrouble {
    /// The reason as a stable word: `sealed`, `unreachable`, `denied`, `wrong-role`,
    /// `login-refused` and others.
    pub kind: String,
    /// The problem and what to do, for people.
    pub text: String,
    /// When the problem began.
    pub since: Duration,
}
