//! Regions that cannot be reached, or are not even known.

use super::{
    fallback::record,
    hinted::{bench, hear, hints_of},
    *,
};
use crate::{DialFailure, Interest, InterestAnswer};

const DAY: u64 = 24 * 3600;

/// Ends the link to `us`, and lets this many seconds pass after its adverts have expired.
fn lose(bench: &mut Bench, seconds: u64) {
    bench.handle(Event::LinkDown { link: LINK, reason: String::new() });
    // The adverts are released after a second, the member is lost 15 s later, and the adverts expire.
    for step in [1, 15, 85] {
        bench.wait(step);
    }
    bench.wait(seconds);
}

/// Publishes a broadcast. Returns the reasons for which it was dropped.
fn ping(bench: &mut Bench) -> Vec<DropReason> {
    let (subject, payload) = golden("v1-ping.json", 0);
    dropped(&[bench.publish(&subject, payload), bench.wait(10)].concat())
}

fn collectives_of_us(bench: &Bench) -> Option<Vec<String>> {
    let regions = bench.gateway.snapshot(at(bench.seconds)).regions;
    let us = regions.into_iter().find(|view| view.region.as_str() == "us" && view.gateways > 0);
    us.map(|view| view.collectives)
}

#[test]
fn requests_for_a_lost_region_are_counted_for_three_days() {
    let mut bench = Bench::new();
    lose(&mut bench, 3 * DAY - 160);
    assert_eq!(ping(&mut bench), [DropReason::NoRoute]);
    let sent = record(&bench).sent.remove(0);
    assert_eq!((sent.region.as_str(), sent.tally.dropped[&DropReason::NoRoute]), ("us", 1));
    assert_eq!(collectives_of_us(&bench).unwrap(), ["mcollective"]);
    bench.wait(60);
    assert_eq!((ping(&mut bench), collectives_of_us(&bench)), (vec![], None));
}

fn restarted(bench: &Bench) -> Bench {
    let mut restarted = Bench::unlinked(config("eu", "eu-1"));
    restarted.handle(Event::RegionsRestored { regions: bench.gateway.expected_regions() });
    restarted
}

#[test]
fn a_lost_region_is_expected_for_the_rest_of_its_time_after_a_restart() {
    let mut bench = Bench::new();
    lose(&mut bench, 2 * DAY);
    let mut bench = restarted(&restarted(&bench));
    assert_eq!(ping(&mut bench), [DropReason::NoRoute]);
    assert_eq!(record(&bench).sent[0].region.as_str(), "us");
    let gateways = bench.gateway.snapshot(at(bench.seconds)).gateways;
    assert!(gateways.iter().any(|member| member.gateway.as_str() == "us-1"), "{gateways:?}");
    bench.wait(DAY - 3600);
    assert_eq!(collectives_of_us(&bench).unwrap(), ["mcollective"]);
    bench.wait(3600);
    assert_eq!(collectives_of_us(&bench), None);
}

#[test]
fn a_region_that_is_lost_during_a_restart_is_expected_until_it_returns() {
    let mut bench = restarted(&Bench::new());
    assert_eq!(ping(&mut bench), [DropReason::NoRoute]);
    bench.link("us-9", "us");
    assert_eq!(ping(&mut bench), []);
    let [us] = bench.gateway.expected_regions().try_into().unwrap();
    assert_eq!(us.gateways, ["us-9".parse().unwrap()].into());
}

#[test]
fn a_region_whose_route_returns_before_its_offer_gets_requests() {
    let mut bench = Bench::new();
    lose(&mut bench, 60);
    let actions = bench.greet("us-1", "us", vec![topology_of("us-1", "us", "eu-1")]);
    bench.pass(&actions);
    assert_eq!(bench.gateway.absence(&"us".parse().unwrap()), None);

    assert_eq!(ping(&mut bench), []);

    let sent: Vec<_> = record(&bench).sent.iter().map(|units| units.region.to_string()).collect();
    assert_eq!(sent, ["us"]);
}

#[test]
fn a_region_that_left_in_order_is_not_expected_back() {
    let mut bench = Bench::new();
    let mut leaving = topology_of("us-1", "us", "eu-1");
    leaving.draft.stamp.version = 2;
    place_of(&mut leaving).state = GatewayState::Draining;
    hear(&mut bench, vec![leaving]);
    assert_eq!(bench.gateway.expected_regions(), []);
    lose(&mut bench, 1);
    assert_eq!((ping(&mut bench), collectives_of_us(&bench)), (vec![], None));
}

#[test]
fn a_region_that_returns_has_only_its_new_collectives() {
    let mut bench = Bench::new();
    lose(&mut bench, DAY);
    let offer = advert("us-9", "us", AdvertContent::Offer(Offer::default()));
    bench.greet("us-9", "us", vec![topology_of("us-9", "us", "eu-1"), offer]);
    assert_eq!(collectives_of_us(&bench), Some(Vec::new()));
}

