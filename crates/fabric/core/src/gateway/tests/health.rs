//! Links that are slow, lossy or silent.

use super::*;
use crate::{DialFailure, LinkView, RegionView};

const DETOUR: LinkId = LinkId(2);
const NEW: LinkId = LinkId(3);

/// Returns `eu-1` with a link to `us-1`, whose address it knows. The link has been up for a while.
fn pair() -> Bench {
    let mut settings = config("eu", "eu-1");
    settings.periods.advert_expiry = Duration::from_secs(3600);
    let mut bench = Bench::with(settings);
    bench.handle(Event::MemberSeen(testing::member("us", "us-1")));
    pass(&mut bench, 10, &[LINK]);
    bench
}

/// Adds `ap-1`, which has a link to `us-1` that costs 40.
fn triangle() -> Bench {
    let mut bench = pair();
    let mut adverts = vec![topology_of("ap-1", "ap", "eu-1"), topology_of("us-1", "us", "eu-1")];
    place_of(&mut adverts[0]).adjacencies.insert("us-1".parse().unwrap(), 40);
    place_of(&mut adverts[1]).adjacencies.insert("ap-1".parse().unwrap(), 40);
    adverts[1].draft.stamp.version = 2;
    bench.greet_over(DETOUR, hello("ap", "ap-1", 5), adverts);
    bench
}

/// Lets time pass, in which only these links are heard.
fn pass(bench: &mut Bench, seconds: u64, heard: &[LinkId]) -> Vec<Action> {
    let mut actions = Vec::new();
    for _ in 0..seconds {
        bench.seconds += 1;
        for &link in heard {
            for connection in [Connection::Control, Connection::Data] {
                actions.extend(bench.handle(Event::Link(LinkFact::Heard { link, connection })));
            }
        }
        actions.extend(bench.handle(Event::Tick));
    }
    actions
}

fn link_to_us(bench: &Bench) -> LinkView {
    let links = bench.gateway.snapshot(bench.now()).links;
    links.into_iter().find(|link| link.gateway.as_str() == "us-1").unwrap()
}

fn region_us(bench: &Bench) -> RegionView {
    let regions = bench.gateway.snapshot(bench.now()).regions;
    regions.into_iter().find(|view| view.region.as_str() == "us").unwrap()
}

/// Publishes a request, and returns the link on which it leaves for `us`.
fn link_of_request(bench: &mut Bench) -> Option<LinkId> {
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload).into_iter().find_map(|action| match action {
        Action::Link(LinkOrder::Send { link, .. }) => Some(link),
        _ => None,
    })
}

fn next_hop(bench: &Bench) -> String {
    region_us(bench).route.unwrap().next_hops.first().unwrap().to_string()
}

fn closes(actions: &[Action], closed: LinkId) -> bool {
    actions.iter().any(
        |action| matches!(action, Action::Link(LinkOrder::CloseLink { link, .. }) if *link == closed),
    )
}

fn dial_of(actions: &[Action]) -> Option<DialTarget> {
    actions.iter().find_map(|action| match action {
        Action::Dial { target } => Some(target.clone()),
        _ => None,
    })
}

#[test]
fn silent_link_stays_open_and_in_use_for_a_minute() {
    let mut bench = pair();
    assert!(dial_of(&pass(&mut bench, 2, &[])).is_none());
    let actions = pass(&mut bench, 1, &[]);

    assert!(dial_of(&actions).is_some() && !closes(&actions, LINK), "{actions:?}");
    assert_eq!(link_of_request(&mut bench), Some(LINK), "there is no other route");
    let link = link_to_us(&bench);
    assert_eq!(
        (link.state.label(), link.suspect, &*link.reason),
        ("down", true, "us-1 does not answer")
    );
    let us = region_us(&bench);
    assert!(us.suspect && us.route.is_none(), "{us:?}");
    assert!(!closes(&pass(&mut bench, 56, &[]), LINK));
    assert!(closes(&pass(&mut bench, 1, &[]), LINK));
    let link = link_to_us(&bench);
    assert_eq!((link.suspect, link.since), (false, Duration::from_secs(57)));
}

