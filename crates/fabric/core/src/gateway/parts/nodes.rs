//! The nodes of our region that should answer: by the summary of the driver's list or, without a whole
//! list, by the replies that have passed this gateway.

mod census;
mod repliers;

use std::time::Duration;

use antiphon_wire::{
    Collective,
    reach::{Scope, Tally},
};

use self::{
    census::{Census, Count, Tolerance},
    repliers::Repliers,
};
use crate::{
    Config, IdentityHash, NodeLoss, NodeSummary, Now, StoredCensus,
    gateway::{parts::view::FabricView, task::Task},
};

/// The time by which a sibling must have started before this gateway to count as having run meanwhile.
const HEAD_START: Duration = Duration::from_secs(60);

/// The knowledge about our region's nodes that clients need.
#[derive(Debug, Default)]
pub(crate) struct KnownNodes {
    list: Option<NodeSummary>,
    /// True if the configuration names nodes that no monitor shows.
    has_hidden_nodes: bool,
    /// True if this gateway does not subscribe to shutdown events, or the broker denies that.
    misses_shutdowns: bool,
    census: Census,
    repliers: Repliers,
    /// The task of [`Self::review`]. Depends on the list, the configuration and the siblings' adverts.
    task: Task,
    /// True if the hints may have to state something else since the last review.
    has_changed: bool,
}

/// The result of a review.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeReview {
    pub(crate) loss: Option<NodeLoss>,
    /// True if the hints may have to state something else.
    pub(crate) has_changed: bool,
}

impl KnownNodes {
    /// Returns the known nodes in a scope, or `None` if no list shows which should answer.
    pub(crate) fn tally(&self, scope: &Scope) -> Option<Tally> {
        let tally = self.list.as_ref()?.tally(scope)?;
        Some(Tally { is_partial: tally.is_partial || self.has_hidden_nodes, ..tally })
    }

    /// Returns the number of a collective's known nodes that are not connected.
    pub(crate) fn absent(&self, collective: &Collective) -> u64 {
        self.tally_of(collective).map_or(0, |tally| tally.absent)
    }

    /// Returns the list's value for [`crate::CollectiveHints::expects_nodes`].
    pub(crate) fn expected_by_list(&self, collective: &Collective) -> Option<bool> {
        let tally = self.tally_of(collective)?;
        if tally.connected() > 0 {
            return Some(true);
        }
        // Nodes that have announced no stop may be about to reconnect.
        let have_all_stopped = tally.absent == 0 || self.list.as_ref()?.vanished == 0;
        (have_all_stopped && !tally.is_partial).then_some(false)
    }

    /// Returns that value according to the replies, which count only without a whole list.
    pub(crate) fn expected_by_replies(&self, collective: &Collective) -> Option<bool> {
        self.repliers.are_expected(collective)
    }

    /// See [`NodeSummary::has_unread_server`].
    pub(crate) fn has_unread_server(&self) -> bool {
        self.list.as_ref().is_some_and(|list| list.has_unread_server)
    }

    pub(crate) fn task(&self) -> &Task {
        &self.task
    }

    /// Notes that the configuration or the adverts of the siblings may have changed.
    pub(crate) fn wake(&mut self) {
        self.task.wake();
    }

    pub(crate) fn on_listed(&mut self, list: Option<NodeSummary>) {
        self.list = list;
        self.note_change(true);
    }

    pub(crate) fn on_broker_up(&mut self, config: &Config) {
        self.misses_shutdowns = !config.hints.lifecycle;
    }

    pub(crate) fn on_shutdowns_denied(&mut self) {
        self.misses_shutdowns = true;
    }

    /// Notes a node's reply to a request in this collective.
    pub(crate) fn on_reply(
        &mut self,
        collective: &Collective,
        node: &str,
        config: &Config,
        now: Duration,
    ) {
        if !self.has_whole_list() && config.export.contains(collective) {
            let is_first = self.repliers.on_reply(collective, IdentityHash::of(node), now);
            self.note_change(is_first);
        }
    }

    pub(crate) fn on_started(&mut self, node: IdentityHash) {
        let has_changed = self.repliers.set_stopped(node, None);
        self.note_change(has_changed);
    }

