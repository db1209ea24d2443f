//! Collects the [`Attendance`] of each region: the nodes that can have received a discovery. Once
//! these have all replied, the client can end its search before the timeout.
//!
//! The region's node list cannot supply that set, because it lags by seconds. The number of
//! subscribers cannot either, because it stays the same when a new node replaces another. So the
//! gateways compare the connections that are subscribed at the broker with those in the list.
//!
//! # Example
//!
//! A client in `eu` sends a discovery, which the gateway `eu-1` carries to `us`. When the receipt
//! of `us` arrives, `eu-1` sends a *call* to `us-1` and `us-2`. Each checks the servers that it
//! monitors, and reports their nodes. If these are 100 together, and the client has the replies of
//! exactly these 100, no further reply can come from `us`.
//!
//! # Why that is a proof
//!
//! 1. **A check begins only after the discovery has reached the region's broker.** On the client's
//!    own broker, the client's question follows the discovery. Other regions are called only after
//!    their receipts have arrived. So every node that was connected when the discovery arrived, and
//!    still is, appears as a subscriber. An earlier check could miss a node that connects in
//!    between.
//! 2. **Each gateway asks the servers that it monitors for their subscribers:** those of the
//!    discovery and, if the search is for an agent, those of that agent's broadcast and service
//!    subjects. It *confirms* a server if these are exactly the connections of the connected nodes
//!    in its list. See `list/attendance.rs` in the crate `nodes`.
//! 3. **A region is complete** if all its gateways have reported, and they have confirmed their own
//!    servers and every server to which these have a cluster route. See [`Attendance::of_region`].
//! 4. **The client compares** the checksum of these nodes with that of its replies. See
//!    `inquiry/early_end.rs` in the crate `reach`.
//!
//! # Sites that are away
//!
//! If a site has been away for longer than a frame waits for a route, the gateway drops the
//! discovery at once (`message/hold.rs`). The site is then *skipped*: its attendance is empty,
//! because none of its nodes can have received the discovery. Only the gateway's own drop counts
//! here, because any region can send a receipt that claims one. A site that returns in the meantime
//! still counts as away for this search.
//!
//! # Cost and limits
//!
//! The early end takes a second round trip to each region, and a third if the client needs names.
//! Each gateway gets one call and sends one report. Each server walks through its subscriptions
//! once, or three times in a search for an agent. Checks run one at a time, serve all waiting
//! discoveries with the same scope, and take at most a twentieth of the time: see
//! [`super::checks`]. No message is repeated, because a client that lacks a result just waits for
//! its timeout.
//!
//! The client does not wait for a node that connects after its server was checked, even if a slow
//! route within the cluster delivers the discovery to that node later.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::{
    RequestId,
    reach::{Attendance, ConfirmedServers, Delivery, ReachQuestion, Scope, Senders, Tally},
};

use super::{Counting, checks::DiscoveryToCheck, searches::Search};
use crate::{
    Action, AttendanceReport, CountBody, CountMessage, GatewayId, Now, QuestionId, RegionId,
    gateway::parts::{ledger::Ledger, nodes::KnownNodes, view::FabricView},
};

/// The calls to the gateways of one region, and their reports.
#[derive(Debug, Default)]
pub(super) struct AttendanceCalls {
    /// Each gateway that was reachable at one of the client's questions. Limit: that of the adverts.
    by_gateway: BTreeMap<GatewayId, GatewayAttendanceCall>,
    /// True if the discovery may not have arrived in the region. A check there then proves nothing.
    has_failed: bool,
    /// True if this gateway has dropped the discovery, because the region is a site that was away. A
    /// receipt with that reason does not count, because any region can send one.
    is_skipped: bool,
}

/// The call to one gateway, and what that gateway has reported.
#[derive(Debug)]
struct GatewayAttendanceCall {
    is_called: bool,
    attendance: Attendance,
    tally: Option<Tally>,
}

impl AttendanceCalls {
    /// Returns the tallies of known nodes in the reports.
    pub(super) fn node_list_tallies(&self) -> impl Iterator<Item = (&GatewayId, Tally)> {
        self.by_gateway.iter().filter_map(|(gateway, call)| Some((gateway, call.tally?)))
    }

    fn combined_attendance(&self) -> Attendance {
        if self.is_skipped {
            return Attendance::Nodes(Senders::default());
        }
        if self.has_failed {
            return Attendance::Unknown;
        }
        Attendance::of_region(self.by_gateway.values().map(|call| &call.attendance))
    }

    /// Returns the gateways to call now, and marks them as called. Each is called only once.
    fn take_gateways_to_call(
        &mut self,
        reachable: impl IntoIterator<Item = GatewayId>,
        delivery: Option<&Delivery>,
    ) -> Vec<GatewayId> {
        for gateway in reachable {
            let uncalled = GatewayAttendanceCall {
                is_called: false,
                attendance: Attendance::Awaited,
                tally: None,
            };
            self.by_gateway.entry(gateway).or_insert(uncalled);
        }
        self.has_failed |= !matches!(delivery, Some(Delivery::Confirmed | Delivery::Pending));
        // A check before the discovery arrives could miss a node that connects in between.
        if delivery != Some(&Delivery::Confirmed) {
            return Vec::new();
        }
        let mut due = Vec::new();
        for (gateway, call) in self.by_gateway.iter_mut().filter(|(_, call)| !call.is_called) {
            call.is_called = true;
            due.push(gateway.clone());
        }
        due
    }
}

