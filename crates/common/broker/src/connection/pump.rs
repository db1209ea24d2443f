//! The loop of one connection: moves bytes between the socket and the session, and events to the
//! caller.
//!
//! A single task does everything, and it never waits for one side alone. While the caller holds too
//! much, reading pauses and writing continues. While the server accepts no bytes, reading
//! continues.

use std::{future::poll_fn, net::SocketAddr, pin::pin, time::Duration};

use bytes::{Buf, BytesMut};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf, split},
    task::coop::has_budget_remaining,
    time::{Instant, Interval, MissedTickBehavior, interval_at, timeout},
};

use super::{
    backlog::Backlog,
    dial::{Dialled, Stream},
    handover::{Handover, HandoverEvent, OldConnectionStep, PROPAGATION, Purpose, at},
    incoming::Incoming,
    session::{Ended, ServerActivity, Session},
};
use crate::{
    budget::MemoryBudget,
    config::BrokerConfig,
    port::{BrokerCommand, BrokerEvent},
    port_end::{PortEnd, Stop},
    protocol::{Encoder, ServerMessage, ServerOp},
};

/// The time limit of [`BrokerCommand::Close`] for the server to process everything, and the time
/// limit for shutting down the socket.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct Pump {
    handover: Handover,
    /// The address of the server.
    address: SocketAddr,
    reader: ReadHalf<Stream>,
    writer: WriteHalf<Stream>,
    incoming: Incoming,
    session: Session,
    budget: MemoryBudget,
    /// A message that was read, and that waits for the byte budget.
    waiting: Option<ServerMessage>,
    reading: Reading,
    /// True if bytes were written to TLS or the socket and not flushed.
    unflushed: bool,
    /// True if something was read since the last tick.
    heard: bool,
    backlog: Backlog,
    ticks: Interval,
    /// The time before which publications wait.
    publish_at: Option<Instant>,
    /// True while publications wait for readers.
    is_held: bool,
    close_at: Option<Instant>,
}

/// The state of reading from the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reading {
    /// Everything so far was delivered, and more is read.
    Open,
    /// Paused until the caller releases messages.
    PausedByBudget,
    /// Paused until the caller receives events.
    PausedByCaller,
}

/// The reason why the loop woke up.
enum Step {
    Command(BrokerCommand),
    Read(std::io::Result<usize>),
    Pushed(std::io::Result<()>),
    Room,
    Tick,
    Handover(HandoverEvent),
    PublishAllowed,
    HoldEnded,
    CloseTimeout,
}

/// The result of [`Pump::run`].
pub(crate) enum Outcome {
    /// The connection has ended, by command or not.
    Ended {
        ended: Ended,
        /// True if the server may have disconnected us because we did not read.
        behind: bool,
        /// The connection that takes over.
        successor: Option<Box<Dialled>>,
    },
    Stopped(Stop),
}

