//! Requests that share a link which cannot carry everything at once.

use super::*;
use crate::{Compressed, testing::noise};

const LARGE: usize = 100_000;

/// Returns the reply of one of our nodes to this request of `us`, with this many further bytes.
fn answer(request: &str, bytes: usize) -> Bytes {
    let text: String = noise(1, 500).iter().map(|byte| char::from(b'a' + byte % 26)).collect();
    let data = text.repeat(bytes / 500);
    let reply = format!(r#"{{"protocol":"choria:transport:1","data":"{data}","headers":{{}}}}"#);
    let federation = Federation {
        request: request.to_owned(),
        reply_to: format!("antiphon.return.us.us-1.c.0.mcollective.reply.a.{request}"),
        targets: Vec::new(),
    };
    Transport::decode(reply.into()).unwrap().edit().federation(Some(&federation)).finish()
}

fn publish_answers(bench: &mut Bench, request: &str, count: usize) -> Vec<DropReason> {
    let answer = answer(request, LARGE);
    (0..count).flat_map(|_| dropped(&bench.publish(REPLY_SUBJECT, answer.clone()))).collect()
}

fn epoch(bench: &Bench) -> Epoch {
    bench.gateway.peers.at(LINK).unwrap().outbox().epoch()
}

fn drain(bench: &mut Bench) {
    while !bench.gateway.traffic.queues.is_empty() {
        bench.acknowledge();
    }
}

fn requests(frames: &[Frame]) -> Vec<&str> {
    frames.iter().map(|frame| frame.end.body.request_id().unwrap()).collect()
}

#[test]
fn small_answer_passes_a_backlog() {
    let mut bench = Bench::new();
    publish_answers(&mut bench, "inventory", 100);
    bench.publish(REPLY_SUBJECT, answer("ping", 500));
    assert_eq!(requests(&bench.sent), ["inventory", "inventory", "inventory", "ping"]);
}

#[test]
fn small_answer_passes_a_backlog_in_transit() {
    let mut bench = Bench::new();
    let adverts = vec![topology_of("ap-1", "ap", "eu-1"), offer_of("ap-1", "ap")];
    let link = LinkId(2);
    bench.greet_over(link, hello("ap", "ap-1", 5), adverts);
    for number in 0..21 {
        let (flow, bytes) = if number < 20 { (1, LARGE) } else { (2, 500) };
        let mut frame = reply_frame("ap", "us", number);
        frame.end.flow = flow;
        let Body::Reply(reply) = &mut frame.end.body else { panic!("a reply") };
        reply.payload = noise(number, bytes);
        let (weight, frame) = (frame.weight(), Ok(Box::new(frame)));
        let arrived = Sequenced { epoch: THEIR_EPOCH, number, weight, frame };
        bench.handle(Event::Link(LinkFact::Frame { link, arrived }));
    }
    let units: Vec<_> = bench.sent.iter().map(|frame| frame.end.unit.0).collect();
    assert_eq!(units, [0, 1, 2, 20]);
}

#[test]
fn requests_take_turns_and_keep_their_order() {
    let mut bench = Bench::new();
    publish_answers(&mut bench, "one", 20);
    publish_answers(&mut bench, "two", 20);
    drain(&mut bench);
    assert_eq!(requests(&bench.sent[3..9]), ["one", "two", "one", "two", "one", "two"]);
    for request in ["one", "two"] {
        let own = bench.sent.iter().filter(|frame| frame.end.body.request_id() == Some(request));
        let units: Vec<_> = own.map(|frame| frame.end.unit.0).collect();
        assert!(units.len() == 20 && units.is_sorted(), "{units:?}");
    }
}

#[test]
fn frames_that_shrink_on_the_wire_leave_room_in_the_window() {
    let mut bench = Bench::new();
    publish_answers(&mut bench, "one", 20);
    let frames = Compressed { epoch: epoch(&bench), next: 3, plain_bytes: 100, wire_bytes: 1 };
    bench.handle(Event::Link(LinkFact::Compressed { link: LINK, frames }));
    assert_eq!(bench.sent.len(), 6);
}

#[test]
fn backlog_beyond_the_limit_arrives_unchanged_if_it_compresses() {
    let mut settings = config("eu", "eu-1");
    settings.limits.queue_bytes_max = 5 * LARGE as u64;
    let mut bench = Bench::with(settings);
    assert_eq!(publish_answers(&mut bench, "one", 50), []);
    // New routes leave the backlog compressed.
    bench.gateway.reroute();
    assert!(bench.gateway.snapshot(at(0)).queues[0].bytes <= 5 * LARGE as u64);
    drain(&mut bench);
    assert_eq!(bench.sent.len(), 50);
    assert!(bench.sent.iter().all(|frame| frame.end.body == bench.sent[0].end.body));
}

#[test]
fn backlog_is_pending_until_it_expires() {
    let mut bench = Bench::new();
    publish_answers(&mut bench, "one", 50);
    for _ in 0..29 {
        assert_eq!(dropped(&bench.wait(2)), []);
    }
    assert_eq!((bench.created().in_doubt, bench.gateway.ledger.account().pending()), (0, 50));
    let actions = bench.wait(2);
    assert_eq!(dropped(&actions), [DropReason::Expired; 47]);
    let is_large = |action: &Action| matches!(action, Action::Dropped(at) if at.size > 100_000);
    assert_eq!(actions.iter().filter(|action| is_large(action)).count(), 47, "the true size");
}

#[test]
fn time_for_a_receipt_begins_with_the_acknowledgement() {
    let mut bench = Bench::new();
    publish_answers(&mut bench, "one", 1);
    (0..15).for_each(|_| drop(bench.wait(2)));
    bench.acknowledge();
    (0..4).for_each(|_| drop(bench.wait(2)));
    assert_eq!(bench.created().in_doubt, 0);
    bench.wait(2);
    assert_eq!(bench.created().in_doubt, 1);
}

#[test]
fn later_answers_to_a_request_share_a_frame_and_a_single_one_passes() {
    let mut bench = Bench::new();
    for _ in 0..25 {
        bench.publish_at_once(REPLY_SUBJECT, answer("fleet", 500));
    }
    bench.publish_at_once(REPLY_SUBJECT, answer("ping", 500));
    assert_eq!(requests(&bench.sent[15..]), ["fleet", "ping"]);
    bench.wait(1);
    assert_eq!(Vec::from_iter(bench.sent[17..].iter().map(Frame::units)), [9]);
}
