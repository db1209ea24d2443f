//! Tests with regions whose nodes trust a CA that no other region knows.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, SystemTime},
};

use antiphon_lab::{
    Relayed, http,
    pki::{Pki, Profile, TlsFiles},
    wait,
};
use antiphon_tests::{Caller, Fabric, Load, Peer, drops, even_costs, run};
use antiphon_wire::{Credentials, NewSecureRequest, Transport};
use bytes::Bytes;
use futures_util::future::join_all;
use serde_json::Value;
use tokio::time::Instant;

use crate::real::{long::rolling::RATE, outage, services};

const REGIONS: [&str; 3] = ["eu", "us", "ap"];
const BROADCAST: &str = "mcollective.broadcast.agent.discovery";
const PATIENCE: Duration = Duration::from_secs(20);

/// Returns one answer from each node that speaks this protocol, in all regions.
fn all_once(number: u8) -> BTreeMap<String, u32> {
    REGIONS.iter().map(|region| (format!("n{number}.{region}.example.net"), 1)).collect()
}

mod smoke {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn nodes_of_every_region_answer_callers_of_each_ca_once() {
        let fabric = Fabric::up(|options| {
            (options.nodes, options.v2_nodes) = (1, 1);
            options.own_cas = true;
            options.relayed = Relayed::Links;
            options.gateway_settings = even_costs();
            options
                .gateway_settings
                .extend(toml::from_str::<toml::Table>("hints.poll = '1s'").unwrap());
        })
        .await;
        let asked =
            REGIONS.iter().flat_map(|region| [("v1", 1), ("v2", 2)].map(|one| (region, one)));
        join_all(asked.map(async |(region, (protocol, number))| {
            let ping = ["ping", "--region", region, "--protocol", protocol, "--timeout", "5"];
            assert_eq!(fabric.answers(&ping).await, all_once(number), "{protocol} in {region}");
        }))
        .await;
        are_seen_as_strangers(&fabric).await;
        directed(&fabric).await;
        federated(&fabric).await;
        service(&fabric).await;
        for relay in fabric.lab.link_relays("eu", "us") {
            relay.cut();
        }
        outage::assert_by_way_of(&fabric, "ap").await;
        assert_eq!(fabric.ping("eu").await, all_once(1), "through a third region");
        fabric.conserved().await;
    }
}

/// Checks that the operators of `us` see each caller from another region, and the identity that its
/// nodes see.
async fn are_seen_as_strangers(fabric: &Fabric) {
    let mut seen = BTreeSet::new();
    for gateway in fabric.lab.region("us").unwrap().gateways() {
        let output = run(&["requests", "--admin", &gateway.admin(), "-o", "json"]).await;
        let view: Value = serde_json::from_slice(&output.stdout).unwrap();
        let requests = view["requests"].as_array().unwrap().iter();
        for one in requests.flat_map(|one| one["vouched"].as_array().unwrap()) {
            let text = |key: &str| one[key].as_str().unwrap().to_owned();
            seen.insert((text("caller"), text("seen_as")));
        }
    }
    let alice = |id: &str, from: &str| (id.to_owned(), format!("{id}.{from}"));
    let of = |from| [alice("choria=alice.mcollective", from), alice("up=alice", from)];
    assert_eq!(seen, ["eu", "ap"].into_iter().flat_map(of).collect());
}

async fn directed(fabric: &Fabric) {
    let nodes = ["n1.us.example.net", "n1.ap.example.net"];
    let file = fabric.folder().join("nodes");
    std::fs::write(&file, nodes.join("\n")).unwrap();
    let file = file.display().to_string();
    let request = ["req", "rpcutil", "ping", "--region", "eu", "--nodes", &file];
    assert_eq!(fabric.answers(&request).await, nodes.map(|one| (one.to_owned(), 1)).into());
}

async fn federated(fabric: &Fabric) {
    let (request, reply_to) = Caller::of(&fabric.lab, "us").federated_ping(1);
    let mut client = Peer::connect(&fabric.lab, "us").await;
    client.subscribe(&reply_to).await;
    client.publish("choria.federation.eu.federation", request).await;
    let answers = client.answers(1, PATIENCE).await;
    assert_eq!(answers, [("n1.eu.example.net".to_owned(), 1)].into());
}

async fn service(fabric: &Fabric) {
    const SUBJECT: &str = "mcollective.broadcast.service.discovery";
    let mut node = Peer::connect(&fabric.lab, "us").await;
    node.join(SUBJECT, "discovery").await;
    services::known(fabric).await;
    let mut client = Peer::connect(&fabric.lab, "eu").await;
    client.publish(SUBJECT, Caller::of(&fabric.lab, "eu").ping(2).0).await;
    let got = node.message(Instant::now() + PATIENCE).await.expect("a service gets the request");
    let head = Transport::decode(got.payload).unwrap().request_head().unwrap();
    assert_eq!(head.caller.as_str(), "choria=alice.mcollective.eu");
}

