//! A second link to a peer beside a working one, as with renewed certificates.

use super::*;

const SECOND: LinkId = LinkId(2);

fn again() -> Hello {
    hello("us", "us-1", 5)
}

fn reaches_us(bench: &Bench) -> bool {
    let snapshot = bench.gateway.snapshot(at(bench.seconds));
    let us = snapshot.regions.iter().find(|region| region.region.as_str() == "us");
    us.is_some_and(|region| region.route.is_some())
}

fn closes(actions: &[Action], old: LinkId) -> bool {
    actions.iter().any(
        |action| matches!(action, Action::Link(LinkOrder::CloseLink { link, .. }) if *link == old),
    )
}

fn receipts_of(bench: &mut Bench, link: LinkId, unit: UnitId) {
    let receipts = Receipts {
        to: "eu-1".parse().unwrap(),
        incarnation: bench.gateway.me.incarnation,
        limit: 8,
        said_by: None,
        receipts: vec![Receipt { unit, count: 1, outcome: Outcome::Delivered }],
    };
    bench.handle(Event::Link(LinkFact::FromPeer { link, message: Control::Receipts(receipts) }));
}

#[test]
fn a_receipt_on_the_old_link_counts_before_and_after_it_is_closed() {
    for closed in [false, true] {
        let mut bench = Bench::new();
        let (subject, payload) = golden("v1-ping.json", 0);
        bench.publish(&subject, payload);
        let unit = bench.sent[0].end.unit;
        let actions = bench.handle(Event::LinkUp { link: SECOND, peer: again(), dialed: None });
        if closed {
            let epoch = opened(&actions).unwrap();
            let accept = Control::Accept(Accept { epoch, next: Some(1), granted: 1 << 24 });
            let link = SECOND;
            let actions = bench.handle(Event::Link(LinkFact::FromPeer { link, message: accept }));
            assert!(closes(&actions, LINK));
        }
        receipts_of(&mut bench, LINK, unit);
        assert_eq!(bench.created().delivered, 1, "{closed}");
    }
}

#[test]
fn unacknowledged_frames_are_sent_once_over_the_new_link() {
    let mut bench = Bench::new();
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload.clone());
    let actions = bench.handle(Event::LinkUp { link: SECOND, peer: again(), dialed: None });
    bench.publish(&subject, payload);
    assert_eq!(bench.sent.len(), 1, "frames wait for the new link");
    let epoch = opened(&actions).unwrap();
    let accept = Control::Accept(Accept { epoch, next: Some(1), granted: 1 << 24 });
    bench.handle(Event::Link(LinkFact::FromPeer { link: SECOND, message: accept }));
    assert_eq!(bench.sent.len(), 2, "the first frame had arrived");
}

#[test]
fn if_the_new_link_fails_before_it_opens_both_links_are_closed() {
    let mut bench = Bench::new();
    bench.handle(Event::LinkUp { link: SECOND, peer: again(), dialed: None });
    let actions = bench.handle(Event::LinkDown { link: SECOND, reason: String::new() });
    assert!(closes(&actions, LINK));
    assert!(!reaches_us(&bench), "the session resumes over the next link");
}

#[test]
fn a_link_handover_does_not_change_routes() {
    let mut bench = Bench::new();
    for round in 0..10 {
        let (old, new) = (LinkId(1 + round), LinkId(2 + round));
        let actions = bench.handle(Event::LinkUp { link: new, peer: again(), dialed: None });
        assert!(!closes(&actions, old), "the old link stays up");
        assert!(reaches_us(&bench), "the route stays while the new link opens");
        let epoch = opened(&actions).unwrap();
        let accept = Control::Accept(Accept { epoch, next: Some(0), granted: 1 << 24 });
        let actions = bench.handle(Event::Link(LinkFact::FromPeer { link: new, message: accept }));
        assert!(closes(&actions, old), "the old link is closed when the new one is open");
        bench.handle(Event::LinkDown { link: old, reason: String::new() });
        assert!(reaches_us(&bench));
    }
    let snapshot = bench.gateway.snapshot(at(bench.seconds));
    assert_eq!(snapshot.links.len(), 1);
    assert_eq!(snapshot.links[0].state.label(), "up");
    assert!(!snapshot.links[0].suppressed, "handovers do not count as flapping");
}

#[test]
fn a_restarted_peer_gets_a_new_session_instead_of_a_handover() {
    let mut bench = Bench::new();
    let peer = Hello { incarnation: Incarnation(6), ..again() };
    bench.handle(Event::LinkUp { link: SECOND, peer, dialed: None });
    assert!(!reaches_us(&bench), "a new session has to begin first");
}
