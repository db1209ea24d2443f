//! Tests of service requests, each of which runs on one node of the fabric.

use std::time::Duration;

use antiphon_lab::wait;
use antiphon_tests::{Fabric, Peer, collectives, drops, vector};
use tokio::time::Instant;

const SUBJECT: &str = "mcollective.broadcast.service.discovery";
const PATIENCE: Duration = Duration::from_secs(30);

/// Waits until the gateways of `eu` know that `us` has the service.
pub(crate) async fn known(fabric: &Fabric) {
    let eu = fabric.gateways().filter(|gateway| gateway.name().starts_with("eu"));
    for gateway in eu {
        let offered = wait::until(PATIENCE, async || {
            let all = collectives(gateway).await;
            let regions =
                all.iter().flat_map(|one| one["regions"].as_array().into_iter().flatten());
            let mut services = regions
                .filter(|one| one["region"] == "us")
                .flat_map(|one| one["hints"]["services"].as_array().cloned().unwrap_or_default());
            services.any(|one| one == "discovery").then_some(())
        });
        assert!(offered.await.is_some(), "{} does not know the service", gateway.name());
    }
}

/// Returns the number of messages that these peers get. Waits until there are enough, and a second
/// longer to see copies.
async fn heard(peers: &mut [Peer], enough: usize) -> usize {
    let (mut heard, mut complete) = (0, false);
    let mut end = Instant::now() + PATIENCE;
    while Instant::now() < end {
        for peer in &mut *peers {
            let look = Instant::now() + Duration::from_millis(20);
            heard += usize::from(peer.message(look).await.is_some());
        }
        if heard >= enough && !complete {
            complete = true;
            end = Instant::now() + Duration::from_secs(1);
        }
    }
    heard
}

async fn dropped(fabric: &Fabric, reason: &str) -> u64 {
    let mut count = 0;
    for gateway in fabric.gateways() {
        count += drops(gateway).await.get(reason).copied().unwrap_or_default();
    }
    count
}

mod smoke {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_service_request_runs_on_one_node_of_the_fabric() {
        let fabric = Fabric::up(|options| {
            options.regions = 2;
            options.nodes = 0;
            options.gateway_settings = toml::from_str("[hints]\npoll = '1s'").unwrap();
        })
        .await;
        let mut far = Vec::new();
        for _ in 0..3 {
            let mut peer = Peer::connect(&fabric.lab, "us").await;
            peer.join(SUBJECT, "discovery").await;
            far.push(peer);
        }
        known(&fabric).await;
        let mut client = Peer::connect(&fabric.lab, "eu").await;
        let (_, request) = vector("v1-ping.json", 0);
        for _ in 0..4 {
            client.publish(SUBJECT, request.clone()).await;
        }
        assert_eq!(heard(&mut far, 4).await, 4, "each on one node");

        let mut near = [Peer::connect(&fabric.lab, "eu").await];
        near[0].join(SUBJECT, "discovery").await;
        for _ in 0..4 {
            client.publish(SUBJECT, request.clone()).await;
        }
        assert_eq!(heard(&mut near, 4).await, 4);
        assert_eq!(heard(&mut far, 0).await, 0, "a local service took them");
        assert_eq!(dropped(&fabric, "service-local").await, 4);

        // The service unsubscribes and disconnects, as Choria does, while both gateways get requests.
        for _ in 0..100 {
            client.publish(SUBJECT, request.clone()).await;
            assert!(near[0].message(Instant::now() + PATIENCE).await.is_some());
            tokio::time::sleep(Duration::from_millis(15)).await;
        }
        client.publish(SUBJECT, request.clone()).await;
        assert!(near[0].message(Instant::now() + PATIENCE).await.is_some());
        drop(near);
        assert_eq!(heard(&mut far, 0).await, 0, "the local service took it before it stopped");
        let moved = wait::until(PATIENCE, async || {
            client.publish(SUBJECT, request.clone()).await;
            (heard(&mut far, 0).await > 0).then_some(())
        });
        assert!(moved.await.is_some(), "later requests go to the other region");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_remote_service_is_reached_without_a_poll_after_its_host_has_announced_its_start() {
    let fabric = Fabric::up(|options| {
        options.regions = 2;
        options.nodes = 0;
        let settings = "hints.poll = '1h'\nservices.remote = ['discovery']";
        options.gateway_settings = toml::from_str(settings).unwrap();
    })
    .await;
    // A new gateway also reads its broker after 5, 15 and 35 s, which must not find the service.
    tokio::time::sleep(Duration::from_secs(16)).await;
    let mut client = Peer::connect(&fabric.lab, "eu").await;
    let mut host = [Peer::connect(&fabric.lab, "us").await];
    host[0].join(SUBJECT, "discovery").await;
    let event = r#"{"protocol":"io.choria.lifecycle.v1.startup","identity":"aaa.example.net"}"#;
    host[0].publish("choria.lifecycle.event.startup.service_host", event.into()).await;
    tokio::time::timeout(Duration::from_secs(12), known(&fabric)).await.expect("it is found");
    client.publish(SUBJECT, vector("v1-ping.json", 0).1).await;
    assert_eq!(heard(&mut host, 1).await, 1);
}