#[test]
fn a_request_for_the_service_of_a_lost_region_is_dropped() {
    let mut bench = bench();
    hear(&mut bench, hints_of(("ap-1", "ap"), 2, true, &[], &["discovery"]));
    lose(&mut bench, DAY);
    let (_, payload) = golden("v1-ping.json", 0);
    let actions = bench.publish("mcollective.broadcast.service.discovery", payload);
    let question = actions.iter().find_map(|action| match action {
        Action::AskInterest { question, .. } => Some(*question),
        _ => None,
    });
    let answer = InterestAnswer { question: question.unwrap(), interest: Interest::Absent };
    assert_eq!(dropped(&bench.handle(Event::InterestAnswered(answer))), [DropReason::NoRoute]);
}

#[test]
fn a_gateway_that_never_had_a_link_drops_requests_if_a_sibling_had_routes() {
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    assert_eq!(ping(&mut bench), [], "nothing shows that there are other regions");
    bench.handle(Event::BeaconHeard(testing::beacon("eu", "eu-2", at(bench.seconds).unix)));
    bench.wait(20);
    assert_eq!(ping(&mut bench), [DropReason::NoRoute]);
    assert_eq!(record(&bench).refused[0].reason, DropReason::NoRoute);
}

#[test]
fn a_gateway_that_never_had_a_link_drops_requests_while_a_seed_is_silent() {
    let endpoint: crate::Endpoint = "gateways.example.net:7440".parse().unwrap();
    let mut bench =
        Bench::unlinked(Config { seeds: vec![endpoint.clone()], ..config("eu", "eu-1") });
    assert_eq!(ping(&mut bench), [DropReason::NoRoute]);
    let target = DialTarget::Seed { endpoint };
    bench.handle(Event::DialFailed { target, failure: DialFailure::Ourselves });
    assert_eq!(ping(&mut bench), [], "the only seed is this gateway");
}

#[test]
fn a_gateway_reports_at_once_to_its_siblings_that_it_forwards() {
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    bench.wait(1);
    let adverts = vec![topology_of("us-1", "us", "eu-1"), offer_of("us-1", "us")];
    let actions = bench.greet("us-1", "us", adverts);
    let actions = [bench.pass(&actions), bench.wait(0)].concat();
    let forwards = |action: &Action| matches!(action, Action::PublishBeacon { beacon, .. } if beacon.joined && beacon.regions == 1);
    assert!(actions.iter().any(forwards), "{actions:?}");
}

#[test]
fn named_region_is_expected_after_its_stop_until_its_name_is_removed() {
    let named_regions = ["eu", "us"].map(|name| name.parse().unwrap()).into();
    let mut bench = Bench::with(Config { named_regions, ..config("eu", "eu-1") });
    let mut leaving = topology_of("us-1", "us", "eu-1");
    leaving.draft.stamp.version = 2;
    place_of(&mut leaving).state = GatewayState::Draining;
    hear(&mut bench, vec![leaving]);
    lose(&mut bench, 1);
    assert_eq!(collectives_of_us(&restarted(&bench)), None, "a restart without the name");

    bench.wait(30 * DAY);
    assert_eq!(ping(&mut bench), [DropReason::NoRoute]);

    bench.handle(Event::Reconfigured { config: Box::new(config("eu", "eu-1")) });
    assert_eq!(collectives_of_us(&bench), None);
}

#[test]
fn explanation_fails_as_soon_as_the_region_is_lost() {
    let mut bench = Bench::new();
    let subject = "mcollective.broadcast.agent.rpcutil".to_owned();
    let query = crate::ExplainQuery { subject, ..Default::default() };
    for (silence, is_lost) in [(0, false), (9, true), (60, true)] {
        bench.seconds += silence;
        bench.handle(Event::Tick);
        let regions = bench.gateway.snapshot(bench.now()).regions;
        assert_eq!(regions.iter().any(crate::RegionView::is_lost), is_lost);
        assert_eq!(bench.gateway.explain(&query, bench.now()).unwrap().is_deliverable(), !is_lost);
    }
}

fn naming(regions: &[&str]) -> Config {
    let named_regions = regions.iter().map(|name| name.parse().unwrap()).collect();
    Config { named_regions, ..config("eu", "eu-1") }
}

#[test]
fn named_region_that_never_linked_is_missed_until_its_name_is_removed() {
    let mut bench = Bench::with(naming(&["eu", "us", "ap"]));

    assert_eq!(ping(&mut bench), [DropReason::NoRoute]);
    let cause = reach::ask(&bench, &[]).regions["ap"].obstacle.clone().unwrap().cause;
    assert!(cause.contains("install") && cause.contains("remove"), "{cause}");
    assert!(bench.gateway.may_forget(&"ap".parse().unwrap()).is_err());
    assert_eq!(bench.gateway.expected_regions().len(), 1, "only us is stored");

    bench.handle(Event::Reconfigured { config: Box::new(naming(&["eu", "us"])) });
    assert!(!reach::ask(&bench, &[]).regions.contains_key("ap"));
}

