//! Links through an HTTP proxy.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use antiphon_broker::Secret;
use antiphon_core::{DialFailure, DialTarget, Endpoint};
use antiphon_gateway::link::{LinkCommand, LinkProxy, ProxyLogin, Via};
use antiphon_https::HttpProxy;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

use super::{
    dial_limit::{assert_not_allowed, limit},
    pki::Authority,
    side::Side,
};

/// A proxy for `CONNECT` that requires a login. Dropping it closes all connections.
struct Proxy {
    address: SocketAddr,
    /// The targets of all connections so far.
    targets: Arc<Mutex<Vec<String>>>,
    _connections: JoinSet<()>,
}

impl Proxy {
    /// Starts a proxy that accepts the user `eu` with the password `secret`.
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, targets) = (listener.local_addr().unwrap(), Arc::<Mutex<_>>::default());
        let mut connections = JoinSet::new();
        let seen = Arc::clone(&targets);
        connections.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(serve(client, Arc::clone(&seen)));
            }
        });
        Self { address, targets, _connections: connections }
    }

    fn settings(&self, password: &str, exceptions: &[&str]) -> LinkProxy {
        let url = format!("http://{}", self.address).parse().unwrap();
        let exceptions: Vec<_> = exceptions.iter().map(|host| (*host).to_owned()).collect();
        let (user, password) = ("eu".to_owned(), Secret::Text(password.to_owned()));
        let login = Some(ProxyLogin { user, password });
        LinkProxy { proxy: HttpProxy::new(url, &exceptions), login }
    }

    fn targets(&self) -> Vec<String> {
        self.targets.lock().unwrap().clone()
    }
}

async fn serve(mut client: TcpStream, targets: Arc<Mutex<Vec<String>>>) {
    /// `eu:secret` in base64.
    const LOGIN: &str = "proxy-authorization: Basic ZXU6c2VjcmV0";
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(client.read_u8().await.unwrap());
    }
    let head = String::from_utf8(head).unwrap();
    if !head.lines().any(|line| line == LOGIN) {
        let refusal = b"HTTP/1.1 407 Proxy Authentication Required\r\ncontent-length: 0\r\n\r\n";
        return client.write_all(refusal).await.unwrap();
    }
    let target = head.strip_prefix("CONNECT ").unwrap().split(' ').next().unwrap();
    targets.lock().unwrap().push(target.to_owned());
    let mut server = TcpStream::connect(target).await.unwrap();
    client.write_all(b"HTTP/1.0 200 Connection established\r\n\r\n").await.unwrap();
    copy_bidirectional(&mut client, &mut server).await.unwrap_or_default();
}

/// Returns `eu-1`, which uses the proxy, and `us-1`.
async fn sides(proxy: LinkProxy) -> (Side, Side) {
    let authority = Authority::new();
    let with_proxy = |_: &mut _, config: &mut antiphon_gateway::link::LinkConfig| {
        config.proxy = Some(proxy);
    };
    let eu = Side::over_tls("eu-1", authority.tls("eu-1"), with_proxy).await;
    let us = Side::over_tls("us-1", authority.tls("us-1"), |_, _| {}).await;
    (eu, us)
}

fn dial(side: &Side, endpoint: &Endpoint, via: Via) {
    let (target, endpoint) = (DialTarget::Seed { endpoint: endpoint.clone() }, endpoint.clone());
    side.handle.submit(LinkCommand::Dial { target, endpoint, via });
}

#[tokio::test]
async fn both_connections_of_a_link_pass_through_the_proxy() {
    let proxy = Proxy::start().await;
    let (mut eu, mut us) = sides(proxy.settings("secret", &[])).await;
    dial(&eu, &us.hello.endpoint, Via::Proxy);
    assert_eq!((eu.up().await.peer, us.up().await.peer), (us.hello.clone(), eu.hello.clone()));
    assert_eq!(proxy.targets(), [us.hello.endpoint.to_string(), us.hello.endpoint.to_string()]);
}

#[tokio::test]
async fn siblings_and_exceptions_are_dialled_without_the_proxy() {
    let proxy = Proxy::start().await;
    for (exceptions, via) in [(&[][..], Via::Direct), (&["127.0.0.0/8"], Via::Proxy)] {
        let (mut eu, us) = sides(proxy.settings("secret", exceptions)).await;
        dial(&eu, &us.hello.endpoint, via);
        eu.up().await;
    }
    assert!(proxy.targets().is_empty());
}

#[tokio::test]
async fn the_answer_of_a_proxy_that_refuses_is_reported() {
    let proxy = Proxy::start().await;
    let (mut eu, us) = sides(proxy.settings("wrong", &[])).await;
    dial(&eu, &us.hello.endpoint, Via::Proxy);
    let DialFailure::Unreachable { reason } = eu.dial_failure().await else { panic!() };
    let expected = format!("proxy {}: 407 Proxy Authentication Required", proxy.address);
    assert!(reason.ends_with(&expected), "{reason}");
}

#[tokio::test]
async fn a_proxy_is_asked_only_for_listed_names_and_addresses() {
    let (proxy, authority) = (Proxy::start().await, Authority::new());
    let us = Side::over_tls("us-1", authority.tls("us-1"), |_, _| {}).await;
    let eu = Side::over_tls("eu-1", authority.tls("eu-1"), |_, config| {
        config.proxy = Some(proxy.settings("secret", &[]));
        config.dial_only = limit(&["127.0.0.1"]);
    });
    let mut eu = eu.await;
    // The proxy might resolve the name to another address than this gateway does.
    eu.dial_member("us-1", &format!("localhost:{}", us.port).parse().unwrap());
    assert_not_allowed(&mut eu).await;
    assert!(proxy.targets().is_empty());
    eu.dial_member("us-1", &us.hello.endpoint);
    assert_eq!(eu.up().await.peer, us.hello);
}
