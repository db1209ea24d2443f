//! Sites that are often off: who expects them, and when they are away.

use antiphon_wire::reach::{Attendance, ObstacleKind, ReachAnswer, ReachQuestion, Scope, Senders};

use super::{quiet::net::Net, *};
use crate::{Absence, AbsenceCause, AskFailure, RegionId, Spokes};

const HOUR: u64 = 3600;
const SITES: [&str; 3] = ["s1", "s2", "s3"];

fn region(name: &str) -> RegionId {
    name.parse().unwrap()
}

/// Makes a gateway a hub whose sites may be off for an hour.
fn hub(config: &mut Config) {
    config.spokes = Spokes { regions: ["s*".parse().unwrap()].into(), ..Spokes::default() };
    (config.away, config.transit) = (Some(Duration::from_secs(HOUR)), true);
}

/// Returns a hub with three sites and the data centre `dc`, behind which `far` lies.
fn star(adjust: fn(&mut Config)) -> Net {
    let mut net = Net::default();
    net.start("hub", adjust);
    for other in SITES.into_iter().chain(["dc", "far"]) {
        net.start(other, |config| config.transit = other == "dc");
        net.link(if other == "far" { "dc" } else { "hub" }, other);
    }
    net.run(10);
    net
}

fn stop(net: &mut Net, site: &'static str) {
    net.handle(site, Event::Drain { grace: Duration::from_secs(1) });
    net.run(2);
    kill(net, site);
}

fn kill(net: &mut Net, site: &str) {
    net.cut(site);
    net.gateways.remove(site);
    net.run(2);
}

/// Returns the state of a region, as a gateway's snapshot shows it.
fn state(net: &Net, at: &str, of: &str) -> &'static str {
    let regions = net.gateways[at].snapshot(net.clocks(at)).regions;
    match regions.iter().find(|view| view.region.as_str() == of) {
        None => "unknown",
        Some(view) if view.is_away() => "away",
        Some(view) if view.is_lost() => "lost",
        Some(_) => "reached",
    }
}

fn absence(net: &Net, of: &str) -> Absence {
    net.gateways["hub"].absence(&region(of)).unwrap()
}

fn restart_hub(net: &mut Net) {
    let regions = net.gateways["hub"].expected_regions();
    net.cut("hub");
    net.start("hub", hub);
    net.handle("hub", Event::RegionsRestored { regions });
}

#[test]
fn site_is_away_for_its_time_at_the_hub_and_behind_it() {
    let mut net = star(hub);
    stop(&mut net, "s1");
    kill(&mut net, "s2");
    for (seconds, expected) in [(0, "away"), (HOUR - 60, "away"), (120, "lost")] {
        net.run(seconds);
        for at in ["hub", "dc", "far"] {
            let states = SITES.map(|site| state(&net, at, site));
            assert_eq!(states, [expected, expected, "reached"], "{at} after {seconds} s");
        }
    }
    let causes = ["s1", "s2"].map(|site| absence(&net, site).cause);
    assert_eq!(causes, [AbsenceCause::Stopped, AbsenceCause::Unreachable]);
    assert_eq!(net.gateways["far"].absence(&region("s1")), Some(absence(&net, "s1")));
    assert_eq!(state(&net, "s3", "s1"), "unknown");
}

#[test]
fn site_without_the_key_is_lost_until_it_is_forgotten() {
    let mut net = star(|config| {
        hub(config);
        config.away = None;
    });
    stop(&mut net, "s1");
    kill(&mut net, "s2");
    assert!(net.gateways["hub"].may_forget(&region("s3")).is_err(), "it runs");
    // The data centre still holds the adverts of this one.
    net.handle("hub", Event::Forget { region: region("s2") });
    for _ in 0..10 {
        net.run(30);
        assert_eq!(SITES.map(|site| state(&net, "hub", site)), ["lost", "unknown", "reached"]);
    }
}

#[test]
fn site_is_forgotten_at_its_hub_first() {
    let mut net = star(hub);
    stop(&mut net, "s1");
    let refusal = net.gateways["dc"].may_forget(&region("s1"));
    assert_eq!(refusal, Err("its hub still expects it: forget it there first"));
    for at in ["hub", "dc"] {
        net.handle(at, Event::Forget { region: region("s1") });
        net.run(300);
        assert_eq!(state(&net, at, "s1"), "unknown");
    }
}

