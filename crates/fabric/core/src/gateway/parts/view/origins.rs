//! The proof of where a frame or a control message comes from, and when this gateway has to sign.

use super::FabricView;
use crate::{
    Body, Control, EndToEnd, Frame, GatewayId, LinkId, OriginKey, RegionId, Relayed,
    delivery::queued::Queued, gateway::fabric::relay::Addressing,
};

impl<'a> FabricView<'a> {
    /// Returns true if the origin of a frame from this peer is verified.
    pub(crate) fn is_origin_verified(self, carrier: &GatewayId, frame: &Frame) -> bool {
        let (creator, ours) = (&frame.end.creator, &self.me.region);
        let by = self.peers.get(carrier).map(|peer| peer.region());
        // A sibling has made this check before us.
        let by_link = by.is_some_and(|by| [&creator.region, ours].contains(&by));
        // A region may send a frame on to itself through others. Then its own signature is enough,
        // even if another region created the frame.
        let by_key = |key| {
            let mut signers = self.adverts.database().regions_of_key(key, self.now.mono);
            signers.any(|signer| [&creator.region, ours, &frame.end.to].contains(&signer))
        };
        by_link || frame.origin.is_some_and(by_key)
    }

    /// Returns true if the named creator is known to have made the frame. If the destination region
    /// signed the frame, only that region has verified its origin.
    pub(crate) fn is_creator_verified(self, frame: &Frame) -> bool {
        let Some(key) = frame.origin else { return true };
        let mut signers = self.adverts.database().regions_of_key(key, self.now.mono);
        frame.end.to == self.me.region || signers.all(|signer| *signer != frame.end.to)
    }

    /// Returns true if our region has created a frame. Another region may only claim that, to use
    /// ours for traffic between its own gateways.
    pub(crate) fn is_created_here(self, carrier: &GatewayId, frame: &Frame) -> bool {
        let ours = &self.me.region;
        let by_sibling = || self.peers.get(carrier).is_some_and(|peer| peer.region() == ours);
        let by_key = |key| {
            let mut signers = self.adverts.database().regions_of_key(key, self.now.mono);
            signers.any(|signer| signer == ours)
        };
        frame.end.creator.region == *ours && (by_sibling() || frame.origin.is_some_and(by_key))
    }

    /// Returns the region that made a signed message, or `None` if the signature does not prove it.
    pub(crate) fn proven_origin(
        self,
        message: &Control,
        key: Option<OriginKey>,
    ) -> Option<RegionId> {
        let Addressing { maker, said_by, .. } = message.addressing()?;
        let named = match maker {
            Some(maker) => Some(self.region_of(maker)?),
            None => said_by,
        };
        // A sibling vouches for the senders that it has checked.
        let vouches = |signer: &&RegionId| {
            **signer == self.me.region || named.is_none_or(|named| named == *signer)
        };
        let signer = self.adverts.database().regions_of_key(key?, self.now.mono).find(vouches)?;
        Some(named.unwrap_or(signer).clone())
    }

    /// Returns a message of our region for this link. It is signed if a third region relays it.
    pub(crate) fn signed_for(self, link: LinkId, mut message: Control) -> Control {
        let (Some(peer), Some(Addressing { to, .. })) = (self.peers.at(link), message.addressing())
        else {
            return message;
        };
        let carrier = peer.hello();
        let third = carrier.gateway != *to
            && carrier.region != self.me.region
            && self.region_of(to) != Some(&carrier.region);
        if !third {
            return message;
        }
        let (to, limit) = (to.clone(), self.config.limits.hops);
        message.name_reporter(&self.me.region);
        let message = Some(Box::new(message));
        let origin = Some(self.config.origin_key);
        Control::Relayed(Relayed { to, limit, message, origin, sealed: None })
    }

    /// Returns the frame with the hop header for the next gateway.
    pub(crate) fn with_hop(self, queued: Queued, to: &GatewayId) -> Frame {
        let mut frame = queued.frame;
        // This gateway also signs frames that it sends to a sibling through another region: it has
        // seen the proof of their origin, which the sibling cannot see.
        let ours = [&frame.end.creator.region, &frame.end.to].contains(&&self.me.region);
        if ours && frame.origin.is_none() && self.passes_on(to, &frame.end) {
            frame.origin = Some(self.config.origin_key);
        }
        frame.hop.age += self.now.mono.saturating_sub(queued.since);
        // Only a request does harm if it is late.
        if matches!(frame.end.body, Body::Request(_)) {
            frame.hop.sent = self.peers.get(to).and_then(|peer| peer.read_clock(self.now.mono));
        }
        frame.hop.leave(&self.me.gateway);
        frame
    }

    /// Returns true if a gateway of another region will send this frame to a further gateway, which
    /// then needs a signature.
    fn passes_on(self, gateway: &GatewayId, end: &EndToEnd) -> bool {
        let peer = self.peers.get(gateway);
        if peer.is_none_or(|peer| *peer.region() == self.me.region) {
            return false;
        }
        let other = |prefer: &GatewayId| {
            prefer != gateway && self.adverts.database().is_usable(prefer, end)
        };
        !self.adverts.database().is_usable(gateway, end) || end.prefer.as_ref().is_some_and(other)
    }
}
