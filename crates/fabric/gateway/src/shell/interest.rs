//! Reads the brokers' subscription lists for the core, in a task beside the shell's loop.

mod attendance;
mod events;
mod found;
mod lister;
mod room;
mod services;
mod splits;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use antiphon_admin::{DelayedSearches, ServiceQuestions};
use antiphon_broker::{Monitors, ServerInfo};
use antiphon_core::{Config, Event, InterestAnswer, QuestionId};
use antiphon_wire::reach::Scope;
use tokio::{
    sync::{Notify, mpsc, watch},
    task::JoinSet,
    time::Instant,
};

use self::{
    attendance::{Failures, check_attendance},
    events::Confirmations,
    lister::Lister,
    room::follow_room,
    services::{QuestionLog, follow_starts},
    splits::follow_splits,
};
use crate::nodes::Nodes;

pub(crate) use found::WantedSubscriptions;
pub(super) use room::BrokerRoom;

/// Limit for queued reads. The core requests one at a time.
const READS_MAX: usize = 2;
/// Limit for queued questions. The core has at most 256 open; further ones stay unanswered.
const QUESTIONS_MAX: usize = 256;
/// Number of questions that are sent to the servers at the same time.
const ASKING_MAX: usize = 16;

/// The shell's handle, which requests reads and asks questions without waiting.
#[derive(Debug)]
pub(crate) struct InterestOut {
    monitors: Arc<Monitors>,
    lister: Arc<Lister>,
    /// The subscriptions that the list of nodes follows; `None` without a broker connection.
    watched: watch::Sender<Option<WantedSubscriptions>>,
    reads: mpsc::Sender<WantedSubscriptions>,
    questions: mpsc::Sender<(QuestionId, String)>,
    checks: mpsc::Sender<(QuestionId, Scope)>,
    failed_checks: watch::Receiver<Failures>,
    streams: watch::Receiver<Option<BTreeSet<String>>>,
    log: Arc<QuestionLog>,
    /// When a host last announced its start.
    started: watch::Sender<Option<Instant>>,
    published: Arc<Notify>,
    room: Arc<BrokerRoom>,
}

/// The task that reads the lists and answers the questions.
pub(crate) struct Reader {
    monitors: Arc<Monitors>,
    lister: Arc<Lister>,
    watched: watch::Receiver<Option<WantedSubscriptions>>,
    reads: mpsc::Receiver<WantedSubscriptions>,
    questions: mpsc::Receiver<(QuestionId, String)>,
    checks: mpsc::Receiver<(QuestionId, Scope)>,
    failed_checks: watch::Sender<Failures>,
    nodes: Arc<Nodes>,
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
    // The core orders one check at a time.
    let (checks, check_orders) = mpsc::channel(1);
    let (failures, failed_checks) = watch::channel(Failures::default());
    let (facts, events) = mpsc::channel(QUESTIONS_MAX);
    let monitors = Arc::new(monitors);
    let (found_streams, streams) = watch::channel(None);
    let log = Arc::<QuestionLog>::default();
    let (started, starts) = watch::channel(None);
    let published = Arc::<Notify>::default();
    let room = Arc::<BrokerRoom>::default();
    let lister = Arc::new(Lister::new(Arc::clone(&monitors), Arc::clone(&nodes)));
    let watched = watch::Sender::new(None);
    let reader = Reader {
        room: Arc::clone(&room),
        published: Arc::clone(&published),
        log: Arc::clone(&log),
        starts: Confirmations::new(starts),
        monitors: Arc::clone(&monitors),
        lister: Arc::clone(&lister),
        watched: watched.subscribe(),
        reads: read_orders,
        questions: question_orders,
        checks: check_orders,
        failed_checks: failures,
        nodes,
        streams: found_streams,
        facts,
    };
    let out = InterestOut {
        monitors,
        lister,
        watched,
        reads,
        questions,
        checks,
        failed_checks,
        streams,
        log,
        started,
        published,
        room,
    };
    (out, reader, events)
}

impl InterestOut {
    /// Sets our connection to the broker, whose account is the one that counts.
    pub(crate) fn set_connection(&self, server: &ServerInfo) {
        self.monitors.set_connection(server);
    }

    /// Begins to follow the servers for the list of nodes.
    pub(crate) fn on_connected(&self, config: &Config) {
        let collectives = config.export.clone();
        let poll = config.hints.poll;
        self.watched.send_replace(Some(WantedSubscriptions {
            collectives,
            names: BTreeSet::new(),
            poll,
        }));
    }

    /// Stops following the servers, because only our connection shows which account counts.
    pub(crate) fn on_disconnected(&self) {
        self.watched.send_replace(None);
    }

    pub(crate) fn reconfigure(&self, config: &Config) {
        if self.watched.borrow().is_some() {
            self.on_connected(config);
        }
    }

    /// Returns the number of servers that no gateway reads, if this one leaves some to its siblings.
    pub(crate) fn unread_servers(&self) -> Option<u64> {
        self.lister.unread_servers()
    }

    /// Returns the reason why the latest searches could not end early, if it has lasted.
    pub(crate) fn delayed_searches(&self) -> Option<DelayedSearches> {
        self.failed_checks.borrow().lasting(Instant::now())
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

    /// Begins a check. Returns false if an earlier one is still waiting.
    pub(crate) fn check_attendance(&self, check: QuestionId, scope: Scope) -> bool {
        self.checks.try_send((check, scope)).is_ok()
    }
}

impl Reader {
    /// Runs until the shell has ended.
    pub(crate) async fn run(self) {
        let Self {
            monitors,
            lister,
            watched,
            reads,
            mut questions,
            checks,
            failed_checks,
            nodes,
            facts,
            streams,
            log,
            starts,
            published,
            room,
        } = self;
        let (on_duty, duty) = watch::channel(Duration::ZERO);
        let reading = lister.run(reads, watched, on_duty, &facts);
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
            () = lister.follow_list(&facts) => {}
            () = check_attendance(&monitors, &nodes, checks, &failed_checks, &facts) => {}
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
