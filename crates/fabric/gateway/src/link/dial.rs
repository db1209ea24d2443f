//! Dials a gateway, and opens both connections of a link.

use std::{future::Future, sync::Arc, time::Duration};

use antiphon_core::{Connection, DialTarget, Endpoint};
use antiphon_proto::{
    Greeting, Token,
    v1::{self, ControlMessage, DataMessage, control_message, data_message},
};
use bytes::Bytes;
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tonic::{Response, Status, Streaming};

use super::{
    context::LinkContext,
    established::{ControlSide, DataSide, EstablishedLink},
    hello_check::{accept_answer, accept_hello},
    http2,
    outbox::{ControlOutbox, DataItem, DataOutbox},
    peer_certificates::PeerCertificates,
    port::{LinkEvent, Via},
    setup_error::SetupError,
    stats::Meter,
    stream::{Side, WireState},
    transport::{Authenticated, Destination, Dialer},
};

/// Time after which a link with small packets tries full ones: first, and after each failure.
const FULL_SIZE_FIRST: Duration = Duration::from_secs(5);
const FULL_SIZE_AGAIN: Duration = Duration::from_secs(300);

/// A request to dial.
#[derive(Debug)]
pub(crate) struct Dial {
    pub(crate) target: DialTarget,
    pub(crate) endpoint: Endpoint,
    pub(crate) via: Via,
    pub(crate) purpose: Purpose,
    /// Cancelled when the link is no longer needed, and when the setup has ended.
    pub(crate) over: CancellationToken,
}

/// The purpose of a dial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Open a link.
    Link,
    /// Find out whether the address can be reached.
    Try,
}

/// A control connection on which both sides have sent their hello.
struct GreetedConnection {
    peer: Greeting,
    token: Bytes,
    identity: antiphon_identity::PeerIdentity,
    certificates: PeerCertificates,
    wire: Arc<WireState>,
    control: ControlSide,
}

impl Dial {
    /// Dials the target.
    pub(crate) async fn run(self, context: Arc<LinkContext>, dialer: Dialer) {
        match self.purpose {
            Purpose::Link => self.open_link(context, dialer).await,
            // Boxed, so that links need no memory for it.
            Purpose::Try => Box::pin(self.only_try(&context, &dialer)).await,
        }
    }

    /// Connects, and disconnects at once. Reports whether the address could be reached. A peer that
    /// answers but is rejected can be reached.
    async fn only_try(self, context: &LinkContext, dialer: &Dialer) {
        let DialTarget::Member { gateway, .. } = &self.target else { return };
        let dialled = dialer.dial(self.destination(context, self.segment_bytes_max(context)));
        let failure = match timeout(context.config.setup_timeout, dialled).await {
            Ok(Err(error @ (SetupError::Unreachable { .. } | SetupError::Hung { .. }))) => {
                Some(error.to_string())
            }
            Ok(_) => None,
            Err(_) => Some("timed out".to_owned()),
        };
        self.over.cancel();
        context.events.control(LinkEvent::Tried { gateway: gateway.clone(), failure }).await;
    }

    /// Opens a link, and runs it if it comes up.
    async fn open_link(self, context: Arc<LinkContext>, dialer: Dialer) {
        let destination = self.destination(&context, self.segment_bytes_max(&context));
        // Boxed, so that the memory of the setup is freed before the link runs in this future.
        let outcome = Box::pin(self.set_up(&context, &dialer, destination, &self.over)).await;
        self.over.cancel();
        match (outcome, destination.segment_bytes_max) {
            (Ok(link), None) => link.run(context).await,
            (Ok(link), Some(bytes)) => {
                let meter = Arc::clone(&link.data.meter);
                let on_hung = || meter.note_small_segments(bytes);
                tokio::select! {
                    () = link.run(Arc::clone(&context)) => {}
                    () = Box::pin(self.regain_full_size(&context, &dialer, on_hung)) => {}
                }
            }
            (Err(error), _) => {
                let error = dialer.explain(error);
                if matches!(error, SetupError::Hung { .. }) {
                    context.packet_sizes.on_hung(&self.endpoint);
                }
                context.report(&error, &self.endpoint.to_string(), None).await;
                let failure = error.dial_failure();
                let event = LinkEvent::DialFailed {
                    target: self.target.clone(),
                    failure,
                    cause: error.cause(),
                };
                context.events.control(event).await;
            }
        }
    }

