//! Translates between the broker's adapter and the core.

use std::sync::Arc;

use antiphon_admin::BrokerCounts;
use antiphon_broker::{
    BarrierId, BrokerCommand, BrokerEvent, Delivery, Headers, MemoryBudget, Operation, Publication,
    Readers, RefusedPublish, ServerInfo, Stats, SubscriptionId,
};
use antiphon_core::{Alarm, BrokerInfo, DropReason, Event, FromBroker, MARK};
use antiphon_wire::reach;
use bytes::Bytes;
use prometheus_client::metrics::histogram::Histogram;
use tokio::{
    sync::mpsc::{self, error::TrySendError},
    time::Instant,
};

use super::{Shell, broker_pings, clients, lifecycle};

/// Prefix of the subjects of all beacons. No other subject that the gateway subscribes to has it.
pub(crate) const BEACON_PREFIX: &str = "antiphon.beacon.";

/// The part of the channel's room beyond the core's publish window that the shell's messages may take.
const SPARE_COMMANDS: usize = 256;

/// The shell's handle for the broker's adapter, which takes commands without waiting.
///
/// The core's publish window is smaller than the channel, so a full channel is a bug.
#[derive(Debug)]
pub(crate) struct BrokerOut {
    commands: mpsc::Sender<BrokerCommand>,
    /// The open barrier, and when it was requested. The core requests one at a time.
    barrier: Option<(BarrierId, Instant)>,
    latency: Histogram,
    /// The headers of the last marked publication. All messages of a frame have the same.
    marked: Headers,
    pub(super) budget: MemoryBudget,
    pub(super) readers: Readers,
    pub(super) stats: Arc<Stats>,
    counts: BrokerCounts,
    /// True once an outage has been logged at WARN. Further failures are logged at DEBUG.
    outage_logged: bool,
}

impl BrokerOut {
    /// Creates the handle. `latency` records how long barriers take, in seconds.
    pub(crate) fn new(
        commands: mpsc::Sender<BrokerCommand>,
        budget: MemoryBudget,
        stats: Arc<Stats>,
        latency: Histogram,
    ) -> Self {
        Self {
            commands,
            barrier: None,
            latency,
            marked: Headers::default(),
            budget,
            readers: Readers::default(),
            stats,
            counts: BrokerCounts::default(),
            outage_logged: false,
        }
    }

    pub(crate) fn with_readers(self, mut readers: Readers) -> Self {
        // One user's answers must not cost the requests of others.
        readers.relieve_main();
        Self { readers, ..self }
    }

    pub(super) fn counts(&self) -> BrokerCounts {
        BrokerCounts {
            connects: self.stats.connects(),
            handovers: self.stats.handovers(),
            received: self.stats.received(),
            received_bytes: self.stats.received_bytes(),
            published: self.stats.published(),
            published_bytes: self.stats.published_bytes(),
            intake_bytes: self.budget.held_bytes() as u64,
            intake_stops: self.stats.read_pauses(),
            readers: Some(self.stats.readers()),
            ..self.counts
        }
    }

    pub(super) fn subscribe(
        &mut self,
        subscription: antiphon_core::SubscriptionId,
        subject: String,
        group: Option<String>,
    ) -> Option<Event> {
        let id = SubscriptionId(subscription.0);
        self.submit(BrokerCommand::Subscribe { id, subject, group })
    }

    pub(super) fn share(
        &mut self,
        subscription: antiphon_core::SubscriptionId,
        subject: &str,
        group: &str,
    ) {
        self.readers.share(SubscriptionId(subscription.0), subject.to_owned(), group.to_owned());
    }

    pub(super) fn unsubscribe(
        &mut self,
        subscription: antiphon_core::SubscriptionId,
    ) -> Option<Event> {
        let command = self.readers.unsubscribe(SubscriptionId(subscription.0))?;
        self.submit(command)
    }

    pub(super) fn publish(&mut self, subject: String, mark: &str, payload: Bytes) -> Option<Event> {
        if self.marked.first().is_none_or(|(_, last)| last != mark) {
            self.marked = [(MARK.to_owned(), mark.to_owned())].into();
        }
        let headers = Headers::clone(&self.marked);
        self.submit(BrokerCommand::Publish(Publication { subject, headers, payload }))
    }

    pub(super) fn ask_barrier(&mut self, barrier: antiphon_core::BarrierId) -> Option<Event> {
        let id = BarrierId(barrier.0);
        self.barrier = Some((id, Instant::now()));
        self.submit(BrokerCommand::Barrier { id })
    }

