//! The receiving side of a link, which turns messages into events.

use std::{
    fmt,
    pin::{Pin, pin},
    sync::Arc,
    time::Duration,
};

use antiphon_admin::regions::{self, ListComparisonMessage, SealedEntry, SignedEntry};
use antiphon_core::{Advert, Connection, Control, LinkFact, LinkId, OrdersMessage};
use antiphon_proto::{
    ControlIn, decode_sequenced,
    v1::{ControlMessage, DataMessage, control_message, data_message},
};
use bytes::Bytes;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep, timeout};
use tonic::Streaming;

use super::{
    chains::ReceivedChains,
    context::LinkContext,
    entry_budget::EntryBudget,
    expand::{ExpandError, Expander, Frames},
    outbox::ControlItem,
    port::{AdvertRefusal, LinkEvent},
    stats::Meter,
    stream::WireState,
};

/// The reason for the end of a connection that the peer has closed normally.
const CLOSED: &str = "closed by the peer";
/// Time for which the side that closed first keeps a link after the peer has closed too. Its last
/// messages are sent in this time. The peer may have closed at the same moment, and then does not
/// wait for them.
const LINGER: Duration = Duration::from_millis(250);

/// A reader for both connections of one link.
pub(crate) struct Reader<'a> {
    pub(crate) link: LinkId,
    pub(crate) context: &'a LinkContext,
    pub(crate) meter: &'a Meter,
}

