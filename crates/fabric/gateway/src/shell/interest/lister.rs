//! Reads the connections of the broker's servers, when the core wants them for its hints or the list of
//! nodes may be out of date.

use std::{
    ops::ControlFlow,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use antiphon_broker::{Coverage, Monitors, ServerState};
use antiphon_core::{Event, InterestRead};
use antiphon_node_list::{Ending, GLANCE_INTERVAL, NodeList, Reading, ServerGlance};
use tokio::{
    sync::{mpsc, watch},
    task::spawn_blocking,
    time::{Instant, sleep},
};

use super::found::{FoundSubscriptions, WantedSubscriptions};
use crate::nodes::{Nodes, rest};

/// The driver of the readings.
#[derive(Debug)]
pub(super) struct Lister {
    monitors: Arc<Monitors>,
    nodes: Arc<Nodes>,
    /// True if the last reading was of this machine's server only, which is one of a cluster.
    has_local_share: AtomicBool,
}

impl Lister {
    pub(super) fn new(monitors: Arc<Monitors>, nodes: Arc<Nodes>) -> Self {
        Self { monitors, nodes, has_local_share: AtomicBool::new(false) }
    }

    /// Returns the number of servers that no gateway reads, if this one leaves some to its siblings.
    pub(super) fn unread_servers(&self) -> Option<u64> {
        self.has_share().then(|| self.nodes.list().unpolled_server_count())
    }

    /// Makes one reading at a time, until the shell has ended. `on_duty` gets the poll interval with each
    /// reading for the core.
    pub(super) async fn run(
        &self,
        mut reads: mpsc::Receiver<WantedSubscriptions>,
        mut watched: watch::Receiver<Option<WantedSubscriptions>>,
        on_duty: watch::Sender<Duration>,
        facts: &mpsc::Sender<Event>,
    ) {
        loop {
            let wanted = tokio::select! {
                biased;
                wanted = reads.recv() => {
                    let Some(wanted) = wanted else { return };
                    let (found, coverage) = self.read(&wanted).await;
                    let reading = self.for_core(found, coverage).await;
                    on_duty.send_replace(wanted.poll);
                    if facts.send(Event::InterestRead(reading)).await.is_err() {
                        return;
                    }
                    wanted
                }
                Some(wanted) = self.due(&mut watched) => {
                    self.read(&wanted).await;
                    wanted
                }
            };
            if self.nodes.list().has_unexplained() {
                self.explain_missing(&wanted).await;
            }
        }
    }

    /// Passes each change of the list to the core, until the shell has ended.
    pub(super) async fn follow_list(&self, facts: &mpsc::Sender<Event>) {
        let mut changes = self.nodes.changes();
        let mut reported = None;
        while changes.changed().await.is_ok() {
            let begun = Instant::now();
            let summary = self.nodes.summary();
            let pause = rest(begun);
            if summary != reported {
                reported.clone_from(&summary);
                if facts.send(Event::NodesListed(summary)).await.is_err() {
                    return;
                }
            }
            pause.await;
        }
    }

    /// Glances at the servers until the list wants a reading. Returns `None` if the shell has ended.
    async fn due(
        &self,
        watched: &mut watch::Receiver<Option<WantedSubscriptions>>,
    ) -> Option<WantedSubscriptions> {
        loop {
            let has_changed = tokio::select! {
                changed = watched.changed() => changed.ok().map(|()| true)?,
                () = sleep(GLANCE_INTERVAL) => false,
            };
            let Some(wanted) = watched.borrow().clone() else {
                self.nodes.change(NodeList::stop_reading);
                continue;
            };
            if has_changed {
                self.nodes.change(|list, now| list.reconfigure(wanted.poll, now));
            }
            let servers: Vec<_> = self.monitors.glance().await.into_iter().map(glance_of).collect();
            if self.nodes.change(|list, now| list.on_glance(&servers, now)) {
                return Some(wanted);
            }
        }
    }

    async fn read(&self, wanted: &WantedSubscriptions) -> (FoundSubscriptions, Coverage) {
        let mut found = FoundSubscriptions::default();
        self.nodes.change(NodeList::begin);
        let reading = self.monitors.read(|subscriber| {
            let client = found.note_all(subscriber, wanted);
            self.nodes
                .change(|list, _| client.nodes(subscriber).for_each(|node| list.found(&node)));
        });
        let coverage = reading.await;
        let reading = Reading {
            servers: coverage.states.iter().cloned().map(glance_of).collect(),
            collectives: wanted.collectives.clone(),
            has_bridges: coverage.has_bridges,
            failure: coverage.failure.clone(),
            cost: coverage.slowest,
        };
        self.nodes.change(|list, now| list.end(reading, now));
        let is_clustered = coverage.states.iter().any(|server| server.is_clustered);
        self.has_local_share.store(is_clustered && self.monitors.is_local(), Ordering::Relaxed);
        (found, coverage)
    }

    /// Returns true if this gateway is meant to read only some servers of the cluster.
    fn has_share(&self) -> bool {
        self.has_local_share.load(Ordering::Relaxed)
            || self.nodes.list().shares_polling_with_siblings()
    }

    async fn for_core(&self, mut found: FoundSubscriptions, coverage: Coverage) -> InterestRead {
        let names = std::mem::take(&mut found.names).into_iter().collect();
        // Sorting a million identities takes a tenth of a second, so it must not block a runtime
        // thread.
        let (collectives, lost) = match spawn_blocking(move || found.into_collectives()).await {
            Ok(collectives) => (collectives, None),
            Err(error) => (Vec::new(), Some(error.to_string())),
        };
        // A server that has just started has no routes yet, so its reading would look complete.
        let is_share = lost.is_none() && self.has_share();
        let share =
            is_share.then(|| "its siblings read the other servers of the cluster".to_owned());
        let problem = lost.or(share).or(coverage.problem);
        let servers = coverage.servers;
        if let Some(problem) = &problem {
            tracing::debug!(problem, servers, "the subscription lists were not read completely");
        }
        InterestRead {
            complete: problem.is_none() && servers > 0,
            is_share,
            servers,
            collectives,
            problem: problem.unwrap_or_default(),
            names,
        }
    }

    /// Finds out how the connections of missing nodes ended.
    async fn explain_missing(&self, wanted: &WantedSubscriptions) {
        let problem = self.monitors.read_closed(|closed| {
            let client = FoundSubscriptions::default().note_all(&closed.subscriber, wanted);
            let ending = if closed.unresponsive { Ending::Silent } else { Ending::Closed };
            self.nodes.change(|list, _| {
                for node in client.nodes(&closed.subscriber) {
                    list.closed(&node, closed.until, ending);
                }
                if list.has_unexplained() {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            })
        });
        if let Some(problem) = problem.await {
            tracing::debug!(problem, "cannot find out how the connections of some nodes ended");
        }
    }
}

fn glance_of(server: ServerState) -> ServerGlance {
    let ServerState { id, routes, connections, accepted, subscriptions, is_clustered: _ } = server;
    ServerGlance { id, routes, connections, accepted, subscriptions }
}