#[test]
fn forgotten_site_that_returns_is_reached_at_once() {
    let mut net = star(hub);
    kill(&mut net, "s1");
    for at in ["hub", "dc"] {
        net.handle(at, Event::Forget { region: region("s1") });
        net.run(5);
    }
    net.start("s1", |_| {});
    net.link("hub", "s1");
    net.run(5);
    assert_eq!(["hub", "dc"].map(|at| state(&net, at, "s1")), ["reached"; 2]);
}

#[test]
fn gateway_that_starts_just_after_a_site_has_lost_its_power_finds_it_away() {
    let mut net = star(hub);
    kill(&mut net, "s1");
    net.start("new", |_| {});
    net.link("hub", "new");
    net.run(10);
    assert_eq!(state(&net, "new", "s1"), "away");
}

#[test]
fn gateway_that_never_saw_a_site_learns_its_collectives_from_the_hub() {
    let mut net = star(hub);
    let shops: std::collections::BTreeSet<_> = ["shops".parse().unwrap()].into();
    net.start("s4", |config| config.export.clone_from(&shops));
    net.link("hub", "s4");
    net.run(10);
    stop(&mut net, "s4");
    net.run(300);
    net.start("new", |_| {});
    net.link("hub", "new");
    net.run(10);
    let expected = net.gateways["new"].expected_regions();
    let site = expected.iter().find(|it| it.region == region("s4")).unwrap();
    assert_eq!((&site.offer.collectives, state(&net, "new", "s4")), (&shops, "away"));
}

#[test]
fn site_that_stopped_in_order_is_expected_for_longer_than_other_regions() {
    let mut bench = Bench::with({
        let mut config = config("eu", "eu-1");
        config.spokes.regions.insert("us".parse().unwrap());
        config
    });
    let mut leaving = topology_of("us-1", "us", "eu-1");
    leaving.draft.stamp.version = 2;
    place_of(&mut leaving).state = GatewayState::Draining;
    hinted::hear(&mut bench, vec![leaving]);
    bench.handle(Event::LinkDown { link: LINK, reason: String::new() });
    bench.wait(101);
    bench.wait(30 * 24 * HOUR);
    let (subject, payload) = golden("v1-ping.json", 0);
    let actions = [bench.publish(&subject, payload), bench.wait(10)].concat();
    assert_eq!(dropped(&actions), [DropReason::NoRoute]);
}

#[test]
fn site_keeps_its_time_over_a_restart_of_the_hub() {
    let mut net = star(hub);
    stop(&mut net, "s1");
    net.run(HOUR / 2);
    let before = absence(&net, "s1");
    restart_hub(&mut net);
    assert_eq!(SITES.map(|site| state(&net, "hub", site)), ["away", "lost", "lost"]);
    net.link("hub", "s3");
    net.run(10);
    assert_eq!(SITES.map(|site| state(&net, "hub", site)), ["away", "away", "reached"]);
    assert_eq!(absence(&net, "s1"), before);
    net.run(HOUR / 2);
    assert_eq!(state(&net, "hub", "s1"), "lost");
}

#[test]
fn gateway_without_state_learns_the_absent_sites_from_a_sibling() {
    let mut net = star(hub);
    stop(&mut net, "s1");
    net.run(200);
    let mut sibling = config("hub", "hub-2");
    hub(&mut sibling);
    let mut sibling = Gateway::new(sibling, 1, net.clocks("hub"));
    let (link, now) = (LinkId(99), net.clocks("hub"));
    let up = |peer| Event::LinkUp { link, peer, dialed: None };
    let sent = net.gateways.get_mut("hub").unwrap().handle(up(hello("hub", "hub-2", 1)), now);
    let message = sent.into_iter().find_map(|action| match action {
        Action::Link(LinkOrder::Control { message: it @ Control::Expected(_), .. }) => Some(it),
        _ => None,
    });
    let message = Event::Link(LinkFact::FromPeer { link, message: message.unwrap() });
    for (region_of_peer, expected) in [("dc", None), ("hub", Some(absence(&net, "s1")))] {
        sibling.handle(up(hello(region_of_peer, &format!("{region_of_peer}-1"), 1)), now);
        sibling.handle(message.clone(), now);
        assert_eq!(sibling.absence(&region("s1")), expected, "from {region_of_peer}");
        sibling.handle(Event::LinkDown { link, reason: String::new() }, now);
    }
}

