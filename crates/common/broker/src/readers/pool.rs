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
    Hold, Presence,
    reader::{Reader, Report},
    relief::{Cover, Relief},
};
use crate::{
    budget::MemoryBudget,
    config::BrokerConfig,
    connection::{DialError, Dialled, Toward, at, dial},
    port::{BarrierId, BrokerCommand, BrokerEvent, SubscriptionId},
    servers::Server,
    stats::Stats,
};

/// The number of readers. A server with default settings holds 64 MB for each.
const READERS: usize = 8;
/// The pause before a reader is replaced that was lost without a burst, and the first one after a failed
/// log-in.
const REPLACE_AFTER: Duration = Duration::from_secs(1);
/// The longest pause after failed log-ins.
const BACKOFF_MAX: Duration = Duration::from_secs(60);
/// The pause after the readers have given way. Each attempt costs lines in the server's log.
const RETRY_AFTER: Duration = Duration::from_secs(300);
/// The number of probes in each [`BrokerConfig::limits_interval`].
const PROBES_PER_INTERVAL: u32 = 4;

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
    pub(crate) hold: Hold,
    /// See [`super::Readers::relieve_main`].
    pub(crate) relieves_main: bool,
}

/// A call of [`super::Readers`].
#[derive(Debug)]
pub(super) enum Order {
    Open(Option<Presence>),
    Close,
    Share(SubscriptionId, BrokerCommand),
    Unsubscribe(SubscriptionId),
    Barrier(BarrierId),
    /// Ends the [`Hold`] when all readers have subscribed.
    EndHold,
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
    /// The pause after the next failed log-in.
    backoff: Duration,
    /// The log-in that tests whether the server has room for another client. Neither its greeting nor its
    /// monitor shows the limit of a configured account.
    probe: JoinSet<Result<Dialled, DialError>>,
    probe_at: Option<Instant>,
    /// `None` for a caller that does not follow the server's limits, because it ends soon.
    probe_interval: Option<Duration>,
    /// The commands for the main connection, each with the barrier that the readers must pass first.
    deferred: VecDeque<(BarrierId, BrokerCommand)>,
    last_barrier: u64,
    /// The barrier that ends the [`Hold`]. Readers that are still logging in must pass it too.
    hold_barrier: Option<BarrierId>,
    relief: Relief,
    /// The latest loss of a reader, while the groups may have no member. It is reported after the gap,
    /// because the caller marks only the requests that precede the report.
    unreported: Option<BrokerEvent>,
    /// [`Stats::connects`] when the main connection last changed.
    connects: u64,
}

impl Pool {
    pub(super) fn new(
        mut adapter: Adapter,
        shared: BTreeMap<SubscriptionId, BrokerCommand>,
    ) -> Self {
        // Single readers need not follow the server's limits, because they never publish.
        let limits_interval = adapter.config.limits_interval.take();
        Self {
            connects: adapter.stats.connects(),
            adapter,
            is_open: false,
            presence: None,
            shared,
            readers: BTreeMap::new(),
            last_number: 0,
            dials: JoinSet::new(),
            paused_until: None,
            backoff: REPLACE_AFTER,
            probe: JoinSet::new(),
            probe_at: None,
            probe_interval: limits_interval.map(|interval| interval / PROBES_PER_INTERVAL),
            deferred: VecDeque::new(),
            last_barrier: 0,
            hold_barrier: None,
            relief: Relief::default(),
            unreported: None,
        }
    }

    /// Runs until the handle is dropped, or the adapter ends. The readers then end at once.
    pub(super) async fn run(mut self, mut orders: mpsc::Receiver<Order>) {
        let (reporter, mut reports) = mpsc::channel(READERS);
        loop {
            tokio::select! {
                order = orders.recv() => match order {
                    Some(order) => self.on_order(order),
                    None => return self.follow_cover(Cover::Absent).await,
                },
                moved = self.adapter.place.changed() => match moved {
                    Ok(()) => self.on_main_moved(),
                    Err(_) => return,
                },
                Some(Ok(dialled)) = self.dials.join_next() => self.on_dialled(dialled, &reporter),
                Some((number, report)) = reports.recv() => self.on_report(number, report).await,
                () = self.relief.advance() => {}
                () = at(self.paused_until) => self.paused_until = None,
                () = at(self.probe_at), if self.probe.is_empty() => self.start_probe(),
                Some(Ok(probed)) = self.probe.join_next() => match probed {
                    Ok(_) => self.adapter.stats.set_connection_limit(None),
                    Err(error) => self.on_failed(with_sources(&error)),
                },
            }
            self.adapter.stats.set_readers(self.staying().count());
            self.dial_missing();
            let cover = self.cover();
            self.follow_cover(cover).await;
            self.unsubscribe_dismissed();
            if cover != Cover::Coming {
                // The caller learns of a loss before a barrier passes without that reader.
                self.report_loss().await;
                self.release_confirmed().await;
            }
            self.end_hold_if_subscribed();
        }
    }

