//! Readings of the broker's servers.

use std::{collections::BTreeSet, time::Duration};

use antiphon_core::Now;
use antiphon_wire::{Agent, Collective};

use super::{NodeList, millis};
use crate::{
    Ending, Reading, ServerGlance, Sight,
    node::{BETWEEN, Node, Profile, State},
};

/// Limit for the names of a node's agents, in bytes. With more, its agents count as unknown.
const AGENT_BYTES_MAX: usize = 4096;

/// A node in the subscriptions of a connection.
#[derive(Clone, Copy, Debug)]
pub struct FoundNode<'a> {
    /// Its identity.
    pub name: &'a str,
    /// The name of its server, or the URL of the server's monitor if it has none.
    pub server: &'a str,
    /// The id of its server.
    pub server_id: &'a str,
    /// A number that distinguishes the connection from all others.
    pub connection: u64,
    /// The time when the connection began, since 1970-01-01 UTC.
    pub since: Duration,
    /// Its collectives.
    pub collectives: &'a BTreeSet<Collective>,
    /// Its agents.
    pub agents: &'a BTreeSet<Agent>,
}

impl NodeList {
    /// Takes a glance at the servers whose monitors answer. Returns true if they have to be read now.
    pub fn on_glance(&mut self, servers: &[ServerGlance], now: Now) -> bool {
        let is_left_to_sibling =
            |server: &ServerGlance| self.cluster.is_read_before(&self.gateway, &server.id);
        if !servers.is_empty() && servers.iter().all(is_left_to_sibling) {
            self.stop_reading(now);
            return false;
        }
        self.schedule.is_due(servers, self.poll, now.mono)
    }

    /// Notes that this gateway no longer follows its servers, for example without a broker connection.
    pub fn stop_reading(&mut self, now: Now) {
        self.schedule.want(now.mono);
        if self.cluster.set_own(None, now.mono) {
            self.review(now);
        }
    }

    /// Begins a reading.
    pub fn begin(&mut self, now: Now) {
        self.reading += 1;
        self.begun = self.correct_for_clock_jump(now);
        self.omitted = 0;
        self.schedule.on_begun(now.mono);
    }

    /// Adds a node that the current reading shows.
    pub fn found(&mut self, found: &FoundNode<'_>) {
        let profile = self.intern_profile(profile_of(found));
        let mut new = Node::new(found.name, profile, found.since.as_secs());
        new.connection = found.connection;
        let is_full = self.nodes.len() >= self.nodes_max;
        let Some(node) = self.nodes.get_mut(found.name) else {
            if is_full {
                self.omitted += 1;
            } else {
                new.reading = self.reading;
                new.seen_secs = self.begun.unix.as_secs();
                new.mark_changed(&mut self.version, self.begun);
                self.nodes.insert(found.name.into(), Box::new(new));
            }
            return;
        };
        if node.reading == self.reading {
            node.twice.now |= node.connection != new.connection && node.shares_collective(&new);
            // A node that has just changed servers may be listed by both.
            if (node.since_secs, node.connection) >= (new.since_secs, new.connection) {
                return;
            }
        }
        node.reading = self.reading;
        node.connection = new.connection;
        // The same holds if a sibling reads the other server.
        let server = node.profile.server_id.as_str();
        let is_elsewhere = server != found.server_id
            && node.state == State::Connected
            && self.cluster.exists(server)
            && !self.cluster.is_ours(server);
        if is_elsewhere && (node.since_secs, server) > (new.since_secs, found.server_id) {
            return;
        }
        if node.on_found(new, self.begun) {
            node.mark_changed(&mut self.version, self.begun);
        }
        if let Some(due) = node.notice_expiry() {
            self.schedule.want(due);
        }
    }

    /// Ends a reading. The nodes that it has not shown on their servers are no longer connected.
    pub fn end(&mut self, reading: Reading, now: Now) {
        let date = self.correct_for_clock_jump(now);
        self.schedule.on_read(&reading, now.mono);
        let Reading { servers, collectives, has_bridges, failure, cost: _ } = reading;
        let read: BTreeSet<String> = servers.iter().map(|server| server.id.clone()).collect();
        self.unexplained = 0;
        self.clamp_future_dates(date.unix);
        for node in self.nodes.values_mut().filter(|node| read.contains(&node.profile.server_id)) {
            let before = (node.state, node.twice.is_lasting());
            if node.reading != self.reading && !node.is_seen_to_be_absent() {
                node.miss(Ending::Closed, now.mono);
                self.unexplained += usize::from(!node.has_stopped());
            }
            // An incomplete reading may have missed the second connection.
            if failure.is_none() || node.twice.now || node.state != State::Connected {
                node.twice.end_reading();
            }
            if before != (node.state, node.twice.is_lasting()) {
                node.mark_changed(&mut self.version, date);
            }
        }
        let sight = Sight {
            named: servers.into_iter().flat_map(|server| server.routes).collect(),
            read,
            read_secs: date.unix.as_secs(),
            collectives,
            has_bridges,
            omitted: self.omitted,
            failure,
        };
        self.cluster.set_own(Some(sight), now.mono);
        self.last_reading = self.reading;
        self.last_begun_ms = millis(self.begun.unix);
        self.review(now);
    }

    /// Returns true if the last reading missed nodes, and it is unknown how their connections ended.
    pub fn has_unexplained(&self) -> bool {
        self.unexplained > 0
    }

    /// Notes when and how the connection of a node ended.
    pub fn closed(&mut self, closed: &FoundNode<'_>, until: Duration, ending: Ending) {
        if let Some(node) = self.nodes.get_mut(closed.name)
            && let State::Missed { since, .. } = node.state
            && node.since_secs == closed.since.as_secs()
            && since >= self.begun.mono
        {
            // The broker has a clock of its own.
            node.seen_secs = until.min(self.begun.unix).as_secs().max(node.seen_secs);
            node.state = State::Missed { ending, since };
            node.mark_changed(&mut self.version, self.begun);
            self.unexplained = self.unexplained.saturating_sub(1);
        }
    }
}

fn profile_of(found: &FoundNode<'_>) -> Profile {
    let collectives: Vec<&str> = found.collectives.iter().map(Collective::as_str).collect();
    let agents: Vec<&str> = found.agents.iter().map(Agent::as_str).collect();
    Profile {
        server_id: found.server_id.to_owned(),
        server: found.server.to_owned(),
        collectives: collectives.join(BETWEEN),
        agents: Some(agents.join(BETWEEN)).filter(|agents| agents.len() <= AGENT_BYTES_MAX),
    }
}