#[test]
fn silent_link_is_avoided_and_used_again_when_it_answers() {
    let mut bench = triangle();
    let target = dial_of(&pass(&mut bench, 3, &[DETOUR])).unwrap();
    assert_eq!(link_of_request(&mut bench), Some(DETOUR));
    let us = "us-1".parse().unwrap();
    assert_eq!(bench.gateway.link_between(None, &us), Some(DETOUR), "receipts and questions too");

    let actions = pass(&mut bench, 1, &[LINK, DETOUR]);

    assert!(actions.contains(&Action::AbandonDial { target: target.clone() }), "{actions:?}");
    assert_eq!(link_of_request(&mut bench), Some(LINK), "one outage costs nothing");
    bench.handle(Event::DialFailed { target, failure: DialFailure::Abandoned });
    assert!(dial_of(&pass(&mut bench, 30, &[LINK, DETOUR])).is_none());
}

#[test]
fn new_link_replaces_a_suspect_one_whoever_dialled() {
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    let peer = hello("us", "us-1", 5);
    let dialed = Some(DialTarget::Seed { endpoint: peer.endpoint.clone() });
    let actions = bench.handle(Event::LinkUp { link: LINK, peer: peer.clone(), dialed });
    let accept = Accept { epoch: opened(&actions).unwrap(), next: Some(0), granted: 1 << 24 };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message: Control::Accept(accept) }));
    pass(&mut bench, 3, &[]);
    pass(&mut bench, 1, &[LINK]);

    // The peer has the higher name, and was too late to abandon its setup.
    let actions = bench.greet_over(NEW, peer, Vec::new());

    assert!(!closes(&actions, NEW), "{actions:?}");
    assert!(closes(&pass(&mut bench, 61, &[NEW]), LINK));
}

#[test]
fn replaced_suspect_link_stays_open_for_its_receipts() {
    let mut bench = pair();
    pass(&mut bench, 4, &[]);

    let mut actions = bench.greet_over(NEW, hello("us", "us-1", 5), Vec::new());
    actions.extend(pass(&mut bench, 50, &[NEW]));

    assert!(!closes(&actions, LINK), "{actions:?}");
    assert_eq!(link_of_request(&mut bench), Some(NEW));
    let actions = bench.greet_over(LinkId(4), hello("us", "us-1", 5), Vec::new());
    assert!(closes(&actions, LINK) && closes(&actions, NEW), "at most one stays: {actions:?}");
}

#[test]
fn frames_of_a_suspect_link_stay_in_their_session() {
    let mut bench = triangle();
    assert_eq!(link_of_request(&mut bench), Some(LINK));
    pass(&mut bench, 20, &[DETOUR]);
    assert_eq!(bench.sent.len(), 1, "the frame does not take the detour");

    let actions = bench.greet_over(NEW, hello("us", "us-1", 5), Vec::new());

    let on_new =
        |action: &Action| matches!(action, Action::Link(LinkOrder::Send { link: NEW, .. }));
    assert_eq!(actions.iter().filter(|action| on_new(action)).count(), 1);
    assert_eq!(link_to_us(&bench).state.label(), "up");
}

#[test]
fn link_is_suspect_while_the_peer_does_not_hear_us() {
    let mut bench = triangle();
    let report = |bench: &mut Bench, version, silent: &[&str]| {
        let mut advert = topology_of("us-1", "us", "eu-1");
        place_of(&mut advert).adjacencies.insert("ap-1".parse().unwrap(), 40);
        place_of(&mut advert).silent = silent.iter().map(|name| name.parse().unwrap()).collect();
        advert.draft.stamp.version = version;
        let message = Control::Adverts { adverts: vec![advert], answered: false };
        bench.handle(Event::Link(LinkFact::FromPeer { link: DETOUR, message }));
        pass(bench, 1, &[LINK, DETOUR]);
    };

    report(&mut bench, 3, &["eu-1"]);
    assert_eq!(next_hop(&bench), "ap-1");
    assert_eq!(link_to_us(&bench).reason, "us-1 does not hear eu-1");
    assert!(
        bench.gateway.profile().topology().silent.is_empty(),
        "or each end would keep the other suspect"
    );
    report(&mut bench, 4, &[]);
    assert_eq!(next_hop(&bench), "us-1");
}

