//! The adapter's task: connects, serves the connection until it ends, and connects again.

mod attempts;
mod backoff;

use antiphon_errors::with_sources;
use antiphon_https::tcp::SERVER_HEAD_START;
use tokio::{sync::watch, time::Instant};

use self::attempts::{Attempts, EndedAttempt};
use self::backoff::Backoff;
pub(crate) use self::backoff::jittered;
use crate::{
    budget::MemoryBudget,
    config::BrokerConfig,
    connection::{Dialled, Ended, Outcome, Pump},
    limits::Limits,
    port::BrokerEvent,
    port_end::{PortEnd, Stop},
    readers::Place,
    srv::SrvFollower,
    state::LeftServer,
};

/// The state of the adapter's task.
#[derive(Debug)]
pub(crate) struct Driver {
    config: BrokerConfig,
    port: PortEnd,
    budget: MemoryBudget,
    backoff: Backoff,
    records: SrvFollower,
    /// The server of the current connection, which readers dial too.
    place: watch::Sender<Option<Place>>,
}

impl Driver {
    pub(crate) fn new(
        config: BrokerConfig,
        port: PortEnd,
        budget: MemoryBudget,
        place: watch::Sender<Option<Place>>,
    ) -> Self {
        let backoff = Backoff::new(config.reconnect_min, config.reconnect_max);
        Self { config, port, budget, backoff, records: SrvFollower::default(), place }
    }

    /// Runs until the adapter is closed or cancelled, or until the caller drops the event channel.
    pub(crate) async fn run(mut self) {
        if let Stop::Closed = self.serve().await {
            self.port.send_last(BrokerEvent::Closed).await;
        }
    }

    async fn serve(&mut self) -> Stop {
        loop {
            let dialled = match self.connect().await {
                Ok(dialled) => dialled,
                Err(stop) => return stop,
            };
            let since = Instant::now();
            if let Err(stop) = self.serve_connection(dialled).await {
                return stop;
            }
            self.backoff.lost_after(since.elapsed());
        }
    }

    /// Tries the servers in turn until a log-in succeeds. A server that does not respond keeps its whole time
    /// limit, but the next one does not wait for that.
    async fn connect(&mut self) -> Result<Dialled, Stop> {
        let mut left_in_round = 0_usize;
        let mut attempts = Attempts::default();
        loop {
            // Wait until the caller has read the earlier events, so that failed attempts do not
            // pile up.
            self.port.offline_until_events_sent().await?;
            let resume_at =
                Instant::now() + self.backoff.next_pause(self.port.state.servers.count());
            while let Some(ended) = self.port.offline_until(attempts.next_by(resume_at)).await? {
                if let Some(dialled) = self.on_attempt_ended(ended) {
                    return Ok(dialled);
                }
            }
            if left_in_round == 0 {
                self.look_up().await?;
                left_in_round = self.port.state.servers.count().max(1);
            }
            left_in_round -= 1;
            // None while DNS names no server, which `look_up` has reported.
            let Some(server) = self.port.state.servers.take_turn() else { continue };
            if !attempts.begin(server, &self.config) {
                continue;
            }
            let ended = if attempts.len() < self.port.state.servers.count() {
                self.port
                    .offline_until(attempts.next_by(Instant::now() + SERVER_HEAD_START))
                    .await?
            } else {
                self.port.offline_until(attempts.next()).await?
            };
            if let Some(dialled) = ended.and_then(|ended| self.on_attempt_ended(ended)) {
                return Ok(dialled);
            }
        }
    }

    /// Returns the connection of an attempt that has succeeded, and reports one that has failed.
    fn on_attempt_ended(&mut self, ended: EndedAttempt) -> Option<Dialled> {
        let EndedAttempt { url, is_repetition, result } = ended;
        let reason = match result {
            Ok(dialled) => return Some(*dialled),
            Err(reason) => reason,
        };
        tracing::debug!(url, reason, "cannot connect");
        if !is_repetition {
            self.port.state.report(BrokerEvent::ConnectFailed { server: url, reason });
        }
        None
    }

    /// Looks up the servers in DNS, if SRV records are configured. If there is no answer, the known
    /// servers stay.
    async fn look_up(&mut self) -> Result<(), Stop> {
        let Some(srv) = &self.config.srv else { return Ok(()) };
        let reason = match self.port.offline_until(self.records.look_up(srv)).await? {
            Ok(servers) if !servers.is_empty() => {
                self.port.state.servers.configure(servers);
                return Ok(());
            }
            Ok(_) => {
                self.port.state.servers.configure(self.config.servers.clone());
                "no records found".to_owned()
            }
            Err(error) => with_sources(&error),
        };
        tracing::debug!(%srv, reason, "DNS names no servers");
        self.port.state.report(BrokerEvent::ConnectFailed { server: srv.to_string(), reason });
        Ok(())
    }

    /// Serves one connection until it ends, and also each connection that replaces it.
    async fn serve_connection(&mut self, dialled: Dialled) -> Result<(), Stop> {
        self.connected(&dialled);
        let mut reported = dialled.info.clone();
        let mut next = Some(Box::new(dialled));
        while let Some(dialled) = next.take() {
            let place = Place { server: dialled.server.clone(), address: dialled.address };
            self.place.send_replace(Some(place));
            let pump = Pump::new(*dialled, &mut self.port, self.budget.clone(), &self.config);
            let (reason, behind, successor) = match pump.run(&mut self.port).await {
                Outcome::Stopped(stop) => return Err(stop),
                Outcome::Ended { ended: Ended::Closed, .. } => return Err(Stop::Closed),
                Outcome::Ended { ended: Ended::Moved, successor: Some(successor), .. }
                    if Limits::of(&successor.info) == Limits::of(&reported) =>
                {
                    // Nothing was lost, and nothing is in flight.
                    self.port.state.stats.handovers.add(1);
                    if successor.info.server_id != reported.server_id {
                        self.port.state.report(BrokerEvent::Moved(successor.describe()));
                        reported = successor.info.clone();
                    }
                    next = Some(successor);
                    continue;
                }
                Outcome::Ended { ended: Ended::Moved, successor, .. } => {
                    ("the server's limits have changed".to_owned(), false, successor)
                }
                Outcome::Ended { ended: Ended::Lost(reason), behind, successor } => {
                    (reason, behind, successor)
                }
            };
            self.disconnected(&reported.server_id, reason, behind);
            next = successor.inspect(|successor| {
                reported = successor.info.clone();
                self.connected(successor);
            });
        }
        Ok(())
    }

    fn connected(&mut self, dialled: &Dialled) {
        self.port.state.stats.connects.add(1);
        self.port.state.report(BrokerEvent::Connected(dialled.describe()));
    }

    fn disconnected(&mut self, server_id: &str, reason: String, behind: bool) {
        tracing::debug!(reason, behind, "disconnected");
        self.place.send_replace(None);
        let state = &mut self.port.state;
        if state.subscriptions.has_groups() {
            state.left = Some(LeftServer { id: server_id.to_owned(), at: Instant::now() });
        }
        if behind {
            state.stats.lagged.add(1);
            state.report(BrokerEvent::Lagged { lost: None });
        }
        state.end_connection(reason);
    }
}
