//! Links, the sessions over them, and the frames on them.

use std::collections::BTreeSet;

use super::*;
use crate::{Member, Reach, gateway::alarms::TRANSIENT};

#[test]
fn a_frame_that_returns_or_has_no_hops_left_is_dropped() {
    let mut bench = Bench::new();
    let mut seen = reply_frame("us", "eu", 1);
    seen.hop.visited.push("eu-1".parse().unwrap());
    assert_eq!(dropped(&bench.frame(0, seen)), [DropReason::Visited]);
    bench.learn_of_ap();
    let mut tired = signed_by_ap(reply_frame("ap", "us", 2));
    tired.hop.limit = 0;
    assert_eq!(dropped(&bench.frame(1, tired)), [DropReason::HopLimit]);
    let mut old = reply_frame("us", "eu", 3);
    old.hop.age = Duration::from_secs(61);
    assert_eq!(dropped(&bench.frame(2, old)), [DropReason::Expired]);
}

#[test]
fn a_reply_without_hops_left_is_published_instead_of_going_to_the_preferred_sibling() {
    let mut bench = Bench::new();
    let mut between = topology_of("us-1", "us", "eu-1");
    between.draft.stamp.version = 3;
    place_of(&mut between).adjacencies.insert("eu-2".parse().unwrap(), 1);
    let adverts = vec![topology_of("eu-2", "eu", "us-1"), between];
    let message = Control::Adverts { adverts, answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));

    let [with_a_hop, without] = [(0, 1), (1, 0)].map(|(number, limit)| {
        let mut reply = reply_frame("us", "eu", number + 1);
        reply.end.prefer = Some("eu-2".parse().unwrap());
        let Body::Reply(body) = &mut reply.end.body else { panic!("{reply:?}") };
        body.payload = golden("v1-ping.json", 1).1;
        reply.hop.visited.clear();
        reply.hop.limit = limit;
        let actions = bench.frame(number, reply);
        (published(&actions).len(), dropped(&actions))
    });

    assert_eq!((with_a_hop, without), ((0, vec![]), (1, vec![])));
}

#[test]
fn a_region_without_transit_carries_nothing_for_others() {
    let mut settings = config("eu", "eu-1");
    settings.transit = false;
    let mut bench = Bench::with(settings);
    bench.learn_of_ap();
    let frame = signed_by_ap(reply_frame("ap", "us", 1));
    assert_eq!(dropped(&bench.frame(0, frame)), [DropReason::TransitRefused]);
}

#[test]
fn frames_of_a_lost_session_are_in_doubt_and_not_repeated() {
    let mut bench = Bench::new();
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload);
    bench.handle(Event::LinkDown { link: LINK, reason: "reset".to_owned() });
    bench.seconds += 10;
    bench.handle(Event::Tick);
    assert_eq!((bench.created().created, bench.created().in_doubt), (1, 1));
    assert_eq!(bench.sent.len(), 1);
}

#[test]
fn a_resumed_session_repeats_unacknowledged_frames() {
    let mut bench = Bench::new();
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload);
    bench.handle(Event::LinkDown { link: LINK, reason: "reset".to_owned() });
    let peer = hello("us", "us-1", 5);
    let link = LinkId(2);
    let actions = bench.handle(Event::LinkUp { link, peer, dialed: None });
    let epoch = opened(&actions).unwrap();
    let accept = Accept { epoch, next: Some(0), granted: 1 << 24 };
    bench.handle(Event::Link(LinkFact::FromPeer { link, message: Control::Accept(accept) }));
    assert_eq!(bench.sent.len(), 2);
    assert_eq!(bench.sent[0], bench.sent[1]);
    assert_eq!(bench.created().created, 1);
}

