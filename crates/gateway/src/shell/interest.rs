//! Reads the brokers' subscription lists for the core, in a task beside the shell's loop.

mod events;
mod room;
mod services;
mod splits;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
    sync::Arc,
    time::Duration,
};

use antiphon_admin::ServiceQuestions;
use antiphon_broker::{Monitors, ServerInfo, Subscriber};
use antiphon_core::{
    CollectiveInterest, Event, IdentityHash, InterestAnswer, InterestRead, QuestionId,
};
use antiphon_wire::{Agent, Collective, Identity, Subject};
use tokio::{
    sync::{Notify, mpsc, watch},
    task::JoinSet,
    time::Instant,
};

use self::{
    events::Confirmations,
    room::follow_room,
    services::{QuestionLog, follow_starts},
    splits::follow_splits,
};
use crate::nodes::{FoundNode, Nodes};

pub(super) use room::BrokerRoom;

/// Limit for queued reads. The core requests one at a time.
const READS_MAX: usize = 2;
/// Limit for queued questions. The core has at most 256 open; further ones stay unanswered.
const QUESTIONS_MAX: usize = 256;
/// Number of questions that are sent to the servers at the same time.
const ASKING_MAX: usize = 16;
/// Longest time for which a node may be away without a shutdown event before it has left. Nodes
/// reconnect within this time when their server restarts.
const RETURN_TIME_MAX: Duration = Duration::from_secs(60);

/// The shell's handle, which requests reads and asks questions without waiting.
#[derive(Debug)]
pub(crate) struct InterestOut {
    monitors: Arc<Monitors>,
    reads: mpsc::Sender<WantedSubscriptions>,
    questions: mpsc::Sender<(QuestionId, String)>,
    streams: watch::Receiver<Option<BTreeSet<String>>>,
    log: Arc<QuestionLog>,
    /// When a host last announced its start.
    started: watch::Sender<Option<Instant>>,
    published: Arc<Notify>,
    room: Arc<BrokerRoom>,
}

/// The subscriptions that a read has to find.
#[derive(Debug)]
pub(crate) struct WantedSubscriptions {
    /// Collectives whose nodes, agents and services are wanted.
    pub(crate) collectives: BTreeSet<Collective>,
    /// Nodes whose names are wanted.
    pub(crate) names: BTreeSet<IdentityHash>,
    /// The usual interval between reads.
    pub(crate) poll: Duration,
}

/// The task that reads the lists and answers the questions.
pub(crate) struct Reader {
    monitors: Arc<Monitors>,
    nodes: Arc<Nodes>,
    reads: mpsc::Receiver<WantedSubscriptions>,
    questions: mpsc::Receiver<(QuestionId, String)>,
    facts: mpsc::Sender<Event>,
    streams: watch::Sender<Option<BTreeSet<String>>>,
    log: Arc<QuestionLog>,
    starts: Confirmations,
    published: Arc<Notify>,
    room: Arc<BrokerRoom>,
}

/// Creates the shell's handle, the task, and the channel of the results.
pub(crate) fn interest(
    monitors: Monitors,
    nodes: Arc<Nodes>,
) -> (InterestOut, Reader, mpsc::Receiver<Event>) {
    let (reads, read_orders) = mpsc::channel(READS_MAX);
    let (questions, question_orders) = mpsc::channel(QUESTIONS_MAX);
    let (facts, events) = mpsc::channel(QUESTIONS_MAX);
    let monitors = Arc::new(monitors);
    let (found_streams, streams) = watch::channel(None);
    let log = Arc::<QuestionLog>::default();
    let (started, starts) = watch::channel(None);
    let published = Arc::<Notify>::default();
    let room = Arc::<BrokerRoom>::default();
    let reader = Reader {
        room: Arc::clone(&room),
        published: Arc::clone(&published),
        log: Arc::clone(&log),
        starts: Confirmations::new(starts),
        monitors: Arc::clone(&monitors),
        nodes,
        reads: read_orders,
        questions: question_orders,
        streams: found_streams,
        facts,
    };
    let out = InterestOut { monitors, reads, questions, streams, log, started, published, room };
    (out, reader, events)
}

