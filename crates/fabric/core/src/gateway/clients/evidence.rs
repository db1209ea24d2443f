//! Builds the answer to a client that asks which regions have received its request.
//!
//! The client publishes its question on its own broker, and every gateway there answers from
//! memory. No single gateway knows the whole story. Suppose that the queue group of `eu` gave a
//! request to `eu-1`, which sent it to `us`. Only `eu-1` has the receipt. `eu-2` knows that `us`
//! exists and should get such requests, but has no record of this one. If `eu-1` dies, the answer
//! of `eu-2` still tells the client that the delivery to `us` is unconfirmed.
//!
//! So a gateway reports evidence, and never a verdict: deliveries, obstacles, counts and tallies
//! for each region that should get the request, and the reasons why other regions should not. The
//! client decides (crate `reach`), because only it sees the nodes' replies and the answers of all
//! gateways.
//!
//! An answer includes the regions that should get the request but are unreachable. Otherwise, the
//! client would take a fabric with a lost region for a smaller one, and report success.
//!
//! Each answer is complete in itself, so the gateway need not remember what the client already has.
//! Large answers are compressed instead: see `reach/messages.rs` in the crate `wire`.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_wire::Cluster;
use antiphon_wire::reach::{
    ClockRange, Delivery, Obstacle, ObstacleKind, ReachAnswer, ReachQuestion, RegionReport,
    Sibling, Unasked,
};

use crate::{
    Gateway, GatewayId, Incarnation, Now, RegionId, RegionView,
    delivery::records::Evidence,
    gateway::parts::view::FabricView,
    model::policy::{Action, CallerProof, Direction, Effect, PolicyRequest, Verdict},
};

/// The number of round trips, on the slowest link or route, for which a client waits for receipts.
/// One is not enough, because TCP may have to retransmit the request.
const RECEIPT_TRIPS: u32 = 8;
/// Limit on the estimated round trip of a route. The estimate is the route's cost, which is not a time
/// if it is configured or if a link flaps.
const ESTIMATED_TRIP_MAX: Duration = Duration::from_secs(3);

impl Gateway {
    /// Answers a client's question. The work grows with the number of gateways, not with that of nodes.
    #[must_use]
    pub fn answer_reach_question(&self, question: &ReachQuestion, now: Now) -> ReachAnswer {
        let request = question.request.as_str();
        let mut evidence = self.ledger.account().records().evidence(request);
        // Further copies of the request are still waiting to be sent. The receipts for earlier
        // copies say nothing about these, so the delivery is at best pending.
        for region in self.traffic.gathers_for(request) {
            let delivery = evidence.deliveries.entry(region).or_insert(Delivery::Pending);
            *delivery = Delivery::Pending.max(delivery.clone());
        }
        ReachAnswerBuilder { gateway: self, question, evidence, now }.build()
    }

    /// Returns true if this gateway has a record of the request.
    #[must_use]
    pub fn knows_request(&self, request: &str) -> bool {
        self.ledger.account().records().knows(request)
    }
}

/// The inputs of one answer.
struct ReachAnswerBuilder<'a> {
    gateway: &'a Gateway,
    question: &'a ReachQuestion,
    evidence: Evidence<'a>,
    now: Now,
}