#[test]
fn drops_for_a_named_region_are_lost_only_until_and_after_its_first_link() {
    let mut bench = Bench::unlinked(naming(&["eu", "us"]));
    let drops = |bench: &Bench| {
        let [view] = bench.gateway.snapshot(bench.now()).drops.try_into().unwrap();
        (view.count, view.lost_of(view.last_five_minutes))
    };
    ping(&mut bench);
    assert_eq!(drops(&bench), (1, 1));

    bench.link("us-1", "us");
    assert_eq!(drops(&bench), (1, 0));

    lose(&mut bench, 1);
    ping(&mut bench);
    assert_eq!(drops(&bench), (2, 1));
}

#[test]
fn silent_sibling_of_the_only_region_is_no_unreached_region() {
    for is_only_region in [false, true] {
        let seeds = vec!["eu-2.example.net:7440".parse().unwrap()];
        let mut bench = Bench::unlinked(Config { seeds, is_only_region, ..naming(&["eu"]) });

        assert_eq!(ping(&mut bench).is_empty(), is_only_region);
        assert_eq!(reach::ask(&bench, &[]).is_cut_off, !is_only_region);
    }
}

#[test]
fn named_region_that_is_shut_out_is_not_expected() {
    let mut bench = Bench::with(naming(&["ap"]));
    let shut_out = ["ap".parse().unwrap()].into();
    let policy = Box::new(crate::policy::Policy { shut_out, ..Default::default() });

    bench.handle(Event::PolicyApplied { policy });

    assert_eq!(bench.gateway.absence(&"ap".parse().unwrap()), None);
}

#[test]
fn stored_state_of_a_named_region_replaces_the_assumed_one() {
    let mut bench = Bench::unlinked(naming(&["us"]));

    bench.handle(Event::RegionsRestored { regions: Bench::new().gateway.expected_regions() });

    let absence = bench.gateway.absence(&"us".parse().unwrap()).unwrap();
    assert_eq!(absence.cause, crate::AbsenceCause::Unseen);
}

#[test]
fn region_of_a_seed_is_expected_after_its_stop_until_the_seed_is_removed() {
    let endpoint: crate::Endpoint = "us-1:7440".parse().unwrap();
    let seeded = Config { seeds: vec![endpoint.clone()], ..config("eu", "eu-1") };
    let mut bench = Bench::with(seeded.clone());
    // The seed answers with an older incarnation, so the first link is kept.
    let dialed = Some(DialTarget::Seed { endpoint });
    bench.handle(Event::LinkUp { link: LinkId(9), peer: hello("us", "us-1", 4), dialed });
    let mut leaving = topology_of("us-1", "us", "eu-1");
    leaving.draft.stamp.version = 2;
    place_of(&mut leaving).state = GatewayState::Draining;
    hear(&mut bench, vec![leaving]);
    lose(&mut bench, 1);
    assert_eq!(collectives_of_us(&restarted(&bench)), None, "a restart without the seed");

    let regions = bench.gateway.expected_regions();
    let mut bench = Bench::unlinked(seeded);
    bench.handle(Event::RegionsRestored { regions });
    bench.wait(30 * DAY);
    assert_eq!(collectives_of_us(&bench).unwrap(), ["mcollective"]);

    bench.handle(Event::Reconfigured { config: Box::new(config("eu", "eu-1")) });
    assert_eq!(collectives_of_us(&bench), None);
}

fn with_observer_in_us(mut bench: Bench) -> Bench {
    let offer = Offer { observed: ["mcollective".parse().unwrap()].into(), ..Offer::default() };
    let offer = advert("us-2", "us", AdvertContent::Offer(offer));
    bench.greet_over(
        LinkId(2),
        hello("us", "us-2", 5),
        vec![topology_of("us-2", "us", "eu-1"), offer],
    );
    bench
}

fn is_us_meant(bench: &Bench) -> bool {
    super::reach::ask(bench, &[]).regions.contains_key("us")
}

#[test]
fn observer_hides_no_lost_forwarder_until_that_is_forgotten() {
    let mut bench = with_observer_in_us(restarted(&with_observer_in_us(Bench::new())));
    assert!(is_us_meant(&bench));

    // The command finds the gateway in this list.
    let listed = bench.gateway.snapshot(bench.now()).gateways;
    let lost = listed.into_iter().find(|view| view.gateway.as_str() == "us-1").unwrap();
    bench.handle(Event::ForgetGateway { gateway: lost.gateway, region: lost.region });
    assert!(!is_us_meant(&bench));
}

#[test]
fn region_only_observes_once_its_forwarder_has_drained() {
    let mut bench = with_observer_in_us(Bench::new());
    let mut topology = topology_of("us-1", "us", "eu-1");
    place_of(&mut topology).state = GatewayState::Draining;
    topology.draft.stamp.version += 1;
    super::reach::from_peer(
        &mut bench,
        Control::Adverts { adverts: vec![topology], answered: false },
    );

    assert!(!is_us_meant(&with_observer_in_us(restarted(&bench))));
}
