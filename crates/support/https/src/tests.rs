//! Tests with servers on loopback, and with answers of any timing.

mod server;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use rustls::ClientConfig;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::net::TcpListener;
use tokio::time::sleep;

use self::server::{Running, answering};
use crate::proxy::Proxies;
use crate::stream::Server;
use crate::time::Deadline;
use crate::{Body, Client, Connection, Error, TimeLimit};

const LIMIT: TimeLimit = TimeLimit::Whole(Duration::from_secs(60));

fn get(url: &str) -> Request<Bytes> {
    Request::get(url).body(Bytes::new()).unwrap()
}

async fn text(answer: Response<Body>) -> String {
    String::from_utf8(answer.into_body().collect(1000).await.unwrap()).unwrap()
}

/// Requests a page from `localhost`, as if the name had these addresses.
async fn page_of(
    addresses: &[SocketAddr],
    tls: &Arc<ClientConfig>,
    limit: Duration,
) -> Result<String, Error> {
    let server = Server::of(&"https://localhost".parse().unwrap(), Some(tls))?;
    let addresses = addresses.iter().copied().collect();
    let stream = server.connect_any(addresses, Deadline::after(limit)).await?;
    let mut connection = Connection::over(stream).await?;
    Ok(text(connection.send(get("https://localhost/page"), LIMIT).await?).await)
}

#[tokio::test]
async fn an_address_that_accepts_connections_and_never_answers_does_not_block_the_next() {
    let (good, tls) = answering().await;
    let silent = Running::silent().await;
    let page = page_of(&[silent.address, good.address], &tls, Duration::from_secs(60)).await;
    assert_eq!(page.unwrap(), "/page");
}

#[tokio::test]
async fn an_address_that_closes_connections_does_not_hide_the_next() {
    let (good, tls) = answering().await;
    let closing = Running::closing().await;
    let page = page_of(&[closing.address, good.address], &tls, Duration::from_secs(60)).await;
    assert_eq!(page.unwrap(), "/page");
}

#[tokio::test]
async fn each_address_that_failed_is_named_even_if_the_time_is_over() {
    let (_, tls) = answering().await;
    let (silent, closing) = (Running::silent().await, Running::closing().await);
    let refused = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let addresses = [silent.address, closing.address, refused];
    let error = page_of(&addresses, &tls, Duration::from_secs(2)).await.unwrap_err();
    let expected = format!(
        "{}: TLS: the server closed the connection; {refused}: connection refused; {}: no answer in time",
        closing.address, silent.address
    );
    assert_eq!(error.to_string(), expected);
    let error = page_of(&[refused], &tls, Duration::from_secs(60)).await.unwrap_err();
    assert_eq!(error.to_string(), "connection refused");
    let plain = Running::plain().await;
    let error = page_of(&[plain.address], &tls, Duration::from_secs(60)).await.unwrap_err();
    assert_eq!(error.to_string(), "TLS: the server does not use TLS on this port");
}

#[tokio::test]
async fn a_proxy_connects_us_to_the_server() {
    let (good, tls) = answering().await;
    let proxy = Running::proxy().await;
    let proxies = |no: &'static str| {
        let proxy = proxy.address.to_string();
        Proxies::of(move |name| match name {
            "HTTPS_PROXY" => Some(proxy.clone()),
            "NO_PROXY" => Some(no.to_owned()),
            _ => None,
        })
    };
    let client = |no| Client::new(Some(tls.clone())).through(proxies(no));

    let url = format!("https://localhost:{}/page", good.address.port());
    assert_eq!(text(client("").send(get(&url), LIMIT).await.unwrap()).await, "/page");

    let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let url = format!("https://localhost:{}/page", closed.port());
    let error = client("").send(get(&url), LIMIT).await.unwrap_err().to_string();
    assert_eq!(error, format!("proxy {}: 502 Bad Gateway", proxy.address));
    let error = client("*.test,localhost").send(get(&url), LIMIT).await.unwrap_err().to_string();
    assert_eq!(error, "connection refused");
}

