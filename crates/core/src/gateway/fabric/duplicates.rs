//! Identities that exist in our region and in another one. They are found by comparing filters, and
//! confirmed by asking the other region.

use antiphon_wire::{Collective, Identity};

use crate::{
    Action, Alarm, Config, Control, Gateway, GatewayId, IdentityHash, NodeQuery, Now,
    QUERIED_NODES_MAX, QueriedNode, RegionId,
    fabric::hints::{DuplicateIdentity, HintStore, Proof, Suspect},
    gateway::{
        alarms::Alarms,
        fabric::{adverts::Adverts, hints::Hinting},
    },
};

/// Number of identities that are compared in one step. A step takes about a tenth of a millisecond.
const STEP: usize = 1024;

impl Hinting {
    /// Looks for a new node of our region in the filters of other regions.
    pub(crate) fn look_for_duplicates_of(
        &mut self,
        collective: Option<&Collective>,
        name: &str,
        store: &HintStore,
        config: &Config,
        now: Now,
    ) {
        let identity = IdentityHash::of(name);
        let meant = |other: &Collective| collective.is_none_or(|collective| collective == other);
        for (region, gateway, hints) in store.all() {
            if *region == config.region {
                continue;
            }
            for (collective, index) in
                hints.collectives().filter(|(collective, _)| meant(collective))
            {
                if config.export.contains(collective) && index.may_hold(identity) {
                    let suspect = Suspect { gateway, collective, identity, name };
                    self.duplicates.on_match(suspect, now.mono);
                }
            }
        }
    }

    /// Compares the next identities of our region with the filters of another gateway.
    fn compare_some(&mut self, adverts: &Adverts, config: &Config, now: Now) {
        let known = |gateway: &GatewayId| adverts.database().topology(gateway).is_some();
        self.duplicates.forget(adverts.database().changes(), known);
        let collectives = || self.local.collectives().map(|(collective, _)| collective);
        let again = config.hints.poll;
        let Some(step) = self.duplicates.next_step(collectives(), now.mono, again) else {
            return;
        };
        let region = adverts.database().topology(&step.gateway).map(|(region, _)| region);
        let hints = region.and_then(|region| adverts.hints().of_gateway(region, &step.gateway));
        let index = hints.and_then(|hints| hints.get(&step.collective));
        let known = self.local.get(&step.collective);
        let Some((index, known)) = index.zip(known) else {
            return self.duplicates.go_on(step, None, collectives(), now.mono);
        };
        let (some, next) = known.some_from(step.from, STEP);
        for identity in some.into_iter().filter(|identity| index.may_hold(*identity)) {
            let (gateway, collective) = (&step.gateway, &step.collective);
            let suspect = Suspect { gateway, collective, identity, name: "" };
            if !self.duplicates.is_denied(suspect) {
                self.duplicates.on_match(suspect, now.mono);
            }
        }
        self.duplicates.go_on(step, next, collectives(), now.mono);
    }

    /// Returns true if a sibling reads the brokers. This gateway then knows which nodes it has seen,
    /// but not which of them have left since, so it leaves duplicates to that sibling.
    fn is_unsure_of_nodes(&self, config: &Config) -> bool {
        config.hints.monitors && !self.reads()
    }

    fn review_duplicates(&mut self, alarms: &mut Alarms, config: &Config, now: Now) -> Vec<Action> {
        let (local, is_sure) = (&self.local, !self.is_unsure_of_nodes(config));
        let ours = |collective: &Collective, identity| {
            is_sure && local.get(collective).is_some_and(|known| known.holds(identity))
        };
        let over = self.duplicates.retain(|_, identity, duplicate| {
            !duplicate.is_over(now.mono) && ours(&duplicate.collective, identity)
        });
        let mut actions = clear_alarms(alarms, over);
        for (region, identity, duplicate) in self.duplicates.found_mut() {
            let title = duplicate.title(identity, now.mono);
            if let Some(title) = title.filter(|title| Some(title) != duplicate.raised.as_ref()) {
                let alarm =
                    |identity| Alarm::IdentityInTwoRegions { identity, region: region.clone() };
                let before = duplicate.raised.replace(title.clone());
                actions.extend(before.and_then(|before| alarms.clear(alarm(before))));
                actions.extend(alarms.raise(alarm(title)));
            }
        }
        let duplicates = &self.duplicates;
        if !duplicates.nameless().is_empty() || !duplicates.unread().is_empty() {
            self.hasten_reading(now);
        }
        actions
    }
}

impl Gateway {
    /// Does the work that is due: compares filters, asks other regions, and raises and clears
    /// alarms.
    pub(crate) fn update_duplicates(&mut self) {
        if !self.hints.duplicates.is_due(self.now.mono) {
            return;
        }
        self.hints.compare_some(&self.adverts, &self.config, self.now);
        self.actions.extend(self.hints.review_duplicates(&mut self.alarms, &self.config, self.now));
        let mut questions = self.hints.duplicates.take_questions(self.now.mono);
        if self.hints.is_unsure_of_nodes(&self.config) {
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
        self.actions.extend(clear_alarms(&mut self.alarms, over));
        self.record_duplicates(&answer);
        let Some((region, _)) = self.adverts.database().topology(&answer.from) else { return };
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

    fn holds(&self, call: &NodeQuery, node: &QueriedNode) -> bool {
        let known = self.hints.local.get(&call.collective);
        (!self.hints.is_unsure_of_nodes(&self.config) || self.is_sibling(&call.from))
            && known.is_some_and(|known| known.holds(node.identity))
    }

    /// Records the nodes that another region certainly has and that our region has too.
    fn record_duplicates(&mut self, call: &NodeQuery) {
        let Some((region, _)) = self.adverts.database().topology(&call.from) else { return };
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
}

fn clear_alarms(alarms: &mut Alarms, over: Vec<(RegionId, DuplicateIdentity)>) -> Vec<Action> {
    let cleared = over.into_iter().filter_map(|(region, duplicate)| {
        alarms.clear(Alarm::IdentityInTwoRegions { identity: duplicate.raised?, region })
    });
    cleared.collect()
}
