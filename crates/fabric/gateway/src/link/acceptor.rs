//! The accepting side of one connection: checks the peer's hello, and accepts or rejects the
//! connection.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use antiphon_core::Connection;
use antiphon_identity::PeerIdentity;
use antiphon_proto::{
    Greeting, Token,
    v1::{self, ControlMessage, DataMessage, control_message, data_message, link_server::Link},
};
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use super::{
    context::LinkContext,
    established::{ControlSide, DataSide, EstablishedLink},
    hello_check::accept_hello,
    outbox::{ControlOutbox, DataItem, DataOutbox},
    peer_certificates::PeerCertificates,
    pending::Pending,
    setup_error::SetupError,
    stats::Meter,
    stream::WireState,
};

/// The accepting side of one connection, whose peer is authenticated.
pub(crate) struct Acceptor {
    pub(crate) context: Arc<LinkContext>,
    pub(crate) peer: PeerIdentity,
    pub(crate) address: String,
    pub(crate) wire: Arc<WireState>,
    /// The peer's certificates, and when the first certificate of either side expires.
    pub(crate) certificates: PeerCertificates,
    /// Ends the connection when cancelled.
    pub(crate) stop: CancellationToken,
    /// Cancelled once the peer's hello has been accepted.
    pub(crate) hello_accepted: CancellationToken,
    /// Cancelled once the connection is part of an established link.
    pub(crate) established: CancellationToken,
    /// True once the connection has carried a call. It may carry only one.
    pub(crate) used: AtomicBool,
}

type Answer<M> = Pin<Box<dyn Stream<Item = Result<M, Status>> + Send>>;

#[tonic::async_trait]
impl Link for Acceptor {
    type ControlStream = Answer<ControlMessage>;
    type DataStream = Answer<DataMessage>;

    async fn control(
        &self,
        request: Request<Streaming<ControlMessage>>,
    ) -> Result<Response<Self::ControlStream>, Status> {
        self.take(Connection::Control)?;
        let mut inbound = request.into_inner();
        let Some(ControlMessage { body: Some(control_message::Body::Hello(hello)) }) =
            inbound.message().await?
        else {
            return Err(Status::invalid_argument("the first message must be a hello"));
        };
        match self.begin(hello, inbound) {
            Ok(outbox) => Ok(Response::new(Box::pin(outbox.map(Ok)))),
            Err(error) => {
                self.context.report(&error, &self.address, Some(&self.peer)).await;
                let body = Some(control_message::Body::Refusal(error.to_peer()));
                Ok(Response::new(only(ControlMessage { body })))
            }
        }
    }

    async fn data(
        &self,
        request: Request<Streaming<DataMessage>>,
    ) -> Result<Response<Self::DataStream>, Status> {
        self.take(Connection::Data)?;
        let mut inbound = request.into_inner();
        let Some(DataMessage { body: Some(data_message::Body::Hello(hello)) }) =
            inbound.message().await?
        else {
            return Err(Status::invalid_argument("the first message must be a data hello"));
        };
        match self.join(&hello, inbound) {
            Ok(outbox) => Ok(Response::new(Box::pin(outbox.map(Ok)))),
            Err(error) => {
                self.context.report(&error, &self.address, Some(&self.peer)).await;
                let body = Some(data_message::Body::Refusal(error.to_peer()));
                Ok(Response::new(only(DataMessage { body })))
            }
        }
    }
}

impl Acceptor {
    /// Takes the connection for its only call.
    fn take(&self, connection: Connection) -> Result<(), Status> {
        if self.used.swap(true, Ordering::Relaxed) {
            return Err(Status::failed_precondition("only one call per connection is allowed"));
        }
        self.wire.socket.tune_for(connection);
        Ok(())
    }

    /// Accepts a control connection if its hello is valid, and waits for the data connection in a
    /// new task.
    fn begin(
        &self,
        hello: v1::Hello,
        inbound: Streaming<ControlMessage>,
    ) -> Result<ControlOutbox, SetupError> {
        let context = &self.context;
        let padding =
            if hello.padding.is_empty() { Bytes::new() } else { self.wire.socket.padding() };
        let peer = accept_hello(&context.own, hello, &self.peer)?;
        let (queue, control_queue) = mpsc::channel(context.config.control_queue_max);
        let (data, data_queue) = mpsc::channel(context.config.data_queue_max);
        let (joined, join) = oneshot::channel();
        let token = context.pending.insert(Pending {
            identity: self.peer.clone(),
            joined,
            queue: data_queue,
            control: Arc::clone(&self.wire),
        })?;
        let hello = Some(v1::Hello { padding, ..(&context.own).into() });
        let welcome = control_message::Body::Welcome(v1::Welcome { hello, token: token.into() });
        let outbox = ControlOutbox::new(welcome, control_queue, Arc::clone(&context.notary));
        let stop_on_drop = self.stop.clone().drop_guard();
        let control = ControlSide { inbound, queue, stop_on_drop };
        let waiting = Waiting {
            peer,
            address: self.address.clone(),
            token,
            control,
            data,
            established: self.established.clone(),
            ended: self.stop.clone(),
            certificates: self.certificates.clone(),
        };
        self.hello_accepted.cancel();
        context.tasks.spawn("link", waiting.run(Arc::clone(context), join));
        Ok(outbox)
    }

    /// Accepts a data connection, and joins it to the control connection that waits for it.
    fn join(
        &self,
        hello: &v1::DataHello,
        inbound: Streaming<DataMessage>,
    ) -> Result<DataOutbox, SetupError> {
        let token = Token::try_from(&hello.token)
            .map_err(|error| SetupError::refused("unknown-token", error.to_string()))?;
        let Pending { joined, queue, control, .. } =
            self.context.pending.take(token, &self.peer)?;
        let meter = Arc::new(Meter::new(control, Arc::clone(&self.wire)));
        let welcome = data_message::Body::Welcome(v1::DataWelcome {});
        let outbox = DataOutbox::new(
            welcome,
            queue,
            (&self.context.config, &self.context.notary),
            Arc::clone(&meter),
        );
        let stop_on_drop = self.stop.clone().drop_guard();
        joined
            .send(DataSide {
                inbound,
                meter,
                certificates: self.certificates.clone(),
                stop_on_drop,
            })
            .map_err(|_| SetupError::unreachable("the control connection has ended"))?;
        self.hello_accepted.cancel();
        self.established.cancel();
        Ok(outbox)
    }
}

/// A control connection that waits for its data connection.
struct Waiting {
    peer: Greeting,
    address: String,
    token: Token,
    control: ControlSide,
    data: mpsc::Sender<DataItem>,
    established: CancellationToken,
    ended: CancellationToken,
    certificates: PeerCertificates,
}

impl Waiting {
    async fn run(self, context: Arc<LinkContext>, join: oneshot::Receiver<DataSide>) {
        // The timeout for the whole setup ends the connection, and so this wait.
        let joined = tokio::select! {
            biased;
            joined = join => joined.ok(),
            () = self.ended.cancelled() => None,
        };
        let Some(mut data) = joined else {
            context.pending.forget(self.token);
            return;
        };
        data.certificates = self.certificates.join(data.certificates);
        self.established.cancel();
        let link = EstablishedLink {
            peer: self.peer.hello,
            dialed: None,
            address: self.address,
            control: self.control,
            data,
            data_queue: self.data,
        };
        link.run(context).await;
    }
}

/// Returns a stream with a single message.
fn only<M: Send + 'static>(message: M) -> Answer<M> {
    Box::pin(stream::iter([Ok(message)]))
}