#[tokio::test]
async fn proxy_gets_plain_http_without_a_tunnel() {
    let (proxy, server) = (Running::echoing().await, Running::closing().await);
    let address = format!("http://a:b@{}", proxy.address);
    let proxies = Proxies::of(|name| (name == "http_proxy").then(|| address.clone()));
    let request = get(&format!("http://me:secret@{}/hook?x=1", server.address));
    let head = text(Client::new(None).through(proxies).send(request, LIMIT).await.unwrap()).await;
    assert!(
        head.starts_with(&format!("GET http://{}/hook?x=1 HTTP/1.1", server.address)),
        "{head}"
    );
    assert!(head.contains("proxy-authorization: Basic YTpi"), "{head}");
}

#[test]
fn proxy_is_chosen_as_by_curl() {
    for (variables, url, expected) in [
        ("https_proxy=s:1", "http://a.test", None),
        ("http_proxy=h:1", "https://a.test", None),
        ("http_proxy=h:1 https_proxy=s:1 all_proxy=all:1", "http://a.test", Some("h:1")),
        ("HTTPS_PROXY=upper:1 https_proxy=s:1 ALL_PROXY=all:1", "https://a.test", Some("s:1")),
        ("https_proxy= ALL_PROXY=all:1", "https://a.test", Some("all:1")),
        ("all_proxy=all:1 no_proxy=*", "http://192.0.2.1", None),
        ("all_proxy=all:1 no_proxy=*", "https://[2001:db8::1]", None),
        ("all_proxy=all:1 no_proxy=b.test NO_PROXY=a.test", "http://a.test", Some("all:1")),
    ] {
        let proxies = Proxies::of(|name| {
            let mut pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
            pairs.find(|(key, _)| *key == name).map(|(_, value)| value.to_owned())
        });
        let proxy = proxies.for_url(&url.parse().unwrap());
        let found = proxy.as_ref().and_then(|proxy| proxy.url.authority());
        assert_eq!(found.map(|found| found.as_str()), expected, "{variables} {url}");
    }
}

/// Opens a connection to a server that sends these parts after the request, each after a second.
async fn slow(
    parts: &'static [&'static str],
) -> (Connection, tokio::task::JoinHandle<DuplexStream>) {
    let (client, mut server) = duplex(1 << 16);
    let serving = tokio::spawn(async move {
        server.read_u8().await.unwrap();
        for part in parts {
            sleep(Duration::from_secs(1)).await;
            server.write_all(part.as_bytes()).await.unwrap();
        }
        server
    });
    (Connection::over(Box::new(client)).await.unwrap(), serving)
}

const PARTS: &[&str] = &["HTTP/1.1 500 No\r\ncontent-length: 4\r\n\r\n", "a", " \n", "b"];

#[tokio::test(start_paused = true)]
async fn a_time_limit_holds_for_the_whole_answer_or_for_each_part() {
    for (limit, expected) in [
        (TimeLimit::Whole(Duration::from_millis(4500)), Ok("a \nb")),
        (TimeLimit::Whole(Duration::from_millis(3500)), Err("no answer within 3.5s")),
        (TimeLimit::Whole(Duration::from_millis(500)), Err("no answer within 500ms")),
        (TimeLimit::EachPart(Duration::from_millis(1500)), Ok("a \nb")),
        (TimeLimit::EachPart(Duration::from_millis(500)), Err("no answer within 500ms")),
    ] {
        let (mut connection, _serving) = slow(PARTS).await;
        let answer = async {
            connection.send(get("http://localhost/"), limit).await?.into_body().collect(4).await
        };
        let answer = answer.await.map(|body| String::from_utf8(body).unwrap());
        assert_eq!(
            answer.map_err(|error| error.to_string()),
            expected.map(str::to_owned).map_err(str::to_owned),
            "{limit:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn no_more_of_an_answer_is_read_than_its_limit() {
    let (mut connection, _serving) = slow(PARTS).await;
    let answer = connection.send(get("http://localhost/"), LIMIT).await.unwrap();
    let error = answer.into_body().collect(3).await.unwrap_err();
    assert_eq!(error.to_string(), "the answer is larger than 3 bytes");

    // The rest of this answer never arrives.
    let (mut connection, _serving) = slow(&PARTS[..3]).await;
    let answer = connection.send(get("http://localhost/"), LIMIT).await.unwrap();
    assert_eq!(answer.into_body().summary(2).await, "a");
}
