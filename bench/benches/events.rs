//! Time that `Gateway::handle` takes for one message, by kind of event. This includes
//! acknowledgements, confirmations and receipts.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a benchmark fails by panicking")]
#![allow(clippy::wildcard_enum_match_arm, reason = "the other actions need no answer")]

use std::{collections::BTreeMap, hint::black_box, time::Duration};

use antiphon_core::{
    Accept, Ack, Action, Advert, AdvertContent, AdvertDraft, Body, BrokerInfo, Config, Connection,
    Contact, Control, Creator, EndToEnd, Epoch, Event, Frame, FromBroker, Gateway, GatewayState,
    Hello, Hop, Incarnation, LinkFact, LinkId, LinkOrder, Now, Offer, Open, OriginKey, Outcome,
    Presence, Reach, Receipt, Receipts, ReplyBody, RequestBody, Sequenced, Stamp, Target, Topology,
    UnitId,
};
use antiphon_wire::{Federation, Transport};
use bytes::Bytes;
use criterion::{Criterion, Throughput, criterion_group, criterion_main};

const VECTORS: &str = include_str!("../../crates/common/wire/tests/vectors/v1-rpc-replies.json");
/// The start of the gateway. Until [`NOW`], it listens for beacons on its broker.
const BEGIN: Now = Now { mono: Duration::ZERO, ..NOW };
const NOW: Now = Now { mono: Duration::from_secs(1), unix: Duration::from_secs(1_795_478_400) };
const THEIR_EPOCH: Epoch = Epoch(77);
const GRANTED: u64 = 1 << 60;
/// Messages between two rounds of receipts: about as many as a batch on a busy link.
const RUN: u64 = 64;
/// Identities in a directed request.
const IDENTITIES: u64 = 1024;

/// The gateway `eu-1`, with a broker and links to `us-1` and `ap-1`.
struct World {
    gateway: Gateway,
    /// The number of the next frame, by link.
    numbers: BTreeMap<LinkId, u64>,
    units: u64,
    settled: u64,
}

const US: LinkId = LinkId(1);
const AP: LinkId = LinkId(2);

impl World {
    fn new() -> Self {
        let (numbers, units, settled) = ([(US, 0), (AP, 0)].into(), 1, 1);
        let mut world = Self { gateway: Gateway::new(config(), 1, BEGIN), numbers, units, settled };
        let broker = BrokerInfo {
            url: "nats://localhost:4222".to_owned(),
            name: "b".to_owned(),
            version: "2.15.1".to_owned(),
            max_payload: 1 << 20,
        };
        world.handle_at(Event::BrokerUp(broker), BEGIN);
        world.link(US, "us-1", "us");
        world.link(AP, "ap-1", "ap");
        world
    }

    fn link(&mut self, link: LinkId, gateway: &str, region: &str) {
        let peer = Hello {
            region: region.parse().unwrap(),
            gateway: gateway.parse().unwrap(),
            incarnation: Incarnation(5),
            version: Contact::default().version,
            endpoint: "localhost:7440".parse().unwrap(),
        };
        self.handle(Event::LinkUp { link, peer, dialed: None });
        let open = Open { epoch: THEIR_EPOCH, base: 0, fresh: true };
        self.tell(link, Control::Open(open));
        let adverts = adverts(gateway, region);
        self.tell(link, Control::Adverts { adverts, answered: true });
    }

    fn tell(&mut self, link: LinkId, message: Control) {
        self.handle(Event::Link(LinkFact::FromPeer { link, message }));
    }

    /// Handles one event and answers the resulting actions. Returns the number of messages that
    /// were sent.
    fn handle(&mut self, event: Event) -> u64 {
        self.handle_at(event, NOW)
    }

    fn handle_at(&mut self, event: Event, now: Now) -> u64 {
        let mut went = 0;
        let mut acks = BTreeMap::new();
        for action in black_box(self.gateway.handle(event, now)) {
            let answer = match action {
                Action::Link(LinkOrder::Send {
                    link,
                    sequenced: Sequenced { epoch, number, frame, .. },
                }) => {
                    went += frame.units();
                    if frame.end.creator.gateway.as_str() == "eu-1" {
                        self.settled = frame.end.unit.0 + frame.units();
                    }
                    acks.insert(link, Ack { epoch, next: number + 1, granted: GRANTED });
                    continue;
                }
                Action::Publish { .. } => {
                    went += 1;
                    continue;
                }
                Action::Originate { draft } => {
                    let sealed = Bytes::from_static(b"sealed");
                    Event::Originated { advert: Advert { draft, sealed } }
                }
                Action::Link(LinkOrder::Control { link, message: Control::Open(open) }) => {
                    let accept = Accept { epoch: open.epoch, next: Some(0), granted: GRANTED };
                    Event::Link(LinkFact::FromPeer { link, message: Control::Accept(accept) })
                }
                Action::Barrier { barrier, .. } => Event::BarrierPassed { barrier },
                _ => continue,
            };
            went += self.handle_at(answer, now);
        }
        for (link, ack) in acks {
            self.tell(link, Control::Ack(ack));
        }
        went
    }