#[test]
fn receipts_for_an_earlier_incarnation_are_ignored() {
    let mut bench = Bench::new();
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload);
    let unit = bench.sent[0].end.unit;
    for (incarnation, delivered) in [(9, 0), (1, 1)] {
        let receipts = Receipts {
            to: "eu-1".parse().unwrap(),
            incarnation: Incarnation(incarnation),
            limit: 8,
            said_by: None,
            receipts: vec![Receipt { unit, count: 1, outcome: Outcome::Delivered }],
        };
        bench.handle(Event::Link(LinkFact::FromPeer {
            link: LINK,
            message: Control::Receipts(receipts),
        }));
        assert_eq!(bench.created().delivered, delivered);
    }
}

#[test]
fn silence_and_wrong_frame_numbers_close_a_link() {
    let mut bench = Bench::new();
    bench.seconds += 60;
    let closed = |actions: &[Action]| {
        actions.iter().any(|action| matches!(action, Action::Link(LinkOrder::CloseLink { .. })))
    };
    assert!(closed(&bench.handle(Event::Tick)));
    let mut bench = Bench::new();
    assert!(closed(&bench.frame(5, reply_frame("us", "eu", 1))));
}

#[test]
fn the_alarm_about_a_breach_clears_after_a_while() {
    let mut bench = Bench::new();
    let told = |actions: &[Action]| -> Vec<bool> {
        let raised = actions.iter().filter_map(|action| match action {
            Action::Alarm { alarm: Alarm::PeerMisbehaves { .. }, raised } => Some(*raised),
            _ => None,
        });
        raised.collect()
    };
    assert_eq!(told(&bench.frame(5, reply_frame("us", "eu", 1))), [true]);
    let stands = |bench: &Bench| {
        let view = bench.gateway.snapshot(bench.now());
        view.alarms.iter().any(|entry| entry.alarm.kind() == "peer-misbehaves")
    };
    assert!(stands(&bench));
    bench.seconds += TRANSIENT.as_secs() - 1;
    assert!(told(&bench.handle(Event::Tick)).is_empty());
    assert!(stands(&bench));
    bench.seconds += 1;
    assert_eq!(told(&bench.handle(Event::Tick)), [false]);
    assert!(!stands(&bench));
}

/// A gateway that disappears without a goodbye is reported as missing for days, although its
/// session and its adverts expire earlier.
#[test]
fn a_lost_gateway_is_shown_as_a_link_that_is_down() {
    let gone = |mut bench: Bench| {
        bench.handle(Event::MemberSeen(crate::testing::member("us", "us-1")));
        bench.handle(Event::LinkDown { link: LINK, reason: "no route to host".to_owned() });
        bench.handle(Event::MemberGone { gateway: "us-1".parse().unwrap() });
        bench
    };
    let looks = |bench: &mut Bench, second| {
        bench.seconds = second;
        bench.handle(Event::Tick);
        let view = bench.gateway.snapshot(bench.now());
        let links =
            view.links.iter().map(|link| (link.state.label(), link.since, link.reason.clone()));
        let us = view.regions.iter().find(|entry| entry.region.as_str() == "us");
        (links.collect::<Vec<_>>(), us.map(|region| (region.gateways, region.route.is_some())))
    };
    let mut bench = gone(Bench::new());
    let begun = bench.seconds;
    let down =
        |second| ("down", Duration::from_secs(second - begun), "no route to host".to_owned());
    for second in [begun + 5, begun + 60, begun + 300, begun + 200_000] {
        assert_eq!(looks(&mut bench, second), (vec![down(second)], Some((1, false))), "{second}");
    }
    assert_eq!(looks(&mut bench, begun + 72 * 3600 + 60), (vec![], None), "it is given up");

    let mut bench = Bench::new();
    bench.handle(Event::MemberSeen(crate::testing::member("us", "us-1")));
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message: Control::Goodbye }));
    assert_eq!(looks(&mut bench, 60).0, [], "it announced that it leaves");
    let mut back = gone(Bench::new());
    looks(&mut back, 60);
    let up = Event::LinkUp { link: LinkId(2), peer: hello("us", "us-1", 6), dialed: None };
    back.handle(up);
    assert_eq!(looks(&mut back, 61).0.len(), 1, "one view for each gateway");
}

