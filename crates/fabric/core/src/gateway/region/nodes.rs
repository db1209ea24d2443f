//! Connects the hints about our nodes with adverts, the ledger, and the queries of other gateways.

use antiphon_wire::{Collective, lifecycle_identity};

use crate::{
    Control, Gateway, IdentityHash, NodeQuery,
    gateway::{parts::hints::lookups::Waiter, view},
};

impl Gateway {
    /// Does the work that is due: forgets old hints, reads the brokers, builds filters and
    /// advertises them.
    pub(crate) fn update_hints(&mut self) {
        self.adverts.expire_hints(self.now.mono);
        let content = self.hints.update(
            self.state,
            view!(self),
            &self.broker,
            &self.nodes,
            &mut self.actions,
        );
        self.actions
            .extend(content.map(|content| self.adverts.create_own_advert(content, self.now)));
    }

    /// Asks other regions about the nodes that they may have too.
    pub(crate) fn update_duplicates(&mut self) {
        for query in self.hints.find_duplicates(
            view!(self),
            &self.rules,
            &mut self.alarms,
            &mut self.actions,
        ) {
            self.send_towards(&query.to.clone(), Control::NodeQuery(query));
        }
    }

    /// Answers a gateway of another region that asks which of its nodes our region has.
    pub(crate) fn on_node_query(&mut self, call: NodeQuery) {
        if call.to != self.me.gateway {
            return self.pass_on(call, Control::NodeQuery);
        }
        let nodes = self.hints.answer_query(&call, view!(self), &self.siblings, &self.members);
        let answer = self.rules.node_query(&call.from, &call.collective, nodes, self.view());
        self.send_towards(&call.from, Control::NodeQueryAnswer(answer));
    }

    /// Handles the answer about nodes for which this gateway has asked another region.
    pub(crate) fn on_node_query_answer(&mut self, answer: NodeQuery) {
        if answer.to != self.me.gateway {
            return self.pass_on(answer, Control::NodeQueryAnswer);
        }
        for (waiter, node) in self.hints.end_lookup(&answer).into_iter().zip(&answer.nodes) {
            self.ledger.on_looked_up(waiter, node.held, view!(self));
        }
        self.actions.extend(self.hints.on_query_answer(
            &answer,
            view!(self),
            &self.siblings,
            &self.members,
            &mut self.alarms,
        ));
    }

    fn pass_on(&mut self, call: NodeQuery, as_what: fn(NodeQuery) -> Control) {
        let (to, limit) = (call.to.clone(), call.limit);
        self.relay(&to, limit, |limit| as_what(NodeQuery { limit, ..call }));
    }

    /// Finds out whether our region lists a node, and then does the work that waits for this.
    pub(crate) fn look_up(&mut self, collective: &Collective, node: IdentityHash, waiter: Waiter) {
        if let Some((waiter, is_listed)) = self.hints.look_up(collective, node, waiter, view!(self))
        {
            self.ledger.on_looked_up(waiter, is_listed, view!(self));
        }
    }

    /// Sends the queries that are due, and gives up those that took too long.
    pub(crate) fn update_lookups(&mut self) {
        while let Some((sibling, collective, nodes)) = self.hints.next_lookup(self.now.mono) {
            let message = self.rules.node_query(&sibling, &collective, nodes, self.view());
            self.send_towards(&sibling, Control::NodeQuery(message));
        }
        while let Some(waiters) = self.hints.expire_lookup(self.now.mono) {
            waiters
                .into_iter()
                .for_each(|waiter| self.ledger.on_looked_up(waiter, false, view!(self)));
        }
    }

    /// Handles the startup event of a node, which our broker delivered.
    pub(crate) fn on_startup(&mut self, payload: &[u8]) {
        if let Some(node) = lifecycle_identity(payload) {
            self.nodes.on_started(IdentityHash::of(node.as_str()));
            self.hints.on_node_seen(
                None,
                node.as_str(),
                self.adverts.hints(),
                &self.config,
                self.now,
            );
        }
    }

    /// Updates what this gateway advertises about the nodes that should answer.
    pub(crate) fn review_nodes(&mut self) {
        let Some(review) = self.nodes.review(view!(self)) else { return };
        if review.has_changed {
            self.hints.on_nodes_changed(&self.nodes, self.now);
        }
        if self.siblings.set_node_loss(review.loss) {
            self.hints.hasten_reading(self.now);
            self.adverts.schedule_advertising();
        }
    }
}
