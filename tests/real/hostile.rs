//! Tests with a hostile gateway, which has a valid certificate of its region and sends everything
//! that a link carries. It can send false information about its own region only.
//!
//! In the lab, us-9 sends one false message at a time to eu-1 and ap-1. If their rules forbid a
//! message, it reaches none of their nodes, and both gateways report the reason.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use antiphon_core::{
    Advert, AdvertContent, AdvertDraft, Answer, AnswerPart, Body, Contact, Control, Frame, Hello,
    IdentityHash, Incarnation, NodeQuery, Outcome, Presence, Probe, ProbeEnd, QueriedNode,
    Question, QuestionKey, Reach, Receipt, Receipts, Relayed, Sequenced, Stamp, Topology, UnitId,
};
use antiphon_lab::{Gateway, http, wait};
use antiphon_tests::{Caller, Fabric, Hostile, Peer, Said, drops, even_costs, memory_kib};
use antiphon_wire::Transport;
use bytes::Bytes;
use tokio::time::Instant;

const DISCOVERY: &str = "mcollective.broadcast.agent.discovery";
const OTHERS: [&str; 2] = ["eu-1", "ap-1"];
/// The time limit for a gateway to report something.
const PATIENCE: Duration = Duration::from_secs(20);
/// The limit for the memory that a gateway needs for all messages of a peer, in kB: half of what it
/// may use in total.
const GROWTH_MAX: u64 = 64 << 10;

