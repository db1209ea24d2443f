use std::cell::Cell;

use bytes::Bytes;

use super::*;
use crate::{
    RequestBody, Target,
    testing::{at, noise, replies_frame},
};

const LARGE: usize = 100_000;
/// A limit that holds three large frames.
const BYTES_MAX: u64 = 350_000;

fn queued(to: &str, flow: u64, payload: Bytes) -> Queued {
    Queued::new(replies_frame(to, flow, vec![payload]), at(0).mono, at(60).mono)
}

/// Returns a frame that resembles no other one, and so cannot be compressed.
fn large(to: &str, flow: u64) -> Queued {
    thread_local!(static SEED: Cell<u64> = const { Cell::new(1000) });
    queued(to, flow, noise(SEED.replace(SEED.get() + 1), LARGE))
}

fn over(peer: &str) -> Lane {
    Some(peer.parse().unwrap())
}

/// Adds a frame, and returns the flows and the reasons of the frames that are dropped.
fn push(queues: &mut Queues, lane: Lane, queued: Queued, second: u64) -> Vec<(u64, DropReason)> {
    let discarded = queues.push(lane, queued, at(second).mono).into_iter();
    discarded.map(|(queued, reason)| (queued.frame.end.flow, reason)).collect()
}

fn drain(queues: &mut Queues) -> Vec<Queued> {
    std::iter::from_fn(|| queues.pop(&"p".parse().unwrap(), |_, _| true)).collect()
}

#[test]
fn destinations_over_one_peer_take_turns_after_express_frames() {
    let mut queues = Queues::new(BYTES_MAX);
    for frame in [large("a", 1), large("a", 1), large("b", 1), queued("c", 2, noise(0, 10))] {
        assert_eq!(push(&mut queues, over("p"), frame, 0), []);
    }
    let order: Vec<_> = drain(&mut queues).iter().map(|at| at.frame.end.to.to_string()).collect();
    assert_eq!(order, ["c", "a", "b", "a"]);
    assert!(queues.is_empty() && queues.next_hop_after(None).is_none());
    queues.sweep(at(1).mono, &mut Vec::new());
    assert!(queues.lanes.is_empty() && queues.sizes.is_empty(), "a sweep removes them");
}

#[test]
fn full_destination_does_not_affect_others() {
    let mut queues = Queues::new(BYTES_MAX);
    (0..3).for_each(|_| assert_eq!(push(&mut queues, over("p"), large("a", 1), 0), []));
    assert_eq!(push(&mut queues, over("p"), large("a", 1), 0), [(1, DropReason::QueueFull)]);
    assert_eq!(push(&mut queues, over("p"), large("b", 1), 0), []);
}

#[test]
fn full_queue_drops_from_the_longest_backlog() {
    let mut queues = Queues::new(BYTES_MAX);
    (0..3).for_each(|_| assert_eq!(push(&mut queues, over("q"), large("a", 1), 0), []));
    assert_eq!(push(&mut queues, over("p"), large("a", 2), 0), [(1, DropReason::QueueFull)]);
    let oversized = queued("a", 3, noise(3, 4 * LARGE));
    assert_eq!(push(&mut queues, over("p"), oversized, 0), [(3, DropReason::QueueFull)]);
    assert_eq!(queues.size(&"a".parse().unwrap()), 3 * large("a", 1).weight);
}

#[test]
fn expired_frames_make_room() {
    let mut queues = Queues::new(BYTES_MAX);
    let mut short_lived = large("a", 1);
    short_lived.expires = at(1).mono;
    for frame in [short_lived, large("a", 2), large("a", 2)] {
        assert_eq!(push(&mut queues, over("q"), frame, 0), []);
    }
    assert_eq!(push(&mut queues, over("p"), large("a", 3), 2), [(1, DropReason::Expired)]);
}

#[test]
fn limit_counts_compressed_bytes() {
    let mut queues = Queues::new(BYTES_MAX);
    // Each frame shrinks to a tenth, so these fit only if the first frames are compressed too.
    let payload = Bytes::from(noise(1, LARGE / 10).repeat(10));
    for _ in 0..30 {
        assert_eq!(push(&mut queues, over("p"), queued("a", 1, payload.clone()), 0), []);
    }
    assert!(queues.size(&"a".parse().unwrap()) <= BYTES_MAX);
    let mut frames = drain(&mut queues);
    assert_eq!((frames.len(), queues.sizes().count()), (30, 0));
    assert!(frames.iter_mut().all(|at| at.expand() && *at.frame.end.body.payload() == payload));
}

#[test]
fn similar_replies_fit_although_each_is_incompressible() {
    let mut queues = Queues::new(BYTES_MAX);
    let reply = |node| Bytes::from([noise(0, LARGE / 2), noise(node, 100)].concat());
    for node in 1..=100 {
        assert_eq!(push(&mut queues, over("p"), queued("a", 1, reply(node)), 0), []);
    }
    for (node, mut frame) in (1..).zip(drain(&mut queues)) {
        assert!(frame.expand());
        assert_eq!(*frame.frame.end.body.payload(), reply(node));
    }
}