impl InterestOut {
    /// Sets our connection to the broker, whose account is the one that counts.
    pub(crate) fn set_connection(&self, server: &ServerInfo) {
        self.monitors.set_connection(server);
    }

    pub(crate) fn monitors(&self) -> Arc<Monitors> {
        Arc::clone(&self.monitors)
    }

    /// Returns the streams of the region's buckets and governors, as of the last read.
    pub(crate) fn streams(&self) -> Option<BTreeSet<String>> {
        self.streams.borrow().clone()
    }

    pub(crate) fn service_questions(&self) -> ServiceQuestions {
        self.log.report()
    }

    /// Notes the startup event of a host, which may offer services.
    pub(crate) fn on_start(&self) {
        self.started.send_replace(Some(Instant::now()));
    }

    /// Notes that the gateway has published messages, which need the routes between the servers.
    pub(crate) fn on_published(&self) {
        self.published.notify_one();
    }

    pub(super) fn broker_room(&self) -> &BrokerRoom {
        &self.room
    }

    pub(crate) fn read(&self, wanted: WantedSubscriptions) {
        if self.reads.try_send(wanted).is_err() {
            tracing::debug!(
                "skipped reading the subscription lists: earlier reads are still in progress"
            );
        }
    }

    pub(crate) fn ask(&self, question: QuestionId, subject: String) {
        if self.questions.try_send((question, subject)).is_err() {
            tracing::warn!("dropped a question about subscriptions: too many are open");
        }
    }
}

impl Reader {
    /// Runs until the shell has ended.
    pub(crate) async fn run(self) {
        let Self {
            monitors,
            nodes,
            mut reads,
            mut questions,
            facts,
            streams,
            log,
            starts,
            published,
            room,
        } = self;
        let (on_duty, duty) = watch::channel(Duration::ZERO);
        let reading = async {
            let mut confirmations = Confirmations::new(nodes.announcements());
            let Some(mut wanted) = reads.recv().await else { return };
            let mut is_for_core = true;
            loop {
                let begun = Instant::now();
                let reading = read(&monitors, &nodes, &wanted).await;
                // If no monitor answers, the nodes may have returned long ago.
                let counts =
                    if reading.servers > 0 { nodes.disconnected() } else { BTreeMap::new() };
                if is_for_core {
                    confirmations.on_duty(wanted.poll);
                    on_duty.send_replace(wanted.poll);
                    if facts.send(Event::InterestRead(reading)).await.is_err() {
                        return;
                    }
                }
                if facts.send(Event::DisconnectedCounted(counts)).await.is_err() {
                    return;
                }
                if nodes.has_unexplained() {
                    explain_missing(&monitors, &nodes, &wanted).await;
                }
                nodes.request_save();
                confirmations.on_read(begun);
                is_for_core = tokio::select! {
                    biased;
                    next = reads.recv() => {
                        let Some(next) = next else { return };
                        wanted = next;
                        true
                    }
                    () = confirmations.due() => false,
                };
            }
        };
        let asking = async {
            let mut asked = JoinSet::new();
            while let Some((question, subject)) = questions.recv().await {
                while asked.len() >= ASKING_MAX {
                    asked.join_next().await;
                }
                while asked.try_join_next().is_some() {}
                let (monitors, facts) = (Arc::clone(&monitors), facts.clone());
                let log = Arc::clone(&log);
                asked.spawn(async move {
                    let interest = log.ask(&monitors, &subject).await;
                    let answer = InterestAnswer { question, interest };
                    if facts.send(Event::InterestAnswered(answer)).await.is_err() {
                        tracing::debug!(
                            "dropped an answer about subscriptions: the gateway is stopping"
                        );
                    }
                });
            }
        };
        tokio::select! {
            ((), ()) = futures_util::future::join(reading, asking) => {}
            () = follow_streams(&monitors, &streams) => {}
            () = follow_splits(&monitors, &published, &facts) => {}
            () = follow_room(&monitors, &room) => {}
            () = follow_starts(&monitors, starts, duty, &facts) => {}
        }
    }
}

