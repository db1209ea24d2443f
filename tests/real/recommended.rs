//! Tests of the broker permissions that docs/security.md recommends: the fabric works with them, and
//! a node can do no more than its own work.

use std::time::Duration;

use antiphon_lab::{Lab, names::USER};
use antiphon_tests::{Caller, Fabric, drops, workspace_root};
use antiphon_wire::Transport;
use async_nats::{Client, ConnectOptions, Event};
use futures_util::StreamExt as _;
use tokio::{sync::mpsc, time::timeout};

use crate::real::permissions::settle;

const PATIENCE: Duration = Duration::from_secs(30);

/// Returns the example of the manual, for a region of the lab.
fn example(region: &str) -> String {
    let page = std::fs::read_to_string(workspace_root().join("docs/security.md")).unwrap();
    let (_, section) = page.split_once("## Broker permissions").unwrap();
    let block = section.split("```").nth(1).unwrap().strip_prefix("text").unwrap();
    let block = block.replace("acme", "lab").replace(".eu.", &format!(".{region}."));
    format!("GATEWAY_PASSWORD: secret\nCLIENT_PASSWORD: other\n{block}")
}

/// Connects to the broker of eu. Also returns the errors that the broker reports.
async fn connect(lab: &Lab, options: ConnectOptions) -> (Client, mpsc::Receiver<String>) {
    let region = lab.region("eu").unwrap();
    let files = region.pki().files(USER);
    let (report, errors) = mpsc::channel(64);
    let options = options
        .add_root_certificates(files.ca)
        .add_client_certificate(files.certificate, files.key)
        .require_tls(true)
        .connection_timeout(PATIENCE)
        .event_callback(move |event| {
            if let Event::ServerError(error) = event {
                report.try_send(error.to_string().to_lowercase()).ok();
            }
            std::future::ready(())
        });
    (Box::pin(options.connect(region.broker().urls())).await.unwrap(), errors)
}

async fn assert_denied(errors: &mut mpsc::Receiver<String>, subject: &str) {
    let error = timeout(PATIENCE, errors.recv()).await;
    let error = error.unwrap_or_else(|_| panic!("{subject} is allowed")).unwrap();
    assert!(error.contains("permissions violation") && error.contains(subject), "{error}");
}

async fn assert_all_nodes_answer(fabric: &Fabric) {
    let login = ConnectOptions::with_user_and_password("client".into(), "other".into());
    let (client, _) = connect(&fabric.lab, login).await;
    let (ping, reply_to) = Caller::new(&fabric.lab).ping(1);
    let answers = client.subscribe(reply_to).await.unwrap();
    client.publish("mcollective.broadcast.agent.discovery", ping).await.unwrap();
    let senders = answers
        .take(fabric.identities().len())
        .map(|answer| Transport::decode(answer.payload).unwrap().sender().unwrap().to_owned());
    let mut senders: Vec<_> = timeout(PATIENCE, senders.collect()).await.expect("all answers");
    senders.sort_unstable();
    assert_eq!(senders, fabric.identities());
}

async fn assert_a_node_is_confined(lab: &Lab) {
    let (node, mut errors) = connect(lab, ConnectOptions::new()).await;
    for subject in [
        "mcollective.broadcast.agent.shell",
        "mcollective.broadcast.service.registry",
        "mcollective.node.n1.us.example.net",
        "choria.federation.us.federation",
        "antiphon.beacon.lab.us.us-1",
        "antiphon.broadcast.service.reach",
        "antiphon.reply.forged",
    ] {
        node.publish(subject, "{}".into()).await.unwrap();
        assert_denied(&mut errors, subject).await;
    }
    for subject in [">", "mcollective.reply.>", "choria.federation.eu.collective", "antiphon.>"] {
        let _subscription = node.subscribe(subject).await.unwrap();
        assert_denied(&mut errors, subject).await;
    }
    // In the queue group of the gateways, a node would take a share of the requests from them.
    for subject in ["mcollective.broadcast.agent.*", "mcollective.node.n1.us.example.net"] {
        let _subscription = node.queue_subscribe(subject, "antiphon_lab".into()).await.unwrap();
        assert_denied(&mut errors, subject).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn recommended_permissions_confine_nodes_and_let_the_fabric_work() {
    let fabric = Fabric::up(|options| {
        settle(options);
        options.broker_extra = example;
    })
    .await;
    assert_all_nodes_answer(&fabric).await;
    for gateway in fabric.gateways() {
        assert!(drops(gateway).await.is_empty(), "{}", gateway.name());
    }
    // The nodes and gateways of the lab asked for nothing that the example denies.
    for server in fabric.lab.regions().iter().flat_map(|region| region.broker().servers()) {
        let log = std::fs::read_to_string(server.process().log()).unwrap();
        assert!(log.contains("Server is ready") && !log.contains("Violation"), "{log}");
    }
    assert_a_node_is_confined(&fabric.lab).await;
    fabric.conserved().await;
}
