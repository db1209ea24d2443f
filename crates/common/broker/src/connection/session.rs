//! The protocol state of one connection, without I/O. Turns commands into protocol operations, and
//! the server's operations into events.
//!
//! ```text
//!           Close                     PONG
//!   Open ──────────▶ Closing ────────────────────▶ Ended::Closed
//!    │  successor ready          PONG         all servers know            PONG
//!    ├─────────────▶ Leaving ───────────▶ Left ────────────────▶ Parting ──────▶ Ended::Moved
//!    │  write failed              read on to the end
//!    └─────────────▶ Severed ──────────────────────▶ Ended::Lost
//! ```

use std::collections::VecDeque;

use bytes::Buf;

use super::handover::Purpose;
use crate::{
    budget::MemoryPermit,
    denied::Denied,
    limits::Limits,
    port::{
        BarrierId, BrokerCommand, BrokerEvent, Delivery, Operation, Publication, Receipt,
        SubscriptionId,
    },
    protocol::{
        Denial, Encoder, Info, PAYLOAD_BYTES_MAX, Pattern, ServerMessage, ServerOp, decode_headers,
        encoded_len,
    },
    servers::Server,
    state::{AdapterState, Offline},
};

/// The most bytes that are gathered for one write. More would save no system calls and would delay
/// urgent data. A single message may be larger.
const WRITE_BYTES_MAX: usize = 64 * 1024;

/// The most unanswered PINGs before no more commands are accepted. Only a caller that requests
/// thousands of barriers without waiting for any reaches it.
const PENDING_PONGS_MAX: usize = 16 * 1024;

/// The most unwritten bytes before a server that keeps sending PINGs is given up: the largest
/// message and two writes.
const BACKLOG_BYTES_MAX: usize = PAYLOAD_BYTES_MAX + 2 * WRITE_BYTES_MAX;

/// The most ticks in a row without any data from the server.
const MISSED_MAX: u32 = 2;

/// A server sends no error when it disconnects a slow consumer (`SlowConsumerPendingBytes` in
/// nats-server's `server/client.go`). We assume that we were one if at least this many bytes were
/// waiting for us shortly before the end. Bytes were waiting if they were read after a PING and
/// before its PONG, or before we had caught up with the server (see `backlog`). A prompt reader has
/// less in flight.
const LATE_BYTES_MIN: u64 = 256 * 1024;

/// The reason why a connection ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Ended {
    /// Closed by command, after the server has processed everything.
    Closed,
    /// Another connection takes over, and nothing is in flight.
    Moved,
    /// The connection broke.
    Lost(String),
}

/// The meaning of the PONG for one of our PINGs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PendingPong {
    KeepAlive,
    /// The server has processed the SUB right before the PING.
    Subscribe(SubscriptionId),
    Barrier(BarrierId),
    Leave(SubscriptionId),
    /// The server has processed the oldest [`BrokerCommand::Resume`].
    Resumed,
    /// Everything that the server held back during pause number `.0` has been read.
    CaughtUp(u64),
    /// Everything that had waited in this connection when it took over has been read.
    TakenOver,
    /// The server has answered the retries of denied subscriptions.
    AskedAgain,
    Phase,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Phase {
    Open,
    Closing,
    /// The UNSUBs for everything were sent. Publications are still sent.
    Leaving,
    /// The server has confirmed the UNSUBs. Publications are still sent.
    Left,
    /// The last PING before the move was sent, and no commands are accepted.
    Parting,
    /// Writing failed, but data that the server sent can still be read.
    Severed(String),
}

/// The activity of the server since the last tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServerActivity {
    Active,
    Silent,
    /// Reading is paused, because the caller holds too much.
    Unread,
}

#[derive(Debug)]
pub(crate) struct Session {
    server: Server,
    server_id: String,
    limits: Limits,
    /// The limits that were reported to the caller.
    reported_limits: Limits,
    /// Operations that are not yet written.
    pub(crate) out: Encoder,
    /// The unanswered PINGs, each with the value of `read_bytes` when it was written.
    pending_pongs: VecDeque<(PendingPong, u64)>,
    /// One receipt for each [`PendingPong::Resumed`].
    receipts: VecDeque<Receipt>,
    /// The size of all messages so far, in bytes.
    read_bytes: u64,
    wanted: Option<Purpose>,
    phase: Phase,
    missed: u32,
    /// The number of pauses in reading.
    read_pauses: u64,
    /// True if the server may still hold back data from a pause in reading.
    behind: bool,
}