impl Pump {
    pub(crate) fn new(
        dialled: Dialled,
        port: &mut PortEnd,
        budget: MemoryBudget,
        config: &BrokerConfig,
    ) -> Self {
        let ping = config.ping_interval;
        let left = port.state.left.take().filter(|left| left.id != dialled.info.server_id);
        let Dialled { stream, incoming, info, server, address, tls, subscribed } = dialled;
        let (reader, writer) = split(stream);
        let mut ticks = interval_at(Instant::now() + ping, ping);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            handover: Handover::new(config.clone(), tls),
            address,
            reader,
            writer,
            incoming,
            session: Session::new(server, &info, subscribed, &mut port.state),
            budget,
            waiting: None,
            reading: Reading::Open,
            unflushed: false,
            heard: false,
            backlog: Backlog::new(),
            ticks,
            publish_at: left.map(|left| left.at + PROPAGATION),
            is_held: false,
            close_at: None,
        }
    }

    /// Runs until the connection ends. Shuts the socket down if the end was planned.
    pub(crate) async fn run(mut self, port: &mut PortEnd) -> Outcome {
        let outcome = loop {
            if let Err(ended) = self.deliver(port) {
                break self.ended(ended);
            }
            self.advance_handover(port);
            let result = match self.step(port).await {
                Ok(step) => self.on_step(step, port),
                Err(stop) => break Outcome::Stopped(stop),
            };
            if let Err(ended) = result {
                break self.ended(ended);
            }
        };
        if let Outcome::Ended { ended: Ended::Closed | Ended::Moved, .. } = outcome {
            // The result does not matter, because the connection is given up either way.
            timeout(CLOSE_TIMEOUT, self.writer.shutdown()).await.ok();
        }
        outcome
    }

    fn ended(&mut self, ended: Ended) -> Outcome {
        // The connection was closing, so errors no longer matter.
        let ended = if self.close_at.is_some() { Ended::Closed } else { ended };
        let successor = self.handover.take_successor();
        Outcome::Ended { ended, behind: self.session.is_behind(), successor }
    }

    /// Delivers what was read, as far as the byte budget and the event channel allow.
    fn deliver(&mut self, port: &mut PortEnd) -> Result<(), Ended> {
        let reading = loop {
            if !port.send_events() {
                break Reading::PausedByCaller;
            }
            let next = match self.waiting.take() {
                Some(message) => Some(ServerOp::Message(message)),
                None => self.incoming.next_op().map_err(|error| Ended::Lost(error.to_string()))?,
            };
            match next {
                None => break Reading::Open,
                Some(ServerOp::Message(message)) => {
                    match self.budget.try_reserve(message.bytes()) {
                        Some(permit) => self.session.on_message(message, permit, &mut port.state),
                        None => {
                            self.waiting = Some(message);
                            break Reading::PausedByBudget;
                        }
                    }
                }
                Some(op) => self.session.on_op(op, &mut port.state)?,
            }
        };
        match (self.reading, reading) {
            (Reading::Open, Reading::PausedByBudget | Reading::PausedByCaller) => {
                self.session.on_read_paused(&port.state);
            }
            (Reading::PausedByBudget | Reading::PausedByCaller, Reading::Open) => {
                self.session.on_read_resumed();
            }
            _ => {}
        }
        self.reading = reading;
        Ok(())
    }

    /// Waits for the next step. Every branch is cancel-safe.
    async fn step(&mut self, port: &mut PortEnd) -> Result<Step, Stop> {
        let accepts_commands = self.accepts_commands(port);
        let has_bytes = self.session.out.has_remaining() || self.unflushed;
        let writes = has_bytes && self.session.can_write();
        let reads = self.reading == Reading::Open;
        let (publish_at, close_at) = (self.publish_at, self.close_at);
        let replaces = self.session.can_be_replaced();
        Ok(tokio::select! {
            stop = port.events.stopped() => return Err(stop),
            command = port.commands.next(), if accepts_commands => Step::Command(command),
            read = read(&mut self.reader, self.incoming.room(), &mut self.backlog), if reads => {
                Step::Read(read)
            }
            pushed = push(&mut self.writer, &mut self.session.out, &mut self.unflushed), if writes => {
                Step::Pushed(pushed)
            }
            () = self.budget.freed(), if self.reading == Reading::PausedByBudget => Step::Room,
            () = port.events.room(), if self.reading == Reading::PausedByCaller => Step::Room,
            _ = self.ticks.tick() => Step::Tick,
            event = self.handover.next_event(), if replaces => Step::Handover(event),
            () = at(publish_at) => Step::PublishAllowed,
            () = port.hold.ended(), if self.is_held => Step::HoldEnded,
            () = at(close_at) => Step::CloseTimeout,
        })
    }

    fn on_step(&mut self, step: Step, port: &mut PortEnd) -> Result<(), Ended> {
        match step {
            Step::Command(command) => return self.execute_commands(command, port),
            Step::Read(Ok(0)) => {
                let cut = if self.incoming.is_empty() { "" } else { " in the middle of a message" };
                let reason = format!("the server closed the connection{cut}");
                return Err(self.session.on_end(reason, self.backlog.recent_bytes()));
            }
            Step::Read(Ok(bytes)) => {
                self.heard = true;
                self.backlog.on_read(bytes);
                if self.backlog.is_long_read() {
                    self.budget.on_long_read();
                }
            }
            Step::Read(Err(error)) => {
                let reason = format!("cannot read: {error}");
                return Err(self.session.on_end(reason, self.backlog.recent_bytes()));
            }
            Step::Pushed(Ok(())) => {}
            Step::Pushed(Err(error)) => {
                self.session.on_write_failed(format!("cannot write: {error}"));
            }
            Step::Tick => {
                let activity = match (self.reading, std::mem::take(&mut self.heard)) {
                    (Reading::PausedByBudget | Reading::PausedByCaller, _) => {
                        ServerActivity::Unread
                    }
                    (Reading::Open, true) => ServerActivity::Active,
                    (Reading::Open, false) => ServerActivity::Silent,
                };
                self.session.on_tick(activity, &mut port.state)?;
            }
            Step::Handover(event) => self.on_handover(event, port),
            Step::PublishAllowed => self.publish_at = None,
            Step::HoldEnded => self.is_held = false,
            Step::CloseTimeout => return Err(Ended::Closed),
            Step::Room => {}
        }
        Ok(())
    }

    /// Returns true if the next command can be accepted.
    fn accepts_commands(&self, port: &PortEnd) -> bool {
        let waits = port.commands.waiting().is_some_and(|command| self.must_wait(command));
        self.session.accepts_commands(&port.state) && !waits
    }

    /// Returns true if a command cannot be carried out yet. When the next connection has subscribed,
    /// only publications and their barriers continue: it would miss changes of the subscriptions, and
    /// its messages are not read yet.
    fn must_wait(&self, command: &BrokerCommand) -> bool {
        match command {
            BrokerCommand::Publish(_) | BrokerCommand::Request { .. } => {
                self.publish_at.is_some() || self.is_held
            }
            BrokerCommand::Barrier { .. } => false,
            BrokerCommand::Subscribe { .. }
            | BrokerCommand::Unsubscribe { .. }
            | BrokerCommand::Suspend { .. }
            | BrokerCommand::Resume { .. }
            | BrokerCommand::ReadBarrier { .. }
            | BrokerCommand::Close => self.handover.is_taking_over(),
        }
    }

    /// Starts the next connection if an INFO of the server requires one, and notices that this
    /// connection has left its queue groups.
    fn advance_handover(&mut self, port: &mut PortEnd) {
        if self.session.has_left() {
            self.handover.on_left(self.session.server_id());
        }
        if !self.session.is_open() || self.handover.is_taking_over() {
            return;
        }
        match self.session.take_wanted() {
            Some(Purpose::Limits) if !self.handover.watches_limits() => {}
            Some(purpose) => self.start_handover(purpose, port),
            None => {}
        }
    }

    /// Starts the next connection. If the current server is about to stop, it goes to the next
    /// server in the list, which may be another one behind the same name.
    fn start_handover(&mut self, purpose: Purpose, port: &mut PortEnd) {
        let next = match purpose {
            Purpose::LameDuck => port.state.servers.take_turn(),
            Purpose::Certificates | Purpose::Limits => None,
        };
        let server = next.unwrap_or_else(|| self.session.server().clone());
        self.handover.dial(purpose, server, self.address);
    }

    fn on_handover(&mut self, event: HandoverEvent, port: &mut PortEnd) {
        match event {
            HandoverEvent::Wanted(purpose) => self.start_handover(purpose, port),
            HandoverEvent::Dialled(dialled) => {
                let purpose = self.handover.purpose();
                if self.session.is_successor(purpose, &dialled.info) {
                    port.state.duplicates.begin_handover();
                    self.handover.join(dialled, &port.state.subscriptions);
                } else if purpose == Purpose::LameDuck {
                    self.start_handover(purpose, port);
                }
            }
            HandoverEvent::Due(OldConnectionStep::Unsubscribe) => {
                self.session.leave_all(&port.state);
            }
            HandoverEvent::Due(OldConnectionStep::End) => self.session.part(),
            HandoverEvent::Failed { reason, subscribed } => {
                self.on_handover_failed(reason, subscribed, port)
            }
        }
    }

    fn on_handover_failed(&mut self, reason: String, subscribed: bool, port: &mut PortEnd) {
        let (purpose, server) = (self.handover.purpose(), self.session.server().url.to_string());
        if subscribed {
            port.state.duplicates.end_handover();
            port.state.report(BrokerEvent::Lagged { lost: None });
        }
        match purpose {
            Purpose::Certificates => {
                tracing::warn!(
                    server,
                    reason,
                    "cannot connect with the renewed certificates, keeping the current connection"
                );
                port.state.report(BrokerEvent::ConnectFailed { server, reason });
            }
            Purpose::LameDuck => tracing::debug!(server, reason, "no other server answers yet"),
            Purpose::Limits => {
                tracing::debug!(server, reason, "cannot read the server's limits");
                return;
            }
        }
        self.start_handover(purpose, port);
    }

    /// Carries out every waiting command, up to the size of one write. So a busy caller fills the
    /// write, and an idle one does not wait for a timer.
    fn execute_commands(&mut self, first: BrokerCommand, port: &mut PortEnd) -> Result<(), Ended> {
        let mut next = Some(first);
        while let Some(command) = next {
            self.is_held = port.hold.is_on();
            if self.must_wait(&command) {
                port.commands.put_back(command);
                break;
            }
            self.session.execute(command, &mut port.state)?;
            let more = self.accepts_commands(port);
            next = if more { port.commands.try_next() } else { None };
        }
        if self.session.is_closing() && self.close_at.is_none() {
            self.close_at = Some(Instant::now() + CLOSE_TIMEOUT);
        }
        Ok(())
    }
}

/// Reads from the socket, and records in `backlog` if it was empty.
async fn read(
    reader: &mut ReadHalf<Stream>,
    room: &mut BytesMut,
    backlog: &mut Backlog,
) -> std::io::Result<usize> {
    let mut reading = pin!(reader.read_buf(room));
    poll_fn(|context| {
        let polled = reading.as_mut().poll(context);
        // If the task's budget is used up, tokio returns without checking the socket.
        backlog.waited |= polled.is_pending() && has_budget_remaining();
        polled
    })
    .await
}

/// Writes some of the waiting bytes. If there are none, flushes, so that nothing stays in TLS.
async fn push(
    writer: &mut WriteHalf<Stream>,
    out: &mut Encoder,
    unflushed: &mut bool,
) -> std::io::Result<()> {
    if !out.has_remaining() {
        writer.flush().await?;
        *unflushed = false;
        return Ok(());
    }
    let written = writer.write_buf(out).await?;
    *unflushed = true;
    match written {
        0 => Err(std::io::ErrorKind::WriteZero.into()),
        _ => Ok(()),
    }
}
