//! Gateway processes. They can be started, killed and paused, and can have wrong clocks.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use antiphon_core::{
    Config, Event, ExpectedRegion, Incarnation, Now, OrderEntry, policy::Policy,
    regions::SignedEntry,
};
use antiphon_node_list::{NodesQuery, NodesView};

use crate::{
    broker::ConnectionId,
    machine::Machine,
    world::{FoldedPing, KeptList},
};

/// The wall-clock time at the start of a simulation: 2026-11-24 00:00 UTC.
pub const BEGIN: Duration = Duration::from_secs(1_795_478_400);

/// A number that changes when a process starts and when it ends. Events for an earlier number are
/// discarded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Generation(pub(crate) u64);

/// The error of a clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Skew {
    /// The clock is ahead.
    Ahead(Duration),
    /// The clock is behind.
    Behind(Duration),
}

/// The files that a gateway keeps for its next start, apart from the list of regions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Files {
    pub(crate) orders: Vec<OrderEntry>,
    pub(crate) regions: Vec<ExpectedRegion>,
    pub(crate) nodes: Vec<NodesView>,
}

/// A host for a gateway, with the state of its process.
#[derive(Debug)]
pub(crate) struct Process {
    /// The host name, which other gateways dial.
    pub(crate) name: String,
    pub(crate) config: Config,
    /// The content of the policy file, if there is one.
    pub(crate) policy: Option<Policy>,
    /// The files that the last process has left in the state directory.
    pub(crate) files: Files,
    /// The last copy of these files.
    pub(crate) backup: Files,
    /// The list of regions in the state directory.
    pub(crate) entries: Vec<Arc<SignedEntry>>,
    pub(crate) gossip: crate::world::Gossip,
    pub(crate) machine: Option<Box<dyn Machine>>,
    /// The list of nodes of a running gateway with monitors.
    pub(crate) nodes: Option<KeptList>,
    pub(crate) generation: Generation,
    pub(crate) started: Duration,
    /// The highest incarnation of its earlier starts.
    pub(crate) incarnation_max: Incarnation,
    pub(crate) skew: Skew,
    /// The events that wait in the sockets while the process is paused by a signal. `None` while it
    /// is running.
    pub(crate) paused: Option<VecDeque<Event>>,
    /// The earliest scheduled wake-up.
    pub(crate) due: Option<Duration>,
    pub(crate) connection: Option<ConnectionId>,
    /// The number of failed attempts to connect to the broker, since the last connection.
    pub(crate) failed_connects: u32,
    /// The connection that a broker with real timers still holds after the host has failed, and the bytes
    /// that still fit into its socket.
    pub(crate) dead_connection: Option<(ConnectionId, usize)>,
    /// The time of the last failure or pause, from which such a broker has got no answers.
    pub(crate) silent_since: Duration,
    /// The arrival time of the latest message to the broker. Later messages do not overtake it.
    pub(crate) to_broker: Duration,
    /// The arrival time of the latest message from the broker. Later messages do not overtake it.
    pub(crate) from_broker: Duration,
    /// The arrival time of the latest messages from the broker, and how many of them have not
    /// arrived.
    pub(crate) expected: (Duration, u32),
    /// True if the process accepts connections but never answers on them.
    pub(crate) mute: bool,
    /// The longest time for which the process waits for a processor, if its host is overloaded.
    pub(crate) busy: Option<Duration>,
    /// True if the host has failed, so that its operating system answers nothing.
    pub(crate) powered_off: bool,
    pub(crate) leaving: Leaving,
    /// True if the certificate has expired.
    pub(crate) expired: bool,
    /// True if the process has no free file descriptors.
    pub(crate) full: bool,
    /// The time of the latest wake-ups and their number, to detect a machine that never comes to
    /// rest.
    pub(crate) ticks: (Duration, u32),
    /// The folded pings that the machine handles before its next event. At most those of one ping
    /// interval on each link.
    pub(crate) folded: Vec<FoldedPing>,
    /// The bytes that were sent and received on links, by all processes of this host.
    pub(crate) link_bytes: u64,
}

/// The state of a drain, and the step that follows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leaving {
    No,
    ForGood,
    /// Its next start is due, and waits for the end of the drain.
    ToRestart,
}

impl Process {
    pub(crate) fn new(name: String, config: Config) -> Self {
        Self {
            name,
            config,
            policy: None,
            files: Files::default(),
            backup: Files::default(),
            entries: Vec::new(),
            gossip: crate::world::Gossip::default(),
            machine: None,
            nodes: None,
            generation: Generation(0),
            started: Duration::ZERO,
            incarnation_max: Incarnation(0),
            skew: Skew::Ahead(Duration::ZERO),
            paused: None,
            due: None,
            connection: None,
            failed_connects: 0,
            dead_connection: None,
            silent_since: Duration::ZERO,
            to_broker: Duration::ZERO,
            from_broker: Duration::ZERO,
            expected: (Duration::ZERO, 0),
            mute: false,
            busy: None,
            powered_off: false,
            leaving: Leaving::No,
            expired: false,
            full: false,
            ticks: (Duration::ZERO, 0),
            folded: Vec::new(),
            link_bytes: 0,
        }
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.machine.is_some()
    }

    /// Returns the files that are on the host, whether its gateway runs or not.
    pub(crate) fn files_on_disk(&self, now: Duration) -> Files {
        self.current_files(now).unwrap_or_else(|| self.files.clone())
    }

    /// Returns the files that the running gateway has written.
    pub(crate) fn current_files(&self, now: Duration) -> Option<Files> {
        let gateway = self.machine.as_ref()?.gateway()?;
        let page = |after| {
            let query = NodesQuery { after, ..NodesQuery::everything() };
            Some(self.nodes.as_ref()?.list.page(&query, self.clocks(now)))
        };
        let next = |before: &NodesView| {
            let last = before.nodes.last().filter(|_| before.more)?;
            page(Some(last.name.clone()))
        };
        Some(Files {
            orders: gateway.stored_orders(),
            regions: gateway.expected_regions(),
            nodes: std::iter::successors(page(None), next).collect(),
        })
    }

    /// Records that a message from the broker will arrive at this time.
    pub(crate) fn expect_message(&mut self, at: Duration) {
        let (latest, count) = self.expected;
        self.expected = if latest == at { (at, count + 1) } else { (at, 1) };
    }

    /// Records that a message has arrived. Returns true if more messages arrive at the same time.
    pub(crate) fn on_message(&mut self, now: Duration) -> bool {
        let (latest, count) = &mut self.expected;
        if *latest != now {
            return false;
        }
        *count = count.saturating_sub(1);
        *count > 0
    }

    /// Returns true if the process answers on new connections. A process that waits for a processor
    /// does so too, a little later.
    pub(crate) fn answers(&self) -> bool {
        self.is_alive() && (self.paused.is_none() || self.busy.is_some()) && !self.mute
    }

    /// Returns the time on the monotonic clock and on the wall clock of this process.
    pub(crate) fn clocks(&self, now: Duration) -> Now {
        let truth = BEGIN + now;
        let unix = match self.skew {
            Skew::Ahead(by) => truth + by,
            Skew::Behind(by) => truth.saturating_sub(by),
        };
        Now { mono: now.saturating_sub(self.started), unix }
    }
}
