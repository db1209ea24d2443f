//! Limits on the questions of other regions. The shell's loop, which carries all traffic, works on
//! most of them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use antiphon_admin::Topic;
use antiphon_core::RegionId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The time in which a region earns one question: it may ask 20 in a second.
const PERIOD: Duration = Duration::from_millis(50);
/// Most questions that a region can save up while it does not ask.
const SAVED_MAX: u32 = 100;
/// Most questions of a region whose answers are being prepared.
const OPEN_MAX: usize = 16;

/// The gateway that asks a question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Asker {
    /// A gateway of our region, which has no limits of its own.
    OwnRegion,
    /// Any other gateway, with its region if that is known.
    Other(Option<RegionId>),
}

/// The questions of other regions. Gateways of unknown regions share one entry. Entries without a
/// recent question are removed.
#[derive(Debug, Default)]
pub(super) struct Shares(BTreeMap<Option<RegionId>, Share>);

#[derive(Debug)]
struct Share {
    /// When the region will have earned the questions that it has asked.
    earned: Duration,
    slots: Arc<Semaphore>,
}

/// A place for one question. It becomes free when this value is dropped.
#[derive(Debug)]
pub(super) struct Slot {
    _permit: Option<OwnedSemaphorePermit>,
}

impl Shares {
    /// Returns a slot for a question, or the reason why the question is rejected.
    pub(super) fn admit(
        &mut self,
        asker: &Asker,
        topic: Topic,
        now: Duration,
    ) -> Result<Slot, &'static str> {
        let Asker::Other(region) = asker else { return Ok(Slot { _permit: None }) };
        self.0.retain(|_, share| share.earned > now || share.slots.available_permits() < OPEN_MAX);
        let share = self.0.entry(region.clone()).or_default();
        let slot = Arc::clone(&share.slots).try_acquire_owned();
        let slot = slot.map_err(|_| "too many open questions of the same region")?;
        if !topic.is_paged() {
            let earned = share.earned.max(now) + PERIOD;
            if earned > now + PERIOD * SAVED_MAX {
                return Err("too many questions of the same region: try again in a second");
            }
            share.earned = earned;
        }
        Ok(Slot { _permit: Some(slot) })
    }
}

impl Default for Share {
    fn default() -> Self {
        Self { earned: Duration::ZERO, slots: Arc::new(Semaphore::new(OPEN_MAX)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn region(name: &str) -> Asker {
        Asker::Other(Some(name.parse().unwrap()))
    }

    /// Asks about this topic until a question is rejected, and returns the number of those before it.
    fn asked(shares: &mut Shares, asker: &Asker, topic: Topic, now: Duration) -> usize {
        (0..500).take_while(|_| shares.admit(asker, topic, now).is_ok()).count()
    }

    #[test]
    fn a_region_that_asks_too_much_does_not_keep_others_from_asking() {
        let mut shares = Shares::default();
        let now = Duration::from_secs(60);
        assert_eq!(asked(&mut shares, &region("us"), Topic::Requests, now), 100);
        assert_eq!(asked(&mut shares, &region("ap"), Topic::Requests, now), 100);
        assert_eq!(asked(&mut shares, &Asker::Other(None), Topic::Report, now), 100);
        assert_eq!(asked(&mut shares, &Asker::OwnRegion, Topic::Requests, now), 500);
        let later = now + Duration::from_secs(1);
        assert_eq!(asked(&mut shares, &region("us"), Topic::Explain, later), 20);
    }

    #[test]
    fn pages_are_limited_only_by_the_answers_that_are_open() {
        let mut shares = Shares::default();
        let us = region("us");
        assert_eq!(asked(&mut shares, &us, Topic::Audit, Duration::ZERO), 500);
        let open: Vec<_> =
            (0..500).map_while(|_| shares.admit(&us, Topic::Nodes, Duration::ZERO).ok()).collect();
        assert_eq!(open.len(), OPEN_MAX);
        drop(open);
        assert!(shares.admit(&us, Topic::Nodes, Duration::ZERO).is_ok());
    }

    #[test]
    fn regions_that_no_longer_ask_are_forgotten() {
        let mut shares = Shares::default();
        let open = shares.admit(&region("us"), Topic::Nodes, Duration::ZERO).unwrap();
        shares.admit(&region("ap"), Topic::Report, Duration::ZERO).unwrap();
        let later = Duration::from_secs(1);
        shares.admit(&region("sa"), Topic::Report, later).unwrap();
        assert_eq!(shares.0.len(), 2, "{shares:?}");
        drop(open);
        shares.admit(&region("sa"), Topic::Report, later).unwrap();
        assert_eq!(shares.0.len(), 1, "{shares:?}");
    }
}