    fn on_order(&mut self, order: Order) {
        match order {
            Order::Open(presence) => {
                // The server may have refused nothing but these subjects.
                if self.presence.is_some() && presence.is_none() {
                    self.dismiss_all();
                    self.paused_until = None;
                }
                self.is_open = true;
                self.presence = presence;
            }
            Order::Close => {
                self.is_open = false;
                self.adapter.stats.set_connection_limit(None);
                self.dismiss_all();
            }
            Order::Share(id, command) => {
                self.staying().for_each(|reader| reader.send(command.clone()));
                self.shared.insert(id, command);
                self.confirm_all();
            }
            Order::Unsubscribe(id) => {
                self.shared.remove(&id);
                for reader in self.readers.values() {
                    reader.send(BrokerCommand::Unsubscribe { id });
                }
                self.defer(BrokerCommand::Unsubscribe { id });
            }
            Order::Barrier(id) => self.defer(BrokerCommand::ReadBarrier { id }),
            Order::EndHold => self.hold_barrier = Some(self.ask_all()),
        }
    }

    /// Handles the loss or replacement of the main connection. After a loss, the readers may be dead too.
    fn on_main_moved(&mut self) {
        self.paused_until = None;
        let before = std::mem::replace(&mut self.connects, self.adapter.stats.connects());
        if before != self.connects || self.adapter.place.borrow().is_none() {
            self.confirm_all();
        }
    }

