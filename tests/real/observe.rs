//! Tests of gateways that only observe, beside clients and nodes that work without them.

use std::{collections::BTreeSet, time::Duration};

use antiphon_lab::wait;
use antiphon_tests::{Caller, Fabric, Peer, Received, run};
use bytes::Bytes;
use serde_json::Value;
use tokio::time::Instant;

const PATIENCE: Duration = Duration::from_secs(30);
const REGIONS: [&str; 2] = ["eu", "us"];
const SERVICE: &str = "mcollective.broadcast.service.registry";
const FEDERATED: &str = "choria.federation.us.federation";
/// A gateway that forwarded would take messages from Choria's Federation Broker and from adapters.
const SETTINGS: &str = r#"
observe = true
federation.names = { us = "us" }
events.send = ["lifecycle", "machine", "registration"]
"#;

/// Starts two regions with two gateways each. All of them observe.
async fn observing(nodes: usize, settings: &str) -> Fabric {
    Fabric::up(|options| {
        options.regions = REGIONS.len();
        options.nodes = nodes;
        options.gateway_settings = toml::from_str(settings).unwrap();
    })
    .await
}

/// Subscriptions like those of the nodes of one region.
struct Nodes {
    /// Gets every message that any node could get, and answers to clients.
    all: Peer,
    /// Programs that share messages: two nodes with a service, and Choria's Federation Broker.
    sharing: Vec<Peer>,
}

impl Nodes {
    async fn of(fabric: &Fabric, region: &str) -> Self {
        let mut all = Peer::connect(&fabric.lab, region).await;
        // One subscription, so that the messages keep their order.
        all.subscribe(">").await;
        let mut sharing = Vec::new();
        for (subject, group) in
            [(SERVICE, "registry"), (SERVICE, "registry"), (FEDERATED, "us_federation")]
        {
            let mut peer = Peer::connect(&fabric.lab, region).await;
            peer.join(subject, group).await;
            sharing.push(peer);
        }
        Self { all, sharing }
    }

    /// Returns the next message on one of Choria's subjects.
    async fn message(&mut self, deadline: Instant) -> Option<Received> {
        loop {
            let message = self.all.message(deadline).await?;
            if matches!(message.subject.split('.').next(), Some("mcollective" | "choria")) {
                return Some(message);
            }
        }
    }

    /// Returns the messages in order, and the number of those that sharing programs got.
    async fn received(&mut self, enough: usize) -> (Vec<(String, Bytes)>, usize) {
        let (mut all, mut served) = (Vec::new(), 0);
        let mut end = Instant::now() + PATIENCE;
        while let Some(message) = self.message(end).await {
            all.push((message.subject, message.payload));
            if all.len() == enough {
                end = Instant::now() + Duration::from_secs(1); // Copies would arrive within that.
            }
        }
        for peer in &mut self.sharing {
            while peer.message(Instant::now() + Duration::from_millis(100)).await.is_some() {
                served += 1;
            }
        }
        (all, served)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_get_the_same_messages_with_and_without_observing_gateways() {
    let mut fabric = observing(0, SETTINGS).await;
    let caller = Caller::new(&fabric.lab);
    let requests = [
        "mcollective.broadcast.agent.discovery",
        "mcollective.node.web1.eu.example.net",
        "mcollective.node.web1.us.example.net",
        SERVICE,
        SERVICE,
        "mcollective.broadcast.agent.registration",
        FEDERATED,
        "mcollective.reply.a.b",
    ];
    let payload = caller.ping(1).0;
    let mut received = Vec::new();
    for observed in [true, false] {
        if !observed {
            let names: Vec<String> =
                fabric.gateways().map(|gateway| gateway.name().to_owned()).collect();
            for name in names {
                fabric.lab.gateway_mut(&name).unwrap().process_mut().kill();
            }
        }
        let mut nodes = Vec::new();
        for region in REGIONS {
            nodes.push(Nodes::of(&fabric, region).await);
        }
        let mut client = Peer::connect(&fabric.lab, "eu").await;
        for subject in requests {
            client.publish(subject, payload.clone()).await;
        }
        let near = nodes[0].received(requests.len()).await;
        let far = nodes[1].message(Instant::now() + Duration::from_millis(100)).await;
        assert!(far.is_none(), "{far:?} arrived in the other region");
        received.push(near);
    }
    assert_eq!(received[0], received[1]);
    assert_eq!((received[0].0.len(), received[0].1), (requests.len(), 3));
}

/// Returns the reported numbers of requests, and of those that would have gone elsewhere.
async fn observed(fabric: &Fabric, gateway: &str) -> Option<(u64, u64)> {
    let admin = fabric.lab.gateway(gateway).unwrap().admin();
    let output = run(&["observe", "--admin", &admin, "-o", "json"]).await;
    let value: Value = serde_json::from_slice(&output.stdout).ok()?;
    let mut all = value["collectives"].as_array()?.iter();
    let is_observed =
        |entry: &&Value| entry["collective"] == "mcollective" && entry["observed"] == true;
    let entry = all.find(is_observed)?;
    Some((entry["requests"].as_u64()?, entry["elsewhere"].as_u64()?))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_collective_is_turned_on_at_all_gateways_of_a_region() {
    let fabric = observing(1, "observe = true").await;
    let alone = fabric.ping("eu").await;
    assert_eq!(alone.keys().cloned().collect::<BTreeSet<_>>(), fabric.nodes_of("eu"));
    for gateway in ["eu-1", "eu-2"] {
        let counted = wait::until(PATIENCE, async || {
            (observed(&fabric, gateway).await? == (1, 1)).then_some(())
        });
        assert!(counted.await.is_some(), "{gateway}: {:?}", observed(&fabric, gateway).await);
    }
    let admin = fabric.lab.gateway("eu-1").unwrap().admin();
    let explained =
        run(&["explain", "mcollective.broadcast.agent.discovery", "--admin", &admin]).await;
    let explained = String::from_utf8_lossy(&explained.stdout).into_owned();
    assert!(explained.contains("goes to us"), "{explained}");
    for gateway in ["eu-1", "us-1"] {
        let admin = fabric.lab.gateway(gateway).unwrap().admin();
        let command = ["observe", "off", "--collective", "mcollective", "--admin", &admin];
        let output = run(&command).await;
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
    let all = wait::until(PATIENCE, async || {
        let answers = fabric.ping("eu").await;
        (answers.keys().cloned().collect::<Vec<_>>() == fabric.identities()).then_some(answers)
    });
    let answers = all.await.expect("nodes of both regions answer");
    assert!(answers.values().all(|count| *count == 1), "{answers:?}");
    for gateway in fabric.gateways() {
        assert_eq!(observed(&fabric, gateway.name()).await, None, "{}", gateway.name());
    }
    fabric.conserved().await;
}
