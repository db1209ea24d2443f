//! The time in which the console's own gateway recovers from a freeze or a restart.
//!
//! Its links have timed out or are not up yet, so it reports the other gateways as lost. That is no
//! evidence about them, so the console waits until the links are back.

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::Report;
use antiphon_core::GatewayId;
use tokio::time::Instant;

/// The time between two reports from which the gateway's links may have timed out.
const GAP: Duration = Duration::from_secs(3);
/// The longest wait for the links, which is the longest pause between two dials.
const WAIT_MAX: Duration = Duration::from_secs(15);

/// The state of the connected gateway, as the times of its reports show it.
#[derive(Debug)]
pub(super) struct Recovery {
    /// The arrival of the last report.
    last: Instant,
    /// The end of the wait after the last gap.
    until: Option<Instant>,
    /// True if the last report was rejected.
    is_waiting: bool,
}

impl Recovery {
    pub(super) const fn new(now: Instant) -> Self {
        Self { last: now, until: None, is_waiting: false }
    }

    /// Returns true if a report should not be shown, because its gateway has just resumed, and lacks
    /// routes that it had in the report that is shown.
    pub(super) fn rejects(&mut self, report: &Report, shown: &Report, now: Instant) -> bool {
        let has_resumed =
            now >= self.last + GAP || report.core.incarnation != shown.core.incarnation;
        // A gateway that always replies slowly must not prolong the wait.
        if has_resumed && !self.is_waiting {
            self.until = Some(now + WAIT_MAX);
        }
        self.last = now;
        self.is_waiting = self.until.is_some_and(|until| now < until)
            && report.core.gateway == shown.core.gateway
            && !reached(report).is_superset(&reached(shown));
        self.is_waiting
    }
}

fn reached(report: &Report) -> BTreeSet<&GatewayId> {
    let members = report.core.gateways.iter();
    members.filter(|member| member.route.is_some()).map(|member| &member.gateway).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns which reports without routes are rejected, if they arrive at these seconds.
    fn rejected<const N: usize>(seconds: [u64; N]) -> [bool; N] {
        let shown: Report =
            serde_json::from_slice(include_bytes!("../../tests/golden/report.json")).unwrap();
        let mut alone = shown.clone();
        alone.core.gateways.iter_mut().for_each(|member| member.route = None);
        let start = Instant::now();
        let mut recovery = Recovery::new(start);
        seconds.map(|second| recovery.rejects(&alone, &shown, start + Duration::from_secs(second)))
    }

    #[test]
    fn losses_are_shown_at_once_unless_the_gateway_has_just_resumed() {
        assert_eq!(rejected([1, 2]), [false, false]);
        assert_eq!(rejected([10, 11, 18, 25]), [true, true, true, false]);
    }
}
