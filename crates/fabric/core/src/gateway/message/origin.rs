//! Verification that a frame comes from the region that it names.
//!
//! The link verifies the origin of frames that the peer's own region created. A frame that came
//! through a third region needs a signature by the region of origin, with a key that a gateway of
//! that region advertises in its topology. So a region that carries a frame can delay or drop it,
//! but cannot forge or change it. A sibling that passes such a frame to us through a third region
//! signs it, because it has verified its origin. Each gateway makes a new key when it starts, and
//! its first frames may arrive before the advert with that key. These frames wait for the advert,
//! and keep the credit of the peer that sent them.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use crate::{
    DropReason, Gateway, RegionId,
    delivery::queued::Queued,
    gateway::{message::frames::Credit, parts::ledger::drops::Undelivered},
    rules::share,
};

/// Time that a frame waits for the advert that would verify its origin.
const PATIENCE: Duration = Duration::from_secs(2);
/// Limit on waiting frames, in bytes.
const WAITING_BYTES_MAX: usize = 8 << 20;

/// Frames whose origin is not verified yet, the oldest first.
///
/// Limits: [`WAITING_BYTES_MAX`] in all, but at most half of a peer's credit, so that other frames
/// of the peer still arrive. Each region has its share of that. [`PATIENCE`] for each frame.
#[derive(Debug, Default)]
pub(crate) struct UnverifiedFrames {
    waiting: VecDeque<UnverifiedFrame>,
    bytes: usize,
    /// The bytes of the frames that each region has sent us.
    by_region: BTreeMap<RegionId, usize>,
}

/// A frame whose origin is not verified yet.
#[derive(Debug)]
struct UnverifiedFrame {
    queued: Queued,
    /// The credit of the peer that sent it, and the peer's region.
    credit: Credit,
    region: RegionId,
}

impl UnverifiedFrame {
    fn bytes(&self) -> usize {
        usize::try_from(self.queued.weight).unwrap_or(usize::MAX)
    }
}

impl UnverifiedFrames {
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.waiting.front().map(|frame| frame.queued.since + PATIENCE)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Adds a frame. Returns it if there is no room. `window` is the credit of a peer, in bytes.
    fn push(&mut self, frame: UnverifiedFrame, window: u64) -> Result<(), Box<UnverifiedFrame>> {
        let max = usize::try_from(window / 2).unwrap_or(usize::MAX).min(WAITING_BYTES_MAX);
        let used = self.bytes.saturating_add(frame.bytes());
        let of_region = || self.by_region.get(&frame.region).copied().unwrap_or_default();
        if used > max || share::is_used_up(max, self.bytes, of_region) {
            return Err(Box::new(frame));
        }
        self.bytes = used;
        *self.by_region.entry(frame.region.clone()).or_default() += frame.bytes();
        self.waiting.push_back(frame);
        Ok(())
    }

    /// Removes and returns the oldest frame if it has waited too long.
    fn pop_expired(&mut self, now: Duration) -> Option<UnverifiedFrame> {
        self.next_deadline().filter(|due| *due <= now)?;
        let frame = self.waiting.pop_front()?;
        self.bytes -= frame.bytes();
        if let Some(bytes) = self.by_region.get_mut(&frame.region) {
            *bytes -= frame.bytes();
        }
        if self.waiting.is_empty() {
            self.by_region.clear();
        }
        Some(frame)
    }
}

impl Gateway {
    /// Holds a frame until its origin is verified, or drops it if too much is waiting.
    pub(crate) fn await_origin(&mut self, queued: Queued, credit: Credit) {
        let region = self.view().region_of(&credit.peer).cloned();
        let region = region.unwrap_or_else(|| queued.frame.end.creator.region.clone());
        self.hold_unverified(UnverifiedFrame { queued, credit, region });
    }

    fn hold_unverified(&mut self, frame: UnverifiedFrame) {
        let window = self.config.limits.window();
        if let Err(frame) = self.traffic.unverified.push(frame, window) {
            self.drop_unverified_frame(&frame);
        }
    }

    fn drop_unverified_frame(&mut self, frame: &UnverifiedFrame) {
        self.peers.release(&frame.credit, &self.config, self.now.mono);
        let frame = Undelivered::Frame(&frame.queued.frame);
        self.drop_message(frame, DropReason::OriginUnproved);
    }

    /// Handles the waiting frames whose origin is verified now that adverts have changed.
    pub(crate) fn verify_waiting_frames(&mut self) {
        for frame in std::mem::take(&mut self.traffic.unverified).waiting {
            if self.view().is_origin_verified(&frame.credit.peer, &frame.queued.frame) {
                self.take_verified(frame.queued, frame.credit);
            } else {
                self.hold_unverified(frame);
            }
        }
    }

    /// Drops frames whose origin was not verified in time.
    pub(crate) fn expire_unverified_frames(&mut self) {
        while let Some(frame) = self.traffic.unverified.pop_expired(self.now.mono) {
            self.drop_unverified_frame(&frame);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Epoch, Incarnation, testing::reply_frame};

    #[test]
    fn no_region_can_use_up_the_room_for_unverified_frames_of_another() {
        let mut unverified = UnverifiedFrames::default();
        let mut push = |region: &str| {
            let weight = 1 << 16;
            let mut queued = Queued::new(reply_frame("ap", "eu", 1), Duration::ZERO, PATIENCE);
            queued.weight = weight;
            let frame = UnverifiedFrame {
                queued,
                credit: Credit {
                    peer: format!("{region}-1").parse().unwrap(),
                    incarnation: Incarnation(1),
                    epoch: Epoch(1),
                    weight,
                },
                region: region.parse().unwrap(),
            };
            unverified.push(frame, 16 << 20).is_ok()
        };
        assert_eq!((0..200).filter(|_| push("us")).count(), 64, "half of the limit");
        assert_eq!((0..200).filter(|_| push("ap")).count(), 32, "a quarter of the limit");
        assert!(push("za"), "there is room for other regions");
        assert!(unverified.pop_expired(Duration::ZERO).is_none());
        while unverified.pop_expired(PATIENCE).is_some() {}
        assert!(unverified.is_empty() && unverified.bytes == 0);
    }
}
