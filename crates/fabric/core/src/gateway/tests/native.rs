//! Regions whose brokers are joined natively, without the fabric.

use super::*;

fn beacon(gateway: &str, region: &str, now: Now) -> Event {
    Event::BeaconHeard(testing::beacon(region, gateway, now.unix))
}

/// Returns true if a ping of our region is sent to `us`.
fn crosses(bench: &mut Bench) -> bool {
    let before = bench.sent.len();
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload);
    bench.sent.len() > before
}

/// Advertises which regions a gateway hears natively.
fn hears(bench: &mut Bench, gateway: &str, region: &str, version: u64, native: &[&str]) {
    let mut advert = topology_of(gateway, region, "eu-1");
    advert.draft.stamp.version = version;
    let topology = place_of(&mut advert);
    topology.native = native.iter().map(|name| name.parse().unwrap()).collect();
    let message = Control::Adverts { adverts: vec![advert], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
}

#[test]
fn a_natively_joined_region_gets_no_frames_until_its_beacons_stop() {
    let mut bench = Bench::new();
    assert!(crosses(&mut bench));
    bench.handle(beacon("us-1", "us", at(0)));
    assert!(!crosses(&mut bench));
    for _ in 0..10 {
        bench.wait(1);
    }
    assert!(crosses(&mut bench));
}

#[test]
fn one_gateway_on_the_wrong_broker_does_not_cut_off_its_region() {
    let mut bench = Bench::new();
    hears(&mut bench, "us-2", "us", 1, &[]);
    hears(&mut bench, "us-9", "us", 1, &["eu"]);
    let actions = bench.handle(beacon("us-9", "us", at(0)));
    let (gateway, region) = ("us-9".parse().unwrap(), "us".parse().unwrap());
    let alarm = Alarm::MisplacedGateway { gateway, region };
    assert!(actions.contains(&Action::Alarm { alarm, raised: true }), "{actions:?}");
    assert!(crosses(&mut bench));
    bench.handle(beacon("us-2", "us", at(0)));
    assert!(!crosses(&mut bench), "if brokers are joined, all gateways are heard");
}

/// Anyone who may publish on both brokers can copy the beacons of both regions.
#[test]
fn copied_beacons_separate_only_regions_that_may_be_joined() {
    for (joinable, separated) in [(None, true), (Some(vec!["us"]), true), (Some(vec!["ap"]), false)]
    {
        let joinable = joinable
            .map(|regions| regions.into_iter().map(|region| region.parse().unwrap()).collect());
        let mut bench = Bench::with(Config { joinable, ..config("eu", "eu-1") });
        hears(&mut bench, "us-1", "us", 2, &["eu"]);
        let actions = bench.handle(beacon("us-1", "us", at(0)));
        assert!(alarmed(&actions), "{actions:?}");
        assert_eq!(crosses(&mut bench), !separated);
        let advertised = bench.gateway.profile().topology().native;
        assert_eq!(advertised.is_empty(), !separated, "the other region must not separate either");
    }
}

#[test]
fn a_region_that_hears_our_beacons_gets_no_frames() {
    let mut bench = Bench::new();
    hears(&mut bench, "us-1", "us", 2, &["eu"]);
    assert!(!crosses(&mut bench));
    hears(&mut bench, "us-1", "us", 3, &["ap"]);
    assert!(crosses(&mut bench));
}

#[test]
fn beacons_heard_by_a_sibling_count_too() {
    let mut bench = Bench::new();
    hears(&mut bench, "eu-2", "eu", 1, &["us"]);
    assert!(!crosses(&mut bench));
    hears(&mut bench, "eu-2", "eu", 2, &[]);
    assert!(crosses(&mut bench));
}

/// Returns true if the gateway shows other regions a broker to send requests to.
fn shows_broker(bench: &Bench) -> bool {
    bench.gateway.profile().shown_topology().broker
}

fn listening() -> Bench {
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    let adverts = vec![topology_of("us-1", "us", "eu-1"), offer_of("us-1", "us")];
    bench.open(LINK, hello("us", "us-1", 5), adverts);
    bench
}

#[test]
fn a_new_gateway_takes_no_messages_before_it_has_listened_for_beacons() {
    let mut bench = listening();
    assert!(!shows_broker(&bench) && !bench.gateway.broker.queue_groups().is_wanted());
    bench.wait(1);
    assert!(shows_broker(&bench) && bench.gateway.broker.queue_groups().is_wanted());
}

#[test]
fn a_new_gateway_waits_for_the_beacon_of_a_region_that_hears_it() {
    for (is_true, seconds) in [(true, 0), (false, 2)] {
        let mut bench = listening();
        hears(&mut bench, "us-1", "us", 2, &["eu"]);
        bench.wait(2);
        assert!(!shows_broker(&bench), "the answer to our beacon may be lost");
        if is_true {
            bench.handle(beacon("us-1", "us", at(2)));
        }
        bench.wait(seconds);
        assert!(shows_broker(&bench), "a false claim delays the gateway for one period only");
    }
}

#[test]
fn a_gateway_answers_the_first_beacon_of_another() {
    let mut bench = Bench::new();
    let mut answers = || {
        bench.wait(1);
        bench.wait(1);
        let actions = bench.handle(beacon("us-1", "us", at(bench.seconds)));
        actions.iter().any(|action| matches!(action, Action::PublishBeacon { .. }))
    };
    assert_eq!([answers(), answers()], [true, false]);
}
