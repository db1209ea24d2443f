use std::time::Duration;

use proptest::{collection::vec, prelude::*};

use super::*;
use crate::{RequestBody, Target, UnitId, testing::replies_frame};

const LARGE: usize = 100_000;

fn reply(flow: u64, bytes: usize) -> Queued {
    let frame = replies_frame("us", flow, vec![vec![0; bytes].into()]);
    Queued::new(frame, Duration::ZERO, Duration::MAX)
}

fn request(flow: u64, caller: &str, bytes: usize) -> Queued {
    let mut frame = reply(flow, 0).frame;
    frame.end.body = Body::Request(RequestBody {
        request: "0".repeat(32).parse().unwrap(),
        collective: "mcollective".to_owned(),
        target: Target::Broadcast { agent: "rpcutil".to_owned() },
        reply_to: format!("mcollective.reply.{caller}.{flow}"),
        federated: None,
        payload: vec![0; bytes].into(),
    });
    Queued::new(frame, Duration::ZERO, Duration::MAX)
}

/// Takes out this many frames, and returns their flows.
fn take(turns: &mut Turns, count: usize) -> Vec<u64> {
    (0..count).map(|_| turns.pop().unwrap().frame.end.flow).collect()
}

#[test]
fn flows_share_by_bytes() {
    let mut turns = Turns::default();
    (0..10).for_each(|_| turns.push(reply(1, 3 * LARGE)));
    assert_eq!(take(&mut turns, 2), [1, 1]);
    (0..10).for_each(|_| turns.push(reply(2, LARGE)));
    assert_eq!(take(&mut turns, 7), [2, 2, 1, 2, 2, 2, 1]);
}

#[test]
fn small_frame_passes_the_large_frames_of_many_flows() {
    let mut turns = Turns::default();
    (1..=20).for_each(|flow| turns.push(reply(flow, LARGE)));
    turns.pop();
    turns.push(reply(99, 1000));
    assert_eq!(take(&mut turns, 2), [99, 2]);
}

#[test]
fn large_requests_share_by_caller() {
    let mut turns = Turns::default();
    (1..=5).for_each(|flow| turns.push(request(flow, "alice", LARGE)));
    (11..=12).for_each(|flow| turns.push(request(flow, "bobby", LARGE)));
    turns.push(request(6, "alice", 1000));
    assert_eq!(take(&mut turns, 8), [6, 1, 11, 2, 12, 3, 4, 5]);
}

#[test]
fn flood_of_small_frames_does_not_stop_a_large_one() {
    let mut turns = Turns::default();
    turns.push(reply(0, LARGE));
    let passed = (1..1000).take_while(|flow| {
        turns.push(reply(*flow, 10_000));
        take(&mut turns, 1) != [0]
    });
    let passed = passed.count();
    assert!(passed < 300, "{passed}");
}

proptest! {
    #[test]
    fn each_flow_keeps_its_order(steps in vec((0..8_u8, 0..4_u64, 0..40_000_usize), 0..200)) {
        let mut turns = Turns::default();
        let mut left = Vec::new();
        let mut removed = 0;
        let mut added = 0;
        for (step, flow, bytes) in steps {
            match step {
                0 | 1 => left.extend(turns.pop()),
                2 => removed += turns.pop_last().into_iter().count(),
                3 => removed += turns.extract(|queued| queued.weight % 5 == flow).len(),
                _ => {
                    let mut queued =
                        if step == 4 { request(flow, "alice", bytes) } else { reply(flow, bytes) };
                    added += 1;
                    queued.frame.end.unit = UnitId(added);
                    turns.push(queued);
                }
            }
        }
        left.extend(std::iter::from_fn(|| turns.pop()));
        prop_assert_eq!((left.len() + removed) as u64, added);
        prop_assert!(turns.shares.is_empty());
        for flow in 0..4 {
            let ends = left.iter().map(|queued| &queued.frame.end);
            prop_assert!(ends.filter(|end| end.flow == flow).map(|end| end.unit.0).is_sorted());
        }
    }
}
