//! The adapter's side of the port's channels.

use tokio::sync::mpsc::{self, error::TrySendError};
use tokio_util::sync::CancellationToken;

use crate::{
    batches::BatchReceiver,
    port::{BrokerCommand, BrokerEvent, SubscriptionId},
    readers::Hold,
    state::{AdapterState, Offline},
};

/// The subscriptions of a reader whose messages the caller does not get.
pub(crate) const DISCARDED: [SubscriptionId; 2] =
    [SubscriptionId(1 << 56), SubscriptionId(1 << 57)];

/// The command channel, the event channel, and the state between them.
#[derive(Debug)]
pub(crate) struct PortEnd {
    pub(crate) commands: CommandReceiver,
    pub(crate) state: AdapterState,
    pub(crate) events: EventSender,
    pub(crate) hold: Hold,
}

/// The command channel. A command that cannot be carried out yet is put back, and is the next one
/// again, so that commands keep their order.
#[derive(Debug)]
pub(crate) struct CommandReceiver {
    commands: BatchReceiver<BrokerCommand>,
    waiting: Option<BrokerCommand>,
}

/// The event channel, and the signals that stop the adapter.
#[derive(Debug)]
pub(crate) struct EventSender {
    events: mpsc::Sender<BrokerEvent>,
    /// For a reader: the event channel of the main connection, which takes its messages.
    messages: Option<mpsc::Sender<BrokerEvent>>,
    shutdown: CancellationToken,
}

/// The reason why the adapter ends at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// Closed by command, while there was no connection.
    Closed,
    /// The shutdown token was cancelled.
    Shutdown,
    /// The caller dropped the event channel.
    Abandoned,
}

impl CommandReceiver {
    /// Returns the next command: [`BrokerCommand::Close`] if the caller has dropped the channel.
    /// Cancel-safe.
    pub(crate) async fn next(&mut self) -> BrokerCommand {
        match self.waiting.take() {
            Some(command) => command,
            None => self.commands.recv().await.unwrap_or(BrokerCommand::Close),
        }
    }

    /// Returns the next command, if there is one already.
    pub(crate) fn try_next(&mut self) -> Option<BrokerCommand> {
        self.waiting.take().or_else(|| self.commands.try_recv())
    }

    pub(crate) fn put_back(&mut self, command: BrokerCommand) {
        self.waiting = Some(command);
    }

    /// Returns the command that was put back, if there is one.
    pub(crate) fn waiting(&self) -> Option<&BrokerCommand> {
        self.waiting.as_ref()
    }
}

impl EventSender {
    /// Waits for room in the event channel.
    pub(crate) async fn room(&self) {
        // `stopped` reports a closed channel.
        drop(self.events.reserve().await);
        if let Some(messages) = &self.messages {
            drop(messages.reserve().await);
        }
    }

    /// Waits until the adapter must end at once.
    pub(crate) async fn stopped(&self) -> Stop {
        tokio::select! {
            () = self.shutdown.cancelled() => Stop::Shutdown,
            () = self.events.closed() => Stop::Abandoned,
        }
    }
}

impl PortEnd {
    pub(crate) fn new(
        commands: mpsc::Receiver<BrokerCommand>,
        events: mpsc::Sender<BrokerEvent>,
        state: AdapterState,
        shutdown: CancellationToken,
    ) -> Self {
        let commands = CommandReceiver { commands: commands.into(), waiting: None };
        let events = EventSender { events, messages: None, shutdown };
        Self { commands, state, events, hold: Hold::default() }
    }

    /// Sends messages to another channel than the other events.
    pub(crate) fn with_messages_to(mut self, messages: mpsc::Sender<BrokerEvent>) -> Self {
        self.events.messages = Some(messages);
        self
    }

    /// Sends the waiting events to the caller. Returns false if the channel is full before all are
    /// sent.
    pub(crate) fn send_events(&mut self) -> bool {
        while let Some(event) = self.state.events.pop_front() {
            let mut channel = &self.events.events;
            if let (BrokerEvent::Message(delivery), Some(messages)) =
                (&event, &self.events.messages)
            {
                if DISCARDED.contains(&delivery.subscription) {
                    continue;
                }
                channel = messages;
            }
            match channel.try_send(event) {
                Ok(()) => {}
                // `stopped` reports a closed channel. Until then, the event waits as in a full one.
                Err(TrySendError::Full(event) | TrySendError::Closed(event)) => {
                    self.state.events.push_front(event);
                    return false;
                }
            }
        }
        true
    }

    /// Accepts commands without a connection until `until` completes, or until the adapter must
    /// end.
    pub(crate) async fn offline_until<T>(
        &mut self,
        until: impl Future<Output = T>,
    ) -> Result<T, Stop> {
        // Not biased, so that a caller that never stops sending commands cannot starve the other
        // future.
        tokio::select! {
            stop = self.serve_offline() => Err(stop),
            done = until => Ok(done),
        }
    }

    /// Accepts commands without a connection until the caller has received every event.
    pub(crate) async fn offline_until_events_sent(&mut self) -> Result<(), Stop> {
        while !self.send_events() {
            self.step_offline().await?;
        }
        Ok(())
    }

    /// Sends the last event, unless the caller stops receiving.
    pub(crate) async fn send_last(mut self, last: BrokerEvent) {
        self.state.report(last);
        while !self.send_events() {
            tokio::select! {
                _ = self.events.stopped() => return,
                () = self.events.room() => {}
            }
        }
    }

    async fn serve_offline(&mut self) -> Stop {
        loop {
            if let Err(stop) = self.step_offline().await {
                return stop;
            }
        }
    }

    async fn step_offline(&mut self) -> Result<(), Stop> {
        let has_events = !self.send_events();
        let accepts_commands = self.state.has_room();
        let command = tokio::select! {
            stop = self.events.stopped() => return Err(stop),
            () = self.events.room(), if has_events => return Ok(()),
            command = self.commands.next(), if accepts_commands => command,
        };
        match self.state.execute_offline(command) {
            Offline::Done => Ok(()),
            Offline::Close => Err(Stop::Closed),
        }
    }
}