impl Reader<'_> {
    /// Reads until either connection ends, and returns the reason, for people. If the peer closes
    /// normally, all messages that are queued for it are sent first.
    pub(crate) async fn read(
        &self,
        control: Streaming<ControlMessage>,
        data: Streaming<DataMessage>,
        expander: Expander,
    ) -> String {
        let mut data = pin!(self.read_data(data, expander));
        let ended = tokio::select! {
            ended = self.read_control(control) => ended,
            reason = &mut data => return format!("data connection: {reason}"),
        };
        if let ControlEnd::InOrder = ended {
            self.take_leave(data).await;
        }
        format!("control connection: {ended}")
    }

    /// Completes a close after the peer has sent its last control message: waits until ours are
    /// written, then lets the side that closed first disconnect first. Data that has not been sent
    /// by then is lost.
    async fn take_leave(&self, data: Pin<&mut impl Future<Output = String>>) {
        let Some(queue) = self.context.registry.control_queue(self.link) else { return };
        let grace = self.context.config.close_grace;
        let written = async {
            // Fails if this side has closed before.
            let answers = queue.send(ControlItem::Close).await.is_ok();
            queue.closed().await;
            sleep(if answers { grace } else { LINGER }).await;
        };
        tokio::select! {
            _ = timeout(grace, written) => {}
            _ = data => {}
        }
    }

    async fn read_control(&self, mut inbound: Streaming<ControlMessage>) -> ControlEnd {
        let mut activity = self.activity(Connection::Control, &self.meter.control);
        let mut chains = ReceivedChains::default();
        let mut budget = EntryBudget::new();
        loop {
            let mut message = match self.next(&mut inbound, &mut activity).await {
                Ok(Some(message)) => message,
                Ok(None) => return ControlEnd::InOrder,
                Err(reason) => return ControlEnd::Broken(reason),
            };
            if let Some(control_message::Body::Adverts(adverts)) = &mut message.body
                && let Err(error) = chains.restore(adverts)
            {
                return ControlEnd::Broken(format!("malformed message: {error}"));
            }
            match ControlIn::try_from(message) {
                Ok(ControlIn::Greeting) => {
                    return ControlEnd::Broken("unexpected second hello".to_owned());
                }
                Ok(message) => {
                    budget.admit(&message).await;
                    self.on_control(message).await;
                }
                Err(error) => return ControlEnd::Broken(format!("malformed message: {error}")),
            }
        }
    }

    async fn on_control(&self, message: ControlIn) {
        let (link, connection) = (self.link, Connection::Control);
        let event = match message {
            ControlIn::Ping(nonce) => LinkEvent::Fact(LinkFact::Ping { link, connection, nonce }),
            ControlIn::Pong(nonce) => LinkEvent::Fact(LinkFact::Pong { link, connection, nonce }),
            ControlIn::Message(mut message) => {
                if let Control::Relayed(relayed) = &mut message {
                    relayed.origin = self.context.notary.origin_of_relayed(relayed);
                }
                LinkEvent::Fact(LinkFact::FromPeer { link, message })
            }
            ControlIn::Gossip(message) => match self.context.registry.gateway(link) {
                Some(gateway) => LinkEvent::Gossip { gateway, message },
                None => return,
            },
            ControlIn::Adverts { sealed, answered } => {
                return self.on_adverts(sealed, answered).await;
            }
            ControlIn::Entries { region, sealed } => {
                let verify = move || sealed.into_iter().filter_map(verify_entry).collect();
                let Some(entries) = self.on_thread(verify).await else { return };
                let message =
                    Control::List(ListComparisonMessage::Entries { key: region, entries });
                LinkEvent::Fact(LinkFact::FromPeer { link, message })
            }
            ControlIn::Orders { key, mut entries } => {
                let notary = Arc::clone(&self.context.notary);
                let verify = move || {
                    entries
                        .iter_mut()
                        .for_each(|it| it.signer = notary.signer_of_order(&it.sealed));
                    entries
                };
                let Some(entries) = self.on_thread(verify).await else { return };
                let message = Control::Orders(OrdersMessage::Entries { key, entries });
                LinkEvent::Fact(LinkFact::FromPeer { link, message })
            }
            ControlIn::Greeting | ControlIn::Unknown => return,
        };
        self.context.events.control(event).await;
    }

    /// Passes on valid adverts. Every peer sends the same adverts, so most are known already.
    async fn on_adverts(&self, sealed: Vec<Bytes>, answered: bool) {
        let mut adverts = Vec::new();
        let mut refusals = Vec::new();
        let Some(verified) = self.verify(sealed).await else { return };
        for result in verified {
            match result {
                Ok(advert) => adverts.extend(advert),
                Err(refusal) => refusals.push(refusal),
            }
        }
        let link = self.link;
        if !refusals.is_empty() {
            self.context.events.control(LinkEvent::AdvertsRefused { link, refusals }).await;
        }
        if answered || !adverts.is_empty() {
            let message = Control::Adverts { adverts, answered };
            self.context
                .events
                .control(LinkEvent::Fact(LinkFact::FromPeer { link, message }))
                .await;
        }
    }

    /// Verifies unknown adverts. Returns `None` during a shutdown.
    async fn verify(
        &self,
        sealed: Vec<Bytes>,
    ) -> Option<Vec<Result<Option<Advert>, AdvertRefusal>>> {
        let notary = Arc::clone(&self.context.notary);
        let known = |advert: &Bytes| notary.known_advert(advert).map(|known| Ok(Some(known)));
        if let Some(known) = sealed.iter().map(known).collect() {
            return Some(known);
        }
        let verify =
            move || sealed.into_iter().map(|advert| notary.verify_advert(advert)).collect();
        self.on_thread(verify).await
    }

    /// Runs a verification on the blocking thread pool, for a few messages at a time. Returns `None`
    /// during a shutdown.
    async fn on_thread<T: Send + 'static>(
        &self,
        verify: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let _turn = self.context.verifying.acquire().await.ok();
        match tokio::task::spawn_blocking(verify).await {
            Ok(verified) => Some(verified),
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Err(_) => None,
        }
    }

    async fn read_data(
        &self,
        mut inbound: Streaming<DataMessage>,
        mut expander: Expander,
    ) -> String {
        let (link, connection) = (self.link, Connection::Data);
        let mut activity = self.activity(connection, &self.meter.data);
        loop {
            let body = match self.next(&mut inbound, &mut activity).await {
                Ok(Some(message)) => message.body,
                Ok(None) => return CLOSED.to_owned(),
                Err(reason) => return reason,
            };
            let event = match body {
                Some(data_message::Body::Batch(batch)) => {
                    match self.on_batch(expander.frames(batch)).await {
                        Ok(()) => continue,
                        Err(error) => return format!("malformed batch: {error}"),
                    }
                }
                Some(data_message::Body::Ping(ping)) => {
                    LinkEvent::Fact(LinkFact::Ping { link, connection, nonce: ping.nonce })
                }
                Some(data_message::Body::Pong(pong)) => {
                    LinkEvent::Fact(LinkFact::Pong { link, connection, nonce: pong.nonce })
                }
                Some(
                    data_message::Body::Hello(_)
                    | data_message::Body::Welcome(_)
                    | data_message::Body::Refusal(_),
                ) => return "unexpected second hello".to_owned(),
                None => continue,
            };
            // Pings measure the round trip of an idle link, so they pass the frames of other links.
            self.context.events.control(event).await;
        }
    }

    async fn on_batch(&self, frames: Result<Frames, ExpandError>) -> Result<(), ExpandError> {
        for frame in frames? {
            let frame = frame?;
            self.meter.received();
            let bytes = frame.end.len();
            let (link, mut arrived) = (self.link, decode_sequenced(frame));
            if let Ok(frame) = &mut arrived.frame {
                let end = frame.verbatim.as_ref();
                frame.origin = end.and_then(|end| self.context.notary.origin_of(end));
            }
            let event = LinkEvent::Fact(LinkFact::Frame { link, arrived });
            self.context.events.frame(event, bytes).await;
        }
        Ok(())
    }

    /// Returns the next message; `None` if the peer closes normally. While only part of a message
    /// has arrived, reports that the peer is alive.
    async fn next<M>(
        &self,
        inbound: &mut Streaming<M>,
        activity: &mut Activity<'_>,
    ) -> Result<Option<M>, String> {
        loop {
            tokio::select! {
                biased;
                message = inbound.message() => {
                    activity.seen = activity.wire.bytes_in();
                    return message.map_err(|status| activity.wire.reason(&status));
                }
                _ = activity.ticks.tick() => {}
            }
            if activity.has_changed() {
                let (link, connection) = (self.link, activity.connection);
                let event = LinkEvent::Fact(LinkFact::Heard { link, connection });
                match connection {
                    Connection::Control => self.context.events.control(event).await,
                    Connection::Data => self.context.events.data(event).await,
                }
            }
        }
    }

    fn activity<'a>(&self, connection: Connection, wire: &'a WireState) -> Activity<'a> {
        let period = self.context.config.heard_period;
        let mut ticks = interval_at(Instant::now() + period, period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Activity { connection, wire, seen: wire.bytes_in(), ticks }
    }
}

/// Returns an entry for the list of regions, unless it or one of its signatures is invalid.
fn verify_entry(sealed: SealedEntry) -> Option<Arc<SignedEntry>> {
    let opened = regions::open(sealed).map(Arc::new);
    opened
        .inspect_err(|error| tracing::debug!(%error, "invalid entry for the list of regions"))
        .ok()
}

/// The end of a control connection.
enum ControlEnd {
    /// The peer has sent all its messages and closed.
    InOrder,
    /// The connection failed for this reason.
    Broken(String),
}

impl fmt::Display for ControlEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InOrder => f.write_str(CLOSED),
            Self::Broken(reason) => f.write_str(reason),
        }
    }
}

/// The state for noticing bytes that arrive on a connection.
struct Activity<'a> {
    connection: Connection,
    wire: &'a WireState,
    /// Number of received bytes at the last message or tick.
    seen: u64,
    ticks: Interval,
}

impl Activity<'_> {
    fn has_changed(&mut self) -> bool {
        let bytes = self.wire.bytes_in();
        std::mem::replace(&mut self.seen, bytes) != bytes
    }
}
