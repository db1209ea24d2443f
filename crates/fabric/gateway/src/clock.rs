//! The monotonic clock and the wall clock, which are read once for each event.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use antiphon_core::{Incarnation, Now};
use tokio::time::Instant;

/// A source of [`Now`] for the core. Monotonic time comes from the Tokio runtime, so that tests can
/// pause it.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    started: Instant,
    unix: Unix,
}

#[derive(Clone, Copy, Debug)]
enum Unix {
    /// The system's wall clock.
    System,
    /// The runtime's clock, starting from this time since 1970-01-01 UTC. It stops while a test
    /// pauses the runtime's time.
    Since(Duration),
}

impl Clock {
    /// Returns a clock that reads the system's clocks.
    pub fn system() -> Self {
        Self { started: Instant::now(), unix: Unix::System }
    }

    /// Returns a clock that shows `unix` now and then advances with the runtime's clock.
    pub fn starting_at(unix: Duration) -> Self {
        Self { started: Instant::now(), unix: Unix::Since(unix) }
    }

    /// Returns the current time. A system clock before 1970 is read as 1970.
    pub fn now(&self) -> Now {
        let mono = self.started.elapsed();
        let unix = match self.unix {
            Unix::System => SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default(),
            Unix::Since(start) => start + mono,
        };
        Now { mono, unix }
    }

    /// Converts a moment of core time to an instant of the runtime.
    pub fn at(&self, mono: Duration) -> Instant {
        self.started + mono
    }

    /// Returns the incarnation of a gateway that starts now: microseconds since 1970, so that the
    /// number grows with each start.
    pub fn incarnation(&self) -> Incarnation {
        Incarnation(u64::try_from(self.now().unix.as_micros()).unwrap_or(u64::MAX))
    }
}
