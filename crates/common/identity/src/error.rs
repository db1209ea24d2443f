//! The reasons why a peer's certificate is rejected.

use std::error::Error;
use std::sync::Arc;

use rustls::pki_types::{ServerName, UnixTime};
use rustls::{CertificateError, OtherError};

use crate::date::Date;

/// The expected name in the error of rustls that carries an [`IdentityError::UnknownRegion`].
const ANY_REGION: &str = "region.invalid";
/// The expected name in the error of rustls that carries an [`IdentityError::UnnamedHost`].
const NAMED_HOST: &str = "host.invalid";

/// The reason why a certificate does not prove that its holder is a member of the fabric.
///
/// [`kind`](Self::kind) is stable and meant for metric labels. The message is meant for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IdentityError {
    /// The peer presented no certificate.
    #[error("no certificate presented")]
    NoCertificate,
    /// The certificate cannot be parsed.
    #[error("certificate cannot be read: {detail}")]
    Malformed {
        /// The message of the parser.
        detail: String,
    },
    /// The certificate has expired. After a TLS handshake, it may also be one of its issuers.
    #[error("certificate expired at {not_after}")]
    Expired {
        /// The last second in which it was valid.
        not_after: Date,
    },
    /// A CA above the certificate has expired.
    #[error("certificate depends on the CA {ca}, which expired at {not_after}")]
    CaExpired {
        /// The CA's subject.
        ca: String,
        /// The last second in which the CA was valid.
        not_after: Date,
    },
    /// The certificate, or one of its issuers, is not valid yet.
    #[error("certificate is not valid before {not_before}")]
    NotYetValid {
        /// The first second in which it is valid.
        not_before: Date,
    },
    /// No valid chain leads to a CA of the bundle.
    #[error("certificate is not signed by a CA of the trust bundle: {detail}")]
    Untrusted {
        /// The message of the path builder.
        detail: String,
    },
    /// The entry of our own region does not admit a renewed certificate.
    #[error(
        "the list of regions does not admit it ({reason}): complete its chain, or add its CA with \
         antiphon region update {region} --ca FILE"
    )]
    NotAdmitted {
        /// Our region.
        region: String,
        /// The reason with which other gateways would reject it.
        reason: Box<IdentityError>,
    },
    /// The CA has revoked the certificate, or that of an intermediate CA.
    #[error("certificate is revoked")]
    Revoked,
    /// The region is removed from the list of regions, or the configuration refuses it.
    #[error("region {region} is removed or refused")]
    Removed {
        /// The region that the certificate identifies.
        region: String,
    },
    /// The extended key usage does not include this purpose.
    #[error("certificate does not permit {wanted}")]
    WrongUsage {
        /// The purpose, for example `client authentication`.
        wanted: &'static str,
    },
    /// The certificate is not valid for the host that was dialled. Only where host names are
    /// checked.
    #[error("certificate belongs to another host: {detail}")]
    WrongHost {
        /// The names that it contains.
        detail: String,
    },
    /// The URI names of the certificate belong to other fabrics.
    #[error("certificate belongs to fabric {presented}, not to {expected}")]
    WrongFabric {
        /// The fabric in the URI.
        presented: String,
        /// Our fabric.
        expected: String,
    },
    /// A URI name with our scheme does not have the form
    /// `antiphon://<fabric>/<region>[/<gateway>]`.
    #[error(
        "certificate name {uri:?} is not antiphon://fabric/region or antiphon://fabric/region/gateway"
    )]
    MalformedUri {
        /// The name, as in the certificate.
        uri: String,
    },
    /// Two names identify different members.
    #[error("certificate names both {first} and {second}")]
    Ambiguous {
        /// One of the members.
        first: String,
        /// The other member.
        second: String,
    },
    /// No name identifies a region.
    #[error("no name in the certificate identifies a region ({presented})")]
    UnknownRegion {
        /// The names that were tried, at most eight.
        presented: String,
    },
    /// A URI names a region that admits only named hosts, and the holder is not one of them.
    #[error(
        "certificate has a URI of region {region}, but its host is not named as a gateway there \
         ({presented}): if it is one, name the host, or add {region} to [identity] uri_regions at \
         all gateways"
    )]
    UnnamedHost {
        /// The region in the URI.
        region: String,
        /// The names in the certificate, at most eight.
        presented: String,
    },
    /// The certificate names a region that its CA may not issue certificates for.
    #[error(
        "certificate names region {region}, but its CA ({ca}) may not issue certificates for it"
    )]
    ForeignCa {
        /// The region that the certificate names.
        region: String,
        /// The CA's subject.
        ca: String,
    },
    /// The certificate belongs to another region than expected.
    #[error("certificate belongs to region {presented}, expected {expected}")]
    RegionMismatch {
        /// The region in the certificate.
        presented: String,
        /// The expected region.
        expected: String,
    },
    /// The certificate belongs to another gateway than expected.
    #[error("certificate belongs to gateway {presented}, expected {expected}")]
    GatewayMismatch {
        /// The gateway in the certificate.
        presented: String,
        /// The expected gateway.
        expected: String,
    },
}

impl IdentityError {
    /// The [`kind`](Self::kind) of [`Self::Removed`].
    pub const REMOVED: &str = "removed";
    /// The kinds for a gateway that the configuration does not admit, for example because its region was
    /// removed or renamed.
    pub const UNADMITTED: [&str; 5] =
        ["unknown-region", "unnamed-host", "untrusted", "foreign-ca", "region-mismatch"];

