//! Tests of events of nodes, which arrive once in every region that wants them.

use std::{collections::BTreeMap, time::Duration};

use antiphon_lab::Options;
use antiphon_tests::{Fabric, MACHINE, Peer, drops, registration, run, vector};
use serde_json::Value;
use tokio::time::Instant;

use crate::real::permissions;

const PATIENCE: Duration = Duration::from_secs(30);
pub(crate) const STARTUP: &str = "choria.lifecycle.event.startup.server";
pub(crate) const REGISTRATION: &str = "mcollective.broadcast.agent.registration";

/// Returns how often each payload arrives, with the region in the mark. Waits until there are
/// enough, and a second longer to see copies.
pub(crate) async fn heard(
    peer: &mut Peer,
    enough: usize,
) -> BTreeMap<Vec<u8>, Vec<Option<String>>> {
    let mut heard: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let mut end = Instant::now() + PATIENCE;
    loop {
        if heard.len() >= enough {
            end = end.min(Instant::now() + Duration::from_secs(1));
        }
        let Some(message) = peer.message(end).await else { return heard };
        let mark = message.headers.iter().find(|(name, _)| name == "Antiphon-Origin");
        let region = mark.and_then(|(_, mark)| mark.split('.').next().map(str::to_owned));
        heard.entry(message.payload.to_vec()).or_default().push(region);
    }
}

/// Lets two regions without nodes exchange all events.
pub(crate) fn settle(options: &mut Options) {
    options.regions = 2;
    options.nodes = 0;
    let all = "['lifecycle', 'machine', 'registration']";
    let events = format!("[events]\nsend = {all}\nreceive = {{ kinds = {all} }}");
    options.gateway_settings.extend(toml::from_str::<toml::Table>(&events).unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_registration_data_of_all_nodes_arrives() {
    let _alone = MACHINE.reserve().await;
    let fabric = Fabric::up(settle).await;
    fabric.sends_events("eu", "us").await;
    let mut centre = Peer::connect(&fabric.lab, "us").await;
    centre.subscribe(REGISTRATION).await;
    let mut nodes = Peer::connect(&fabric.lab, "eu").await;
    let content = "x".repeat(1000);
    for number in 0..2000 {
        let message = registration(&format!("n{number}.example.net"), &content);
        nodes.publish(REGISTRATION, message).await;
    }
    let arrived = heard(&mut centre, 2000).await;
    assert_eq!(arrived.len(), 2000);
    assert!(arrived.values().all(|copies| copies.len() == 1), "each once");
}

mod smoke {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn an_event_arrives_once_in_every_region_that_wants_it() {
        let fabric = Fabric::up(|options| {
            permissions::settle(options);
            settle(options);
        })
        .await;
        fabric.sends_events("eu", "us").await;
        let mut here = Peer::connect(&fabric.lab, "eu").await;
        let mut there = Peer::connect(&fabric.lab, "us").await;
        for peer in [&mut here, &mut there] {
            for subject in ["choria.lifecycle.event.>", "choria.machine.>", REGISTRATION] {
                peer.subscribe(subject).await;
            }
        }
        let mut node = Peer::connect(&fabric.lab, "eu").await;
        let (_, startup) = vector("lifecycle-and-registration.json", 0);
        for number in 0..20 {
            let event = String::from_utf8_lossy(&startup).replace("n5.", &format!("n{number}."));
            node.publish(STARTUP, event.into()).await;
        }
        node.publish("choria.machine.transition", "{}".into()).await;
        let (_, registration) = vector("lifecycle-and-registration.json", 1);
        node.publish(REGISTRATION, registration.clone()).await;

        let arrived = heard(&mut there, 22).await;
        assert_eq!(arrived.len(), 22);
        let from_eu = vec![Some("eu".to_owned())];
        assert!(arrived.values().all(|marks| *marks == from_eu), "{arrived:?}");
        assert!(arrived.contains_key(registration.as_ref()), "the bytes are unchanged");
        let own = heard(&mut here, 22).await;
        assert!(own.values().all(|marks| *marks == [None]), "no event comes back: {own:?}");
        let admin = fabric.gateways().last().unwrap().admin();
        let args = ["events", "--region", "eu", "--no-follow", "-o", "json", "--admin", &admin];
        let output = run(&args).await;
        let documents = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
        let events = documents.flat_map(|one| one.unwrap()["events"].as_array().unwrap().clone());
        assert_eq!(events.filter(|one| one["event"] == "server started").count(), 20);
        let traced = run(&["trace", STARTUP, "--admin", &admin]).await;
        assert!(traced.status.success(), "{traced:?}");
        for gateway in fabric.gateways() {
            assert!(drops(gateway).await.is_empty(), "{}", gateway.name());
        }
    }
}