#[test]
fn site_that_is_refused_or_has_no_broker_is_lost_at_once() {
    let mut net = star(hub);
    stop(&mut net, "s1");
    net.handle("hub", Event::RegionRefused { region: region("s1") });
    net.handle("hub", Event::RegionRefused { region: region("s9") });
    net.handle("s2", Event::BrokerDown);
    net.run(1);
    for at in ["hub", "far"] {
        let states = ["s1", "s2", "s9"].map(|site| state(&net, at, site));
        assert_eq!(states, ["lost", "lost", "unknown"], "{at}");
    }
    let causes = ["s1", "s2"].map(|site| absence(&net, site).cause);
    assert_eq!(causes, [AbsenceCause::Refused, AbsenceCause::Running]);
    kill(&mut net, "s2");
    net.run(300);
    assert_eq!(["s1", "s2"].map(|site| state(&net, "hub", site)), ["away"; 2], "both are off now");
}

#[test]
fn site_whose_adverts_are_refused_is_lost_while_it_has_a_link() {
    let mut net = star(hub);
    stop(&mut net, "s1");
    net.run(200);
    net.start("s1", |config| config.incarnation = Incarnation(u64::MAX / 2));
    net.link("hub", "s1");
    net.run(25);
    assert_eq!(state(&net, "hub", "s1"), "lost");
    kill(&mut net, "s1");
    net.run(15);
    assert_eq!(state(&net, "hub", "s1"), "away");
}

#[test]
fn site_that_stopped_while_the_clock_was_ahead_is_away_no_longer_than_allowed() {
    let mut net = star(hub);
    net.ahead.insert("hub", Duration::from_secs(20 * HOUR));
    stop(&mut net, "s1");
    net.ahead.clear();
    net.run(10);
    assert!(absence(&net, "s1").since <= net.clocks("hub").unix);
}

#[test]
fn sites_that_are_all_lost_within_a_minute_are_not_away() {
    for (pause, expected) in [(30, "lost"), (90, "away")] {
        let mut net = star(hub);
        stop(&mut net, "s1");
        kill(&mut net, "s2");
        net.run(pause);
        kill(&mut net, "s3");
        assert_eq!(SITES.map(|site| state(&net, "dc", site)), ["away", expected, expected]);
        assert_eq!(absence(&net, "s3").cause == AbsenceCause::Together, expected == "lost");
    }
}

#[test]
fn hub_excuses_only_its_own_spokes() {
    let mut net = star(hub);
    kill(&mut net, "far");
    assert_eq!(state(&net, "hub", "far"), "lost");

    // A region with a link of its own to `dc` is not excused there by a hub that calls it a spoke.
    net.start("south", |_| {});
    ["hub", "dc"].into_iter().for_each(|other| net.link(other, "south"));
    net.run(10);
    kill(&mut net, "south");
    assert_eq!(["hub", "dc"].map(|at| state(&net, at, "south")), ["away", "lost"]);
}

/// Returns true if `dc` takes a region for a site, whose lifts end no halts.
fn is_site_at_dc(net: &Net, name: &str) -> bool {
    net.gateways["dc"].adverts.sites().contains(&region(name))
}

/// Adds `south`, which `dc` knows as a data centre before the hub's pattern matches it.
fn star_with_south(neighbour: &'static str) -> Net {
    let mut net = star(hub);
    net.start("between", |_| {});
    net.link("dc", "between");
    net.start("south", |_| {});
    for peer in [neighbour, "hub"] {
        net.link(peer, "south");
        net.run(10);
    }
    net
}

#[test]
fn data_centre_that_stops_does_not_become_the_site_of_another_hub() {
    for neighbour in ["dc", "between"] {
        let mut net = star_with_south(neighbour);
        stop(&mut net, "south");
        net.run(15);
        assert_eq!(state(&net, "hub", "south"), "away");
        assert_ne!(state(&net, "dc", "south"), "away");
        assert!(!is_site_at_dc(&net, "south"));

        let regions = net.gateways["dc"].expected_regions();
        net.cut("dc");
        net.start("dc", |_| {});
        net.handle("dc", Event::RegionsRestored { regions });
        net.link("hub", "dc");
        net.run(10);
        assert!(!is_site_at_dc(&net, "south"), "after a restart");
    }
}

