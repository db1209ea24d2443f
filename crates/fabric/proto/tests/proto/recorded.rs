//! Reads recorded messages, stored in hexadecimal. Every later version must read them with the same
//! meaning.
//!
//! `UPDATE=1` records missing messages. Existing recordings are never rewritten: if one no longer
//! matches, the meaning of a released field has changed.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::Duration,
};

use antiphon_core::policy::{AnnouncedLimits, Rate, RateLimits};
use antiphon_core::regions::{ListComparisonMessage, OperatorKey, SealedEntry, Signature};
use antiphon_core::{
    Accept, Ack, AdvertContent, AdvertDraft, AdvertKey, AdvertKind, Answer, AnswerPart,
    ArrivedRequest, Beacon, Body, Contact, Control, CountBody, CountMessage, CountQuery,
    CountReport, CountedSibling, Creator, DropReason, EndToEnd, Epoch, Frame, GatewayState, Hello,
    Hop, IdentityHash, Incarnation, Member, NodeEvent, Offer, Order, OrderEntry, Orders,
    OrdersMessage, Outcome, Pace, Presence, Question, QuestionKey, Reach, Receipt, Receipts,
    Registered, ReplyBody, RequestBody, Sequenced, SpokeReport, Stamp, Stop, Target, Topology,
    UnitId, WantedEvents,
};
use antiphon_proto::{
    ControlIn, Greeting, Statement, StatementBody, decode_sequenced, encode_control,
    encode_sequenced, v1,
};
use antiphon_wire::reach::{ConfirmedServers, Scope, SenderHash, Senders, Tally};
use antiphon_wire::{EventKind, Fingerprint};
use bytes::Bytes;
use prost::Message;

fn count(body: CountBody) -> Control {
    Control::Count(Box::new(CountMessage {
        from: "eu-1".parse().unwrap(),
        to: "us-1".parse().unwrap(),
        limit: 8,
        request: "4cfb6f9893c94b78bb869e7c9026da94".parse().unwrap(),
        age: Duration::from_millis(1750),
        body,
    }))
}

fn count_query(scope: Option<Scope>) -> CountBody {
    let address = "antiphon.return.eu.eu-1.c.0.mcollective.reply.a.b".to_owned();
    CountBody::Query(CountQuery { address, wait: Duration::from_millis(1730), scope })
}

fn attendance_report(tally: Tally) -> CountBody {
    let servers = ConfirmedServers {
        nodes: [("N1".to_owned(), tally.known)].into(),
        named: ["N1", "N2"].map(str::to_owned).into(),
    };
    let report = antiphon_core::AttendanceReport { servers: Some(servers), tally: Some(tally) };
    CountBody::AttendanceReport(report)
}

fn count_report(tally: Option<Tally>) -> CountBody {
    CountBody::Report(CountReport {
        incarnation: Incarnation(5),
        senders: Senders::default().with(SenderHash::of("n1.example.net")),
        remembered_for: Duration::from_secs(62),
        unbroken_for: Duration::from_secs(30),
        member_for: Duration::from_secs(20),
        has_left: true,
        tally,
        siblings: vec![CountedSibling {
            gateway: "eu-2".parse().unwrap(),
            incarnation: Some(Incarnation(6)),
            absent_for: Some(Duration::ZERO),
        }],
    })
}

#[test]
fn recorded_messages_are_still_what_we_write() {
    for (name, bytes) in messages() {
        assert_eq!(recording(name, &bytes), bytes, "{name}");
    }
}

#[test]
fn recorded_frames_are_read_as_they_were_meant() {
    let frames = [
        ("frame-request", request()),
        ("frame-reply", reply()),
        ("frame-replies", replies()),
        ("frame-event", event()),
        ("frame-bucket", about_bucket()),
    ];
    for (name, frame) in frames {
        let bytes = recording(name, &encoded_frame(&frame));
        let read = decode_sequenced(v1::SequencedFrame::decode(bytes).unwrap());
        assert_eq!((read.epoch, read.number, read.weight), (Epoch(3), 41, 300), "{name}");
        let read = read.frame.unwrap();
        assert_eq!((read.hop, read.end), (frame.hop, frame.end), "{name}");
    }
}

