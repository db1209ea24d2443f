//! The `antiphon.admin.v1` service, which answers operators' commands. It listens on a Unix socket,
//! or on TCP with certificates on both sides. Each operator has [`Rights`].

mod connections;
mod listener;
mod operators;
mod socket;
mod sudo;

use std::{convert::Infallible, pin::pin, sync::Arc, time::Duration};

use antiphon_admin::{
    ForgetScope, OUTDATED, Purpose, Question, ReloadQuery, Right, Rights, Topic,
    orders::OrderWithTerms, regions::ListFile,
};
use antiphon_core::{
    AskFailure, DrainEnd, DrainStart, FOREVER, OrderError, OrderGiven, OrderTerms, Release,
    RequestsQuery, Stop,
};
use antiphon_proto::admin_v1::{
    ApplyPolicyReply, ApplyPolicyRequest, AskReply, AskRequest, AwaitDrainReply, AwaitDrainRequest,
    DrainReply, DrainRequest, ExplainReply, ExplainRequest, LogReply, LogRequest, OrderReply,
    OrderRequest, RequestsReply, RequestsRequest, SnapshotReply, SnapshotRequest,
    SubmitRegionsReply, SubmitRegionsRequest, UndrainReply, UndrainRequest,
    admin_server::{Admin, AdminServer},
};
use bytes::Bytes;
use hyper::{body::Incoming, server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use serde::{Serialize, de::DeserializeOwned};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::watch,
    task::{JoinSet, spawn_blocking},
    time::timeout,
};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, body::Body};

use self::connections::{Connections, Refusal};
use crate::{
    audit::AuditLog,
    operator::{log, policies::Policies},
    shell::{EncodedQuestion, Shell, ShellGone, ShellHandle},
};

pub use listener::{AdminListenError, AdminListener};
pub(crate) use operators::Operators;

/// Most open calls on one connection.
const CALLS_MAX: u32 = 32;
/// Largest request, in bytes. A list of a thousand regions fits.
const REQUEST_BYTES_MAX: usize = 8 << 20;
/// Longest name of an operator that is logged, in characters.
const WHO_MAX: usize = 256;
/// Interval between pings, which detect connections that were lost.
const KEEP_ALIVE: Duration = Duration::from_secs(20);
/// Time in which a refused operator can read the reason.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time in which the last answers are sent, such as the result of a drain.
const LAST_ANSWERS_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves connections until cancelled.
pub(crate) async fn serve(
    mut listener: AdminListener,
    service: Service,
    cancelled: CancellationToken,
) {
    let service =
        AdminServer::from_arc(Arc::new(service)).max_decoding_message_size(REQUEST_BYTES_MAX);
    let connections = Connections::new();
    let mut tasks = JoinSet::new();
    let accept = async {
        loop {
            let accepted = connections.accept().await;
            let incoming = listener.accept().await;
            let (service, connections) = (service.clone(), connections.clone());
            let operators = listener.operators.clone();
            let cancelled = cancelled.clone();
            tasks.spawn(async move {
                let Some((stream, peer)) = incoming.open().await else { return };
                match connections.admit(&operators.find(&peer), accepted) {
                    Ok(slot) => {
                        let operator = move || operators.find(&peer);
                        answer(stream, operator, service, &cancelled).await;
                        drop(slot);
                    }
                    Err(refusal) => refuse(stream, refusal).await,
                }
            });
            while tasks.try_join_next().is_some() {}
        }
    };
    cancelled.run_until_cancelled(accept).await.unwrap_or(());
    drop(listener);
    let answered = async { while tasks.join_next().await.is_some() {} };
    timeout(LAST_ANSWERS_TIMEOUT, answered).await.ok();
}

async fn answer(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    operator: impl Fn() -> Operator + Send,
    service: AdminServer<Service>,
    cancelled: &CancellationToken,
) {
    let calls = service_fn(move |mut request: http::Request<Incoming>| {
        let mut service = service.clone();
        // A reload may have changed the rights since the connection was opened.
        request.extensions_mut().insert(operator());
        async move { tower::Service::call(&mut service, request).await }
    });
    let mut connection = pin!(http2().serve_connection(TokioIo::new(stream), calls));
    let ended = match cancelled.run_until_cancelled(connection.as_mut()).await {
        Some(ended) => ended,
        None => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "an operator's connection ended");
    }
}

