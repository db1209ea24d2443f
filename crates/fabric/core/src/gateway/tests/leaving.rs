//! Requests that leave the fabric on our broker, and the broker's responses.

use super::*;

#[test]
fn a_request_is_published_with_its_return_address_and_confirmed() {
    let mut bench = Bench::new();
    let actions = bench.frame(0, request_frame(9, broadcast(), None));
    let [(subject, payload)] = &published(&actions)[..] else { panic!("{actions:?}") };
    assert_eq!(subject, "mcollective.broadcast.agent.discovery");
    let transport = Transport::decode(payload.clone()).unwrap();
    assert_eq!(transport.reply_to(), Some(REPLY_SUBJECT));
    let federation = transport.federation().unwrap();
    assert!(federation.reply_to.starts_with("antiphon.return.us.us-1.c.0.mcollective.reply."));
    bench.handle(Event::BarrierPassed { barrier: barrier(&actions).unwrap() });
    let receipts = bench.wait(1).into_iter().find_map(|action| match action {
        Action::Link(LinkOrder::Control { message: Control::Receipts(receipts), .. }) => {
            Some(receipts)
        }
        _ => None,
    });
    let receipt = Receipt { unit: UnitId(9), count: 1, outcome: Outcome::Delivered };
    assert_eq!(receipts.unwrap().receipts, [receipt]);
}

#[test]
fn text_from_a_peer_never_becomes_a_subject() {
    let mut bench = Bench::new();
    let identities = [">", "n1", "*", "a b", ""].map(str::to_owned).to_vec();
    let mut frame = request_frame(1, Target::Directed { identities }, None);
    frame.hop.age = Duration::ZERO;
    let actions = bench.frame(0, frame);
    assert_eq!(dropped(&actions), [DropReason::TokenInvalid; 4]);
    assert_eq!(published(&actions)[0].0, "mcollective.node.n1");
}

#[test]
fn unconfirmed_messages_are_in_doubt_when_the_broker_is_lost() {
    let mut bench = Bench::new();
    bench.frame(0, request_frame(9, broadcast(), None));
    bench.handle(Event::BrokerDown);
    let receipts = bench.wait(1).into_iter().find_map(|action| match action {
        Action::Link(LinkOrder::Control { message: Control::Receipts(receipts), .. }) => {
            Some(receipts.receipts)
        }
        _ => None,
    });
    assert_eq!(receipts.unwrap()[0].outcome, Outcome::InDoubt);
    assert!(!bench.gateway.is_ready());
}

#[test]
fn a_denied_publication_is_dropped_and_raises_an_alarm() {
    let mut bench = Bench::new();
    let published = bench.frame(0, request_frame(9, broadcast(), None));
    let refused = Event::PublishRefused {
        subject: "mcollective.broadcast.agent.discovery".to_owned(),
        reason: DropReason::PublishDenied,
    };
    let actions = bench.handle(refused);
    assert!(actions.iter().any(|action| matches!(action, Action::Alarm { raised: true, .. })));
    assert_eq!(dropped(&bench.pass(&published)), [DropReason::PublishDenied]);
}

#[test]
fn requests_on_one_subject_are_in_doubt_if_the_broker_refuses_only_some() {
    let denied = Outcome::Dropped(DropReason::PublishDenied);
    for (refusals, outcome) in [(0, Outcome::Delivered), (1, Outcome::InDoubt), (2, denied)] {
        let mut bench = Bench::new();
        // The next two requests wait for the same barrier.
        let first = bench.frame(0, request_frame(7, broadcast(), None));
        bench.frame(1, request_frame(9, broadcast(), None));
        bench.frame(2, request_frame(11, broadcast(), None));
        let second = bench.pass(&first);
        for _ in 0..refusals {
            let subject = "mcollective.broadcast.agent.discovery".to_owned();
            bench.handle(Event::PublishRefused { subject, reason: DropReason::PublishDenied });
        }
        bench.pass(&second);
        assert_eq!(fallback::reported(&bench.wait(1)), [Outcome::Delivered, outcome, outcome]);
    }
}

#[test]
fn a_payload_too_large_for_the_broker_is_dropped() {
    let mut bench = Bench::new();
    let info = BrokerInfo { max_payload: 1000, ..broker() };
    bench.handle(Event::BrokerUp(info));
    let actions = bench.frame(0, request_frame(9, broadcast(), None));
    assert_eq!(dropped(&actions), [DropReason::PayloadTooLarge]);
}
