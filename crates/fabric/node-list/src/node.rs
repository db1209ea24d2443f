//! One node in the list, and how its state changes.

use std::{sync::Arc, time::Duration};

use antiphon_core::Now;
use antiphon_wire::reach::{Scope, SenderHash};

use crate::{Ending, NodeDetails, NodeState, NodeView, Notice, NoticeKind};

/// The text between the collectives or agents of a node. Their names contain no blanks.
pub(crate) const BETWEEN: &str = " ";
/// Time after its shutdown event within which a node disconnects. Otherwise the event was false.
const STOP_TIME: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) hash: SenderHash,
    pub(crate) profile: Arc<Profile>,
    pub(crate) since_secs: u64,
    pub(crate) seen_secs: u64,
    pub(crate) state: State,
    /// The time when a reading showed the state.
    pub(crate) changed_ms: u64,
    pub(crate) notice: Notice,
    /// The time when this gateway learnt of the notice, in seconds on the monotonic clock.
    notice_secs: u64,
    /// The version of the list with this state.
    pub(crate) version: u64,
    /// The last reading of this gateway that showed the node, or zero.
    pub(crate) reading: u64,
    /// Its latest connection in that reading.
    pub(crate) connection: u64,
    pub(crate) twice: Twice,
    /// True if no gateway has read its server recently, so that it may have left long ago.
    pub(crate) is_unread: bool,
}

/// The facts that many nodes have in common.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Profile {
    /// See [`NodeDetails::server_id`].
    pub(crate) server_id: String,
    /// See [`crate::FoundNode::server`].
    pub(crate) server: String,
    /// The collectives, separated by [`BETWEEN`].
    pub(crate) collectives: String,
    /// The agents in the same form; `None` if they are unknown.
    pub(crate) agents: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Connected,
    /// It has not been connected since this monotonic time. It misses requests, but operators still see it
    /// as connected, because it may be changing to another server.
    Missed {
        ending: Ending,
        since: Duration,
    },
    Left(Ending),
}

/// The state of a node for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    Connected,
    /// It has announced its stop.
    Stopped,
    /// It is not connected, and has announced no stop.
    Vanished,
}

/// The readings that showed several connections with the node's name. A single one proves nothing,
/// because a node has two while it changes servers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Twice {
    /// True if the current reading has.
    pub(crate) now: bool,
    /// The number of readings in a row that have, up to two.
    readings: u8,
}

impl Twice {
    pub(crate) const LASTING: Self = Self { now: false, readings: 2 };

    pub(crate) fn end_reading(&mut self) {
        let readings = if self.now { self.readings + 1 } else { 0 };
        *self = Self { now: false, readings: readings.min(Self::LASTING.readings) };
    }

    pub(crate) fn is_lasting(self) -> bool {
        self.readings == Self::LASTING.readings
    }
}

impl Profile {
    /// Returns whether such nodes are in a scope, or `None` if that depends on their unknown agents.
    pub(crate) fn matches(&self, scope: &Scope) -> Option<bool> {
        let is_member = words(&self.collectives).any(|name| name == scope.collective.as_str());
        let Some(agent) = scope.agent.as_ref().filter(|_| is_member) else {
            return Some(is_member);
        };
        Some(words(self.agents.as_ref()?).any(|name| name == agent.as_str()))
    }

    /// Returns the name that the server gives its clients, which is its id if it has none. The URL of its
    /// monitor may be the same on all machines.
    pub(crate) fn server_name(&self) -> &str {
        let is_url = self.server.starts_with("http://") || self.server.starts_with("https://");
        if is_url { &self.server_id } else { &self.server }
    }
}

impl Node {
    /// Creates a connected node.
    pub(crate) fn new(name: &str, profile: Arc<Profile>, since_secs: u64) -> Self {
        Self {
            hash: SenderHash::of(name),
            profile,
            since_secs,
            seen_secs: 0,
            state: State::Connected,
            changed_ms: 0,
            notice: Notice::default(),
            notice_secs: 0,
            version: 0,
            reading: 0,
            connection: 0,
            twice: Twice::default(),
            is_unread: false,
        }
    }

