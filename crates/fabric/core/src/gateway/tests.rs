#![allow(clippy::wildcard_enum_match_arm, reason = "tests look for one kind of action")]

use std::sync::Arc;

use antiphon_wire::{Federation, Transport};
use bytes::Bytes;

use super::*;
use crate::{
    Accept, AdvertContent, AdvertDraft, Alarm, Body, BrokerInfo, Connection, Control, DialTarget,
    DropReason, Epoch, Frame, FromBroker, GatewayId, Hello, Incarnation, LinkFact, LinkOrder,
    Offer, Open, Outcome, Presence, Reach, Receipt, Receipts, Sequenced, Stamp, Tally, Target,
    Topology, UnitId,
    model::advert::Advert,
    testing::{self, at, config, hello, reply_frame},
};

mod agreement;
mod audit;
mod backlog;
mod buckets;
mod connections;
mod counts;
mod departed;
mod duplicates;
mod entering;
mod explain;
mod fallback;
mod federated;
mod flapping;
mod grouped;
mod handover;
mod health;
mod hinted;
mod hostile;
mod joining;
mod lasting_orders;
mod leaving;
mod lifetimes;
mod limits;
mod links;
mod listed;
mod lost;
mod names;
mod native;
mod node_events;
mod node_loss;
mod observe;
mod orders;
mod origin;
mod policing;
mod probes;
mod questions;
mod quiet;
mod random;
mod reach;
mod reconfigured;
mod records;
mod relay;
mod replays;
mod replies;
mod request_batches;
mod services;
mod settling;
mod siblings;
mod sites;
mod spokes;
mod standby;
mod teams;
mod unasked;
mod undrain;
mod unlisted;
mod updated_routes;

const REPLY_SUBJECT: &str = "choria.federation.eu.collective";

/// Returns the subject and the payload of a recorded message.
fn golden(file: &str, index: usize) -> (String, Bytes) {
    let path = format!("{}/../../common/wire/tests/vectors/{file}", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).unwrap();
    let file: serde_json::Value = serde_json::from_str(&text).unwrap();
    let message = &file["messages"][index];
    let payload = message["payload"].as_str().unwrap().to_owned();
    (message["subject"].as_str().unwrap().to_owned(), Bytes::from(payload))
}

/// The gateway `eu-1`, with a broker and a link to `us-1`, which can publish in `us`.
struct Bench {
    gateway: Gateway,
    seconds: u64,
    /// The time that the gateway has spent listening for beacons, in addition to `seconds`.
    listened: Duration,
    sent: Vec<Frame>,
}

const LINK: LinkId = LinkId(1);
const THEIR_EPOCH: Epoch = Epoch(77);

impl Bench {
    fn new() -> Self {
        Self::with(config("eu", "eu-1"))
    }

    fn with(config: Config) -> Self {
        let mut bench = Self::unlinked(config);
        bench.link("us-1", "us");
        bench
    }

    fn unlinked(config: Config) -> Self {
        let gateway = Gateway::new(config, 1, at(0));
        let mut bench = Self { gateway, seconds: 0, listened: Duration::ZERO, sent: Vec::new() };
        bench.handle(Event::BrokerUp(broker()));
        bench
    }

    fn link(&mut self, gateway: &str, region: &str) {
        let adverts = vec![topology_of(gateway, region, "eu-1"), offer_of(gateway, region)];
        let actions = self.greet(gateway, region, adverts);
        self.pass(&actions);
    }

    /// Opens a link with a peer that sends these adverts. The broker has confirmed nothing yet.
    fn greet(&mut self, gateway: &str, region: &str, adverts: Vec<Advert>) -> Vec<Action> {
        self.greet_over(LINK, hello(region, gateway, 5), adverts)
    }

    fn greet_over(&mut self, link: LinkId, peer: Hello, adverts: Vec<Advert>) -> Vec<Action> {
        let mut actions = self.open(link, peer, adverts);
        actions.extend(self.listen());
        actions
    }

    /// Lets the time pass for which the gateway listens for beacons on a new broker connection.
    fn listen(&mut self) -> Vec<Action> {
        if !self.gateway.siblings.is_listening() {
            return Vec::new();
        }
        self.listened += parts::siblings::joins::BEACON_WAIT;
        self.handle(Event::Tick)
    }

    fn now(&self) -> Now {
        let now = at(self.seconds);
        Now { mono: now.mono + self.listened, ..now }
    }

    /// Opens a link and its session, without letting time pass.
    fn open(&mut self, link: LinkId, peer: Hello, adverts: Vec<Advert>) -> Vec<Action> {
        let mut actions = self.handle(Event::LinkUp { link, peer, dialed: None });
        let epoch = opened(&actions).unwrap();
        for message in [
            Control::Open(Open { epoch: THEIR_EPOCH, base: 0, fresh: true }),
            Control::Accept(Accept { epoch, next: Some(0), granted: 1 << 24 }),
            Control::Adverts { adverts, answered: true },
        ] {
            actions.extend(self.handle(Event::Link(LinkFact::FromPeer { link, message })));
        }
        actions
    }

