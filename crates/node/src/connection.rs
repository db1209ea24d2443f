//! One broker connection and its nodes. Received messages go to their node, and its replies are
//! published.
//!
//! Each message is handled in a task of its own: it is checked on the blocking pool, run and
//! answered. At the limit for tasks, the connection is not read any more. The broker then has to
//! drop messages, and reports that.

use std::sync::Arc;
use std::time::Duration;

use antiphon_broker::{
    BarrierId, Broker, BrokerCommand, BrokerEvent, Delivery, RefusedPublish, SubscriptionId,
};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use crate::lifecycle::{self, Event};
use crate::node::{Node, Outgoing};
use crate::refusal::RefusalReason;

/// The limit for messages of one connection that are checked or run at the same time.
const TASKS_MAX: usize = 1024;

/// The limit for actions of one connection that run at the same time. It is lower than the limit
/// for tasks, so that long actions leave room for checks.
const ACTIONS_MAX: usize = 512;

/// The time that running actions have to finish after the node was told to stop.
const GRACE: Duration = Duration::from_secs(30);

/// The barrier that the broker passes after it has ended all subscriptions.
const LEFT: BarrierId = BarrierId(0);

/// The timeout for the broker to end the subscriptions, and then for it to accept the last
/// messages.
const CLOSING: Duration = Duration::from_secs(2);

/// The adapter for the broker, and the state that nodes share.
#[derive(Debug)]
pub(crate) struct Port {
    pub(crate) broker: Broker,
    /// The URL of the broker that the connection is open to, for the nodes.
    pub(crate) connected: watch::Sender<Option<Arc<str>>>,
    /// The permits for signature checks in the whole process, one for each core.
    pub(crate) checks: Arc<Semaphore>,
}

/// The way in which a task of the server ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// The task was told to stop.
    Requested,
    /// The broker adapter stopped unexpectedly.
    Unexpected,
}

/// A running connection.
pub(crate) struct Connection {
    port: Port,
    nodes: Vec<Arc<Node>>,
    /// The nodes that subscribed, by the number of the subscription.
    subscribers: Vec<Arc<Node>>,
    actions: Arc<Semaphore>,
    tasks: JoinSet<()>,
    announced: bool,
}

impl Connection {
    pub(crate) fn new(port: Port, nodes: Vec<Arc<Node>>) -> Self {
        Self {
            port,
            nodes,
            subscribers: Vec::new(),
            actions: Arc::new(Semaphore::new(ACTIONS_MAX)),
            tasks: JoinSet::new(),
            announced: false,
        }
    }

