//! Serves `/metrics`, `/healthz` and `/readyz` over plain HTTP/1.1, for Prometheus and for process
//! supervisors.

use std::{convert::Infallible, net::SocketAddr, sync::Arc, time::Duration};

use antiphon_admin::Report;
use antiphon_core::Alarm;
use antiphon_identity::Lifetime;
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header::CONTENT_TYPE};
use http_body_util::Full;
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{
    nodes::Nodes,
    operator::metrics::Metrics,
    shell::{BEACON_PREFIX, ShellHandle},
};

/// Most connections at one time. Further ones wait to be accepted.
const CONNECTIONS_MAX: usize = 64;
/// Time limit for the head of a request, and for an idle connection.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for the shell's answer. A shell that takes longer counts as stuck.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after the system could not accept a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

const TEXT: &str = "text/plain; charset=utf-8";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// The error if the gateway cannot listen on the address.
#[derive(Debug, thiserror::Error)]
#[error("http.listen: cannot listen on {address}")]
pub struct HttpError {
    /// The address.
    pub address: SocketAddr,
    /// The error of the system.
    pub source: std::io::Error,
}

/// The sources of the pages. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Pages {
    pub(crate) shell: ShellHandle,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) nodes: Arc<Nodes>,
}

/// Starts to listen.
pub(crate) async fn bind(address: SocketAddr) -> Result<TcpListener, HttpError> {
    TcpListener::bind(address).await.map_err(|source| HttpError { address, source })
}

/// Serves requests until cancelled.
pub(crate) async fn serve(listener: TcpListener, pages: Pages, cancelled: CancellationToken) {
    let slots = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let mut connections = JoinSet::new();
    let accept = async {
        loop {
            let slot =
                Arc::clone(&slots).acquire_owned().await.expect("the semaphore is never closed");
            match listener.accept().await {
                Ok((stream, _)) => {
                    let pages = pages.clone();
                    connections.spawn(async move {
                        answer(stream, pages).await;
                        drop(slot);
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept an HTTP connection");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
            while connections.try_join_next().is_some() {}
        }
    };
    cancelled.run_until_cancelled(accept).await.unwrap_or(());
}

async fn answer(stream: TcpStream, pages: Pages) {
    let service = service_fn(move |request: Request<Incoming>| {
        let pages = pages.clone();
        async move { Ok::<_, Infallible>(pages.page(request.method(), request.uri().path()).await) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .serve_connection(TokioIo::new(stream), service);
    if let Err(error) = connection.await {
        tracing::debug!(%error, "an HTTP connection ended");
    }
}

impl Pages {
    async fn page(&self, method: &Method, path: &str) -> Response<Full<Bytes>> {
        if method != Method::GET && method != Method::HEAD {
            return page(StatusCode::METHOD_NOT_ALLOWED, TEXT, "only GET is allowed\n");
        }
        if !matches!(path, "/metrics" | "/healthz" | "/readyz") {
            return page(
                StatusCode::NOT_FOUND,
                TEXT,
                "not found: try /metrics, /healthz or /readyz\n",
            );
        }
        let Ok(Ok(report)) = timeout(ANSWER_TIMEOUT, self.shell.report()).await else {
            return page(StatusCode::SERVICE_UNAVAILABLE, TEXT, "the gateway does not answer\n");
        };
        match path {
            "/metrics" => page(StatusCode::OK, OPEN_METRICS, self.metrics.text(&report)),
            "/readyz" => ready(&report, &self.nodes),
            _ => page(StatusCode::OK, TEXT, "alive\n"),
        }
    }
}

/// Returns status 200 while the gateway is in its region's queue groups, the broker allows all
/// subscriptions that it needs there, and its siblings may stop without a loss to the list of nodes.
/// The lines after the first are details for people.
fn ready(report: &Report, nodes: &Nodes) -> Response<Full<Bytes>> {
    let detail = certificates(report);
    let lacks_list = || {
        nodes
            .delays_readiness(&report.core)
            .then_some("waiting for the list of nodes of another gateway of the region")
    };
    match why_not_ready(report).or_else(lacks_list) {
        None => page(StatusCode::OK, TEXT, format!("ready\n{detail}")),
        Some(why) => page(StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{why}\n{detail}")),
    }
}

/// Returns a line for each certificate in use, ours before those of peers. If Vault issues no new
/// certificate, a line in between gives the reason.
fn certificates(report: &Report) -> String {
    let own = report.daemon.certificates.iter().map(|certificate| {
        let refused =
            certificate.refused.as_ref().map(|why| format!("; a newer one is not used: {why}"));
        let (of, left) = (certificate.of.as_str(), left(certificate.lifetime(), report.at));
        format!("certificate {of}: {left}{}\n", refused.unwrap_or_default())
    });
    let trouble = report.daemon.enrolment.as_ref().and_then(|enrolment| enrolment.trouble.as_ref());
    let not_renewed = trouble.map(|trouble| {
        let since = report.at.saturating_sub(trouble.since).as_secs() / 60;
        format!("no new certificate for {since} minutes ({}): {}\n", trouble.kind, trouble.text)
    });
    let peers = report.daemon.links.iter().filter_map(|link| {
        let left = left(link.peer_certificate()?, report.at);
        Some(format!("certificate of {}: {left}\n", link.gateway))
    });
    own.chain(not_renewed).chain(peers).collect()
}

/// Returns the time that is left, such as `23 days left`, or `5 hours left` for short times.
fn left(certificate: Lifetime, now: Duration) -> String {
    let left = certificate.left(now).as_secs();
    let (number, unit) = match left {
        0..7_200 => (left / 60, "minutes"),
        7_200..172_800 => (left / 3600, "hours"),
        172_800.. => (left / 86_400, "days"),
    };
    let near = certificate.expiry_stage(now).map_or("", |_| "; expires soon");
    format!("{number} {unit} left{near}")
}

fn why_not_ready(report: &Report) -> Option<&'static str> {
    use antiphon_core::GatewayState::{Draining, Left};
    if report.core.joined {
        is_deaf(report).then_some("the broker denies a subscription: see antiphon status")
    } else if matches!(report.core.state, Draining | Left) {
        Some("draining: the gateway is leaving the fabric")
    } else if !report.core.broker.up {
        Some("no connection to the region's broker")
    } else if report.core.links.iter().any(|link| link.state.is_up()) {
        Some("no route to any other region, but another gateway of the region has one")
    } else {
        Some("waiting for adverts of another gateway")
    }
}

/// Returns true if the broker denies a subscription that members of the queue groups need. A
/// roll-out then stops at the first gateway that would miss messages.
///
/// Beacons and events do not count, because requests cross the fabric without them.
/// Subjects of Choria Federation do not count, because its clients may be served by Choria's own
/// Federation Broker.
fn is_deaf(report: &Report) -> bool {
    let has_to = |subject: &str| {
        let aside = [BEACON_PREFIX, "choria.lifecycle.", "choria.machine."];
        let federated =
            subject.starts_with("choria.federation.") && subject.ends_with(".federation");
        !federated && !aside.iter().any(|prefix| subject.starts_with(prefix))
    };
    report.daemon.denied.iter().any(|alarm| {
        matches!(alarm, Alarm::PermissionDenied { operation, subject }
            if operation == "subscribe" && has_to(subject))
    })
}

fn page(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let content_type = http::HeaderValue::from_static(content_type);
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}

#[cfg(test)]
mod tests;
