//! Answers to clients that ask which regions got a request.

use antiphon_wire::reach::{Delivery, Intent, Nodes, ReachAnswer, ReachQuestion};

use super::*;
use crate::model::policy::{Effect, Policy};

const OTHER: LinkId = LinkId(2);

/// Asks about the recorded ping.
pub(super) fn ask(bench: &Bench, federations: &[&str]) -> ReachAnswer {
    ask_about(bench, golden("v1-ping.json", 0).1, federations)
}

pub(super) fn ask_about(bench: &Bench, request: Bytes, federations: &[&str]) -> ReachAnswer {
    bench.gateway.answer_reach_question(&question(request, federations), bench.now())
}

pub(super) fn question(request: Bytes, federations: &[&str]) -> ReachQuestion {
    let head = Transport::decode(request).unwrap().request_head().unwrap();
    ReachQuestion {
        sequence: 0,
        request: head.id,
        listen_ms: None,
        collective: head.collective,
        intent: Intent::default(),
        wanted_agent: None,
        scope: None,
        reads_zlib: false,
        wants_attendance: false,
        federations: federations.iter().map(|name| name.parse().unwrap()).collect(),
    }
}

pub(super) fn from_peer(bench: &mut Bench, message: Control) {
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
}

/// Publishes the recorded ping, and returns the links on which the gateway pings because of it.
pub(super) fn discover(bench: &mut Bench) -> Vec<LinkId> {
    let (subject, payload) = golden("v1-ping.json", 0);
    let pings = bench.publish(&subject, payload).into_iter().filter_map(|action| match action {
        Action::Link(LinkOrder::Ping { link, .. }) => Some(link),
        _ => None,
    });
    pings.collect()
}

fn overdue(bench: &Bench) -> Option<String> {
    ask(bench, &[]).regions["us"].overdue_gateway.clone()
}

/// Returns `eu-1` with a second link, which has just been heard for the last time.
fn beside(gateway: &str, region: &str) -> Bench {
    let mut bench = Bench::new();
    let mut topology = topology_of(gateway, region, "eu-1");
    place_of(&mut topology).broker = false;
    bench.greet_over(OTHER, hello(region, gateway, 5), vec![topology, offer_of(gateway, region)]);
    bench.listened += Duration::from_millis(100);
    bench
}

#[test]
fn discovery_finds_out_at_once_whether_the_gateways_on_its_return_paths_live() {
    for (gateway, region) in [("us-2", "us"), ("eu-2", "eu")] {
        let mut bench = beside(gateway, region);
        assert_eq!(discover(&mut bench), [OTHER], "us-1 gets the request itself");
        assert_eq!(discover(&mut bench), [], "the rate of pings is limited");
        assert_eq!(overdue(&bench).as_deref(), Some(gateway));

        bench.handle(Event::Link(LinkFact::Heard { link: OTHER, connection: Connection::Control }));
        assert_eq!(overdue(&bench), None);
    }
}

#[test]
fn silent_link_puts_requests_in_doubt_until_other_gateways_avoid_the_peer() {
    for (age, expected) in [(0, Some("eu-2")), (4, Some("eu-2")), (8, None)] {
        let mut bench = beside("eu-2", "eu");
        for second in 0..10 {
            if second == age {
                discover(&mut bench);
            }
            bench.wait(1);
        }
        assert_eq!(overdue(&bench).as_deref(), expected);
    }
}

#[test]
fn broken_link_puts_only_the_requests_before_it_in_doubt() {
    for (age, expected) in [(0, Some("eu-2")), (2, None)] {
        let mut bench = beside("eu-2", "eu");
        for second in 0..3 {
            if second == age {
                discover(&mut bench);
            }
            if second == 1 {
                bench.handle(Event::LinkDown { link: OTHER, reason: "reset".to_owned() });
            }
            bench.wait(1);
        }
        assert_eq!(overdue(&bench).as_deref(), expected);
    }
}