/// Reads the streams of buckets and governors again and again. Too many count as unknown.
async fn follow_streams(monitors: &Monitors, streams: &watch::Sender<Option<BTreeSet<String>>>) {
    const STREAMS_MAX: usize = 1024;
    loop {
        let mut found = monitors.streams().await;
        if let Some(found) = &mut found {
            found.retain(|name| name.starts_with("KV_") || name.starts_with("GOVERNOR_"));
        }
        let pause = Duration::from_secs(if found.is_some() { 20 } else { 2 });
        streams.send_replace(found.filter(|found| found.len() <= STREAMS_MAX));
        tokio::time::sleep(pause).await;
    }
}

async fn read(monitors: &Monitors, nodes: &Nodes, wanted: &WantedSubscriptions) -> InterestRead {
    let mut subscriptions = FoundSubscriptions::default();
    nodes.begin();
    let coverage = monitors
        .read(|subscriber| {
            let found = subscriptions.note_all(subscriber, wanted);
            nodes.found(found_nodes(&found, subscriber));
        })
        .await;
    nodes.end(coverage.problem.as_deref(), wanted.poll.min(RETURN_TIME_MAX));
    let names = std::mem::take(&mut subscriptions.names).into_iter().collect();
    // Sorting a million identities takes a tenth of a second, so it must not block a runtime
    // thread.
    let sorted = tokio::task::spawn_blocking(move || subscriptions.into_collectives()).await;
    let (collectives, lost) = match sorted {
        Ok(collectives) => (collectives, None),
        Err(error) => (Vec::new(), Some(error.to_string())),
    };
    let problem = lost.or(coverage.problem);
    if let Some(problem) = &problem {
        tracing::debug!(
            problem,
            servers = coverage.servers,
            "the subscription lists were not read completely"
        );
    }
    InterestRead {
        complete: problem.is_none() && coverage.servers > 0,
        servers: coverage.servers,
        collectives,
        problem: problem.unwrap_or_default(),
        names,
    }
}

/// Finds out how the connections of missing nodes ended.
async fn explain_missing(monitors: &Monitors, nodes: &Nodes, wanted: &WantedSubscriptions) {
    let problem = monitors.read_closed(|closed| {
        let subscriber = &closed.subscriber;
        let found = FoundSubscriptions::default().note_all(subscriber, wanted);
        match nodes.closed(found_nodes(&found, subscriber), closed.until, closed.unresponsive) {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        }
    });
    if let Some(problem) = problem.await {
        tracing::debug!(problem, "cannot find out how the connections of some nodes ended");
    }
}

/// Returns the nodes of a connection for the list of nodes. Those behind a leaf connection may belong
/// to another region, so they are left out.
fn found_nodes<'a>(
    found: &'a BTreeMap<Identity, BTreeSet<Collective>>,
    subscriber: &Subscriber<'a>,
) -> impl Iterator<Item = FoundNode<'a>> {
    let Subscriber { server, connection, since, .. } = *subscriber;
    found.iter().filter_map(move |(identity, collectives)| {
        let (name, connection) = (identity.as_str(), connection?);
        Some(FoundNode { name, server, connection, since, collectives })
    })
}

/// The subscriptions that a read has found.
#[derive(Debug, Default)]
struct FoundSubscriptions {
    collectives: BTreeMap<Collective, FoundCollective>,
    /// Names of the wanted nodes that were found.
    names: BTreeSet<String>,
}

#[derive(Debug, Default)]
struct FoundCollective {
    identities: Vec<IdentityHash>,
    agents: BTreeSet<Agent>,
    services: BTreeSet<Agent>,
}