#[test]
fn data_centre_becomes_a_site_if_it_agrees() {
    let mut net = star_with_south("between");
    let mut agreeing = topology_of("south-1", "south", "hub-1");
    agreeing.draft.stamp.incarnation = Incarnation(1000);
    place_of(&mut agreeing).spoke = true;
    let now = net.clocks("dc");
    let dc = net.gateways.get_mut("dc").unwrap();
    let link = dc.peers.current_links()[0];
    let message = Control::Adverts { adverts: vec![agreeing], answered: false };
    dc.handle(Event::Link(LinkFact::FromPeer { link, message }), now);
    assert!(is_site_at_dc(&net, "south"));
}

#[test]
fn site_that_dials_a_data_centre_and_keeps_silent_stays_a_site() {
    let mut net = star(hub);
    net.link("dc", "s1");
    net.run(10);
    assert!(is_site_at_dc(&net, "s1"));
}

/// Returns a hub whose site `us` has just lost its link.
fn hub_without_its_site() -> Bench {
    let mut config = config("eu", "eu-1");
    config.spokes.regions.insert("us".parse().unwrap());
    config.away = Some(Duration::from_secs(HOUR));
    let mut bench = Bench::with(config);
    bench.handle(Event::LinkDown { link: LINK, reason: String::new() });
    bench
}

/// Publishes the first message of a recording. Returns the reasons of the drops that follow at once.
fn dropped_at_once(bench: &mut Bench, file: &str) -> Vec<DropReason> {
    let (subject, payload) = golden(file, 0);
    dropped(&bench.publish(&subject, payload))
}

/// Asks about the recorded ping as a client that would end early.
fn ask_for_attendance(bench: &mut Bench) -> ReachAnswer {
    let question = reach::question(golden("v1-ping.json", 0).1, &[]);
    let scope = Some(Scope { collective: question.collective.clone(), agent: None });
    let question =
        ReachQuestion { listen_ms: Some(2000), scope, wants_attendance: true, ..question };
    bench.handle(Event::ClientAsked { question: question.clone().into(), reply_to: String::new() });
    bench.gateway.answer_reach_question(&question, bench.now())
}

#[test]
fn discovery_waits_only_for_a_site_that_has_just_left_or_is_lost() {
    for (seconds, is_skipped) in [(0, false), (4, false), (6, true), (HOUR + 1, false)] {
        let mut bench = hub_without_its_site();
        bench.wait(seconds);

        let reasons = dropped_at_once(&mut bench, "v1-ping.json");

        assert_eq!(reasons, Vec::from_iter(is_skipped.then_some(DropReason::Away)), "{seconds} s");
        let has_no_node = ask_for_attendance(&mut bench).attendance["us"]
            == Attendance::Nodes(Senders::default());
        assert_eq!(has_no_node, is_skipped, "{seconds} s");
    }
}

#[test]
fn action_waits_for_a_site_that_is_away() {
    let mut bench = hub_without_its_site();
    bench.wait(60);

    assert_eq!(dropped_at_once(&mut bench, "v1-rpc-directed.json"), []);
    assert_eq!(dropped(&[bench.wait(1), bench.wait(10)].concat()), [DropReason::Away]);
}

#[test]
fn site_that_returns_during_a_search_is_still_away_for_it() {
    let mut bench = hub_without_its_site();
    bench.wait(60);
    assert_eq!(dropped_at_once(&mut bench, "v1-ping.json"), [DropReason::Away]);

    bench.link("us-1", "us");
    bench.wait(1);

    assert!(!bench.gateway.is_away(&region("us")));
    let obstacle = ask_for_attendance(&mut bench).regions["us"].obstacle.clone();
    assert_eq!(obstacle.map(|obstacle| obstacle.kind), Some(ObstacleKind::Away));
}

#[test]
fn discovery_waits_for_a_site_that_has_a_link_but_no_route_yet() {
    let mut bench = hub_without_its_site();
    // Its adverts would give a route at once. They begin to expire only at the tick that releases them.
    for _ in 0..10 {
        bench.wait(60);
    }
    assert_eq!(bench.gateway.adverts.database().gateways_of(&region("us")).count(), 0);
    assert!(bench.gateway.is_away(&region("us")));

    bench.greet("us-1", "us", Vec::new());

    assert!(bench.gateway.is_away(&region("us")));
    assert_eq!(dropped_at_once(&mut bench, "v1-ping.json"), []);
}

