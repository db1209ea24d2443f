//! Copies from the lists of siblings, and from the file.
//!
//! Of two entries for a node, the later one counts. Clocks differ and readings take time, so that can be
//! wrong. But a gateway reads again when a copy contradicts its last reading.

use std::time::Duration;

use antiphon_core::{GatewayId, Now};

use super::NodeList;
use crate::{
    ListDetails, NodeView, NodesQuery, NodesView, Sight,
    node::{BETWEEN, Node, Profile, State},
};

/// Limit on the siblings whose progress is remembered. The one with the oldest copy gives way.
const SOURCES_MAX: usize = 256;

/// The progress of the copies from one sibling.
#[derive(Debug, Default)]
pub(super) struct Source {
    /// See [`ListDetails::started_ms`].
    started_ms: u64,
    /// The version of its list at the last complete copy.
    version: u64,
    unfinished: Option<Unfinished>,
    /// The time of its last page.
    heard: Duration,
}

/// A copy that needs further pages. Nodes that change meanwhile have a later version than its first page.
#[derive(Debug)]
struct Unfinished {
    version: u64,
    sight: Option<Sight>,
    after: String,
}

/// One of the two lists in a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    Ours,
    Theirs,
}

impl NodeList {
    /// Returns the question for the next changes in a sibling's list.
    pub fn copy_query(&self, sibling: &GatewayId) -> NodesQuery {
        let source = self.sources.get(sibling);
        NodesQuery {
            changed_after: source.map_or(0, |source| source.version),
            after: source.and_then(|source| Some(source.unfinished.as_ref()?.after.clone())),
            ..NodesQuery::everything()
        }
    }

    /// Takes the answer to [`Self::copy_query`]. Returns true if the next question is due at once.
    pub fn on_copy(&mut self, sibling: &GatewayId, mut page: NodesView, now: Now) -> bool {
        let details = page.details.take().unwrap_or_default();
        let fresh = Source { started_ms: details.started_ms, heard: now.mono, ..Source::default() };
        let source = self.sources.remove(sibling);
        // Versions begin again at each start, so those from before a restart mean nothing.
        let has_restarted = |source: &Source| {
            source.started_ms != fresh.started_ms || page.version < source.version
        };
        if source.as_ref().is_some_and(has_restarted) {
            return true;
        }
        let source = source.unwrap_or_default();
        let (version, sight) = match source.unfinished {
            Some(first) => (first.version, first.sight),
            None => (page.version, details.sight.clone()),
        };
        let after = page.nodes.last().filter(|_| page.more).map(|node| node.name.clone());
        let mut has_changed = self.take_page(page, &details, now);
        if let Some(after) = after {
            let unfinished = Some(Unfinished { version, sight, after });
            self.keep_source(sibling, Source { version: source.version, unfinished, ..fresh });
            self.review_at = Some(now.mono);
            return true;
        }
        // A server counts as read only now that all its nodes are here.
        self.keep_source(sibling, Source { version, ..fresh });
        has_changed |= self.cluster.set_sibling(sibling, sight, now.mono);
        has_changed |= self.cluster.learn_recent(&details.recent_secs, now.mono);
        if has_changed {
            self.review(now);
        }
        false
    }

    /// Notes that the next copy from a sibling follows only after a pause. Its last one counts until then.
    pub fn postpone_copy(&mut self, sibling: &GatewayId, pause: Duration) {
        self.cluster.postpone_copy(sibling, pause);
    }

    /// Takes a page of the stored list. It shows nothing about the servers of today.
    pub fn restore(&mut self, mut page: NodesView, now: Now) {
        let details = ListDetails { sight: None, ..page.details.take().unwrap_or_default() };
        self.take_page(page, &details, now);
        self.review(now);
    }

