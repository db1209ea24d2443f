//! One node in the list, and how its state changes.

use std::{sync::Arc, time::Duration};

use antiphon_admin::nodes::{NodeState, NodeView};
use antiphon_core::Now;

/// The text between the collectives of a node. Their names contain no blanks.
pub(super) const BETWEEN: &str = " ";
/// Time after its shutdown event within which a node disconnects. Otherwise the event was false.
const STOP_TIME: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Node {
    pub(super) server: Arc<str>,
    /// Its collectives, separated by [`BETWEEN`].
    pub(super) collectives: Arc<str>,
    pub(super) since_secs: u64,
    pub(super) state: State,
    /// When a gateway of the region noticed the state. The latest state counts.
    pub(super) changed_ms: u64,
    /// The version of the list with this state.
    pub(super) version: u64,
    /// The last reading that showed the node.
    pub(super) reading: u64,
    /// Its latest connection in that reading.
    pub(super) connection: u64,
    pub(super) twice: Twice,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Connected,
    /// It is connected, but its shutdown event arrived at this time.
    Stopping {
        at_secs: u64,
        at: Duration,
    },
    /// No reading has shown it since this monotonic time. It may be changing to another server, so
    /// it still counts as connected.
    Missed {
        absence: Absence,
        since: Duration,
    },
    Absent(Absence),
}

impl State {
    /// Returns the date in this state, in seconds since 1970-01-01 UTC.
    pub(super) fn date_mut(&mut self) -> Option<&mut u64> {
        match self {
            Self::Connected => None,
            Self::Stopping { at_secs, .. } => Some(at_secs),
            Self::Missed { absence, .. } | Self::Absent(absence) => Some(&mut absence.seen_secs),
        }
    }
}

/// The facts about a node that is not connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Absence {
    pub(super) seen_secs: u64,
    /// True if its server closed the connection because the node did not answer.
    pub(super) silent: bool,
}

/// The readings that showed several connections with the node's name. A single one proves nothing,
/// because a node has two while it changes servers.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Twice {
    /// True if the current reading has.
    pub(super) now: bool,
    /// The number of readings in a row that have, up to two.
    readings: u8,
}

impl Twice {
    pub(super) const LASTING: Self = Self { now: false, readings: 2 };

    pub(super) fn end_reading(&mut self) {
        let readings = if self.now { self.readings + 1 } else { 0 };
        *self = Self { now: false, readings: readings.min(Self::LASTING.readings) };
    }

    pub(super) fn is_lasting(self) -> bool {
        self.readings == Self::LASTING.readings
    }
}

impl Node {
    /// Takes the news that a reading which began at `begun` shows the node. Returns true if that
    /// changes nothing for other gateways.
    pub(super) fn is_still(&mut self, found: &Self, begun: Duration) -> bool {
        match self.state {
            State::Absent(_) => return false,
            State::Stopping { at, .. } if begun < at + STOP_TIME => {}
            State::Connected | State::Stopping { .. } | State::Missed { .. } => {
                self.state = State::Connected;
            }
        }
        self.since_secs == found.since_secs
            && self.server == found.server
            && self.collectives == found.collectives
    }

    /// Takes the news of a shutdown event.
    pub(super) fn stopping(&mut self, now: Now) {
        match self.state {
            // A node may end its subscriptions, and wait for its actions before it sends the event.
            State::Connected | State::Stopping { .. } | State::Missed { .. } => {
                self.state = State::Stopping { at_secs: now.unix.as_secs(), at: now.mono };
            }
            State::Absent(_) => {}
        }
    }

    /// Takes the news that a complete reading does not show the node. `read_secs` is the time of the
    /// one before.
    pub(super) fn miss(&mut self, read_secs: u64, return_time: Duration, now: Duration) {
        self.state = match self.state {
            State::Connected => {
                let absence = Absence { seen_secs: read_secs.max(self.since_secs), silent: false };
                State::Missed { absence, since: now }
            }
            State::Stopping { at_secs, .. } => {
                State::Absent(Absence { seen_secs: at_secs, silent: false })
            }
            State::Missed { absence, since } if since + return_time <= now => {
                State::Absent(absence)
            }
            State::Missed { .. } | State::Absent(_) => self.state,
        };
    }

    pub(super) fn shares_collective(&self, other: &Self) -> bool {
        let has = |name| other.collectives.split(BETWEEN).any(|theirs| theirs == name);
        self.collectives.split(BETWEEN).any(has)
    }

    /// Returns the parts of the state that the end of a reading can change for other gateways.
    pub(super) fn shown(&self) -> (Option<Absence>, bool) {
        (self.absence(), self.twice.is_lasting())
    }

    pub(super) fn absence(&self) -> Option<Absence> {
        match self.state {
            State::Absent(absence) => Some(absence),
            State::Connected | State::Stopping { .. } | State::Missed { .. } => None,
        }
    }

    /// Returns when the node was last seen, if the last complete reading did not show it. Unlike for
    /// [`Self::absence`], a node that may be changing servers counts, because it misses requests too.
    pub(super) fn disconnected_at_secs(&self) -> Option<u64> {
        match self.state {
            State::Missed { absence, .. } | State::Absent(absence) => Some(absence.seen_secs),
            State::Connected | State::Stopping { .. } => None,
        }
    }

    pub(super) fn view(&self, name: &str, read_secs: u64) -> NodeView {
        let (state, seen_secs) = match self.state {
            State::Connected | State::Stopping { .. } => {
                (NodeState::Connected, read_secs.max(self.since_secs))
            }
            State::Missed { absence, .. } => (NodeState::Connected, absence.seen_secs),
            State::Absent(Absence { seen_secs, silent: true }) => (NodeState::Silent, seen_secs),
            State::Absent(Absence { seen_secs, silent: false }) => (NodeState::Left, seen_secs),
        };
        let collectives = self.collectives.split(BETWEEN).filter(|name| !name.is_empty());
        NodeView {
            name: name.to_owned(),
            state,
            collectives: collectives.map(str::to_owned).collect(),
            server: self.server.to_string(),
            since_secs: self.since_secs,
            seen_secs,
            changed_ms: self.changed_ms,
            duplicate: self.twice.is_lasting(),
        }
    }
}
