//! Carries out the core's checks of which nodes can have got a discovery.

use std::time::Duration;

use antiphon_admin::DelayedSearches;
use antiphon_broker::{Monitors, ServerSubscribers, WantedSubject};
use antiphon_core::{Event, QuestionId};
use antiphon_node_list::attendance_subjects;
use antiphon_wire::{
    Subject,
    reach::{ConfirmedServers, Scope},
};
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};

use crate::nodes::Nodes;

/// The number of failures in a row, and the time that they span, from which their cause counts as
/// lasting. A list that only lags behind a new node catches up sooner.
const LASTING_COUNT: u32 = 3;
const LASTING_SPAN: Duration = Duration::from_secs(10);
/// The time for which the latest failure is reported. Only a search shows whether its cause has ended.
const REPORTED_FOR: Duration = Duration::from_secs(86_400);

/// The checks that have failed since the last one that succeeded.
#[derive(Debug, Default)]
pub(super) struct Failures(Option<Streak>);

#[derive(Debug)]
struct Streak {
    count: u32,
    first: Instant,
    latest: Instant,
    reason: String,
}

impl Failures {
    /// Notes the end of a check, with the reason if it has failed.
    fn on_checked(&mut self, failure: Option<&str>, now: Instant) {
        let (count, first) =
            self.0.as_ref().map_or((0, now), |streak| (streak.count, streak.first));
        self.0 = failure.map(|reason| Streak {
            count: count.saturating_add(1),
            first,
            latest: now,
            reason: reason.to_owned(),
        });
    }

    pub(super) fn lasting(&self, now: Instant) -> Option<DelayedSearches> {
        let Streak { count, first, latest, reason } = self.0.as_ref()?;
        let age = now - *latest;
        (*count >= LASTING_COUNT && *latest - *first >= LASTING_SPAN && age < REPORTED_FOR)
            .then(|| DelayedSearches { age, reason: reason.clone() })
    }
}

/// Makes one check at a time, until the shell has ended.
pub(super) async fn check_attendance(
    monitors: &Monitors,
    nodes: &Nodes,
    mut checks: mpsc::Receiver<(QuestionId, Scope)>,
    failures: &watch::Sender<Failures>,
    facts: &mpsc::Sender<Event>,
) {
    while let Some((check, scope)) = checks.recv().await {
        let servers = confirm(monitors, nodes, &scope).await;
        let failure = servers.as_ref().err().map(String::as_str);
        if let Some(reason) = failure {
            tracing::debug!(reason, "a discovery cannot end before its timeout");
        }
        failures.send_modify(|failures| failures.on_checked(failure, Instant::now()));
        if facts.send(Event::AttendanceChecked { check, servers: servers.ok() }).await.is_err() {
            return;
        }
    }
}

async fn confirm(
    monitors: &Monitors,
    nodes: &Nodes,
    scope: &Scope,
) -> Result<ConfirmedServers, String> {
    // Monitors that belong to another cluster must not confirm the region.
    let own = monitors.own_server().ok_or("the gateway has not connected to its broker")?;
    let mut confirmed = ConfirmedServers { named: [own].into(), ..ConfirmedServers::default() };
    let servers = nodes.list().servers_to_confirm();
    let subjects: Vec<_> = attendance_subjects(scope).iter().map(wanted).collect();
    for server in monitors.subscribers(servers, &subjects).await? {
        let ServerSubscribers { id, routes, connections } = server;
        let connected = nodes.confirm(&id, scope, &connections).ok_or_else(|| {
            format!(
                "the subscribers in collective {} on server {id} are not just the nodes in the list",
                scope.collective
            )
        })?;
        confirmed.nodes.insert(id, connected);
        confirmed.named.extend(routes);
    }
    Ok(confirmed)
}

fn wanted(subject: &Subject) -> WantedSubject {
    if matches!(subject, Subject::Service { .. }) {
        WantedSubject::Service(subject.to_string())
    } else {
        WantedSubject::Broadcast(subject.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_reported_only_while_they_last() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let after = |seconds: &[u64]| {
            let mut failures = Failures::default();
            seconds.iter().for_each(|second| failures.on_checked(Some("differ"), at(*second)));
            failures
        };
        assert_eq!(after(&[0, 1, 2, 3]).lasting(at(60)), None, "a list that lags");
        assert_eq!(after(&[0, 30]).lasting(at(60)), None, "two accidents");

        let mut failures = after(&[0, 5, 10]);
        let expected =
            DelayedSearches { age: Duration::from_secs(50), reason: "differ".to_owned() };
        assert_eq!(failures.lasting(at(60)), Some(expected));
        assert_eq!(failures.lasting(at(10) + REPORTED_FOR), None);
        failures.on_checked(None, at(61));
        assert_eq!(failures.lasting(at(62)), None);
    }
}
