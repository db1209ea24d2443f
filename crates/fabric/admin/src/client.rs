//! The client of the admin service, for the command line and for tests.

mod ssh;

use std::{fmt, io, path::PathBuf, str::FromStr, time::Duration};

use antiphon_core::{
    DrainEnd, DrainStart, Endpoint, ExplainQuery, Explanation, GatewayId, OrderGiven, OrderTerms,
    OrderView, RequestsQuery, RequestsView,
};
use antiphon_https::tcp;
use antiphon_identity::{CredentialFiles, CredentialsError, tls};
use antiphon_proto::{
    SingleConnection,
    admin_v1::{
        ApplyPolicyRequest, AskRequest, AwaitDrainReply, AwaitDrainRequest, DrainReply,
        DrainRequest, ExplainRequest, LogRequest, OrderRequest, RequestsRequest, SnapshotRequest,
        SubmitRegionsRequest, UndrainRequest, admin_client::AdminClient,
    },
};
use http::Uri;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::UnixStream,
};
use tokio_rustls::TlsConnector;
use tonic::{Code, Status};

pub use self::ssh::{SUDO_NAME_PREFIX, SshAddress};
use crate::{
    Answer, PolicyOutcome, Purpose, Question, Report,
    orders::OrderWithTerms,
    regions::{ListFile, Submitted},
};

/// HTTP/2 requests must have an origin, but the gateway ignores it.
const ORIGIN: &str = "http://admin.antiphon.invalid";
/// The time limit for each address of a gateway.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Largest reply, in bytes. A snapshot with thousands of gateways and accounts fits.
const REPLY_BYTES_MAX: usize = 64 << 20;

/// The address of a gateway's admin service: `unix:PATH`, `host:port` or `ssh://…`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    /// A Unix socket.
    Unix(PathBuf),
    /// TCP with certificates on both sides.
    Tcp(Endpoint),
    /// A Unix socket on another machine, which is reached through `ssh`.
    Ssh(SshAddress),
}

/// The error for a text that is not an [`Address`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is neither unix:PATH nor host:port nor ssh://[USER@]HOST[:PORT][/SOCKET]")]
pub struct AddressError {
    /// The text, as given.
    pub text: String,
}

/// The reason why a command to a gateway failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdminError {
    /// The gateway cannot be reached.
    #[error("cannot connect to {address}")]
    Connect {
        /// The address of the gateway.
        address: Address,
        /// The error of the system.
        source: io::Error,
    },
    /// The address is on TCP, but no certificates were given.
    #[error("{address}: an admin address on TCP requires a certificate, a key and a CA")]
    NoCertificate {
        /// The address of the gateway.
        address: Address,
    },
    /// The certificate files cannot be used.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    /// The service at this address does not speak HTTP/2.
    #[error("{address} is not the admin address of a gateway")]
    Protocol {
        /// The address of the gateway.
        address: Address,
        /// The error of the connection.
        source: hyper::Error,
    },
    /// The request is invalid.
    #[error("{}", .0.message())]
    InvalidRequest(Box<Status>),
    /// The gateway rejected the request, or the connection was lost.
    #[error("request to the gateway failed: {}", .0.message())]
    Refused(Box<Status>),
    /// Another gateway, which was asked through this one, did not answer or refused. Also used if
    /// this gateway cannot follow an order or cancel a drain.
    #[error("{0}")]
    Declined(String),
    /// The answer cannot be read. The gateway may run another release.
    #[error("cannot read the gateway's answer")]
    Answer(#[from] serde_json::Error),
}

impl From<Box<Status>> for AdminError {
    /// Converts a status. Only its message is displayed, because the rest repeats it.
    fn from(status: Box<Status>) -> Self {
        Self::Refused(status)
    }
}

/// A connection to one gateway. Clones share it.
#[derive(Clone)]
pub struct Client {
    client: AdminClient<SingleConnection>,
    connection: SingleConnection,
}

impl Client {
    /// Connects to a gateway. TCP requires `tls`, and a Unix socket ignores it. For `ssh://`, the
    /// caller must log in and use [`over`](Self::over).
    pub async fn connect(
        address: &Address,
        tls: Option<&CredentialFiles>,
    ) -> Result<Self, AdminError> {
        let failed = |source| AdminError::Connect { address: address.clone(), source };
        match address {
            Address::Unix(path) => {
                Self::over(UnixStream::connect(path).await.map_err(failed)?, address).await
            }
            Address::Ssh(_) => Err(failed(io::ErrorKind::Unsupported.into())),
            Address::Tcp(endpoint) => {
                let missing = || AdminError::NoCertificate { address: address.clone() };
                let files = tls.ok_or_else(missing)?;
                let own = files.load()?;
                let name = ServerName::try_from(endpoint.host().to_owned());
                let name = name.map_err(|error| failed(io::Error::other(error)))?;
                let connector = TlsConnector::from(tls::admin_client_config(&own));
                let place = (endpoint.host(), endpoint.port());
                let handshake = |tcp| connector.connect(name.clone(), tcp);
                let connected = tcp::open_with(place, CONNECT_TIMEOUT, handshake).await;
                Self::over(connected.map_err(failed)?.map_err(failed)?, address).await
            }
        }
    }