/// Answers all calls on a connection with the reason why it is refused, without reading them.
async fn refuse(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    Refusal { status, slot }: Refusal,
) {
    tracing::warn!(reason = status.message(), "refused an operator");
    if slot.is_none() {
        return;
    }
    let calls = service_fn(move |_: http::Request<Incoming>| {
        let answer = status.clone().into_http::<Body>();
        async move { Ok::<_, Infallible>(answer) }
    });
    let connection = http2().serve_connection(TokioIo::new(stream), calls);
    if let Ok(Err(error)) = timeout(REFUSAL_TIMEOUT, connection).await {
        tracing::debug!(%error, "a refused operator's connection ended");
    }
}

fn http2() -> http2::Builder<TokioExecutor> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEP_ALIVE)
        .max_concurrent_streams(CALLS_MAX);
    builder
}

/// The implementation of the admin service.
pub(crate) struct Service {
    pub(crate) shell: ShellHandle,
    pub(crate) policies: Policies,
    /// The default time limit for a drain.
    pub(crate) drain_grace: watch::Receiver<Duration>,
    pub(crate) audit: AuditLog,
}

/// The operator of a connection, as identified by the system or by the certificate.
#[derive(Clone, Debug)]
pub(crate) struct Operator {
    name: String,
    rights: Rights,
}

impl Operator {
    /// Returns the operator's name for logs, together with the name in the request, if there is one.
    fn claiming(&self, claimed: &str) -> String {
        let claimed: String = claimed.chars().filter(|c| !c.is_control()).take(WHO_MAX).collect();
        let name = &self.name;
        if claimed.is_empty() { name.clone() } else { format!("{name}, as {claimed}") }
    }
}

/// Returns the operator who made a call, or an error if the operator lacks this right.
fn authorize<T>(request: &Request<T>, right: Right) -> Result<&Operator, Status> {
    let operator = request.extensions().get::<Operator>();
    let operator = operator.ok_or_else(|| Status::permission_denied("unknown operator"))?;
    if operator.rights.include(right) {
        return Ok(operator);
    }
    let name = &operator.name;
    Err(Status::permission_denied(format!("{name} lacks the right {right} ([admin.rights])")))
}

impl Service {
    /// Answers a call that asks this gateway about one topic. Unlike `Ask`, it does not queue behind
    /// the questions of other gateways, and reports an invalid query as such.
    async fn answer_here<Q: Question>(
        &self,
        request: &Request<impl Sync>,
        body: &[u8],
        answer: fn(&Shell, &Q) -> Result<Q::Reply, String>,
    ) -> Result<Bytes, Status> {
        authorize(request, Q::TOPIC.right())?;
        let query = read(body)?;
        let reply = self.shell.call(move |shell| answer(shell, &query)).await.map_err(gone)?;
        let reply = reply.map_err(Status::invalid_argument)?;
        to_json(&reply)
    }
}

#[tonic::async_trait]
impl Admin for Service {
    async fn snapshot(
        &self,
        request: Request<SnapshotRequest>,
    ) -> Result<Response<SnapshotReply>, Status> {
        authorize(&request, Topic::Report.right())?;
        if Release::is_refused(&request.get_ref().release) {
            return Err(Status::failed_precondition(format!("this command {OUTDATED}")));
        }
        let report = self.shell.report().await.map_err(gone)?;
        let json = to_json(&*report)?;
        Ok(Response::new(SnapshotReply { json }))
    }

    async fn requests(
        &self,
        request: Request<RequestsRequest>,
    ) -> Result<Response<RequestsReply>, Status> {
        let answer = |shell: &Shell, query: &RequestsQuery| Ok(shell.requests(query));
        let json = self.answer_here(&request, &request.get_ref().json, answer).await?;
        Ok(Response::new(RequestsReply { json }))
    }

    async fn explain(
        &self,
        request: Request<ExplainRequest>,
    ) -> Result<Response<ExplainReply>, Status> {
        let json = self.answer_here(&request, &request.get_ref().json, Shell::explain).await?;
        Ok(Response::new(ExplainReply { json }))
    }

    async fn drain(&self, request: Request<DrainRequest>) -> Result<Response<DrainReply>, Status> {
        let who = authorize(&request, Right::Change)?.claiming(&request.get_ref().who);
        let grace_ms = request.into_inner().grace_ms;
        let grace = grace_ms.map_or(*self.drain_grace.borrow(), Duration::from_millis);
        self.audit.note(&who, "drain", &format!("within {} ms", grace.as_millis()));
        let DrainStart { left, was_draining } = match self.shell.drain(Some(grace)).await {
            Ok(start) => start,
            // An earlier drain has just ended.
            Err(ShellGone) => DrainStart { left: Duration::ZERO, was_draining: true },
        };
        let grace_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        Ok(Response::new(DrainReply { grace_ms, was_draining }))
    }

