//! The schedule of renewals and retries.

use std::time::Duration;

use ring::rand::{SecureRandom, SystemRandom};

/// The first pause after a failure.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest pause between two attempts.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Returns the pause before a new certificate is renewed, which is valid for another `left`: about
/// two thirds of that. The pause is shortened at random, so that gateways that started together do
/// not renew together.
#[must_use]
pub fn renewal_due(left: Duration) -> Duration {
    earlier(left * 2 / 3)
}

/// Returns the pause before an existing certificate is renewed: until a third of its lifetime
/// `life` remains. `left` is the part that remains now.
#[must_use]
pub fn renewal_due_of(left: Duration, life: Duration) -> Duration {
    earlier(left.saturating_sub(life / 3))
}

/// Shortens a pause at random, by at most a tenth.
fn earlier(wait: Duration) -> Duration {
    wait * (900 + chance(101)) / 1000
}

/// Returns the pause after this number of failures in a row: one second, doubling up to one minute,
/// with a jitter of 25 %.
#[must_use]
pub fn backoff(failures: u32) -> Duration {
    let pause = PAUSE_MIN * 2u32.pow(failures.saturating_sub(1).min(6));
    pause.min(PAUSE_MAX) * (768 + chance(512)) / 1024
}

/// Returns a random number below `bound`, or half of `bound` if the system has no randomness.
fn chance(bound: u32) -> u32 {
    let mut bytes = [0; 4];
    match SystemRandom::new().fill(&mut bytes) {
        Ok(()) => u32::from_le_bytes(bytes) % bound,
        Err(_) => bound / 2,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_renewed_at_about_two_thirds_of_what_is_left() {
        for _ in 0..100 {
            let due = renewal_due(Duration::from_secs(3000));
            assert!((1800..=2000).contains(&due.as_secs()), "{due:?}");
        }
    }

    #[test]
    fn one_that_is_found_late_is_renewed_at_once() {
        let life = Duration::from_secs(3000);
        assert_eq!(renewal_due_of(Duration::from_secs(999), life), Duration::ZERO);
        let due = renewal_due_of(Duration::from_secs(2000), life);
        assert!((900..=1000).contains(&due.as_secs()), "{due:?}");
    }

    #[test]
    fn pauses_grow_to_a_minute() {
        assert!(backoff(1) <= Duration::from_millis(1250));
        for failures in [7, 50, u32::MAX] {
            let pause = backoff(failures);
            assert!((45..=75).contains(&pause.as_secs()), "{pause:?}");
        }
    }
}
