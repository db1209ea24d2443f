//! Schedules the checks of [`Attendance`] that this gateway makes on its own broker.
//!
//! A server walks through all its subscriptions for each check, and any node can ask for one. So
//! checks run one at a time, and have a time budget: a check that takes 100 ms uses up 2 s of it.
//! Each check serves all discoveries in its scope that were waiting when it began. It never serves
//! a later one, because a node may have connected between the check and that discovery.

use std::{collections::VecDeque, time::Duration};

use antiphon_wire::{
    RequestId,
    reach::{Attendance, ConfirmedServers, Scope},
};

use crate::{Action, GatewayId, QuestionId, model::expiring_map::ExpiringMap};

/// The cost of a check, as a multiple of its duration. Checks thus take a twentieth of the time.
const BUDGET_FACTOR: u32 = 20;
/// How far checks may run ahead of their budget, so that a short burst need not wait.
const SAVED_MAX: Duration = Duration::from_secs(10);
/// The time after which a check without a result has failed.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The longest time for which a discovery waits for a check to begin. After that, its client waits
/// for the discovery's timeout.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// Limit on the discoveries that wait for a check. Further ones are ignored.
const WAITING_MAX: usize = 256;
/// The time for which a client on our broker can fetch its result. A later question starts a new
/// check.
const KEEP: Duration = Duration::from_secs(10);
/// Limit on these results. Beyond it, the oldest is forgotten.
const RESULTS_MAX: usize = 1024;

/// A discovery that has arrived on our broker.
#[derive(Clone, Debug)]
pub(super) struct DiscoveryToCheck {
    pub(super) request: RequestId,
    pub(super) scope: Scope,
    /// The gateway that has sent it; `None` if its client is on our broker.
    pub(super) from: Option<GatewayId>,
}

/// The discoveries that wait for a check, the check in progress, and the results for local clients.
#[derive(Debug, Default)]
pub(super) struct AttendanceChecks {
    /// The discoveries that need a new check, each with the time of its question.
    waiting: VecDeque<(DiscoveryToCheck, Duration)>,
    running: Option<RunningAttendanceCheck>,
    /// The number of checks so far, which is also the id of the latest one.
    count: u64,
    /// The time at which the cost of all checks so far will be paid off.
    budget_full_at: Duration,
    results: ExpiringMap<String, (Scope, Attendance)>,
}

#[derive(Debug)]
struct RunningAttendanceCheck {
    began: Duration,
    discoveries: Vec<DiscoveryToCheck>,
}

impl AttendanceChecks {
    /// Queues a discovery for a check that has not begun yet.
    pub(super) fn enqueue(&mut self, discovery: DiscoveryToCheck, now: Duration) {
        let has_room = self.waiting.len() < WAITING_MAX;
        if discovery.from.is_none() {
            let result = if has_room { Attendance::Awaited } else { Attendance::Unknown };
            self.store_result(&discovery, result, now);
        }
        if has_room {
            self.waiting.push_back((discovery, now));
        }
    }

    /// Returns this gateway's result for a client on our broker, or `None` if the client has not
    /// asked yet.
    pub(super) fn attendance_for_local_client(
        &self,
        request: &RequestId,
        scope: &Scope,
        now: Duration,
    ) -> Option<Attendance> {
        let (checked, result) = self.results.get(request.as_str(), now)?;
        Some(if checked == scope { result.clone() } else { Attendance::Unknown })
    }

    /// Gives up the running check if it has timed out. If no check is running, begins the next one
    /// when the budget allows it.
    pub(super) fn time_out_or_start_check(&mut self, now: Duration) -> Option<Action> {
        self.results.expire(now);
        if self.next_deadline()? > now {
            return None;
        }
        if self.running.is_some() {
            self.finish_check(QuestionId(self.count), None, now);
            return None;
        }
        self.waiting.retain(|(_, asked)| now < *asked + WAIT_MAX);
        let scope = self.waiting.front()?.0.scope.clone();
        let (served, others): (VecDeque<_>, _) =
            self.waiting.drain(..).partition(|(discovery, _)| discovery.scope == scope);
        self.waiting = others;
        let discoveries = served.into_iter().map(|(discovery, _)| discovery).collect();
        self.running = Some(RunningAttendanceCheck { began: now, discoveries });
        self.count += 1;
        Some(Action::CheckAttendance { check: QuestionId(self.count), scope })
    }