/// A false request, and the reason with which gateways drop it.
type Lie = (fn(&mut Sequenced<Frame>, &Said<'_>), &'static str);

const LIES: [Lie; 7] = [
    (|sent, said| made_by(&mut sent.frame, said.other), "origin-unproved"),
    (
        |sent, said| {
            made_by(&mut sent.frame, said.other);
            sent.frame.origin = Some(said.key);
        },
        "origin-unproved",
    ),
    (|sent, said| made_by(&mut sent.frame, said.to), "origin-unproved"),
    (
        |sent, _| {
            if let Body::Request(request) = &mut sent.frame.end.body {
                request.collective = "other".to_owned();
            }
        },
        "not-accepted",
    ),
    (
        |sent, _| {
            if let Body::Request(request) = &mut sent.frame.end.body {
                request.target = antiphon_core::Target::Broadcast { agent: "shell".to_owned() };
            }
        },
        "subject-mismatch",
    ),
    (
        |sent, _| {
            if let Body::Request(request) = &mut sent.frame.end.body {
                request.reply_to = "mcollective.broadcast.agent.>".to_owned();
            }
        },
        "reply-subject-refused",
    ),
    (|sent, said| sent.frame.hop.visited = vec![said.to.gateway.clone()], "visited"),
];

/// Frames that violate the protocol of the link. The gateway closes the link.
const BREACHES: [fn(&mut Sequenced<Frame>, &Said<'_>); 2] =
    [|sent, _| sent.weight = 0, |sent, _| sent.number += 1000];

fn made_by(frame: &mut Frame, gateway: &Hello) {
    let creator = &mut frame.end.creator;
    creator.region = gateway.region.clone();
    creator.gateway = gateway.gateway.clone();
    creator.incarnation = gateway.incarnation;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_of_another_region_can_lie_about_that_region_alone() {
    let fabric = Fabric::up(|options| {
        options.gateways = 1;
        options.nodes = 1;
        options.gateway_settings = even_costs();
    })
    .await;
    let hostile = Hostile::join(&fabric.lab, "us", "us-9", OTHERS).await;
    let others = OTHERS.map(|name| fabric.lab.gateway(name).unwrap());
    let before: Vec<u64> = others.iter().map(|one| memory(one)).collect();

    requests(&fabric, &hostile, &others).await;
    words(&hostile, &others).await;
    adverts(&hostile, &others).await;
    serves_all(&fabric).await;

    for _ in 0..200 {
        hostile.say(|said| question(said, said.other)).await;
        hostile.say(|said| node_query(said, Control::NodeQuery)).await;
        hostile.say(|said| own_advert(said, vec![0; 64 << 10].into())).await;
        hostile.gossip(Bytes::from(vec![7; 1000])).await;
    }
    serves_all(&fabric).await;
    for (gateway, before) in others.iter().zip(before) {
        let grown = memory(gateway).saturating_sub(before);
        assert!(grown < GROWTH_MAX, "{} grew by {grown} kB", gateway.name());
    }
}

/// Checks that all nodes answer once, in both other regions. The nodes of `us` are left out,
/// because the hostile gateway can drop messages for its own region.
async fn serves_all(fabric: &Fabric) {
    for region in ["eu", "ap"] {
        let mut answers = fabric.ping(region).await;
        answers.retain(|node, _| !node.ends_with(".us.example.net"));
        let once = ["ap", "eu"].map(|region| (format!("n1.{region}.example.net"), 1));
        assert_eq!(answers, once.into());
    }
}

/// Checks that false requests reach no node, and that a correct one does.
async fn requests(fabric: &Fabric, hostile: &Hostile, others: &[&Gateway; 2]) {
    let caller = Caller::new(&fabric.lab);
    let mut heard = Vec::new();
    for region in ["eu", "ap"] {
        let mut nodes = Peer::connect(&fabric.lab, region).await;
        nodes.subscribe("mcollective.broadcast.agent.*").await;
        heard.push(nodes);
    }
    for (number, (lie, reason)) in (1..).zip(LIES) {
        let before = [drops(others[0]).await, drops(others[1]).await];
        hostile.ask(DISCOVERY, &caller.ping(number).0, lie).await;
        for (gateway, before) in others.iter().zip(before) {
            let before = before.get(reason).copied().unwrap_or_default();
            let dropped = wait::until(PATIENCE, async || {
                let now = drops(gateway).await;
                (now.get(reason).copied().unwrap_or_default() > before).then_some(())
            });
            let said = format!("lie {number} at {}: {:?}", gateway.name(), drops(gateway).await);
            assert!(dropped.await.is_some(), "{said}");
        }
    }
    for breach in BREACHES {
        let before = hostile.links().await;
        hostile.ask(DISCOVERY, &caller.ping(100).0, breach).await;
        for gateway in others {
            shows(gateway, "antiphon_alarms{kind=\"peer-misbehaves\"} 1").await;
        }
        hostile.linked(&before).await;
    }
    let last = caller.ping(1000);
    hostile.ask(DISCOVERY, &last.0, |_, _| {}).await;
    let wanted = format!("{:032x}", 1000);
    for nodes in &mut heard {
        let mut published = BTreeSet::new();
        while !published.contains(&wanted) {
            let message = nodes
                .message(Instant::now() + PATIENCE)
                .await
                .expect("the correct request arrives");
            let request = Transport::decode(message.payload).unwrap().request_head().unwrap();
            published.insert(request.id.to_string());
        }
        assert_eq!(published.len(), 1, "{published:?}");
    }
}

/// Checks that gateways reject messages in the name of a third region's gateway, whether or not the
/// hostile gateway signs them.
async fn words(hostile: &Hostile, others: &[&Gateway; 2]) {
    let words: [fn(&Said<'_>) -> Control; 5] = [
        |said| receipts(said),
        |said| question(said, said.other),
        |said| answer(said),
        |said| node_query(said, Control::NodeQuery),
        |said| node_query(said, Control::NodeQueryAnswer),
    ];
    for word in words {
        for signed in [false, true] {
            let before = [drops(others[0]).await, drops(others[1]).await];
            hostile
                .say(move |said| if signed { relayed(said, word(said)) } else { word(said) })
                .await;
            for (gateway, before) in others.iter().zip(before) {
                let counted = wait::until(PATIENCE, async || {
                    let now = drops(gateway).await;
                    (now.get("origin-unproved") > before.get("origin-unproved")).then_some(())
                });
                assert!(
                    counted.await.is_some(),
                    "{} accepts a forged message, signed: {signed}",
                    gateway.name()
                );
            }
        }
    }
    hostile.say(probe).await; // A trace decides nothing, so a forged one has no effect.
}

/// Checks that the hostile gateway cannot advertise another gateway. It also advertises that the
/// brokers of other regions are joined natively, which must have no effect.
async fn adverts(hostile: &Hostile, others: &[&Gateway; 2]) {
    hostile.state(|said| topology_of(said.other, Topology::default())).await;
    for gateway in others {
        let refused = "antiphon_identity_refusals_total{place=\"advert\",kind=\"not-its-own\"} 1";
        shows(gateway, refused).await;
    }
    hostile
        .state(|said| {
            let joined = [said.to.region.clone(), said.other.region.clone()];
            let cheap = [said.to, said.other].map(|peer| (peer.gateway.clone(), 1));
            let topology = Topology {
                state: antiphon_core::GatewayState::Active,
                broker: true,
                transit: true,
                origin_key: Some(said.key),
                adjacencies: cheap.into(),
                native: joined.into(),
                ..Topology::default()
            };
            topology_of(said.own, topology)
        })
        .await;
}

fn topology_of(gateway: &Hello, mut topology: Topology) -> AdvertDraft {
    let contact = Contact { endpoint: gateway.endpoint.clone(), version: gateway.version.clone() };
    topology.presence =
        Some(Presence { contact, reach: Reach::All, unrouted: [].into(), gossips: false });
    AdvertDraft {
        gateway: gateway.gateway.clone(),
        region: gateway.region.clone(),
        stamp: Stamp { incarnation: gateway.incarnation, version: 1 << 40 },
        made: std::time::UNIX_EPOCH.elapsed().ok(),
        content: AdvertContent::Topology(Arc::new(topology)),
    }
}

/// Returns an advert with these bytes, which are invalid.
fn own_advert(said: &Said<'_>, sealed: Bytes) -> Control {
    let draft = topology_of(said.own, Topology::default());
    Control::Adverts { adverts: vec![Advert { draft, sealed }], answered: false }
}

fn receipts(said: &Said<'_>) -> Control {
    let receipt = Receipt { unit: UnitId(1), count: u64::MAX, outcome: Outcome::Delivered };
    Control::Receipts(Receipts {
        to: said.to.gateway.clone(),
        incarnation: said.to.incarnation,
        limit: 5,
        said_by: Some(said.other.region.clone()),
        receipts: vec![receipt],
    })
}

fn question(said: &Said<'_>, from: &Hello) -> Control {
    let (from, incarnation) = (from.gateway.clone(), from.incarnation);
    Control::Question(Question {
        asked: QuestionKey { from, incarnation, number: 1 },
        to: said.to.gateway.clone(),
        limit: 5,
        part: 0,
        topic: "report".to_owned(),
        body: Bytes::new(),
    })
}

fn answer(said: &Said<'_>) -> Control {
    let (from, incarnation) = (said.to.gateway.clone(), said.to.incarnation);
    Control::Answer(Answer {
        asked: QuestionKey { from, incarnation, number: 1 },
        from: said.other.gateway.clone(),
        limit: 5,
        content: AnswerPart::Refused("no".to_owned()),
    })
}

fn node_query(said: &Said<'_>, as_what: fn(NodeQuery) -> Control) -> Control {
    let name = format!("n1.{}.example.net", said.to.region);
    as_what(NodeQuery {
        from: said.other.gateway.clone(),
        to: said.to.gateway.clone(),
        limit: 5,
        collective: "mcollective".parse().unwrap(),
        nodes: vec![QueriedNode { identity: IdentityHash::of(&name), name, held: true }],
    })
}

fn relayed(said: &Said<'_>, message: Control) -> Control {
    let (to, message) = (said.to.gateway.clone(), Some(Box::new(message)));
    Control::Relayed(Relayed { to, limit: 5, message, origin: Some(said.key), sealed: None })
}

fn probe(said: &Said<'_>) -> Control {
    Control::Probe(Box::new(Probe {
        creator: said.to.gateway.clone(),
        incarnation: Incarnation(1),
        origin: said.to.region.clone(),
        id: 1,
        to: said.other.region.clone(),
        flow: 1,
        turn: 1,
        ended: Some(ProbeEnd::Arrived),
        hops: Vec::new(),
    }))
}

/// Waits until a gateway's metrics contain this line.
async fn shows(gateway: &Gateway, line: &str) {
    let found = wait::until(PATIENCE, async || {
        http::get(gateway.http(), "/metrics").await?.body.contains(line).then_some(())
    });
    assert!(found.await.is_some(), "{} does not show {line}", gateway.name());
}

/// Returns the resident memory of a gateway's process, in kB.
fn memory(gateway: &Gateway) -> u64 {
    memory_kib(gateway.process().pid().unwrap(), "VmRSS")
}
