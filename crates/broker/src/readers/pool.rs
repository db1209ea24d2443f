//! The task that opens and closes readers, and holds back commands until all have confirmed them.

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use antiphon_errors::with_sources;
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::Instant,
};

use super::{
    Presence,
    reader::{Reader, Report},
};
use crate::{
    budget::MemoryBudget,
    config::BrokerConfig,
    connection::{DialError, Dialled, Toward, at, dial},
    port::{BarrierId, BrokerCommand, BrokerEvent, SubscriptionId},
    servers::Server,
    stats::Stats,
};

/// The number of readers. A server with default settings may then hold 576 MB for the caller.
const READERS: usize = 8;
/// The pause before a reader is replaced that was lost, or whose log-in took too long.
const REPLACE_AFTER: Duration = Duration::from_secs(1);
/// The pause after a refusal. Each attempt costs lines in the server's log.
const RETRY_AFTER: Duration = Duration::from_secs(300);

/// The server of the main connection.
#[derive(Clone, Debug)]
pub(crate) struct Place {
    pub(crate) server: Server,
    pub(crate) address: SocketAddr,
}

/// The parts of an adapter that its readers use. The senders are weak, so that the channels still close
/// when the adapter or its caller ends.
#[derive(Debug)]
pub(crate) struct Adapter {
    pub(crate) config: BrokerConfig,
    pub(crate) budget: MemoryBudget,
    pub(crate) stats: Arc<Stats>,
    pub(crate) commands: mpsc::WeakSender<BrokerCommand>,
    pub(crate) events: mpsc::WeakSender<BrokerEvent>,
    /// `None` while the main connection is down.
    pub(crate) place: watch::Receiver<Option<Place>>,
}

/// A call of [`super::Readers`].
#[derive(Debug)]
pub(super) enum Order {
    Open(Option<Presence>),
    Close,
    Share(SubscriptionId, BrokerCommand),
    Unsubscribe(SubscriptionId),
    Barrier(BarrierId),
}

/// The readers of one adapter.
pub(super) struct Pool {
    adapter: Adapter,
    is_open: bool,
    presence: Option<Presence>,
    shared: BTreeMap<SubscriptionId, BrokerCommand>,
    /// The readers by number: up to [`READERS`], and those that are leaving.
    readers: BTreeMap<u64, Reader>,
    last_number: u64,
    dials: JoinSet<Result<Dialled, DialError>>,
    paused_until: Option<Instant>,
    /// The commands for the main connection, each with the barrier that the readers must pass first.
    held: VecDeque<(BarrierId, BrokerCommand)>,
    last_barrier: u64,
}

impl Pool {
    pub(super) fn new(
        mut adapter: Adapter,
        shared: BTreeMap<SubscriptionId, BrokerCommand>,
    ) -> Self {
        // A server's limits matter only for publishing.
        adapter.config.limits_interval = None;
        Self {
            adapter,
            is_open: false,
            presence: None,
            shared,
            readers: BTreeMap::new(),
            last_number: 0,
            dials: JoinSet::new(),
            paused_until: None,
            held: VecDeque::new(),
            last_barrier: 0,
        }
    }

    /// Runs until the handle is dropped, or the adapter ends. The readers then end at once.
    pub(super) async fn run(mut self, mut orders: mpsc::Receiver<Order>) {
        let (reporter, mut reports) = mpsc::channel(READERS);
        loop {
            tokio::select! {
                order = orders.recv() => match order {
                    Some(order) => self.on_order(order),
                    None => return,
                },
                moved = self.adapter.place.changed() => match moved {
                    Ok(()) => self.paused_until = None,
                    Err(_) => return,
                },
                Some(Ok(dialled)) = self.dials.join_next() => self.on_dialled(dialled, &reporter),
                Some((number, report)) = reports.recv() => self.on_report(number, report).await,
                () = at(self.paused_until) => self.paused_until = None,
            }
            self.release_confirmed().await;
            self.dial_missing();
        }
    }