#[test]
fn distant_link_is_measured_and_allowed_a_longer_silence() {
    let mut bench = pair();
    let mut pings = std::collections::VecDeque::new();
    for _ in 0..30 {
        pings.extend(pass(&mut bench, 1, &[LINK]).into_iter().filter_map(|action| match action {
            Action::Link(LinkOrder::Ping { connection: Connection::Control, nonce, .. }) => {
                Some((bench.seconds, nonce))
            }
            _ => None,
        }));
        while pings.front().is_some_and(|(sent, _)| sent + 4 <= bench.seconds) {
            let (connection, nonce) = (Connection::Control, pings.pop_front().unwrap().1);
            bench.handle(Event::Link(LinkFact::Pong { link: LINK, connection, nonce }));
        }
    }

    let link = link_to_us(&bench);
    assert_eq!((link.rtt, link.cost), (Some(Duration::from_secs(4)), 4000));
    let (to, topic) = ("us-1".parse().unwrap(), "report".to_owned());
    let timeout = Duration::from_secs(2);
    bench.handle(Event::Ask { ticket: 1, to, topic, body: Bytes::new(), timeout });
    let actions = pass(&mut bench, 5, &[]);
    let timed_out = actions.iter().any(|action| matches!(action, Action::Answered { .. }));
    assert!(!timed_out, "a question gets time for the round trip");
    assert!(!link_to_us(&bench).suspect);
    pass(&mut bench, 1, &[]);
    assert!(link_to_us(&bench).suspect);
}

#[test]
fn unmeasured_link_costs_what_its_handshake_took() {
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    let up = Event::LinkUp { link: LINK, peer: hello("us", "us-1", 5), dialed: None };
    let epoch = opened(&bench.handle(up)).unwrap();
    pass(&mut bench, 4, &[]);
    assert!(!link_to_us(&bench).suspect, "the round trip is not known yet");

    let accept = Control::Accept(Accept { epoch, next: Some(0), granted: 1 << 24 });
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message: accept }));

    assert_eq!(bench.gateway.profile().topology().adjacencies["us-1"], 4000);
}

/// Reports TCP's counts every 2 s: 20 more segments, of which `repeated` were lost.
fn lose(bench: &mut Bench, totals: &mut (u64, u64), repeated: u64, seconds: u64) {
    for _ in 0..seconds / 2 {
        *totals = (totals.0 + 20, totals.1 + repeated);
        let fact = LinkFact::Segments { link: LINK, sent: totals.0, repeated: totals.1 };
        bench.handle(Event::Link(fact));
        pass(bench, 2, &[LINK, DETOUR]);
    }
}

#[test]
fn route_avoids_lossy_link_and_returns_after_the_repair() {
    let mut bench = triangle();
    let mut totals = (0, 0);
    lose(&mut bench, &mut totals, 0, 30);
    lose(&mut bench, &mut totals, 10, 4);
    lose(&mut bench, &mut totals, 0, 30);
    assert_eq!(next_hop(&bench), "us-1", "a burst that overflows a queue is not a lossy line");

    lose(&mut bench, &mut totals, 2, 30);
    assert_eq!(next_hop(&bench), "ap-1");
    assert_eq!(link_to_us(&bench).line.loss_permille, Some(100));
    lose(&mut bench, &mut totals, 0, 60);
    assert_eq!(next_hop(&bench), "ap-1", "routes do not swing");
    lose(&mut bench, &mut totals, 0, 60);
    assert_eq!(next_hop(&bench), "us-1");
}

#[test]
fn route_avoids_link_that_falls_silent_repeatedly() {
    let mut bench = triangle();
    for _ in 0..2 {
        pass(&mut bench, 4, &[DETOUR]);
        pass(&mut bench, 6, &[LINK, DETOUR]);
    }
    assert_eq!((next_hop(&bench), link_to_us(&bench).line.silences), ("ap-1".to_owned(), 2));

    pass(&mut bench, 80, &[LINK, DETOUR]);
    assert!(link_to_us(&bench).cost >= 1000);
    pass(&mut bench, 90, &[LINK, DETOUR]);
    assert_eq!(link_to_us(&bench).cost, 1);
}
