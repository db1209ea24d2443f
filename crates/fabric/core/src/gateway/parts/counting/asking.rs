//! The count at the gateway beside the client: it sends queries, and collects the reports.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::{
    ReplySubject, RequestId,
    reach::{Count, Delivery, NamesQuestion, ReachQuestion, Scope, Tally},
};
use bytes::Bytes;

use super::{
    Counting, LISTEN_MAX,
    census::{RegionReplyCount, RegionRoundTrip},
};
use crate::{
    CountBody, CountMessage, CountQuery, CountReport, Creator, Event, GatewayId, NamesRoute, Now,
    RegionId, RequestBody,
    gateway::parts::{ledger::Ledger, siblings::Siblings, view::FabricView},
    model::return_address::{ClientKind, ReturnAddress},
};

impl Counting {
    /// Notes a discovery that is sent to a region, in case its client asks for a count.
    pub(crate) fn note_discovery(
        &mut self,
        discovery: &RequestBody,
        region: &RegionId,
        view: FabricView<'_>,
    ) {
        if !ReplySubject::is_legal(&discovery.reply_to) {
            return;
        }
        let address = ReturnAddress {
            region: view.me.region.clone(),
            gateway: view.me.gateway.clone(),
            client: if discovery.federated.is_some() {
                ClientKind::Federated
            } else {
                ClientKind::Plain
            },
            reply_to: discovery.reply_to.clone(),
        };
        let round_trip = RegionRoundTrip {
            estimate: view.round_trip_to(region),
            least: view.least_round_trip_to(region),
        };
        let census = RegionReplyCount::new(view.now.mono, round_trip);
        let searches = &mut self.searches;
        searches.open(discovery, &address, view.now.mono);
        searches.add_region(&discovery.request, region, census);
    }

    /// Returns the event for a question that asks for the count of one of our searches.
    pub(crate) fn wanted_count(&self, question: &ReachQuestion, now: Now) -> Option<Event> {
        let listen = listen_time(question)?;
        self.searches.get(&question.request, now.mono)?;
        Some(Event::CountWanted {
            request: question.request.clone(),
            listen,
            scope: question.scope.clone(),
        })
    }

    /// Sets the scope of a search's tallies. The first one stays, because queries with it may have left.
    pub(crate) fn on_scope_wanted(&mut self, request: &RequestId, scope: Option<Scope>) {
        if let Some(search) = self.searches.get_mut(request).filter(|search| search.scope.is_none())
        {
            search.scope = scope.filter(|scope| scope.collective.as_str() == search.collective);
        }
    }

    /// Returns the tallies that the gateways of a region have reported for a client's question.
    pub(crate) fn tallies(
        &self,
        question: &ReachQuestion,
        region: &RegionId,
        now: Now,
    ) -> BTreeMap<String, Tally> {
        let search = self
            .searches
            .get(&question.request, now.mono)
            .filter(|search| search.scope == question.scope);
        let census = search.and_then(|search| search.regions.get(region));
        let tallies = census.into_iter().flat_map(RegionReplyCount::node_list_tallies);
        tallies.map(|(gateway, tally)| (gateway.to_string(), tally)).collect()
    }

    /// Decides a client's question for the names in another region. It gets them only if a node of that
    /// region has answered its discovery.
    pub(crate) fn route_names(
        &self,
        question: &NamesQuestion,
        view: FabricView<'_>,
        now: Now,
    ) -> Option<NamesRoute> {
        let search = self.searches.get(&question.request, now.mono)?;
        if search.scope.as_ref() != Some(&question.query.scope) {
            return None;
        }
        let gateway: GatewayId = question.gateway.parse().ok()?;
        let census = search.regions.get(view.region_of(&gateway)?)?;
        // A sibling may have passed on the replies. A client would take a refusal for final, and end early.
        if census.may_yet_learn_of_a_reply() {
            return Some(NamesRoute::Elsewhere);
        }
        let mut tallies = census.node_list_tallies().chain(census.calls.node_list_tallies());
        let (_, tally) = tallies.find(|(reporter, _)| **reporter == gateway)?;
        census
            .has_any_node_replied()
            .then_some(NamesRoute::Ask { gateway, nodes: tally.known.nodes })
    }

