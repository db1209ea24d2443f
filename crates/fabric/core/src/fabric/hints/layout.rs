//! The distribution of identities over adverts. Large collectives are split into shards, and small
//! ones share an advert.
//!
//! Hints are adverts, so they are signed, relayed and exchanged like all others. The parts are
//! small enough to keep messages short, and a node that comes or goes changes only one filter.

use antiphon_wire::Collective;

use super::{
    GatewayHints,
    local::{LocalCollectiveHints, LocalHints},
};
use crate::HINT_PARTS_MAX;
use crate::model::hints::{Filter, HintsPart, IdentityHash, Slice};

/// Limit on the average number of identities in a shard. Such a filter has 10 kB and is built in a
/// fraction of a millisecond.
const SHARD_LEN: usize = 8192;
/// Limit on the bytes of filters in one advert, unless a single filter is larger.
const PART_BYTES: usize = 24 << 10;
/// Approximate size of a slice without its filter, in bytes.
const SLICE_BYTES: usize = 48;

/// The slices in each part. The layout changes only if a count changes by more than the step in
/// which filters grow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Layout {
    parts: Vec<Vec<SliceKey>>,
}

/// The key of a slice.
#[derive(Clone, Debug, PartialEq, Eq)]
struct SliceKey {
    collective: Collective,
    shard: u16,
    shards: u16,
}

/// The identities that this gateway advertises, of those that it knows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Advertised<'a> {
    /// The hints of siblings, whose identities are left out.
    pub(crate) except: &'a [&'a GatewayHints],
}

impl Advertised<'_> {
    /// Returns the number of advertised identities in a collective.
    pub(crate) fn count(self, collective: &Collective, known: &LocalCollectiveHints) -> usize {
        // While many new nodes reply, they are counted up to a hundred times a second.
        let fresh = if self.except.is_empty() {
            known.recent_identity_count()
        } else {
            known
                .recent_identities()
                .filter(|identity| self.includes(collective, *identity))
                .count()
        };
        known.polled_identities().len() + fresh
    }

    fn includes(self, collective: &Collective, identity: IdentityHash) -> bool {
        let mut indexes = self.except.iter().filter_map(|hints| hints.get(collective));
        !indexes.any(|index| index.may_contain(identity))
    }
}

impl Layout {
    /// Creates a layout for the known identities. Parts beyond [`HINT_PARTS_MAX`] are cut off: see
    /// [`Self::is_whole`].
    pub(crate) fn new(local: &LocalHints, advertised: Advertised<'_>) -> Self {
        let mut parts: Vec<Vec<SliceKey>> = Vec::new();
        let mut room = 0;
        for (collective, known) in local.collectives() {
            let count = advertised.count(collective, known);
            let shards = shards_for(count);
            let bytes = SLICE_BYTES + Filter::bytes_for(count / usize::from(shards.max(1)));
            for shard in 0..shards {
                if room < bytes {
                    parts.push(Vec::new());
                    room = PART_BYTES;
                }
                room = room.saturating_sub(bytes);
                if let Some(part) = parts.last_mut() {
                    part.push(SliceKey { collective: collective.clone(), shard, shards });
                }
            }
        }
        Self { parts }
    }

    /// Returns true if no part was cut off.
    pub(crate) fn is_whole(&self) -> bool {
        self.parts.len() <= usize::from(HINT_PARTS_MAX)
    }

    /// Returns the number of parts.
    pub(crate) fn len(&self) -> u16 {
        u16::try_from(self.parts.len()).unwrap_or(u16::MAX).min(HINT_PARTS_MAX)
    }

    /// Returns the part that contains an identity of a collective.
    pub(crate) fn part_of(&self, collective: &Collective, identity: IdentityHash) -> Option<u16> {
        let here = |key: &SliceKey| {
            key.collective == *collective && key.shard == identity.shard(key.shards)
        };
        let index = self.parts.iter().position(|part| part.iter().any(here))?;
        u16::try_from(index).ok()
    }