    /// Returns a stable label: lower-case words joined by `-`.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::NoCertificate => "no-client-certificate",
            Self::Malformed { .. } => "malformed-certificate",
            Self::Expired { .. } | Self::CaExpired { .. } => "expired",
            Self::NotYetValid { .. } => "not-yet-valid",
            Self::Untrusted { .. } | Self::NotAdmitted { .. } => "untrusted",
            Self::Revoked => "revoked",
            Self::Removed { .. } => Self::REMOVED,
            Self::WrongUsage { .. } => "wrong-usage",
            Self::WrongHost { .. } => "wrong-host",
            Self::WrongFabric { .. } => "wrong-fabric",
            Self::MalformedUri { .. } => "malformed-uri",
            Self::Ambiguous { .. } => "ambiguous",
            Self::UnknownRegion { .. } => "unknown-region",
            Self::UnnamedHost { .. } => "unnamed-host",
            Self::ForeignCa { .. } => "foreign-ca",
            Self::RegionMismatch { .. } => "region-mismatch",
            Self::GatewayMismatch { .. } => "gateway-mismatch",
        }
    }

    /// Returns the reason why a peer's certificate was rejected, if that is why the handshake with
    /// this error failed.
    ///
    /// Follows the chain of sources. So `error` may be an error of rustls, of the socket around it,
    /// or of a client library around that.
    #[must_use]
    pub fn in_error(error: &(dyn Error + 'static)) -> Option<Self> {
        let mut next = Some(error);
        while let Some(error) = next {
            if let Some(found) = Self::in_one_error(error) {
                return Some(found);
            }
            next = error.source();
        }
        None
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "rustls's other errors are not about the peer's certificate"
    )]
    fn in_one_error(error: &(dyn Error + 'static)) -> Option<Self> {
        if let Some(io) = error.downcast_ref::<std::io::Error>() {
            // `source` of an I/O error skips the error that it wraps.
            return io.get_ref().and_then(|inner| Self::in_one_error(inner));
        }
        if let Some(identity) = error.downcast_ref::<Self>() {
            return Some(identity.clone());
        }
        match error.downcast_ref::<rustls::Error>()? {
            rustls::Error::NoCertificatesPresented => Some(Self::NoCertificate),
            rustls::Error::InvalidCertificate(reason) => Some(Self::from_rustls(reason)),
            _ => None,
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "rustls may add reasons; all of them mean that the certificate is not trusted"
    )]
    fn from_rustls(reason: &CertificateError) -> Self {
        match reason {
            CertificateError::ExpiredContext { not_after, .. } => {
                Self::Expired { not_after: Date(*not_after) }
            }
            CertificateError::NotValidYetContext { not_before, .. } => {
                Self::NotYetValid { not_before: Date(*not_before) }
            }
            CertificateError::Other(other) => match other.0.downcast_ref::<Self>() {
                Some(identity) => identity.clone(),
                None => Self::Untrusted { detail: other.to_string() },
            },
            CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
                Self::WrongUsage { wanted: "its use on this side of the connection" }
            }
            CertificateError::NotValidForNameContext { expected, presented }
                if expected.to_str() == ANY_REGION =>
            {
                Self::UnknownRegion { presented: presented.concat() }
            }
            CertificateError::NotValidForNameContext { expected, presented }
                if expected.to_str() == NAMED_HOST =>
            {
                Self::UnnamedHost {
                    region: presented.first().cloned().unwrap_or_default(),
                    presented: presented.last().cloned().unwrap_or_default(),
                }
            }
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                Self::WrongHost { detail: reason.to_string() }
            }
            CertificateError::Revoked => Self::Revoked,
            CertificateError::BadEncoding => Self::Malformed { detail: reason.to_string() },
            other => Self::Untrusted { detail: other.to_string() },
        }
    }

    /// Converts this error for rustls, so that the peer receives the matching TLS alert, and
    /// [`in_error`](Self::in_error) finds this error again.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "rustls has no variants for our other errors"
    )]
    pub(crate) fn into_rustls(self, now: UnixTime) -> rustls::Error {
        let reason = match self {
            Self::NoCertificate => return rustls::Error::NoCertificatesPresented,
            Self::Expired { not_after } | Self::CaExpired { not_after, .. } => {
                CertificateError::ExpiredContext { time: now, not_after: not_after.0 }
            }
            Self::NotYetValid { not_before } => {
                CertificateError::NotValidYetContext { time: now, not_before: not_before.0 }
            }
            Self::Revoked => CertificateError::Revoked,
            // The peer gets the alert `BadCertificate`, which distinguishes a missing name from a
            // missing CA.
            Self::UnknownRegion { presented } => CertificateError::NotValidForNameContext {
                expected: ServerName::try_from(ANY_REGION).expect("the constant is a DNS name"),
                presented: vec![presented],
            },
            Self::UnnamedHost { region, presented } => CertificateError::NotValidForNameContext {
                expected: ServerName::try_from(NAMED_HOST).expect("the constant is a DNS name"),
                presented: vec![region, presented],
            },
            other => CertificateError::Other(OtherError(Arc::new(other))),
        };
        rustls::Error::InvalidCertificate(reason)
    }
}