/// Returns the gateways that are dialled within ten seconds.
fn dialled(bench: &mut Bench, members: Vec<Member>) -> BTreeSet<String> {
    let mut actions = Vec::new();
    for member in members {
        actions.extend(bench.handle(Event::MemberSeen(member)));
    }
    for _ in 0..10 {
        bench.seconds += 1;
        actions.extend(bench.handle(Event::Tick));
    }
    let targets = actions.into_iter().filter_map(|action| match action {
        Action::Dial { target: DialTarget::Member { gateway, .. } } => Some(gateway.to_string()),
        _ => None,
    });
    targets.collect()
}

#[test]
fn a_gateway_that_only_its_siblings_can_dial_is_dialled_by_them_alone() {
    let closed = |region, name| Member { reach: Reach::Siblings, ..testing::member(region, name) };
    let members =
        || vec![closed("eu", "eu-2"), closed("ap", "ap-1"), testing::member("us", "us-1")];
    let mut open = Bench::unlinked(config("eu", "eu-1"));
    assert_eq!(dialled(&mut open, members()), ["eu-2", "us-1"].map(str::to_owned).into());
    let links = open.gateway.snapshot(at(open.seconds)).links;
    let links: Vec<_> = links.iter().map(|link| link.gateway.as_str()).collect();
    assert_eq!(links, ["eu-2", "us-1"], "no link with ap-1 is expected until it has dialled");

    let settings = Config { reach: Reach::Siblings, ..config("eu", "eu-1") };
    let mut bench = Bench::unlinked(settings);
    assert_eq!(dialled(&mut bench, members()), ["eu-2", "us-1"].map(str::to_owned).into());
}

/// Reports `ap-1`, which only its siblings can dial, and which has had a link with this gateway.
fn know_closed_gateway(bench: &mut Bench) {
    let closed = Member { reach: Reach::Siblings, ..testing::member("ap", "ap-1") };
    bench.handle(Event::MemberSeen(closed));
    bench.handle(Event::LinkUp { link: LINK, peer: hello("ap", "ap-1", 1), dialed: None });
    bench.handle(Event::LinkDown { link: LINK, reason: String::new() });
}

#[test]
fn a_seed_that_opens_its_links_itself_is_dialled_only_until_it_is_known() {
    let endpoints = ["ap-1", "us-1"].map(|name| testing::member("ap", name).endpoint);
    let seeds = endpoints.to_vec();
    let mut bench = Bench::unlinked(Config { seeds, ..config("eu", "eu-1") });
    know_closed_gateway(&mut bench);
    for endpoint in endpoints.clone() {
        let failure = crate::DialFailure::Unreachable { reason: "timeout".to_owned() };
        bench.handle(Event::DialFailed { target: DialTarget::Seed { endpoint }, failure });
    }
    bench.seconds += 60;
    let dials = bench.handle(Event::Tick).into_iter().filter_map(|action| match action {
        Action::Dial { target: DialTarget::Seed { endpoint } } => Some(endpoint),
        _ => None,
    });
    assert_eq!(dials.collect::<Vec<_>>(), endpoints[1..]);
}

#[test]
fn a_seed_is_dialled_again_after_the_gateway_that_accepted_no_dials_is_given_up() {
    let endpoint = testing::member("ap", "ap-1").endpoint;
    let seeds = vec![endpoint.clone()];
    let mut bench = Bench::unlinked(Config { seeds, ..config("eu", "eu-1") });
    know_closed_gateway(&mut bench);
    let target = DialTarget::Seed { endpoint };
    let failure = crate::DialFailure::Unreachable { reason: "timeout".to_owned() };
    bench.handle(Event::DialFailed { target: target.clone(), failure });
    bench.handle(Event::MemberGone { gateway: "ap-1".parse().unwrap() });
    bench.seconds += 72 * 3600;
    assert!(bench.handle(Event::Tick).contains(&Action::Dial { target }));
}