    /// Handles events until `stop`, and then lets running actions finish.
    pub(crate) async fn run(mut self, stop: CancellationToken) -> Exit {
        // The subscriptions are sent before anything else, because clients may send requests as
        // soon as they see the startup event.
        for subscription in self.subscriptions() {
            if self.port.broker.commands.send(subscription).await.is_err() {
                return Exit::Unexpected;
            }
        }
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                event = self.port.broker.events.recv(), if self.tasks.len() < TASKS_MAX => {
                    let Some(event) = event else { return Exit::Unexpected };
                    self.on_event(event);
                }
                Some(ended) = self.tasks.join_next() => report_panic(ended),
            }
        }
        self.leave().await;
        self.finish().await;
        Exit::Requested
    }

    /// Returns the commands for all subscriptions. As in Choria, a node has one for each
    /// collective, and one for each of its agents in each collective.
    fn subscriptions(&mut self) -> Vec<BrokerCommand> {
        let mut commands = Vec::new();
        for node in &self.nodes {
            for (subject, group) in subjects(node) {
                let id = SubscriptionId(self.subscribers.len() as u64);
                self.subscribers.push(node.clone());
                commands.push(BrokerCommand::Subscribe { id, subject, group });
            }
        }
        commands
    }

    /// Sends commands to the adapter from a task, so that the event loop does not wait for it.
    fn send(&mut self, commands: Vec<BrokerCommand>) {
        let sender = self.port.broker.commands.clone();
        self.tasks.spawn(async move {
            for command in commands {
                if sender.send(command).await.is_err() {
                    return;
                }
            }
        });
    }

    fn on_event(&mut self, event: BrokerEvent) {
        match event {
            BrokerEvent::Message(delivery) => self.on_message(delivery),
            BrokerEvent::Connected(server) => {
                let identity = self.nodes.first().map_or("", |node| node.identity());
                info!(identity, url = %server.url, nodes = self.nodes.len(), "connected");
                self.port.connected.send_replace(Some(server.url.as_str().into()));
                self.announce();
            }
            BrokerEvent::Moved(server) => {
                info!(url = %server.url, "moved to another server");
                self.port.connected.send_replace(Some(server.url.as_str().into()));
            }
            BrokerEvent::Disconnected { reason } => {
                warn!(reason, "disconnected");
                self.port.connected.send_replace(None);
            }
            BrokerEvent::ConnectFailed { server, reason } => {
                warn!(server, reason, "cannot connect")
            }
            BrokerEvent::PublishRefused { subject, reason } => self.on_refused(&subject, reason),
            BrokerEvent::PermissionDenied { operation, subject } => {
                error!(?operation, subject, "the broker denied a permission that the node needs");
            }
            BrokerEvent::SubscriptionAllowed { subject } => {
                info!(subject, "the broker now allows the subscription")
            }
            BrokerEvent::Lagged { lost } => {
                warn!(lost, "messages were lost, because the node was too slow")
            }
            BrokerEvent::Unsubscribed { .. }
            | BrokerEvent::BarrierPassed { .. }
            | BrokerEvent::ReaderLost { .. } => {}
            BrokerEvent::Closed => warn!("the broker adapter closed"),
        }
    }

    /// Publishes the startup events of all nodes, but only once.
    fn announce(&mut self) {
        if !std::mem::replace(&mut self.announced, true) {
            self.send(self.events(Event::Startup));
        }
    }

    /// Returns commands that publish an event for every node.
    fn events(&self, event: Event) -> Vec<BrokerCommand> {
        let events = self.nodes.iter().map(|node| lifecycle::event(node, event));
        events.map(|event| BrokerCommand::Publish(event.into())).collect()
    }

    fn on_message(&mut self, delivery: Delivery) {
        let index = usize::try_from(delivery.subscription.0).unwrap_or(usize::MAX);
        let Some(node) = self.subscribers.get(index).cloned() else { return };
        node.stats.received(node.clock.unix_seconds());
        let (checks, actions) = (self.port.checks.clone(), self.actions.clone());
        let commands = self.port.broker.commands.clone();
        self.tasks.spawn(async move {
            let Some(answer) = serve(&node, delivery, &checks, &actions).await else { return };
            publish(&node, answer, &commands).await;
        });
    }

    /// Logs a reply that the broker did not accept. Its node is not known, so the refusal is
    /// counted only if the connection has a single node.
    fn on_refused(&self, subject: &str, reason: RefusedPublish) {
        warn!(subject, ?reason, "reply not sent");
        if let [node] = self.nodes.as_slice() {
            node.stats.refused(RefusalReason::Unsent);
        }
    }

    /// Ends all subscriptions, and handles the messages that the broker sent before it did so. They
    /// may be requests to a service, which no other node received.
    async fn leave(&mut self) {
        if self.port.connected.borrow().is_none() {
            return;
        }
        let ids = (0..self.subscribers.len()).map(|index| SubscriptionId(index as u64));
        let mut orders: Vec<_> = ids.map(|id| BrokerCommand::Unsubscribe { id }).collect();
        orders.push(BrokerCommand::Barrier { id: LEFT });
        self.send(orders);
        let left = async {
            while let Some(event) = self.port.broker.events.recv().await {
                if matches!(event, BrokerEvent::BarrierPassed { id: LEFT }) {
                    return;
                }
                self.on_event(event);
            }
        };
        if timeout(CLOSING, left).await.is_err() {
            warn!("timeout while ending the subscriptions");
        }
    }

    /// Waits for running actions, publishes the shutdown events and closes the connection.
    async fn finish(mut self) {
        let left = self.tasks.len();
        info!(actions = left, "stopping");
        let all_ended = async { while self.tasks.join_next().await.is_some() {} };
        if timeout(GRACE, all_ended).await.is_err() {
            warn!(actions = self.tasks.len(), "actions were aborted");
            self.tasks.abort_all();
        }
        let mut last = self.events(Event::Shutdown);
        last.push(BrokerCommand::Close);
        self.send(last);
        let Broker { mut events, task, .. } = self.port.broker;
        let closed = async {
            while events.recv().await.is_some() {}
            task.await
        };
        if timeout(CLOSING, closed).await.is_err() {
            warn!("the broker did not confirm the last messages in time");
        }
    }
}

/// Returns the subjects that a node subscribes to, with their queue groups.
fn subjects(node: &Node) -> Vec<(String, Option<String>)> {
    let mut subjects = Vec::new();
    for collective in &node.config.collectives {
        subjects.push((format!("{collective}.node.{}", node.identity()), None));
        for (name, agent) in &node.agents {
            subjects.push(match agent.ddl.metadata.service {
                true => (format!("{collective}.broadcast.service.{name}"), Some(name.clone())),
                false => (format!("{collective}.broadcast.agent.{name}"), None),
            });
        }
    }
    subjects
}

/// Checks one message, runs it, and returns the reply if there is one.
async fn serve(
    node: &Arc<Node>,
    delivery: Delivery,
    checks: &Semaphore,
    actions: &Semaphore,
) -> Option<Outgoing> {
    let accepted = {
        let _permit = checks.acquire().await.ok()?;
        let checker = node.clone();
        let Delivery { payload, permit, .. } = delivery;
        let checked = tokio::task::spawn_blocking(move || (checker.check(payload), permit)).await;
        match checked {
            Ok((accepted, _permit)) => accepted?,
            Err(panic) => {
                error!(%panic, "the check of a message panicked");
                node.refuse(RefusalReason::Request, "internal error");
                return None;
            }
        }
    };
    let Ok(_permit) = actions.try_acquire() else {
        node.refuse(RefusalReason::Busy, "too many running actions");
        return None;
    };
    node.answer(*accepted).await
}

async fn publish(node: &Node, answer: Outgoing, commands: &mpsc::Sender<BrokerCommand>) {
    match commands.send(BrokerCommand::Publish(answer.into())).await {
        Ok(()) => node.stats.replied(),
        Err(_) => node.refuse(RefusalReason::Unsent, "the broker connection is closed"),
    }
}

fn report_panic(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended {
        error!(%error, "an action panicked");
    }
}
