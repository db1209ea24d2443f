//! The reasons why a connection did not become part of a link.

use std::time::Duration;

use antiphon_admin::{DialCause, OUTDATED};
use antiphon_core::{DialFailure, GatewayId};
use antiphon_identity::{Credentials, IdentityError, UnixTime};
use antiphon_proto::v1;

use super::{port::LinkEvent, reasons};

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
    /// This gateway rejected the peer, because it is more than one release behind.
    #[error("{VERSION}: {gateway} {OUTDATED}")]
    Outdated {
        /// The peer.
        gateway: GatewayId,
    },
    /// The peer rejected this gateway.
    #[error("rejected by the peer: {reason}")]
    Rejected {
        /// The reason that the peer gave.
        reason: String,
        /// The same for programs.
        cause: DialCause,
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
            | Self::Outdated { .. }
            | Self::Rejected { .. }) => other,
        }
    }

    /// Converts a read error. An alert about our certificate may arrive long after the handshake.
    pub(crate) fn in_stream(error: &std::io::Error) -> Self {
        if let Some(refusal) = IdentityError::in_error(error) {
            return Self::refused(refusal.kind(), refusal.to_string());
        }
        match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            Some(rustls::Error::AlertReceived(alert)) => Self::Rejected {
                reason: reasons::of_alert(*alert),
                cause: reasons::cause_of_alert(*alert),
            },
            Some(other) => Self::refused(NOT_TLS, other.to_string()),
            // The text of rustls for this is a paragraph with a URL.
            None if error.kind() == std::io::ErrorKind::UnexpectedEof => {
                Self::unreachable("closed without a goodbye")
            }
            None => Self::unreachable(error.to_string()),
        }
    }

    /// Adds the likely cause if the peer has rejected the dates of our certificate.
    pub(crate) fn with_own_dates(self, own: &Credentials) -> Self {
        if matches!(&self, Self::Rejected { reason, .. } if reason == reasons::DATES_REJECTED) {
            return Self::Rejected {
                reason: reasons::of_dates(own, UnixTime::now()),
                cause: self.cause(),
            };
        }
        self
    }

    /// Returns true if a client's handshake failed with this error before it presented a
    /// certificate. Gateways always present one, unless they reject ours.
    pub(crate) fn is_anonymous(&self) -> bool {
        match self {
            Self::Refused { kind, .. } => {
                [NOT_TLS, IdentityError::NoCertificate.kind()].contains(kind)
            }
            Self::Unreachable { .. } | Self::Hung { .. } => true,
            Self::Ourselves | Self::Abandoned | Self::Outdated { .. } | Self::Rejected { .. } => {
                false
            }
        }
    }

    /// Converts a refusal that the peer sent.
    pub(crate) fn from_peer(refusal: &v1::Refusal) -> Self {
        if refusal.kind == OURSELVES {
            return Self::Ourselves;
        }
        let plain = |c: char| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c };
        let shown = |text: &str| text.chars().take(256).map(plain).collect::<String>();
        Self::Rejected {
            reason: format!("{}: {}", shown(&refusal.kind), shown(&refusal.detail)),
            cause: disagreement(&refusal.kind),
        }
    }

    /// Converts the error to the refusal that the peer receives.
    pub(crate) fn to_peer(&self) -> v1::Refusal {
        let (kind, detail) = match self {
            Self::Ourselves => (OURSELVES, String::new()),
            Self::Refused { kind, detail } => (*kind, detail.clone()),
            Self::Outdated { gateway } => (VERSION, format!("{gateway} {OUTDATED}")),
            Self::Unreachable { reason } | Self::Rejected { reason, .. } => {
                ("setup", reason.clone())
            }
            Self::Hung { .. } | Self::Abandoned => ("setup", self.to_string()),
        };
        v1::Refusal { kind: kind.to_owned(), detail }
    }

    /// Returns the cause, by which commands choose their advice.
    pub(crate) fn cause(&self) -> DialCause {
        match self {
            Self::Refused { kind: "untrusted" | "foreign-ca", .. } => DialCause::OtherCa,
            Self::Refused { kind: "unknown-region", .. } => DialCause::OtherName,
            Self::Refused { kind: NOT_TLS, .. } => DialCause::NotAGateway,
            Self::Refused { kind, .. } => disagreement(kind),
            Self::Rejected { cause, .. } => *cause,
            Self::Unreachable { .. } => DialCause::Unreachable,
            Self::Ourselves | Self::Hung { .. } | Self::Abandoned | Self::Outdated { .. } => {
                DialCause::Other
            }
        }
    }

    /// Converts the error to the result of a dial.
    pub(crate) fn dial_failure(&self) -> DialFailure {
        match self {
            Self::Ourselves => DialFailure::Ourselves,
            Self::Abandoned => DialFailure::Abandoned,
            Self::Unreachable { .. } | Self::Hung { .. } => {
                DialFailure::Unreachable { reason: self.to_string() }
            }
            Self::Refused { .. } | Self::Outdated { .. } | Self::Rejected { .. } => {
                DialFailure::Refused { reason: self.to_string() }
            }
        }
    }

    /// Returns an event if this gateway rejected the peer; `address` is the peer's.
    pub(crate) fn refusal_event(
        &self,
        address: &str,
        region: Option<antiphon_core::RegionId>,
    ) -> Option<LinkEvent> {
        match self {
            Self::Refused { kind, detail } => Some(LinkEvent::Refused {
                kind: (*kind).to_owned(),
                detail: format!("{address}: {detail}"),
                region,
            }),
            Self::Outdated { gateway } => Some(LinkEvent::Outdated { gateway: gateway.clone() }),
            Self::Ourselves
            | Self::Unreachable { .. }
            | Self::Hung { .. }
            | Self::Abandoned
            | Self::Rejected { .. } => None,
        }
    }
}

/// Returns the cause for a kind of refusal that means the same at both ends.
fn disagreement(kind: &str) -> DialCause {
    match kind {
        "region-mismatch" => DialCause::RegionNames,
        "wrong-fabric" => DialCause::FabricNames,
        _ => DialCause::Other,
    }
}

/// The kind of refusal for a peer whose release does not work with ours.
const VERSION: &str = "version";
/// The kind of refusal for a peer that does not speak TLS 1.3 with HTTP/2.
const NOT_TLS: &str = "tls";
/// The kind of refusal that a gateway sends if it has dialled itself.
const OURSELVES: &str = "ourselves";
