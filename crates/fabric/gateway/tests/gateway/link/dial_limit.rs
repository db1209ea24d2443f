//! The limit on the addresses that other gateways advertise.

use std::{io::ErrorKind, net::TcpListener};

use antiphon_core::{DialFailure, Endpoint};
use antiphon_gateway::link::{DialLimit, LinkConfig};

use super::{pki::Authority, side::Side};

/// A port of another service, which must get no connection.
struct Bystander(TcpListener);

impl Bystander {
    fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        Self(listener)
    }

    fn at(&self, host: &str) -> Endpoint {
        format!("{host}:{}", self.0.local_addr().unwrap().port()).parse().unwrap()
    }

    fn assert_untouched(&self) {
        assert_eq!(self.0.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    }
}

pub(super) fn limit(patterns: &[&str]) -> Option<DialLimit> {
    Some(patterns.iter().map(|pattern| pattern.parse().unwrap()).collect())
}

pub(super) async fn assert_not_allowed(side: &mut Side) {
    let failure = side.dial_failure().await;
    let DialFailure::Unreachable { reason } = &failure else { panic!("{failure:?}") };
    assert!(reason.contains("[link] dial_only"), "{reason}");
}

async fn eu(authority: &Authority, adjust: impl FnOnce(&mut LinkConfig)) -> Side {
    Side::over_tls("eu-1", authority.tls("eu-1"), |_, config| adjust(config)).await
}

#[tokio::test]
async fn an_advertised_address_outside_the_limit_gets_no_connection() {
    let (authority, bystander) = (Authority::new(), Bystander::new());
    let patterns = ["127.0.0.2", "127.0.0.1:1", ".example.net"];
    let mut eu = eu(&authority, |config| config.dial_only = limit(&patterns)).await;
    for host in ["127.0.0.1", "localhost", "[::ffff:127.0.0.1]"] {
        eu.dial_member("us-1", &bystander.at(host));
        assert_not_allowed(&mut eu).await;
    }
    bystander.assert_untouched();
}

#[tokio::test]
async fn a_seed_cannot_send_the_second_connection_elsewhere() {
    let (authority, bystander) = (Authority::new(), Bystander::new());
    let mut eu = eu(&authority, |config| config.dial_only = limit(&[])).await;
    let us = Side::over_tls("us-1", authority.tls("us-1"), |own, _| {
        own.hello.endpoint = bystander.at("127.0.0.1");
    });
    let us = us.await;
    eu.dial(&format!("127.0.0.1:{}", us.port).parse().unwrap());
    let DialFailure::Unreachable { reason } = eu.dial_failure().await else { panic!() };
    let expected = format!("{}: [link] dial_only", bystander.at("127.0.0.1"));
    assert!(reason.contains(&expected), "{reason}");
    bystander.assert_untouched();
}

#[tokio::test]
async fn a_name_is_dialled_if_it_or_its_address_is_listed() {
    let authority = Authority::new();
    for pattern in ["127.0.0.1/32", "localhost"] {
        let us = Side::over_tls("us-1", authority.tls("us-1"), |own, _| {
            let port = own.hello.endpoint.port();
            own.hello.endpoint = format!("localhost:{port}").parse().unwrap();
        });
        let us = us.await;
        let mut eu = eu(&authority, |config| config.dial_only = limit(&[pattern])).await;
        eu.dial_member("us-1", &us.hello.endpoint);
        assert_eq!(eu.up().await.peer, us.hello);
    }
}

#[tokio::test]
async fn an_address_that_the_operator_set_is_not_limited() {
    let authority = Authority::new();
    let us = Side::over_tls("us-1", authority.tls("us-1"), |_, _| {}).await;
    let eu = eu(&authority, |config| {
        config.dial_only = limit(&[]);
        config.dial = [(us.hello.gateway.clone(), us.hello.endpoint.clone())].into();
    });
    let mut eu = eu.await;
    eu.dial_member("us-1", &us.hello.endpoint);
    assert_eq!(eu.up().await.peer, us.hello);
}