#[test]
fn recorded_control_messages_are_read_as_they_were_meant() {
    for (name, message) in controls() {
        let bytes = recording(name, &encode_control(&message).encode_to_vec().into());
        let read = ControlIn::try_from(v1::ControlMessage::decode(bytes).unwrap()).unwrap();
        assert_eq!(read, ControlIn::Message(message), "{name}");
    }
}

#[test]
fn recorded_entries_of_the_list_are_read_as_they_were_meant() {
    let signatures = [(OperatorKey([1; 32]), Signature([2; 64]))].into();
    let entry = SealedEntry { text: "{}".to_owned(), signatures };
    let entries = v1::ListEntries { region: "ap".to_owned(), entries: vec![(&entry).into()] };
    let list = v1::RegionList { body: Some(v1::region_list::Body::Entries(entries)) };
    let today = v1::ControlMessage { body: Some(v1::control_message::Body::RegionList(list)) };
    let bytes = recording("control-list-entries", &today.encode_to_vec().into());
    let read = ControlIn::try_from(v1::ControlMessage::decode(bytes).unwrap()).unwrap();
    assert_eq!(read, ControlIn::Entries { region: "ap".parse().unwrap(), sealed: vec![entry] });
}

#[test]
fn recorded_statements_are_read_as_they_were_meant() {
    for (name, statement) in statements() {
        let bytes = recording(name, &statement.encode());
        assert_eq!(Statement::decode(bytes).unwrap(), statement, "{name}");
    }
}

#[test]
fn a_recorded_hello_is_read_as_it_was_meant() {
    let bytes = recording("hello", &v1::Hello::from(&greeting()).encode_to_vec().into());
    let read = Greeting::try_from(v1::Hello::decode(bytes).unwrap()).unwrap();
    assert_eq!(read, greeting());
}

/// Returns the names of all recorded messages, with their bytes as encoded today.
pub(crate) fn messages() -> Vec<(&'static str, Bytes)> {
    let mut messages = vec![
        ("frame-request", encoded_frame(&request())),
        ("frame-reply", encoded_frame(&reply())),
        ("frame-replies", encoded_frame(&replies())),
        ("frame-event", encoded_frame(&event())),
        ("frame-bucket", encoded_frame(&about_bucket())),
        ("hello", v1::Hello::from(&greeting()).encode_to_vec().into()),
    ];
    for (name, message) in controls() {
        messages.push((name, encode_control(&message).encode_to_vec().into()));
    }
    for (name, statement) in statements() {
        messages.push((name, statement.encode()));
    }
    messages
}

/// Returns the recorded request, for tests that modify it.
pub(crate) fn request_frame() -> v1::SequencedFrame {
    encode_sequenced(&Sequenced { epoch: Epoch(3), number: 41, weight: 300, frame: &request() })
}

fn recording(name: &str, today: &Bytes) -> Bytes {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("tests/proto/recorded")
        .join(format!("{name}.hex"));
    if !path.exists() && std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, to_hex(today)).unwrap();
    }
    let hex = std::fs::read_to_string(&path)
        .unwrap_or_else(|error| panic!("{}: {error}; record it with UPDATE=1", path.display()));
    from_hex(&hex)
}

fn to_hex(bytes: &[u8]) -> String {
    let digits: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    digits.chunks(48).map(|line| line.concat() + "\n").collect()
}

fn from_hex(text: &str) -> Bytes {
    let digits: Vec<u8> = text.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap();
    digits.chunks(2).map(byte).collect::<Vec<u8>>().into()
}

fn encoded_frame(frame: &Frame) -> Bytes {
    encode_sequenced(&Sequenced { epoch: Epoch(3), number: 41, weight: 300, frame })
        .encode_to_vec()
        .into()
}

fn creator() -> Creator {
    Creator {
        region: "eu".parse().unwrap(),
        gateway: "eu-1".parse().unwrap(),
        incarnation: Incarnation(1_700_000_000_000_000),
    }
}

