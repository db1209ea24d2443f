//! The load generator: a client on one side, nodes on the other.

use std::{sync::Arc, time::Duration};

use antiphon_broker::{
    BarrierId, Broker, BrokerCommand, BrokerConfig, BrokerEvent, Publication, SubscriptionId,
    TlsOptions, connect,
};
use antiphon_identity::{Credentials, tls};
use antiphon_lab::pki::TlsFiles;
use tokio::{
    sync::mpsc,
    time::{Instant, timeout, timeout_at},
};
use tokio_util::sync::CancellationToken;

use crate::{
    message::{self, Addressing, Caller, Request},
    nodes::{Answers, Nodes},
    place::Place,
};

/// The time limit for each operation of a broker.
const PATIENCE: Duration = Duration::from_secs(20);
/// The silence after which the missing answers count as lost.
const LOST_AFTER: Duration = Duration::from_secs(8);
/// The time to wait for duplicates after all answers have arrived.
const AFTERMATH: Duration = Duration::from_millis(300);

/// A client and emulated nodes, connected to their brokers.
pub(crate) struct Load {
    commands: mpsc::Sender<BrokerCommand>,
    events: mpsc::Receiver<BrokerEvent>,
    nodes: Nodes,
    caller: Caller,
    addressing: Addressing,
    next: u64,
}

/// The answers to a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Answered {
    pub(crate) arrived: usize,
    pub(crate) duplicated: usize,
    /// The time from the first publication to the last answer.
    pub(crate) wall: Duration,
}

impl Load {
    pub(crate) async fn connect(place: &Place) -> Self {
        let mut far = open(&place.nodes_url, &place.nodes_tls, "nodes").await;
        for (number, subject) in
            ["mcollective.broadcast.agent.rpcutil", "mcollective.node.>"].iter().enumerate()
        {
            subscribe(&far.commands, number as u64, subject).await;
        }
        barrier(&mut far).await;
        let near = open(&place.client_url, &place.tls, "client").await;
        let nodes = Nodes::start(far.commands, far.events);
        let caller = Caller::new(&place.tls);
        let (commands, events) = (near.commands, near.events);
        let addressing = place.addressing;
        let mut load = Self { commands, events, nodes, caller, addressing, next: 1 };
        load.until_reachable().await;
        load
    }

    /// Prepares the nodes' answers to the next request, and returns that request.
    pub(crate) async fn prepare(&mut self, nodes: usize, over: Duration) -> Request {
        let number = self.number();
        let request = message::request(number, "rpcutil", Some(&self.caller));
        let id = request.id.clone();
        let made = tokio::task::spawn_blocking(move || message::answers(&id, nodes));
        let data = Arc::new(made.await.expect("no panic"));
        self.nodes.will_answer(Answers { data, over });
        request
    }

    /// Sends the request to all nodes in one message.
    pub(crate) async fn ask_all(&mut self, request: &Request, nodes: usize) -> Answered {
        let subscription = self.listen(request).await;
        let began = Instant::now();
        self.publish("mcollective.broadcast.agent.rpcutil".to_owned(), request).await;
        let answered = collect(&mut self.events, nodes, began, LOST_AFTER).await;
        self.leave(subscription).await;
        answered
    }

    /// Sends the request to each node by name, as a client with a list of nodes does.
    pub(crate) async fn ask_each(&mut self, request: &Request, nodes: usize) -> Answered {
        let subscription = self.listen(request).await;
        let began = Instant::now();
        let commands = self.commands.clone();
        let request = request.clone();
        let addressing = self.addressing;
        let publishing = tokio::spawn(async move {
            for first in (0..nodes).step_by(Addressing::TARGETS_MAX) {
                let targets = (first..nodes).take(Addressing::TARGETS_MAX).map(node_subject);
                publish(&commands, addressing.messages(&request, targets.collect())).await;
            }
        });
        let answered = collect(&mut self.events, nodes, began, LOST_AFTER).await;
        publishing.await.expect("no panic");
        self.leave(subscription).await;
        answered
    }

    /// Sends a request to one node, with a new reply subject, and returns the time until its
    /// answer, or `None` if there is no answer within the limit.
    pub(crate) async fn round_trip(&mut self, within: Duration) -> Option<Duration> {
        let request = self.prepare(1, Duration::ZERO).await;
        let began = Instant::now();
        let subscription = self.listen(&request).await;
        self.publish(node_subject(0), &request).await;
        let answer = timeout(within, next_answer(&mut self.events)).await.ok();
        let took = began.elapsed();
        self.leave(subscription).await;
        answer.map(|_| took)
    }