#[test]
fn a_lost_link_that_only_the_peer_can_open_is_shown_as_down() {
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    let mut topology = topology_of("us-1", "us", "eu-1");
    place_of(&mut topology).presence.as_mut().unwrap().reach = Reach::Siblings;
    bench.greet("us-1", "us", vec![topology, offer_of("us-1", "us")]);
    let closed = Member { reach: Reach::Siblings, ..testing::member("us", "us-1") };
    bench.handle(Event::MemberSeen(closed));
    let mut actions = bench.handle(Event::LinkDown { link: LINK, reason: "reset".to_owned() });
    bench.seconds += 60;
    actions.extend(bench.handle(Event::Tick));
    assert!(!actions.iter().any(|action| matches!(action, Action::Dial { .. })), "{actions:?}");
    let links = bench.gateway.snapshot(bench.now()).links;
    let shown: Vec<_> = links.iter().map(|link| (link.state.label(), &*link.reason)).collect();
    assert_eq!(shown, [("down", "reset")]);
}

#[test]
fn a_gateway_that_others_cannot_dial_does_not_wait_for_them() {
    let at_once = |reach, uptime| {
        let mut bench = Bench::unlinked(Config { reach, ..config("eu", "eu-2") });
        bench.wait(uptime);
        let actions = bench.handle(Event::MemberSeen(testing::member("ap", "ap-1")));
        actions.iter().any(|action| matches!(action, Action::Dial { .. }))
    };
    assert!(!at_once(Reach::All, 5), "ap-1 has the lower name, and dials first");
    assert!(at_once(Reach::Siblings, 5));
    assert!(at_once(Reach::All, 0), "requests wait until a new gateway has compared its halts");
}

#[test]
fn of_two_links_the_one_dialled_by_the_lower_id_is_kept() {
    let mut bench = Bench::new();
    let peer = bench.gateway.peers.values().next().unwrap().hello().clone();
    let target = DialTarget::Seed { endpoint: peer.endpoint.clone() };
    let mut up = |link, dialed| {
        let event = Event::LinkUp { link: LinkId(link), peer: peer.clone(), dialed };
        bench.handle(event);
        bench.gateway.peers.links().next().map(|(link, _)| *link).unwrap()
    };
    assert_eq!(up(2, Some(target)), LinkId(2), "eu-1 is lower and dialled");
    assert_eq!(up(3, None), LinkId(2));
}

/// Waits a second and answers the ping after this time. Returns the cost that the link has then.
fn answered_after(bench: &mut Bench, millis: u64) -> u32 {
    let asked = bench.wait(1).into_iter().find_map(|action| match action {
        Action::Link(LinkOrder::Ping {
            link,
            connection: connection @ Connection::Control,
            nonce,
        }) => Some(Event::Link(LinkFact::Pong { link, connection, nonce })),
        _ => None,
    });
    let mut now = bench.now();
    now.mono += Duration::from_millis(millis);
    bench.gateway.handle(asked.unwrap(), now);
    bench.gateway.snapshot(now).links[0].cost
}

#[test]
fn a_cost_is_the_shortest_round_trip_of_a_period() {
    let mut bench = Bench::new();
    assert_eq!(answered_after(&mut bench, 40), 40, "only one round trip is known");
    let busy =
        (1..60).map(|second| answered_after(&mut bench, if second % 5 == 0 { 41 } else { 90 }));
    assert!(busy.into_iter().all(|cost| cost == 40), "the path has not become longer");
    let longer: Vec<u32> = (0..20).map(|_| answered_after(&mut bench, 90)).collect();
    let changed = longer.iter().position(|cost| *cost == 90).unwrap();
    assert!((1..20).contains(&changed), "not at once, and not late: {longer:?}");
    assert!(longer[..changed].iter().all(|cost| *cost == 40));
    assert!(longer[changed..].iter().all(|cost| *cost == 90));
}

#[test]
fn snapshot_has_the_time_since_the_last_change_of_the_topology() {
    let age = |bench: &Bench| bench.gateway.snapshot(bench.now()).advert_age.unwrap().as_secs();
    let mut bench = Bench::new();
    bench.wait(1);
    let before = age(&bench);
    bench.wait(1);
    assert_eq!(age(&bench), before + 1);

    bench.handle(Event::BrokerDown);

    assert_eq!(age(&bench), 0);
}
