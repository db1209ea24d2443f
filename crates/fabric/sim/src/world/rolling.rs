//! Rolling restarts. Gateways are drained and started again, each after the previous one is ready.

use std::{collections::VecDeque, time::Duration};

use super::{QueuedEvent, Slot, World};

/// The minimum and the maximum time between the end of a process and the start of the next one.
const STARTING: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(200));
/// The maximum time until the operator notices that a gateway is ready.
const SEEING: Duration = Duration::from_millis(50);

/// The state of a rolling restart.
#[derive(Debug, Default)]
pub(super) struct Rolling {
    /// The gateways that have not been restarted.
    waiting: VecDeque<Slot>,
    /// The gateway that is being restarted.
    current: Option<Slot>,
    grace: Duration,
}

impl World {
    /// Drains gateways and starts them again, one after the other. Each waits until the previous
    /// one has joined its queue groups.
    pub fn roll(&mut self, slots: &[Slot], grace: Duration) {
        self.rolling.waiting.extend(slots);
        self.rolling.grace = grace;
        if self.rolling.current.is_none() {
            self.roll_on();
        }
    }

    pub(super) fn roll_on(&mut self) {
        self.rolling.current = self.rolling.waiting.pop_front();
        if let Some(slot) = self.rolling.current {
            self.drain(slot, self.rolling.grace);
        }
    }

    /// Starts a gateway again after it was drained.
    pub(super) fn roll_back(&mut self, slot: Slot) {
        if self.rolling.current == Some(slot) {
            let after = self.chance.processes.between(STARTING.0, STARTING.1);
            self.after(after, QueuedEvent::RollBack { slot });
        }
    }

    /// Continues with the next gateway if this one is ready.
    pub(super) fn rolled(&mut self, slot: Slot, ready: bool) {
        if ready && self.rolling.current == Some(slot) {
            self.rolling.current = None;
            let after = self.chance.processes.between(Duration::ZERO, SEEING);
            self.after(after, QueuedEvent::RollOn);
        }
    }
}
