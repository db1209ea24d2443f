use super::*;
use crate::testing::reply_frame;

const WINDOW: u64 = 1000;

fn frame(unit: u64) -> Arc<Frame> {
    Arc::new(reply_frame("us", "eu", unit))
}

fn soon() -> Duration {
    Duration::from_millis(5)
}

/// Returns both directions after they have agreed on an epoch.
fn opened() -> (Outbox, Inbox) {
    let mut outbox = Outbox::new(Epoch(1));
    let mut inbox = Inbox::new(Epoch(1), WINDOW);
    assert!(outbox.on_accept(inbox.accept()).unwrap().unwrap().is_empty());
    (outbox, inbox)
}

#[test]
fn frames_are_sent_within_credit_and_retained_until_acknowledged() {
    let (mut outbox, mut inbox) = opened();
    for unit in 0..2 {
        assert!(outbox.has_room(500, u64::MAX));
        let number = outbox.send(frame(unit), 500).number;
        assert_eq!(inbox.on_frame(Epoch(1), number, 500, soon()), FrameCheck::Accepted);
    }
    assert!(!outbox.has_room(1, u64::MAX), "credit is used up");
    inbox.release(500, soon());
    outbox.on_ack(inbox.ack()).unwrap();
    assert!(outbox.is_empty());
    assert_eq!(outbox.credit(), 500);
}

#[test]
fn retention_limits_sent_frames_but_always_allows_one() {
    let (mut outbox, _) = opened();
    assert!(outbox.has_room(600, 100));
    outbox.send(frame(1), 600);
    assert!(!outbox.has_room(50, 100));
}

#[test]
fn a_resumed_session_repeats_only_frames_that_did_not_arrive() {
    let (mut outbox, mut inbox) = opened();
    for unit in 0..3 {
        outbox.send(frame(unit), 10);
    }
    assert_eq!(inbox.on_frame(Epoch(1), 0, 10, soon()), FrameCheck::Accepted);
    let again = outbox.on_accept(inbox.accept()).unwrap().unwrap();
    assert_eq!(again.iter().map(|frame| frame.number).collect::<Vec<_>>(), [1, 2]);
    assert_eq!(outbox.retransmissions(), 2);
    assert_eq!(inbox.on_frame(Epoch(1), 0, 10, soon()), FrameCheck::Stale);
}

#[test]
fn frames_are_in_doubt_if_the_receiver_does_not_know_the_epoch() {
    let (mut outbox, _) = opened();
    outbox.send(frame(1), 10);
    let unknown = Accept { epoch: Epoch(1), next: None, granted: 0 };
    assert!(outbox.on_accept(unknown).unwrap().is_none());
    assert_eq!(outbox.abandon(Epoch(2)).len(), 1);
    assert!(outbox.open().fresh);
    assert_eq!(outbox.credit(), 0, "nothing is sent before the new epoch is accepted");
}

#[test]
fn a_receiver_accepts_only_the_next_number() {
    let (_, mut inbox) = opened();
    assert!(matches!(inbox.on_frame(Epoch(1), 1, 10, soon()), FrameCheck::Breach(_)));
    assert_eq!(inbox.on_frame(Epoch(2), 0, 10, soon()), FrameCheck::Stale);
    assert!(matches!(inbox.on_frame(Epoch(1), 0, WINDOW + 1, soon()), FrameCheck::Breach(_)));
    assert_eq!(inbox.on_frame(Epoch(1), 0, WINDOW, soon()), FrameCheck::Accepted);
}

#[test]
fn impossible_acknowledgements_are_a_breach() {
    let (mut outbox, _) = opened();
    outbox.send(frame(1), 10);
    let ack = |epoch, next| Ack { epoch: Epoch(epoch), next, granted: WINDOW };
    assert!(outbox.on_ack(ack(1, 2)).is_err());
    assert!(outbox.on_ack(ack(9, 2)).is_ok(), "for an earlier epoch");
    assert_eq!(outbox.retained_weight(), 10);
}

#[test]
fn credit_is_granted_at_once_when_a_quarter_of_the_window_is_free() {
    let (_, mut inbox) = opened();
    inbox.on_frame(Epoch(1), 0, 250, soon());
    assert!(!inbox.is_urgent());
    inbox.release(250, soon());
    assert!(inbox.is_urgent());
    assert_eq!(inbox.ack().granted, WINDOW + 250);
    assert_eq!(inbox.ack_due(), None);
}

#[test]
fn smaller_window_keeps_the_credit_that_was_granted() {
    let (_, mut inbox) = opened();
    inbox.set_window(3 * WINDOW);
    assert_eq!(inbox.ack().granted, 3 * WINDOW);
    inbox.set_window(WINDOW);
    assert_eq!(inbox.ack().granted, 3 * WINDOW);
    assert_eq!(inbox.on_frame(Epoch(1), 0, 3 * WINDOW, soon()), FrameCheck::Accepted);
    inbox.release(3 * WINDOW, soon());
    assert_eq!(inbox.ack().granted, 4 * WINDOW);
}
