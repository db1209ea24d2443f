//! Identities that exist in our region and in another one. They are found by comparing filters, and
//! confirmed by asking the other region.

use antiphon_wire::{Collective, Identity};

use crate::{
    Alarm, Control, Gateway, GatewayId, IdentityHash, NodeQuery, QUERIED_NODES_MAX, QueriedNode,
    RegionId,
    fabric::hints::{Proof, Suspect},
};

/// Number of identities that are compared in one step. A step takes about a tenth of a millisecond.
const STEP: usize = 1024;

impl Gateway {
    /// Does the work that is due: compares filters, asks other regions, and raises and clears
    /// alarms.
    pub(crate) fn update_duplicates(&mut self) {
        if !self.hints.duplicates.is_due(self.now.mono) {
            return;
        }
        self.compare_some();
        self.review_duplicates();
        let mut questions = self.hints.duplicates.take_questions(self.now.mono);
        if self.is_unsure_of_nodes() {
            // A question claims that we have the node, and the other region would ask us about it.
            questions.clear();
        }
        for ((gateway, collective), nodes) in questions {
            let nodes = nodes.into_iter();
            let nodes = nodes.map(|(identity, name)| QueriedNode { identity, name, held: true });
            let nodes: Vec<QueriedNode> = nodes.collect();
            for some in nodes.chunks(QUERIED_NODES_MAX) {
                let call = self.node_query(&gateway, &collective, some.to_vec());
                self.send_towards(&gateway, Control::NodeQuery(call));
            }
        }
        self.hints.duplicates.plan(self.now.mono);
    }

    /// Looks for a new node of our region in the filters of other regions.
    pub(crate) fn look_for_duplicates_of(&mut self, collective: Option<&Collective>, name: &str) {
        let identity = IdentityHash::of(name);
        let meant = |other: &Collective| collective.is_none_or(|collective| collective == other);
        for (region, gateway, hints) in self.adverts.hints.all() {
            if *region == self.me.region {
                continue;
            }
            for (collective, index) in
                hints.collectives().filter(|(collective, _)| meant(collective))
            {
                if self.config.export.contains(collective) && index.may_hold(identity) {
                    let suspect = Suspect { gateway, collective, identity, name };
                    self.hints.duplicates.on_match(suspect, self.now.mono);
                }
            }
        }
    }

    /// Compares the next identities of our region with the filters of another gateway.
    fn compare_some(&mut self) {
        let hinting = &mut self.hints;
        let known = |gateway: &GatewayId| self.adverts.database.topology(gateway).is_some();
        hinting.duplicates.forget(self.adverts.database.changes(), known);
        let collectives = || hinting.local.collectives().map(|(collective, _)| collective);
        let again = self.config.hints.poll;
        let Some(step) = hinting.duplicates.next_step(collectives(), self.now.mono, again) else {
            return;
        };
        let region = self.adverts.database.topology(&step.gateway).map(|(region, _)| region);
        let hints = region.and_then(|region| self.adverts.hints.of_gateway(region, &step.gateway));
        let index = hints.and_then(|hints| hints.get(&step.collective));
        let known = hinting.local.get(&step.collective);
        let Some((index, known)) = index.zip(known) else {
            return hinting.duplicates.go_on(step, None, collectives(), self.now.mono);
        };
        let (some, next) = known.some_from(step.from, STEP);
        for identity in some.into_iter().filter(|identity| index.may_hold(*identity)) {
            let (gateway, collective) = (&step.gateway, &step.collective);
            let suspect = Suspect { gateway, collective, identity, name: "" };
            if !hinting.duplicates.is_denied(suspect) {
                hinting.duplicates.on_match(suspect, self.now.mono);
            }
        }
        hinting.duplicates.go_on(step, next, collectives(), self.now.mono);
    }

    pub(crate) fn node_query(
        &self,
        to: &GatewayId,
        collective: &Collective,
        mut nodes: Vec<QueriedNode>,
    ) -> NodeQuery {
        // A filter that matches everything would otherwise get the names of our nodes. A region that
        // really has a node knows its name.
        if !self.shows_nodes_to(to) {
            nodes.iter_mut().for_each(|node| node.name.clear());
        }
        NodeQuery {
            from: self.me.gateway.clone(),
            to: to.clone(),
            limit: self.config.limits.hops,
            collective: collective.clone(),
            nodes,
        }
    }

    /// Answers a gateway of another region that asks which of its nodes our region has.
    pub(crate) fn on_node_query(&mut self, call: NodeQuery) {
        if call.to != self.me.gateway {
            return self.pass_on(call, Control::NodeQuery);
        }
        let held: Vec<bool> = call.nodes.iter().map(|node| self.holds(&call, node)).collect();
        self.record_duplicates(&call);
        let answer = |(called, held): (&QueriedNode, bool)| QueriedNode {
            identity: called.identity,
            name: self.hints.duplicates.name_of(called.identity).to_owned(),
            held,
        };
        let mut unread = self.hints.duplicates.unread();
        if self.is_sibling(&call.from) {
            // A sibling looks nodes up for requests, and needs an answer for each.
            unread.clear();
        }
        let nodes = call.nodes.iter().zip(held).map(answer);
        let nodes = nodes.filter(|node| !node.held || !unread.contains(&node.identity)).collect();
        let answer = self.node_query(&call.from, &call.collective, nodes);
        self.send_towards(&call.from, Control::NodeQueryAnswer(answer));
    }

