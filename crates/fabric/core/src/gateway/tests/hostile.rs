//! Peers that lie, and events in an unfavourable order.

use super::*;
use crate::DialFailure;

fn dials(actions: &[Action]) -> usize {
    actions.iter().filter(|action| matches!(action, Action::Dial { .. })).count()
}

fn closes(actions: &[Action]) -> bool {
    actions.iter().any(|action| matches!(action, Action::Link(LinkOrder::CloseLink { .. })))
}

/// Returns a gateway with one seed, and the target for that seed.
fn seeded() -> (Gateway, DialTarget) {
    let mut settings = config("eu", "eu-1");
    let endpoint: crate::Endpoint = "fabric.example.net:7440".parse().unwrap();
    settings.seeds = vec![endpoint.clone()];
    (Gateway::new(settings, 1, at(0)), DialTarget::Seed { endpoint })
}

#[test]
fn a_peer_cannot_use_the_name_of_a_gateway_in_another_region() {
    let mut bench = Bench::new();
    let up = Event::LinkUp { link: LinkId(9), peer: hello("evil", "us-1", 6), dialed: None };
    let actions = bench.handle(up);
    assert!(closes(&actions) && alarmed(&actions), "{actions:?}");
    let mut usurped = topology_of("us-1", "evil", "eu-1");
    usurped.draft.stamp.version = 99;
    let message = Control::Adverts { adverts: vec![usurped], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    let (region, _) = bench.gateway.adverts.database().topology(&"us-1".parse().unwrap()).unwrap();
    assert_eq!(region.as_str(), "us");
}

#[test]
fn a_region_cannot_claim_a_native_join_for_another() {
    let mut bench = Bench::new();
    let mut liar = topology_of("ap-1", "ap", "us-1");
    place_of(&mut liar).native = ["us".parse().unwrap()].into();
    let adverts = vec![liar, offer_of("ap-1", "ap")];
    let message = Control::Adverts { adverts, answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload);
    assert!(bench.sent.iter().any(|frame| frame.end.to.as_str() == "us"), "{:?}", bench.sent);
}

#[test]
fn a_frame_that_declares_too_little_weight_is_a_breach() {
    let mut bench = Bench::new();
    let frame = Ok(Box::new(request_frame(1, broadcast(), None)));
    let light = Event::Link(LinkFact::Frame {
        link: LINK,
        arrived: Sequenced { epoch: THEIR_EPOCH, number: 0, weight: 0, frame },
    });
    assert!(closes(&bench.handle(light)));
}

#[test]
fn extreme_numbers_cause_no_overflow() {
    let mut bench = Bench::new();
    let identities = ["a", "b"].map(str::to_owned).to_vec();
    bench.frame(0, request_frame(u64::MAX, Target::Directed { identities }, None));
    let receipt = |unit, count| Receipt { unit: UnitId(unit), count, outcome: Outcome::Delivered };
    for to in ["zz-1", "eu-1"] {
        let receipts = vec![receipt(u64::MAX, 1), receipt(1, u64::MAX), receipt(0, u64::MAX)];
        let to = to.parse().unwrap();
        let receipts =
            Receipts { to, incarnation: Incarnation(1), limit: 5, said_by: None, receipts };
        bench.handle(Event::Link(LinkFact::FromPeer {
            link: LINK,
            message: Control::Receipts(receipts),
        }));
    }
}

#[test]
fn invented_region_names_do_not_become_counter_keys() {
    let mut settings = config("eu", "eu-1");
    settings.transit = false;
    let mut bench = Bench::with(settings);
    for number in 0..100 {
        bench.frame(number, reply_frame("us", &format!("nowhere-{number}"), number + 1));
    }
    assert_eq!(bench.gateway.snapshot(at(0)).drops.len(), 1);
}

#[test]
fn an_expired_advert_is_accepted_again_but_not_an_older_one() {
    let mut bench = Bench::new();
    let adverts = |version| {
        let mut advert = topology_of("ap-1", "ap", "us-1");
        advert.draft.stamp.version = version;
        Control::Adverts { adverts: vec![advert], answered: false }
    };
    let known = |bench: &Bench| {
        bench.gateway.adverts.database().topology(&"ap-1".parse().unwrap()).is_some()
    };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message: adverts(2) }));
    assert!(known(&bench));
    for _ in 0..105 {
        bench.wait(1);
    }
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message: adverts(1) }));
    assert!(!known(&bench));
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message: adverts(2) }));
    assert!(known(&bench), "its gateway may return from a partition");
}

/// Returns an advert of a gateway with an order to observe that was given when the advert was made.
fn observing(gateway: &str, region: &str, made: Duration) -> Advert {
    let order = crate::Order {
        stop: crate::Stop::Forwarding { collective: "mcollective".parse().unwrap() },
        is_stop: true,
        by: String::new(),
        reason: String::new(),
        made,
        until: at(0).unix + HOUR,
        ends: None,
    };
    let mut advert =
        advert(gateway, region, AdvertContent::Orders(crate::Orders { orders: vec![order] }));
    advert.draft.made = Some(made);
    advert
}

