//! The wall clock for decisions that cannot be undone.

use std::time::Duration;

use crate::Now;

/// Time for which the wall clock has to stay ahead until it is trusted.
const SETTLED: Duration = Duration::from_secs(15 * 60);
/// The largest step that is not a jump.
const STEP_MAX: Duration = Duration::from_secs(60);

/// A wall clock that follows a jump back at once, and a jump ahead only when it has lasted, or
/// when it leads to the time of another region.
#[derive(Debug, Default)]
pub(crate) struct SteadyClock {
    /// The last reading that was trusted.
    trusted: Option<Now>,
    /// The monotonic time since which the wall clock is ahead.
    ahead_since: Option<Duration>,
    /// The last time that a gateway of another region has reported.
    witnessed: Option<Now>,
    /// The latest time of another region that a third gateway has relayed.
    relayed: Option<Now>,
}

impl SteadyClock {
    /// Notes the time on the clock of another region, which may be up to a minute old. That of our
    /// own region proves nothing, because its gateways probably share a time server.
    pub(crate) fn witness(&mut self, unix: Duration, mono: Duration) {
        self.witnessed = Some(Now { mono, unix });
    }

    /// Notes a time of another region that may be several minutes old.
    pub(crate) fn witness_relayed(&mut self, unix: Duration, mono: Duration) {
        let reported = Now { mono, unix };
        if self.relayed.is_none_or(|known| known.unix < reported.date_of(known)) {
            self.relayed = Some(reported);
        }
    }

    /// Takes a reading. Returns the time since 1970-01-01 UTC, and true if that time has jumped.
    pub(crate) fn read(&mut self, now: Now) -> (Duration, bool) {
        let is_confirmed = [self.witnessed, self.relayed]
            .into_iter()
            .flatten()
            .any(|then| now.jump_since(then) <= 2 * STEP_MAX);
        let expected = self.trusted.map_or(now.unix, |then| then.expected_at(now.mono));
        let has_jumped = self.trusted.is_some_and(|then| now.jump_since(then) > STEP_MAX);
        if has_jumped
            && now.unix > expected
            && !is_confirmed
            && now.mono < *self.ahead_since.get_or_insert(now.mono) + SETTLED
        {
            return (expected, false);
        }
        (self.trusted, self.ahead_since) = (Some(now), None);
        (now.unix, has_jumped)
    }
}