#[test]
fn overload_drops_only_replies_of_long_backlogs_that_would_need_compression() {
    let mut queues = Queues::new(BYTES_MAX);
    let reply = |flow| queued("a", flow, vec![0; LARGE / 5].into());
    queues.set_lag(Lag::Overloaded);
    for flow in [1, 2].repeat(4) {
        assert_eq!(push(&mut queues, over("p"), reply(flow), 0), [], "below half of the limit");
    }
    for flow in [1, 2] {
        assert_eq!(push(&mut queues, over("p"), reply(flow), 0), [(flow, DropReason::QueueFull)]);
    }
    assert_eq!(push(&mut queues, over("p"), reply(3), 0), [], "another user's answer");
    let mut request = reply(1);
    request.frame.end.body = Body::Request(RequestBody {
        request: "0".repeat(32).try_into().unwrap(),
        collective: "mcollective".to_owned(),
        target: Target::Broadcast { agent: "rpcutil".to_owned() },
        reply_to: String::new(),
        federated: None,
        payload: request.frame.end.body.payload().clone(),
    });
    assert_eq!(push(&mut queues, over("p"), request, 0), []);
    queues.set_lag(Lag::None);
    assert_eq!(push(&mut queues, over("p"), reply(1), 0), []);
}

#[test]
fn overload_keeps_compressed_frames_that_are_routed_again() {
    let mut queues = Queues::new(BYTES_MAX);
    for node in 0..14 {
        let payload = [noise(node, LARGE / 10), vec![0; LARGE / 10].into()].concat();
        assert_eq!(push(&mut queues, over("p"), queued("a", 1, payload.into()), 0), []);
    }
    assert!(queues.size(&"a".parse().unwrap()) > BYTES_MAX / 2 + LARGE as u64 / 5);
    queues.set_lag(Lag::Overloaded);
    for frame in queues.take_all() {
        assert_eq!(push(&mut queues, over("q"), frame, 0), []);
    }
}

#[test]
fn gateway_that_is_behind_stores_its_backlog_until_the_queue_is_nearly_full() {
    let mut queues = Queues::new(BYTES_MAX);
    assert!(!queues.prefers_storing());
    queues.set_lag(Lag::Behind);
    push(&mut queues, over("p"), queued("a", 1, vec![0; LARGE].into()), 0);
    assert!(queues.size(&"a".parse().unwrap()) < 1000 && queues.prefers_storing());
    (0..3).for_each(|_| assert_eq!(push(&mut queues, over("p"), large("a", 1), 0), []));
    assert!(!queues.prefers_storing());
}

#[test]
fn backlog_is_compressed_once_it_has_waited() {
    let mut queues = Queues::new(BYTES_MAX);
    push(&mut queues, over("p"), queued("a", 1, vec![0; LARGE].into()), 0);
    let mut size_at = |now| {
        queues.sweep(now, &mut Vec::new());
        queues.lane_size(&"p".parse().unwrap())
    };
    assert!(size_at(SWEEP) > LARGE as u64);
    assert!(size_at(COMPRESS_AFTER) < 1000);
}

#[test]
fn frame_without_a_route_waits_no_longer_than_its_hold() {
    let mut queues = Queues::new(BYTES_MAX);
    let mut held = large("a", 1);
    held.held_until = Some(at(5).mono);
    push(&mut queues, None, held, 0);
    let mut discarded = Vec::new();
    queues.sweep(at(4).mono, &mut discarded);
    assert!(discarded.is_empty());
    queues.sweep(at(5).mono, &mut discarded);
    assert_eq!(discarded[0].1, DropReason::NoRoute);
    assert!(queues.is_empty());
    assert_eq!(queues.next_deadline(), None);
}

#[test]
fn backlog_is_not_compressed_while_spare_memory_lasts() {
    let mut queues = Queues::new(BYTES_MAX);
    queues.set_spare(3 * BYTES_MAX);
    let reply = || queued("a", 1, vec![0; LARGE].into());
    (0..8).for_each(|_| assert_eq!(push(&mut queues, over("p"), reply(), 0), []));
    queues.sweep(COMPRESS_AFTER, &mut Vec::new());
    assert_eq!(queues.size(&"a".parse().unwrap()), 8 * reply().weight);

    (0..100).for_each(|_| assert_eq!(push(&mut queues, over("p"), reply(), 1), []));
    assert!(queues.size(&"a".parse().unwrap()) <= 4 * BYTES_MAX);
}

#[test]
fn region_keeps_its_own_room_when_another_has_taken_the_spare_memory() {
    let mut queues = Queues::new(BYTES_MAX);
    queues.set_spare(BYTES_MAX + 20_000);
    let mut fitting =
        |to| (0..20).filter(|_| push(&mut queues, over("p"), large(to, 1), 0).is_empty()).count();
    assert_eq!([fitting("a"), fitting("b")], [7, 3]);
}

#[test]
fn gateway_that_is_behind_sends_at_full_speed_while_spare_memory_lasts() {
    let mut queues = Queues::new(BYTES_MAX);
    queues.set_spare(2 * large("a", 1).weight);
    queues.set_lag(Lag::Behind);
    for prefers_storing in [false, true] {
        assert_eq!(push(&mut queues, over("p"), large("a", 1), 0), []);
        assert_eq!(queues.prefers_storing(), prefers_storing);
    }
}

#[test]
fn small_backlogs_are_compressed_if_they_fill_the_spare_memory_together() {
    let mut queues = Queues::new(BYTES_MAX);
    queues.set_spare(BYTES_MAX);
    for to in ["a", "b", "c", "d", "e"] {
        push(&mut queues, over("p"), queued(to, 1, vec![0; LARGE].into()), 0);
    }
    queues.sweep(COMPRESS_AFTER, &mut Vec::new());
    assert!(queues.sizes().all(|(_, size)| size < 1000));
}