impl Session {
    /// Creates a session. Sends a SUB for every live subscription, unless the connection is already
    /// subscribed. `subscribed` then contains the subscriptions whose PONG is still to come.
    pub(crate) fn new(
        server: Server,
        info: &Info,
        subscribed: Option<Vec<SubscriptionId>>,
        state: &mut AdapterState,
    ) -> Self {
        let mut session = Self {
            server,
            server_id: info.server_id.clone(),
            limits: Limits::of(info),
            reported_limits: Limits::of(info),
            out: Encoder::default(),
            pending_pongs: VecDeque::new(),
            receipts: VecDeque::new(),
            read_bytes: 0,
            wanted: None,
            phase: Phase::Open,
            missed: 0,
            read_pauses: 0,
            behind: false,
        };
        match subscribed {
            None => {
                state.denied = Denied::default();
                state.duplicates.end_handover();
                for (id, pattern) in state.subscriptions.live() {
                    session.subscribe(id, pattern);
                }
            }
            Some(ids) => {
                state.denied.on_move();
                let pongs = ids.into_iter().map(|id| (PendingPong::Subscribe(id), 0));
                session.pending_pongs.extend(pongs);
                session.ping(PendingPong::TakenOver);
            }
        }
        state.duplicates.on_connection();
        session.on_info(info, state);
        session
    }

    /// Returns true if the next command can be accepted, because everything that it may cause has
    /// room in a bounded queue.
    pub(crate) fn accepts_commands(&self, state: &AdapterState) -> bool {
        let open = match self.phase {
            Phase::Open | Phase::Leaving | Phase::Left | Phase::Severed(_) => true,
            Phase::Closing | Phase::Parting => false,
        };
        open && self.out.remaining() < WRITE_BYTES_MAX
            && self.pending_pongs.len() < PENDING_PONGS_MAX
            && state.has_room()
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.phase == Phase::Closing
    }

    pub(crate) fn is_open(&self) -> bool {
        self.phase == Phase::Open
    }

    /// Returns true if another connection may take over from this one.
    pub(crate) fn can_be_replaced(&self) -> bool {
        matches!(self.phase, Phase::Open | Phase::Leaving | Phase::Left)
    }

    pub(crate) fn server(&self) -> &Server {
        &self.server
    }

    /// Returns `server_id` of INFO.
    pub(crate) fn server_id(&self) -> &str {
        &self.server_id
    }

    /// Returns true if the connection can still be written to.
    pub(crate) fn can_write(&self) -> bool {
        !matches!(self.phase, Phase::Severed(_))
    }

    /// Returns true if the server may have closed this connection because we read too slowly.
    pub(crate) fn is_behind(&self) -> bool {
        self.behind
    }

    /// Carries out a command. While another connection takes over, only publications and barriers
    /// are legal.
    ///
    /// Returns [`Ended::Closed`] for the command to close, if nothing can be written.
    pub(crate) fn execute(
        &mut self,
        command: BrokerCommand,
        state: &mut AdapterState,
    ) -> Result<(), Ended> {
        if !self.can_write() {
            return match state.execute_offline(command) {
                Offline::Done => Ok(()),
                Offline::Close => Err(Ended::Closed),
            };
        }
        match command {
            BrokerCommand::Subscribe { id, subject, group } => {
                if let Some(pattern) = state.subscribe(id, subject, group) {
                    self.subscribe(id, pattern);
                }
            }
            BrokerCommand::Unsubscribe { id } => self.leave(id, state),
            BrokerCommand::Suspend { ids } => self.suspend(ids, state),
            BrokerCommand::Resume { ids, receipt } => self.resume(ids, receipt, state),
            BrokerCommand::Publish(publication) => self.publish(publication, None, state),
            BrokerCommand::Request { subject, reply, payload } => {
                let publication = Publication { subject, headers: Default::default(), payload };
                self.publish(publication, Some(&reply), state);
            }
            BrokerCommand::Barrier { id } | BrokerCommand::ReadBarrier { id } => {
                self.ping(PendingPong::Barrier(id))
            }
            BrokerCommand::Close => {
                self.phase = Phase::Closing;
                self.ping(PendingPong::Phase);
            }
        }
        Ok(())
    }

