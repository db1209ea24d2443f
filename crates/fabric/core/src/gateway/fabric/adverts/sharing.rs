//! The adverts and orders that a link carries. A link with a spoke leaves out those of other spokes.

use crate::{
    AdvertDraft, AdvertKind, Config, RegionId, Spokes, gateway::fabric::peer::Peer,
    model::sites::Sites,
};

/// The rules for what links carry, which follow from the sites.
#[derive(Debug)]
pub(crate) struct Sharing {
    ours: RegionId,
    pub(super) sites: Sites,
}

impl Sharing {
    pub(super) fn new(config: &Config) -> Self {
        Self { ours: config.region.clone(), sites: Sites::new(config) }
    }

    /// Returns true if this gateway is a hub for a peer: our configuration names the peer, or the
    /// peer reports that it is a spoke.
    pub(crate) fn is_our_spoke(&self, peer: &Peer) -> bool {
        let region = peer.region();
        let is_reported = || peer.spokes().is_some_and(|spokes| spokes.contains(region));
        self.sites.configured().contains(region)
            || (*region != self.ours && !self.sites.has_agreement() && is_reported())
    }

    /// Returns true if a peer has sent its digest, and neither end has named the peer as a spoke.
    pub(crate) fn is_link_without_spoke(&self, peer: &Peer) -> bool {
        let region = peer.region();
        !self.sites.configured().contains(region)
            && peer.spokes().is_some_and(|it| !it.contains(region))
    }

    /// Returns true if this advert is exchanged with a peer. Both ends get the same result.
    pub(crate) fn shares(&self, peer: &Peer, draft: &AdvertDraft) -> bool {
        if draft.content.kind() == AdvertKind::SpokeLinks {
            return !self.hides_from(peer, |_| true);
        }
        self.shares_region(peer, &draft.region)
    }

    /// Returns true if the adverts and orders of a region are exchanged with a peer.
    pub(crate) fn shares_region(&self, peer: &Peer, region: &RegionId) -> bool {
        [peer.region(), &self.ours].contains(&region)
            || !self.hides_from(peer, |spokes| spokes.contains(region))
    }

    /// Returns true if one end of a link is a spoke, by patterns for which `is_hidden` is true.
    fn hides_from(&self, peer: &Peer, is_hidden: impl Fn(&Spokes) -> bool) -> bool {
        let ends = [peer.region(), &self.ours];
        let hides =
            |spokes: &Spokes| is_hidden(spokes) && ends.iter().any(|end| spokes.contains(end));
        hides(self.sites.patterns()) || peer.spokes().is_some_and(hides)
    }

    /// Returns a test for the regions whose adverts may be shared with one of our spokes.
    pub(super) fn seen_by<'a>(&'a self, spoke: &'a Peer) -> impl Fn(&RegionId) -> bool {
        let region = spoke.region();
        let spokes = spoke.spokes().filter(|_| !self.sites.configured().contains(region));
        let spokes = spokes.unwrap_or(self.sites.configured());
        move |other| !spokes.contains(other) || other == region || *other == self.ours
    }

    pub(crate) fn is_sibling(&self, peer: &Peer) -> bool {
        *peer.region() == self.ours
    }
}