#[test]
fn doubt_about_a_broken_link_ends_only_if_its_session_is_resumed() {
    for (incarnation, expected) in [(Some(5), None), (Some(6), Some("eu-2")), (None, Some("eu-2"))]
    {
        let mut bench = beside("eu-2", "eu");
        discover(&mut bench);
        bench.wait(1);
        bench.handle(Event::LinkDown { link: OTHER, reason: "reset".to_owned() });
        if let Some(incarnation) = incarnation {
            let peer = hello("eu", "eu-2", incarnation);
            bench.handle(Event::LinkUp { link: LinkId(3), peer, dialed: None });
        } else {
            bench.wait(15);
        }
        assert_eq!(overdue(&bench).as_deref(), expected, "incarnation {incarnation:?}");
    }
}

#[test]
fn stalled_data_connection_of_an_only_gateway_is_reported() {
    let mut bench = Bench::new();
    discover(&mut bench);
    bench.seconds += 2;
    for (connection, expected) in [(Connection::Control, Some("us-1")), (Connection::Data, None)] {
        bench.handle(Event::Link(LinkFact::Heard { link: LINK, connection }));
        assert_eq!(overdue(&bench).as_deref(), expected);
    }
}

#[test]
fn answer_follows_the_receipt_and_names_no_caller() {
    for (outcome, delivery) in [
        (Outcome::Delivered, Delivery::Confirmed),
        (Outcome::InDoubt, Delivery::InDoubt),
        (Outcome::Dropped(DropReason::PolicyAccept), Delivery::Dropped("policy-accept".into())),
    ] {
        let mut bench = Bench::new();
        assert_eq!(ask(&bench, &[]).regions["us"].delivery, None, "a route is no evidence");
        let (subject, payload) = golden("v1-ping.json", 0);
        bench.publish(&subject, payload);
        assert_eq!(ask(&bench, &[]).regions["us"].delivery, Some(Delivery::Pending));

        let receipts = vec![Receipt { unit: UnitId(1), count: 1, outcome }];
        let to = "eu-1".parse().unwrap();
        let receipts =
            Receipts { to, incarnation: Incarnation(1), limit: 3, said_by: None, receipts };
        from_peer(&mut bench, Control::Receipts(receipts));

        let answer = ask(&bench, &[]);
        assert_eq!(answer.regions["us"].delivery, Some(delivery));
        assert!(!serde_json::to_string(&answer).unwrap().contains("alice"));
    }
}

#[test]
fn last_complete_reading_counts_while_nodes_reconnect() {
    let mut bench = Bench::new();
    let readings: [(bool, &[&str], Nodes); 5] = [
        (false, &[], Nodes::Unknown),
        (true, &["n1"], Nodes::Present),
        (false, &[], Nodes::Present),
        (true, &[], Nodes::Absent),
        (false, &[], Nodes::Unknown),
    ];
    for (version, (complete, nodes, expected)) in (1..).zip(readings) {
        let mut adverts = hinted::hints_of(("us-1", "us"), version, complete, nodes, &[]);
        let AdvertContent::Hints(hints) = &mut adverts[1].draft.content else { panic!() };
        for found in std::sync::Arc::make_mut(hints).collectives.values_mut() {
            found.agents = crate::NameList::new(&["rpcutil".parse().unwrap()]);
        }
        hinted::hear(&mut bench, adverts);
        assert_eq!(ask(&bench, &[]).regions["us"].nodes, expected, "reading {version}");
    }
}

#[test]
fn lost_region_whose_offer_never_arrived_is_expected() {
    let mut bench = Bench::new();
    bench.learn_of_ap();
    assert!(ask(&bench, &[]).regions["ap"].obstacle.is_some());
}

#[test]
fn region_behind_an_export_rule_is_not_expected() {
    let mut bench = Bench::new();
    let mut policy = Policy::default();
    policy.export.otherwise = Effect::Deny;
    bench.handle(Event::PolicyApplied { policy: Box::new(policy) });
    assert_eq!(ask(&bench, &[]).other_regions, ["us"]);
}

