//! Identities that exist in our region and in another one. They are found by comparing filters, and
//! confirmed by asking the other region.

use std::time::Duration;

use antiphon_wire::{Collective, Identity};

use super::Hinting;
use crate::{
    Action, Alarm, Config, GatewayId, IdentityHash, NodeQuery, Now, QUERIED_NODES_MAX, QueriedNode,
    RegionId,
    fabric::hints::{DuplicateIdentity, HintStore, Proof, Suspect},
    gateway::{
        alarms::Alarms,
        fabric::adverts::Adverts,
        parts::{members::Members, rules::Rules, siblings::Siblings, view::FabricView},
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
                if config.export.contains(collective) && index.may_contain(identity) {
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
        let (some, next) = known.page_of_identities(step.from, STEP);
        for identity in some.into_iter().filter(|identity| index.may_contain(*identity)) {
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
            is_sure && local.get(collective).is_some_and(|known| known.knows_identity(identity))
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

    /// Returns the nodes for the answer to a query, and records those that both regions have.
    pub(crate) fn answer_query(
        &mut self,
        call: &NodeQuery,
        view: FabricView<'_>,
        siblings: &Siblings,
        members: &Members,
    ) -> Vec<QueriedNode> {
        let held: Vec<bool> =
            call.nodes.iter().map(|node| self.confirms(call, node, view, members)).collect();
        self.record_duplicates(call, view, siblings, members);
        let answer = |(called, held): (&QueriedNode, bool)| QueriedNode {
            identity: called.identity,
            name: self.duplicates.name_of(called.identity).to_owned(),
            held,
        };
        let mut unread = self.duplicates.unread();
        if members.is_sibling(&call.from, view) {
            // A sibling looks nodes up for requests, and needs an answer for each.
            unread.clear();
        }
        let nodes = call.nodes.iter().zip(held).map(answer);
        nodes.filter(|node| !node.held || !unread.contains(&node.identity)).collect()
    }

    /// Takes another region's answer about nodes. Returns the actions that clear the refuted alarms.
    pub(crate) fn on_query_answer(
        &mut self,
        answer: &NodeQuery,
        view: FabricView<'_>,
        siblings: &Siblings,
        members: &Members,
        alarms: &mut Alarms,
    ) -> Vec<Action> {
        let denied =
            |identity| answer.nodes.iter().any(|node| node.identity == identity && !node.held);
        let over = self.duplicates.retain(|_, identity, duplicate| {
            duplicate.gateway != answer.from
                || duplicate.collective != answer.collective
                || !denied(identity)
        });
        let cleared = clear_alarms(alarms, over);
        self.record_duplicates(answer, view, siblings, members);
        let Some((region, _)) = view.adverts.database().topology(&answer.from) else {
            return cleared;
        };
        for node in answer.nodes.iter().filter(|node| node.held) {
            self.duplicates.on_answered(region, node.identity);
        }
        for node in answer.nodes.iter().filter(|node| !node.held) {
            let (gateway, collective) = (&answer.from, &answer.collective);
            let suspect = Suspect { gateway, collective, identity: node.identity, name: "" };
            self.duplicates.on_denied(suspect);
        }
        cleared
    }

    /// Compares filters, and raises and clears alarms, if that is due. Returns the queries for other regions.
    pub(crate) fn find_duplicates(
        &mut self,
        view: FabricView<'_>,
        rules: &Rules,
        alarms: &mut Alarms,
        actions: &mut Vec<Action>,
    ) -> Vec<NodeQuery> {
        if !self.duplicates.is_due(view.now.mono) {
            return Vec::new();
        }
        self.compare_some(view.adverts, view.config, view.now);
        actions.extend(self.review_duplicates(alarms, view.config, view.now));
        let mut questions = self.duplicates.take_questions(view.now.mono);
        if self.is_unsure_of_nodes(view.config) {
            // A question claims that we have the node, and the other region would ask us about it.
            questions.clear();
        }
        let mut queries = Vec::new();
        for ((gateway, collective), nodes) in questions {
            let nodes = nodes.into_iter();
            let nodes = nodes.map(|(identity, name)| QueriedNode { identity, name, held: true });
            let nodes: Vec<QueriedNode> = nodes.collect();
            for some in nodes.chunks(QUERIED_NODES_MAX) {
                queries.push(rules.node_query(&gateway, &collective, some.to_vec(), view));
            }
        }
        self.duplicates.plan(view.now.mono);
        queries
    }

    /// Returns true if this gateway may confirm to the sender of a query that our region has a node.
    fn confirms(
        &self,
        call: &NodeQuery,
        node: &QueriedNode,
        view: FabricView<'_>,
        members: &Members,
    ) -> bool {
        let known = self.local.get(&call.collective);
        (!self.is_unsure_of_nodes(view.config) || members.is_sibling(&call.from, view))
            && known.is_some_and(|known| known.knows_identity(node.identity))
    }

    /// Records the nodes that another region certainly has and that our region has too.
    fn record_duplicates(
        &mut self,
        call: &NodeQuery,
        view: FabricView<'_>,
        siblings: &Siblings,
        members: &Members,
    ) {
        let Some((region, _)) = view.adverts.database().topology(&call.from) else { return };
        // Regions that are joined natively hear each other's nodes, which another alarm reports.
        if *region == view.me.region || siblings.is_native(region) {
            return;
        }
        // Without monitors, the brokers cannot be read again.
        let proof = if view.config.hints.monitors { Proof::None } else { Proof::Ours };
        let region = region.clone();
        for called in &call.nodes {
            if called.held && self.confirms(call, called, view, members) {
                let is_its_name = IdentityHash::of(&called.name) == called.identity
                    && Identity::try_from(called.name.as_str()).is_ok();
                let name = if is_its_name { called.name.as_str() } else { "" };
                let (gateway, collective) = (&call.from, &call.collective);
                let suspect = Suspect { gateway, collective, identity: called.identity, name };
                self.duplicates.on_confirmed(&region, suspect, proof, view.now.mono);
            }
        }
    }

    /// Schedules a comparison, because another region's gateway has sent new filters.
    pub(crate) fn on_filters(&mut self, gateway: &GatewayId, now: Duration) {
        self.duplicates.on_filters(gateway, now);
    }
}

fn clear_alarms(alarms: &mut Alarms, over: Vec<(RegionId, DuplicateIdentity)>) -> Vec<Action> {
    let cleared = over.into_iter().filter_map(|(region, duplicate)| {
        alarms.clear(Alarm::IdentityInTwoRegions { identity: duplicate.raised?, region })
    });
    cleared.collect()
}