    /// Confirms that the broker has processed everything so far.
    fn pass(&mut self, actions: &[Action]) -> Vec<Action> {
        let passed = barrier(actions).map(|barrier| Event::BarrierPassed { barrier });
        passed.map(|event| self.handle(event)).unwrap_or_default()
    }

    fn handle(&mut self, event: Event) -> Vec<Action> {
        let mut actions = self.gateway.handle(event, self.now());
        for draft in actions.clone() {
            if let Action::SignOrder { entry } = draft {
                actions.extend(self.gateway.handle(Event::OrderSigned { entry }, at(self.seconds)));
            } else if let Action::Originate { draft } = draft {
                let advert = Advert { draft, sealed: Bytes::new() };
                actions.extend(self.gateway.handle(Event::Originated { advert }, self.now()));
            }
        }
        self.sent.extend(actions.iter().filter_map(|action| match action {
            Action::Link(LinkOrder::Send { sequenced: Sequenced { frame, .. }, .. }) => {
                Some((**frame).clone())
            }
            _ => None,
        }));
        actions
    }

    /// Delivers the topology of `ap-1`, with its key. No working link leads there.
    fn learn_of_ap(&mut self) {
        let adverts = vec![topology_of("ap-1", "ap", "us-1")];
        let message = Control::Adverts { adverts, answered: false };
        self.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    }

    fn wait(&mut self, seconds: u64) -> Vec<Action> {
        self.seconds += seconds;
        let heard = [Connection::Control, Connection::Data]
            .map(|connection| self.handle(Event::Link(LinkFact::Heard { link: LINK, connection })));
        heard.into_iter().flatten().chain(self.handle(Event::Tick)).collect()
    }

    /// Publishes a message that arrives alone. The bench's clock does not advance by itself,
    /// so all messages would otherwise count as one burst.
    fn publish(&mut self, subject: &str, payload: Bytes) -> Vec<Action> {
        self.gateway.traffic.burst = crate::delivery::burst::Burst::default();
        self.gateway.traffic.streaks = crate::delivery::streaks::Streaks::default();
        self.publish_at_once(subject, payload)
    }

    /// Publishes a message right after the previous one, but with no further one waiting.
    fn publish_at_once(&mut self, subject: &str, payload: Bytes) -> Vec<Action> {
        let subject = subject.to_owned();
        self.handle(Event::FromBroker(FromBroker {
            subject,
            mark: None,
            payload,
            more: false,
            subscription: None,
        }))
    }

    /// Publishes a message behind which more messages wait.
    fn publish_one_of_many(&mut self, subject: &str, payload: Bytes) -> Vec<Action> {
        let subject = subject.to_owned();
        self.handle(Event::FromBroker(FromBroker {
            subject,
            mark: None,
            payload,
            more: true,
            subscription: None,
        }))
    }

    fn frame(&mut self, number: u64, frame: Frame) -> Vec<Action> {
        let weight = frame.weight();
        let frame = Ok(Box::new(frame));
        self.handle(Event::Link(LinkFact::Frame {
            link: LINK,
            arrived: Sequenced { epoch: THEIR_EPOCH, number, weight, frame },
        }))
    }

    /// Acknowledges all frames that were sent over [`LINK`], and grants ample credit.
    fn acknowledge(&mut self) -> Vec<Action> {
        let outbox = self.gateway.peers.at(LINK).unwrap().outbox();
        let ack = crate::Ack {
            epoch: outbox.epoch(),
            next: outbox.next_frame_number(),
            granted: 1 << 40,
        };
        self.handle(Event::Link(LinkFact::FromPeer { link: LINK, message: Control::Ack(ack) }))
    }

    fn created(&self) -> Tally {
        let tallies = self.gateway.ledger.account().tallies().values();
        tallies.fold(Tally::default(), |mut sum, tally| {
            sum.created += tally.created;
            sum.delivered += tally.delivered;
            sum.in_doubt += tally.in_doubt;
            sum
        })
    }
}

fn broker() -> BrokerInfo {
    BrokerInfo {
        url: "nats://localhost:4222".to_owned(),
        name: "b".to_owned(),
        version: "2.15.1".to_owned(),
        max_payload: 1 << 20,
    }
}

/// Confirms that the subscriptions which these actions end are gone.
fn unsubscribed(bench: &mut Bench, actions: &[Action]) -> Vec<Action> {
    let ids = actions.iter().filter_map(|action| match action {
        Action::Unsubscribe { subscription } => Some(*subscription),
        _ => None,
    });
    let ids: Vec<_> = ids.collect();
    assert!(!ids.is_empty(), "{actions:?}");
    let ended = ids.into_iter();
    ended.flat_map(|subscription| bench.handle(Event::Unsubscribed { subscription })).collect()
}

