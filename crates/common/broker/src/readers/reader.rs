//! One reader. Like the main connection, it is replaced without loss for renewed certificates, or when
//! its server is about to stop. Unlike that, it ends when it breaks.

use std::collections::VecDeque;

use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::{ORDERS_MAX, Presence, pool::Adapter};
use crate::{
    budget::MemoryBudget,
    config::BrokerConfig,
    connection::{Dialled, Ended, Outcome, Pump},
    port::{BarrierId, BrokerCommand, BrokerEvent, SubscriptionId},
    port_end::{DISCARDED, PortEnd},
    servers::Servers,
    state::AdapterState,
};

/// The queue group for [`Presence`], so that a message there is not multiplied by the readers.
const PRESENCE_GROUP: &str = "readers";

/// A reader as its pool sees it. Dropping it closes the connection at once.
pub(super) struct Reader {
    commands: mpsc::Sender<BrokerCommand>,
    stop: CancellationToken,
    /// The barriers that have not passed, in order.
    barriers: VecDeque<BarrierId>,
    /// The barrier that follows its subscriptions.
    subscribed_by: Option<BarrierId>,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Staying,
    /// It keeps its subscriptions only until another connection has them.
    Dismissed,
    Unsubscribing,
}

/// An event that the pool must handle. The reader has delivered its earlier messages.
pub(super) enum Report {
    /// The oldest barrier has passed.
    Passed,
    /// The server refuses a subscription.
    Refused(String),
    /// The log-in with renewed certificates has failed. The reader keeps its connection, and tries again.
    NotRenewed(String),
    /// See [`BrokerEvent::ReaderLost`].
    Lost { reason: String, lagged: bool },
}

impl Reader {
    /// Serves a connection in a task. Returns `None` if the adapter has ended.
    pub(super) fn start(
        number: u64,
        dialled: Dialled,
        adapter: &Adapter,
        reporter: mpsc::Sender<(u64, Report)>,
    ) -> Option<Self> {
        let config = adapter.config.clone();
        let (commands, command_receiver) = mpsc::channel(ORDERS_MAX);
        let (event_sender, mut events) = mpsc::channel(ORDERS_MAX);
        let servers = Servers::new(config.servers.clone(), config.discover, config.first);
        let state = AdapterState::new(servers.after(&dialled.server), adapter.stats.clone());
        let stop = CancellationToken::new();
        let port = PortEnd::new(command_receiver, event_sender, state, stop.clone())
            .with_messages_to(adapter.events.upgrade()?);
        let serving = tokio::spawn(serve(dialled, port, adapter.budget.clone(), config));
        tokio::spawn(async move {
            while let Some(event) = events.recv().await {
                if let Some(report) = Report::of(event) {
                    reporter.send((number, report)).await.ok();
                }
            }
            let end = serving.await.unwrap_or_else(|error| Report::lost(&error.to_string()));
            reporter.send((number, end)).await.ok();
        });
        let barriers = VecDeque::new();
        Some(Self { commands, stop, barriers, subscribed_by: None, stage: Stage::Staying })
    }

    /// Sends a command. A reader that cannot take it is stopped, and so reported as lost.
    pub(super) fn send(&self, command: BrokerCommand) {
        if self.commands.try_send(command).is_err() {
            self.stop.cancel();
        }
    }

    pub(super) fn show_presence(&self, presence: &Presence, number: u64) {
        let subjects = [presence.common.clone(), format!("{}{number}", presence.prefix)];
        for (id, subject) in DISCARDED.into_iter().zip(subjects) {
            let group = Some(PRESENCE_GROUP.to_owned());
            self.send(BrokerCommand::Subscribe { id, subject, group });
        }
    }

    pub(super) fn ask(&mut self, barrier: BarrierId) {
        self.barriers.push_back(barrier);
        self.send(BrokerCommand::ReadBarrier { id: barrier });
    }

    pub(super) fn on_passed(&mut self) {
        self.barriers.pop_front();
    }

    pub(super) fn awaits(&self, barrier: BarrierId) -> bool {
        self.barriers.contains(&barrier)
    }

    /// Asks the server to confirm the subscriptions. They do not count until it has.
    pub(super) fn confirm(&mut self, barrier: BarrierId) {
        self.subscribed_by = Some(barrier);
        self.ask(barrier);
    }

    pub(super) fn is_subscribed(&self) -> bool {
        self.subscribed_by.is_some_and(|barrier| !self.awaits(barrier))
    }

    pub(super) fn dismiss(&mut self) {
        if self.stage == Stage::Staying {
            self.stage = Stage::Dismissed;
        }
    }

    pub(super) fn is_dismissed(&self) -> bool {
        self.stage == Stage::Dismissed
    }

    /// Ends all subscriptions. The reader has left when the barrier has passed.
    pub(super) fn leave(
        &mut self,
        shared: impl Iterator<Item = SubscriptionId>,
        barrier: BarrierId,
    ) {
        shared.chain(DISCARDED).for_each(|id| self.send(BrokerCommand::Unsubscribe { id }));
        self.ask(barrier);
        self.stage = Stage::Unsubscribing;
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.stage != Stage::Staying
    }

    pub(super) fn has_left(&self) -> bool {
        self.stage == Stage::Unsubscribing && self.barriers.is_empty()
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

impl Report {
    fn of(event: BrokerEvent) -> Option<Self> {
        match event {
            BrokerEvent::BarrierPassed { .. } => Some(Self::Passed),
            BrokerEvent::ConnectFailed { reason, .. } => Some(Self::NotRenewed(reason)),
            BrokerEvent::PermissionDenied { subject, .. } => {
                Some(Self::Refused(format!("the subscription to {subject} was denied")))
            }
            // The pump reports this only for a successor that had already subscribed.
            BrokerEvent::Lagged { .. } => Some(Self::lost("the connection could not be replaced")),
            BrokerEvent::Connected(_)
            | BrokerEvent::Moved(_)
            | BrokerEvent::Disconnected { .. }
            | BrokerEvent::Message(_)
            | BrokerEvent::Unsubscribed { .. }
            | BrokerEvent::PublishRefused { .. }
            | BrokerEvent::SubscriptionAllowed { .. }
            | BrokerEvent::ReaderLost { .. }
            | BrokerEvent::Closed => None,
        }
    }

    fn lost(reason: &str) -> Self {
        Self::Lost { reason: reason.to_owned(), lagged: false }
    }
}

/// Serves a connection and each one that replaces it. Returns how the last one ended.
async fn serve(
    mut dialled: Dialled,
    mut port: PortEnd,
    budget: MemoryBudget,
    config: BrokerConfig,
) -> Report {
    loop {
        match Pump::new(dialled, &mut port, budget.clone(), &config).run(&mut port).await {
            Outcome::Ended { ended: Ended::Moved, successor: Some(next), .. } => dialled = *next,
            Outcome::Ended { ended: Ended::Lost(reason), behind, .. } => {
                return Report::Lost { reason, lagged: behind };
            }
            Outcome::Ended { .. } | Outcome::Stopped(_) => {
                return Report::lost("the connection was closed");
            }
        }
    }
}
