//! One gateway's list of the nodes of its region, including those that are offline.
//!
//! A broker knows only who is connected now. If `web7.us` is down during a job, neither the broker
//! nor a discovery shows that it exists, and the job would look complete without it. So the list
//! remembers each node that it has seen. An absent node stays *known* for `known_for`, and clients
//! report it as missed.
//!
//! In a cluster, `us-1` may be able to monitor only its own server, and `us-2` only the other. Each
//! adds the nodes that it finds there ([`reading`]), and copies its sibling's changes ([`copies`]),
//! so that both know the whole region.
//!
//! Two rules keep a missed node from being hidden:
//!
//! - The startup and shutdown events of nodes only annotate an entry. They neither add nor remove a
//!   node, because any client can publish them.
//! - Dates decide when an absent node is forgotten, so a wall clock that jumps ahead could empty
//!   the list. While it is unclear which time is right, the list uses the earlier one. Once it
//!   accepts the jump, it moves the dates that it has noted itself.
//!
//! The list lags behind the broker by seconds. Where that matters, [`attendance`] compares it with
//! a server's current subscribers.

mod attendance;
mod copies;
mod dismissal;
mod known;
mod pages;
mod reading;
pub(crate) mod review;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use antiphon_core::{GatewayId, KNOWN_FOR_DEFAULT, Now};

use self::copies::Source;
pub use self::{attendance::attendance_subjects, dismissal::DismissError, reading::FoundNode};
use crate::{
    NodeCounts, NoticeKind,
    calendar::Calendar,
    cluster::Cluster,
    node::{Node, Profile, State, millis},
    schedule::Schedule,
};

/// Limit for the nodes of a region, including those that have left. Each takes about 250 bytes. If
/// the list is full, new nodes replace those that left first.
pub(crate) const NODES_MAX: usize = 250_000;
/// The time by which the clock of another gateway of the region may be ahead of ours.
const SKEW_MAX: Duration = Duration::from_secs(300);

/// One gateway's copy of the list of its region's nodes.
#[derive(Debug)]
pub struct NodeList {
    gateway: GatewayId,
    started: Now,
    /// The longest pause between two *readings*. A reading is one poll of the servers' monitoring
    /// endpoints for their connected nodes.
    poll: Duration,
    /// See [`antiphon_core::Config::known_for`].
    known_for: Duration,
    /// The nodes, by name. They are boxed, because up to half of the slots in a B-tree are empty.
    nodes: BTreeMap<Box<str>, Box<Node>>,
    profiles: BTreeSet<Arc<Profile>>,
    calendar: Calendar,
    cluster: Cluster,
    schedule: Schedule,
    sources: BTreeMap<GatewayId, Source>,
    /// A number that grows with each change of a node.
    version: u64,
    /// See [`Self::summary_revision`].
    revision: u64,
    review_at: Option<Duration>,
    /// The number of the reading that began last.
    reading: u64,
    /// The beginning of that reading.
    begun: Now,
    /// The number of nodes that this reading has found, but that did not fit into the list.
    omitted: u64,
    /// The number of the reading that ended last.
    last_reading: u64,
    /// The beginning of that reading, in milliseconds since 1970-01-01 UTC.
    last_begun_ms: u64,
    /// The number of nodes that the last reading did not find, and whose connections ended for an
    /// unknown reason.
    unexplained: usize,
    /// See [`crate::NodesView::read_secs`].
    read_secs: u64,
    /// See [`crate::NodesView::problem`].
    problem: String,
    counts: NodeCounts,
    /// [`NODES_MAX`], or less in a test.
    pub(crate) nodes_max: usize,
}

impl NodeList {
    /// Creates the empty list of a gateway. `poll` is the longest pause between two readings.
    pub fn new(gateway: GatewayId, poll: Duration, now: Now) -> Self {
        Self {
            gateway,
            started: now,
            poll,
            known_for: KNOWN_FOR_DEFAULT,
            nodes: BTreeMap::new(),
            profiles: BTreeSet::new(),
            calendar: Calendar::new(now),
            cluster: Cluster::default(),
            schedule: Schedule::default(),
            sources: BTreeMap::new(),
            version: 0,
            revision: 0,
            review_at: None,
            reading: 1,
            begun: now,
            omitted: 0,
            last_reading: 1,
            last_begun_ms: 0,
            unexplained: 0,
            read_secs: 0,
            problem: String::new(),
            counts: NodeCounts::default(),
            nodes_max: NODES_MAX,
        }
    }

    /// Applies a new configuration. It may have other collectives, so a reading is due.
    pub fn reconfigure(&mut self, poll: Duration, now: Now) {
        self.poll = poll;
        self.schedule.want(now.mono);
    }

    /// Sets the time for which an absent node is known. It also applies to nodes that have already left.
    pub fn set_offline_node_retention(&mut self, known_for: Duration) {
        if std::mem::replace(&mut self.known_for, known_for) != known_for {
            self.revision += 1;
        }
    }

