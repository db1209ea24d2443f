//! The state of an in-memory broker, without tasks: its connections, and who receives which
//! message.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use bytes::Bytes;
use tokio::sync::Notify;

use super::{Interest, MAX_PAYLOAD, PENDING_MAX};
use crate::{
    limits::Limits,
    port::{
        BarrierId, BrokerEvent, Operation, Publication, RefusedPublish, ServerInfo, SubscriptionId,
    },
    protocol::Pattern,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ConnectionId(u64);

/// An item that waits for a connection.
#[derive(Debug)]
pub(super) enum QueuedItem {
    Message { subscription: SubscriptionId, publication: Publication, reply: Option<String> },
    Event(BrokerEvent),
}

#[derive(Debug)]
pub(super) struct Exchange {
    name: String,
    seed: u64,
    up: bool,
    connections: BTreeMap<ConnectionId, Connection>,
    connected_ever: u64,
    /// The turn of each queue group: the seed plus the number of its messages. Limited by the
    /// groups that a test uses.
    turns: BTreeMap<String, u64>,
    denied: Vec<(String, Operation, Pattern)>,
    /// The last [`PENDING_MAX`] messages.
    published: VecDeque<Publication>,
}

#[derive(Debug)]
struct Connection {
    name: String,
    subscriptions: BTreeMap<SubscriptionId, Pattern>,
    /// At most [`PENDING_MAX`] messages. [`Exchange::has_room`] limits the events that commands
    /// cause, and the number of outages in a test limits the others.
    pending: VecDeque<QueuedItem>,
    messages: usize,
    wake: Arc<Notify>,
}

impl Exchange {
    pub(super) fn new(name: String, seed: u64) -> Self {
        Self {
            name,
            seed,
            up: true,
            connections: BTreeMap::new(),
            connected_ever: 0,
            turns: BTreeMap::new(),
            denied: Vec::new(),
            published: VecDeque::new(),
        }
    }

    pub(super) fn connect(&mut self, name: &str) -> (ConnectionId, Arc<Notify>) {
        let id = ConnectionId(self.connected_ever);
        self.connected_ever += 1;
        let wake = Arc::new(Notify::new());
        let mut connection = Connection {
            name: name.to_owned(),
            subscriptions: BTreeMap::new(),
            pending: VecDeque::new(),
            messages: 0,
            wake: wake.clone(),
        };
        let info = self.info();
        connection.report(match self.up {
            true => BrokerEvent::Connected(info),
            false => BrokerEvent::ConnectFailed { server: info.url, reason: "stopped".to_owned() },
        });
        self.connections.insert(id, connection);
        (id, wake)
    }

    pub(super) fn disconnect(&mut self, id: ConnectionId) {
        self.connections.remove(&id);
    }

    pub(super) fn abandon_connections(&mut self) {
        for connection in std::mem::take(&mut self.connections).into_values() {
            connection.wake.notify_one();
        }
    }

    pub(super) fn is_known(&self, id: ConnectionId) -> bool {
        self.connections.contains_key(&id)
    }

    pub(super) fn report(&mut self, event: impl Fn() -> BrokerEvent) {
        for connection in self.connections.values_mut() {
            connection.report(event());
        }
    }

    pub(super) fn published_on(&self, subject: &str) -> Vec<Publication> {
        let on_subject = self.published.iter().filter(|message| message.subject == subject);
        on_subject.cloned().collect()
    }

    pub(super) fn next_item(&mut self, id: ConnectionId) -> Option<QueuedItem> {
        let connection = self.connections.get_mut(&id)?;
        let item = connection.pending.pop_front()?;
        if let QueuedItem::Message { .. } = item {
            connection.messages -= 1;
        }
        Some(item)
    }

    /// Returns true if a command that causes an event can be accepted.
    pub(super) fn has_room(&self, id: ConnectionId) -> bool {
        let pending = self.connections.get(&id).map_or(0, |connection| connection.pending.len());
        pending < 2 * PENDING_MAX
    }

    pub(super) fn subscribe(
        &mut self,
        id: ConnectionId,
        subscription: SubscriptionId,
        subject: String,
        group: Option<String>,
    ) {
        let denied = self.is_denied(id, Operation::Subscribe, &subject);
        let Some(connection) = self.connections.get_mut(&id) else { return };
        match Pattern::new(subject.clone(), group) {
            Some(pattern) if !denied => {
                connection.subscriptions.insert(subscription, pattern);
            }
            Some(_) | None => {
                let operation = Operation::Subscribe;
                connection.report(BrokerEvent::PermissionDenied { operation, subject });
            }
        }
    }

    pub(super) fn unsubscribe(&mut self, id: ConnectionId, subscription: SubscriptionId) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        connection.subscriptions.remove(&subscription);
        connection.report(BrokerEvent::Unsubscribed { id: subscription });
    }

    pub(super) fn barrier(&mut self, id: ConnectionId, barrier: BarrierId) {
        let up = self.up;
        if let (Some(connection), true) = (self.connections.get_mut(&id), up) {
            connection.report(BrokerEvent::BarrierPassed { id: barrier });
        }
    }

    /// Publishes a message for a connection, and reports a rejection or denial to it.
    pub(super) fn publish_from(
        &mut self,
        id: ConnectionId,
        publication: &Publication,
        reply: Option<&str>,
    ) {
        let subject = publication.subject.clone();
        let event = match self.is_denied(id, Operation::Publish, &subject) {
            true if self.up => {
                let operation = Operation::Publish;
                BrokerEvent::PermissionDenied { operation, subject }
            }
            _ => match self.route(publication, reply) {
                Ok(()) => return,
                Err(reason) => BrokerEvent::PublishRefused { subject, reason },
            },
        };
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.report(event);
        }
    }

    pub(super) fn publish(&mut self, publication: &Publication) -> Result<(), RefusedPublish> {
        self.route(publication, None)
    }

    fn route(
        &mut self,
        publication: &Publication,
        reply: Option<&str>,
    ) -> Result<(), RefusedPublish> {
        self.check(publication, reply)?;
        if self.published.len() == PENDING_MAX {
            self.published.pop_front();
        }
        self.published.push_back(publication.clone());
        let mut groups: BTreeMap<String, Vec<(ConnectionId, SubscriptionId)>> = BTreeMap::new();
        let mut takers = Vec::new();
        for (id, connection) in &self.connections {
            for (subscription, pattern) in &connection.subscriptions {
                if !pattern.takes(&publication.subject) {
                    continue;
                }
                match pattern.group() {
                    None => takers.push((*id, *subscription)),
                    Some(group) => {
                        groups.entry(group.to_owned()).or_default().push((*id, *subscription));
                    }
                }
            }
        }
        takers
            .extend(groups.into_iter().filter_map(|(group, members)| self.chosen(group, &members)));
        if let Some(reply) = reply
            && takers.is_empty()
        {
            let subject = reply.to_owned();
            let no_responders =
                Publication { subject, headers: Default::default(), payload: Bytes::new() };
            return self.publish(&no_responders);
        }
        for (id, subscription) in takers {
            self.deliver(id, subscription, publication.clone(), reply.map(str::to_owned));
        }
        Ok(())
    }

    pub(super) fn stop(&mut self) {
        if !std::mem::replace(&mut self.up, false) {
            return;
        }
        for connection in self.connections.values_mut() {
            connection.cut("stopped");
        }
    }

    pub(super) fn start(&mut self) {
        if std::mem::replace(&mut self.up, true) {
            return;
        }
        let info = self.info();
        for connection in self.connections.values_mut() {
            connection.report(BrokerEvent::Connected(info.clone()));
        }
    }

    pub(super) fn deny(&mut self, connection: &str, operation: Operation, pattern: Pattern) {
        self.denied.push((connection.to_owned(), operation, pattern));
    }

    pub(super) fn interest(&self) -> Vec<Interest> {
        let of = |connection: &Connection| {
            let name = connection.name.clone();
            let patterns = connection.subscriptions.values().cloned();
            let interest = patterns.map(move |pattern| Interest {
                connection: name.clone(),
                subject: pattern.subject().to_owned(),
                group: pattern.group().map(str::to_owned),
            });
            interest.collect::<Vec<_>>()
        };
        let mut interest: Vec<Interest> = self.connections.values().flat_map(of).collect();
        interest.sort();
        interest
    }

    fn check(&self, publication: &Publication, reply: Option<&str>) -> Result<(), RefusedPublish> {
        if !self.up {
            return Err(RefusedPublish::Disconnected);
        }
        let limits = Limits { max_payload: MAX_PAYLOAD, takes_headers: true };
        limits.refusal(publication, reply).map_or(Ok(()), Err)
    }

    fn is_denied(&self, id: ConnectionId, operation: Operation, subject: &str) -> bool {
        let Some(connection) = self.connections.get(&id) else { return false };
        self.denied.iter().any(|(name, denied, pattern)| {
            *name == connection.name
                && *denied == operation
                && (pattern.subject() == subject || pattern.takes(subject))
        })
    }

    /// Returns the member whose turn it is. The members are in the order of their connections.
    fn chosen(
        &mut self,
        group: String,
        members: &[(ConnectionId, SubscriptionId)],
    ) -> Option<(ConnectionId, SubscriptionId)> {
        let turn = self.turns.entry(group).or_insert(self.seed);
        let count = u64::try_from(members.len()).unwrap_or(u64::MAX).max(1);
        let index = usize::try_from(*turn % count).unwrap_or_default();
        *turn = turn.wrapping_add(1);
        members.get(index).copied()
    }

    fn deliver(
        &mut self,
        id: ConnectionId,
        subscription: SubscriptionId,
        publication: Publication,
        reply: Option<String>,
    ) {
        let info = self.info();
        let Some(connection) = self.connections.get_mut(&id) else { return };
        if connection.messages == PENDING_MAX {
            connection.report_lagged();
            connection.report(BrokerEvent::Connected(info));
        }
        connection.messages += 1;
        connection.pending.push_back(QueuedItem::Message { subscription, publication, reply });
        connection.wake.notify_one();
    }

    fn info(&self) -> ServerInfo {
        ServerInfo {
            url: format!("nats://{}:4222", self.name),
            name: self.name.clone(),
            id: format!("memory-{}", self.name),
            connection: 0,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster: None,
            max_payload: MAX_PAYLOAD,
            headers: true,
        }
    }
}

impl Connection {
    fn report(&mut self, event: BrokerEvent) {
        self.pending.push_back(QueuedItem::Event(event));
        self.wake.notify_one();
    }

    /// Handles the loss of the connection. Waiting messages and barriers are lost, but earlier
    /// events are kept.
    fn cut(&mut self, reason: &str) {
        let (lost, kept) = std::mem::take(&mut self.pending).into_iter().partition(|item| {
            matches!(
                item,
                QueuedItem::Message { .. } | QueuedItem::Event(BrokerEvent::BarrierPassed { .. })
            )
        });
        let _: VecDeque<QueuedItem> = lost;
        self.pending = kept;
        self.messages = 0;
        self.report(BrokerEvent::Disconnected { reason: reason.to_owned() });
    }

    fn report_lagged(&mut self) {
        let lost = u64::try_from(self.messages).ok();
        self.report(BrokerEvent::Lagged { lost });
        self.cut("slow consumer");
    }
}
