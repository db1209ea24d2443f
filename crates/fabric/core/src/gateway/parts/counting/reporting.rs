//! The count at the gateways beside the nodes: they take queries, and report when these are due.

use std::{collections::BTreeSet, time::Duration};

use antiphon_wire::Transport;

use super::{Counting, LISTEN_MAX, group::Process, queries::Query, taken::ReplyKey};
use crate::{
    BarrierId, CountBody, CountMessage, CountQuery, GatewayId, GatewayState,
    gateway::parts::{
        broker::{Broker, queue_groups::Intake},
        nodes::KnownNodes,
        siblings::Siblings,
        view::FabricView,
    },
    model::return_address::{ReturnAddress, Unpacked},
};

impl Counting {
    /// Schedules a report. Returns it at once if this gateway has left the queue group.
    pub(super) fn on_query(
        &mut self,
        message: &CountMessage,
        CountQuery { address, wait, scope }: &CountQuery,
        view: FabricView<'_>,
        siblings: &Siblings,
        nodes: &KnownNodes,
    ) -> Option<CountMessage> {
        // Other regions that got the same discovery must not learn how many of our nodes match.
        let is_own = matches!(ReturnAddress::unpack(address), Unpacked::Ours(address) if address.gateway == message.from);
        let region = view.region_of(&message.from).filter(|_| is_own)?.clone();
        let query = Query {
            key: ReplyKey::new(message.request.as_str(), address),
            request: message.request.clone(),
            from: message.from.clone(),
            region,
            age: message.age,
            scope: scope.clone(),
        };
        let due = view.now.mono + LISTEN_MAX.min(*wait);
        if !self.queries.add(&query, due) {
            return None;
        }
        self.taken.keep(query.key, due, view.now.mono);
        self.group.has_left().then(|| self.report(query, view, siblings, nodes))
    }

    /// Follows our place in the queue group, and prepares the reports that are due.
    pub(crate) fn update(
        &mut self,
        state: GatewayState,
        view: FabricView<'_>,
        siblings: &Siblings,
        nodes: &KnownNodes,
        broker: &Broker,
    ) -> Vec<CountMessage> {
        let now = view.now.mono;
        let Counting { taken, group, queries, searches, .. } = self;
        taken.expire(now);
        searches.expire(now);
        let is_subscribed = broker.queue_groups().has(&Intake::Replies);
        let mut reports = Vec::new();
        if state != GatewayState::Draining {
            if broker.is_ready() && is_subscribed {
                group.on_inside(now);
            } else {
                group.on_outside(now);
            }
        } else if !is_subscribed && !group.has_left() {
            // This process may end before they are due. They stay, because the drain may be cancelled.
            group.on_left();
            reports.extend(queries.all().cloned());
        }
        queries
            .advance(siblings.time_of_first_unproven_discovery().filter(|_| broker.is_up()), now);
        if !broker.is_up() {
            reports.extend(queries.take_due());
        }
        reports.into_iter().map(|query| self.report(query, view, siblings, nodes)).collect()
    }

    /// Returns the reports that have waited for this barrier.
    pub(crate) fn on_barrier_passed(
        &mut self,
        barrier: BarrierId,
        view: FabricView<'_>,
        siblings: &Siblings,
        nodes: &KnownNodes,
    ) -> Vec<CountMessage> {
        let queries = self.queries.on_barrier_passed(barrier);
        queries.into_iter().map(|query| self.report(query, view, siblings, nodes)).collect()
    }

    fn report(
        &mut self,
        query: Query,
        view: FabricView<'_>,
        siblings: &Siblings,
        nodes: &KnownNodes,
    ) -> CountMessage {
        let now = view.now.mono;
        let Counting { taken, group, .. } = self;
        let mut report = group.report(view.me.incarnation, taken.read(query.key, now), now);
        report.tally = query.scope.and_then(|scope| nodes.tally(&scope));
        // The dead connection may be an earlier one of this gateway, which is not among the siblings.
        if !siblings.own_troubles().lost_gateways.is_empty()
            || siblings.swallows_pings(&view.me.gateway)
        {
            report.unbroken_for = Duration::ZERO;
        }
        CountMessage {
            from: view.me.gateway.clone(),
            to: query.from,
            limit: view.config.limits.hops,
            request: query.request,
            age: query.age,
            body: CountBody::Report(report),
        }
    }

    pub(crate) fn on_reply_taken(&mut self, reply: &Transport, now: Duration) {
        self.taken.add(reply, now);
    }

    /// Sets the siblings that may be in the group now, and those of them that have announced it.
    pub(crate) fn set_siblings(
        &mut self,
        members: BTreeSet<Process>,
        announced: &BTreeSet<GatewayId>,
        now: Duration,
    ) {
        self.group.set_siblings(members, announced, now);
    }

    pub(crate) fn on_connection_broken(&mut self, now: Duration) {
        self.group.on_broken(now);
    }

    /// Fails the current counts, so that clients repeat their discoveries.
    pub(crate) fn on_possible_split(&mut self, now: Duration) {
        self.group.on_broken(now);
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.queries.next_deadline()
    }

    pub(crate) fn wants_barrier(&self) -> bool {
        self.queries.want_barrier()
    }

    /// Returns true if a count waits for this barrier.
    pub(crate) fn on_barrier_asked(&mut self, barrier: BarrierId) -> bool {
        self.queries.on_barrier_asked(barrier)
    }
}