    /// Requests a barrier that the readers must pass too.
    pub(super) fn ask_barrier_of_all(
        &mut self,
        barrier: antiphon_core::BarrierId,
    ) -> Option<Event> {
        let id = BarrierId(barrier.0);
        self.barrier = Some((id, Instant::now()));
        let command = self.readers.barrier(id)?;
        self.submit(command)
    }

    /// Publishes a beacon, or an answer to a client. Neither came from another region, so it carries no
    /// mark. Its loss does no harm, because both are repeated.
    pub(super) fn publish_unmarked(&mut self, subject: String, payload: Bytes) {
        self.submit(BrokerCommand::Publish(Publication {
            subject,
            headers: Default::default(),
            payload,
        }));
    }

    pub(super) fn close(&mut self) {
        self.submit(BrokerCommand::Close);
    }

    /// Returns true if a message that is not the core's cannot take the place of one that is.
    pub(super) fn has_spare_room(&self) -> bool {
        self.commands.max_capacity() - self.commands.capacity() < SPARE_COMMANDS
    }

    /// Submits a command whose loss does no harm, unless the core may need its place in the channel.
    pub(super) fn offer(&mut self, command: BrokerCommand) {
        if self.has_spare_room() {
            self.submit(command);
        }
    }

    pub(super) fn submit(&mut self, command: BrokerCommand) -> Option<Event> {
        match self.commands.try_send(command) {
            Ok(()) => None,
            // The adapter has ended. Its events report that, and stop the process.
            Err(TrySendError::Closed(_)) => None,
            Err(TrySendError::Full(command)) => {
                debug_assert!(false, "the channel of the broker is full: {command:?}");
                tracing::error!("cannot queue a command to the broker");
                self.counts.overflows += 1;
                match command {
                    BrokerCommand::Publish(Publication { subject, .. }) => {
                        Some(Event::PublishRefused { subject, reason: DropReason::Internal })
                    }
                    BrokerCommand::Subscribe { .. }
                    | BrokerCommand::Unsubscribe { .. }
                    | BrokerCommand::Suspend { .. }
                    | BrokerCommand::Resume { .. }
                    | BrokerCommand::Request { .. }
                    | BrokerCommand::Barrier { .. }
                    | BrokerCommand::ReadBarrier { .. }
                    | BrokerCommand::Close => None,
                }
            }
        }
    }

    fn connect_failed(&mut self, server: &str, reason: &str) {
        self.counts.connect_failures += 1;
        if std::mem::replace(&mut self.outage_logged, true) {
            tracing::debug!(server, reason, "cannot connect to the broker");
        } else {
            tracing::warn!(server, reason, "cannot connect to the broker, retrying");
        }
    }

    fn barrier_passed(&mut self, id: BarrierId) {
        if let Some((_, since)) = self.barrier.take_if(|(open, _)| *open == id) {
            self.latency.observe(since.elapsed().as_secs_f64());
        }
    }
}

impl Shell {
    pub(super) fn on_broker(&mut self, event: BrokerEvent) {
        self.follow_lag();
        match event {
            BrokerEvent::Connected(server) => self.on_connected(server),
            BrokerEvent::Moved(server) => {
                self.interest.iter().for_each(|interest| interest.set_connection(&server));
                let server = known(server);
                tracing::info!(url = server.url, name = server.name, "broker connection moved");
                self.drive(Event::BrokerMoved(server));
            }
            BrokerEvent::Disconnected { reason } => {
                tracing::warn!(reason, "broker connection lost");
                self.interest.iter().for_each(super::InterestOut::on_disconnected);
                self.drive(Event::BrokerDown);
            }
            BrokerEvent::ConnectFailed { server, reason } => {
                self.broker.connect_failed(&server, &reason);
                self.state.troubles.broker = Some(format!("{server}: {reason}"));
            }
            BrokerEvent::Message(delivery) if clients::IDS.contains(&delivery.subscription.0) => {
                self.on_client_question(delivery);
            }
            BrokerEvent::PermissionDenied { subject, .. } if reach::is_subject(&subject) => {
                self.on_clients_denied();
            }
            BrokerEvent::Unsubscribed { id } if clients::IDS.contains(&id.0) => {}
            BrokerEvent::Message(delivery) => self.on_delivery(delivery),
            BrokerEvent::Unsubscribed { id } if lifecycle::is_own(id) => {}
            BrokerEvent::Unsubscribed { id } => {
                let subscription = antiphon_core::SubscriptionId(id.0);
                self.drive(Event::Unsubscribed { subscription });
            }
            BrokerEvent::BarrierPassed { id } => {
                self.broker.barrier_passed(id);
                self.drive(Event::BarrierPassed { barrier: antiphon_core::BarrierId(id.0) });
            }
            BrokerEvent::PublishRefused { subject, reason } => {
                self.drive(Event::PublishRefused { subject, reason: drop_reason(reason) });
            }
            BrokerEvent::PermissionDenied { subject, .. }
                if subject.starts_with(broker_pings::PREFIX) =>
            {
                self.on_ping_denied(&subject)
            }
            BrokerEvent::PermissionDenied { operation, subject } => {
                self.on_denied(operation, subject);
            }
            BrokerEvent::SubscriptionAllowed { subject } => {
                self.state.counters.allow(&not_permitted(subject));
            }
            BrokerEvent::Lagged { lost } => self.on_lagged(lost),
            BrokerEvent::ReaderLost { number, reason, lagged } => {
                if lagged {
                    self.on_lagged(None);
                }
                self.on_reader_lost(number, &reason);
            }
            BrokerEvent::Closed => tracing::debug!("broker connection closed"),
        }
    }

