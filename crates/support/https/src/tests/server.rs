//! Servers on loopback: one that answers over TLS, and some that do not.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use antiphon_testkit::pki::{Authority, Clients};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

/// A running server. Dropping this value stops it.
pub(super) struct Running {
    pub(super) address: SocketAddr,
    _task: JoinSet<()>,
}

impl Running {
    /// Accepts connections, and passes each to `serve`.
    async fn start<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(stream));
            }
        });
        Self { address, _task: task }
    }

    /// Accepts connections and never answers.
    pub(super) async fn silent() -> Self {
        Self::start(|stream| async {
            let _stream = stream;
            std::future::pending().await
        })
        .await
    }

    /// Accepts connections and closes them without an answer.
    pub(super) async fn closing() -> Self {
        Self::start(|mut stream| async move {
            stream.shutdown().await.ok();
            // With unread data, the system would reset the connection instead.
            tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.ok();
        })
        .await
    }

    /// Answers with an HTTP error, without TLS.
    pub(super) async fn plain() -> Self {
        Self::start(|mut stream| async move {
            stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.ok();
            tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.ok();
        })
        .await
    }

    /// Answers each request with its head.
    pub(super) async fn echoing() -> Self {
        Self::start(|mut client| async move {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(client.read_u8().await.unwrap());
            }
            let status = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", head.len());
            client.write_all(&[status.into_bytes(), head].concat()).await.unwrap();
        })
        .await
    }

    /// Connects clients to the servers that they name with `CONNECT`.
    pub(super) async fn proxy() -> Self {
        Self::start(|mut client| async move {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(client.read_u8().await.unwrap());
            }
            let head = String::from_utf8(head).unwrap();
            let target = head.strip_prefix("CONNECT ").unwrap().split(' ').next().unwrap();
            let Ok(mut server) = TcpStream::connect(target).await else {
                return client.write_all(b"HTTP/1.1 502 Bad Gateway\r\n\r\n").await.unwrap();
            };
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            copy_bidirectional(&mut client, &mut server).await.ok();
        })
        .await
    }
}

/// Starts a server for `localhost` that answers every request with its path. Returns the TLS settings
/// for its clients too.
pub(super) async fn answering() -> (Running, Arc<ClientConfig>) {
    let authority = Authority::new("Test CA");
    let acceptor = TlsAcceptor::from(authority.server_config(Clients::Any));
    let running = Running::start(move |stream| {
        let acceptor = acceptor.clone();
        async move {
            let Ok(stream) = acceptor.accept(stream).await else { return };
            let answer = service_fn(|request: Request<Incoming>| async move {
                let path = request.uri().path().to_owned();
                Ok::<_, Infallible>(Response::new(Full::new(Bytes::from(path))))
            });
            http1::Builder::new().serve_connection(TokioIo::new(stream), answer).await.ok();
        }
    });
    (running.await, authority.client_config(None))
}