    /// Returns the queries that a client's wish for a count makes necessary.
    pub(crate) fn on_count_wanted(
        &mut self,
        request: &RequestId,
        listen: Duration,
        view: FabricView<'_>,
        ledger: &Ledger,
    ) -> Vec<CountMessage> {
        let now = view.now.mono;
        let Some(search) = self.searches.on_question(request, listen.min(LISTEN_MAX), now) else {
            return Vec::new();
        };
        let deliveries = ledger.account().records().evidence(request.as_str()).deliveries;
        let mut regions = Vec::new();
        for (region, census) in &mut search.regions {
            match deliveries.get(region) {
                Some(Delivery::Confirmed) => census.on_delivery_confirmed(now),
                Some(Delivery::Pending) => {}
                Some(
                    Delivery::InDoubt
                    | Delivery::Dropped(_)
                    | Delivery::Refused(_)
                    | Delivery::NotNeeded,
                )
                | None => continue,
            }
            regions.push(region.clone());
        }
        regions.iter().flat_map(|region| self.missing_queries(request, region, view)).collect()
    }

    /// Returns the count for a client, or `None` if it has not asked for one.
    pub(crate) fn count(
        &self,
        question: &ReachQuestion,
        region: &RegionId,
        now: Duration,
        view: FabricView<'_>,
    ) -> Option<Count> {
        let listen = listen_time(question)?;
        let search = self.searches.get(&question.request, now);
        let Some(census) = search.and_then(|search| search.regions.get(region)) else {
            return Some(Count::Elsewhere);
        };
        Some(census.count_from_reports(listen, &view.reachable_in(region)))
    }

    /// Returns true if a drain should wait, because a client would have to repeat its discovery. The
    /// last gateway of a region does not wait: the region is cut off until it is back.
    pub(crate) fn owes_counts(&self, siblings: &Siblings, now: Now) -> bool {
        self.searches.is_awaited(now.mono) && siblings.forwarding_siblings().next().is_some()
    }

    /// Returns the queries for the reports of a region that are neither here nor on their way.
    fn missing_queries(
        &mut self,
        request: &RequestId,
        region: &RegionId,
        view: FabricView<'_>,
    ) -> Vec<CountMessage> {
        let reachable = view.reachable_in(region);
        let Some(search) = self.searches.get_mut(request) else { return Vec::new() };
        let (Some(listen), Some(census)) = (search.listen, search.regions.get_mut(region)) else {
            return Vec::new();
        };
        let due_queries = census.take_due_queries(listen, &reachable, view.now.mono);
        let query = CountQuery {
            address: search.address.clone(),
            wait: due_queries.wait,
            scope: search.scope.clone(),
        };
        let queries = due_queries.gateways.into_iter().map(|to| CountMessage {
            from: view.me.gateway.clone(),
            to,
            limit: view.config.limits.hops,
            request: request.clone(),
            age: due_queries.age,
            body: CountBody::Query(query.clone()),
        });
        queries.collect()
    }

    pub(super) fn on_report(
        &mut self,
        message: &CountMessage,
        report: &CountReport,
        view: FabricView<'_>,
    ) -> Vec<CountMessage> {
        let Some(region) = view.region_of(&message.from).cloned() else { return Vec::new() };
        let search = self.searches.get_mut(&message.request);
        let Some(census) = search.and_then(|search| search.regions.get_mut(&region)) else {
            return Vec::new();
        };
        census.on_count_report(message, report, view.now.mono);
        // The report may name a sibling that has joined since the queries were sent.
        self.missing_queries(&message.request, &region, view)
    }

    /// Notes that a reply from a region goes to its client.
    pub(crate) fn on_reply_passed(&mut self, request: &str, region: &RegionId) {
        self.searches.on_passed(request, region);
    }

    /// Notes a reply that has arrived, but that our policy does not accept. The client must not wait
    /// for it, or a single node could put its region in doubt.
    pub(crate) fn on_reply_refused(&mut self, request: &str, from: &Creator, payload: &Bytes) {
        self.searches.on_refused(request, from, payload);
    }
}

fn listen_time(question: &ReachQuestion) -> Option<Duration> {
    Some(Duration::from_millis(question.listen_ms?).min(LISTEN_MAX))
}