    /// Handles the answer about nodes for which this gateway has asked another region.
    pub(crate) fn on_node_query_answer(&mut self, answer: NodeQuery) {
        if answer.to != self.me.gateway {
            return self.pass_on(answer, Control::NodeQueryAnswer);
        }
        self.on_looked_up(&answer);
        let denied =
            |identity| answer.nodes.iter().any(|node| node.identity == identity && !node.held);
        let over = self.hints.duplicates.retain(|_, identity, duplicate| {
            duplicate.gateway != answer.from
                || duplicate.collective != answer.collective
                || !denied(identity)
        });
        self.clear_duplicate_alarms(over);
        self.record_duplicates(&answer);
        let Some((region, _)) = self.adverts.database.topology(&answer.from) else { return };
        for node in answer.nodes.iter().filter(|node| node.held) {
            self.hints.duplicates.on_answered(region, node.identity);
        }
        for node in answer.nodes.iter().filter(|node| !node.held) {
            let (gateway, collective) = (&answer.from, &answer.collective);
            let suspect = Suspect { gateway, collective, identity: node.identity, name: "" };
            self.hints.duplicates.on_denied(suspect);
        }
    }

    fn pass_on(&mut self, call: NodeQuery, as_what: fn(NodeQuery) -> Control) {
        let (to, limit) = (call.to.clone(), call.limit);
        self.relay(&to, limit, |limit| as_what(NodeQuery { limit, ..call }));
    }

    /// Returns true if a sibling reads the brokers. This gateway then knows which nodes it has seen,
    /// but not which of them have left since, so it leaves duplicates to that sibling.
    fn is_unsure_of_nodes(&self) -> bool {
        self.config.hints.monitors && !self.hints.reads()
    }

    fn holds(&self, call: &NodeQuery, node: &QueriedNode) -> bool {
        let known = self.hints.local.get(&call.collective);
        (!self.is_unsure_of_nodes() || self.is_sibling(&call.from))
            && known.is_some_and(|known| known.holds(node.identity))
    }

    /// Records the nodes that another region certainly has and that our region has too.
    fn record_duplicates(&mut self, call: &NodeQuery) {
        let Some((region, _)) = self.adverts.database.topology(&call.from) else { return };
        // Regions that are joined natively hear each other's nodes, which another alarm reports.
        if *region == self.me.region || self.local.beacons.is_native(region) {
            return;
        }
        // Without monitors, the brokers cannot be read again.
        let proof = if self.config.hints.monitors { Proof::None } else { Proof::Ours };
        let region = region.clone();
        for called in &call.nodes {
            if called.held && self.holds(call, called) {
                let is_its_name = IdentityHash::of(&called.name) == called.identity
                    && Identity::try_from(called.name.as_str()).is_ok();
                let name = if is_its_name { called.name.as_str() } else { "" };
                let (gateway, collective) = (&call.from, &call.collective);
                let suspect = Suspect { gateway, collective, identity: called.identity, name };
                self.hints.duplicates.on_confirmed(&region, suspect, proof, self.now.mono);
            }
        }
    }

    fn review_duplicates(&mut self) {
        let (local, is_sure) = (&self.hints.local, !self.is_unsure_of_nodes());
        let ours = |collective: &Collective, identity| {
            is_sure && local.get(collective).is_some_and(|known| known.holds(identity))
        };
        let over = self.hints.duplicates.retain(|_, identity, duplicate| {
            !duplicate.is_over(self.now.mono) && ours(&duplicate.collective, identity)
        });
        self.clear_duplicate_alarms(over);
        let mut changes = Vec::new();
        for (region, identity, duplicate) in self.hints.duplicates.found_mut() {
            let title = duplicate.title(identity, self.now.mono);
            if title.is_some() && title != duplicate.raised {
                let before = std::mem::replace(&mut duplicate.raised, title.clone());
                changes.push((region.clone(), before, title));
            }
        }
        for (region, before, after) in changes {
            if let Some(identity) = before {
                let region = region.clone();
                self.actions
                    .extend(self.alarms.clear(Alarm::IdentityInTwoRegions { identity, region }));
            }
            if let Some(identity) = after {
                self.actions
                    .extend(self.alarms.raise(Alarm::IdentityInTwoRegions { identity, region }));
            }
        }
        let duplicates = &self.hints.duplicates;
        if !duplicates.nameless().is_empty() || !duplicates.unread().is_empty() {
            self.hasten_reading();
        }
    }

    fn clear_duplicate_alarms(
        &mut self,
        over: Vec<(RegionId, crate::fabric::hints::DuplicateIdentity)>,
    ) {
        for (region, duplicate) in over {
            if let Some(identity) = duplicate.raised {
                self.actions
                    .extend(self.alarms.clear(Alarm::IdentityInTwoRegions { identity, region }));
            }
        }
    }
}
