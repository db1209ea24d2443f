//! The list in memory: merges readings of the brokers and the lists of other gateways.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
    time::Duration,
};

use antiphon_admin::nodes::{NodeCounts, NodeState, NodeView, NodesQuery, NodesView};
use antiphon_wire::Collective;

/// Limit for the nodes of a region, including those that have left. Each takes about 200 bytes. If
/// the list is full, new nodes replace those that left first.
pub(super) const NODES_MAX: usize = 250_000;
/// Time for which a node that has left is remembered.
pub(super) const KEPT_FOR: Duration = Duration::from_secs(30 * 86_400);
/// Limit for the nodes in one answer, which are less than a megabyte after compression.
const PAGE_LEN_MAX: usize = 10_000;
/// The text between the collectives of a node. Their names contain no blanks.
const BETWEEN: &str = " ";

/// The nodes of a region, by name.
#[derive(Debug)]
pub(super) struct NodeList {
    nodes: BTreeMap<Box<str>, Node>,
    /// The names of servers and the lists of collectives, which many nodes have in common.
    texts: BTreeSet<Arc<str>>,
    /// Grows with each change.
    version: u64,
    /// The number of the current reading. After a reading, no node has this number.
    reading: u64,
    /// When the current reading began, in milliseconds since 1970-01-01 UTC.
    begun_ms: u64,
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

#[derive(Debug)]
struct Node {
    server: Arc<str>,
    /// Its collectives, separated by [`BETWEEN`].
    collectives: Arc<str>,
    since_secs: u64,
    state: State,
    /// When a gateway of the region noticed the state. The latest state counts.
    changed_ms: u64,
    /// The version of the list with this state.
    version: u64,
    /// The last reading that showed the node.
    reading: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Connected,
    /// The last reading did not show the node. It may just have changed to another server, so it
    /// counts as connected until the next reading.
    Missed(Absence),
    /// The reading after that did not show it either.
    Absent(Absence),
}

/// The facts about a node that is not connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Absence {
    seen_secs: u64,
    /// True if its server closed the connection because the node did not answer.
    silent: bool,
}

/// A node in the subscriptions of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FoundNode<'a> {
    pub(crate) name: &'a str,
    pub(crate) server: &'a str,
    /// When the connection began, since 1970-01-01 UTC.
    pub(crate) since: Duration,
    pub(crate) collectives: &'a BTreeSet<Collective>,
}

impl NodeList {
    /// Creates an empty list. The version begins with the time, so that it grows with each start of
    /// the gateway.
    pub(super) fn new(now: Duration) -> Self {
        Self {
            nodes: BTreeMap::new(),
            texts: BTreeSet::new(),
            version: millis(now),
            reading: 1,
            begun_ms: 0,
            read_secs: 0,
            problem: String::new(),
            counts: NodeCounts::default(),
            unexplained: 0,
            nodes_max: NODES_MAX,
        }
    }

    pub(super) fn begin(&mut self, now: Duration) {
        self.reading += 1;
        self.begun_ms = millis(now);
        self.counts.omitted = 0;
    }

    pub(super) fn found(&mut self, found: &FoundNode<'_>) {
        let (server, since_secs) = (self.share(found.server), found.since.as_secs());
        let collectives: Vec<&str> = found.collectives.iter().map(Collective::as_str).collect();
        let collectives = self.share(&collectives.join(BETWEEN));
        let full = self.nodes.len() >= self.nodes_max;
        let (version, reading) = (self.version + 1, self.reading);
        let mut changed_ms = self.begun_ms;
        if let Some(node) = self.nodes.get_mut(found.name) {
            // A node that has just changed servers may be listed by both.
            if node.reading == reading && node.since_secs > since_secs {
                return;
            }
            node.reading = reading;
            let is_absent = matches!(node.state, State::Absent(_));
            let same = node.since_secs == since_secs
                && node.server == server
                && node.collectives == collectives;
            if same && !is_absent {
                node.state = State::Connected;
                return;
            }
            changed_ms = changed_ms.max(node.changed_ms + 1);
        } else if full {
            self.counts.omitted += 1;
            return;
        }
        self.version = version;
        let state = State::Connected;
        let node = Node { server, collectives, since_secs, state, changed_ms, version, reading };
        self.nodes.insert(found.name.into(), node);
    }