    fn on_dialled(
        &mut self,
        dialled: Result<Dialled, DialError>,
        reporter: &mpsc::Sender<(u64, Report)>,
    ) {
        let dialled = match dialled {
            Ok(dialled) => dialled,
            Err(error) => return self.on_failed(with_sources(&error)),
        };
        self.last_number += 1;
        let number = self.last_number;
        let started = Reader::start(number, dialled, &self.adapter, reporter.clone());
        let Some(mut reader) = started else {
            self.is_open = false;
            return;
        };
        if let Some(presence) = &self.presence {
            reader.show_presence(presence, number);
        }
        self.shared.values().for_each(|command| reader.send(command.clone()));
        reader.confirm(self.next_barrier());
        if let Some(barrier) = self.hold_barrier {
            reader.ask(barrier);
        }
        self.readers.insert(number, reader);
        self.backoff = REPLACE_AFTER;
        let is_complete = self.staying().count() == READERS;
        let wait = |interval| if is_complete { Duration::ZERO } else { interval };
        self.probe_at = self.probe_interval.map(|interval| Instant::now() + wait(interval));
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
            Report::Refused(reason) if !reader.is_leaving() => self.give_way(&reason),
            Report::NotRenewed(reason) if !reader.is_leaving() => self.on_failed(reason),
            Report::Refused(_) | Report::NotRenewed(_) => {}
            Report::Lost { reason, lagged } => {
                if lagged && !reader.is_leaving() {
                    self.paused_until = None;
                } else {
                    self.pause(REPLACE_AFTER);
                }
                self.readers.remove(&number);
                self.report_loss().await;
                self.unreported = Some(BrokerEvent::ReaderLost { number, reason, lagged });
            }
        }
    }

    async fn report_loss(&mut self) {
        if let Some(loss) = self.unreported.take()
            && let Some(events) = self.adapter.events.upgrade()
        {
            events.send(loss).await.ok();
        }
    }

    fn cover(&self) -> Cover {
        let is_replacing = !self.dials.is_empty() || self.staying().next().is_some();
        if !self.adapter.relieves_main {
            Cover::Absent
        } else if self.staying().any(Reader::is_subscribed) {
            Cover::Present
        } else if self.unreported.is_some() && is_replacing {
            Cover::Coming
        } else {
            Cover::Absent
        }
    }

    async fn follow_cover(&mut self, cover: Cover) {
        if let Some(command) = self.relief.follow(cover, self.shared.keys().copied())
            && let Some(commands) = self.adapter.commands.upgrade()
        {
            commands.send(command).await.ok();
        }
    }

    /// Handles a failed log-in. Only a full server gains from fewer readers. One that is too busy to answer
    /// needs them all the more.
    fn on_failed(&mut self, reason: String) {
        if is_connection_limit(&reason) {
            self.give_way(&reason);
            self.adapter.stats.set_connection_limit(Some(reason));
        } else if self.paused_until.is_none() && self.staying().count() < READERS {
            tracing::info!(reason, "cannot open a further broker connection, retrying");
            self.pause(self.backoff);
            self.backoff = (self.backoff * 2).min(BACKOFF_MAX);
        }
    }

    fn give_way(&mut self, reason: &str) {
        tracing::info!(reason, "cannot use further broker connections, reading answers over one");
        self.dismiss_all();
        self.pause(RETRY_AFTER);
    }

    fn pause(&mut self, pause: Duration) {
        self.paused_until = self.paused_until.max(Some(Instant::now() + pause));
    }

    fn dismiss_all(&mut self) {
        self.dials = JoinSet::new();
        self.probe = JoinSet::new();
        self.probe_at = None;
        self.readers.values_mut().for_each(Reader::dismiss);
    }

    fn unsubscribe_dismissed(&mut self) {
        if !self.relief.is_settled() {
            return;
        }
        let barrier = self.next_barrier();
        for reader in self.readers.values_mut().filter(|reader| reader.is_dismissed()) {
            reader.leave(self.shared.keys().copied(), barrier);
        }
    }

    fn confirm_all(&mut self) {
        let barrier = self.next_barrier();
        self.readers.values_mut().for_each(|reader| reader.confirm(barrier));
    }

    fn defer(&mut self, command: BrokerCommand) {
        let barrier = self.ask_all();
        self.deferred.push_back((barrier, command));
    }

    fn ask_all(&mut self) -> BarrierId {
        let barrier = self.next_barrier();
        self.readers.values_mut().for_each(|reader| reader.ask(barrier));
        barrier
    }

    fn have_passed(&self, barrier: BarrierId) -> bool {
        !self.readers.values().any(|reader| reader.awaits(barrier))
    }

    fn end_hold_if_subscribed(&mut self) {
        if self.dials.is_empty() && self.hold_barrier.is_some_and(|it| self.have_passed(it)) {
            self.hold_barrier = None;
            self.adapter.hold.end();
        }
    }

    async fn release_confirmed(&mut self) {
        while let Some((barrier, _)) = self.deferred.front()
            && self.have_passed(*barrier)
            && let Some((_, command)) = self.deferred.pop_front()
            && let Some(commands) = self.adapter.commands.upgrade()
        {
            commands.send(command).await.ok();
        }
    }

    fn dial_missing(&mut self) {
        if !self.is_open || self.paused_until.is_some() {
            return;
        }
        for _ in self.staying().count() + self.dials.len()..READERS {
            self.dials.extend(self.log_in(Toward::Same));
        }
    }

    fn start_probe(&mut self) {
        self.probe_at = self.probe_interval.map(|interval| Instant::now() + interval);
        self.probe.extend(self.log_in(Toward::Only));
    }

    /// Returns a log-in at the server of the main connection, or `None` while that is down.
    fn log_in(
        &self,
        toward: fn(SocketAddr) -> Toward,
    ) -> Option<impl Future<Output = Result<Dialled, DialError>> + use<>> {
        let Place { server, address } = self.adapter.place.borrow().clone()?;
        let config = self.adapter.config.clone();
        Some(async move { dial(server, toward(address), &config).await })
    }

    fn staying(&self) -> impl Iterator<Item = &Reader> {
        self.readers.values().filter(|reader| !reader.is_leaving())
    }

    fn next_barrier(&mut self) -> BarrierId {
        self.last_barrier += 1;
        BarrierId(self.last_barrier)
    }
}

/// Returns true if the reason contains nats-server's error for a full server, or for a full account.
fn is_connection_limit(reason: &str) -> bool {
    reason.to_ascii_lowercase().contains("connections exceeded")
}
