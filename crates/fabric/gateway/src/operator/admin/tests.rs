use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::{Address, AdminError, Client, REPORT_SCHEMA, ReportQuery, audit::AuditQuery};
use antiphon_core::{RequestsQuery, Stop};
use antiphon_identity::CredentialFiles;
use tempfile::TempDir;
use tokio::{sync::mpsc, task::JoinHandle};

use super::*;
use crate::{
    config,
    credentials::certificates::OwnCertificates,
    shell::Query,
    testing::{Authority, audit_log, report, shell_with},
};

struct Served {
    rest: mpsc::Receiver<Query>,
    cancelled: CancellationToken,
    server: JoinHandle<()>,
}

fn served(listener: AdminListener) -> Served {
    let (shell, rest) = shell_with(report());
    let cancelled = CancellationToken::new();
    let policies = Policies::new(config::PolicySource::default(), shell.clone());
    let (_, drain_grace) = watch::channel(Duration::from_secs(25));
    let service = Service { shell, policies, drain_grace, audit: audit_log() };
    let server = tokio::spawn(serve(listener, service, cancelled.clone()));
    Served { rest, cancelled, server }
}

fn who() -> String {
    "alice@eu".to_owned()
}

async fn over_socket() -> (TempDir, Address, Served) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("eu-1.sock");
    let listener = AdminListener::open(
        &config::Admin::Unix { path: path.clone(), users: BTreeMap::new() },
        &OwnCertificates::default(),
    )
    .await
    .unwrap();
    (folder, Address::Unix(path), served(listener))
}

#[tokio::test]
async fn a_snapshot_arrives_as_json_with_its_schema() {
    let (_folder, address, _served) = over_socket().await;
    let mut client = Client::connect(&address, None).await.unwrap();
    assert_eq!(client.snapshot().await.unwrap(), report());
    let json = client.snapshot_json().await.unwrap();
    let value: serde_json::Value = serde_json::from_slice(&json).unwrap();
    assert_eq!(value["schema"], REPORT_SCHEMA);
    assert_eq!(value["core"]["gateway"], "eu-1");
}

#[tokio::test]
async fn a_drain_reaches_the_shell_with_its_grace() {
    let (_folder, address, mut served) = over_socket().await;
    let mut client = Client::connect(&address, None).await.unwrap();
    let wanted = Duration::from_millis(1500);
    for (given, left) in [(None, Duration::from_secs(25)), (Some(wanted), wanted)] {
        let start = DrainStart { left, was_draining: false };
        let shell = async {
            let Some(Query::Drain { grace, answer }) = served.rest.recv().await else {
                panic!("no drain")
            };
            answer.send(start).unwrap();
            grace
        };
        let (answered, grace) = tokio::join!(client.drain(given, who()), shell);
        assert_eq!((answered.unwrap(), grace), (start, Some(left)));
    }
}

#[tokio::test]
async fn an_order_reaches_the_shell_with_who_gives_it() {
    let (_folder, address, mut served) = over_socket().await;
    let mut client = Client::connect(&address, None).await.unwrap();
    let stop = Stop::Link { with: "us".parse().unwrap() };
    let reason = "line under test".to_owned();
    let order = OrderGiven {
        stop: stop.clone(),
        is_stop: true,
        by: who(),
        reason,
        lasts: None,
        terms: Default::default(),
    };
    for (error, invalid) in [
        (OrderError::SameRegion("us".parse().unwrap()), true),
        (OrderError::NothingHolds(stop), false),
    ] {
        let answering = async {
            let Some(Query::Order(given, answer)) = served.rest.recv().await else {
                panic!("no order")
            };
            assert!(given.by.ends_with(", as alice@eu"), "{}", given.by);
            assert_eq!(OrderGiven { by: who(), ..*given }, order);
            answer.send(Err(error.clone())).unwrap();
        };
        let (answer, ()) = tokio::join!(client.order(&order), answering);
        let Err(declined) = answer else { panic!("{answer:?}") };
        assert_eq!(matches!(declined, AdminError::InvalidRequest(_)), invalid, "{declined:?}");
        assert_eq!(matches!(declined, AdminError::Declined(_)), !invalid, "{declined:?}");
        assert_eq!(declined.to_string(), error.to_string());
    }
}

#[tokio::test]
async fn questions_to_other_gateways_go_through_the_shell() {
    let (_folder, address, mut served) = over_socket().await;
    let mut client = Client::connect(&address, None).await.unwrap();
    let us: antiphon_core::GatewayId = "us-1".parse().unwrap();
    for failure in [AskFailure::Late, AskFailure::Refused("busy".to_owned())] {
        let asking = client.ask(&us, &ReportQuery, Duration::from_secs(2));
        let answering = async {
            let Some(Query::Ask { question, answer }) = served.rest.recv().await else {
                panic!("no question")
            };
            assert_eq!((question.to, question.timeout), (us.clone(), Duration::from_secs(2)));
            answer.send(Err(failure.clone())).unwrap();
        };
        let (answer, ()) = tokio::join!(asking, answering);
        assert!(matches!(answer, Err(AdminError::Declined(_))), "{failure}: {answer:?}");
    }
    let wrong = client.ask(&us, &ReportQuery, Duration::ZERO);
    served.cancelled.cancel();
    assert!(matches!(wrong.await, Err(AdminError::Refused(_))));
}

