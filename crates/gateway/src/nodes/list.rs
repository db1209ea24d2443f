//! The list in memory: merges readings of the brokers and the lists of other gateways.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
    time::Duration,
};

use antiphon_admin::nodes::{NodeCounts, NodeState, NodeView, NodesQuery, NodesView};
use antiphon_core::Now;
use antiphon_wire::Collective;

use super::{
    calendar::Calendar,
    node::{Absence, BETWEEN, Node, State, Twice},
};

/// Limit for the nodes of a region, including those that have left. Each takes about 270 bytes. If
/// the list is full, new nodes replace those that left first.
pub(super) const NODES_MAX: usize = 250_000;
/// Time for which a node that has left is remembered.
pub(super) const KEPT_FOR: Duration = Duration::from_secs(30 * 86_400);
/// Time for which clients learn of a node that is not connected. `antiphon nodes` lists it for as long
/// by default.
const REPORTED_FOR: Duration = Duration::from_secs(86_400);
/// Limit for the nodes in one answer, which are less than a megabyte after compression.
const PAGE_LEN_MAX: usize = 10_000;
/// The time by which the clock of another gateway of the region may be ahead of ours.
const SKEW_MAX: Duration = Duration::from_secs(300);

/// The nodes of a region, by name.
#[derive(Debug)]
pub(super) struct NodeList {
    nodes: BTreeMap<Box<str>, Node>,
    /// The names of servers and the lists of collectives, which many nodes have in common.
    texts: BTreeSet<Arc<str>>,
    calendar: Calendar,
    /// Grows with each change.
    version: u64,
    /// The number of the current reading. After a reading, no node has this number.
    reading: u64,
    /// When the current reading began.
    begun: Now,
    /// When the brokers were last read completely; zero: never.
    read_secs: u64,
    /// The reason why the latest reading was incomplete, or an empty text.
    problem: String,
    counts: NodeCounts,
    /// The number of nodes that the last reading missed, and whose connections ended in an unknown
    /// way.
    unexplained: usize,
    /// [`NODES_MAX`], or less in a test.
    pub(super) nodes_max: usize,
}

/// A node in the subscriptions of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FoundNode<'a> {
    pub(crate) name: &'a str,
    pub(crate) server: &'a str,
    /// A number that distinguishes the connection from all others.
    pub(crate) connection: u64,
    /// When the connection began, since 1970-01-01 UTC.
    pub(crate) since: Duration,
    pub(crate) collectives: &'a BTreeSet<Collective>,
}

impl NodeList {
    /// Creates an empty list. The version begins with the time, so that it grows with each start of
    /// the gateway.
    pub(super) fn new(now: Now) -> Self {
        Self {
            nodes: BTreeMap::new(),
            texts: BTreeSet::new(),
            calendar: Calendar::new(now),
            version: millis(now.unix),
            reading: 1,
            begun: now,
            read_secs: 0,
            problem: String::new(),
            counts: NodeCounts::default(),
            unexplained: 0,
            nodes_max: NODES_MAX,
        }
    }

    pub(super) fn begin(&mut self, now: Now) {
        self.reading += 1;
        self.begun = self.steady(now);
        self.counts.omitted = 0;
    }

    pub(super) fn found(&mut self, found: &FoundNode<'_>) {
        let (server, since_secs) = (self.share(found.server), found.since.as_secs());
        let collectives: Vec<&str> = found.collectives.iter().map(Collective::as_str).collect();
        let collectives = self.share(&collectives.join(BETWEEN));
        let (version, reading) = (self.version + 1, self.reading);
        let mut new = Node {
            server,
            collectives,
            since_secs,
            state: State::Connected,
            changed_ms: millis(self.begun.unix),
            version,
            reading,
            connection: found.connection,
            twice: Twice::default(),
        };
        let full = self.nodes.len() >= self.nodes_max;
        if let Some(node) = self.nodes.get_mut(found.name) {
            if node.reading == reading {
                node.twice.now |= node.connection != new.connection && node.shares_collective(&new);
                // A node that has just changed servers may be listed by both.
                if (node.since_secs, node.connection) >= (since_secs, new.connection) {
                    return;
                }
            }
            (node.reading, node.connection) = (reading, new.connection);
            if node.is_still(&new, self.begun.mono) {
                return;
            }
            new.changed_ms = new.changed_ms.max(node.changed_ms + 1);
            new.twice = node.twice;
        } else if full {
            self.counts.omitted += 1;
            return;
        }
        self.version = version;
        self.nodes.insert(found.name.into(), new);
    }