    /// Sends a SUB and a PING. If an error of the server does not name its subscription, the next
    /// open PING identifies it.
    fn subscribe(&mut self, id: SubscriptionId, pattern: &Pattern) {
        self.out.subscribe(id.0, pattern);
        self.ping(PendingPong::Subscribe(id));
    }

    fn leave(&mut self, id: SubscriptionId, state: &mut AdapterState) {
        if state.subscriptions.leave(id) {
            self.out.unsubscribe(id.0);
            self.ping(PendingPong::Leave(id));
        } else if !state.subscriptions.is_leaving(id) {
            state.end_subscription(id);
        }
    }

    fn suspend(&mut self, ids: Vec<SubscriptionId>, state: &mut AdapterState) {
        for id in ids {
            // A denied subscription stays live, because only its retry reports that it is allowed.
            if !state.denied.contains(id) && state.subscriptions.suspend(id) {
                self.out.unsubscribe(id.0);
            }
        }
    }

    fn resume(&mut self, ids: Vec<SubscriptionId>, receipt: Receipt, state: &mut AdapterState) {
        for id in ids {
            if let Some(pattern) = state.subscriptions.resume(id) {
                self.subscribe(id, pattern);
            }
        }
        self.receipts.push_back(receipt);
        self.ping(PendingPong::Resumed);
    }

    fn publish(&mut self, publication: Publication, reply: Option<&str>, state: &mut AdapterState) {
        match self.limits.refusal(&publication, reply) {
            None => {
                let bytes = encoded_len(&publication.headers) + publication.payload.len();
                state.stats.published.add(1);
                state.stats.published_bytes.add(bytes as u64);
                match reply {
                    Some(reply) => {
                        self.out.request(&publication.subject, reply, &publication.payload)
                    }
                    None => self.out.publish(&publication),
                }
            }
            Some(reason) => {
                let subject = publication.subject;
                state.report(BrokerEvent::PublishRefused { subject, reason });
            }
        }
    }

    fn ping(&mut self, pong: PendingPong) {
        self.out.ping();
        self.pending_pongs.push_back((pong, self.read_bytes));
    }

    /// Delivers a message to the caller.
    pub(crate) fn on_message(
        &mut self,
        message: ServerMessage,
        permit: MemoryPermit,
        state: &mut AdapterState,
    ) {
        self.read_bytes += message.bytes() as u64;
        let subscription = SubscriptionId(message.sid);
        if !state.subscriptions.is_known(subscription) {
            // The stream is ordered: no message follows the PONG of an unsubscribe.
            let ServerMessage { sid, subject, .. } = message;
            tracing::error!(sid, subject, "received a message for an unknown subscription");
            return;
        }
        if !state.subscriptions.has_group(subscription) && state.duplicates.is_duplicate(&message) {
            return;
        }
        let ServerMessage { subject, reply, headers, payload, .. } = message;
        state.stats.received.add(1);
        state.stats.received_bytes.add((headers.len() + payload.len()) as u64);
        let headers = decode_headers(&headers);
        let delivery = Delivery { subscription, subject, reply, headers, payload, permit };
        state.report(BrokerEvent::Message(delivery));
    }

    /// Handles any other operation of the server.
    pub(crate) fn on_op(&mut self, op: ServerOp, state: &mut AdapterState) -> Result<(), Ended> {
        match op {
            ServerOp::Ping if self.out.remaining() > BACKLOG_BYTES_MAX => {
                return Err(Ended::Lost("the server sends PINGs but reads no data".to_owned()));
            }
            ServerOp::Ping if self.can_write() => self.out.pong(),
            ServerOp::Ping => {}
            ServerOp::Pong => return self.on_pong(state),
            ServerOp::Info(info) => self.on_info(&info, state),
            ServerOp::Error(text) => return self.on_error(text, state),
            ServerOp::Message(message) => self.on_message(message, MemoryPermit::none(), state),
            ServerOp::Ok => {}
        }
        Ok(())
    }

    fn on_pong(&mut self, state: &mut AdapterState) -> Result<(), Ended> {
        match self.pending_pongs.pop_front().map(|(pong, _)| pong) {
            Some(PendingPong::Barrier(id)) => state.report(BrokerEvent::BarrierPassed { id }),
            Some(PendingPong::Leave(id)) => state.end_subscription(id),
            Some(PendingPong::Resumed) => drop(self.receipts.pop_front()),
            Some(PendingPong::AskedAgain) => Self::on_asked_again(state),
            Some(PendingPong::CaughtUp(pause)) if pause == self.read_pauses => self.behind = false,
            Some(PendingPong::CaughtUp(_)) => self.ping(PendingPong::CaughtUp(self.read_pauses)),
            Some(PendingPong::TakenOver) => state.duplicates.end_handover(),
            Some(PendingPong::Phase) => return self.advance_phase(),
            Some(PendingPong::KeepAlive | PendingPong::Subscribe(_)) => {}
            None => return Err(Ended::Lost("unexpected PONG from the server".to_owned())),
        }
        Ok(())
    }

