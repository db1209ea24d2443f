//! Frames that are to be published here. The regions that created them take turns, so that a region
//! that sends much delays only itself.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Bound,
};

use crate::{RegionId, delivery::queued::Queued, gateway::message::frames::Credit};

/// A frame that is to be published here.
#[derive(Debug)]
pub(crate) struct WaitingFrame {
    pub(crate) queued: Queued,
    /// The sender's credit for the frame, held until the frame is published.
    pub(crate) credit: Option<Credit>,
}

/// The waiting frames, by the region that created them and in order for each region. Limits: the
/// credit that their senders hold and, for frames of this gateway, the queue limit.
#[derive(Debug, Default)]
pub(crate) struct FairQueue {
    /// The queue of each region. None of them is empty.
    regions: BTreeMap<RegionId, VecDeque<WaitingFrame>>,
    /// The region that had the last turn.
    last: Option<RegionId>,
}

impl FairQueue {
    pub(crate) fn is_empty(&self) -> bool {
        self.regions.is_empty()
    }

    pub(crate) fn push(&mut self, waiting: WaitingFrame) {
        let region = &waiting.queued.frame.end.creator.region;
        match self.regions.get_mut(region) {
            Some(queue) => queue.push_back(waiting),
            None => drop(self.regions.insert(region.clone(), VecDeque::from([waiting]))),
        }
    }

    /// Removes and returns the oldest frame of the region whose turn it is.
    pub(crate) fn pop(&mut self) -> Option<WaitingFrame> {
        let after = self.last.take().map_or(Bound::Unbounded, Bound::Excluded);
        let next = self.regions.range((after, Bound::Unbounded)).next();
        let region =
            next.or_else(|| self.regions.first_key_value()).map(|(region, _)| region.clone())?;
        let queue = self.regions.get_mut(&region)?;
        let waiting = queue.pop_front();
        if queue.is_empty() {
            self.regions.remove(&region);
        }
        self.last = Some(region);
        waiting
    }

    /// Removes and returns all frames, region by region.
    pub(crate) fn take_all(&mut self) -> impl Iterator<Item = WaitingFrame> + use<> {
        std::mem::take(self).regions.into_values().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{at, reply_frame};

    #[test]
    fn a_region_that_sends_much_delays_only_itself() {
        let mut queue = FairQueue::default();
        let waiting = |region: &str, unit| {
            let frame = reply_frame(region, "eu", unit);
            WaitingFrame { queued: Queued::new(frame, at(0).mono, at(9).mono), credit: None }
        };
        (0..100).for_each(|unit| queue.push(waiting("ap", unit)));
        queue.push(waiting("us", 0));
        queue.push(waiting("us", 1));
        let order: Vec<_> = std::iter::from_fn(|| queue.pop())
            .map(|entry| {
                (entry.queued.frame.end.creator.region.to_string(), entry.queued.frame.end.unit.0)
            })
            .take(5)
            .collect();
        let expected = [("ap", 0), ("us", 0), ("ap", 1), ("us", 1), ("ap", 2)];
        assert_eq!(order, expected.map(|(region, unit)| (region.to_owned(), unit)));
        assert_eq!(queue.take_all().count(), 97);
        assert!(queue.is_empty() && queue.pop().is_none());
    }
}