    /// Notes the shutdown event of a node. Any client can publish one, so it only counts if a
    /// reading confirms it.
    pub(super) fn stopping(&mut self, name: &str, now: Now) {
        let now = self.steady(now);
        if let Some(node) = self.nodes.get_mut(name) {
            node.stopping(now);
        }
    }

    /// Ends a reading. If it was complete, nodes that it did not show are absent: at once after
    /// their shutdown event, and otherwise when they have not returned within `return_time`.
    pub(super) fn end(&mut self, problem: Option<&str>, return_time: Duration, now: Now) {
        let now = self.steady(now);
        self.problem = problem.unwrap_or_default().to_owned();
        self.unexplained = 0;
        self.limit_dates(now.unix);
        for node in self.nodes.values_mut() {
            let before = node.shown();
            let is_found = node.reading == self.reading;
            if problem.is_none() && !is_found {
                let is_new = node.state == State::Connected;
                self.unexplained += usize::from(is_new);
                node.miss(self.read_secs, return_time, now.mono);
            }
            // An incomplete reading may have missed the second connection.
            if problem.is_none() || node.twice.now {
                node.twice.end_reading();
            }
            if node.shown() != before {
                self.version += 1;
                node.version = self.version;
                node.changed_ms = millis(now.unix).max(node.changed_ms + 1);
            }
        }
        if problem.is_none() {
            self.read_secs = now.unix.as_secs();
        }
        self.reading += 1;
        self.forget(now.unix);
        self.count();
    }

    /// Notes when and how the connection of a node ended.
    pub(super) fn closed(&mut self, closed: &FoundNode<'_>, until: Duration, silent: bool) {
        if let Some(node) = self.nodes.get_mut(closed.name)
            && let State::Missed { absence, .. } = &mut node.state
            && node.since_secs == closed.since.as_secs()
        {
            // The broker has a clock of its own.
            let seen_secs = until.as_secs().min(self.read_secs).max(absence.seen_secs);
            *absence = Absence { seen_secs, silent };
            self.unexplained = self.unexplained.saturating_sub(1);
        }
    }

    /// Returns the time for new dates. When the calendar follows a jump of the clock, the dates that
    /// this gateway has noted move with it.
    fn steady(&mut self, now: Now) -> Now {
        let before = self.calendar.left_at(now);
        let now = self.calendar.steady(now);
        let Some(before) = before.filter(|before| *before != now) else { return now };
        let run = before.unix.saturating_sub(before.mono).as_secs()..=before.unix.as_secs();
        let redate = |secs: &mut u64| {
            if run.contains(secs) {
                *secs = now.unix.as_secs().saturating_sub(run.end() - *secs);
            }
        };
        redate(&mut self.read_secs);
        for node in self.nodes.values_mut().filter(|node| node.reading > 0) {
            node.state.date_mut().into_iter().for_each(redate);
            self.version += 1;
            (node.version, node.changed_ms) = (self.version, millis(now.unix));
        }
        now
    }

    /// Moves dates in the future to the present. They were noted by a clock that was ahead, and
    /// would win against everything that is noticed from now on.
    fn limit_dates(&mut self, now: Duration) {
        let latest = now + SKEW_MAX;
        if self.read_secs > latest.as_secs() {
            self.read_secs = now.as_secs();
        }
        for node in self.nodes.values_mut() {
            if node.changed_ms > millis(latest) {
                node.changed_ms = millis(now);
            }
            // Our own clock may be the wrong one. The node would then seem to have left long ago.
            if let Some(secs) = node.state.date_mut().filter(|_| self.calendar.is_trusted())
                && *secs > latest.as_secs()
            {
                *secs = now.as_secs();
            }
        }
    }

    /// Returns true if the last reading missed nodes, and it is unknown how their connections ended.
    pub(super) fn has_unexplained(&self) -> bool {
        self.unexplained > 0
    }

    /// Forgets nodes that left long ago and, if the list was full, as many more as there was no
    /// room for.
    fn forget(&mut self, now: Duration) {
        if self.calendar.is_trusted() {
            let oldest = now.saturating_sub(KEPT_FOR).as_secs();
            self.nodes
                .retain(|_, node| node.absence().is_none_or(|absence| absence.seen_secs >= oldest));
        }
        if self.counts.omitted > 0 {
            let left = self.nodes.iter();
            let left =
                left.filter_map(|(name, node)| Some((node.absence()?.seen_secs, name.clone())));
            let mut left: Vec<_> = left.collect();
            left.sort_unstable();
            let room = usize::try_from(self.counts.omitted).unwrap_or(usize::MAX);
            for (_, name) in left.into_iter().take(room) {
                self.nodes.remove(&name);
            }
        }
        self.texts.retain(|text| Arc::strong_count(text) > 1);
    }