    /// Waits until the nodes answer reliably, because interest and adverts take a while to spread.
    async fn until_reachable(&mut self) {
        let deadline = Instant::now() + PATIENCE * 2;
        let mut good = 0;
        while good < 3 {
            assert!(Instant::now() < deadline, "no route to the nodes");
            let answered = self.round_trip(Duration::from_secs(1)).await.is_some();
            good = if answered { good + 1 } else { 0 };
        }
    }

    async fn listen(&mut self, request: &Request) -> SubscriptionId {
        let number = self.number();
        subscribe(&self.commands, number, &request.reply_to).await;
        SubscriptionId(number)
    }

    async fn leave(&mut self, id: SubscriptionId) {
        let order = BrokerCommand::Unsubscribe { id };
        self.commands.send(order).await.expect("the connection is open");
        let left = |event: &BrokerEvent| matches!(event, BrokerEvent::Unsubscribed { id: one } if *one == id);
        until(&mut self.events, left).await;
    }

    async fn publish(&self, subject: String, request: &Request) {
        publish(&self.commands, self.addressing.messages(request, vec![subject])).await;
    }

    fn number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }
}

async fn open(url: &str, files: &TlsFiles, name: &str) -> Broker {
    let credentials =
        Credentials::from_files(&files.certificate, &files.key, &files.ca).expect("certificates");
    let tls = tls::broker_client_config(credentials.trust(), Some(&credentials));
    let mut config = BrokerConfig::new(vec![url.parse().expect("a URL")], name);
    config.tls = Some(TlsOptions::fixed(Arc::new(tls)));
    config.queue_len_max = 64 * 1024;
    config.memory_bytes_max = 1 << 30;
    let mut broker = connect(config, CancellationToken::new()).expect("a valid configuration");
    until(&mut broker.events, |event| matches!(event, BrokerEvent::Connected(_))).await;
    broker
}

async fn subscribe(commands: &mpsc::Sender<BrokerCommand>, number: u64, subject: &str) {
    let (id, subject) = (SubscriptionId(number), subject.to_owned());
    let order = BrokerCommand::Subscribe { id, subject, group: None };
    commands.send(order).await.expect("the connection is open");
}

async fn publish(commands: &mpsc::Sender<BrokerCommand>, messages: Vec<(String, bytes::Bytes)>) {
    for (subject, payload) in messages {
        let publication = Publication { subject, headers: Default::default(), payload };
        commands.send(BrokerCommand::Publish(publication)).await.expect("the connection is open");
    }
}

fn node_subject(node: usize) -> String {
    format!("mcollective.node.{}", message::identity(node))
}

async fn barrier(broker: &mut Broker) {
    let id = BarrierId(1);
    broker.commands.send(BrokerCommand::Barrier { id }).await.expect("the connection is open");
    until(&mut broker.events, |event| matches!(event, BrokerEvent::BarrierPassed { .. })).await;
}

async fn until(events: &mut mpsc::Receiver<BrokerEvent>, wanted: impl Fn(&BrokerEvent) -> bool) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let event = timeout_at(deadline, events.recv()).await.expect("an answer in time");
        if wanted(&event.expect("the connection is open")) {
            return;
        }
    }
}

/// Returns the number of the node that sent the next answer.
async fn next_answer(events: &mut mpsc::Receiver<BrokerEvent>) -> usize {
    loop {
        let event = events.recv().await.expect("the connection is open");
        assert!(!matches!(event, BrokerEvent::Lagged { .. }), "the client reads too slowly");
        if let BrokerEvent::Message(delivery) = event {
            return message::number(&delivery.payload).expect("an answer of a node");
        }
    }
}

async fn collect(
    events: &mut mpsc::Receiver<BrokerEvent>,
    nodes: usize,
    began: Instant,
    patience: Duration,
) -> Answered {
    let mut seen = vec![false; nodes];
    let mut answered = Answered::default();
    loop {
        let patience = if answered.arrived == nodes { AFTERMATH } else { patience };
        let Ok(node) = timeout(patience, next_answer(events)).await else { return answered };
        if std::mem::replace(&mut seen[node], true) {
            answered.duplicated += 1;
        } else {
            answered.arrived += 1;
            answered.wall = began.elapsed();
        }
    }
}
