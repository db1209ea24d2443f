//! The time that the answer of another gateway may take, by the round trips that links measure.

use std::time::Duration;

use antiphon_core::{GatewayId, LinkView, Snapshot};

/// The round trips that a question may need. An answer fills several packets, which TCP sends in
/// turns, and repeats on a congested line.
const TRIPS: u32 = 4;
/// Limit for the time that is added to a timeout. Other regions may report any round trip.
const TRAVEL_MAX: Duration = Duration::from_secs(24);

/// Returns the current round trip of a link. The smoothed one lags behind a queue that fills.
pub(crate) fn round_trip(link: &LinkView) -> Duration {
    let queued = link.line.rtt_floor.unwrap_or_default().saturating_add(link.line.queueing);
    link.rtt.unwrap_or_default().max(queued)
}

/// Returns the round trip of the first link towards another gateway.
pub(crate) fn first_hop(core: &Snapshot, to: &GatewayId) -> Duration {
    let member = core.gateways.iter().find(|member| member.gateway == *to);
    let links = core.links.iter().filter(|link| match member.and_then(|one| one.route.as_ref()) {
        Some(route) => route.next_hops.contains(&link.gateway),
        // A route over a suspect link is not shown, but questions take it.
        None => link.suspect,
    });
    links.map(round_trip).max().unwrap_or_default()
}

/// Returns a timeout that also allows for the round trips of a question.
pub(crate) fn with_travel(timeout: Duration, round_trip: Duration) -> Duration {
    timeout.saturating_add(round_trip.saturating_mul(TRIPS).min(TRAVEL_MAX))
}

#[cfg(test)]
mod tests {
    use antiphon_admin::Report;

    use super::*;

    #[test]
    fn wait_follows_the_queue_of_the_line_to_that_gateway() {
        let report = include_bytes!("../../tests/golden/report.json");
        let mut core = serde_json::from_slice::<Report>(report).unwrap().core;
        let (us_1, eu_2) = ("us-1".parse().unwrap(), "eu-2".parse().unwrap());
        let link = core.links.iter_mut().find(|link| link.gateway == us_1).unwrap();
        (link.line.rtt_floor, link.line.queueing) = (None, Duration::from_secs(4));
        let wait = |to| with_travel(Duration::from_secs(2), first_hop(&core, to)).as_secs();
        assert_eq!((wait(&us_1), wait(&eu_2)), (18, 2));
        assert_eq!(with_travel(Duration::ZERO, Duration::MAX), TRAVEL_MAX);
    }
}
