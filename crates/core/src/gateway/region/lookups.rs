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

    fn has_room(&self) -> bool {
        self.len < LOOKUPS_MAX
    }

    fn add(
        &mut self,
        sibling: GatewayId,
        collective: &Collective,
        node: (IdentityHash, Waiter),
        now: Duration,
    ) {
        self.len += 1;
        let same = |query: &&mut Query| query.sibling == sibling && query.collective == *collective;
        match self.unsent.iter_mut().rfind(same) {
            Some(query) if query.nodes.len() < QUERIED_NODES_MAX => query.nodes.push(node),
            Some(_) | None => {
                let collective = collective.clone();
                self.unsent.push_back(Query { sibling, collective, since: now, nodes: vec![node] });
            }
        }
    }

    /// Returns the next query that has to be sent now, and waits for its answer.
    fn next_query(&mut self, now: Duration) -> Option<(GatewayId, Collective, Vec<QueriedNode>)> {
        self.unsent.front().filter(|query| query.since + GATHER <= now)?;
        let query = self.unsent.pop_front()?;
        let asked = |identity| QueriedNode { identity, name: String::new(), held: false };
        let nodes = query.nodes.iter().map(|(identity, _)| asked(*identity)).collect();
        let message = (query.sibling.clone(), query.collective.clone(), nodes);
        self.sent.push_back(Query { since: now, ..query });
        Some(message)
    }

    /// Removes the first sent query for which `is_over` returns true, and returns its waiters.
    fn end(&mut self, is_over: impl Fn(&Query) -> bool) -> Option<Vec<Waiter>> {
        let query = self.sent.remove(self.sent.iter().position(is_over)?)?;
        self.len -= query.nodes.len();
        Some(query.nodes.into_iter().map(|(_, waiter)| waiter).collect())
    }

    /// Gives up the oldest query if it took too long, and returns its waiters.
    fn expire(&mut self, now: Duration) -> Option<Vec<Waiter>> {
        self.sent.front().filter(|query| query.since + ANSWER_TIME <= now)?;
        self.end(|_| true)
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
        let matching =
            self.adverts.hints().of_region(self.region()).filter_map(|(gateway, hints)| {
                let index = hints.get(collective).filter(|index| index.may_hold(identity))?;
                let answers = *gateway != self.me.gateway
                    && self.adverts.is_live(gateway, &self.fabric.routes);
                answers.then_some((index.hints.read, gateway))
            });
        // The sibling with the latest reading knows most.
        matching.max().map_or(Listing::Unlisted, |(_, sibling)| Listing::KnownTo(sibling))
    }

    /// Finds out whether our region lists a node, and then does the work that waits for this.
    pub(crate) fn look_up(&mut self, collective: &Collective, node: IdentityHash, waiter: Waiter) {
        match self.listing(collective, node) {
            Listing::KnownTo(sibling) if self.local.lookups.has_room() => {
                let sibling = sibling.clone();
                self.local.lookups.add(sibling, collective, (node, waiter), self.now.mono);
            }
            Listing::KnownTo(_) | Listing::Unlisted => self.resume(waiter, false),
            Listing::Listed => self.resume(waiter, true),
        }
    }

    /// Sends the queries that are due, and gives up those that took too long.
    pub(crate) fn update_lookups(&mut self) {
        while let Some((sibling, collective, nodes)) = self.local.lookups.next_query(self.now.mono)
        {
            let message = self.node_query(&sibling, &collective, nodes);
            self.send_towards(&sibling, Control::NodeQuery(message));
        }
        while let Some(waiters) = self.local.lookups.expire(self.now.mono) {
            waiters.into_iter().for_each(|waiter| self.resume(waiter, false));
        }
    }

    /// Handles the answer of a sibling.
    pub(crate) fn on_looked_up(&mut self, answer: &NodeQuery) {
        let waiters = self.local.lookups.end(|query| query.is_answered_by(answer));
        for (waiter, node) in waiters.into_iter().flatten().zip(&answer.nodes) {
            self.resume(waiter, node.held);
        }
    }

    fn resume(&mut self, waiter: Waiter, is_listed: bool) {
        match waiter {
            Waiter::Receipt(creator, receipt) => {
                let outcome = if is_listed { receipt.outcome } else { Outcome::Unlisted };
                self.report_outcome(&creator, Receipt { outcome, ..receipt });
            }
            Waiter::Fallback(copy) if is_listed => self.traffic.fallbacks.discard(copy),
            Waiter::Fallback(copy) => self.traffic.fallbacks.on_absent(copy, &self.me.region),
        }
    }
}