    /// Ends a check, and charges its duration. Returns the discoveries of other gateways that it has served.
    pub(super) fn finish_check(
        &mut self,
        check: QuestionId,
        servers: Option<&ConfirmedServers>,
        now: Duration,
    ) -> Vec<DiscoveryToCheck> {
        // A result can arrive after its check has timed out, and must not count for the next check.
        let Some(RunningAttendanceCheck { began, discoveries }) =
            self.running.take_if(|_| check.0 == self.count)
        else {
            return Vec::new();
        };
        self.budget_full_at =
            self.budget_full_at.max(began) + now.saturating_sub(began).min(TIMEOUT) * BUDGET_FACTOR;
        let (own, others): (Vec<_>, _) =
            discoveries.into_iter().partition(|discovery| discovery.from.is_none());
        for discovery in own {
            self.store_result(&discovery, servers.cloned().into(), now);
        }
        others
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        match &self.running {
            Some(running) => Some(running.began + TIMEOUT),
            None => self
                .waiting
                .front()
                .map(|(_, asked)| self.budget_full_at.saturating_sub(SAVED_MAX).max(*asked)),
        }
    }

    fn store_result(&mut self, discovery: &DiscoveryToCheck, result: Attendance, now: Duration) {
        let entry = (discovery.scope.clone(), result);
        self.results.insert(discovery.request.to_string(), entry, now + KEEP);
        if self.results.len() > RESULTS_MAX {
            self.results.pop_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLISECOND: Duration = Duration::from_millis(1);

    fn discovery(number: u32) -> DiscoveryToCheck {
        DiscoveryToCheck {
            request: format!("{number:032x}").parse().unwrap(),
            scope: Scope { collective: "mcollective".parse().unwrap(), agent: None },
            from: None,
        }
    }

    fn result(checks: &AttendanceChecks, number: u32, now: Duration) -> Attendance {
        let DiscoveryToCheck { request, scope, .. } = discovery(number);
        checks.attendance_for_local_client(&request, &scope, now).unwrap()
    }

    fn begin(checks: &mut AttendanceChecks, now: Duration) -> Option<QuestionId> {
        let Action::CheckAttendance { check, .. } = checks.time_out_or_start_check(now)? else {
            panic!()
        };
        Some(check)
    }

    #[test]
    fn check_serves_only_discoveries_that_arrived_before_it_began() {
        let mut checks = AttendanceChecks::default();
        let servers = ConfirmedServers::default();
        checks.enqueue(discovery(1), Duration::ZERO);
        checks.enqueue(discovery(2), Duration::ZERO);
        let first = begin(&mut checks, Duration::ZERO).unwrap();
        checks.enqueue(discovery(3), MILLISECOND);
        assert_eq!(begin(&mut checks, MILLISECOND), None, "one at a time");

        let now = MILLISECOND * 2;
        checks.finish_check(first, Some(&servers), now);

        let confirmed = Attendance::Servers(servers);
        let results = [1, 2, 3].map(|number| result(&checks, number, now));
        assert_eq!(results, [confirmed.clone(), confirmed, Attendance::Awaited]);
        assert!(begin(&mut checks, now).is_some());
    }

    #[test]
    fn result_that_comes_too_late_does_not_count_for_the_next_check() {
        let mut checks = AttendanceChecks::default();
        checks.enqueue(discovery(1), Duration::ZERO);
        let late = begin(&mut checks, Duration::ZERO).unwrap();
        checks.time_out_or_start_check(TIMEOUT);
        assert_eq!(result(&checks, 1, TIMEOUT), Attendance::Unknown);

        let now = TIMEOUT * BUDGET_FACTOR;
        checks.enqueue(discovery(2), now);
        begin(&mut checks, now).unwrap();
        checks.finish_check(late, Some(&ConfirmedServers::default()), now);

        assert_eq!(result(&checks, 2, now), Attendance::Awaited);
    }

    #[test]
    fn flood_keeps_the_servers_busy_for_a_twentieth_of_the_time() {
        let (duration, total) = (MILLISECOND * 100, Duration::from_secs(1000));
        let mut checks = AttendanceChecks::default();
        let mut busy = Duration::ZERO;
        for number in 0..10_000 {
            let now = duration * number;
            checks.enqueue(discovery(number), now);
            if let Some(check) = begin(&mut checks, now) {
                checks.finish_check(check, None, now + duration);
                busy += duration;
            }
        }
        assert!((total / 20..=(total + SAVED_MAX) / 20 + duration).contains(&busy), "{busy:?}");
    }
}