    /// Returns the state of the gateway as JSON with `"schema": "antiphon.snapshot.v1"`.
    pub async fn snapshot_json(&mut self) -> Result<Vec<u8>, AdminError> {
        let reply = self.client.snapshot(snapshot_request()).await.map_err(Box::new)?;
        Ok(reply.into_inner().json.into())
    }

    /// Returns the state of the gateway.
    pub async fn snapshot(&mut self) -> Result<Report, AdminError> {
        Ok(serde_json::from_slice(&self.snapshot_json().await?)?)
    }

    /// Returns true if the gateway answers, even if it rejects the request because the operator lacks
    /// a right.
    pub async fn is_answering(&mut self) -> bool {
        let answer = self.client.snapshot(snapshot_request()).await;
        answer.map_or_else(|status| is_from_gateway(&status), |_| true)
    }

    /// Returns true if the connection has ended.
    pub fn is_closed(&self) -> bool {
        self.connection.0.is_closed()
    }

    /// Tests the connection with one request.
    ///
    /// Returns [`AdminError::Declined`] if the operator has no rights at all, and another error if no
    /// gateway answers.
    pub async fn probe(&mut self) -> Result<(), AdminError> {
        match self.client.snapshot(snapshot_request()).await {
            Err(status) if !is_from_gateway(&status) => Err(Box::new(status).into()),
            // The code is the same for an operator who only lacks the right to read.
            Err(status) if status.message().contains("has no rights") => {
                Err(AdminError::Declined(status.message().to_owned()))
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Returns the gateway's records of requests.
    pub async fn requests(
        &mut self,
        wanted: &RequestsQuery,
    ) -> Result<Answer<RequestsView>, AdminError> {
        let json = serde_json::to_vec(wanted)?.into();
        let reply =
            self.client.requests(RequestsRequest { json }).await.map_err(invalid_or_refused)?;
        Ok(serde_json::from_slice(&reply.into_inner().json)?)
    }

    /// Returns the decisions that the gateway would make about a message.
    ///
    /// Returns [`AdminError::InvalidRequest`] if a name is unknown in the fabric or a value is invalid, else
    /// the same errors as [`snapshot`](Self::snapshot).
    pub async fn explain(
        &mut self,
        asking: &ExplainQuery,
    ) -> Result<Answer<Explanation>, AdminError> {
        let json = serde_json::to_vec(asking)?.into();
        let reply =
            self.client.explain(ExplainRequest { json }).await.map_err(invalid_or_refused)?;
        Ok(serde_json::from_slice(&reply.into_inner().json)?)
    }

    /// Starts a drain with this time limit or the configured one. Returns the limit. `who` is for
    /// the gateway's log.
    pub async fn drain(
        &mut self,
        grace: Option<Duration>,
        who: String,
    ) -> Result<DrainStart, AdminError> {
        let millis = |grace: Duration| u64::try_from(grace.as_millis()).unwrap_or(u64::MAX);
        let request = DrainRequest { grace_ms: grace.map(millis), who };
        let reply = self.client.drain(request).await.map_err(Box::new)?;
        let DrainReply { grace_ms, was_draining } = reply.into_inner();
        Ok(DrainStart { left: Duration::from_millis(grace_ms), was_draining })
    }

    /// Waits until a drain has ended.
    pub async fn drained(&mut self) -> Result<DrainEnd, AdminError> {
        let reply = self.client.await_drain(AwaitDrainRequest {}).await.map_err(Box::new)?;
        let AwaitDrainReply { timed_out, held_messages, unconfirmed } = reply.into_inner();
        Ok(DrainEnd { timed_out, held_messages, unconfirmed })
    }

    /// Applies or tries a policy. `text` contains its name and its text. Without it, the gateway
    /// reads the configured policy file again.
    pub async fn apply_policy(
        &mut self,
        text: Option<(String, String)>,
        purpose: Purpose,
    ) -> Result<PolicyOutcome, AdminError> {
        let (name, text) = text.map_or((String::new(), None), |(name, text)| (name, Some(text)));
        let request = ApplyPolicyRequest { text, name, dry_run: purpose == Purpose::Try };
        let reply = self.client.apply_policy(request).await.map_err(Box::new)?;
        Ok(serde_json::from_slice(&reply.into_inner().json)?)
    }

    /// Gives an order: halts or resumes requests, or takes links out of use or back. Returns all
    /// known orders.
    ///
    /// Returns [`AdminError::InvalidRequest`] if the order is invalid, [`AdminError::Declined`] if the
    /// gateway cannot follow it, and another error if the connection is lost.
    pub async fn order(
        &mut self,
        order: &OrderGiven,
    ) -> Result<Answer<Vec<OrderView>>, AdminError> {
        let json = if order.terms == OrderTerms::Usual {
            serde_json::to_vec(order)?.into()
        } else {
            serde_json::to_vec(&OrderWithTerms { order: order.clone() })?.into()
        };
        let refused = |status: Status| {
            if status.code() != Code::InvalidArgument {
                declined(status)
            } else if matches!(order.terms, OrderTerms::IssuedBy(_))
                && status.message().starts_with("missing field")
            {
                // An earlier release cannot read these terms, and then fails to read a plain order.
                declined(Status::failed_precondition(
                    "--issued-by needs a gateway of 0.12.0 or later: nothing was lifted",
                ))
            } else {
                invalid_or_refused(status)
            }
        };
        let reply = self.client.order(OrderRequest { json }).await.map_err(refused)?;
        Ok(serde_json::from_slice(&reply.into_inner().json)?)
    }

    /// Adds entries to this gateway's list of regions, from where they reach all others, or only
    /// tries them. `who` is for the gateway's log.
    ///
    /// Returns [`AdminError::InvalidRequest`] if an entry is invalid, and another error if the
    /// connection is lost.
    pub async fn submit_regions(
        &mut self,
        file: &ListFile,
        purpose: Purpose,
        who: String,
    ) -> Result<Submitted, AdminError> {
        let dry_run = purpose == Purpose::Try;
        let request = SubmitRegionsRequest { text: file.to_text(), dry_run, who };
        let reply = self.client.submit_regions(request).await.map_err(invalid_or_refused)?;
        Ok(serde_json::from_slice(&reply.into_inner().json)?)
    }

    /// Cancels a drain before the gateway has left the fabric. `who` is for the gateway's log.
    ///
    /// Returns [`AdminError::Declined`] if the gateway is not draining or it is too late to cancel,
    /// and another error if the connection is lost.
    pub async fn undrain(&mut self, who: String) -> Result<(), AdminError> {
        self.client.undrain(UndrainRequest { who }).await.map_err(declined)?;
        Ok(())
    }

    /// Changes the log filter until the process ends. Returns the new filter and the previous one.
    /// If `filter` is `None`, nothing changes.
    pub async fn log(
        &mut self,
        filter: Option<String>,
        who: String,
    ) -> Result<(String, String), AdminError> {
        let request = LogRequest { filter: filter.unwrap_or_default(), who };
        let reply = self.client.log(request).await.map_err(invalid_or_refused)?.into_inner();
        Ok((reply.filter, reply.before))
    }

    /// Asks any gateway of the fabric through this one.
    ///
    /// Returns [`AdminError::Declined`] if that gateway does not answer or refuses,
    /// [`AdminError::Answer`] if its answer is invalid, and another error if the connection is lost.
    pub async fn ask<Q: Question>(
        &mut self,
        gateway: &GatewayId,
        query: &Q,
        timeout: Duration,
    ) -> Result<Q::Reply, AdminError> {
        let request = AskRequest {
            gateway: gateway.to_string(),
            topic: Q::TOPIC.as_str().to_owned(),
            body: serde_json::to_vec(query)?.into(),
            timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
        };
        let reply = self.client.ask(request).await.map_err(declined)?;
        Ok(serde_json::from_slice(&reply.into_inner().json)?)
    }

    /// Uses a stream that leads to the gateway at `address`.
    pub async fn over(
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        address: &Address,
    ) -> Result<Self, AdminError> {
        let (sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
            .await
            .map_err(|source| AdminError::Protocol { address: address.clone(), source })?;
        // The task ends with the client, because the connection closes when its last sender is
        // dropped.
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "the connection to the gateway ended");
            }
        });
        let connection = SingleConnection(sender);
        let client = AdminClient::with_origin(connection.clone(), Uri::from_static(ORIGIN));
        Ok(Self { client: client.max_decoding_message_size(REPLY_BYTES_MAX), connection })
    }
}