    async fn await_drain(
        &self,
        request: Request<AwaitDrainRequest>,
    ) -> Result<Response<AwaitDrainReply>, Status> {
        authorize(&request, Right::Change)?;
        let DrainEnd { timed_out, held_messages, unconfirmed } =
            self.shell.drained().await.map_err(gone)?;
        Ok(Response::new(AwaitDrainReply { timed_out, held_messages, unconfirmed }))
    }

    async fn order(&self, request: Request<OrderRequest>) -> Result<Response<OrderReply>, Status> {
        let json = &request.get_ref().json;
        let mut order = match read::<OrderWithTerms>(json) {
            Ok(wrapped) => wrapped.order,
            Err(_) => read(json)?,
        };
        order.by = authorize(&request, Right::Change)?.claiming(&order.by);
        let (by, verb, detail) = (order.by.clone(), verb(&order), detail(&order));
        let known = self.shell.order(order).await.map_err(gone)?.map_err(not_taken)?;
        self.audit.note(&by, verb, &detail);
        Ok(Response::new(OrderReply { json: to_json(&known)? }))
    }

    async fn submit_regions(
        &self,
        request: Request<SubmitRegionsRequest>,
    ) -> Result<Response<SubmitRegionsReply>, Status> {
        let who = authorize(&request, Right::Change)?.claiming(&request.get_ref().who);
        let SubmitRegionsRequest { text, dry_run, .. } = request.into_inner();
        let file = spawn_blocking(move || ListFile::parse(&text)).await;
        let file = file.map_err(|panic| Status::internal(panic.to_string()))?;
        let file = file.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let entries = file.entries.into_iter().map(Arc::new).collect();
        let purpose = if dry_run { Purpose::Try } else { Purpose::Apply };
        let submit = move |shell: &mut Shell| shell.submit_regions(entries, purpose);
        let (submitted, written) = self.shell.call(submit).await.map_err(gone)?;
        written.await;
        if !dry_run && submitted.refused.is_empty() {
            let regions: Vec<&str> = submitted.changed.iter().map(|it| it.as_str()).collect();
            self.audit.note(&who, "region", &format!("entries of {}", regions.join(", ")));
        }
        Ok(Response::new(SubmitRegionsReply { json: to_json(&submitted)? }))
    }

    async fn undrain(
        &self,
        request: Request<UndrainRequest>,
    ) -> Result<Response<UndrainReply>, Status> {
        let who = authorize(&request, Right::Change)?.claiming(&request.get_ref().who);
        self.audit.note(&who, "undrain", "");
        if !self.shell.call(Shell::undrain).await.map_err(gone)? {
            return Err(Status::failed_precondition("not draining, or too late to cancel"));
        }
        Ok(Response::new(UndrainReply {}))
    }

    async fn log(&self, request: Request<LogRequest>) -> Result<Response<LogReply>, Status> {
        let changes = !request.get_ref().filter.is_empty();
        let operator = authorize(&request, if changes { Right::Change } else { Right::Read })?;
        let who = operator.claiming(&request.get_ref().who);
        let filter = request.into_inner().filter;
        let before = log::filter()
            .ok_or_else(|| Status::unavailable("the gateway has not set up this log"))?;
        if !changes {
            return Ok(Response::new(LogReply { filter: before.clone(), before }));
        }
        log::set_filter(&filter).map_err(|error| Status::invalid_argument(error.to_string()))?;
        self.audit.note(&who, "log-level", &format!("from {before} to {filter}"));
        Ok(Response::new(LogReply { filter, before }))
    }

