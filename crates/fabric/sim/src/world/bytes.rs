//! The bytes that each host sends and receives on its links.
//!
//! Nothing is encoded or signed in the simulation, so the sizes are estimates of the TCP payload.
//! They leave out what the setup of a link costs, including certificates.

use antiphon_core::{Advert, AdvertContent, Control, Event, GatewayId, LinkFact};

use super::{Slot, World};
use crate::link::LinkMessage;

/// The size of a ping or another short message, with the framing of gRPC, HTTP/2 and TLS.
const MESSAGE_BYTES: usize = 47;
/// The size of an advert without its lists, with a signature of RSA-2048.
const ADVERT_BYTES: usize = 450;
/// The size of an entry in a list, without the name of its gateway.
const ENTRY_BYTES: usize = 20;

impl World {
    /// Returns the bytes that a host has sent and received on its links so far.
    #[must_use]
    pub fn link_bytes(&self, slot: Slot) -> u64 {
        self.process(slot).link_bytes
    }

    /// Counts a message at both ends of its link.
    pub(super) fn count_bytes(&mut self, ends: [Slot; 2], what: &LinkMessage) {
        let content = if let LinkMessage::Event(event) = what { content_bytes(event) } else { 0 };
        for slot in ends {
            self.process_mut(slot).link_bytes += MESSAGE_BYTES as u64 + content;
        }
    }
}

fn content_bytes(event: &Event) -> u64 {
    if let Event::Link(LinkFact::Frame { arrived, .. }) = event {
        return arrived.weight;
    }
    let Event::Link(LinkFact::FromPeer { message, .. }) = event else { return 0 };
    if let Control::Adverts { adverts, .. } = message {
        adverts.iter().map(advert_bytes).sum::<usize>() as u64
    } else if let Control::Digest(entries) = message {
        list_bytes(entries.iter().map(|(key, _)| &key.gateway)) as u64
    } else {
        0
    }
}

fn advert_bytes(advert: &Advert) -> usize {
    let lists = match &advert.draft.content {
        AdvertContent::Topology(topology) => list_bytes(topology.adjacencies.keys()),
        AdvertContent::SpokeLinks(it) => {
            list_bytes(it.links.keys()) + 48 * it.absent.len() + 12 * it.quiet.len()
        }
        AdvertContent::Offer(_)
        | AdvertContent::Hints(_)
        | AdvertContent::HintsPart(_)
        | AdvertContent::Orders(_) => 0,
    };
    ADVERT_BYTES + lists
}

fn list_bytes<'a>(gateways: impl Iterator<Item = &'a GatewayId>) -> usize {
    gateways.map(|gateway| ENTRY_BYTES + gateway.as_str().len()).sum()
}
