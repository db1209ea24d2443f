//! The frames that wait to be sent, by priority.

use std::time::Duration;

use crate::{
    GatewayId, Lag, Limits, Priority, RegionId,
    delivery::{
        queue::{Discarded, Lane, Queues},
        queued::Queued,
        turns::Service,
    },
};

/// Queues for each priority. A frame waits until no frame of an earlier priority has the same next
/// hop.
///
/// Limits for each region: [`Priority::queue_bytes_max`].
#[derive(Debug)]
pub(crate) struct PriorityQueues {
    messages: Queues,
    events: Queues,
    registrations: Queues,
}

impl PriorityQueues {
    pub(crate) fn new(limits: &Limits) -> Self {
        let queues =
            |priority: Priority| Queues::new(priority.queue_bytes_max(limits.queue_bytes_max));
        let mut messages = queues(Priority::Message);
        messages.set_spare(limits.queue_spare_bytes);
        Self {
            messages,
            events: queues(Priority::Event),
            registrations: queues(Priority::Registration),
        }
    }

    pub(crate) fn set_limits(&mut self, limits: &Limits) {
        self.messages.set_spare(limits.queue_spare_bytes);
        for priority in Priority::ALL {
            self.of_mut(priority).set_limit(priority.queue_bytes_max(limits.queue_bytes_max));
        }
    }

    pub(crate) fn set_lag(&mut self, lag: Lag) {
        self.messages.set_lag(lag);
    }

    /// Returns the queues of one priority.
    pub(crate) fn of(&self, priority: Priority) -> &Queues {
        match priority {
            Priority::Message => &self.messages,
            Priority::Event => &self.events,
            Priority::Registration => &self.registrations,
        }
    }

    fn of_mut(&mut self, priority: Priority) -> &mut Queues {
        match priority {
            Priority::Message => &mut self.messages,
            Priority::Event => &mut self.events,
            Priority::Registration => &mut self.registrations,
        }
    }

    fn all(&self) -> [&Queues; 3] {
        Priority::ALL.map(|priority| self.of(priority))
    }

    /// Adds a frame; see [`Queues::push`].
    pub(crate) fn push(&mut self, lane: Lane, queued: Queued, now: Duration) -> Discarded {
        self.of_mut(queued.frame.priority()).push(lane, queued, now)
    }

    /// Takes out the next frame for this peer, if `fits` accepts its weight and its service.
    pub(crate) fn pop(
        &mut self,
        peer: &GatewayId,
        fits: impl Fn(u64, Service) -> bool,
    ) -> Option<Queued> {
        let has_frames = |priority: &Priority| self.of(*priority).has_frames_for(peer);
        let first = Priority::ALL.into_iter().find(has_frames)?;
        self.of_mut(first).pop(peer, fits)
    }

    /// Takes out all frames, so that the caller can route them again.
    pub(crate) fn take_all(&mut self) -> Vec<Queued> {
        Priority::ALL.into_iter().flat_map(|priority| self.of_mut(priority).take_all()).collect()
    }

    /// Takes out expired frames and compresses backlogs, if a sweep is due.
    pub(crate) fn sweep(&mut self, now: Duration) -> Discarded {
        let mut discarded = Vec::new();
        for priority in Priority::ALL {
            self.of_mut(priority).sweep(now, &mut discarded);
        }
        discarded
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.all().into_iter().filter_map(Queues::next_deadline).min()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all().into_iter().all(Queues::is_empty)
    }

    /// Returns the next peer after `last`, by name, that has frames queued.
    pub(crate) fn next_hop_after(&self, last: Option<&GatewayId>) -> Option<GatewayId> {
        self.all().into_iter().filter_map(|queues| queues.next_hop_after(last)).min()
    }

    /// Returns the bytes queued for a region that have this priority or an earlier one.
    pub(crate) fn size_before(&self, priority: Priority, region: &RegionId) -> u64 {
        let before = Priority::ALL.into_iter().filter(|other| *other <= priority);
        before.map(|other| self.of(other).size(region)).sum()
    }

    /// Returns the bytes queued for each region and priority.
    pub(crate) fn sizes(&self) -> impl Iterator<Item = (Priority, &RegionId, u64)> {
        Priority::ALL.into_iter().flat_map(move |priority| {
            self.of(priority).sizes().map(move |(region, bytes)| (priority, region, bytes))
        })
    }

    /// Returns the bytes queued for one next hop.
    pub(crate) fn lane_size(&self, peer: &GatewayId) -> u64 {
        self.all().into_iter().map(|queues| queues.lane_size(peer)).sum()
    }
}