    /// Sends receipts for all messages since `from`.
    fn settle(&mut self, from: u64) {
        let count = self.settled - from;
        let receipt = Receipt { unit: UnitId(from), count, outcome: Outcome::Delivered };
        let receipts = Receipts {
            to: "eu-1".parse().unwrap(),
            incarnation: Incarnation(1),
            limit: 8,
            said_by: None,
            receipts: vec![receipt],
        };
        self.tell(US, Control::Receipts(receipts));
    }

    fn publish(&mut self, subject: &str, payload: &Bytes, more: bool) -> u64 {
        let (subject, payload) = (subject.to_owned(), payload.clone());
        self.handle(Event::FromBroker(FromBroker {
            subject,
            mark: None,
            payload,
            more,
            subscription: None,
        }))
    }

    fn frame(&mut self, link: LinkId, to: &str, body: Body) -> u64 {
        let number = self.numbers.get_mut(&link).unwrap();
        let event_number = *number;
        *number += 1;
        let (gateway, region) = if link == US { ("us-1", "us") } else { ("ap-1", "ap") };
        let creator = Creator {
            region: region.parse().unwrap(),
            gateway: gateway.parse().unwrap(),
            incarnation: Incarnation(5),
        };
        let frame = Frame {
            hop: Hop::new(8, vec![creator.gateway.clone()]),
            end: EndToEnd {
                creator,
                unit: UnitId(self.units),
                to: to.parse().unwrap(),
                prefer: None,
                flow: 7,
                lifetime: Duration::from_secs(60),
                body,
            },
            verbatim: None,
            origin: None,
        };
        self.units += frame.units();
        let weight = frame.weight();
        let frame = Ok(Box::new(frame));
        let (epoch, number) = (THEIR_EPOCH, event_number);
        self.handle(Event::Link(LinkFact::Frame {
            link,
            arrived: Sequenced { epoch, number, weight, frame },
        }))
    }
}

fn config() -> Config {
    Config {
        export: ["mcollective".parse().unwrap()].into(),
        transit: true,
        ..Config::new(
            "acme".parse().unwrap(),
            "eu".parse().unwrap(),
            "eu-1".parse().unwrap(),
            Incarnation(1),
        )
    }
}

fn adverts(gateway: &str, region: &str) -> Vec<Advert> {
    let topology = Topology {
        state: GatewayState::Active,
        broker: true,
        transit: true,
        transit_ruled: false,
        spoke: false,
        troubles: Default::default(),
        broken_connections: None,
        silent: Default::default(),
        origin_key: Some(OriginKey([1; 32])),
        grouped_replies: true,
        carriers: Default::default(),
        presence: Some(Presence {
            contact: Contact::default(),
            reach: Reach::All,
            unrouted: [].into(),
            gossips: true,
        }),
        hub: false,
        adjacencies: [("eu-1".parse().unwrap(), 1)].into(),
        native: [].into(),
    };
    // Only `us` offers the collective, so that each message goes to one region.
    let held = (region == "us").then(|| "mcollective".parse().unwrap());
    let offer = Offer { collectives: held.into_iter().collect(), ..Offer::default() };
    [AdvertContent::Topology(topology.into()), AdvertContent::Offer(offer)]
        .map(|content| Advert {
            draft: AdvertDraft {
                gateway: gateway.parse().unwrap(),
                region: region.parse().unwrap(),
                stamp: Stamp { incarnation: Incarnation(5), version: 1 },
                made: Some(NOW.unix),
                content,
            },
            sealed: Bytes::from_static(b"sealed"),
        })
        .into()
}

/// A recorded request and its reply, and the same reply as our nodes send it to the fabric.
struct Recorded {
    request: Bytes,
    reply: Bytes,
    echoing: Bytes,
}

impl Recorded {
    fn read() -> Self {
        let vectors: serde_json::Value = serde_json::from_str(VECTORS).unwrap();
        let payload = |index: usize| {
            Bytes::from(vectors["messages"][index]["payload"].as_str().unwrap().to_owned())
        };
        let (request, reply) = (payload(10), payload(11));
        let asked = Transport::decode(request.clone()).unwrap();
        let federation = Federation {
            request: asked.request_head().unwrap().id.to_string(),
            reply_to: format!("antiphon.return.us.us-1.c.0.{}", asked.reply_to().unwrap()),
            targets: Vec::new(),
        };
        let transport = Transport::decode(reply.clone()).unwrap();
        let echoing = transport.edit().federation(Some(&federation)).finish();
        Self { request, reply, echoing }
    }

