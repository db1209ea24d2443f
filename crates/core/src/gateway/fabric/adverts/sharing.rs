//! The adverts and orders that a link carries. A link with a spoke leaves out those of other spokes.

use crate::{AdvertDraft, AdvertKind, Config, RegionId, Spokes, gateway::fabric::peer::Peer};

/// The patterns for spokes that this gateway knows.
#[derive(Debug)]
pub(crate) struct Sharing {
    ours: RegionId,
    /// Our own spokes, if this gateway is a hub.
    configured: Spokes,
    /// The different spokes that our seeds name, if each names our region; otherwise empty.
    accepted: Vec<Spokes>,
}

impl Sharing {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            ours: config.region.clone(),
            configured: config.spokes.clone(),
            accepted: Vec::new(),
        }
    }

    pub(super) fn reconfigure(&mut self, config: &Config) {
        self.configured.clone_from(&config.spokes);
    }

    /// Takes the spokes on which our seeds agree. Returns true if they have changed.
    pub(crate) fn accept(&mut self, accepted: Vec<Spokes>) -> bool {
        let has_changed = accepted != self.accepted;
        self.accepted = accepted;
        has_changed
    }

    /// Returns true if our seeds agree that our region is a spoke.
    pub(crate) fn is_spoke(&self) -> bool {
        !self.accepted.is_empty()
    }

    /// Returns the patterns for spokes that apply here.
    pub(crate) fn spokes(&self) -> &Spokes {
        self.accepted.first().unwrap_or(&self.configured)
    }

    /// Returns true if this is another spoke, which this gateway is not meant to know.
    pub(crate) fn is_other_spoke(&self, region: &RegionId) -> bool {
        Spokes::all_separate(&self.accepted, &self.ours, region)
    }

    /// Returns true if this gateway is a hub for a peer: our configuration names the peer, or the
    /// peer reports that it is a spoke.
    pub(crate) fn is_our_spoke(&self, peer: &Peer) -> bool {
        let region = peer.region();
        let is_reported = || peer.spokes().is_some_and(|spokes| spokes.contains(region));
        self.configured.contains(region)
            || (*region != self.ours && !self.is_spoke() && is_reported())
    }

    /// Returns true if a peer has sent its digest, and neither end has named the peer as a spoke.
    pub(crate) fn is_link_without_spoke(&self, peer: &Peer) -> bool {
        let region = peer.region();
        !self.configured.contains(region) && peer.spokes().is_some_and(|it| !it.contains(region))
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
        hides(self.spokes()) || peer.spokes().is_some_and(hides)
    }

    /// Returns a test for the regions whose adverts may be shared with one of our spokes.
    pub(super) fn seen_by<'a>(&'a self, spoke: &'a Peer) -> impl Fn(&RegionId) -> bool {
        let region = spoke.region();
        let spokes = spoke.spokes().filter(|_| !self.configured.contains(region));
        let spokes = spokes.unwrap_or(&self.configured);
        move |other| !spokes.contains(other) || other == region || *other == self.ours
    }

    pub(crate) fn is_sibling(&self, peer: &Peer) -> bool {
        *peer.region() == self.ours
    }
}
