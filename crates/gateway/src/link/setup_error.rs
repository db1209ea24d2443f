//! The reasons why a connection did not become part of a link.

use std::time::Duration;

use antiphon_core::DialFailure;
use antiphon_identity::IdentityError;
use antiphon_proto::v1;
use rustls::AlertDescription;

use super::port::LinkEvent;

/// The reason why a connection did not become part of a link.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SetupError {
    /// The other end is this process itself.
    #[error("this gateway dialled itself")]
    Ourselves,
    /// No gateway answered, or the connection broke.
    #[error("{reason}")]
    Unreachable {
        /// The reason, for people.
        reason: String,
    },
    /// The connection was opened, and then nothing arrived. The peer may be stopped, or the line may
    /// drop large packets.
    #[error("connected, but then nothing arrived for {} s", silence.as_secs())]
    Hung {
        /// The time for which nothing arrived.
        silence: Duration,
    },
    /// The link is no longer needed.
    #[error("the link is no longer needed")]
    Abandoned,
    /// This gateway rejected the peer.
    #[error("{kind}: {detail}")]
    Refused {
        /// The reason as a stable word.
        kind: &'static str,
        /// Details, for people.
        detail: String,
    },
    /// The peer rejected this gateway.
    #[error("rejected by the peer: {reason}")]
    Rejected {
        /// The reason that the peer gave.
        reason: String,
    },
}

impl SetupError {
    /// Creates the error for a peer that this gateway rejects.
    pub(crate) fn refused(kind: &'static str, detail: impl Into<String>) -> Self {
        Self::Refused { kind, detail: detail.into() }
    }

    /// Creates the error for a connection that broke.
    pub(crate) fn unreachable(reason: impl Into<String>) -> Self {
        Self::Unreachable { reason: reason.into() }
    }

    /// Converts the error of a failed TLS handshake. The cause is the peer's certificate, an alert
    /// that it sent, or the network.
    pub(crate) fn in_handshake(error: &std::io::Error) -> Self {
        match Self::in_stream(error) {
            Self::Unreachable { reason } => Self::unreachable(format!("TLS handshake: {reason}")),
            other @ (Self::Ourselves
            | Self::Hung { .. }
            | Self::Abandoned
            | Self::Refused { .. }
            | Self::Rejected { .. }) => other,
        }
    }

    /// Converts a read error. An alert about our certificate may arrive long after the handshake.
    pub(crate) fn in_stream(error: &std::io::Error) -> Self {
        if let Some(refusal) = IdentityError::in_error(error) {
            return Self::refused(refusal.kind(), refusal.to_string());
        }
        match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            Some(rustls::Error::AlertReceived(alert)) => {
                let reason = match fault_of_certificate(*alert) {
                    Some(fault) => format!("{fault}: TLS alert {alert:?}"),
                    None => format!("TLS alert {alert:?}"),
                };
                Self::Rejected { reason }
            }
            Some(other) => Self::refused("tls", other.to_string()),
            // The text of rustls for this is a paragraph with a URL.
            None if error.kind() == std::io::ErrorKind::UnexpectedEof => {
                Self::unreachable("closed without a goodbye")
            }
            None => Self::unreachable(error.to_string()),
        }
    }

    /// Converts a refusal that the peer sent.
    pub(crate) fn from_peer(refusal: &v1::Refusal) -> Self {
        if refusal.kind == OURSELVES {
            return Self::Ourselves;
        }
        let plain = |c: char| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c };
        let shown = |text: &str| text.chars().take(256).map(plain).collect::<String>();
        Self::Rejected { reason: format!("{}: {}", shown(&refusal.kind), shown(&refusal.detail)) }
    }

    /// Converts the error to the refusal that the peer receives.
    pub(crate) fn to_peer(&self) -> v1::Refusal {
        let (kind, detail) = match self {
            Self::Ourselves => (OURSELVES, String::new()),
            Self::Refused { kind, detail } => (*kind, detail.clone()),
            Self::Unreachable { reason } | Self::Rejected { reason } => ("setup", reason.clone()),
            Self::Hung { .. } | Self::Abandoned => ("setup", self.to_string()),
        };
        v1::Refusal { kind: kind.to_owned(), detail }
    }

    /// Converts the error to the result of a dial.
    pub(crate) fn dial_failure(&self) -> DialFailure {
        match self {
            Self::Ourselves => DialFailure::Ourselves,
            Self::Abandoned => DialFailure::Abandoned,
            Self::Unreachable { .. } | Self::Hung { .. } => {
                DialFailure::Unreachable { reason: self.to_string() }
            }
            Self::Refused { .. } | Self::Rejected { .. } => {
                DialFailure::Refused { reason: self.to_string() }
            }
        }
    }

    /// Returns an event if this gateway rejected the peer; `address` is the peer's.
    pub(crate) fn refusal_event(&self, address: &str) -> Option<LinkEvent> {
        match self {
            Self::Refused { kind, detail } => Some(LinkEvent::Refused {
                kind: (*kind).to_owned(),
                detail: format!("{address}: {detail}"),
            }),
            Self::Ourselves
            | Self::Unreachable { .. }
            | Self::Hung { .. }
            | Self::Abandoned
            | Self::Rejected { .. } => None,
        }
    }
}

/// Returns what is wrong with our certificate, according to the peer's TLS alert.
fn fault_of_certificate(alert: AlertDescription) -> Option<&'static str> {
    if alert == AlertDescription::CertificateExpired {
        Some("our certificate has expired")
    } else if alert == AlertDescription::CertificateRevoked {
        Some("our certificate is revoked")
    } else {
        ABOUT_TRUST.contains(&alert).then_some(CERTIFICATE_REJECTED)
    }
}

/// The start of the reason if the peer does not trust our certificate. The TLS alert follows.
pub const CERTIFICATE_REJECTED: &str = "it does not accept our certificate";
/// The TLS alerts about a certificate that is valid but not trusted. Gateways send
/// `CertificateUnknown` if the CA, the fabric or the region is unknown to them.
const ABOUT_TRUST: [AlertDescription; 5] = [
    AlertDescription::AccessDenied,
    AlertDescription::BadCertificate,
    AlertDescription::CertificateUnknown,
    AlertDescription::UnknownCA,
    AlertDescription::UnsupportedCertificate,
];
/// The kind of refusal that a gateway sends if it has dialled itself.
const OURSELVES: &str = "ourselves";

#[cfg(test)]
mod tests {
    use std::io::Error;

    use super::*;

    #[test]
    fn an_expired_certificate_is_not_reported_as_one_of_an_unknown_ca() {
        let rejected = |alert| {
            let error = Error::other(rustls::Error::AlertReceived(alert));
            SetupError::in_stream(&error).to_string()
        };
        let expired = rejected(AlertDescription::CertificateExpired);
        assert!(expired.contains("our certificate has expired"), "{expired}");
        assert!(!expired.contains(CERTIFICATE_REJECTED), "{expired}");
        assert!(rejected(AlertDescription::UnknownCA).contains(CERTIFICATE_REJECTED));
    }
}