    /// Ends a reading. If it was complete, nodes that it did not show are missed, and those that the
    /// one before did not show either are absent.
    pub(super) fn end(&mut self, problem: Option<&str>, now: Duration) {
        self.problem = problem.unwrap_or_default().to_owned();
        self.unexplained = 0;
        if problem.is_none() {
            let missed = self.nodes.values_mut().filter(|node| node.reading != self.reading);
            for node in missed {
                match node.state {
                    State::Connected => {
                        let seen_secs = self.read_secs.max(node.since_secs);
                        node.state = State::Missed(Absence { seen_secs, silent: false });
                        self.unexplained += 1;
                    }
                    State::Missed(absence) => {
                        self.version += 1;
                        node.state = State::Absent(absence);
                        node.version = self.version;
                        node.changed_ms = millis(now).max(node.changed_ms + 1);
                    }
                    State::Absent(_) => {}
                }
            }
            self.read_secs = now.as_secs();
        }
        self.reading += 1;
        self.forget(now);
        self.count();
    }

    /// Notes how the connection of a node ended.
    pub(super) fn closed(&mut self, closed: &FoundNode<'_>, silent: bool) {
        if let Some(node) = self.nodes.get_mut(closed.name)
            && let State::Missed(absence) = &mut node.state
            && node.since_secs == closed.since.as_secs()
        {
            absence.silent = silent;
            self.unexplained = self.unexplained.saturating_sub(1);
        }
    }

    /// Returns true if the last reading missed nodes, and it is unknown how their connections ended.
    pub(super) fn has_unexplained(&self) -> bool {
        self.unexplained > 0
    }

    /// Forgets nodes that left long ago and, if the list was full, as many more as there was no
    /// room for.
    fn forget(&mut self, now: Duration) {
        let oldest = now.saturating_sub(KEPT_FOR).as_secs();
        self.nodes
            .retain(|_, node| node.absence().is_none_or(|absence| absence.seen_secs >= oldest));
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
        self.counts = NodeCounts { connected, silent, left, ..self.counts };
    }

    /// Returns the number of nodes, or `None` if no gateway has read them yet.
    pub(super) fn counts(&self) -> Option<NodeCounts> {
        (self.read_secs > 0).then_some(self.counts)
    }

    /// Takes over the nodes whose state another gateway has noticed later than this one.
    pub(super) fn merge(&mut self, view: NodesView) {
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
        let NodeView { name, state, collectives, server, since_secs, seen_secs, changed_ms } = view;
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
        };
        self.nodes.insert(name.into(), node);
    }

    pub(super) fn page(&self, query: &NodesQuery) -> NodesView {
        let after = query.after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut fitting = self
            .nodes
            .range::<str, _>((after, Bound::Unbounded))
            .filter(|(_, node)| node.fits(query));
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

impl Node {
    fn fits(&self, query: &NodesQuery) -> bool {
        let fits = match self.absence() {
            Some(absence) => absence.seen_secs >= query.absent_since_secs,
            None => !query.absent,
        };
        fits && self.version > query.changed_after
    }

    fn absence(&self) -> Option<Absence> {
        match self.state {
            State::Absent(absence) => Some(absence),
            State::Connected | State::Missed(_) => None,
        }
    }

    fn view(&self, name: &str, read_secs: u64) -> NodeView {
        let (state, seen_secs) = match self.state {
            State::Connected => (NodeState::Connected, read_secs.max(self.since_secs)),
            State::Missed(absence) => (NodeState::Connected, absence.seen_secs),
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
        }
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
