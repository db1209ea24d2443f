//! The times of readings. Any client can change a server's counters or publish an event, so the pause
//! after a reading grows with its cost.

use std::{collections::BTreeSet, time::Duration};

use crate::{
    Reading, ReadingBudget, ServerGlance,
    budget::{LONG_PAUSE_FACTOR, SHORT_PAUSE_FACTOR},
};

/// The interval at which a driver glances at its servers.
pub const GLANCE_INTERVAL: Duration = Duration::from_secs(2);
/// The interval at which a driver copies the changes of each sibling.
pub const COPY_INTERVAL: Duration = Duration::from_secs(1);

/// Time after an event within which its node has connected or disconnected.
const SETTLED: Duration = Duration::from_secs(5);
/// Time by which a poll is late, so that the gateway which also reads for its hints does not read twice.
const POLL_DELAY: Duration = Duration::from_secs(5);

/// The last reading, and the reasons for another one.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    servers: Vec<ServerGlance>,
    begun: Duration,
    ended: Duration,
    cost: Duration,
    /// True if an event has asked for the last reading. Only such readings count for the budget.
    follows_event: bool,
    budget: ReadingBudget,
    /// The pause after the last reading, if only an event asks for the next one.
    event_pause: Duration,
    /// The time before which a reading begins too early to show the latest event.
    unsettled_until: Duration,
    /// The time from which the list wants a reading, whatever the counters show.
    wanted: Option<Duration>,
}

impl Schedule {
    pub(crate) fn on_event(&mut self, now: Duration) {
        self.unsettled_until = now + SETTLED;
    }

    pub(crate) fn want(&mut self, at: Duration) {
        self.wanted = Some(self.wanted.map_or(at, |wanted| wanted.min(at)));
    }

    pub(crate) fn on_begun(&mut self, now: Duration) {
        self.follows_event = self.has_unread_event();
        self.begun = now;
        self.wanted = None;
    }

    pub(crate) fn on_read(&mut self, reading: &Reading, now: Duration) {
        self.servers.clone_from(&reading.servers);
        self.cost = reading.cost;
        self.event_pause = if self.follows_event {
            self.budget.spend(reading.cost, now)
        } else {
            reading.cost * SHORT_PAUSE_FACTOR
        };
        self.ended = now;
    }

    /// Returns true if servers in this state have to be read now.
    pub(crate) fn is_due(&self, servers: &[ServerGlance], poll: Duration, now: Duration) -> bool {
        let longest = poll + POLL_DELAY;
        let pause = if self.is_urgent(servers, now) {
            self.cost * SHORT_PAUSE_FACTOR
        } else if self.has_unread_event() {
            self.event_pause
        } else if servers == self.servers {
            longest
        } else {
            // The change may be that of a few clients.
            self.cost * LONG_PAUSE_FACTOR
        };
        self.ended + pause.min(longest) <= now
    }

    fn has_unread_event(&self) -> bool {
        self.begun < self.unsettled_until
    }

    fn is_urgent(&self, servers: &[ServerGlance], now: Duration) -> bool {
        let before = connections(&self.servers);
        self.wanted.is_some_and(|wanted| wanted <= now)
            || members(servers) != members(&self.servers)
            || connections(servers).abs_diff(before) > before / 100
    }
}

fn members(servers: &[ServerGlance]) -> BTreeSet<&String> {
    servers.iter().flat_map(|server| server.routes.iter().chain([&server.id])).collect()
}

fn connections(servers: &[ServerGlance]) -> u64 {
    servers.iter().map(|server| server.connections).fold(0, u64::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_depends_on_what_has_changed() {
        let server = |id: &str, connections| ServerGlance {
            id: id.to_owned(),
            connections,
            ..ServerGlance::default()
        };
        let pause = |schedule: &Schedule, server: ServerGlance| {
            let servers = [server];
            let poll = Duration::from_secs(120);
            (0..200).find(|second| schedule.is_due(&servers, poll, Duration::from_secs(*second)))
        };
        let mut schedule = Schedule::default();
        let cost = Duration::from_secs(1);
        let reading = Reading { servers: vec![server("a", 20_000)], cost, ..Reading::default() };
        let read_often = |schedule: &mut Schedule| {
            for _ in 0..4 {
                schedule.on_begun(Duration::ZERO);
                schedule.on_read(&reading, Duration::ZERO);
            }
        };
        read_often(&mut schedule);

        assert_eq!(pause(&schedule, server("a", 20_000)), Some(125));
        assert_eq!(pause(&schedule, server("a", 20_001)), Some(50), "a client");
        assert_eq!(pause(&schedule, server("a", 19_000)), Some(10));
        assert_eq!(pause(&schedule, server("restarted", 20_000)), Some(10));
        schedule.on_event(Duration::ZERO);
        assert_eq!(pause(&schedule, server("a", 20_000)), Some(10));

        read_often(&mut schedule);
        assert_eq!(pause(&schedule, server("a", 20_000)), Some(50), "events keep coming");
        assert_eq!(pause(&schedule, server("restarted", 20_000)), Some(10));
    }
}