    /// Continues the phase, because the server has processed everything that was sent before its
    /// PING.
    fn advance_phase(&mut self) -> Result<(), Ended> {
        match self.phase {
            Phase::Closing => Err(Ended::Closed),
            Phase::Leaving => {
                self.phase = Phase::Left;
                Ok(())
            }
            Phase::Parting => Err(Ended::Moved),
            Phase::Open | Phase::Left | Phase::Severed(_) => Ok(()),
        }
    }

    fn on_info(&mut self, info: &Info, state: &mut AdapterState) {
        self.limits = Limits::of(info);
        state.servers.learn(&self.server, &info.connect_urls);
        if self.limits != self.reported_limits {
            self.wanted = Some(Purpose::Limits);
        }
        if !info.ldm || self.phase != Phase::Open {
            return;
        }
        tracing::info!(
            server = %self.server.url,
            "the broker is about to stop, connecting to another server"
        );
        self.wanted = Some(Purpose::LameDuck);
    }

    /// Returns the reason why a new connection is needed, if an INFO since the last call gave one:
    /// the server is about to stop, or its limits have changed.
    pub(crate) fn take_wanted(&mut self) -> Option<Purpose> {
        self.wanted.take()
    }

    /// Returns true if the server that sent `info` can replace the current one for this purpose.
    pub(crate) fn is_successor(&self, purpose: Purpose, info: &Info) -> bool {
        match purpose {
            Purpose::Certificates => true,
            Purpose::Limits => Limits::of(info) != self.reported_limits,
            Purpose::LameDuck => info.server_id != self.server_id && !info.ldm,
        }
    }

    /// Unsubscribes everything without loss, because the next connection has the same
    /// subscriptions.
    pub(crate) fn leave_all(&mut self, state: &AdapterState) {
        for (id, _) in state.subscriptions.live() {
            self.out.unsubscribe(id.0);
        }
        self.phase = Phase::Leaving;
        self.ping(PendingPong::Phase);
    }

    /// Returns true if the server has confirmed [`Self::leave_all`], and the connection is only used
    /// for publications.
    pub(crate) fn has_left(&self) -> bool {
        self.phase == Phase::Left
    }

    /// Ends this connection when the server has processed everything.
    pub(crate) fn part(&mut self) {
        self.phase = Phase::Parting;
        self.ping(PendingPong::Phase);
    }

    fn on_error(&mut self, text: String, state: &mut AdapterState) -> Result<(), Ended> {
        match Denial::of(&text) {
            Denial::Permission { operation, subject } => {
                if operation == Operation::Publish || Self::is_news(&subject, state) {
                    state.report(BrokerEvent::PermissionDenied { operation, subject });
                }
                Ok(())
            }
            Denial::SubscriptionLimit => self.on_subscription_limit(text, state),
            Denial::SlowConsumer => {
                self.behind = true;
                Err(Ended::Lost(format!("server error: {text}")))
            }
            Denial::Fatal => Err(Ended::Lost(format!("server error: {text}"))),
        }
    }

    /// Handles the refusal of one subscription: the one whose PONG is next. The connection stays.
    fn on_subscription_limit(
        &mut self,
        text: String,
        state: &mut AdapterState,
    ) -> Result<(), Ended> {
        let Some((PendingPong::Subscribe(id), _)) = self.pending_pongs.front() else {
            // The limit of our account is now below our number of subscriptions, so the server
            // closes the connection.
            return Err(Ended::Lost(format!("server error: {text}")));
        };
        let refused = state.subscriptions.live().find(|(known, _)| known == id);
        let subject = refused.map(|(_, pattern)| pattern.subject().to_owned());
        if let Some(subject) = subject
            && state.denied.insert(*id)
        {
            tracing::warn!(
                subject,
                "the broker rejected a subscription: max_subscriptions is reached"
            );
            state.stats.over_limit.add(1);
            let operation = Operation::Subscribe;
            state.report(BrokerEvent::PermissionDenied { operation, subject });
        }
        Ok(())
    }

