//! The certificates with which gateways sign orders. Nothing is signed in the simulation: a signature
//! is the name of its certificate.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::{
    CertificateSpan, Control, Event, GatewayId, LinkFact, OrderEntry, OrdersMessage,
    SignatureState, SignatureWork,
};
use bytes::Bytes;

use super::{Slot, World, processes::SIGNING};

/// The certificates that a renewal has replaced, each with its gateway and the time when it expires.
/// The others do not expire.
pub(super) type Replaced = BTreeMap<Bytes, (GatewayId, Duration)>;

impl World {
    /// Gives a host a new certificate. The old one stays valid for the time `left`.
    pub fn renew(&mut self, slot: Slot, left: Duration) {
        let gateway = self.config(slot).gateway.clone();
        self.replaced.insert(self.certificate(slot), (gateway, self.now + left));
        self.schedule(slot, Duration::ZERO, Event::CredentialsChanged { is_renewed: true });
        self.renew_signatures(slot);
    }

    pub(super) fn sign_order(&mut self, slot: Slot, mut entry: Box<OrderEntry>) {
        self.add_signature(slot, &mut entry);
        self.schedule(slot, SIGNING, Event::OrderSigned { entry });
    }

    /// Signs the orders of a gateway's region again, if their certificates were replaced.
    pub(super) fn renew_signatures(&mut self, slot: Slot) {
        let Some((gateway, now)) = self.gateway(slot) else { return };
        if self.replaced.is_empty() {
            return;
        }
        let span = |gateway: &GatewayId, not_after| CertificateSpan {
            gateway: gateway.clone(),
            not_before: Duration::ZERO,
            not_after,
        };
        let own = span(&self.config(slot).gateway, Duration::MAX);
        let mut orders = gateway.own_orders();
        orders.retain(|entry| {
            let Some((signer, _)) = self.replaced.get(&entry.sealed) else { return false };
            let work = entry.signature_work(&SignatureState::Genuine(span(signer, now.unix)), &own);
            matches!(work, SignatureWork::SignAt(due) if due <= now.unix)
        });
        for entry in &mut orders {
            entry.date_renewal(now.unix);
            self.add_signature(slot, entry);
        }
        if !orders.is_empty() {
            self.schedule(slot, SIGNING, Event::OrdersRenewed { orders });
        }
    }

    /// Removes the signer from the arriving orders whose certificates have expired.
    pub(super) fn verify_orders(&self, event: &mut Event) {
        let Event::Link(LinkFact::FromPeer { message, .. }) = event else { return };
        let Control::Orders(OrdersMessage::Entries { entries, .. }) = message else { return };
        for entry in entries {
            if self.has_expired(entry) {
                entry.signer = None;
            }
        }
    }

    /// Returns true if the certificate that has signed an order has expired.
    pub(crate) fn has_expired(&self, entry: &OrderEntry) -> bool {
        self.replaced.get(&entry.sealed).is_some_and(|(_, end)| *end <= self.now)
    }

    fn add_signature(&self, slot: Slot, entry: &mut OrderEntry) {
        entry.signer = Some(self.config(slot).gateway.clone());
        entry.sealed = self.certificate(slot);
    }

    fn certificate(&self, slot: Slot) -> Bytes {
        let gateway = &self.config(slot).gateway;
        let renewals = self.replaced.values().filter(|(owner, _)| owner == gateway).count();
        format!("{gateway} #{renewals}").into()
    }
}