fn opened(actions: &[Action]) -> Option<Epoch> {
    actions.iter().find_map(|action| match action {
        Action::Link(LinkOrder::Control { message: Control::Open(open), .. }) => Some(open.epoch),
        _ => None,
    })
}

fn advert(gateway: &str, region: &str, content: AdvertContent) -> Advert {
    let draft = AdvertDraft {
        gateway: gateway.parse().unwrap(),
        region: region.parse().unwrap(),
        stamp: Stamp { incarnation: Incarnation(5), version: 1 },
        made: Some(at(0).unix),
        content,
    };
    Advert { draft, sealed: Bytes::new() }
}

fn topology_of(gateway: &str, region: &str, adjacent: &str) -> Advert {
    let contact = testing::contact(gateway);
    let presence = Presence { contact, reach: Reach::All, unrouted: [].into(), gossips: true };
    let topology = Topology {
        state: GatewayState::Active,
        broker: true,
        transit: true,
        transit_ruled: false,
        spoke: false,
        troubles: Default::default(),
        broken_connections: None,
        silent: Default::default(),
        origin_key: Some(testing::key(gateway)),
        grouped_replies: true,
        carriers: Default::default(),
        presence: Some(presence),
        hub: false,
        adjacencies: [(adjacent.parse().unwrap(), 1)].into(),
        native: [].into(),
    };
    advert(gateway, region, AdvertContent::Topology(topology.into()))
}

/// Returns the topology in an advert, to change it.
fn place_of(advert: &mut Advert) -> &mut Topology {
    let AdvertContent::Topology(topology) = &mut advert.draft.content else { panic!() };
    Arc::make_mut(topology)
}

fn offer_of(gateway: &str, region: &str) -> Advert {
    let collectives = ["mcollective".parse().unwrap()].into();
    let (events, buckets) = (Some(Default::default()), Some(Default::default()));
    let offer = Offer { collectives, events, buckets, ..Offer::default() };
    advert(gateway, region, AdvertContent::Offer(offer))
}

fn dropped(actions: &[Action]) -> Vec<DropReason> {
    let reasons = actions.iter().filter_map(|action| match action {
        Action::Dropped(dropped) => Some(dropped.reason),
        _ => None,
    });
    reasons.collect()
}

/// Returns the reasons for which messages were dropped or stay in the region.
fn unsent(actions: &[Action]) -> Vec<DropReason> {
    let reasons = actions.iter().filter_map(|action| match action {
        Action::Dropped(message) | Action::StaysLocal(message) => Some(message.reason),
        _ => None,
    });
    reasons.collect()
}

fn published(actions: &[Action]) -> Vec<(String, Bytes)> {
    let published = actions.iter().filter_map(|action| match action {
        Action::Publish { subject, payload, .. } => Some((subject.clone(), payload.clone())),
        _ => None,
    });
    published.collect()
}

fn barrier(actions: &[Action]) -> Option<crate::BarrierId> {
    actions.iter().find_map(|action| match action {
        Action::Barrier { barrier, .. } => Some(*barrier),
        _ => None,
    })
}

fn request_frame(unit: u64, target: Target, federated: Option<&str>) -> Frame {
    let (_, payload) = golden("v1-ping.json", 0);
    let transport = Transport::decode(payload.clone()).unwrap();
    let mut frame = reply_frame("us", "eu", unit);
    frame.end.body = Body::Request(crate::RequestBody {
        request: transport.request_head().unwrap().id,
        collective: "mcollective".to_owned(),
        target,
        reply_to: transport.reply_to().unwrap().to_owned(),
        federated: federated.map(str::to_owned),
        payload,
    });
    frame
}

/// Returns a frame with the signature of `ap-1`.
fn signed_by_ap(frame: Frame) -> Frame {
    Frame { origin: Some(testing::key("ap-1")), ..frame }
}

fn broadcast() -> Target {
    Target::Broadcast { agent: "discovery".to_owned() }
}

fn alarmed(actions: &[Action]) -> bool {
    actions.iter().any(|action| matches!(action, Action::Alarm { raised: true, .. }))
}

/// Returns the event by which the peer on [`LINK`] supplies an order that a region has signed.
fn signed_order(region: &str, order: crate::Order) -> Event {
    signed_order_on(LINK, region, order)
}

fn signed_order_on(link: LinkId, region: &str, order: crate::Order) -> Event {
    let mut entry = crate::OrderEntry::unsigned(region.parse().unwrap(), order);
    entry.signer = Some(format!("{region}-1").parse().unwrap());
    let message = crate::OrdersMessage::Entries { key: entry.key(), entries: vec![entry] };
    Event::Link(LinkFact::FromPeer { link, message: Control::Orders(message) })
}

/// Returns an operator's order to stop something, without an end.
fn order(stop: crate::Stop) -> Event {
    let (by, reason) = (String::new(), String::new());
    Event::Ordered {
        order: Box::new(crate::OrderGiven {
            stop,
            is_stop: true,
            by,
            reason,
            lasts: None,
            terms: Default::default(),
        }),
    }
}
