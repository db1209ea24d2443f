//! An HTTP/2 connection that carries one call.
//!
//! tonic's generated code runs directly on hyper, without tonic's channel, which would reconnect by
//! itself. So one deadline covers the setup of a connection, and closing it closes the socket.

use std::{future::Future, sync::Arc};

use antiphon_proto::{
    SingleConnection,
    v1::{link_client::LinkClient, link_server::LinkServer},
};
use http::Uri;
use hyper::{body::Incoming, client, server, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;

use super::{
    acceptor::Acceptor, repoll::Repoll, setup_error::SetupError, stream::ErrorRecordingStream,
    tasks::LinkTasks,
};

/// Number of bytes that a peer may send before the reader takes them. It holds a full window of
/// credit, so that the peer need not pause even with the longest round trip.
const WINDOW_BYTES: u32 = 16 << 20;
/// Size of HTTP/2 frames. It is larger than the default of 16 KiB, so that batches of a megabyte
/// need fewer headers.
const FRAME_BYTES: u32 = 128 << 10;
/// Limit for concurrent calls on a connection.
const STREAMS_MAX: u32 = 1;
/// The origin that each HTTP/2 request must name. No gateway reads it.
const ORIGIN: &str = "https://link.antiphon.invalid";

/// Serves one connection until it ends.
pub(crate) async fn serve(io: ErrorRecordingStream, acceptor: Acceptor) {
    let message_bytes_max = acceptor.context.config.message_bytes_max;
    let tasks =
        ConnectionTasks { tasks: acceptor.context.tasks.clone(), stop: acceptor.stop.clone() };
    let link =
        LinkServer::from_arc(Arc::new(acceptor)).max_decoding_message_size(message_bytes_max);
    let service = service_fn(move |request: http::Request<Incoming>| {
        let mut link = link.clone();
        async move { tower::Service::call(&mut link, request).await }
    });
    let connection = server::conn::http2::Builder::new(tasks)
        .adaptive_window(false)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES)
        .max_concurrent_streams(STREAMS_MAX)
        .serve_connection(TokioIo::new(io), service);
    if let Err(error) = connection.await {
        tracing::debug!(%error, "link connection ended");
    }
}

/// Creates the gRPC client for one connection.
pub(crate) async fn connect(
    io: ErrorRecordingStream,
    message_bytes_max: usize,
    tasks: &LinkTasks,
    stop: CancellationToken,
) -> Result<LinkClient<SingleConnection>, SetupError> {
    let executor = ConnectionTasks { tasks: tasks.clone(), stop: stop.clone() };
    let (sender, connection) = client::conn::http2::Builder::new(executor)
        .adaptive_window(false)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES)
        .handshake::<_, Body>(TokioIo::new(io))
        .await
        .map_err(|error| SetupError::unreachable(format!("HTTP/2: {error}")))?;
    // This future ends early, when the last caller is dropped. The call itself continues in
    // `ConnectionTasks`.
    tasks.spawn("connection", async move {
        if let Some(Err(error)) = stop.run_until_cancelled(connection).await {
            tracing::debug!(%error, "link connection ended");
        }
    });
    let client = LinkClient::with_origin(SingleConnection(sender), Uri::from_static(ORIGIN));
    Ok(client.max_decoding_message_size(message_bytes_max))
}

/// An executor for the tasks that the HTTP/2 library starts for a connection. They stop when the
/// connection's token is cancelled. That closes the socket, even if some data has not been sent.
#[derive(Clone)]
struct ConnectionTasks {
    tasks: LinkTasks,
    stop: CancellationToken,
}

impl<F> hyper::rt::Executor<F> for ConnectionTasks
where
    F: Future<Output: Send> + Send + 'static,
{
    fn execute(&self, task: F) {
        let stop = self.stop.clone();
        let task = Repoll::new(task);
        self.tasks.spawn("connection", async move {
            stop.run_until_cancelled_owned(task).await;
        });
    }
}