#[test]
fn observed_collective_expects_no_region() {
    let mut settings = config("eu", "eu-1");
    settings.observe = Some(settings.export.clone());
    assert_eq!(ask(&Bench::with(settings), &[]).regions, [].into());
}

#[test]
fn federated_client_learns_of_its_regions_and_of_unknown_names() {
    let mut settings = config("eu", "eu-1");
    settings.federation = [("boston".to_owned(), "us".parse().unwrap())].into();
    let answer = ask(&Bench::with(settings), &["boston", "bostno"]);
    assert_eq!(Vec::from_iter(answer.regions.keys()), ["us"]);
    assert_eq!(answer.unknown_federations, ["bostno"]);
}

#[test]
fn federated_client_learns_how_many_targets_were_sent_to_a_region() {
    let mut settings = config("eu", "eu-1");
    settings.federation = [("us".to_owned(), "us".parse().unwrap())].into();
    let mut bench = Bench::with(settings);
    let (_, payload) = golden("v1-federated-directed.json", 0);
    bench.publish("choria.federation.us.federation", payload.clone());
    assert_eq!(ask_about(&bench, payload, &["us"]).regions["us"].carried, Some(2));
}

#[test]
fn clock_of_a_region_follows_adverts_and_the_drift_of_pings() {
    let mut bench = Bench::new();
    let lead = |bench: &Bench| {
        ask(bench, &[]).regions["us"].clock.unwrap().earliest - bench.now().unix.as_secs()
    };
    assert_eq!(lead(&bench), 0);

    let mut advert = offer_of("us-1", "us");
    advert.draft.stamp.version = 2;
    advert.draft.made = Some(at(180).unix);
    from_peer(&mut bench, Control::Adverts { adverts: vec![advert], answered: false });
    assert_eq!(lead(&bench), 180);

    for nonce in [1_000_000, 21_000_000] {
        bench.handle(Event::Link(LinkFact::Ping {
            link: LINK,
            connection: Connection::Control,
            nonce,
        }));
    }
    assert_eq!(lead(&bench), 200);
}

#[test]
fn small_steps_of_our_clock_add_up_to_a_new_advert() {
    let mut bench = Bench::new();
    bench.wait(1);
    let advertises = [6, 12].map(|seconds| {
        let now = Now { unix: bench.now().unix + Duration::from_secs(seconds), ..bench.now() };
        let actions = bench.gateway.handle(Event::Tick, now);
        actions.iter().any(|action| matches!(action, Action::Originate { .. }))
    });
    assert_eq!(advertises, [false, true]);
}

#[test]
fn drift_against_a_peer_causes_a_new_advert_for_the_gateways_behind_it() {
    for (per_mille, expected) in [(1000, 0), (1012, 1), (988, 1)] {
        let mut bench = Bench::new();
        let mut advertised = 0;
        for second in 1..=1000 {
            bench.wait(1);
            let nonce = second * per_mille * 1000;
            let ping = LinkFact::Ping { link: LINK, connection: Connection::Control, nonce };
            let actions = bench.handle(Event::Link(ping));
            advertised +=
                u32::from(actions.iter().any(|it| matches!(it, Action::Originate { .. })));
        }
        assert_eq!(advertised, expected, "{per_mille}");
    }
}

#[test]
fn cost_of_a_route_lengthens_the_wait_for_receipts_within_a_limit() {
    let wait_ms = |cost| {
        let mut bench = Bench::unlinked(config("eu", "eu-1"));
        let mut hub = topology_of("ap-1", "ap", "eu-1");
        place_of(&mut hub).adjacencies.insert("us-1".parse().unwrap(), cost);
        let adverts = vec![hub, topology_of("us-1", "us", "ap-1"), offer_of("us-1", "us")];
        bench.greet_over(LINK, hello("ap", "ap-1", 5), adverts);
        discover(&mut bench);
        ask(&bench, &[]).receipt_wait_ms
    };
    assert_eq!(wait_ms(2500) - wait_ms(500), 8 * 2000);
    assert_eq!(wait_ms(1_000_000), 5000 + 8 * 3000);
}