fn hop() -> Hop {
    let visited = vec!["eu-1".parse().unwrap(), "ap-1".parse().unwrap()];
    Hop { limit: 7, visited, age: Duration::from_micros(1234), sent: None }
}

fn request() -> Frame {
    let body = Body::Request(RequestBody {
        request: "f8e1c8f0d1e84c6ba4d5f2f1d7e5b4aa".parse().unwrap(),
        collective: "mcollective".into(),
        target: Target::Directed {
            identities: vec!["n1.us.example.net".into(), "n2.us.example.net".into()],
        },
        reply_to: "mcollective.reply.d41d8cd98f00b204e9800998ecf8427e.4711.1".into(),
        federated: Some("nats://eu.example.net:4222".into()),
        payload: Bytes::from_static(br#"{"protocol":"choria:transport:1"}"#),
    });
    Frame { hop: hop(), end: end(body), verbatim: None, origin: None }
}

fn reply() -> Frame {
    let body = Body::Reply(ReplyBody {
        request: "f8e1c8f0d1e84c6ba4d5f2f1d7e5b4aa".into(),
        subject: "mcollective.reply.d41d8cd98f00b204e9800998ecf8427e.4711.1".into(),
        federated: None,
        payload: Bytes::from_static(b"{}"),
        more: Vec::new(),
    });
    let end = EndToEnd { prefer: Some("us-2".parse().unwrap()), ..end(body) };
    Frame { hop: hop(), end, verbatim: None, origin: None }
}

fn replies() -> Frame {
    let mut frame = reply();
    let Body::Reply(body) = &mut frame.end.body else { panic!("expected a reply") };
    body.more = vec![Bytes::from_static(b"{\"a\":1}"), Bytes::new()];
    frame
}

fn event() -> Frame {
    let subject = "choria.lifecycle.event.startup.server".parse().unwrap();
    let payload = Bytes::from_static(br#"{"specversion":"1.0"}"#);
    let body = Body::NodeEvent(NodeEvent { subject, payload });
    Frame { hop: hop(), end: end(body), verbatim: None, origin: None }
}

fn about_bucket() -> Frame {
    let (bucket, payload) = ("CONFIG".parse().unwrap(), Bytes::from_static(b"\x1a\x00"));
    let body = Body::Bucket(antiphon_core::BucketMessage { bucket, is_from_home: true, payload });
    Frame { hop: hop(), end: end(body), verbatim: None, origin: None }
}

fn end(body: Body) -> EndToEnd {
    EndToEnd {
        creator: creator(),
        unit: UnitId(9001),
        to: "us".parse().unwrap(),
        prefer: None,
        flow: 0x0123_4567_89ab_cdef,
        lifetime: Duration::from_secs(60),
        body,
    }
}

const AWAY: antiphon_core::Absence = antiphon_core::Absence {
    since: Duration::from_secs(1_790_000_000),
    cause: antiphon_core::AbsenceCause::Stopped,
    is_away: true,
};

fn expected_region() -> antiphon_core::ExpectedRegion {
    let collectives = ["mcollective".parse().unwrap()].into();
    antiphon_core::ExpectedRegion {
        gateways: ["shop-1-1".parse().unwrap()].into(),
        hubs: ["dc".parse().unwrap()].into(),
        ..antiphon_core::ExpectedRegion::absent("shop-1".parse().unwrap(), AWAY, collectives)
    }
}

fn spoke_notice() -> antiphon_core::SpokeNotice {
    let [regions, except] = ["shop-*", "shop-lab"].map(|text| [text.parse().unwrap()].into());
    let spokes = antiphon_core::Spokes { regions, except };
    antiphon_core::SpokeNotice { spokes, spread: Duration::from_millis(640) }
}

fn controls() -> Vec<(&'static str, Control)> {
    let offer = AdvertKey { gateway: "us-1".parse().unwrap(), kind: AdvertKind::Offer };
    let pace = Pace { ping: Duration::from_secs(15), timeout: Duration::from_secs(45) };
    let epoch = Epoch(3);
    let scope = Scope { collective: "mcollective".parse().unwrap(), agent: "puppet".parse().ok() };
    let tally = Tally { known: Senders { nodes: 12, checksum: 7 }, absent: 2, is_partial: true };
    let receipt = |unit, outcome| Receipt { unit: UnitId(unit), count: 2, outcome };
    let receipts = vec![
        receipt(1, Outcome::Delivered),
        receipt(3, Outcome::Dropped(DropReason::NoRoute)),
        receipt(5, Outcome::InDoubt),
    ];
    let to = "eu-1".parse().unwrap();
    let region = "us".parse().unwrap();
    let ap = || "ap".parse().unwrap();
    let registered = Registered { region, node: IdentityHash(7), digest: 8 };
    vec![
        ("control-accept", Control::Accept(Accept { epoch, next: Some(0), granted: 1 << 24 })),
        ("control-ack", Control::Ack(Ack { epoch, next: 42, granted: 1 << 25 })),
        (
            "control-receipts",
            Control::Receipts(Receipts {
                to,
                incarnation: Incarnation(5),
                limit: 8,
                said_by: None,
                receipts,
            }),
        ),
        ("control-goodbye", Control::Goodbye),
        ("control-undrain", Control::Undrain),
        ("control-registered", Control::Registered(vec![registered])),
        (
            "control-arrived",
            Control::Arrived(vec![ArrivedRequest { fingerprint: Fingerprint(7), seconds: 120 }]),
        ),
        ("control-count-query", count(count_query(None))),
        ("control-attendance-call", count(CountBody::AttendanceCall(scope.clone()))),
        ("control-attendance-report", count(attendance_report(tally))),
        ("control-count-query-scope", count(count_query(Some(scope)))),
        ("control-count-report", count(count_report(None))),
        ("control-count-report-tally", count(count_report(Some(tally)))),
        ("control-arrived-ack", Control::ArrivedAck),
        ("control-list-summary", Control::List(ListComparisonMessage::Summary(Some(7)))),
        (
            "control-list-offer",
            Control::List(ListComparisonMessage::Offer { keys: vec![(ap(), 7)], is_whole: true }),
        ),
        ("control-list-want", Control::List(ListComparisonMessage::Want(vec![ap()]))),
        ("control-orders-summary", Control::Orders(OrdersMessage::Summary(Some(7)))),
        (
            "control-orders-offer",
            Control::Orders(OrdersMessage::Offer { keys: vec![(lift().key(), 7)], is_whole: true }),
        ),
        ("control-orders-want", Control::Orders(OrdersMessage::Want(vec![lift().key()]))),
        ("control-checksum", Control::Checksum(0x0102_0304_0506_0708)),
        ("control-renew", Control::Renew(vec![offer])),
        ("control-pace", Control::Pace(pace)),
        ("control-spokes", Control::Spokes(spoke_notice())),
        ("control-unheard", Control::Unheard(true)),
        ("control-expected", Control::Expected(vec![expected_region()])),
        ("control-question", Control::Question(question())),
        ("control-answer", Control::Answer(answer())),
    ]
}

/// Returns a lift that a third region has supplied without a signature.
fn lift() -> OrderEntry {
    let halt =
        antiphon_core::OrderId { region: "us".parse().unwrap(), made: Duration::from_secs(1) };
    let order = Order {
        stop: Stop::Caller { caller: "choria=alice".parse().unwrap() },
        is_stop: false,
        by: "root at eu-1".to_owned(),
        reason: "found".to_owned(),
        made: Duration::from_secs(2),
        until: Duration::from_secs(3),
        ends: Some(antiphon_core::EndedOrders {
            orders: [halt].into(),
            kept: Duration::from_secs(4),
        }),
    };
    OrderEntry {
        suppliers: vec!["ap".parse().unwrap()],
        ..OrderEntry::unsigned("eu".parse().unwrap(), order)
    }
}

#[test]
fn recorded_orders_are_read_as_they_were_meant() {
    let (gateway, region) = ("eu-1".parse().unwrap(), lift().region);
    let body = StatementBody::Order { gateway, region, order: lift().order, renewed: None };
    let statement = Statement { fabric: "acme".parse().unwrap(), body }.encode();
    let sealed = v1::Sealed { statement, chain: vec![vec![1].into()], ..v1::Sealed::default() };
    let entries = vec![lift(), OrderEntry { sealed: sealed.encode_to_vec().into(), ..lift() }];
    let read = |key: antiphon_core::OrderKey, name: Option<&str>| {
        let message = Control::Orders(OrdersMessage::Entries { key, entries: entries.clone() });
        let bytes = encode_control(&message).encode_to_vec().into();
        let bytes = name.map(|name| recording(name, &bytes)).unwrap_or(bytes);
        ControlIn::try_from(v1::ControlMessage::decode(bytes).unwrap())
    };
    let expected = ControlIn::Orders { key: lift().key(), entries: entries.clone() };
    assert_eq!(read(lift().key(), Some("control-orders-entries")), Ok(expected));
    let other = antiphon_core::OrderKey { region: "us".parse().unwrap(), ..lift().key() };
    assert!(read(other, None).is_err(), "a signed order counts only for its own region");
}

fn question() -> Question {
    Question {
        asked: asked(),
        to: "us-1".parse().unwrap(),
        limit: 7,
        part: 1,
        topic: "report".into(),
        body: Bytes::from_static(b"{}"),
    }
}

fn answer() -> Answer {
    let content = AnswerPart::Part { part: 1, parts: 2, body: Bytes::from_static(b"{}") };
    Answer { asked: asked(), from: "us-1".parse().unwrap(), limit: 6, content }
}

fn asked() -> QuestionKey {
    let Creator { gateway: from, incarnation, .. } = creator();
    QuestionKey { from, incarnation, number: 9 }
}

fn statements() -> Vec<(&'static str, Statement)> {
    let draft = |content| AdvertDraft {
        gateway: "eu-1".parse().unwrap(),
        region: "eu".parse().unwrap(),
        stamp: Stamp { incarnation: Incarnation(5), version: 6 },
        made: None,
        content,
    };
    let topology = Topology {
        state: GatewayState::Active,
        broker: true,
        transit: true,
        transit_ruled: false,
        spoke: false,
        troubles: Default::default(),
        broken_connections: None,
        silent: Default::default(),
        origin_key: None,
        grouped_replies: false,
        carriers: Default::default(),
        presence: None,
        hub: false,
        adjacencies: BTreeMap::from([("us-1".parse().unwrap(), 80)]),
        native: ["ap".parse().unwrap()].into(),
    };
    let contact = Contact { endpoint: member().endpoint, version: "0.2.0".into() };
    let unrouted = ["ap-1".parse().unwrap()].into();
    let presence = Some(Presence { contact, reach: Reach::Siblings, unrouted, gossips: false });
    let hub = Topology { hub: true, ..topology.clone() };
    let report = SpokeReport { links: topology.adjacencies.clone(), ..SpokeReport::default() };
    let absent = SpokeReport { absent: vec![expected_region()], ..report.clone() };
    let [spoke_links, absent] = [report, absent].map(|it| AdvertContent::SpokeLinks(it.into()));
    let present = Topology { presence, ..topology.clone() };
    let collectives = BTreeSet::from(["mcollective".parse().unwrap()]);
    let unannounced = Offer { limits: AnnouncedLimits::Unannounced, ..Offer::default() };
    let offer = Offer { collectives: collectives.clone(), ..unannounced.clone() };
    let observed = Offer { observed: collectives, ..unannounced };
    let unlimited = Offer { limits: AnnouncedLimits::Unlimited, ..offer.clone() };
    let rate = |per_second, burst| Rate { per_second, burst };
    let limits = AnnouncedLimits::of(RateLimits {
        caller: Some(rate(200, 5000)),
        region: Some(rate(2000, 20_000)),
        regions: [("ap".parse().unwrap(), rate(10, 50))].into(),
        ..RateLimits::default()
    });
    let limited = Offer { limits, ..offer.clone() };
    let wanted = WantedEvents {
        kinds: [EventKind::Lifecycle, EventKind::Registration].into(),
        from: ["us".parse().unwrap()].into(),
    };
    let wanting = Offer { events: Some(wanted), ..offer.clone() };
    let buckets = antiphon_core::CopiedBuckets {
        send: ["CONFIG".parse().unwrap()].into(),
        receive: [("PLUGINS".parse().unwrap(), "us".parse().unwrap())].into(),
    };
    let copying = Offer { buckets: Some(buckets), ..offer.clone() };
    let order = Order {
        stop: Stop::pair("us".parse().unwrap(), "eu".parse().unwrap()),
        is_stop: true,
        by: "root at eu-1".into(),
        reason: "leak".into(),
        made: Duration::from_secs(100),
        until: Duration::from_secs(200),
        ends: None,
    };
    let forwarding = Order {
        stop: Stop::Forwarding { collective: "mcollective".parse().unwrap() },
        ..order.clone()
    };
    let forwarding = Orders { orders: vec![forwarding] };
    let orders = Orders { orders: vec![order] };
    let dated = AdvertDraft {
        made: Some(Duration::from_secs(300)),
        ..draft(AdvertContent::Offer(offer.clone()))
    };
    let for_siblings = Member { reach: Reach::Siblings, state: GatewayState::Active, ..member() };
    let advert = |content| StatementBody::Advert(draft(content));
    let statement = |body| Statement { fabric: "acme".parse().unwrap(), body };
    vec![
        ("statement-topology", statement(advert(AdvertContent::Topology(topology.into())))),
        ("statement-presence", statement(advert(AdvertContent::Topology(present.into())))),
        ("statement-hub", statement(advert(AdvertContent::Topology(hub.into())))),
        ("statement-spoke-links", statement(advert(spoke_links))),
        ("statement-absent-spokes", statement(advert(absent))),
        ("statement-offer", statement(advert(AdvertContent::Offer(offer)))),
        ("statement-offer-events", statement(advert(AdvertContent::Offer(wanting)))),
        ("statement-offer-buckets", statement(advert(AdvertContent::Offer(copying)))),
        ("statement-offer-unlimited", statement(advert(AdvertContent::Offer(unlimited)))),
        ("statement-offer-limits", statement(advert(AdvertContent::Offer(limited)))),
        ("statement-observed", statement(advert(AdvertContent::Offer(observed)))),
        ("statement-forwarding", statement(advert(AdvertContent::Orders(forwarding)))),
        ("statement-dated", statement(StatementBody::Advert(dated))),
        ("statement-orders", statement(advert(AdvertContent::Orders(orders)))),
        ("statement-endpoint", statement(StatementBody::Endpoint(member()))),
        ("statement-endpoint-for-siblings", statement(StatementBody::Endpoint(for_siblings))),
        ("statement-beacon", statement(StatementBody::Beacon(beacon()))),
    ]
}

fn member() -> Member {
    let Creator { region, gateway, incarnation } = creator();
    let endpoint = "eu-1.example.net:7440".parse().unwrap();
    let state = GatewayState::Draining;
    let reach = Reach::All;
    Member { gateway, region, incarnation, endpoint, reach, state, version: "0.1.0".into() }
}

fn beacon() -> Beacon {
    let Creator { region, gateway, incarnation } = creator();
    let made = Duration::from_micros(1_700_000_000_123_456);
    Beacon {
        region,
        gateway,
        incarnation,
        state: GatewayState::Active,
        joined: true,
        regions: 2,
        made,
    }
}

fn greeting() -> Greeting {
    let Creator { region, gateway, incarnation } = creator();
    let endpoint = "eu-1.example.net:7440".parse().unwrap();
    let hello = Hello { region, gateway, incarnation, version: "0.1.0".into(), endpoint };
    let features = ["compression".to_owned()].into();
    Greeting { fabric: "acme".parse().unwrap(), hello, protocol: 1, protocol_oldest: 1, features }
}
