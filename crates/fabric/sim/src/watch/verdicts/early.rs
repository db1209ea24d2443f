//! The check of a search that ends before its timeout: it has found every node that got it, stayed
//! connected, kept the searched agent, and would have answered in time. A site that it names as away
//! never gets it, however late.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::RegionId;
use antiphon_wire::Identity;

use super::{FinishedSearch, SEARCH_TIMEOUT};
use crate::watch::{Invariant, Watch};

/// The time after its timeout for which a search is watched, because a stalled line may still deliver it.
const WATCHED_FOR: Duration = Duration::from_secs(60);

/// The recent searches, by the number of their first ping.
#[derive(Debug, Default)]
pub(super) struct EarlyEnds(BTreeMap<u64, Watched>);

#[derive(Debug)]
struct Watched {
    timeout: Duration,
    state: State,
}

#[derive(Debug)]
enum State {
    /// These nodes have answered. Their answers may still be on their way.
    Running(BTreeSet<Identity>),
    /// The search has this index among the finished ones.
    Ended(usize),
}

impl EarlyEnds {
    /// Stops expecting the reply of a node that has left its broker before these searches have ended.
    /// The reply may still be on its way, but the node is offline, and the client reports it as such.
    pub(super) fn on_node_left(&mut self, node: &Identity) {
        for search in self.0.values_mut() {
            if let State::Running(answered) = &mut search.state {
                answered.remove(node);
            }
        }
    }
}

impl Watch {
    pub(crate) fn search_began(&mut self, now: Duration, request: u64) {
        let searches = &mut self.verdicts.early_ends.0;
        searches.retain(|_, search| now < search.timeout + WATCHED_FOR);
        let state = State::Running(BTreeSet::new());
        searches.insert(request, Watched { timeout: now + SEARCH_TIMEOUT, state });
    }

    /// Records the answer of a node that has been connected since it got a request.
    pub(crate) fn node_answered(
        &mut self,
        now: Duration,
        request: u64,
        region: &RegionId,
        node: &Identity,
    ) {
        // A malicious region may conceal its nodes.
        let is_honest = !self.is_malicious(region) && !self.has_malicious_hub(region);
        let search = self.verdicts.early_ends.0.get_mut(&request);
        let Some(search) = search.filter(|_| is_honest) else { return };
        match search.state {
            State::Running(ref mut answered) => drop(answered.insert(node.clone())),
            State::Ended(index) if now < search.timeout => self.expect_found(now, index, node),
            State::Ended(index) => self.expect_not_away(now, index, region),
        }
    }

    /// Checks the latest of the finished searches, if it has ended early.
    pub(super) fn inspect_early_end(&mut self) -> Option<()> {
        let index = self.searches().len().checked_sub(1)?;
        let FinishedSearch { requests, period, .. } = self.searches().get(index)?;
        let (request, now) = (*requests.first()?, period.end);
        let search = self.verdicts.early_ends.0.get_mut(&request).filter(|it| now < it.timeout)?;
        if let State::Running(answered) = std::mem::replace(&mut search.state, State::Ended(index))
        {
            answered.iter().for_each(|node| self.expect_found(now, index, node));
        }
        Some(())
    }

    fn expect_not_away(&mut self, now: Duration, index: usize, region: &RegionId) {
        let Some(search) = self.searches().get(index) else { return };
        let away = search.judgement.missing().away;
        if away.iter().any(|site| site.region == region.as_str())
            && self.first_ping(search).is_some()
        {
            let what =
                format!("{} ends early without site {region}, which gets it", search.describe());
            self.violated(now, Invariant::Verdict, what);
        }
    }

    fn expect_found(&mut self, now: Duration, index: usize, node: &Identity) {
        let Some(search) = self.searches().get(index) else { return };
        if !search.found.contains(node.as_str()) && self.first_ping(search).is_some() {
            let what = format!("{} ends early without {node}, which answers", search.describe());
            self.violated(now, Invariant::Verdict, what);
        }
    }
}