    /// Dials with packets of full size beside a link that has small ones, until that works. The new
    /// link then replaces the old one. Never returns.
    ///
    /// Setups also hang if the peer is stopped. Only one that hangs beside a working link shows
    /// that the line drops large packets; `on_hung` is called for each.
    async fn regain_full_size(
        &self,
        context: &Arc<LinkContext>,
        dialer: &Dialer,
        on_hung: impl Fn(),
    ) {
        sleep(FULL_SIZE_FIRST).await;
        let never = CancellationToken::new();
        let link = loop {
            match self.set_up(context, dialer, self.destination(context, None), &never).await {
                Ok(link) => break link,
                Err(SetupError::Hung { .. }) => on_hung(),
                Err(error) => tracing::debug!(%error, "cannot try packets of full size"),
            }
            sleep(FULL_SIZE_AGAIN).await;
        };
        context.packet_sizes.on_repaired(&self.endpoint);
        context.tasks.spawn("link", link.run(Arc::clone(context)));
        std::future::pending().await
    }

    fn segment_bytes_max(&self, context: &LinkContext) -> Option<u32> {
        context.packet_sizes.segment_bytes_max(&self.endpoint)
    }

    fn destination<'a>(
        &'a self,
        context: &'a LinkContext,
        segment_bytes_max: Option<u32>,
    ) -> Destination<'a> {
        let limit = match &self.target {
            DialTarget::Seed { .. } => None,
            DialTarget::Member { gateway, .. } => context.config.limit_for(gateway),
        };
        Destination { endpoint: &self.endpoint, via: self.via, limit, segment_bytes_max }
    }

    /// Opens both connections of a link, unless it is `abandoned` in time.
    async fn set_up(
        &self,
        context: &LinkContext,
        dialer: &Dialer,
        destination: Destination<'_>,
        abandoned: &CancellationToken,
    ) -> Result<EstablishedLink, SetupError> {
        let setup = async {
            let connected =
                abandoned.run_until_cancelled(self.connect(context, dialer, destination));
            let (greeted, connection) = connected.await.ok_or(SetupError::Abandoned)??;
            // The peer changes to the new link as soon as it has the next hello. To abandon the setup
            // after that would end the old link too.
            let (data_queue, queue) = mpsc::channel(context.config.data_queue_max);
            let data = data(context, connection, &greeted, queue).await?;
            let GreetedConnection { peer, control, .. } = greeted;
            let dialed = Some(self.target.clone());
            let address = self.endpoint.to_string();
            Ok(EstablishedLink { peer: peer.hello, dialed, address, control, data, data_queue })
        };
        let outcome = timeout(context.config.setup_timeout, setup).await;
        outcome.unwrap_or_else(|_| Err(SetupError::unreachable("link setup timed out")))
    }

    /// Returns the control connection after its hellos, and the data connection before its own.
    async fn connect(
        &self,
        context: &LinkContext,
        dialer: &Dialer,
        destination: Destination<'_>,
    ) -> Result<(GreetedConnection, Authenticated), SetupError> {
        let greeted = self.control(context, dialer.dial(destination).await?).await?;
        let advertised = &greeted.peer.hello.endpoint;
        let endpoint = context.config.dial.get(&greeted.peer.hello.gateway).unwrap_or(advertised);
        let limit = context.config.limit_for(&greeted.peer.hello.gateway);
        let connection = dialer.dial(Destination { endpoint, limit, ..destination }).await?;
        if connection.peer != greeted.identity {
            let detail =
                format!("{endpoint} presented {}, expected {}", connection.peer, greeted.identity);
            return Err(SetupError::refused("data-elsewhere", detail));
        }
        Ok((greeted, connection))
    }

    async fn control(
        &self,
        context: &LinkContext,
        connection: Authenticated,
    ) -> Result<GreetedConnection, SetupError> {
        let Authenticated { io, wire, peer: identity, certificates, .. } = connection;
        wire.socket.tune_for(Connection::Control);
        let stop = context.tasks.stop_token();
        let stop_on_drop = stop.clone().drop_guard();
        let bytes_max = context.config.message_bytes_max;
        let client = http2::connect(io, bytes_max, &context.tasks, stop).await;
        let mut client = client.map_err(|error| wire.failure().unwrap_or(error))?;
        let (queue, waiting) = mpsc::channel(context.config.control_queue_max);
        let hello = v1::Hello { padding: wire.socket.padding(), ..(&context.own).into() };
        let hello = control_message::Body::Hello(hello);
        let outbox = ControlOutbox::new(hello, waiting, Arc::clone(&context.notary));
        let (answer, inbound) = first(client.control(outbox), &wire).await?;
        let welcome = match answer {
            ControlMessage { body: Some(control_message::Body::Welcome(welcome)) } => welcome,
            ControlMessage { body: Some(control_message::Body::Refusal(refusal)) } => {
                return Err(SetupError::from_peer(&refusal));
            }
            ControlMessage { .. } => {
                return Err(SetupError::refused("malformed-hello", "expected a welcome message"));
            }
        };
        let hello = welcome.hello.unwrap_or_default();
        let peer = accept_hello(&context.own, hello, &identity)?;
        accept_answer(&self.target, &peer)?;
        Token::try_from(&welcome.token)
            .map_err(|error| SetupError::refused("malformed-hello", error.to_string()))?;
        let control = ControlSide { inbound, queue, stop_on_drop };
        Ok(GreetedConnection { peer, token: welcome.token, identity, certificates, wire, control })
    }
}