    fn keep_source(&mut self, sibling: &GatewayId, source: Source) {
        if self.sources.len() >= SOURCES_MAX {
            let oldest = self.sources.values().map(|source| source.heard).min();
            self.sources.retain(|_, source| Some(source.heard) > oldest);
        }
        self.sources.insert(sibling.clone(), source);
    }

    /// Takes the entries that are better than ours. Returns true if there were any.
    fn take_page(&mut self, page: NodesView, details: &ListDetails, now: Now) -> bool {
        let before = self.version;
        let date = self.correct_for_clock_jump(now);
        if !page.nodes.is_empty() {
            self.clamp_future_dates(date.unix);
        }
        for view in &page.nodes {
            let profile = self.intern_profile(profile_in(view, details));
            self.take(&view.name, Node::of_view(view, profile, now.mono), details, now.mono);
        }
        self.read_secs = self.read_secs.max(page.read_secs);
        self.version != before
    }

    fn take(&mut self, name: &str, mut theirs: Node, page: &ListDetails, now: Duration) {
        let is_full = self.nodes.len() >= self.nodes_max;
        let is_on_ours = self.cluster.is_ours(&theirs.profile.server_id);
        let Some(own) = self.nodes.get_mut(name) else {
            if !is_full {
                if is_on_ours && theirs.state == State::Connected {
                    self.schedule.want(now);
                }
                theirs.mark_for_copies(&mut self.version);
                self.nodes.insert(name.into(), Box::new(theirs));
            }
            return;
        };
        let server = own.profile.server_id.as_str();
        let they_read = page.sight.as_ref().is_some_and(|sight| sight.read.contains(server));
        let sole_reader = match (self.cluster.is_ours(server), they_read) {
            (true, false) => Some(Side::Ours),
            (false, true) => Some(Side::Theirs),
            (true, true) | (false, false) => None,
        };
        let before = (own.is_seen_to_be_absent(), own.since_secs, own.notice.kind);
        let has_new_notice = own.take_notice(&theirs, now);
        let winner = winner(own, &theirs, sole_reader);
        // A later date alone is not passed on. One from a wrong clock would go round for ever.
        let has_changed = winner.is_some() && theirs.differs_from(own);
        match winner {
            Some(Side::Theirs) => own.replace_with(theirs),
            Some(Side::Ours) => {
                own.changed_ms = own.changed_ms.max(theirs.changed_ms.saturating_add(1))
            }
            None => {}
        }
        if has_new_notice || has_changed {
            own.mark_for_copies(&mut self.version);
        }
        let is_news = before != (own.is_seen_to_be_absent(), own.since_secs, own.notice.kind);
        if is_news && (is_on_ours || own.reading >= self.last_reading) {
            self.schedule.want(now);
        }
    }
}

/// Returns the entry that has to replace the other one, or `None` if ours stays and needs no further copy.
/// `sole_reader` is the side that reads the server of our entry, if only one does. It knows best what has
/// become of a connection there.
fn winner(own: &Node, theirs: &Node, sole_reader: Option<Side>) -> Option<Side> {
    let is_same_server = own.profile.server_id == theirs.profile.server_id;
    let is_later = theirs.rank() > own.rank();
    if sole_reader == Some(Side::Theirs) && theirs.contradicts(own) {
        Some(Side::Theirs)
    } else if (sole_reader == Some(Side::Ours) && is_same_server) || own.follows_move_from(theirs) {
        (is_later && theirs.contradicts(own)).then_some(Side::Ours)
    } else {
        (is_later || theirs.follows_move_from(own)).then_some(Side::Theirs)
    }
}

fn profile_in(view: &NodeView, page: &ListDetails) -> Profile {
    let mut profile = Profile {
        server: view.server.clone(),
        collectives: view.collectives.join(BETWEEN),
        ..Profile::default()
    };
    if let Some(details) = &view.details {
        profile.server_id.clone_from(&details.server_id);
        profile.agents = details.agents.and_then(|number| page.agent_lists.get(number)).cloned();
    }
    profile
}
