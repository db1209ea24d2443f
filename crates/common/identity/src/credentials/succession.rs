//! The rule by which a renewed certificate replaces the one in use.

use std::sync::Arc;

use rustls::pki_types::UnixTime;

use super::Credentials;
use crate::error::IdentityError;
use crate::trust::Purpose;

impl Credentials {
    /// Checks that `next` works for each of the purposes for which this certificate still works.
    /// `defect` returns the reason why a certificate does not, as [`defect`](Self::defect) does.
    ///
    /// Both are judged by the CAs and CRLs of `next`. So a change of only these files always passes,
    /// and any certificate may replace one that has expired or is revoked.
    pub fn check_successor(
        &self,
        next: &Self,
        purposes: &[Purpose],
        defect: impl Fn(&Self, Purpose) -> Option<IdentityError>,
    ) -> Result<(), IdentityError> {
        let current = self.with_trust_of(next);
        let mut working = purposes.iter().filter(|purpose| defect(&current, **purpose).is_none());
        working.find_map(|purpose| defect(next, *purpose)).map_or(Ok(()), Err)
    }

    /// Returns the reason why peers reject this certificate, whichever CAs they trust.
    #[must_use]
    pub fn defect(&self, now: UnixTime, purpose: Purpose) -> Option<IdentityError> {
        let error = self.verify(now, purpose).err()?;
        // During a change of CAs, only the peers may know the issuer.
        (!matches!(error, IdentityError::Untrusted { .. })).then_some(error)
    }

    /// Returns the reason if gateways do not support the certificate's form or signature, such as
    /// SHA-1. Brokers may support it.
    #[must_use]
    pub fn unsupported(&self, now: UnixTime) -> Option<IdentityError> {
        let (leaf, intermediates) = self.chain().split_first()?;
        self.trust.unsupported(leaf, intermediates, now)
    }

    /// Returns the same certificate and key with the CAs and CRLs of `other`.
    #[must_use]
    pub fn with_trust_of(&self, other: &Self) -> Self {
        Self { trust: Arc::clone(&other.trust), ..self.clone() }
    }
}
