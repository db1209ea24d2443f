//! State that outlives a connection: subscriptions, servers, and events that the caller has not
//! received yet.

use std::{collections::VecDeque, sync::Arc};

use tokio::time::Instant;

use crate::{
    denied::Denied,
    duplicates::DuplicateFilter,
    port::{BrokerCommand, BrokerEvent, Operation, RefusedPublish, SubscriptionId},
    protocol::Pattern,
    servers::Servers,
    stats::Stats,
    subscriptions::Subscriptions,
};

/// The most events that may wait for the caller before no more commands are accepted.
///
/// In addition, one message may wait, and one event for each unsubscribe that a lost connection
/// ended.
const EVENTS_WAITING_MAX: usize = 1024;

#[derive(Debug)]
pub(crate) struct AdapterState {
    pub(crate) subscriptions: Subscriptions,
    pub(crate) denied: Denied,
    pub(crate) duplicates: DuplicateFilter,
    pub(crate) servers: Servers,
    /// The last server that this adapter left without a handover, while it was in queue groups.
    pub(crate) left: Option<LeftServer>,
    pub(crate) events: VecDeque<BrokerEvent>,
    pub(crate) stats: Arc<Stats>,
}

/// A server whose queue groups this adapter has left.
#[derive(Debug)]
pub(crate) struct LeftServer {
    /// `server_id` of INFO.
    pub(crate) id: String,
    pub(crate) at: Instant,
}

/// The next step after a command that was handled without a connection.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Offline {
    Done,
    Close,
}

impl AdapterState {
    pub(crate) fn new(servers: Servers, stats: Arc<Stats>) -> Self {
        Self {
            subscriptions: Subscriptions::default(),
            denied: Denied::default(),
            duplicates: DuplicateFilter::new(),
            servers,
            left: None,
            events: VecDeque::new(),
            stats,
        }
    }

    pub(crate) fn report(&mut self, event: BrokerEvent) {
        self.events.push_back(event);
    }

    /// Returns true if a command that causes an event can be accepted.
    pub(crate) fn has_room(&self) -> bool {
        self.events.len() < EVENTS_WAITING_MAX
    }

    /// Stores a subscription. If its pattern is illegal, reports that to the caller instead.
    pub(crate) fn subscribe(
        &mut self,
        id: SubscriptionId,
        subject: String,
        group: Option<String>,
    ) -> Option<&Pattern> {
        match Pattern::new(subject.clone(), group) {
            Some(pattern) => self.subscriptions.add(id, pattern),
            None => {
                let operation = Operation::Subscribe;
                self.report(BrokerEvent::PermissionDenied { operation, subject });
                None
            }
        }
    }

    pub(crate) fn end_subscription(&mut self, id: SubscriptionId) {
        self.subscriptions.end(id);
        self.report(BrokerEvent::Unsubscribed { id });
    }

    /// Handles a command while there is no connection. Subscriptions are stored, publications
    /// rejected, and barriers dropped.
    pub(crate) fn execute_offline(&mut self, command: BrokerCommand) -> Offline {
        match command {
            BrokerCommand::Subscribe { id, subject, group } => {
                self.subscribe(id, subject, group);
            }
            BrokerCommand::Unsubscribe { id } => {
                // If an unsubscribe is in progress, it ends with its connection.
                if !self.subscriptions.is_leaving(id) {
                    self.end_subscription(id);
                }
            }
            BrokerCommand::Suspend { ids } => {
                for id in ids {
                    self.subscriptions.suspend(id);
                }
            }
            BrokerCommand::Resume { ids, .. } => {
                for id in ids {
                    self.subscriptions.resume(id);
                }
            }
            BrokerCommand::Publish(crate::Publication { subject, .. })
            | BrokerCommand::Request { subject, .. } => self.report(BrokerEvent::PublishRefused {
                subject,
                reason: RefusedPublish::Disconnected,
            }),
            BrokerCommand::Barrier { .. } | BrokerCommand::ReadBarrier { .. } => {}
            BrokerCommand::Close => return Offline::Close,
        }
        Offline::Done
    }

    /// Reports that the connection has ended, and with it every unsubscribe in progress.
    pub(crate) fn end_connection(&mut self, reason: String) {
        self.report(BrokerEvent::Disconnected { reason });
        for id in self.subscriptions.end_leaving() {
            self.report(BrokerEvent::Unsubscribed { id });
        }
    }
}
