//! Gateways whose clocks are wrong for a while.

use super::*;
use crate::OriginKey;

const TWO_DAYS: Duration = Duration::from_secs(2 * 86_400);
const ROW: [&str; 4] = ["eu", "us", "sa", "ap"];

/// Starts a gateway as the daemon does: its incarnation is the time on its clock.
fn start(net: &mut Net, region: &'static str) {
    let micros = u64::try_from(net.clocks(region).unix.as_micros()).unwrap();
    net.start(region, |config| config.incarnation = Incarnation(micros));
}

fn start_row(net: &mut Net) {
    ROW.into_iter().for_each(|region| start(net, region));
    ROW.windows(2).for_each(|pair| net.link(pair[0], pair[1]));
    net.run(5);
}

fn restart_ap(net: &mut Net, away: u64) {
    net.cut("ap");
    net.gateways.remove("ap");
    net.run(away);
    start(net, "ap");
    net.link("sa", "ap");
    net.run(2);
}

fn correct_clocks(net: &mut Net) {
    net.ahead.clear();
    net.behind.clear();
    net.run(3);
}

/// Checks that all gateways have the current adverts of all others, and no alarm.
fn assert_healed(net: &Net) {
    for (region, gateway) in &net.gateways {
        for other in ROW.into_iter().filter(|other| other != region) {
            assert!(net.knows(region, other) && net.reaches(region, other), "{region} to {other}");
            let stamp =
                |at: &Gateway| at.adverts.database().stamp(&id(other), AdvertKind::Topology);
            assert_eq!(stamp(gateway), stamp(&net.gateways[other]), "{other} at {region}");
        }
        assert_eq!(gateway.alarms.iter().next(), None, "at {region}");
    }
}

#[test]
fn start_with_clock_far_ahead_heals_without_restart() {
    for wrong in [&["ap"][..], &["sa", "ap"]] {
        let mut net = Net::default();
        net.ahead.extend(wrong.iter().map(|region| (*region, TWO_DAYS)));
        start_row(&mut net);
        net.run(200);
        assert!(!net.knows("eu", "ap"));
        correct_clocks(&mut net);
        assert_healed(&net);
    }
}

#[test]
fn restart_with_clock_far_behind_heals_without_restart() {
    for (away, wrong_for) in [(1, 10), (1, 150), (150, 10)] {
        let mut net = Net::default();
        start_row(&mut net);
        net.behind.insert("ap", TWO_DAYS);
        restart_ap(&mut net, away);
        net.run(wrong_for);
        correct_clocks(&mut net);
        assert_healed(&net);
    }
}

#[test]
fn jump_of_running_clock_leaves_no_trace() {
    for (is_ahead, seconds) in [(true, 5), (false, 5), (true, 150), (false, 150)] {
        let mut net = Net::default();
        start_row(&mut net);
        let clocks = if is_ahead { &mut net.ahead } else { &mut net.behind };
        clocks.insert("ap", TWO_DAYS * 20);
        net.run(seconds);
        correct_clocks(&mut net);
        assert_healed(&net);
    }
}

#[test]
fn restart_is_accepted_after_adverts_with_later_incarnation_have_expired() {
    let mut net = Net::default();
    net.ahead.insert("ap", Duration::from_secs(7200));
    start_row(&mut net);
    correct_clocks(&mut net);
    restart_ap(&mut net, 150);
    assert_healed(&net);
}

#[test]
fn only_a_process_that_answers_our_stamps_is_a_duplicate() {
    // The first adverts raise our incarnation to 1001.
    for (second, is_duplicate) in [((1, 1002), true), ((2, 1002), false), ((1, 2000), false)] {
        let mut bench = Bench::new();
        for (key, incarnation) in [(1, 1000), second] {
            let mut adverts = vec![topology_of("eu-1", "eu", "us-1"), offer_of("eu-1", "eu")];
            place_of(&mut adverts[0]).origin_key = Some(OriginKey([key; 32]));
            adverts.iter_mut().for_each(|it| it.draft.stamp.incarnation = Incarnation(incarnation));
            let message = Control::Adverts { adverts, answered: false };
            bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
        }
        let mut alarms = bench.gateway.alarms.iter();
        assert_eq!(alarms.any(|it| matches!(it, Alarm::DuplicateGateway { .. })), is_duplicate);
    }
}

#[test]
fn beacons_keep_their_order_when_clock_is_set_back_a_little() {
    let mut gateway = Gateway::new(config("eu", "eu-1"), 1, at(0));
    let ahead = Now { unix: at(100).unix, ..at(0) };
    let turns = [(Event::BrokerUp(broker()), ahead), (Event::Tick, at(20))];
    let actions = turns.into_iter().flat_map(|(event, now)| gateway.handle(event, now));
    let dates = actions.filter_map(|action| match action {
        Action::PublishBeacon { beacon, .. } => Some(beacon.made),
        _ => None,
    });
    let dates: Vec<_> = dates.collect();
    assert!(dates.len() == 3 && dates.is_sorted_by(|first, next| first < next), "{dates:?}");
}
