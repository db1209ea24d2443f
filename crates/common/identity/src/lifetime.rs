//! The rule for when a certificate expires soon. The log, operators' commands and alerts all use
//! it.

use std::time::Duration;

use crate::validity::Validity;

const DAY: Duration = Duration::from_secs(86_400);

/// The period of validity of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lifetime {
    /// Its last second, since 1970-01-01 UTC.
    pub end: Duration,
    /// The length of the whole period; `None` if it is unknown.
    pub length: Option<Duration>,
}

/// The stage that a certificate has reached before it expires. A certificate that is renewed in
/// time, with at least a third of its lifetime left, never reaches any.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ExpiryStage {
    /// Less than 30 days are left, and less than a sixth of its lifetime.
    Month,
    /// Less than 7 days are left, and less than a twelfth of its lifetime.
    Week,
    /// Less than a day is left, and less than a twenty-fourth of its lifetime.
    Day,
}

impl ExpiryStage {
    const ALL: [Self; 3] = [Self::Month, Self::Week, Self::Day];

    /// Returns the limits below which a certificate is in this stage: the time left, and the
    /// divisor of the lifetime. Both must be reached.
    fn limits(self) -> (Duration, u32) {
        match self {
            Self::Month => (DAY * 30, 6),
            Self::Week => (DAY * 7, 12),
            Self::Day => (DAY, 24),
        }
    }
}

impl Lifetime {
    /// Returns the time that is left at `now`, which is since 1970-01-01 UTC.
    #[must_use]
    pub fn left(&self, now: Duration) -> Duration {
        self.end.saturating_sub(now)
    }

    /// Returns the stage at `now`, or `None` if the certificate does not expire soon. The lifetime
    /// counts too, because certificates that are valid for hours are also renewed within hours.
    #[must_use]
    pub fn expiry_stage(&self, now: Duration) -> Option<ExpiryStage> {
        let left = self.left(now);
        let near = |stage: &ExpiryStage| {
            let (days, part) = stage.limits();
            left < self.length.map_or(days, |length| days.min(length / part))
        };
        ExpiryStage::ALL.into_iter().rev().find(near)
    }
}

impl From<Validity> for Lifetime {
    fn from(validity: Validity) -> Self {
        let [first, last] = [validity.not_before, validity.not_after]
            .map(|time| Duration::from_secs(time.as_secs()));
        Self { end: last, length: Some(last.saturating_sub(first)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the time that is left when each stage begins, if the certificate is checked every
    /// minute.
    fn steps(life: Duration) -> Vec<Duration> {
        let minute = Duration::from_secs(60);
        let lifetime = Lifetime { end: life, length: Some(life) };
        let looks = (0..).map(|minutes| minute * minutes).take_while(|now| *now < life);
        let mut steps: Vec<_> = looks
            .filter_map(|now| Some((lifetime.expiry_stage(now)?, lifetime.left(now))))
            .collect();
        steps.dedup_by_key(|(stage, _)| *stage);
        steps.into_iter().map(|(_, left)| left + minute).collect()
    }

    #[test]
    fn certificates_of_a_year_expire_soon_at_30_7_and_1_days() {
        assert_eq!(steps(DAY * 365), [DAY * 30, DAY * 7, DAY]);
    }

    #[test]
    fn certificates_of_a_day_expire_soon_at_4_2_and_1_hours() {
        assert_eq!(steps(DAY), [DAY / 6, DAY / 12, DAY / 24]);
    }

    #[test]
    fn without_a_known_length_only_the_days_count() {
        let lifetime = Lifetime { end: DAY * 40, length: None };
        assert_eq!(lifetime.expiry_stage(DAY * 10), None);
        assert_eq!(lifetime.expiry_stage(DAY * 11), Some(ExpiryStage::Month));
        assert_eq!(lifetime.expiry_stage(DAY * 41), Some(ExpiryStage::Day), "it has expired");
    }
}