    pub(crate) fn on_stopped(&mut self, node: IdentityHash, now: Duration) {
        let has_changed = self.repliers.set_stopped(node, Some(now));
        self.note_change(has_changed);
    }

    /// Stops expecting the nodes that are not connected now. The driver dismisses them in its list.
    pub(crate) fn forget(&mut self, config: &Config, now: Now) {
        self.census.reset(now);
        self.repliers = Repliers::none_in(&config.export);
        self.note_change(true);
    }

    /// Returns what a restart must not lose, if there is anything.
    pub(crate) fn stored_census(&self) -> Option<StoredCensus> {
        self.census.stored()
    }

    pub(crate) fn restore_census(&mut self, stored: StoredCensus, now: Now) {
        self.census.restore(stored, now);
        self.task.wake();
    }

    /// Looks for the beginning or the end of a loss, and forgets old replies, if that is due.
    pub(crate) fn review(&mut self, view: FabricView<'_>) -> Option<NodeReview> {
        if !self.task.begin(view.now.mono) {
            return None;
        }
        self.has_hidden_nodes = !view.config.hints.identities.is_empty();
        if self.has_whole_list() {
            self.repliers = Repliers::default();
        }
        let known_for = view.config.known_for();
        self.has_changed |= self.repliers.expire(known_for, view.now.mono);
        // The machines of a site are often just switched off.
        let may_lose_all = view.may_be_site() || !view.config.hints.monitors;
        match Tolerance::declared(view.config.may_lose_percent).filter(|_| !may_lose_all) {
            Some(tolerance) => self.review_loss(tolerance, view),
            None => self.census.reset(view.now),
        }
        let deadlines = [self.census.next_deadline(), self.repliers.next_deadline(known_for)];
        self.task.due = deadlines.into_iter().flatten().min();
        Some(NodeReview {
            loss: self.census.loss(),
            has_changed: std::mem::take(&mut self.has_changed),
        })
    }

    fn review_loss(&mut self, tolerance: Tolerance, view: FabricView<'_>) {
        let siblings = view.adverts.live_siblings(&view.fabric.routes);
        let advertised =
            |(gateway, _)| view.adverts.database().topology(gateway)?.1.troubles.node_loss;
        if let Some(loss) = siblings.filter_map(advertised).max() {
            self.census.adopt(loss, view.now);
        }
        self.census.expire(view.now);
        let Some(list) = &self.list else { return };
        // The stored count may be hours old. A sibling has seen how fast the nodes have left since.
        if list.is_starting && has_older_sibling(view) {
            self.census.discard_counts();
        }
        let count =
            Count { connected: list.connected, vanished: list.vanished, stopped: list.stopped };
        self.census.on_count(count, view.now.mono);
        if list.is_starting {
            // The list may not have the lost nodes yet, so only the connected ones count.
            self.census.end_if_tolerated(count.connected, tolerance, view.now);
            return;
        }
        self.census.end_if_explained(count, tolerance, view.now);
        // The nodes that a partial list misses may have moved to a server that no gateway reads.
        if !list.is_partial
            && let Some(nodes) = self.census.find_fall(tolerance)
        {
            let since = Duration::from_secs(view.now.unix.as_secs());
            let loss = NodeLoss { is_unannounced: !self.misses_shutdowns, nodes, since };
            self.census.begin_loss(loss, view.now);
        }
    }

    fn tally_of(&self, collective: &Collective) -> Option<Tally> {
        self.tally(&Scope { collective: collective.clone(), agent: None })
    }

    fn has_whole_list(&self) -> bool {
        !self.has_hidden_nodes && self.list.as_ref().is_some_and(|list| !list.is_partial)
    }

    fn note_change(&mut self, has_changed: bool) {
        if has_changed {
            self.has_changed = true;
            self.task.wake();
        }
    }
}

/// Returns true if a sibling with monitors was running well before this gateway started.
fn has_older_sibling(view: FabricView<'_>) -> bool {
    let siblings =
        view.adverts.live_siblings(&view.fabric.routes).filter(|(_, hints)| hints.monitors);
    siblings.filter_map(|(gateway, _)| view.peers.get(gateway)).any(|peer| {
        let micros = view.me.incarnation.0.saturating_sub(peer.hello().incarnation.0);
        Duration::from_micros(micros) >= HEAD_START
    })
}