    /// Builds the filters of one part. A part contains at most about three shards.
    pub(crate) fn build(
        &self,
        index: u16,
        generation: u64,
        local: &LocalHints,
        advertised: Advertised<'_>,
    ) -> HintsPart {
        let keys = self.parts.get(usize::from(index)).map(Vec::as_slice).unwrap_or_default();
        let slice = |key: &SliceKey| Slice {
            collective: key.collective.clone(),
            shard: key.shard,
            shards: key.shards,
            filter: local
                .get(&key.collective)
                .map(|known| filter(key, known, advertised))
                .unwrap_or_default(),
        };
        HintsPart { index, generation, slices: keys.iter().map(slice).collect() }
    }
}

fn filter(key: &SliceKey, known: &LocalCollectiveHints, advertised: Advertised<'_>) -> Filter {
    let (shard, shards) = (key.shard, key.shards);
    let read = known.polled_identities();
    let begin = read.partition_point(|identity| identity.shard(shards) < shard);
    let end = read.partition_point(|identity| identity.shard(shards) <= shard);
    let read = read.get(begin..end).unwrap_or_default().iter().copied();
    let fresh = known.recent_identities_in_shard(shard, shards);
    let identities: Vec<IdentityHash> = read
        .chain(fresh)
        .filter(|identity| advertised.includes(&key.collective, *identity))
        .collect();
    Filter::build(identities.iter().copied(), identities.len())
}

fn shards_for(count: usize) -> u16 {
    match count {
        0 => 0,
        _ => u16::try_from(count.div_ceil(SHARD_LEN).next_power_of_two()).unwrap_or(1 << 15),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{
        Now,
        model::hints::{CollectiveInterest, InterestRead},
    };

    fn local(counts: &[usize]) -> LocalHints {
        let name = |n: usize| Collective::try_from(format!("c{n:04}")).unwrap();
        let names: BTreeSet<Collective> = (0..counts.len()).map(name).collect();
        let mut local =
            LocalHints::new(&names, &BTreeSet::new(), std::time::Duration::from_secs(120));
        let collectives = counts.iter().enumerate().map(|(n, count)| CollectiveInterest {
            collective: name(n),
            identities: (0..*count)
                .map(|node| IdentityHash::of(&format!("n{node}.c{n}")))
                .collect(),
            agents: Vec::new(),
            services: Vec::new(),
        });
        let collectives = collectives.collect();
        let reading =
            InterestRead { complete: true, servers: 1, collectives, ..InterestRead::default() };
        local.apply_poll_result(reading, Now::default());
        local
    }

    const ALL: Advertised<'static> = Advertised { except: &[] };

    #[test]
    fn every_identity_is_in_the_part_that_the_layout_names() {
        let counts = [3, 0, 40_000, 900];
        let local = local(&counts);
        let layout = Layout::new(&local, ALL);
        let parts: Vec<HintsPart> =
            (0..layout.len()).map(|part| layout.build(part, 1, &local, ALL)).collect();
        for (collective, known) in local.collectives() {
            for identity in known.polled_identities() {
                let part = layout.part_of(collective, *identity).unwrap();
                let here = parts[usize::from(part)].slices.iter().find(|slice| {
                    slice.collective == *collective && slice.shard == identity.shard(slice.shards)
                });
                assert!(here.unwrap().filter.may_hold(*identity));
            }
        }
        assert!(
            parts.iter().all(|part| part
                .slices
                .iter()
                .map(|slice| slice.filter.bytes().len())
                .sum::<usize>()
                <= PART_BYTES)
        );
    }

    #[test]
    fn a_few_more_nodes_do_not_change_the_layout() {
        let before = Layout::new(&local(&[3000, 500, 20_000]), ALL);
        let after = Layout::new(&local(&[3002, 503, 20_004]), ALL);
        assert_eq!(before, after);
        assert_ne!(before, Layout::new(&local(&[3000, 500, 40_000]), ALL));
    }

    #[test]
    fn small_collectives_share_a_part() {
        let layout = Layout::new(&local(&[10; 200]), ALL);
        assert_eq!(layout.len(), 1);
        assert!(layout.is_whole());
    }
}
