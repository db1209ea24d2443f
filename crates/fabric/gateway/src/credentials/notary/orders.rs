//! Signs orders, and examines the signatures that they have.

use std::time::Duration;

use antiphon_core::{CertificateSpan, GatewayId, OrderEntry, SignatureState};
use antiphon_identity::{
    CertificateDer, IdentityError, SignError, UnixTime, Validity, earliest_expiry,
};
use antiphon_proto::{StatementBody, v1::Sealed};
use bytes::Bytes;

use super::{ChainPart, Notary};

impl Notary {
    /// Signs an order of our region in the name of this gateway.
    pub(crate) fn sign_order(
        &self,
        entry: &mut OrderEntry,
        gateway: GatewayId,
    ) -> Result<(), SignError> {
        let body = StatementBody::Order {
            gateway: gateway.clone(),
            region: entry.region.clone(),
            order: entry.order.clone(),
            renewed: entry.renewed,
        };
        entry.sealed = self.seal(body, ChainPart::Whole)?;
        entry.signer = Some(gateway);
        Ok(())
    }

    /// Returns the validity of the certificate in use.
    pub(crate) fn own_span(&self, gateway: GatewayId) -> CertificateSpan {
        let own = self.credentials();
        span(gateway, Validity { not_after: own.not_after(), ..own.leaf().validity })
    }

    /// Examines the signature of an order that this gateway already holds as one of its region. This
    /// is no test for orders from other regions, because it accepts expired certificates.
    pub(crate) fn examine_order(&self, sealed: &Bytes, now: UnixTime) -> SignatureState {
        let Ok(envelope) = Sealed::read(sealed.clone()) else { return SignatureState::Unproven };
        let chain: Vec<_> = envelope.chain.iter().map(|der| CertificateDer::from(&**der)).collect();
        let Ok(validity) = earliest_expiry(&chain) else { return SignatureState::Unproven };
        let current = self.current();
        match self.open_with(&current, sealed.clone(), now.min(validity.not_after)) {
            Ok(_) if chain == current.credentials.chain() => SignatureState::Current,
            Ok(StatementBody::Order { gateway, .. }) => {
                SignatureState::Genuine(span(gateway, validity))
            }
            Err(error) if error.kind() == IdentityError::Revoked.kind() => SignatureState::Revoked,
            Ok(_) | Err(_) => SignatureState::Unproven,
        }
    }
}

fn span(gateway: GatewayId, validity: Validity) -> CertificateSpan {
    CertificateSpan {
        gateway,
        not_before: Duration::from_secs(validity.not_before.as_secs()),
        not_after: Duration::from_secs(validity.not_after.as_secs()),
    }
}