#[test]
fn request_for_a_site_that_is_away_is_dropped_as_away() {
    let mut bench = hub_without_its_site();
    for (seconds, reason) in [(0, DropReason::Away), (HOUR, DropReason::NoRoute)] {
        bench.wait(seconds);
        let (subject, payload) = golden("v1-ping.json", 0);
        let actions = [bench.publish(&subject, payload), bench.wait(10)].concat();
        assert_eq!(dropped(&actions), [reason]);
    }
}

#[test]
fn request_by_name_skips_a_lost_region_unless_its_last_hints_had_the_node() {
    const NODE: &str = "n1.example.net";
    for (nodes_of_ap, nodes_of_us, is_lost) in
        [("other", NODE, false), (NODE, NODE, true), ("other", "another", true)]
    {
        for seconds in [1, 150] {
            let mut bench = hinted::bench();
            hinted::hear(
                &mut bench,
                hinted::hints_of(("us-1", "us"), 2, true, &[nodes_of_us], &[]),
            );
            hinted::hear(
                &mut bench,
                hinted::hints_of(("ap-1", "ap"), 2, true, &[nodes_of_ap], &[]),
            );
            let mut without_ap = topology_of("us-1", "us", "eu-1");
            without_ap.draft.stamp.version = 3;
            hinted::hear(&mut bench, vec![without_ap]);
            (0..seconds).for_each(|_| drop(bench.wait(1)));
            let (_, payload) = golden("v1-rpc-directed.json", 0);
            bench.publish(&format!("mcollective.node.{NODE}"), payload);
            let sent = fallback::record(&bench).sent;
            let is_sent = |to: &str| sent.iter().any(|units| units.region.as_str() == to);
            let case = format!("{nodes_of_ap}, {nodes_of_us}, {seconds} s");
            assert_eq!((is_sent("us"), is_sent("ap")), (true, is_lost), "{case}");
        }
    }
}

#[test]
fn question_does_not_wait_for_a_suspect_link_but_a_request_uses_it() {
    let mut bench = Bench::new();
    bench.seconds += 9;
    bench.handle(Event::Tick);
    let (to, topic, timeout) =
        ("us-1".parse().unwrap(), "report".to_owned(), Duration::from_secs(3));
    let actions = bench.handle(Event::Ask { ticket: 5, to, topic, body: Bytes::new(), timeout });
    assert!(actions.contains(&Action::Answered { ticket: 5, answer: Err(AskFailure::Suspect) }));
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload);
    assert_eq!(fallback::sent(&bench), ["us"]);
}

#[test]
fn clone_raises_an_alarm_but_a_restart_with_an_old_clock_does_not() {
    for is_clone in [true, false] {
        let mut bench = Bench::new();
        let mut dial = |link| {
            let peer = hello("us", "us-1", 4);
            let actions = bench.handle(Event::LinkUp { link: LinkId(link), peer, dialed: None });
            bench.seconds += 2;
            if is_clone {
                bench.wait(0);
            }
            alarmed(&actions)
        };
        assert_eq!([dial(2), dial(3)], [false, is_clone]);
    }
}

#[test]
fn named_site_is_not_expected_before_it_has_joined() {
    let name_all =
        |config: &mut Config| config.named_regions = ["hub", "s1", "s9", "ap"].map(region).into();
    let mut net = Net::default();
    net.start("hub", |config| {
        hub(config);
        name_all(config);
    });
    net.start("s1", |_| {});
    net.link("hub", "s1");
    net.run(10);
    stop(&mut net, "s1");
    net.run(300);
    net.start("dc", name_all);
    net.link("hub", "dc");
    net.run(10);

    for at in ["hub", "dc"] {
        let states = ["s1", "s9", "ap"].map(|of| state(&net, at, of));
        assert_eq!(states, ["away", "unknown", "lost"], "{at}");
    }

    let regions = net.gateways["dc"].expected_regions();
    kill(&mut net, "hub");
    net.start("dc", name_all);
    net.handle("dc", Event::RegionsRestored { regions });
    assert_eq!(state(&net, "dc", "s9"), "unknown", "after a restart without the hub");
}