/// Returns a request whose text was changed after it was signed.
fn changed(request: Bytes) -> Bytes {
    let transport = Transport::decode(request).unwrap();
    let request = transport.request().unwrap();
    let text = String::from_utf8(request.proof.signed.to_vec()).unwrap();
    let text = text.replace("\"ttl\":60", "\"ttl\":61");
    assert_ne!(text.as_bytes(), request.proof.signed);
    let Credentials::X509 { pubcert } = &request.proof.credentials else { panic!() };
    let signature = request.proof.signature.as_deref().unwrap();
    let secure = NewSecureRequest::X509 { request: text.as_bytes(), signature, pubcert };
    transport.with_request(&secure).unwrap()
}

/// Returns requests from `us` that `eu` must reject, each with the reason.
async fn bad_requests(fabric: &Fabric) -> Vec<(&'static str, Bytes)> {
    let pki = fabric.lab.region("us").unwrap().pki();
    let ended = Profile::client("old.mcollective").lasting(Duration::ZERO);
    pki.issue(&[ended, Profile::client("ops.mcollective")], &|_| ()).unwrap();
    // Certificates count whole seconds.
    let end = SystemTime::now() + Duration::from_secs(1);
    let over = async || (SystemTime::now() > end).then_some(());
    wait::until(PATIENCE, over).await.unwrap();
    let unknown = Pki::create(&fabric.folder().join("unknown")).unwrap();
    unknown.issue(&[Profile::client("alice.mcollective")], &|_| ()).unwrap();

    let holding = |files: TlsFiles| Caller::holding(&files.certificate, &files.key);
    let alice = || Caller::of(&fabric.lab, "us");
    let (ops, old) = ("ops.mcollective", "old.mcollective");
    let service = pki.files("us.privileged.mcollective");
    vec![
        ("untrusted", holding(unknown.files("alice.mcollective")).ping(1).0),
        ("name-mismatch", holding(pki.files(ops)).ping(2).0),
        ("expired", holding(pki.files(old)).called("choria=old.mcollective").ping(3).0),
        ("stale", alice().ping_aged(4, Duration::from_secs(61)).0),
        ("bad-signature", changed(alice().ping(5).0)),
        ("one-of-ours", holding(pki.files(ops)).called("choria=ops.mcollective").ping(6).0),
        ("foreign-service", holding(service).ping(7).0),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn what_proves_nobody_is_refused_with_its_reason_and_reaches_no_node() {
    let fabric = Fabric::up(|options| {
        (options.regions, options.gateways, options.nodes) = (2, 1, 0);
        options.own_cas = true;
        // The regions' own callers have such names, so `ops.mcollective` from elsewhere would be
        // taken for one of them.
        options.gateway_settings = toml::from_str("vouch.node_allow = ['^ops\\.']").unwrap();
    })
    .await;
    let mut node = Peer::connect(&fabric.lab, "eu").await;
    node.subscribe("mcollective.>").await;
    let mut client = Peer::connect(&fabric.lab, "us").await;
    let bad = bad_requests(&fabric).await;
    for (_, request) in &bad {
        client.publish(BROADCAST, request.clone()).await;
    }
    let gateway = fabric.lab.gateway("eu-1").unwrap();
    let all = BTreeMap::from([("caller-unproved".to_owned(), bad.len() as u64)]);
    let counted = async || (drops(gateway).await == all).then_some(());
    let counted = wait::until(PATIENCE, counted).await;
    assert!(counted.is_some(), "{:?}", drops(gateway).await);
    let page = http::get(gateway.http(), "/metrics").await.unwrap().body;
    let log = std::fs::read_to_string(gateway.process().log()).unwrap();
    for (kind, _) in &bad {
        let row =
            format!("antiphon_identity_refusals_total{{place=\"caller\",kind=\"{kind}\"}} 1\n");
        assert!(page.contains(&row), "{row} is not in {page}");
        assert!(log.contains(&format!("kind=\"{kind}\"")), "no audit line has {kind}: {log}");
    }

    let (good, _) = Caller::of(&fabric.lab, "us").ping(8);
    client.publish(BROADCAST, good).await;
    let first = node.message(Instant::now() + PATIENCE).await.expect("the request crosses");
    let head = Transport::decode(first.payload).unwrap().request_head().unwrap();
    assert_eq!(head.id.as_str(), format!("{:032x}", 8), "nothing was published before");
    assert_eq!(head.caller.as_str(), "choria=alice.mcollective.us");
    fabric.conserved().await;
}

mod soak {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "a minute of load: make soak-real"]
    async fn a_minute_of_vouched_requests_loses_and_doubles_nothing() {
        let fabric = Fabric::up(|options| {
            options.regions = 2;
            options.own_cas = true;
        })
        .await;
        let load = Load::begin(&fabric, "eu", RATE).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        let answered = load.end().await;
        println!("{answered}");
        answered.is_whole(&fabric).await;
        fabric.conserved().await;
    }
}