async fn data(
    context: &LinkContext,
    connection: Authenticated,
    greeted: &GreetedConnection,
    queue: mpsc::Receiver<DataItem>,
) -> Result<DataSide, SetupError> {
    let Authenticated { io, wire, certificates, .. } = connection;
    wire.socket.tune_for(Connection::Data);
    let stop = context.tasks.stop_token();
    let stop_on_drop = stop.clone().drop_guard();
    let bytes_max = context.config.message_bytes_max;
    let client = http2::connect(io, bytes_max, &context.tasks, stop).await;
    let mut client = client.map_err(|error| wire.failure().unwrap_or(error))?;
    let meter = Arc::new(Meter::new(Arc::clone(&greeted.wire), Arc::clone(&wire)));
    let hello = data_message::Body::Hello(v1::DataHello { token: greeted.token.clone() });
    let outbox =
        DataOutbox::new(hello, queue, (&context.config, &context.notary), Arc::clone(&meter));
    let (answer, inbound) = first(client.data(outbox), &wire).await?;
    match answer {
        DataMessage { body: Some(data_message::Body::Welcome(v1::DataWelcome {})) } => {
            let certificates = greeted.certificates.clone().join(certificates);
            Ok(DataSide { inbound, meter, certificates, stop_on_drop })
        }
        DataMessage { body: Some(data_message::Body::Refusal(refusal)) } => {
            Err(SetupError::from_peer(&refusal))
        }
        DataMessage { .. } => {
            Err(SetupError::refused("malformed-hello", "expected a welcome message"))
        }
    }
}

/// Makes a call, and reads the first message of the response.
async fn first<M>(
    call: impl Future<Output = Result<Response<Streaming<M>>, Status>>,
    wire: &WireState,
) -> Result<(M, Streaming<M>), SetupError> {
    let broken = |status: &Status| {
        wire.failure().unwrap_or_else(|| SetupError::unreachable(wire.reason(status)))
    };
    let answer = async {
        let mut inbound = call.await.map_err(|status| broken(&status))?.into_inner();
        match inbound.message().await {
            Ok(Some(message)) => Ok((message, inbound)),
            Ok(None) => Err(SetupError::unreachable("the connection closed before the hello")),
            Err(status) => Err(broken(&status)),
        }
    };
    wire.while_progressing(Side::Dialling, Box::pin(answer)).await
}