impl Counting {
    /// Notes that a discovery was dropped instead of waiting for a site that is away.
    pub(crate) fn on_dropped_for_away_site(&mut self, request: &RequestId, site: &RegionId) {
        let search = self.searches.get_mut(request);
        if let Some(census) = search.and_then(|search| search.regions.get_mut(site)) {
            census.calls.is_skipped = true;
        }
    }

    pub(crate) fn was_dropped_for_away_site(
        &self,
        request: &RequestId,
        site: &RegionId,
        now: Now,
    ) -> bool {
        let search = self.searches.get(request, now.mono);
        search
            .and_then(|search| search.regions.get(site))
            .is_some_and(|census| census.calls.is_skipped)
    }

    /// Handles a client's question about attendance. Queues a check of our own broker, and returns
    /// the calls to other regions that are due.
    pub(crate) fn on_client_asks_for_attendance(
        &mut self,
        request: &RequestId,
        scope: &Scope,
        view: FabricView<'_>,
        ledger: &Ledger,
    ) -> Vec<CountMessage> {
        let now = view.now.mono;
        if self.checks.attendance_for_local_client(request, scope, now).is_none() {
            let discovery =
                DiscoveryToCheck { request: request.clone(), scope: scope.clone(), from: None };
            self.checks.enqueue(discovery, now);
        }
        let search = self.searches.get_mut(request);
        let Some(search) = search.filter(|search| search.scope.as_ref() == Some(scope)) else {
            return Vec::new();
        };
        let deliveries = ledger.account().records().evidence(request.as_str()).deliveries;
        let due = search.regions.iter_mut().flat_map(|(region, census)| {
            census.calls.take_gateways_to_call(view.reachable_in(region), deliveries.get(region))
        });
        due.map(|to| count_message_to(to, request, CountBody::AttendanceCall(scope.clone()), view))
            .collect()
    }

    /// Returns the attendance of each region to which this gateway has sent the discovery. For the
    /// client's own region, it returns only the servers that this gateway has confirmed, which the
    /// client combines with those of our siblings.
    pub(crate) fn attendance_by_region(
        &self,
        question: &ReachQuestion,
        view: FabricView<'_>,
    ) -> BTreeMap<String, Attendance> {
        let Some(scope) = question.attendance_scope() else { return BTreeMap::new() };
        let now = view.now.mono;
        let own = self
            .checks
            .attendance_for_local_client(&question.request, scope, now)
            .unwrap_or(Attendance::Unknown);
        let search = self.discovery_if_attendance_wanted(question, now);
        let regions = search.into_iter().flat_map(|search| &search.regions);
        let others = regions.map(|(region, census)| (region, census.calls.combined_attendance()));
        let all = others.chain([(&view.me.region, own)]);
        all.map(|(region, attendance)| (region.to_string(), attendance)).collect()
    }

    /// Returns the tallies that have arrived with a region's attendance. Returns none if the client
    /// has not asked for attendance.
    pub(crate) fn tallies_sent_with_attendance(
        &self,
        question: &ReachQuestion,
        region: &RegionId,
        now: Now,
    ) -> BTreeMap<String, Tally> {
        let search = self.discovery_if_attendance_wanted(question, now.mono);
        let census = search.and_then(|search| search.regions.get(region));
        let tallies = census.into_iter().flat_map(|census| census.calls.node_list_tallies());
        tallies.map(|(gateway, tally)| (gateway.to_string(), tally)).collect()
    }

    fn discovery_if_attendance_wanted(
        &self,
        question: &ReachQuestion,
        now: Duration,
    ) -> Option<&Search> {
        let scope = question.attendance_scope()?;
        self.searches
            .get(&question.request, now)
            .filter(|search| search.scope.as_ref() == Some(scope))
    }

    pub(super) fn on_attendance_call(&mut self, call: &CountMessage, scope: &Scope, now: Duration) {
        let from = Some(call.from.clone());
        self.checks.enqueue(
            DiscoveryToCheck { request: call.request.clone(), scope: scope.clone(), from },
            now,
        );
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
            && let Some(call) = census.calls.by_gateway.get_mut(&message.from)
            && call.is_called
        {
            call.attendance = report.servers.clone().into();
            call.tally = report.tally;
        }
    }

    /// Returns the action that starts the next check of our broker, if one is due.
    pub(crate) fn start_due_attendance_check(&mut self, now: Duration) -> Option<Action> {
        self.checks.time_out_or_start_check(now)
    }

    pub(crate) fn attendance_checks_deadline(&self) -> Option<Duration> {
        self.checks.next_deadline()
    }

    /// Handles the result of a check, and returns a report for each gateway whose call it has
    /// served.
    pub(crate) fn on_attendance_checked(
        &mut self,
        check: QuestionId,
        servers: Option<ConfirmedServers>,
        view: FabricView<'_>,
        nodes: &KnownNodes,
    ) -> Vec<CountMessage> {
        let servers = servers.filter(ConfirmedServers::is_within_limits);
        let served = self.checks.finish_check(check, servers.as_ref(), view.now.mono);
        let reports = served.into_iter().filter_map(|DiscoveryToCheck { request, scope, from }| {
            // After a failed check, the client waits for its timeout, and gets a tally with the
            // count.
            let tally = nodes.tally(&scope).filter(|_| servers.is_some());
            let report = AttendanceReport { servers: servers.clone(), tally };
            Some(count_message_to(from?, &request, CountBody::AttendanceReport(report), view))
        });
        reports.collect()
    }
}

fn count_message_to(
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
