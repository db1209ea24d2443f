//! The time that messages may spend in sockets, and without a route.

use super::*;

fn micros(seconds: u64) -> u64 {
    seconds * 1_000_000
}

fn publish_ping(bench: &mut Bench) -> Vec<Action> {
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload)
}

/// Returns the seconds after which a request is dropped, if the link had this round trip and has
/// been down for `down_seconds`.
fn hold_after(trip: Duration, down_seconds: u64) -> u64 {
    let mut bench = Bench::new();
    bench.gateway.peers.at_mut(LINK).unwrap().assume_round_trip(trip);
    bench.handle(Event::LinkDown { link: LINK, reason: "reset".to_owned() });
    bench.wait(down_seconds);
    assert_eq!(dropped(&publish_ping(&mut bench)), []);
    (1..=60).find(|_| dropped(&bench.wait(1)) == [DropReason::NoRoute]).unwrap()
}

#[test]
fn ping_states_the_monotonic_clock() {
    let mut bench = Bench::new();
    let nonces = bench.wait(2).into_iter().filter_map(|action| match action {
        Action::Link(LinkOrder::Ping { nonce, .. }) => Some(nonce),
        _ => None,
    });
    assert_eq!(
        nonces.collect::<Vec<_>>(),
        [u64::try_from(bench.now().mono.as_micros()).unwrap(); 2]
    );
}

#[test]
fn request_states_when_it_was_sent_by_the_clock_of_the_peer() {
    let mut bench = Bench::new();
    let connection = Connection::Control;
    bench.handle(Event::Link(LinkFact::Ping { link: LINK, connection, nonce: micros(700) }));
    bench.wait(2);
    publish_ping(&mut bench);
    assert_eq!(bench.sent[0].hop.sent, Some(Duration::from_secs(702)));
}

#[test]
fn request_that_sat_in_a_socket_beyond_its_ttl_is_dropped() {
    let mut bench = Bench::new();
    (0..10).for_each(|_| drop(bench.wait(2)));
    let mut arrive = |number, sent| {
        let mut frame = request_frame(number + 1, broadcast(), None);
        frame.end.lifetime = Duration::from_secs(10);
        frame.hop.age = Duration::from_secs(2);
        frame.hop.sent = Some(Duration::from_secs(sent));
        let actions = bench.frame(number, frame);
        (published(&actions).len(), dropped(&actions))
    };
    assert_eq!(arrive(0, 12), (0, vec![DropReason::Expired]));
    assert_eq!(arrive(1, 13), (1, vec![]));
}

#[test]
fn hold_grows_with_the_round_trip() {
    assert_eq!(hold_after(Duration::from_millis(80), 0), 5);
    assert_eq!(hold_after(Duration::from_millis(2500), 0), 40);
    assert_eq!(hold_after(Duration::from_millis(2500), 30), 40, "after the session has ended");
    assert_eq!(hold_after(Duration::from_secs(9), 0), 60, "no longer than the lifetime");
}

#[test]
fn hold_begins_when_the_route_is_lost() {
    let mut bench = Bench::new();
    // The peer's credit is used up, so the request waits for its turn.
    let peer = bench.gateway.peers.at_mut(LINK).unwrap();
    peer.send(Arc::new(reply_frame("ap", "us", 1)), 1 << 24, Duration::ZERO);
    publish_ping(&mut bench);
    (0..10).for_each(|_| drop(bench.wait(2)));
    bench.handle(Event::LinkDown { link: LINK, reason: "reset".to_owned() });
    assert_eq!(dropped(&bench.wait(4)), []);
    assert_eq!(dropped(&bench.wait(1)), [DropReason::NoRoute]);
}