    fn on_order(&mut self, order: Order) {
        match order {
            Order::Open(presence) => {
                // The server may have refused nothing but these subjects.
                if self.presence.is_some() && presence.is_none() {
                    self.leave_all();
                    self.paused_until = None;
                }
                self.is_open = true;
                self.presence = presence;
            }
            Order::Close => {
                self.is_open = false;
                self.leave_all();
            }
            Order::Share(id, command) => {
                self.staying().for_each(|reader| reader.send(command.clone()));
                self.shared.insert(id, command);
            }
            Order::Unsubscribe(id) => {
                self.shared.remove(&id);
                self.staying().for_each(|reader| reader.send(BrokerCommand::Unsubscribe { id }));
                self.hold(BrokerCommand::Unsubscribe { id });
            }
            Order::Barrier(id) => self.hold(BrokerCommand::ReadBarrier { id }),
        }
    }

    fn on_dialled(
        &mut self,
        dialled: Result<Dialled, DialError>,
        reporter: &mpsc::Sender<(u64, Report)>,
    ) {
        let dialled = match dialled {
            Ok(dialled) => dialled,
            // The server is busy, so the other readers are needed all the more.
            Err(DialError::Timeout | DialError::NoGreeting) => return self.pause(REPLACE_AFTER),
            Err(error) => return self.on_refused(&with_sources(&error)),
        };
        self.last_number += 1;
        let number = self.last_number;
        let Some(reader) = Reader::start(number, dialled, &self.adapter, reporter.clone()) else {
            self.is_open = false;
            return;
        };
        if let Some(presence) = &self.presence {
            reader.show_presence(presence, number);
        }
        self.shared.values().for_each(|command| reader.send(command.clone()));
        self.readers.insert(number, reader);
    }

    async fn on_report(&mut self, number: u64, report: Report) {
        let Some(reader) = self.readers.get_mut(&number) else { return };
        match report {
            Report::Passed => {
                reader.on_passed();
                if reader.has_left() {
                    self.readers.remove(&number);
                }
            }
            Report::Refused(reason) if !reader.is_leaving() => self.on_refused(&reason),
            Report::Refused(_) => {}
            Report::Lost { reason, lagged } => {
                self.readers.remove(&number);
                self.pause(REPLACE_AFTER);
                // The caller learns of the loss before a barrier passes without this reader.
                if let Some(events) = self.adapter.events.upgrade() {
                    events.send(BrokerEvent::ReaderLost { number, reason, lagged }).await.ok();
                }
            }
        }
    }

    fn on_refused(&mut self, reason: &str) {
        tracing::info!(reason, "cannot use further broker connections, reading answers over one");
        self.leave_all();
        self.pause(RETRY_AFTER);
    }

    fn pause(&mut self, pause: Duration) {
        self.paused_until = self.paused_until.max(Some(Instant::now() + pause));
    }

    fn leave_all(&mut self) {
        self.dials = JoinSet::new();
        let barrier = self.next_barrier();
        for reader in self.readers.values_mut().filter(|reader| !reader.is_leaving()) {
            reader.leave(self.shared.keys().copied(), barrier);
        }
    }

    fn hold(&mut self, command: BrokerCommand) {
        let barrier = self.next_barrier();
        self.readers.values_mut().for_each(|reader| reader.ask(barrier));
        self.held.push_back((barrier, command));
    }

    async fn release_confirmed(&mut self) {
        while let Some((barrier, _)) = self.held.front()
            && !self.readers.values().any(|reader| reader.awaits(*barrier))
            && let Some((_, command)) = self.held.pop_front()
            && let Some(commands) = self.adapter.commands.upgrade()
        {
            commands.send(command).await.ok();
        }
    }

    fn dial_missing(&mut self) {
        if !self.is_open || self.paused_until.is_some() {
            return;
        }
        let Some(place) = self.adapter.place.borrow().clone() else { return };
        for _ in self.staying().count() + self.dials.len()..READERS {
            let Place { server, address } = place.clone();
            let config = self.adapter.config.clone();
            self.dials.spawn(async move { dial(server, Toward::Same(address), &config).await });
        }
    }

    fn staying(&self) -> impl Iterator<Item = &Reader> {
        self.readers.values().filter(|reader| !reader.is_leaving())
    }

    fn next_barrier(&mut self) -> BarrierId {
        self.last_barrier += 1;
        BarrierId(self.last_barrier)
    }
}