    pub(crate) fn of_view(view: &NodeView, profile: Arc<Profile>, now: Duration) -> Self {
        let ending = view.details.as_ref().and_then(|details| details.ending);
        let state = match view.state {
            NodeState::Connected => {
                ending.map_or(State::Connected, |ending| State::Missed { ending, since: now })
            }
            NodeState::Silent => State::Left(Ending::Silent),
            NodeState::Left => State::Left(ending.unwrap_or(Ending::Closed)),
        };
        Self {
            seen_secs: view.seen_secs,
            state,
            changed_ms: view.changed_ms,
            notice: view.details.as_ref().and_then(|details| details.notice).unwrap_or_default(),
            notice_secs: now.as_secs(),
            twice: if view.duplicate { Twice::LASTING } else { Twice::default() },
            ..Self::new(&view.name, profile, view.since_secs)
        }
    }

    /// Makes the node a part of the next copies.
    pub(crate) fn mark_for_copies(&mut self, list_version: &mut u64) {
        *list_version += 1;
        self.version = *list_version;
    }

    /// Dates a change that a reading has shown, so that it replaces the entries of siblings.
    pub(crate) fn mark_changed(&mut self, list_version: &mut u64, now: Now) {
        self.changed_ms = millis(now.unix).max(self.changed_ms.saturating_add(1));
        self.mark_for_copies(list_version);
    }

    /// Takes the connection that a reading shows. Returns true if that is news for siblings.
    pub(crate) fn on_found(&mut self, found: Self, begun: Now) -> bool {
        let has_reconnected = self.state != State::Connected || self.since_secs != found.since_secs;
        let is_overdue = self.notice_expiry().is_some_and(|expiry| expiry <= begun.mono);
        let is_disproved = match self.notice.kind {
            NoticeKind::None => false,
            // The event may be about a connection that no reading has shown before.
            NoticeKind::Stopped => {
                is_overdue || (has_reconnected && found.since_secs >= self.seen_secs)
            }
            NoticeKind::Restarted => is_overdue || has_reconnected,
            NoticeKind::Dismissed => true,
        };
        if is_disproved {
            self.set_notice(NoticeKind::None, begun);
        }
        let is_news = is_disproved || has_reconnected || self.profile != found.profile;
        self.profile = found.profile;
        self.since_secs = found.since_secs;
        self.seen_secs = begun.unix.as_secs();
        self.state = State::Connected;
        is_news
    }

    /// Takes the news that the node is not connected.
    pub(crate) fn miss(&mut self, ending: Ending, now: Duration) {
        self.state = match self.state {
            State::Connected => State::Missed { ending, since: now },
            State::Missed { since, .. } => State::Missed { ending, since },
            State::Left(_) => State::Left(ending),
        };
    }

    pub(crate) fn set_notice(&mut self, kind: NoticeKind, now: Now) {
        let at_ms = millis(now.unix).max(self.notice.at_ms.saturating_add(1));
        self.notice = Notice { at_ms, kind };
        self.notice_secs = now.mono.as_secs();
    }

    /// Takes the notice of a sibling's entry if it is later. Returns true if it was.
    pub(crate) fn take_notice(&mut self, theirs: &Self, now: Duration) -> bool {
        let is_later = theirs.notice > self.notice;
        if is_later {
            self.notice = theirs.notice;
            self.notice_secs = now.as_secs();
        }
        is_later
    }

    /// Returns the time from which a reading that shows the node disproves its stop.
    pub(crate) fn notice_expiry(&self) -> Option<Duration> {
        self.has_stopped().then(|| Duration::from_secs(self.notice_secs) + STOP_TIME)
    }

    /// Takes the connection and the state of a sibling's entry.
    pub(crate) fn replace_with(&mut self, theirs: Self) {
        let Self { notice, notice_secs, version, reading, connection, .. } = *self;
        *self = Self { notice, notice_secs, version, reading, connection, ..theirs };
    }