impl FoundSubscriptions {
    /// Notes the subscriptions of a connection. Returns its nodes, with their collectives.
    fn note_all(
        &mut self,
        subscriber: &Subscriber<'_>,
        wanted: &WantedSubscriptions,
    ) -> BTreeMap<Identity, BTreeSet<Collective>> {
        let mut nodes: BTreeMap<Identity, BTreeSet<Collective>> = BTreeMap::new();
        for subject in subscriber.subjects {
            if let Some((identity, collective)) = self.note(subject, wanted) {
                nodes.entry(identity).or_default().insert(collective);
            }
        }
        nodes
    }

    /// Notes a subscription. If it belongs to a node, returns the node and its collective.
    fn note(
        &mut self,
        subject: &str,
        wanted: &WantedSubscriptions,
    ) -> Option<(Identity, Collective)> {
        // Skips most subscriptions before they are parsed.
        let collective = subject.split('.').next().unwrap_or_default();
        if !wanted.collectives.contains(collective) {
            return None;
        }
        match Subject::parse(subject).ok()? {
            Subject::Node { collective, identity } => {
                let hash = IdentityHash::of(identity.as_str());
                self.collectives.entry(collective.clone()).or_default().identities.push(hash);
                if wanted.names.contains(&hash) {
                    self.names.insert(identity.to_string());
                }
                return Some((identity, collective));
            }
            Subject::Broadcast { collective, agent } => {
                self.collectives.entry(collective).or_default().agents.insert(agent);
            }
            Subject::Service { collective, agent } => {
                self.collectives.entry(collective).or_default().services.insert(agent);
            }
            Subject::Reply(_)
            | Subject::FederationRequest { .. }
            | Subject::FederationReply { .. }
            | Subject::Lifecycle { .. }
            | Subject::Other(_) => {}
        }
        None
    }

    fn into_collectives(self) -> Vec<CollectiveInterest> {
        let ordered = |(collective, found): (Collective, FoundCollective)| {
            let FoundCollective { mut identities, agents, services } = found;
            identities.sort_unstable();
            identities.dedup();
            CollectiveInterest {
                collective,
                identities,
                agents: agents.into_iter().collect(),
                services: services.into_iter().collect(),
            }
        };
        self.collectives.into_iter().map(ordered).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_agents_and_services_are_distinguished() {
        let wanted = WantedSubscriptions {
            collectives: ["mcollective".parse().unwrap()].into(),
            names: ["n1.example.net", "n3.example.net"].map(IdentityHash::of).into(),
            poll: Duration::ZERO,
        };
        let mut subscriptions = FoundSubscriptions::default();
        let subjects = [
            "mcollective.node.n1.example.net",
            "mcollective.node.n1.example.net",
            "mcollective.node.>",
            "mcollective.broadcast.agent.rpcutil",
            "mcollective.broadcast.agent.*",
            "mcollective.broadcast.service.registry",
            "mcollective.reply.x",
            "other.node.n2.example.net",
            "$SYS.REQ.USER.INFO",
        ];
        let subjects = subjects.map(str::to_owned);
        let since = Duration::ZERO;
        let subscriber =
            Subscriber { server: "nats1", connection: Some(1), since, subjects: &subjects };
        let nodes = subscriptions.note_all(&subscriber, &wanted);
        assert_eq!(found_nodes(&nodes, &subscriber).count(), 1);
        let behind_leaf = Subscriber { connection: None, ..subscriber };
        assert_eq!(found_nodes(&nodes, &behind_leaf).count(), 0);
        let [(node, collectives)] = &nodes.into_iter().collect::<Vec<_>>()[..] else { panic!() };
        assert_eq!((node.as_str(), collectives), ("n1.example.net", &wanted.collectives));
        assert_eq!(subscriptions.names, ["n1.example.net".to_owned()].into());
        let found = subscriptions.into_collectives();
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].identities, [IdentityHash::of("n1.example.net")]);
        assert_eq!(found[0].agents, ["rpcutil".parse().unwrap()]);
        assert_eq!(found[0].services, ["registry".parse().unwrap()]);
    }
}