    fn on_lagged(&mut self, lost: Option<u64>) {
        self.broker.counts.lagged += 1;
        self.state.troubles.lagged = Some(self.clock.now().unix);
        self.broker.counts.lost += lost.unwrap_or_default();
        tracing::error!(lost, "the broker disconnected the gateway as a slow consumer");
    }

    fn on_connected(&mut self, server: ServerInfo) {
        self.broker.outage_logged = false;
        self.state.troubles.broker = None;
        self.state.counters.denied.clear();
        self.interest.iter().for_each(|interest| interest.set_connection(&server));
        let server = known(server);
        let BrokerInfo { url, name, version, max_payload } = &server;
        tracing::info!(url, name, version, max_payload, "broker connected");
        self.drive(Event::BrokerUp(server));
        self.subscribe_to_pings();
        self.subscribe_to_lifecycle();
        self.interest.iter().for_each(|interest| interest.on_connected(&self.config));
        self.listen_to_clients();
    }

    /// Handles a message. Its share of the memory budget is released once the core is done with it.
    fn on_delivery(&mut self, delivery: Delivery) {
        if delivery.subject.starts_with(broker_pings::PREFIX) {
            return self.on_ping_message(&delivery);
        }
        self.note_lifecycle(&delivery);
        let Delivery { subscription, subject, headers, payload, permit, .. } = delivery;
        if subject.starts_with(BEACON_PREFIX) {
            self.on_beacon(payload);
        } else if !lifecycle::is_own(subscription) {
            let mark = headers.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(MARK));
            let mark = mark.map(|(_, value)| value);
            let more = !self.inputs.broker.is_empty();
            let subscription = Some(antiphon_core::SubscriptionId(subscription.0));
            let message = FromBroker { subject, mark, payload, more, subscription };
            self.drive(Event::FromBroker(message));
        }
        drop(permit);
    }

    fn on_denied(&mut self, operation: Operation, subject: String) {
        match operation {
            Operation::Publish => {
                let reason = DropReason::PublishDenied;
                self.drive(Event::PublishRefused { subject, reason });
            }
            Operation::Subscribe if lifecycle::SUBJECTS.contains(&subject.as_str()) => {
                self.on_lifecycle_denied(&subject);
            }
            Operation::Subscribe => self.state.counters.deny(not_permitted(subject)),
        }
    }
}

/// Returns the information about a server that the core keeps.
fn known(server: ServerInfo) -> BrokerInfo {
    let ServerInfo { url, name, version, max_payload, .. } = server;
    BrokerInfo { url, name, version, max_payload: max_payload as u64 }
}

/// Returns the alarm for a denied subscription.
pub(super) fn not_permitted(subject: String) -> Alarm {
    Alarm::PermissionDenied { operation: "subscribe".to_owned(), subject }
}

fn drop_reason(refused: RefusedPublish) -> DropReason {
    match refused {
        RefusedPublish::Disconnected => DropReason::BrokerAway,
        RefusedPublish::TooLarge { .. } => DropReason::PayloadTooLarge,
        // Without the mark, a message could return to the fabric.
        RefusedPublish::NoHeaders => DropReason::PublishDenied,
        RefusedPublish::BadSubject | RefusedPublish::BadHeaders => {
            debug_assert!(false, "subjects and marks are built from typed tokens");
            DropReason::Internal
        }
    }
}