    /// Returns the order of two entries for one node. All gateways break a tie in the same way.
    pub(crate) fn rank(&self) -> impl Ord + use<'_> {
        let ending = self.ending().filter(|_| self.is_seen_to_be_absent());
        (self.changed_ms, self.since_secs, &self.profile, ending)
    }

    /// Returns true if this entry has the connection to which the node has moved. The reader of the old
    /// server may notice the end of the `old` one later.
    pub(crate) fn follows_move_from(&self, old: &Self) -> bool {
        self.state == State::Connected
            && (old.state != State::Connected || self.profile.server_id != old.profile.server_id)
            && self.since_secs > old.since_secs
    }

    /// Returns true if two entries differ in what was read.
    pub(crate) fn contradicts(&self, other: &Self) -> bool {
        let facts = |node: &Self| (node.is_seen_to_be_absent(), node.since_secs);
        self.profile != other.profile || facts(self) != facts(other)
    }

    /// Returns true if two entries differ in more than their dates and notices.
    pub(crate) fn differs_from(&self, other: &Self) -> bool {
        let shown = |node: &Self| (node.ending(), node.has_left(), node.twice.is_lasting());
        self.contradicts(other) || shown(self) != shown(other)
    }

    pub(crate) fn shares_collective(&self, other: &Self) -> bool {
        let has = |name| words(&other.profile.collectives).any(|theirs| theirs == name);
        words(&self.profile.collectives).any(has)
    }

    /// Returns true if a reading of the node's own server has missed it.
    pub(crate) fn is_seen_to_be_absent(&self) -> bool {
        self.ending().is_some_and(|ending| ending != Ending::ServerGone)
    }

    pub(crate) fn has_left(&self) -> bool {
        matches!(self.state, State::Left(_))
    }

    /// Returns true if the node has announced the end of the connection that was last read.
    pub(crate) fn has_stopped(&self) -> bool {
        matches!(self.notice.kind, NoticeKind::Stopped | NoticeKind::Restarted)
    }

    /// Returns true if the node was connected at or after this date, and is not dismissed.
    pub(crate) fn is_known(&self, oldest_secs: u64) -> bool {
        self.notice.kind != NoticeKind::Dismissed
            && ((self.state == State::Connected && !self.is_unread)
                || self.seen_secs >= oldest_secs)
    }

    pub(crate) fn presence(&self) -> Presence {
        if self.state == State::Connected && self.notice.kind != NoticeKind::Stopped {
            Presence::Connected
        } else if self.has_stopped() {
            Presence::Stopped
        } else {
            Presence::Vanished
        }
    }

    pub(crate) fn view(&self, name: &str, read_secs: u64) -> NodeView {
        let (state, seen_secs) = match self.state {
            State::Connected => (NodeState::Connected, self.seen_secs.max(read_secs)),
            State::Missed { .. } => (NodeState::Connected, self.seen_secs),
            State::Left(Ending::Silent) => (NodeState::Silent, self.seen_secs),
            State::Left(Ending::Closed | Ending::ServerGone) => (NodeState::Left, self.seen_secs),
        };
        NodeView {
            name: name.to_owned(),
            state,
            collectives: words(&self.profile.collectives).map(str::to_owned).collect(),
            server: self.profile.server.clone(),
            since_secs: self.since_secs,
            seen_secs: seen_secs.max(self.since_secs),
            changed_ms: self.changed_ms,
            duplicate: self.twice.is_lasting(),
            details: None,
        }
    }

    /// Returns the details for a page in which the node's list of agents has this number.
    pub(crate) fn details(&self, agents: Option<usize>) -> NodeDetails {
        NodeDetails {
            server_id: self.profile.server_id.clone(),
            agents,
            ending: self.ending(),
            notice: Some(self.notice).filter(|notice| *notice != Notice::default()),
        }
    }

    fn ending(&self) -> Option<Ending> {
        match self.state {
            State::Connected => None,
            State::Missed { ending, .. } | State::Left(ending) => Some(ending),
        }
    }
}

/// Returns the names in a text that separates them by [`BETWEEN`].
pub(crate) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split_ascii_whitespace()
}

pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
