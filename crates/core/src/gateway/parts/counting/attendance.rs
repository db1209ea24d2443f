//! The [`Attendance`] of the regions that got a discovery, with which its client can end early.
//!
//! A check counts only if it began after the discovery had got to the broker. On the client's broker, its question
//! follows the discovery. Other regions are called only once their receipts are here. No message is
//! repeated, because a client that lacks a result just waits for its timeout.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::{
    RequestId,
    reach::{Attendance, ConfirmedServers, Delivery, ReachQuestion, Scope, Senders, Tally},
};

use super::{Counting, checks::Arrived, searches::Search};
use crate::{
    Action, AttendanceReport, CountBody, CountMessage, GatewayId, Now, QuestionId, RegionId,
    gateway::parts::{ledger::Ledger, nodes::KnownNodes, view::FabricView},
};

/// The calls to the gateways of one region, and their reports.
#[derive(Debug, Default)]
pub(super) struct Calls {
    /// Each gateway that was reachable at one of the client's questions. Limit: that of the adverts.
    parts: BTreeMap<GatewayId, Part>,
    /// True if the discovery may not have arrived, so that no check can count.
    has_failed: bool,
    /// True if this gateway has dropped the discovery, because the region is a site that was away. A
    /// receipt with that reason does not count, because any region can send one.
    is_skipped: bool,
}

#[derive(Debug)]
struct Part {
    is_called: bool,
    attendance: Attendance,
    tally: Option<Tally>,
}

impl Calls {
    /// Returns the tallies of known nodes in the reports.
    pub(super) fn tallies(&self) -> impl Iterator<Item = (&GatewayId, Tally)> {
        self.parts.iter().filter_map(|(gateway, part)| Some((gateway, part.tally?)))
    }

    fn attendance(&self) -> Attendance {
        if self.is_skipped {
            return Attendance::Nodes(Senders::default());
        }
        if self.has_failed {
            return Attendance::Unknown;
        }
        Attendance::of_region(self.parts.values().map(|part| &part.attendance))
    }

    /// Returns the gateways to call now.
    fn due(
        &mut self,
        reachable: impl IntoIterator<Item = GatewayId>,
        delivery: Option<&Delivery>,
    ) -> Vec<GatewayId> {
        for gateway in reachable {
            let uncalled = Part { is_called: false, attendance: Attendance::Awaited, tally: None };
            self.parts.entry(gateway).or_insert(uncalled);
        }
        self.has_failed |= !matches!(delivery, Some(Delivery::Confirmed | Delivery::Pending));
        if delivery != Some(&Delivery::Confirmed) {
            return Vec::new();
        }
        let mut due = Vec::new();
        for (gateway, part) in self.parts.iter_mut().filter(|(_, part)| !part.is_called) {
            part.is_called = true;
            due.push(gateway.clone());
        }
        due
    }
}

impl Counting {
    /// Notes that a discovery was dropped instead of waiting for a site that is away.
    pub(crate) fn on_site_skipped(&mut self, request: &RequestId, site: &RegionId) {
        let search = self.searches.get_mut(request);
        if let Some(census) = search.and_then(|search| search.regions.get_mut(site)) {
            census.calls.is_skipped = true;
        }
    }

    pub(crate) fn has_skipped(&self, request: &RequestId, site: &RegionId, now: Now) -> bool {
        let search = self.searches.get(request, now.mono);
        search.and_then(|search| search.regions.get(site)).is_some_and(|it| it.calls.is_skipped)
    }

    /// Orders the check of our own broker for a client, and returns the calls to other regions that are due.
    pub(crate) fn on_attendance_wanted(
        &mut self,
        request: &RequestId,
        scope: &Scope,
        view: FabricView<'_>,
        ledger: &Ledger,
    ) -> Vec<CountMessage> {
        let now = view.now.mono;
        if self.checks.result(request, scope, now).is_none() {
            let discovery = Arrived { request: request.clone(), scope: scope.clone(), from: None };
            self.checks.want(discovery, now);
        }
        let search = self.searches.get_mut(request);
        let Some(search) = search.filter(|search| search.scope.as_ref() == Some(scope)) else {
            return Vec::new();
        };
        let deliveries = ledger.account().records().evidence(request.as_str()).deliveries;
        let due = search.regions.iter_mut().flat_map(|(region, census)| {
            census.calls.due(view.reachable_in(region), deliveries.get(region))
        });
        due.map(|to| message(to, request, CountBody::AttendanceCall(scope.clone()), view)).collect()
    }