    /// Records that a subscription is denied. Returns false if that was already known.
    fn is_news(subject: &str, state: &mut AdapterState) -> bool {
        let ours = state.subscriptions.live().filter(|(_, pattern)| pattern.subject() == subject);
        let (mut known, mut news) = (false, false);
        for (id, _) in ours {
            let new = state.denied.insert(id);
            (known, news) = (known || !new, news || new);
        }
        let news = news || !known;
        if news {
            tracing::warn!(subject, "the broker denied a subscription");
        }
        news
    }

    /// Retries the denied subscriptions, because permissions may have changed. The server ignores
    /// those that it already has.
    fn ask_again(&mut self, state: &mut AdapterState) {
        let again = state.denied.on_tick();
        if again.is_empty() {
            return;
        }
        for (id, pattern) in state.subscriptions.live().filter(|(id, _)| again.contains(id)) {
            self.subscribe(id, pattern);
        }
        self.ping(PendingPong::AskedAgain);
    }

    fn on_asked_again(state: &mut AdapterState) {
        let allowed = state.denied.on_answer();
        let live = state.subscriptions.live().filter(|(id, _)| allowed.contains(id));
        let subjects: Vec<String> = live.map(|(_, pattern)| pattern.subject().to_owned()).collect();
        for subject in subjects {
            tracing::info!(subject, "the broker now allows a subscription that it had denied");
            state.report(BrokerEvent::SubscriptionAllowed { subject });
        }
    }

    /// Handles a pause in reading: the caller must make room first.
    pub(crate) fn on_read_paused(&mut self, state: &AdapterState) {
        self.read_pauses += 1;
        self.behind = true;
        state.stats.read_pauses.add(1);
    }

    /// Handles the end of a pause in reading. The PONG to a PING that is sent now proves that the
    /// server holds back nothing more.
    pub(crate) fn on_read_resumed(&mut self) {
        self.missed = 0;
        let is_asked =
            self.pending_pongs.iter().any(|(pong, _)| matches!(pong, PendingPong::CaughtUp(_)));
        if self.can_write() && !is_asked {
            self.ping(PendingPong::CaughtUp(self.read_pauses));
        }
    }

    /// Checks that the server is alive and sends a PING. Also retries denied subscriptions when it
    /// is time.
    ///
    /// Returns an error after too many ticks without any data from the server.
    pub(crate) fn on_tick(
        &mut self,
        activity: ServerActivity,
        state: &mut AdapterState,
    ) -> Result<(), Ended> {
        match activity {
            ServerActivity::Active => self.missed = 0,
            ServerActivity::Silent => self.missed += 1,
            // A PING of the server may wait unread among its messages. The server also accepts a
            // PONG that arrives before it has asked. A PING of ours would only lengthen the queue
            // of data that we do not read.
            ServerActivity::Unread => {
                if self.can_write() && !self.out.has_remaining() {
                    self.out.pong();
                }
                return Ok(());
            }
        }
        if self.missed > MISSED_MAX {
            return Err(Ended::Lost("the server stopped responding".to_owned()));
        }
        if self.can_write() && self.out.remaining() < WRITE_BYTES_MAX {
            if self.phase == Phase::Open {
                self.ask_again(state);
            }
            self.ping(PendingPong::KeepAlive);
        }
        Ok(())
    }

    /// Handles a failed write. Data that the server sent before can still be read, possibly with
    /// the reason.
    pub(crate) fn on_write_failed(&mut self, reason: String) {
        if self.can_write() {
            self.phase = Phase::Severed(reason);
            self.out = Encoder::default();
        }
    }

    /// Handles the end of the stream. `backlog` is the largest number of bytes that were recently
    /// waiting in the socket.
    pub(crate) fn on_end(&mut self, reason: String, backlog: u64) -> Ended {
        let unanswered =
            self.pending_pongs.front().map_or(0, |(_, asked_at)| self.read_bytes - asked_at);
        self.behind |= unanswered.max(backlog) >= LATE_BYTES_MIN;
        match std::mem::replace(&mut self.phase, Phase::Open) {
            Phase::Severed(first) => Ended::Lost(first),
            Phase::Open | Phase::Closing | Phase::Leaving | Phase::Left | Phase::Parting => {
                Ended::Lost(reason)
            }
        }
    }
}

#[cfg(test)]
mod tests;