    fn request(&self, target: Target) -> Body {
        let transport = Transport::decode(self.request.clone()).unwrap();
        Body::Request(RequestBody {
            request: transport.request_head().unwrap().id,
            collective: "mcollective".to_owned(),
            target,
            reply_to: transport.reply_to().unwrap().to_owned(),
            federated: None,
            payload: self.request.clone(),
        })
    }

    fn reply(&self) -> Body {
        let asked = Transport::decode(self.request.clone()).unwrap();
        Body::Reply(ReplyBody {
            request: asked.request_head().unwrap().id.to_string(),
            subject: asked.reply_to().unwrap().to_owned(),
            federated: None,
            payload: self.reply.clone(),
            more: Vec::new(),
        })
    }
}

fn messages(criterion: &mut Criterion) {
    let recorded = Recorded::read();
    let broadcast = || Target::Broadcast { agent: "rpcutil".to_owned() };
    let identity = |number: u64| format!("n{number}.example.net");
    let directed = Target::Directed { identities: (0..IDENTITIES).map(identity).collect() };
    let subjects: Vec<String> =
        (0..IDENTITIES).map(|number| format!("mcollective.node.{}", identity(number))).collect();
    let (request, reply) = (recorded.request(broadcast()), recorded.reply());
    let many = recorded.request(directed);

    let mut group = criterion.benchmark_group("core: per message");
    group.throughput(Throughput::Elements(RUN));
    let mut run = |name: &str, one: &mut dyn FnMut(&mut World) -> u64| {
        let mut world = World::new();
        group.bench_function(name, |timer| {
            timer.iter(|| {
                let from = world.settled;
                let went: u64 = (0..RUN).map(|_| one(&mut world)).sum();
                assert_eq!(went, RUN, "each message is sent");
                if world.settled > from {
                    world.settle(from);
                }
            });
        });
    };
    run("a broadcast request enters", &mut |world| {
        world.publish("mcollective.broadcast.agent.rpcutil", &recorded.request, false)
    });
    run("a request to one node enters", &mut |world| {
        world.publish(&subjects[0], &recorded.request, false)
    });
    run("a reply enters", &mut |world| {
        world.publish("choria.federation.eu.collective", &recorded.echoing, false)
    });
    run("a frame with a broadcast leaves", &mut |world| world.frame(US, "eu", request.clone()));
    run("a frame with a reply leaves", &mut |world| world.frame(US, "eu", reply.clone()));
    run("a frame with a reply passes", &mut |world| world.frame(US, "ap", reply.clone()));
    group.throughput(Throughput::Elements(IDENTITIES));
    let mut world = World::new();
    group.bench_function("copies of a directed request enter", |timer| {
        timer.iter(|| {
            let (from, last) = (world.settled, subjects.len() - 1);
            let copies = subjects.iter().enumerate();
            let went: u64 = copies
                .map(|(at, subject)| world.publish(subject, &recorded.request, at < last))
                .sum();
            assert_eq!(went, IDENTITIES, "each copy is sent");
            world.settle(from);
        });
    });
    group.bench_function("identities of a frame leave", |timer| {
        timer.iter(|| assert_eq!(world.frame(US, "eu", many.clone()), IDENTITIES));
    });
    group.throughput(Throughput::Elements(RUN));
    group.bench_function("replies to one request enter", |timer| {
        let subject = "choria.federation.eu.collective";
        timer.iter(|| {
            let from = world.settled;
            let replies = 1..=RUN;
            let went: u64 =
                replies.map(|at| world.publish(subject, &recorded.echoing, at < RUN)).sum();
            assert_eq!(went, RUN, "each reply is sent");
            world.settle(from);
        });
    });
    let Body::Reply(mut replies) = recorded.reply() else { unreachable!("it is a reply") };
    replies.more = (1..RUN).map(|_| replies.payload.clone()).collect();
    let replies = Body::Reply(replies);
    group.bench_function("replies of a frame leave", |timer| {
        timer.iter(|| assert_eq!(world.frame(US, "eu", replies.clone()), RUN));
    });
}

fn upkeep(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("core: upkeep");
    let mut world = World::new();
    group.bench_function("a tick without work", |timer| {
        timer.iter(|| world.handle(Event::Tick));
    });
    group.bench_function("a ping", |timer| {
        let ping =
            || Event::Link(LinkFact::Ping { link: US, connection: Connection::Data, nonce: 3 });
        timer.iter(|| world.handle(ping()));
    });
    let mut version = 1;
    group.bench_function("a refreshed advert", |timer| {
        timer.iter(|| {
            version += 1;
            let mut adverts = adverts("us-1", "us");
            for advert in &mut adverts {
                advert.draft.stamp.version = version;
            }
            world.tell(US, Control::Adverts { adverts, answered: false });
        });
    });
}

criterion_group!(benches, messages, upkeep);
criterion_main!(benches);