impl ReachAnswerBuilder<'_> {
    fn build(&self) -> ReachAnswer {
        let Self { gateway, question, .. } = *self;
        let mut answer = ReachAnswer {
            sequence: question.sequence,
            gateway: gateway.me.gateway.to_string(),
            region: Some(gateway.region().to_string()),
            is_ready: gateway.is_ready() && self.is_forwarded_here(),
            carried: self.evidence.carried,
            receipt_wait_ms: millis(self.time_to_wait_for_receipts()),
            siblings: self.siblings_with_last_heard(),
            attendance: gateway.counting.attendance_by_region(question, gateway.view()),
            ..ReachAnswer::default()
        };
        let never_joined = gateway.expectations().never_joined();
        let mut views = gateway.overview().region_views();
        views.retain(|view| !never_joined.contains(&view.region));
        if self.is_federated() {
            self.add_regions_named_by_federated_client(&views, &mut answer);
        } else if self.is_forwarded_here_or_by_sibling() {
            for view in views.iter().filter(|view| view.gateways > 0 && self.is_destination(view)) {
                answer.regions.insert(view.region.to_string(), self.region_report(view));
            }
            // A gateway that knows no other region must not look like a complete fabric. If it has
            // lost its stored state, it has no record that any of the listed regions has joined.
            // That is plausible only if they are all sites, so any other listed region means that
            // it is cut off.
            let expects_others = if never_joined.is_empty() {
                gateway.members.expects_other_regions(&gateway.siblings, gateway.view())
            } else {
                never_joined.iter().any(|region| !gateway.config.spokes.contains(region))
            };
            answer.is_cut_off = expects_others && views.iter().all(|view| view.ours);
        }
        if self.is_search_in_observed_collective() {
            let local = views.iter().filter(|view| view.ours || view.native);
            let unreported =
                local.filter(|view| !answer.regions.contains_key(view.region.as_str()));
            answer.observed_regions = unreported
                .map(|view| (view.region.to_string(), self.region_report(view)))
                .collect();
        }
        for site in gateway.view().quiet_sites() {
            if let Some(report) = answer.regions.get_mut(site.as_str()) {
                report.is_quiet = true;
            }
        }
        let addressed = views.iter().map(|view| &view.region).filter(|region| {
            answer.regions.get(region.as_str()).is_some_and(|report| !report.is_local)
        });
        let view = FabricView { now: self.now, ..gateway.view() };
        answer.limits =
            Some(gateway.rules.limits_towards(addressed, &question.intent.caller, view));
        let known = views.iter().map(|view| &view.region).chain(&never_joined);
        let others = known.filter(|region| !answer.regions.contains_key(region.as_str()));
        answer.other_regions = others.map(ToString::to_string).collect();
        // Export rules cannot exclude a natively joined region, because requests reach its broker
        // without passing a gateway.
        let excluded = views.iter().filter(|view| {
            !view.ours && !view.native && self.is_excluded_by_export_policy(&view.region)
        });
        answer.excluded_regions = excluded.map(|view| view.region.to_string()).collect();
        let reasons =
            views.iter().filter_map(|view| Some((&view.region, self.reason_not_sent_to(view)?)));
        answer.unasked = reasons
            .chain(never_joined.iter().map(|region| (region, Unasked::NeverJoined)))
            .filter(|(region, _)| !answer.regions.contains_key(region.as_str()))
            .map(|(region, reason)| (region.to_string(), reason))
            .collect();
        answer
    }

    /// Returns true if this gateway or a sibling is meant to forward the collective.
    fn is_forwarded_here_or_by_sibling(&self) -> bool {
        let Self { gateway, question, .. } = *self;
        self.is_forwarded_here()
            || gateway.rules.leaves_to_sibling(&question.collective, gateway.view())
    }

    /// Returns true for a search in a collective that this gateway only observes. Such a search
    /// still reaches the nodes on our broker, so the client can still use their node list.
    fn is_search_in_observed_collective(&self) -> bool {
        let Self { gateway, question, .. } = *self;
        question.scope.is_some()
            && !self.is_federated()
            && gateway.config.export.contains(&question.collective)
            && !self.is_forwarded_here()
    }

    /// Returns the reason why the request is not sent to a region, or `None` if the region may
    /// receive it without a gateway.
    fn reason_not_sent_to(&self, view: &RegionView) -> Option<Unasked> {
        let Self { gateway, question, .. } = *self;
        if self.is_federated() {
            if !self.is_forwarded_here() {
                return None;
            }
            let region_of = |name: &Cluster| gateway.config.federation.get(name.as_str());
            if question.federations.iter().all(|name| region_of(name) != Some(&view.region)) {
                return Some(Unasked::NotFederated);
            }
        } else if view.ours || view.native {
            return None;
        }
        Some(if let Some(reason) = self.reason_region_lacks_collective(view) {
            reason
        } else if self.is_excluded_by_export_policy(&view.region) {
            Unasked::ExportRule
        } else if self.is_forwarded_here_or_by_sibling() {
            // No gateway there offers to take the request. If the region is not lost, its gateways
            // only observe, and so do not advertise their broker.
            if view.is_lost() { Unasked::Stopped } else { Unasked::Observed }
        } else if gateway.config.export.contains(&question.collective) {
            Unasked::ObservedHere
        } else {
            Unasked::NotExportedHere
        })
    }

    /// Returns why a region takes no requests in the collective, if that is known.
    fn reason_region_lacks_collective(&self, view: &RegionView) -> Option<Unasked> {
        let collective = &self.question.collective;
        let has = |names: &[String]| names.iter().any(|name| name == collective.as_str());
        // The view leaves out the offers of gateways that have shut down cleanly. If no gateway is
        // left, use their last offers.
        let database = self.gateway.adverts.database();
        let gateways = database.gateways_of(&view.region).filter(|_| view.gateways == 0);
        let last: Vec<_> = gateways.filter_map(|gateway| database.offer(gateway)).collect();
        if has(&view.collectives) || last.iter().any(|offer| offer.collectives.contains(collective))
        {
            None
        } else if has(&view.observed)
            || last.iter().any(|offer| offer.observed.contains(collective))
        {
            Some(Unasked::Observed)
        } else {
            (!last.is_empty() || !self.may_have_collective(view)).then_some(Unasked::NotExported)
        }
    }

    /// Returns true if this gateway forwards such requests. The client prefers the view of one that does.
    fn is_forwarded_here(&self) -> bool {
        let Self { gateway, question, .. } = *self;
        if self.is_federated() {
            return !gateway.rules.observes_any(&gateway.config);
        }
        gateway.config.export.contains(&question.collective)
            && gateway.rules.forwards(&question.collective, &gateway.config)
    }

    fn is_federated(&self) -> bool {
        !self.question.federations.is_empty()
    }

    /// Adds the regions that a federated client has named.
    fn add_regions_named_by_federated_client(
        &self,
        views: &[RegionView],
        answer: &mut ReachAnswer,
    ) {
        // A gateway that observes any collective leaves all federated requests to Choria's
        // Federation Broker.
        if self.gateway.rules.observes_any(&self.gateway.config) {
            return;
        }
        let mut named = BTreeSet::new();
        for name in &self.question.federations {
            if let Some(region) = self.gateway.config.federation.get(name.as_str()) {
                named.insert(region);
            } else {
                answer.unknown_federations.push(name.to_string());
            }
        }
        for view in views {
            if named.remove(&view.region) && self.is_destination(view) {
                let carried = Some(self.evidence.units.get(&view.region).copied().unwrap_or(0));
                let report = RegionReport { carried, ..self.region_report(view) };
                answer.regions.insert(view.region.to_string(), report);
            }
        }
        // The remaining regions are configured, but unknown to the fabric. They must count as
        // missing.
        for region in named {
            let obstacle = Some(blocked_obstacle("it is not in the fabric"));
            let report = RegionReport { obstacle, ..RegionReport::default() };
            answer.regions.insert(region.to_string(), report);
        }
    }

    /// Returns true if a region may have the collective, and our rules let the command go there.
    fn is_destination(&self, view: &RegionView) -> bool {
        self.may_have_collective(view)
            && (view.ours || !self.is_excluded_by_export_policy(&view.region))
    }

    fn may_have_collective(&self, view: &RegionView) -> bool {
        // A gateway may not know the collectives of a region that was lost before it started: peers
        // relay only recent adverts, so it may have the region's topology without its offer. Assume
        // that such a region has the collective, so that the client reports it as missing.
        let database = self.gateway.adverts.database();
        let has_offer =
            database.gateways_of(&view.region).any(|gateway| database.offer(gateway).is_some());
        let is_unknown = (view.usable == 0 || !has_offer)
            && view.collectives.is_empty()
            && view.observed.is_empty();
        let collective = self.question.collective.as_str();
        is_unknown || view.collectives.iter().any(|name| name == collective)
    }

    fn is_excluded_by_export_policy(&self, region: &RegionId) -> bool {
        let ReachQuestion { collective, intent, .. } = self.question;
        let request = PolicyRequest {
            direction: Direction::Export,
            from: self.gateway.region(),
            to: region,
            collective: collective.as_str(),
            agent: &intent.agent,
            action: intent.action.as_deref().map_or(Action::Absent, Action::Is),
            caller: &intent.caller,
            alias: None,
            // This only predicts what the rules will do, so a client that names a false caller
            // misleads only itself.
            proof: CallerProof::Verified,
        };
        let policy = self.gateway.policy();
        policy.shut_out.contains(region)
            || matches!(policy.judge(&request), Verdict::Ruled(Effect::Deny, _))
    }

    fn region_report(&self, view: &RegionView) -> RegionReport {
        let mut report = RegionReport {
            is_local: (view.ours || view.native) && !self.is_federated(),
            clock: self.gateway_clock_range(view),
            ..RegionReport::default()
        };
        if let Some(scope) = self.question.scope.as_ref().filter(|_| view.ours && report.is_local) {
            let tally = self.gateway.nodes.tally(scope);
            report.tallies.extend(tally.map(|tally| (self.gateway.me.gateway.to_string(), tally)));
            report.lost_sibling = view.troubles.lost_gateways.first().map(ToString::to_string);
        }
        report.federation = self.federation_name_to_repeat_agent_search(&view.region);
        if !report.is_local {
            report.tallies = self.gateway.counting.tallies(self.question, &view.region, self.now);
            report.early_tallies = self.gateway.counting.tallies_sent_with_attendance(
                self.question,
                &view.region,
                self.now,
            );
            report.obstacle = self
                .absence_or_halt_obstacle(view)
                .or_else(|| self.obstacle_if_site_was_away(&view.region));
            report.delivery = self.delivery_status_for(&view.region);
            report.count = self.gateway.counting.count(
                self.question,
                &view.region,
                self.now.mono,
                self.gateway.view(),
            );
            let lost = view.troubles.lost_gateways.first();
            report.doubt =
                lost.map(|lost| format!("answers may be going to its lost gateway {lost}"));
            let loss = self.evidence.lost_answers.get(&view.region).cloned();
            // With a count, the client can see whether replies are missing, and a recorded loss
            // only explains why. Without one, the loss itself is the reason to doubt the region.
            if report.count.is_some() {
                report.loss = loss;
            } else {
                report.doubt = report.doubt.or(loss);
            }
            let entered = self.evidence.entered.unwrap_or(self.now.mono);
            let overdue = self.gateway.view().overdue_gateway_on_return_path(
                &view.region,
                entered,
                self.now.mono,
            );
            report.overdue_gateway = overdue.map(ToString::to_string);
        }
        let records = self.gateway.ledger.account().records();
        super::nodes::describe(&mut report, view, self.question, records, self.gateway.view());
        if view.troubles.is_split() {
            report.doubt = Some("its broker cluster is split".to_owned());
        }
        report
    }

    /// Returns the federation name by which the client can repeat its search for an agent in this
    /// region alone.
    fn federation_name_to_repeat_agent_search(&self, region: &RegionId) -> Option<Cluster> {
        let Self { gateway, question, .. } = *self;
        if question.wanted_agent.is_none()
            || question.scope.is_none()
            || gateway.rules.observes_any(&gateway.config)
        {
            return None;
        }
        let (name, _) = gateway.config.federation.iter().find(|(_, named)| *named == region)?;
        name.as_str().parse().ok()
    }

    fn delivery_status_for(&self, region: &RegionId) -> Option<Delivery> {
        if let Some(delivery) = self.evidence.deliveries.get(region) {
            return Some(delivery.clone());
        }
        let elsewhere = self.evidence.elsewhere.clone()?;
        if let Delivery::Dropped(reason) = &elsewhere
            && self.is_federated()
        {
            // A federated client sends a separate message for each region. The dropped one may have
            // been for another region, while a sibling carried this region's.
            return Some(Delivery::Refused(reason.clone()));
        }
        Some(elsewhere)
    }

    fn absence_or_halt_obstacle(&self, view: &RegionView) -> Option<Obstacle> {
        if view.is_away() || view.is_lost() {
            let kind = if view.is_away() {
                ObstacleKind::Away
            } else if view.suspect {
                ObstacleKind::Suspect
            } else {
                ObstacleKind::Blocked
            };
            let since = view.absence.map(|absence| absence.since.as_secs());
            return Some(Obstacle { kind, since, cause: view.cause_of_absence().to_owned() });
        }
        let halts = self.gateway.rules.orders().in_force();
        let is_halted = halts.stops_collective(self.question.collective.as_str()).is_some()
            || halts.stops_caller(&self.question.intent.caller).is_some()
            || halts.stops_pair(self.gateway.region(), &view.region).is_some();
        is_halted.then(|| blocked_obstacle("requests are halted: an operator can lift the halt"))
    }

    /// Returns the obstacle for a site that has returned since its discovery was dropped. Without it,
    /// that drop would count as a loss, and the command would fail.
    fn obstacle_if_site_was_away(&self, site: &RegionId) -> Option<Obstacle> {
        let is_skipped =
            self.gateway.counting.was_dropped_for_away_site(&self.question.request, site, self.now);
        is_skipped.then(|| Obstacle {
            kind: ObstacleKind::Away,
            since: None,
            cause: "away when the search began; it has returned since".to_owned(),
        })
    }

    fn gateway_clock_range(&self, view: &RegionView) -> Option<ClockRange> {
        let Gateway { adverts, fabric, .. } = self.gateway;
        let gateways = adverts.database().gateways_of(&view.region);
        let live = gateways
            .filter(|gateway| adverts.is_active_with_healthy_route(gateway, &fabric.routes));
        let others = fabric.clocks.range(live, self.now.mono);
        if !view.ours {
            return others;
        }
        let ours = self.now.unix.as_secs();
        Some(ClockRange {
            earliest: others.map_or(ours, |range| range.earliest.min(ours)),
            latest: others.map_or(ours, |range| range.latest.max(ours)),
        })
    }

    fn siblings_with_last_heard(&self) -> Vec<Sibling> {
        let lost = self.gateway.troubles(self.gateway.region()).lost_gateways;
        let mut heard: BTreeMap<_, _> = lost.iter().map(|gateway| (gateway, None)).collect();
        for (beacon, at) in self.gateway.siblings.last_beacons() {
            heard.insert(&beacon.gateway, Some((beacon.incarnation, *at)));
        }
        let sibling = |(gateway, heard): (&GatewayId, Option<(Incarnation, Duration)>)| Sibling {
            gateway: gateway.to_string(),
            is_older: false,
            heard_ms: heard.map(|(_, at)| millis(self.now.mono.saturating_sub(at))),
            incarnation: heard.map(|(incarnation, _)| incarnation.0),
        };
        heard.into_iter().map(sibling).collect()
    }

    fn time_to_wait_for_receipts(&self) -> Duration {
        let Gateway { peers, config, .. } = self.gateway;
        let links = peers.values().filter_map(|peer| peer.line().rtt());
        // A site's own links show nothing about the latency beyond its hub, so routes count too.
        let routes =
            self.evidence.deliveries.keys().map(|region| self.gateway.view().round_trip_to(region));
        let slowest = links.chain(routes.map(|trip| trip.min(ESTIMATED_TRIP_MAX))).max();
        config.periods.hold + slowest.unwrap_or_default() * RECEIPT_TRIPS
    }
}

fn blocked_obstacle(cause: &str) -> Obstacle {
    Obstacle { kind: ObstacleKind::Blocked, since: None, cause: cause.to_owned() }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
