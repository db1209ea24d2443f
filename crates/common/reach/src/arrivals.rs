//! The replies to one ping that came through gateways, in a form that compares with their counts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use antiphon_wire::reach::{SenderHash, Senders, Share};

use crate::Origin;

/// Limit on the regions and gateways that replies can name, because the names are not verified.
const ORIGINS_MAX: usize = 16_384;

/// The replies, by their origin. The driver limits their number.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    streams: BTreeMap<Origin, Stream>,
}

/// The replies that one gateway has taken.
#[derive(Debug, Default)]
struct Stream {
    seen: BTreeSet<SenderHash>,
    /// The summary after each new sender.
    summaries: Vec<Senders>,
    last: Duration,
}

/// The difference between a region's replies and its count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Mismatch {
    /// The replies that have arrived, up to the counted number. If it is that number, some are of nodes
    /// that answered after the count.
    pub(crate) arrived: u64,
    pub(crate) counted: u64,
}

impl Mismatch {
    pub(crate) fn text(self) -> String {
        let Self { arrived, counted } = self;
        if arrived < counted {
            format!("only {arrived} of its {counted} answers arrived")
        } else {
            format!("some of its first {counted} answers did not arrive")
        }
    }
}

impl Arrivals {
    pub(crate) fn add(&mut self, origin: &Origin, sender: SenderHash, at: Duration) {
        if self.streams.len() < ORIGINS_MAX && !self.streams.contains_key(origin) {
            self.streams.insert(origin.clone(), Stream::default());
        }
        let Some(stream) = self.streams.get_mut(origin) else { return };
        stream.last = at;
        if stream.seen.insert(sender) {
            let before = stream.summaries.last().copied().unwrap_or_default();
            stream.summaries.push(before.with(sender));
        }
    }

    /// Returns the time of the latest reply from any of these regions.
    pub(crate) fn latest(&self, regions: &BTreeSet<String>) -> Option<Duration> {
        let streams = self.streams.iter().filter(|(origin, _)| regions.contains(&origin.region));
        streams.map(|(_, stream)| stream.last).max()
    }

    /// Returns `None` if all replies that a region's gateways have counted have arrived.
    pub(crate) fn mismatch(&self, region: &str, shares: &[Share]) -> Option<Mismatch> {
        let mut arrived = 0;
        let mut counted: u64 = 0;
        let mut is_different = false;
        for share in shares {
            let origin = Origin { region: region.to_owned(), gateway: share.gateway.clone() };
            let summaries = self.streams.get(&origin).map_or(&[][..], |stream| &stream.summaries);
            let expected = share.senders.nodes.saturating_sub(share.refused);
            arrived += expected.min(summaries.len() as u64);
            counted = counted.saturating_add(expected);
            // A gateway's replies keep their order, so the counted ones are the first to arrive. Its
            // checksum includes refused replies, and is then of no use.
            let first = summaries.binary_search_by_key(&expected, |summary| summary.nodes);
            is_different |= share.refused == 0
                && first.is_ok_and(|index| summaries.get(index) != Some(&share.senders));
        }
        (arrived < counted || is_different).then_some(Mismatch { arrived, counted })
    }
}
