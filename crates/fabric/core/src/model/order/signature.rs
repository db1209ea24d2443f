//! The rule by which a gateway signs the orders of its region again.
//!
//! A signature counts only while its certificate is valid, and many orders last longer. The driver
//! examines the signatures of [`crate::Gateway::own_orders`], does the work that this module
//! chooses, and reports [`crate::Event::OrdersRenewed`].
//!
//! Cost: after a certificate is renewed, the orders cross each link again with their new
//! signatures.

use std::time::Duration;

use super::{AHEAD_MAX, OrderEntry};
use crate::model::id::GatewayId;

/// The certificate of a gateway, with its times since 1970-01-01 UTC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateSpan {
    /// The gateway that signs with it.
    pub gateway: GatewayId,
    /// The start of its validity.
    pub not_before: Duration,
    /// The end of its validity.
    pub not_after: Duration,
}

/// The result of verifying the signature of an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SignatureState {
    /// It was made with the certificate that this gateway uses.
    Current,
    /// It was made with this other certificate, which is valid or has merely expired.
    Genuine(CertificateSpan),
    /// Its certificate is revoked.
    Revoked,
    /// There is no signature, or no trusted CA has issued its certificate.
    Unproven,
}

/// The work that the signature of an order needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignatureWork {
    /// None, until trust changes.
    Keep,
    /// A new signature, from this time on, since 1970-01-01 UTC.
    SignAt(Duration),
    /// Its removal. A CA forgets a revocation when the certificate expires, and the signature would
    /// then look genuine.
    Discard,
}

impl OrderEntry {
    /// Returns what a gateway with the certificate `own` does about an order of its region.
    #[must_use]
    pub fn signature_work(&self, state: &SignatureState, own: &CertificateSpan) -> SignatureWork {
        let at_once = SignatureWork::SignAt(Duration::ZERO);
        match state {
            // A thief may have used the key, so only the gateway's own memory proves the order.
            SignatureState::Revoked | SignatureState::Unproven if self.notes.is_given_here => {
                at_once
            }
            SignatureState::Revoked => SignatureWork::Discard,
            SignatureState::Current | SignatureState::Unproven => SignatureWork::Keep,
            SignatureState::Genuine(theirs) => {
                let signed = self.renewed.unwrap_or(self.order.made);
                if theirs.gateway == own.gateway || own.not_before > signed {
                    at_once
                } else if own.not_after > theirs.not_after {
                    // The sibling should have renewed by then, so it is probably gone.
                    let lifetime = theirs.not_after.saturating_sub(theirs.not_before);
                    SignatureWork::SignAt(theirs.not_after - lifetime / 5)
                } else {
                    SignatureWork::Keep
                }
            }
        }
    }

    /// Dates the next signature, so that it replaces the present one even if clocks differ.
    pub fn date_renewal(&mut self, unix: Duration) {
        let now = unix - Duration::from_nanos(u64::from(unix.subsec_nanos() % 1000));
        let after = self.credible_renewal(unix).map(|date| date + Duration::from_micros(1));
        self.renewed = after.max(Some(now));
    }

    /// Returns the date of the signature, unless it lies far ahead. A stolen key could otherwise
    /// make a signature that no later one replaces.
    pub(crate) fn credible_renewal(&self, unix: Duration) -> Option<Duration> {
        self.renewed.filter(|date| *date <= unix.saturating_add(AHEAD_MAX))
    }
}