    fn count(&mut self) {
        let absences = self.nodes.values().filter_map(Node::absence);
        let (silent, left): (Vec<_>, Vec<_>) = absences.partition(|absence| absence.silent);
        let (silent, left) = (silent.len() as u64, left.len() as u64);
        let connected = self.nodes.len() as u64 - silent - left;
        let duplicates = self.nodes.values().filter(|node| node.twice.is_lasting()).count() as u64;
        self.counts = NodeCounts { connected, silent, left, duplicates, ..self.counts };
    }

    /// Returns the number of nodes, or `None` if no gateway has read them yet.
    pub(super) fn counts(&self) -> Option<NodeCounts> {
        (self.read_secs > 0).then_some(self.counts)
    }

    /// Returns the numbers of nodes that were connected recently and are not now, by collective.
    pub(super) fn disconnected(&self) -> BTreeMap<Collective, u64> {
        let oldest = self.begun.unix.saturating_sub(REPORTED_FOR).as_secs();
        let is_recent = |node: &&Node| node.disconnected_at_secs().is_some_and(|at| at >= oldest);
        let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
        for node in self.nodes.values().filter(is_recent) {
            for collective in node.collectives.split(BETWEEN) {
                *counts.entry(collective).or_default() += 1;
            }
        }
        counts.into_iter().filter_map(|(name, count)| Some((name.parse().ok()?, count))).collect()
    }

    /// Takes over the nodes whose state another gateway has noticed later than this one.
    pub(super) fn merge(&mut self, view: NodesView, now: Now) {
        let now = self.steady(now);
        self.limit_dates(now.unix);
        for node in view.nodes {
            self.take(node);
        }
        if view.read_secs >= self.read_secs {
            self.read_secs = view.read_secs;
            self.problem = view.problem;
        }
        self.count();
    }

    /// Takes over the state of a node, unless this gateway has noticed a later one.
    fn take(&mut self, view: NodeView) {
        let NodeView {
            name,
            state,
            collectives,
            server,
            since_secs,
            seen_secs,
            changed_ms,
            duplicate,
        } = view;
        let is_newer = match self.nodes.get(name.as_str()) {
            Some(own) => own.changed_ms < changed_ms && own.reading != self.reading,
            None => self.nodes.len() < self.nodes_max,
        };
        if !is_newer {
            return;
        }
        self.version += 1;
        let state = match state {
            NodeState::Connected => State::Connected,
            NodeState::Silent => State::Absent(Absence { seen_secs, silent: true }),
            NodeState::Left => State::Absent(Absence { seen_secs, silent: false }),
        };
        let node = Node {
            server: self.share(&server),
            collectives: self.share(&collectives.join(BETWEEN)),
            since_secs,
            state,
            changed_ms,
            version: self.version,
            reading: 0,
            connection: 0,
            twice: if duplicate { Twice::LASTING } else { Twice::default() },
        };
        self.nodes.insert(name.into(), node);
    }

    pub(super) fn page(&self, query: &NodesQuery, now: Now) -> NodesView {
        // While it is unknown which time is right, the earlier one hides no node.
        let now_secs = self.calendar.clone().steady(now).unix.min(now.unix).as_secs();
        let within = query.absent_within_secs.map(|within| now_secs.saturating_sub(within));
        let absent_since_secs = within.unwrap_or(query.absent_since_secs);
        let fits = |node: &Node| match node.absence() {
            Some(absence) => absence.seen_secs >= absent_since_secs,
            None => !query.absent,
        };
        let after = query.after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut fitting = self
            .nodes
            .range::<str, _>((after, Bound::Unbounded))
            .filter(|(_, node)| node.version > query.changed_after && fits(node))
            .filter(|(name, _)| query.names.is_empty() || query.names.contains::<str>(name));
        let limit = query.limit.unwrap_or(PAGE_LEN_MAX).min(PAGE_LEN_MAX);
        let page = fitting.by_ref().take(limit);
        let nodes = page.map(|(name, node)| node.view(name, self.read_secs)).collect();
        NodesView {
            read_secs: self.read_secs,
            problem: self.problem.clone(),
            version: self.version,
            nodes,
            more: fitting.next().is_some(),
        }
    }

    /// Returns the shared copy of a text.
    fn share(&mut self, text: &str) -> Arc<str> {
        if let Some(shared) = self.texts.get(text) {
            return Arc::clone(shared);
        }
        let shared: Arc<str> = text.into();
        self.texts.insert(Arc::clone(&shared));
        shared
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
