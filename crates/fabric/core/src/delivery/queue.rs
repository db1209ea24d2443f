//! Queues of frames to be sent. There is a lane for each next hop and destination region, in which
//! requests take turns ([`super::turns`]).
//!
//! The bytes are limited for each destination region, so a slow region delays no other region. Beyond
//! that, all regions share some *spare* memory. Only when that runs short is a backlog compressed, because
//! its link compresses it again. It then counts with its compressed size. If a queue is full all the
//! same, the request with the longest backlog loses its latest frames.
//!
//! A broker disconnects a gateway that reads too slowly, so reading comes first: see [`Lag`].

use std::{collections::BTreeMap, time::Duration};

use super::{
    compressor::Compressor,
    queued::Queued,
    turns::{Service, Turns},
};
use crate::{
    DropReason, Lag,
    model::{
        frame::Body,
        id::{GatewayId, RegionId},
    },
};

/// Interval between searches for frames to drop or to compress.
const SWEEP: Duration = Duration::from_millis(250);
/// Time after which a waiting frame is compressed. A burst on a fast link has left by then, and so
/// costs no CPU time for compression.
const COMPRESS_AFTER: Duration = Duration::from_secs(1);
/// Limit on the weight that one sweep compresses, in bytes, because other events wait meanwhile.
const SWEEP_BYTES_MAX: u64 = 8 << 20;

/// The next hop of a lane; `None` for frames without a route.
pub(crate) type Lane = Option<GatewayId>;

/// Frames that were taken out of the queues to be dropped, each with the reason.
pub(crate) type Discarded = Vec<(Queued, DropReason)>;

/// All frames that wait to be sent.
///
/// Limit: `bytes_max` for each destination region, and `spare_bytes` more for all. Empty lanes stay until
/// the next sweep, so that frames which pass one by one do not create a lane each time.
#[derive(Debug)]
pub(crate) struct Queues {
    lanes: BTreeMap<Lane, Lanes>,
    /// The number of frames in all lanes.
    len: usize,
    /// The sum of [`Queued::size`] for each destination region.
    sizes: BTreeMap<RegionId, u64>,
    bytes_max: u64,
    spare_bytes: u64,
    next_sweep: Option<Duration>,
    /// The time of the last search for room because a region had none.
    looked: Option<Duration>,
    compressor: Compressor,
    lag: Lag,
}

/// The lanes for one next hop. They take turns.
#[derive(Debug, Default)]
struct Lanes {
    by_region: BTreeMap<RegionId, Turns>,
    /// The number of frames in all of these lanes.
    len: usize,
    /// The region whose lane was served last.
    last: Option<RegionId>,
}