    /// Handles the shutdown event of a node. The node counts as stopped until that is disproved.
    pub fn on_node_shutdown(&mut self, name: &str, now: Now) {
        let now = self.correct_for_clock_jump(now);
        self.schedule.on_event(now.mono);
        // Accept the event even if the node is no longer connected. A node may end its
        // subscriptions first, and send the event only once its running actions have finished.
        let Some(node) = self.nodes.get_mut(name).filter(|node| !node.has_left()) else { return };
        if matches!(node.notice.kind, NoticeKind::None | NoticeKind::Restarted) {
            node.set_notice(NoticeKind::Stopped, now);
            node.seen_secs = now.unix.as_secs();
            node.mark_for_copies(&mut self.version);
            self.revision += 1;
            if node.state != State::Connected {
                self.review_at = Some(now.mono);
            }
        }
    }

    /// Handles the startup event of a node, which disproves an earlier shutdown event.
    pub fn on_node_startup(&mut self, name: &str, now: Now) {
        let now = self.correct_for_clock_jump(now);
        self.schedule.on_event(now.mono);
        if let Some(node) = self.nodes.get_mut(name)
            && node.notice.kind == NoticeKind::Stopped
        {
            node.set_notice(NoticeKind::Restarted, now);
            node.mark_for_copies(&mut self.version);
            self.revision += 1;
        }
    }

    /// Returns a number that changes whenever [`Self::summary`] may have. A change that only the
    /// passing of time causes shows at the next review.
    pub fn summary_revision(&self) -> u64 {
        self.revision
    }

    /// Returns the number of nodes, or `None` if the servers were never all read.
    pub fn counts(&self) -> Option<NodeCounts> {
        (self.read_secs > 0).then_some(self.counts)
    }

    /// Returns true if this gateway reads some of the servers, and its siblings read all others.
    pub fn shares_polling_with_siblings(&self) -> bool {
        self.cluster.is_shared()
    }

    /// Returns true if this gateway reads all servers itself.
    pub fn polls_all_servers(&self) -> bool {
        self.cluster
            .own()
            .is_some_and(|sight| !sight.read.is_empty() && sight.named.is_subset(&sight.read))
    }

    /// Returns the number of the cluster's servers that no gateway has read in the last minutes.
    pub fn unpolled_server_count(&self) -> u64 {
        self.cluster.neglected() as u64
    }

    /// Returns the time to use for new dates, which ignores a recent jump of the wall clock.
    ///
    /// Once the calendar accepts a jump, the dates that this gateway has noted move by the same
    /// amount. Otherwise, a jump ahead would make offline nodes look as if they had left long ago.
    fn correct_for_clock_jump(&mut self, now: Now) -> Now {
        let before = self.calendar.left_at(now);
        let now = self.calendar.steady(now);
        let Some(before) = before.filter(|before| *before != now) else { return now };
        // The period in which this process has run, by the old setting of the clock.
        let run = before.unix.saturating_sub(before.mono).as_secs()..=before.unix.as_secs();
        let redate = |secs: &mut u64| {
            if run.contains(secs) {
                *secs = now.unix.as_secs().saturating_sub(run.end() - *secs);
            }
        };
        redate(&mut self.read_secs);
        for node in self.nodes.values_mut().filter(|node| node.reading > 0) {
            redate(&mut node.seen_secs);
            node.changed_ms = millis(now.unix);
            node.mark_for_copies(&mut self.version);
        }
        now
    }

    /// Returns the current date in seconds since 1970. After a jump of the clock, this is the
    /// earlier of the two possible times, so that no node is forgotten too soon.
    fn conservative_unix_secs(&self, now: Now) -> u64 {
        self.calendar.clone().steady(now).unix.min(now.unix).as_secs()
    }

    /// Moves dates that are more than [`SKEW_MAX`] in the future to the present. They come from a clock
    /// that was ahead, and would otherwise override every later change, because the newer entry wins.
    fn clamp_future_dates(&mut self, now: Duration) {
        let latest = now + SKEW_MAX;
        if self.read_secs > latest.as_secs() {
            self.read_secs = now.as_secs();
        }
        for node in self.nodes.values_mut() {
            if node.changed_ms > millis(latest) {
                node.changed_ms = millis(now);
            }
            // Move this date only if our clock is trusted. If ours is the one that is behind, the
            // node would later seem to have left long ago.
            if self.calendar.is_trusted() && node.seen_secs > latest.as_secs() {
                node.seen_secs = now.as_secs();
            }
        }
    }

    /// Interns a profile, so that nodes with equal profiles share one allocation.
    fn intern_profile(&mut self, profile: Profile) -> Arc<Profile> {
        if let Some(shared) = self.profiles.get(&profile) {
            return Arc::clone(shared);
        }
        let shared = Arc::new(profile);
        self.profiles.insert(Arc::clone(&shared));
        shared
    }
}
