//! Time as the state machine sees it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The time on both clocks. The driver reads them once for each event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Now {
    /// The time since the driver started. It is used for deadlines and never jumps.
    pub mono: Duration,
    /// The time since 1970-01-01 UTC. It is used only to compare with timestamps in messages.
    pub unix: Duration,
}

impl Now {
    /// Returns what the wall clock shows at a later monotonic time, unless it jumps before.
    #[must_use]
    pub fn expected_at(self, mono: Duration) -> Duration {
        self.unix.saturating_add(mono.saturating_sub(self.mono))
    }

    /// Returns how far the wall clock has jumped since an earlier moment, in either direction.
    #[must_use]
    pub fn jump_since(self, then: Self) -> Duration {
        self.unix.abs_diff(then.expected_at(self.mono))
    }

    /// Returns [`Self::jump_since`] in whole seconds. The two clocks are not read at the same instant, so
    /// a step of exactly one minute would otherwise exceed a threshold of one minute by chance.
    pub(crate) fn rounded_jump_since(self, then: Self) -> Duration {
        let jump = self.jump_since(then).saturating_add(Duration::from_millis(500));
        Duration::from_secs(jump.as_secs())
    }

    /// Returns the date of an earlier moment by the wall clock as it is set now. It differs from
    /// `then.unix` by the whole seconds by which the clock has jumped since.
    #[must_use]
    pub fn date_of(self, then: Self) -> Duration {
        let date = self.unix.saturating_sub(self.mono.saturating_sub(then.mono));
        let jump = date.abs_diff(then.unix).saturating_add(Duration::from_millis(500));
        let jump = Duration::from_secs(jump.as_secs());
        if date > then.unix {
            then.unix.saturating_add(jump)
        } else {
            then.unix.saturating_sub(jump)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::at;

    #[test]
    fn jump_leaves_out_the_time_that_has_passed() {
        let jump = |shown| Now { unix: at(shown).unix, ..at(100) }.jump_since(at(40)).as_secs();
        assert_eq!([100, 130, 10].map(jump), [0, 30, 90]);
    }

    #[test]
    fn rounded_jump_ignores_the_time_between_reading_both_clocks() {
        let stepped = |millis| Now { unix: at(0).unix + Duration::from_millis(millis), ..at(0) };
        let jumps =
            [59_999, 60_001, 60_500].map(|millis| stepped(millis).rounded_jump_since(at(0)));
        assert_eq!(jumps, [60, 60, 61].map(Duration::from_secs));
    }
}