const HOUR: Duration = Duration::from_secs(3600);

/// Returns true if the gateway keeps an advert that `us-1` sends.
fn accepts(advert: Advert) -> bool {
    let mut bench = Bench::new();
    let key = advert.draft.key();
    let message = Control::Adverts { adverts: vec![advert], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    bench.gateway.adverts.get(&key).is_some()
}

/// A region could otherwise repeat another region's advert long after it was replaced.
#[test]
fn an_old_advert_is_accepted_only_from_its_creator() {
    assert!(accepts(observing("ap-1", "ap", at(0).unix)));
    assert!(!accepts(observing("ap-1", "ap", at(0).unix - HOUR)));
    assert!(accepts(observing("us-1", "us", at(0).unix - HOUR)));
}

/// An undated advert may be a replay of any age.
#[test]
fn a_relayed_advert_is_accepted_only_with_a_date() {
    let mut undated = observing("ap-1", "ap", at(0).unix);
    undated.draft.made = None;
    assert!(!accepts(undated));
}

#[test]
fn a_halt_in_an_advert_is_ignored() {
    let mut bench = Bench::new();
    let mut advert = observing("us-1", "us", at(0).unix);
    let AdvertContent::Orders(all) = &mut advert.draft.content else { panic!() };
    all.orders[0].stop = crate::Stop::Collective { collective: "mcollective".parse().unwrap() };
    let message = Control::Adverts { adverts: vec![advert], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    assert_eq!(bench.gateway.orders(), []);
}

/// Such an advert is from before a restart, when the clock of the gateway was an hour behind.
#[test]
fn a_gateway_replaces_its_own_old_adverts_and_ignores_the_orders_in_them() {
    let mut bench = Bench::new();
    let mut old = observing("eu-1", "eu", at(0).unix - HOUR);
    old.draft.stamp.incarnation = Incarnation(1000);
    let stamp = old.draft.stamp;
    let message = Control::Adverts { adverts: vec![old], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    let ours = bench
        .gateway
        .adverts
        .database()
        .stamp(&"eu-1".parse().unwrap(), crate::AdvertKind::Topology);
    assert!(ours > Some(stamp), "{ours:?}");
    assert_eq!(bench.gateway.orders(), []);
}

#[test]
fn an_advert_that_is_rejected_for_its_date_is_counted() {
    let mut bench = Bench::new();
    let mut old = topology_of("ap-1", "ap", "us-1");
    old.draft.made = Some(at(0).unix - HOUR);
    let mut ahead = topology_of("ap-2", "ap", "us-1");
    ahead.draft.stamp.incarnation =
        Incarnation(u64::try_from((at(0).unix + 48 * HOUR).as_micros()).unwrap());
    let mut known = topology_of("ap-3", "ap", "us-1");
    known.draft.stamp.version = 2;
    let mut repeated = topology_of("ap-3", "ap", "us-1");
    let mut offer = offer_of("ap-1", "ap");
    (repeated.draft.made, offer.draft.made) = (old.draft.made, old.draft.made);
    let adverts = vec![old, ahead, known, repeated, offer];
    let message = Control::Adverts { adverts, answered: false };
    let actions = bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    let drops = actions.into_iter().filter_map(|action| match action {
        Action::Dropped(dropped) => Some((dropped.subject, dropped.reason)),
        _ => None,
    });
    let expired = |subject: &str| (subject.to_owned(), DropReason::Expired);
    assert_eq!(
        drops.collect::<Vec<_>>(),
        [
            expired("advert of ap-1 in region ap, 60 min old"),
            expired("advert of ap-2 in region ap, 2880 min ahead of our clock"),
        ]
    );
}

#[test]
fn a_replayed_beacon_is_ignored() {
    let mut bench = Bench::new();
    let beacon = testing::beacon("eu", "eu-2", at(0).unix);
    for _ in 0..11 {
        bench.handle(Event::BeaconHeard(beacon.clone()));
        bench.wait(1);
    }
    assert!(
        !bench
            .gateway
            .siblings
            .sibling_is_connected(bench.gateway.adverts.database(), &bench.gateway.peers)
    );
}

#[test]
fn a_drain_request_is_repeated_over_a_new_link() {
    let mut bench = Bench::new();
    let leaving = bench.handle(Event::Drain { grace: Duration::from_secs(1000) });
    unsubscribed(&mut bench, &leaving);
    let link = LinkId(2);
    let up = Event::LinkUp { link, peer: hello("us", "us-1", 5), dialed: None };
    let epoch = opened(&bench.handle(up)).unwrap();
    let accept = Control::Accept(Accept { epoch, next: Some(0), granted: 1 << 24 });
    let actions = bench.handle(Event::Link(LinkFact::FromPeer { link, message: accept }));
    let asked = |action: &Action| {
        matches!(action, Action::Link(LinkOrder::Control { message: Control::DrainRequest, .. }))
    };
    assert!(actions.iter().any(asked), "{actions:?}");
    let last = Control::LastFrame { epoch: THEIR_EPOCH, next: 0 };
    let mut actions = bench.handle(Event::Link(LinkFact::FromPeer { link, message: last }));
    bench.seconds += 1;
    actions.extend(bench.handle(Event::Tick));
    assert!(actions.contains(&Action::Stop), "{actions:?}");
}

#[test]
fn a_gateway_that_gossip_has_lost_is_still_dialled_sometimes() {
    let (mut gateway, seed) = seeded();
    gateway.handle(Event::Tick, at(0));
    let dialed = Some(seed);
    let sibling = hello("eu", "eu-2", 5);
    gateway.handle(Event::LinkUp { link: LinkId(1), peer: sibling, dialed }, at(0));
    gateway.handle(Event::MemberSeen(crate::testing::member("us", "us-1")), at(0));
    let up = Event::LinkUp { link: LinkId(2), peer: hello("us", "us-1", 5), dialed: None };
    gateway.handle(up, at(0));
    gateway.handle(Event::LinkDown { link: LinkId(2), reason: String::new() }, at(10));
    let target = DialTarget::Member {
        gateway: "us-1".parse().unwrap(),
        endpoint: "us-1.example.net:7440".parse().unwrap(),
    };
    let failure = || DialFailure::Unreachable { reason: String::new() };
    let failed = || Event::DialFailed { target: target.clone(), failure: failure() };
    gateway.handle(failed(), at(11));
    gateway.handle(Event::MemberGone { gateway: "us-1".parse().unwrap() }, at(25));
    gateway.handle(failed(), at(26)); // an attempt that was in progress
    let dialled: usize =
        (27..60).map(|second| dials(&gateway.handle(Event::Tick, at(second)))).sum();
    assert!(dialled > 0);
}

#[test]
fn a_link_that_fails_at_once_is_dialled_again_with_backoff() {
    let (mut gateway, target) = seeded();
    let mut dialled = dials(&gateway.handle(Event::Tick, at(0)));
    for number in 1..100 {
        let (link, dialed) = (LinkId(number), Some(target.clone()));
        gateway.handle(Event::LinkUp { link, peer: hello("us", "us-1", 5), dialed }, at(0));
        let down = Event::LinkDown { link, reason: String::new() };
        dialled += dials(&gateway.handle(down, at(0)));
    }
    assert_eq!(dialled, 1);
}

#[test]
fn a_refused_peer_is_dialled_with_backoff_and_raises_an_alarm() {
    let (mut gateway, target) = seeded();
    let up = Event::LinkUp { link: LinkId(1), peer: hello("us", "us-1", 5), dialed: None };
    let mut dialled = dials(&gateway.handle(up, at(0)));
    for number in 2..100 {
        let (link, dialed) = (LinkId(number), Some(target.clone()));
        let actions =
            gateway.handle(Event::LinkUp { link, peer: hello("evil", "us-1", 6), dialed }, at(0));
        assert!(closes(&actions));
        dialled += dials(&actions);
    }
    assert_eq!(dialled, 1);
    let told = |gateway: &Gateway, second| !gateway.snapshot(at(second)).alarms.is_empty();
    gateway.handle(Event::Tick, at(599));
    assert!(told(&gateway, 599));
    gateway.handle(Event::Tick, at(600));
    assert!(!told(&gateway, 600), "it did not happen again");
}

#[test]
fn a_gateway_is_never_dialled_twice_at_the_same_time() {
    let (mut gateway, target) = seeded();
    gateway.handle(Event::Tick, at(0));
    let dialed = Some(target);
    let peer = hello("us", "us-1", 5);
    gateway.handle(Event::LinkUp { link: LinkId(1), peer, dialed }, at(0));
    gateway.handle(Event::MemberSeen(crate::testing::member("us", "us-1")), at(1));
    let down = Event::LinkDown { link: LinkId(1), reason: String::new() };
    assert_eq!(dials(&gateway.handle(down, at(9))), 1);
}

#[test]
fn frames_for_invented_regions_share_one_limit() {
    for (bytes, waiting) in [(100, 16), (1 << 20, 3)] {
        let mut settings = config("eu", "eu-1");
        settings.limits.queue_bytes_max = 16 << 20;
        let mut bench = Bench::with(settings);
        let mut lost = Vec::new();
        for number in 0..20 {
            let mut frame = reply_frame("us", &format!("invented{number}"), number);
            let Body::Reply(reply) = &mut frame.end.body else { panic!() };
            reply.payload = vec![0; bytes].into();
            lost.extend(dropped(&bench.frame(number, frame)));
        }
        assert_eq!(lost, vec![DropReason::NoRoute; 20 - waiting]);
        assert_eq!(bench.gateway.traffic.queues.sizes().count(), waiting);
    }
}