fn snapshot_request() -> SnapshotRequest {
    SnapshotRequest { release: env!("CARGO_PKG_VERSION").to_owned() }
}

fn invalid_or_refused(status: Status) -> AdminError {
    let invalid = status.code() == Code::InvalidArgument;
    let kind = if invalid { AdminError::InvalidRequest } else { AdminError::Refused };
    kind(Box::new(status))
}

/// Returns true if the gateway sent this status. If the connection broke during the call, the status
/// has a source. If it broke before, the code is `Unknown`, which gateways do not use.
fn is_from_gateway(status: &Status) -> bool {
    std::error::Error::source(status).is_none() && status.code() != Code::Unknown
}

fn declined(status: Status) -> AdminError {
    let about_other = matches!(status.code(), Code::Unavailable | Code::FailedPrecondition);
    match is_from_gateway(&status) && about_other {
        true => AdminError::Declined(status.message().to_owned()),
        false => AdminError::Refused(Box::new(status)),
    }
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Some(path) = text.strip_prefix("unix:").filter(|path| !path.is_empty()) {
            return Ok(Self::Unix(path.into()));
        }
        let parsed = if text.contains("://") {
            text.parse().ok().map(Self::Ssh)
        } else {
            text.parse().ok().map(Self::Tcp)
        };
        parsed.ok_or_else(|| AddressError { text: text.to_owned() })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(path) => write!(f, "unix:{}", path.display()),
            Self::Tcp(endpoint) => endpoint.fmt(f),
            Self::Ssh(remote) => remote.fmt(f),
        }
    }
}
