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
fn opened() -> (SessionSender, SessionReceiver) {
    let mut outbox = SessionSender::new(Epoch(1));
    let mut inbox = SessionReceiver::new(Epoch(1), WINDOW);
    assert!(outbox.on_session_accepted(inbox.accept_message()).unwrap().unwrap().is_empty());
    (outbox, inbox)
}

#[test]
fn frames_are_sent_within_credit_and_retained_until_acknowledged() {
    let (mut outbox, mut inbox) = opened();
    for unit in 0..2 {
        assert!(outbox.has_credit_and_room_for(500, u64::MAX));
        let number = outbox.number_and_retain(frame(unit), 500).number;
        assert_eq!(
            inbox.check_incoming_frame(Epoch(1), number, 500, soon()),
            IncomingFrameCheck::Accepted
        );
    }
    assert!(!outbox.has_credit_and_room_for(1, u64::MAX), "credit is used up");
    inbox.release_credit(500, soon());
    outbox.on_ack(inbox.take_ack()).unwrap();
    assert!(outbox.is_all_acknowledged());
    assert_eq!(outbox.remaining_credit(), 500);
}

#[test]
fn retention_limits_sent_frames_but_always_allows_one() {
    let (mut outbox, _) = opened();
    assert!(outbox.has_credit_and_room_for(600, 100));
    outbox.number_and_retain(frame(1), 600);
    assert!(!outbox.has_credit_and_room_for(50, 100));
}

#[test]
fn a_resumed_session_repeats_only_frames_that_did_not_arrive() {
    let (mut outbox, mut inbox) = opened();
    for unit in 0..3 {
        outbox.number_and_retain(frame(unit), 10);
    }
    assert_eq!(inbox.check_incoming_frame(Epoch(1), 0, 10, soon()), IncomingFrameCheck::Accepted);
    let again = outbox.on_session_accepted(inbox.accept_message()).unwrap().unwrap();
    assert_eq!(again.iter().map(|frame| frame.number).collect::<Vec<_>>(), [1, 2]);
    assert_eq!(outbox.retransmission_count(), 2);
    assert_eq!(inbox.check_incoming_frame(Epoch(1), 0, 10, soon()), IncomingFrameCheck::Stale);
}

#[test]
fn frames_are_in_doubt_if_the_receiver_does_not_know_the_epoch() {
    let (mut outbox, _) = opened();
    outbox.number_and_retain(frame(1), 10);
    let unknown = Accept { epoch: Epoch(1), next: None, granted: 0 };
    assert!(outbox.on_session_accepted(unknown).unwrap().is_none());
    assert_eq!(outbox.abandon_epoch(Epoch(2)).len(), 1);
    assert!(outbox.open_message().fresh);
    assert_eq!(outbox.remaining_credit(), 0, "nothing is sent before the new epoch is accepted");
}

#[test]
fn a_receiver_accepts_only_the_next_number() {
    let (_, mut inbox) = opened();
    assert!(matches!(
        inbox.check_incoming_frame(Epoch(1), 1, 10, soon()),
        IncomingFrameCheck::Violation(_)
    ));
    assert_eq!(inbox.check_incoming_frame(Epoch(2), 0, 10, soon()), IncomingFrameCheck::Stale);
    assert!(matches!(
        inbox.check_incoming_frame(Epoch(1), 0, WINDOW + 1, soon()),
        IncomingFrameCheck::Violation(_)
    ));
    assert_eq!(
        inbox.check_incoming_frame(Epoch(1), 0, WINDOW, soon()),
        IncomingFrameCheck::Accepted
    );
}

#[test]
fn impossible_acknowledgements_are_a_breach() {
    let (mut outbox, _) = opened();
    outbox.number_and_retain(frame(1), 10);
    let ack = |epoch, next| Ack { epoch: Epoch(epoch), next, granted: WINDOW };
    assert!(outbox.on_ack(ack(1, 2)).is_err());
    assert!(outbox.on_ack(ack(9, 2)).is_ok(), "for an earlier epoch");
    assert_eq!(outbox.unacknowledged_bytes(), 10);
}

#[test]
fn credit_is_granted_at_once_when_a_quarter_of_the_window_is_free() {
    let (_, mut inbox) = opened();
    inbox.check_incoming_frame(Epoch(1), 0, 250, soon());
    assert!(!inbox.is_ack_urgent());
    inbox.release_credit(250, soon());
    assert!(inbox.is_ack_urgent());
    assert_eq!(inbox.take_ack().granted, WINDOW + 250);
    assert_eq!(inbox.ack_deadline(), None);
}

#[test]
fn smaller_window_keeps_the_credit_that_was_granted() {
    let (_, mut inbox) = opened();
    inbox.set_window(3 * WINDOW);
    assert_eq!(inbox.take_ack().granted, 3 * WINDOW);
    inbox.set_window(WINDOW);
    assert_eq!(inbox.take_ack().granted, 3 * WINDOW);
    assert_eq!(
        inbox.check_incoming_frame(Epoch(1), 0, 3 * WINDOW, soon()),
        IncomingFrameCheck::Accepted
    );
    inbox.release_credit(3 * WINDOW, soon());
    assert_eq!(inbox.take_ack().granted, 4 * WINDOW);
}