    async fn ask(&self, request: Request<AskRequest>) -> Result<Response<AskReply>, Status> {
        // An unknown topic is passed on, because the other gateway may run a later release.
        let topic = Topic::named(&request.get_ref().topic);
        let operator = authorize(&request, topic.map_or(Right::Read, Topic::right))?;
        let AskRequest { gateway, topic: name, mut body, timeout_ms } = request.get_ref().clone();
        if topic == Some(Topic::Reload) {
            // Only this gateway knows who the operator is.
            let query: ReloadQuery = read(&body)?;
            body = to_json(&ReloadQuery { by: operator.claiming(&query.by), ..query })?;
        } else if topic == Some(Topic::Forget) {
            let antiphon_admin::ForgetQuery { region, scope, by, .. } = read(&body)?;
            let part = match scope {
                ForgetScope::Region => String::new(),
                ForgetScope::AbsentNodes => "lost nodes of ".to_owned(),
                ForgetScope::Nodes(names) => {
                    format!("nodes {} of ", Vec::from_iter(names).join(", "))
                }
            };
            self.audit.note(
                &operator.claiming(&by),
                "forget",
                &format!("{part}{region} at {gateway}"),
            );
        } else if topic == Some(Topic::ForgetGateway) {
            let antiphon_admin::ForgetGatewayQuery { gateway: gone, by, .. } = read(&body)?;
            self.audit.note(
                &operator.claiming(&by),
                "forget",
                &format!("gateway {gone} at {gateway}"),
            );
        }
        let to = gateway.parse().map_err(|error| Status::invalid_argument(format!("{error}")))?;
        let timeout = Duration::from_millis(timeout_ms);
        let question = EncodedQuestion { to, topic: name, body, timeout };
        let json = self.shell.ask(question).await.map_err(gone)?.map_err(unanswered)?;
        Ok(Response::new(AskReply { json: json.into() }))
    }

    async fn apply_policy(
        &self,
        request: Request<ApplyPolicyRequest>,
    ) -> Result<Response<ApplyPolicyReply>, Status> {
        let tries = request.get_ref().dry_run;
        let operator = authorize(&request, if tries { Right::Audit } else { Right::Change })?;
        let who = operator.claiming("");
        let ApplyPolicyRequest { text, name, dry_run } = request.into_inner();
        let purpose = if dry_run { Purpose::Try } else { Purpose::Apply };
        let outcome = match text {
            None => self.policies.reload(purpose, &who).await,
            Some(text) => self.policies.apply((name, text), purpose, &who).await,
        };
        Ok(Response::new(ApplyPolicyReply { json: to_json(&outcome.map_err(gone)?)? }))
    }
}

/// Returns the command that gives this order, for the audit log.
fn verb(order: &OrderGiven) -> &'static str {
    let (stopped, lifted) = match &order.stop {
        Stop::Collective { .. } | Stop::Caller { .. } | Stop::Pair { .. } => ("halt", "resume"),
        Stop::Link { .. } => ("link-down", "link-up"),
        Stop::Forwarding { .. } => ("observe-on", "observe-off"),
    };
    if order.is_stop { stopped } else { lifted }
}

fn detail(order: &OrderGiven) -> String {
    let lasts = order.lasts.map(|lasts| {
        if lasts == FOREVER { " forever".to_owned() } else { format!(" for {} s", lasts.as_secs()) }
    });
    let reason: String = order.reason.chars().filter(|c| !c.is_control()).collect();
    let why = if reason.is_empty() { String::new() } else { format!(": {reason}") };
    let terms = match &order.terms {
        OrderTerms::Usual => String::new(),
        OrderTerms::OwnOnly => " (--own)".to_owned(),
        OrderTerms::NoShorten => " (--no-shorten)".to_owned(),
        OrderTerms::IssuedBy(region) => format!(" (--issued-by {region})"),
    };
    format!("{}{}{terms}{why}", order.stop, lasts.unwrap_or_default())
}

fn not_taken(error: OrderError) -> Status {
    match error {
        OrderError::SameRegion(_) | OrderError::NotExported(_) => {
            Status::invalid_argument(error.to_string())
        }
        OrderError::Full(_)
        | OrderError::NothingHolds(_)
        | OrderError::NoOwnHalt(_)
        | OrderError::NoHaltOf(..)
        | OrderError::TheirsToLift(..)
        | OrderError::AtSpoke(..)
        | OrderError::TheirHalt(..) => Status::failed_precondition(error.to_string()),
    }
}

fn unanswered(failure: AskFailure) -> Status {
    match failure {
        AskFailure::NoRoute | AskFailure::Suspect | AskFailure::Late | AskFailure::Busy => {
            Status::unavailable(failure.to_string())
        }
        AskFailure::Refused(reason) => Status::failed_precondition(reason),
    }
}

fn read<T: DeserializeOwned>(json: &[u8]) -> Result<T, Status> {
    serde_json::from_slice(json).map_err(|error| Status::invalid_argument(error.to_string()))
}

fn to_json(answer: &impl Serialize) -> Result<Bytes, Status> {
    let json = serde_json::to_vec(answer).map_err(|error| {
        tracing::error!(%error, "cannot write an answer as JSON");
        Status::internal("cannot write the answer as JSON")
    })?;
    Ok(json.into())
}

fn gone(gone: ShellGone) -> Status {
    Status::unavailable(gone.to_string())
}

#[cfg(test)]
mod tests;