#[tokio::test]
async fn the_socket_goes_with_the_service() {
    let (_folder, address, served) = over_socket().await;
    served.cancelled.cancel();
    served.server.await.unwrap();
    let Address::Unix(path) = &address else { panic!("not a socket") };
    assert!(!path.exists());
    assert!(matches!(Client::connect(&address, None).await, Err(AdminError::Connect { .. })));
}

async fn over_tcp(authority: &Authority) -> (Address, Served) {
    let listen = "127.0.0.1:0".parse().unwrap();
    let tls = authority.issue("gw", &[], &["localhost"]).into();
    let operators = [
        ("ops.example.net".to_owned(), Rights::all()),
        ("dashboard.example.net".to_owned(), Rights::from_iter([Right::Read])),
        ("deployer.example.net".to_owned(), Rights::from_iter([Right::Change])),
    ];
    let listener = AdminListener::open(
        &config::Admin::Tcp { socket: None, listen, tls, operators: operators.into() },
        &OwnCertificates::default(),
    )
    .await
    .unwrap();
    let port = listener.address().unwrap().port();
    (format!("localhost:{port}").parse().unwrap(), served(listener))
}

async fn ask(address: &Address, tls: &CredentialFiles) -> Result<(), AdminError> {
    Client::connect(address, Some(tls)).await?.snapshot().await.map(|_| ())
}

#[tokio::test]
async fn over_tcp_only_configured_certificates_may_connect() {
    let authority = Authority::new();
    let (address, _served) = over_tcp(&authority).await;
    let operator = authority.issue("ops", &[], &["ops.example.net"]);
    ask(&address, &operator).await.unwrap();
    let node = authority.issue("node", &[], &["node.example.net"]);
    let refused = ask(&address, &node).await.unwrap_err().to_string();
    let reason = "node.example.net (certificate) has no rights on this gateway ([admin.rights])";
    assert!(refused.ends_with(reason), "{refused}");
    let other_authority = Authority::new();
    let mut forged = other_authority.issue("ops", &[], &["ops.example.net"]);
    forged.ca = authority.folder().join("ca.pem");
    assert!(ask(&address, &forged).await.is_err());
    let refused = Client::connect(&address, None).await;
    assert!(matches!(refused, Err(AdminError::NoCertificate { .. })));
}

#[tokio::test]
async fn an_operator_who_may_only_read_changes_nothing() {
    let authority = Authority::new();
    let (address, mut served) = over_tcp(&authority).await;
    let dashboard = authority.issue("dashboard", &[], &["dashboard.example.net"]);
    let mut client = Client::connect(&address, Some(&dashboard)).await.unwrap();
    client.snapshot().await.unwrap();
    let stop = Stop::Link { with: "us".parse().unwrap() };
    let order = OrderGiven {
        stop,
        is_stop: true,
        by: who(),
        reason: String::new(),
        lasts: None,
        terms: Default::default(),
    };
    let us: antiphon_core::GatewayId = "us-1".parse().unwrap();
    let denied = [
        client.drain(None, who()).await.err(),
        client.undrain(who()).await.err(),
        client.order(&order).await.err(),
        client.log(Some("debug".to_owned()), who()).await.err(),
        client.apply_policy(None, Purpose::Apply).await.err(),
        client.apply_policy(None, Purpose::Try).await.err(),
        client.requests(&RequestsQuery::default()).await.err(),
        client.ask(&us, &RequestsQuery::default(), Duration::from_secs(2)).await.err(),
        client.ask(&us, &AuditQuery::default(), Duration::from_secs(2)).await.err(),
    ];
    for (call, error) in denied.into_iter().enumerate() {
        let error = error.unwrap_or_else(|| panic!("call {call} was answered")).to_string();
        assert!(error.contains("dashboard.example.net (certificate) lacks the right"), "{error}");
    }
    assert!(served.rest.try_recv().is_err(), "a call reached the gateway");
}

#[tokio::test]
async fn an_operator_without_the_right_to_read_sees_when_the_gateway_has_exited() {
    let authority = Authority::new();
    let (address, served) = over_tcp(&authority).await;
    let deployer = authority.issue("deployer", &[], &["deployer.example.net"]);
    let mut client = Client::connect(&address, Some(&deployer)).await.unwrap();
    client.snapshot().await.unwrap_err();
    assert!(client.is_answering().await);
    served.cancelled.cancel();
    served.server.await.unwrap();
    assert!(!client.is_answering().await);
    assert!(!client.is_answering().await, "the connection is known to be lost");
}

#[test]
fn an_address_is_a_socket_or_a_host_with_port() {
    let unix: Address = "unix:/run/antiphon/eu-1.sock".parse().unwrap();
    assert_eq!(unix, Address::Unix("/run/antiphon/eu-1.sock".into()));
    assert_eq!(unix.to_string(), "unix:/run/antiphon/eu-1.sock");
    assert!(matches!("localhost:7441".parse(), Ok(Address::Tcp(_))));
    for bad in ["", "unix:", "/run/x.sock", "localhost"] {
        assert!(bad.parse::<Address>().is_err(), "{bad:?}");
    }
}
