//! Gateways of one region whose brokers are not one cluster.

use super::*;

/// Returns `eu-1` with a link to `eu-2`. Both have a broker.
fn with_sibling() -> Bench {
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    bench.link("eu-2", "eu");
    bench
}

/// Delivers a beacon of the sibling, made at this time of its clock.
fn hear(bench: &mut Bench, made: Duration) -> Vec<Action> {
    bench.handle(Event::BeaconHeard(testing::beacon("eu", "eu-2", made)))
}

/// Waits for so many seconds, in which the sibling is heard or not. Returns true for each alarm
/// that is raised, and false for each that is cleared.
fn alarms(bench: &mut Bench, seconds: u64, heard: bool) -> Vec<bool> {
    let mut found = Vec::new();
    for _ in 0..seconds {
        let mut actions = bench.wait(1);
        if heard {
            let now = at(bench.seconds).unix;
            actions.extend(hear(bench, now));
        }
        found.extend(actions.iter().filter_map(|action| match action {
            Action::Alarm { alarm: Alarm::TwoClusters { gateway }, raised } => {
                assert_eq!(gateway.as_str(), "eu-2");
                Some(*raised)
            }
            _ => None,
        }));
    }
    found
}

#[test]
fn a_linked_sibling_without_beacons_raises_an_alarm() {
    let mut bench = with_sibling();
    assert_eq!(alarms(&mut bench, 19, false), [] as [bool; 0], "it may have just started");
    assert_eq!(alarms(&mut bench, 2, false), [true]);
    assert_eq!(alarms(&mut bench, 5, false), [] as [bool; 0], "the alarm is raised only once");
    assert_eq!(alarms(&mut bench, 1, true), [false]);
    assert_eq!(alarms(&mut bench, 12, true), [] as [bool; 0]);
    assert_eq!(alarms(&mut bench, 12, false), [] as [bool; 0]);
    assert_eq!(alarms(&mut bench, 12, false), [true]);
}

#[test]
fn a_paused_gateway_waits_for_beacons_before_it_raises_the_alarm() {
    let mut bench = with_sibling();
    bench.seconds += 11;
    assert_eq!(alarms(&mut bench, 9, false), [] as [bool; 0]);
    assert_eq!(alarms(&mut bench, 30, true), [] as [bool; 0]);
}

#[test]
fn no_beacons_are_expected_from_a_sibling_without_broker_or_link() {
    let mut bench = with_sibling();
    let mut advert = topology_of("eu-2", "eu", "eu-1");
    advert.draft.stamp.version = 2;
    let topology = place_of(&mut advert);
    topology.broker = false;
    let message = Control::Adverts { adverts: vec![advert], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    assert_eq!(alarms(&mut bench, 40, false), [] as [bool; 0]);

    let mut bench = with_sibling();
    assert_eq!(alarms(&mut bench, 25, false), [true]);
    let actions = bench.handle(Event::LinkDown { link: LINK, reason: String::new() });
    assert!(actions.iter().any(|action| matches!(
        action,
        Action::Alarm { alarm: Alarm::TwoClusters { .. }, raised: false }
    )));

    let mut bench = with_sibling();
    bench.handle(Event::BrokerDown);
    assert_eq!(alarms(&mut bench, 40, false), [] as [bool; 0]);
}

#[test]
fn a_sibling_with_a_wrong_clock_raises_no_alarm() {
    let mut bench = with_sibling();
    for _ in 0..15 {
        assert_eq!(alarms(&mut bench, 3, false), [] as [bool; 0]);
        hear(&mut bench, at(0).unix - Duration::from_secs(3600));
    }
}
