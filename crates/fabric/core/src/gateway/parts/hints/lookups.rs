//! Look-ups of nodes in the exact list of our region.
//!
//! Only the gateway that reads the brokers has that list. Its siblings have the same filter as all
//! other regions, with the same false positives, so they ask it.

use std::{collections::VecDeque, time::Duration};

use antiphon_wire::Collective;

use super::Hinting;
use crate::{
    Creator, GatewayId, Hint, Holding, IdentityHash, NodeQuery, QUERIED_NODES_MAX, QueriedNode,
    Receipt, RegionId, delivery::request_batches::CopyId, gateway::parts::view::FabricView,
};

/// Time for which look-ups are gathered into one query.
const GATHER: Duration = Duration::from_millis(2);
/// The number of nodes whose replies, at a broker's usual limit of 1 MB, fill half of the 64 MB that it
/// holds for one connection.
pub(super) const MANY_NODES: u64 = 32;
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

impl Hinting {
    /// Returns what the hints of a region, our own or another, report about a node.
    pub(crate) fn hint_of(
        &self,
        region: &RegionId,
        collective: &Collective,
        identity: IdentityHash,
        view: FabricView<'_>,
    ) -> Hint {
        let mut hint = Hint { holding: Holding::Unknown, read: std::time::Duration::ZERO };
        if *region == view.me.region
            && let Some(known) = self.local.get(collective)
        {
            hint.read = self.local.last_poll_date();
            if known.knows_identity(identity) {
                return Hint { holding: Holding::Yes, ..hint };
            }
            if self.has_complete() {
                hint.holding = Holding::No;
            }
        }
        for (gateway, hints) in view.adverts.hints().of_region(region) {
            let Some(index) = hints.get(collective) else { continue };
            if *gateway == view.me.gateway {
                continue;
            }
            hint.read = hint.read.max(index.hints.read);
            if index.may_contain(identity) {
                return Hint { holding: Holding::Yes, ..hint };
            }
            if index.complete
                && hint.holding == Holding::Unknown
                && view.adverts.is_active_with_healthy_route(gateway, &view.fabric.routes)
            {
                hint.holding = Holding::No;
            }
        }
        hint
    }

    /// Returns what this gateway knows about a node in the list of our region.
    pub(crate) fn listing<'a>(
        &self,
        collective: &Collective,
        identity: IdentityHash,
        view: FabricView<'a>,
    ) -> Listing<'a> {
        if self.local.knows_identity(Some(collective), identity) {
            return Listing::Listed;
        }
        let matching =
            view.adverts.hints().of_region(view.region()).filter_map(|(gateway, hints)| {
                let index = hints.get(collective).filter(|index| index.may_contain(identity))?;
                let answers = *gateway != view.me.gateway
                    && view.adverts.is_active_with_healthy_route(gateway, &view.fabric.routes);
                answers.then_some((index.hints.read, gateway))
            });
        // The sibling with the latest reading knows most.
        matching.max().map_or(Listing::Unlisted, |(_, sibling)| Listing::KnownTo(sibling))
    }

    /// Looks a node up. Returns the waiter, and true if the node is listed, unless a sibling has to be asked.
    pub(crate) fn look_up(
        &mut self,
        collective: &Collective,
        node: IdentityHash,
        waiter: Waiter,
        view: FabricView<'_>,
    ) -> Option<(Waiter, bool)> {
        match self.listing(collective, node, view) {
            Listing::KnownTo(sibling) if self.lookups.has_room() => {
                self.lookups.add(sibling.clone(), collective, (node, waiter), view.now.mono);
                None
            }
            Listing::KnownTo(_) | Listing::Unlisted => Some((waiter, false)),
            Listing::Listed => Some((waiter, true)),
        }
    }

    /// Returns the work that has waited for this answer of a sibling, in the order of its nodes.
    pub(crate) fn end_lookup(&mut self, answer: &NodeQuery) -> Vec<Waiter> {
        self.lookups.end(|query| query.is_answered_by(answer)).unwrap_or_default()
    }

    /// Returns true if the replies of our region may be too much for one connection. The hints of
    /// siblings count too, so that all gateways of a region take equal shares.
    pub(crate) fn has_many_nodes(&self, view: FabricView<'_>) -> bool {
        let own = self.local.collectives().map(|(_, known)| {
            (known.polled_identities().len() + known.recent_identity_count()) as u64
        });
        let advertised = view.adverts.hints().of_region(view.region());
        let advertised = advertised.flat_map(|(_, hints)| hints.collectives());
        own.chain(advertised.map(|(_, index)| index.hints.identities))
            .any(|nodes| nodes >= MANY_NODES)
    }

    /// Returns the next query that has to be sent now, and waits for its answer.
    pub(crate) fn next_lookup(
        &mut self,
        now: Duration,
    ) -> Option<(GatewayId, Collective, Vec<QueriedNode>)> {
        self.lookups.next_query(now)
    }

    /// Gives up the oldest query if it took too long, and returns its waiters.
    pub(crate) fn expire_lookup(&mut self, now: Duration) -> Option<Vec<Waiter>> {
        self.lookups.expire(now)
    }

    pub(crate) fn lookups_deadline(&self) -> Option<Duration> {
        self.lookups.next_deadline()
    }

    pub(crate) fn has_no_lookups(&self) -> bool {
        self.lookups.is_empty()
    }
}
