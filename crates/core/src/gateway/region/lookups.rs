//! Look-ups of nodes in the exact list of our region.
//!
//! Only the gateway that reads the brokers has that list. Its siblings have the same filter as all
//! other regions, with the same false positives, so they ask it.

use std::{collections::VecDeque, time::Duration};

use antiphon_wire::Collective;

use crate::{
    Control, Creator, Gateway, GatewayId, IdentityHash, NodeQuery, Outcome, QUERIED_NODES_MAX,
    QueriedNode, Receipt, delivery::request_batches::CopyId,
};

/// Time for which look-ups are gathered into one query.
const GATHER: Duration = Duration::from_millis(2);
/// Time that a sibling has to answer.
const ANSWER_TIME: Duration = Duration::from_secs(2);
/// Limit on the look-ups without an answer.
const LOOKUPS_MAX: usize = 1 << 17;

/// The state of a node in the list of our region, as far as this gateway knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Listing<'a> {
    Listed,
    Unlisted,
    /// The filter of this sibling matches, so only the sibling can tell.
    KnownTo(&'a GatewayId),
}

/// The work that waits for a look-up.
#[derive(Debug)]
pub(crate) enum Waiter {
    /// The receipt for a request to the node, which our broker has confirmed.
    Receipt(Creator, Receipt),
    /// A request of our own region that regions were left out of.
    Fallback(CopyId),
}

/// The look-ups that wait for siblings.
///
/// Limits: [`LOOKUPS_MAX`], each for [`ANSWER_TIME`]. Beyond either, the node counts as unlisted,
/// which costs only traffic.
#[derive(Debug, Default)]
pub(crate) struct Lookups {
    /// The queries that are being gathered, the oldest first.
    unsent: VecDeque<Query>,
    /// The queries without an answer, the oldest first.
    sent: VecDeque<Query>,
    len: usize,
}

#[derive(Debug)]
struct Query {
    sibling: GatewayId,
    collective: Collective,
    since: Duration,
    nodes: Vec<(IdentityHash, Waiter)>,
}

impl Lookups {
    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        let send = self.unsent.front().map(|query| query.since + GATHER);
        let give_up = self.sent.front().map(|query| query.since + ANSWER_TIME);
        send.into_iter().chain(give_up).min()
    }
}

impl Query {
    fn is_answered_by(&self, answer: &NodeQuery) -> bool {
        let asked = self.nodes.iter().map(|(identity, _)| *identity);
        self.sibling == answer.from
            && self.collective == answer.collective
            && asked.eq(answer.nodes.iter().map(|node| node.identity))
    }
}

impl Gateway {
    /// Returns what this gateway knows about a node in the list of our region.
    pub(crate) fn listing(&self, collective: &Collective, identity: IdentityHash) -> Listing<'_> {
        if self.hints.local.knows(Some(collective), identity) {
            return Listing::Listed;
        }
        let matching = self.hints.store.of_region(self.region()).filter_map(|(gateway, hints)| {
            let index = hints.get(collective).filter(|index| index.may_hold(identity))?;
            let answers = *gateway != self.me.gateway && self.is_live(gateway);
            answers.then_some((index.hints.read, gateway))
        });
        // The sibling with the latest reading knows most.
        matching.max().map_or(Listing::Unlisted, |(_, sibling)| Listing::KnownTo(sibling))
    }

    /// Finds out whether our region lists a node, and then does the work that waits for this.
    pub(crate) fn look_up(&mut self, collective: &Collective, node: IdentityHash, waiter: Waiter) {
        let sibling = match self.listing(collective, node) {
            Listing::KnownTo(sibling) if self.local.lookups.len < LOOKUPS_MAX => sibling.clone(),
            Listing::KnownTo(_) | Listing::Unlisted => return self.on_unlisted(waiter),
            Listing::Listed => return self.on_listed(waiter),
        };
        let lookups = &mut self.local.lookups;
        lookups.len += 1;
        let same = |query: &&mut Query| query.sibling == sibling && query.collective == *collective;
        match lookups.unsent.iter_mut().rfind(same) {
            Some(query) if query.nodes.len() < QUERIED_NODES_MAX => {
                query.nodes.push((node, waiter))
            }
            Some(_) | None => {
                let (collective, nodes) = (collective.clone(), vec![(node, waiter)]);
                let query = Query { sibling, collective, since: self.now.mono, nodes };
                lookups.unsent.push_back(query);
            }
        }
    }

    /// Sends the queries that are due, and gives up those that took too long.
    pub(crate) fn update_lookups(&mut self) {
        let now = self.now.mono;
        while self.local.lookups.unsent.front().is_some_and(|query| query.since + GATHER <= now) {
            let Some(mut query) = self.local.lookups.unsent.pop_front() else { break };
            let nodes = query.nodes.iter().map(|(identity, _)| QueriedNode {
                identity: *identity,
                name: String::new(),
                held: false,
            });
            let message = self.node_query(&query.sibling, &query.collective, nodes.collect());
            self.send_towards(&query.sibling, Control::NodeQuery(message));
            query.since = now;
            self.local.lookups.sent.push_back(query);
        }
        while self.local.lookups.sent.front().is_some_and(|query| query.since + ANSWER_TIME <= now)
        {
            let Some(query) = self.local.lookups.sent.pop_front() else { break };
            self.local.lookups.len -= query.nodes.len();
            query.nodes.into_iter().for_each(|(_, waiter)| self.on_unlisted(waiter));
        }
    }

    /// Handles the answer of a sibling.
    pub(crate) fn on_looked_up(&mut self, answer: &NodeQuery) {
        let lookups = &mut self.local.lookups;
        let at = lookups.sent.iter().position(|query| query.is_answered_by(answer));
        let Some(query) = at.and_then(|at| lookups.sent.remove(at)) else { return };
        lookups.len -= query.nodes.len();
        for ((_, waiter), node) in query.nodes.into_iter().zip(&answer.nodes) {
            if node.held {
                self.on_listed(waiter);
            } else {
                self.on_unlisted(waiter);
            }
        }
    }

    fn on_listed(&mut self, waiter: Waiter) {
        match waiter {
            Waiter::Receipt(creator, receipt) => self.report_outcome(&creator, receipt),
            Waiter::Fallback(copy) => self.traffic.fallbacks.discard(copy),
        }
    }

    fn on_unlisted(&mut self, waiter: Waiter) {
        match waiter {
            Waiter::Receipt(creator, receipt) => {
                self.report_outcome(&creator, Receipt { outcome: Outcome::Unlisted, ..receipt });
            }
            Waiter::Fallback(copy) => self.traffic.fallbacks.on_absent(copy, &self.me.region),
        }
    }
}
