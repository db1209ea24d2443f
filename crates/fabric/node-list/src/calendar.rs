//! The time for the dates in the list: the wall clock, without its short jumps.

use std::time::Duration;

use antiphon_core::Now;

/// The largest change of the wall clock that is followed at once.
const STEP_MAX: Duration = Duration::from_secs(5);
/// Time after which a wall clock that has jumped is followed.
const FOLLOW_AFTER: Duration = Duration::from_secs(600);
/// Time without a jump after which the wall clock is trusted enough to delete data.
pub(crate) const TRUST_AFTER: Duration = Duration::from_secs(86_400);

/// The setting of the wall clock that is followed, and another one that it has jumped to.
#[derive(Clone, Debug)]
pub(crate) struct Calendar {
    followed: Setting,
    other: Option<Setting>,
}

/// A period in which the wall clock did not jump.
#[derive(Clone, Copy, Debug)]
struct Setting {
    /// Its beginning, on the monotonic clock.
    since: Duration,
    /// The latest time in it.
    last: Now,
}

impl Calendar {
    pub(crate) fn new(now: Now) -> Self {
        Self { followed: Setting::new(now), other: None }
    }

    /// Returns `now`, with the time that the wall clock would show without a recent jump. A new
    /// setting is followed once it has lasted as long as the old one, because a clock may also be
    /// wrong at the start.
    pub(crate) fn steady(&mut self, now: Now) -> Now {
        if self.followed.shows(now) {
            (self.followed.last, self.other) = (now, None);
            return now;
        }
        let since =
            self.other.filter(|other| other.shows(now)).map_or(now.mono, |other| other.since);
        let other = Setting { since, last: now };
        if other.lasted() >= self.followed.lasted().min(FOLLOW_AFTER) {
            (self.followed, self.other) = (other, None);
            return now;
        }
        self.other = Some(other);
        Now { unix: self.followed.at(now.mono), ..now }
    }

    /// Returns the time that the followed setting shows at this moment, if the clock has left it.
    pub(crate) fn left_at(&self, now: Now) -> Option<Now> {
        (!self.followed.shows(now)).then(|| Now { unix: self.followed.at(now.mono), ..now })
    }

    /// Returns true if the wall clock has not jumped for a long time.
    pub(crate) fn is_trusted(&self) -> bool {
        self.followed.lasted() >= TRUST_AFTER
    }
}

impl Setting {
    fn new(now: Now) -> Self {
        Self { since: now.mono, last: now }
    }

    fn at(&self, mono: Duration) -> Duration {
        self.last.expected_at(mono)
    }

    fn shows(&self, now: Now) -> bool {
        now.jump_since(self.last) <= STEP_MAX
    }

    fn lasted(&self) -> Duration {
        self.last.mono.saturating_sub(self.since)
    }
}