impl Queues {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self {
            lanes: BTreeMap::new(),
            len: 0,
            sizes: BTreeMap::new(),
            bytes_max,
            spare_bytes: 0,
            next_sweep: None,
            looked: None,
            compressor: Compressor::default(),
            lag: Lag::None,
        }
    }

    /// Changes the limit. A longer queue is cut when its next frame arrives.
    pub(crate) fn set_limit(&mut self, bytes_max: u64) {
        self.bytes_max = bytes_max;
    }

    pub(crate) fn set_spare(&mut self, spare_bytes: u64) {
        self.spare_bytes = spare_bytes;
    }

    pub(crate) fn lag(&self) -> Lag {
        self.lag
    }

    pub(crate) fn set_lag(&mut self, lag: Lag) {
        self.lag = lag;
    }

    /// Returns true if backlogs should leave slowly for now. Sending a frame takes more time than
    /// compressing it, and a gateway that is behind needs that time to read its broker. While spare
    /// memory lasts, nothing is compressed, and there is time for both.
    pub(crate) fn prefers_storing(&self) -> bool {
        let has_room = |(region, size): (&RegionId, u64)| {
            size.checked_sub(self.bytes_max / 4 * 3)
                .is_none_or(|beyond| beyond < self.spare_for(region))
        };
        self.lag != Lag::None && self.is_memory_short() && self.sizes().all(has_room)
    }

    /// Adds a frame, and returns the frames that have to be dropped to stay within the limit. The
    /// new frame may be among them.
    pub(crate) fn push(&mut self, lane: Lane, mut queued: Queued, now: Duration) -> Discarded {
        let region = queued.frame.end.to.clone();
        let plain_bytes_max = match self.lag {
            // The backlog will wait, and so be compressed anyway.
            Lag::Behind => self.backlog_bytes_min(),
            Lag::None | Lag::Overloaded => self.bytes_max / 2,
        };
        if self.size(&region) + queued.size() > plain_bytes_max && self.is_memory_short() {
            // A frame that is routed again may be compressed already. Dropping it would save no time.
            let lacks_time = self.lag == Lag::Overloaded && queued.is_compressible();
            if lacks_time && self.extends_long_backlog_of_replies(&lane, &queued) {
                return vec![(queued, DropReason::QueueFull)];
            }
            queued.compress(&mut self.compressor);
        }
        if queued.size() > self.bytes_max {
            return vec![(queued, DropReason::QueueFull)];
        }
        let size = self.sizes.entry(region.clone()).or_default();
        *size += queued.size();
        let full = (*size > self.bytes_max && self.is_over_limit(&region)).then(|| region.clone());
        let lanes = self.lanes.entry(lane).or_default();
        lanes.by_region.entry(region).or_default().push(queued);
        lanes.len += 1;
        self.len += 1;
        self.next_sweep.get_or_insert(now + SWEEP);
        full.map(|region| self.make_room(&region, now)).unwrap_or_default()
    }

    /// Takes out the next frame for this peer, if `fits` accepts its weight and its service. The
    /// destination regions take turns, those with express frames first.
    pub(crate) fn pop(
        &mut self,
        peer: &GatewayId,
        fits: impl Fn(u64, Service) -> bool,
    ) -> Option<Queued> {
        let lanes = self.lanes.get_mut(&Some(peer.clone()))?;
        let express = lanes.next_region(Turns::has_express);
        let region = express.or_else(|| lanes.next_region(|turns| turns.len() > 0))?;
        let turns = lanes.by_region.get_mut(&region)?;
        let (_, service) = turns.peek().filter(|(next, service)| fits(next.weight, *service))?;
        let queued = turns.pop()?;
        lanes.len -= 1;
        self.len -= 1;
        shrink(&mut self.sizes, &region, queued.size());
        if lanes.len == 0 {
            lanes.last = None;
        } else if service == Service::Fair {
            // Express frames do not count as a turn, or the region after theirs would get all turns.
            lanes.last = Some(region);
        }
        Some(queued)
    }

    /// Takes out all frames, lane by lane, so that the caller can route them again.
    pub(crate) fn take_all(&mut self) -> Vec<Queued> {
        self.sizes.clear();
        self.len = 0;
        let lanes = std::mem::take(&mut self.lanes).into_values();
        lanes.flat_map(|lanes| lanes.by_region.into_values()).flat_map(Turns::into_frames).collect()
    }

    /// Takes out expired frames and compresses backlogs, if a sweep is due.
    pub(crate) fn sweep(&mut self, now: Duration, discarded: &mut Discarded) {
        if self.next_sweep.is_none_or(|at| at > now) {
            return;
        }
        self.expire(now, discarded);
        let is_memory_short = self.is_memory_short();
        let backlogs =
            self.sizes().filter(|(_, size)| is_memory_short && *size > self.backlog_bytes_min());
        let backlogs: Vec<_> = backlogs.map(|(region, _)| region.clone()).collect();
        for region in &backlogs {
            let has_waited = |queued: &Queued| queued.since + COMPRESS_AFTER <= now;
            self.compress(region, SWEEP_BYTES_MAX / backlogs.len() as u64, has_waited);
        }
        self.next_sweep = (!self.is_empty()).then(|| now + SWEEP);
        if self.is_empty() {
            self.compressor = Compressor::default();
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.next_sweep
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns true if frames are queued for this peer.
    pub(crate) fn has_frames_for(&self, peer: &GatewayId) -> bool {
        self.lanes.get(&Some(peer.clone())).is_some_and(|lanes| lanes.len > 0)
    }

    /// Returns the next peer after `last`, by name, that has frames queued.
    pub(crate) fn next_hop_after(&self, last: Option<&GatewayId>) -> Option<GatewayId> {
        use std::ops::Bound::{Excluded, Unbounded};
        // The lane without a next hop is the first one.
        let after = Excluded(last.cloned());
        let mut later = self.lanes.range::<Lane, _>((after, Unbounded));
        later.find(|(_, lanes)| lanes.len > 0).and_then(|(lane, _)| lane.clone())
    }

    /// Returns the bytes queued for a region.
    pub(crate) fn size(&self, region: &RegionId) -> u64 {
        self.sizes.get(region).copied().unwrap_or(0)
    }

    /// Returns the bytes queued for each region.
    pub(crate) fn sizes(&self) -> impl Iterator<Item = (&RegionId, u64)> {
        let waiting = self.sizes.iter().filter(|(_, size)| **size > 0);
        waiting.map(|(region, size)| (region, *size))
    }

    /// Returns the bytes queued for one next hop.
    pub(crate) fn lane_size(&self, peer: &GatewayId) -> u64 {
        self.frames_for(peer).map(Queued::size).sum()
    }

    /// Returns how long the oldest frame for one next hop has waited.
    pub(crate) fn lane_wait(&self, peer: &GatewayId, now: Duration) -> Duration {
        let oldest = self.frames_for(peer).map(|queued| queued.since).min();
        oldest.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    /// Returns true if all queues together fill the spare memory, so that backlogs are compressed.
    fn is_memory_short(&self) -> bool {
        self.sizes.values().sum::<u64>() >= self.spare_bytes
    }

    fn is_over_limit(&self, region: &RegionId) -> bool {
        self.size(region).saturating_sub(self.spare_for(region)) > self.bytes_max
    }

    /// Returns the spare bytes that other regions do not use.
    fn spare_for(&self, region: &RegionId) -> u64 {
        let others = self.sizes().filter(|(other, _)| *other != region);
        crate::Limits::spare_bytes_left(
            self.bytes_max,
            self.spare_bytes,
            others.map(|(_, size)| size),
        )
    }

    /// Returns the size from which a region's queue is worth compressing, if its frames have to wait.
    fn backlog_bytes_min(&self) -> u64 {
        self.bytes_max / 16
    }

    fn frames_for(&self, peer: &GatewayId) -> impl Iterator<Item = &Queued> {
        let lanes = self.lanes.get(&Some(peer.clone()));
        lanes.into_iter().flat_map(|lanes| lanes.by_region.values()).flat_map(Turns::iter)
    }

    /// Returns true for replies whose request has a backlog at least half as long as the longest of
    /// their lane. If only the longest counted, two inventories would take turns in being compressed.
    fn extends_long_backlog_of_replies(&self, lane: &Lane, queued: &Queued) -> bool {
        let end = &queued.frame.end;
        let turns = self.lanes.get(lane).and_then(|lanes| lanes.by_region.get(&end.to));
        let is_long = |turns: &Turns| turns.backlog_of(end.flow) * 2 > turns.longest_backlog();
        matches!(end.body, Body::Reply(_)) && turns.is_some_and(is_long)
    }

    /// Brings a region's queue back within its limit.
    fn make_room(&mut self, region: &RegionId, now: Duration) -> Discarded {
        let mut discarded = Vec::new();
        // A search of all lanes is expensive, and useless right after the last one.
        if self.looked.is_none_or(|at| at + SWEEP <= now) {
            self.looked = Some(now);
            self.expire(now, &mut discarded);
            self.compress(region, self.bytes_max, |_| true);
        }
        while self.is_over_limit(region)
            && let Some(queued) = self.pop_last(region)
        {
            discarded.push((queued, DropReason::QueueFull));
        }
        discarded
    }

    /// Takes out the latest frame of the flow with the longest backlog for a region.
    fn pop_last(&mut self, region: &RegionId) -> Option<Queued> {
        let lanes = self.lanes.values_mut();
        let lanes =
            lanes.filter_map(|lanes| Some((lanes.by_region.get_mut(region)?, &mut lanes.len)));
        let waiting = lanes.filter(|(turns, _)| turns.len() > 0);
        let (turns, len) = waiting.max_by_key(|(turns, _)| turns.longest_backlog())?;
        let queued = turns.pop_last()?;
        *len -= 1;
        self.len -= 1;
        shrink(&mut self.sizes, region, queued.size());
        Some(queued)
    }

    /// Compresses the chosen frames for a region, up to about `budget` bytes of weight.
    fn compress(&mut self, region: &RegionId, mut budget: u64, chosen: impl Fn(&Queued) -> bool) {
        let lanes = self.lanes.values_mut().filter_map(|lanes| lanes.by_region.get_mut(region));
        let backlog = lanes.flat_map(Turns::backlog_mut);
        for queued in backlog.filter(|queued| queued.is_compressible() && chosen(queued)) {
            queued.compress(&mut self.compressor);
            shrink(&mut self.sizes, region, queued.weight - queued.size());
            budget = budget.saturating_sub(queued.weight);
            if budget == 0 {
                return;
            }
        }
    }

    fn expire(&mut self, now: Duration, discarded: &mut Discarded) {
        let is_unrouted = |queued: &Queued| queued.held_until.is_some_and(|until| until <= now);
        let is_over = |queued: &Queued| queued.expires <= now || is_unrouted(queued);
        for lanes in self.lanes.values_mut() {
            for queued in lanes.by_region.values_mut().flat_map(|turns| turns.extract(is_over)) {
                shrink(&mut self.sizes, &queued.frame.end.to, queued.size());
                let reason =
                    if is_unrouted(&queued) { DropReason::NoRoute } else { DropReason::Expired };
                discarded.push((queued, reason));
            }
            lanes.by_region.retain(|_, turns| turns.len() > 0);
            lanes.len = lanes.by_region.values().map(Turns::len).sum();
        }
        self.lanes.retain(|_, lanes| lanes.len > 0);
        self.len = self.lanes.values().map(|lanes| lanes.len).sum();
        self.sizes.retain(|_, size| *size > 0);
    }
}

impl Lanes {
    /// Returns the next region after the one served last whose lane matches.
    fn next_region(&self, matches: impl Fn(&Turns) -> bool) -> Option<RegionId> {
        use std::ops::Bound::{Excluded, Unbounded};
        let matches = |(_, turns): &(&RegionId, &Turns)| matches(turns);
        let after = self.last.as_ref().and_then(|last| {
            self.by_region.range::<RegionId, _>((Excluded(last), Unbounded)).find(matches)
        });
        after.or_else(|| self.by_region.iter().find(matches)).map(|(region, _)| region.clone())
    }
}

fn shrink(sizes: &mut BTreeMap<RegionId, u64>, region: &RegionId, by: u64) {
    if let Some(size) = sizes.get_mut(region) {
        *size = size.saturating_sub(by);
    }
}

#[cfg(test)]
mod tests;