    /// Returns this gateway's part for the client's own region, and the results of the other regions to
    /// which it has sent the discovery.
    pub(crate) fn attendance(
        &self,
        question: &ReachQuestion,
        view: FabricView<'_>,
    ) -> BTreeMap<String, Attendance> {
        let Some(scope) = question.attendance_scope() else { return BTreeMap::new() };
        let now = view.now.mono;
        let own = self.checks.result(&question.request, scope, now).unwrap_or(Attendance::Unknown);
        let search = self.search_with_attendance(question, now);
        let regions = search.into_iter().flat_map(|search| &search.regions);
        let others = regions.map(|(region, census)| (region, census.calls.attendance()));
        let all = others.chain([(&view.me.region, own)]);
        all.map(|(region, attendance)| (region.to_string(), attendance)).collect()
    }

    /// Returns the tallies that have come with the attendance of a region, if the client wants that.
    pub(crate) fn early_tallies(
        &self,
        question: &ReachQuestion,
        region: &RegionId,
        now: Now,
    ) -> BTreeMap<String, Tally> {
        let search = self.search_with_attendance(question, now.mono);
        let census = search.and_then(|search| search.regions.get(region));
        let tallies = census.into_iter().flat_map(|census| census.calls.tallies());
        tallies.map(|(gateway, tally)| (gateway.to_string(), tally)).collect()
    }

    fn search_with_attendance(&self, question: &ReachQuestion, now: Duration) -> Option<&Search> {
        let scope = question.attendance_scope()?;
        self.searches
            .get(&question.request, now)
            .filter(|search| search.scope.as_ref() == Some(scope))
    }

    pub(super) fn on_attendance_call(&mut self, call: &CountMessage, scope: &Scope, now: Duration) {
        let from = Some(call.from.clone());
        self.checks
            .want(Arrived { request: call.request.clone(), scope: scope.clone(), from }, now);
    }

    pub(super) fn on_attendance_report(
        &mut self,
        message: &CountMessage,
        report: &AttendanceReport,
        view: FabricView<'_>,
    ) {
        if let Some(search) = self.searches.get_mut(&message.request)
            && let Some(region) = view.region_of(&message.from)
            && let Some(census) = search.regions.get_mut(region)
            && let Some(part) = census.calls.parts.get_mut(&message.from)
            && part.is_called
        {
            part.attendance = report.servers.clone().into();
            part.tally = report.tally;
        }
    }

    /// Returns the order for the next check of our broker, if one is due.
    pub(crate) fn next_check(&mut self, now: Duration) -> Option<Action> {
        self.checks.advance(now)
    }

    pub(crate) fn checks_deadline(&self) -> Option<Duration> {
        self.checks.next_deadline()
    }

    /// Takes the result of a check. Returns the reports for the gateways that have called.
    pub(crate) fn on_attendance_checked(
        &mut self,
        check: QuestionId,
        servers: Option<ConfirmedServers>,
        view: FabricView<'_>,
        nodes: &KnownNodes,
    ) -> Vec<CountMessage> {
        let servers = servers.filter(ConfirmedServers::is_within_limits);
        let served = self.checks.on_checked(check, servers.as_ref(), view.now.mono);
        let reports = served.into_iter().filter_map(|Arrived { request, scope, from }| {
            // Without a confirmation, the client has no use for a tally before its timeout.
            let tally = nodes.tally(&scope).filter(|_| servers.is_some());
            let report = AttendanceReport { servers: servers.clone(), tally };
            Some(message(from?, &request, CountBody::AttendanceReport(report), view))
        });
        reports.collect()
    }
}

fn message(
    to: GatewayId,
    request: &RequestId,
    body: CountBody,
    view: FabricView<'_>,
) -> CountMessage {
    CountMessage {
        from: view.me.gateway.clone(),
        to,
        limit: view.config.limits.hops,
        request: request.clone(),
        age: Duration::ZERO,
        body,
    }
}
