//! A fabric in which nothing changes: held adverts, renewals, checksums and the pace of links.

mod clocks;
mod discovery;
pub(super) mod net;
mod pings;

use self::net::{Net, id};
use super::*;
use crate::{AdvertKey, AdvertKind, Stop};

/// The seconds after which an advert is too old to be relayed.
const OLD: u64 = 700;

/// Returns eu, us and ap in a row, with adverts that are too old to be relayed.
fn aged() -> Net {
    let mut net = Net::row(&["eu", "us", "ap"]);
    net.run(OLD);
    net
}

fn halt() -> Event {
    order(Stop::Collective { collective: "mcollective".parse().unwrap() })
}

fn is_halted(net: &Net, region: &str) -> bool {
    net.gateways[region].rules.orders().in_force().halts() > 0
}

fn is_quiet(net: &Net) -> bool {
    let mut messages = net.gateways.keys().flat_map(|region| net.received(region));
    messages.all(|message| matches!(message, Control::Checksum(_)))
}

fn members(net: &Net, region: &str) -> Vec<String> {
    let members = net.gateways[region]
        .adverts
        .gateways_that_may_be_dialled(net.gateways[region].now.mono)
        .into_iter();
    members.map(|member| member.region.to_string()).collect()
}

fn digests(net: &Net, region: &str) -> usize {
    net.received(region).iter().filter(|message| matches!(message, Control::Digest(_))).count()
}

#[test]
fn idle_links_carry_only_pings_and_checksums_while_brokers_are_polled() {
    let mut net = Net::default();
    ["eu", "us", "ap"].into_iter().for_each(|it| net.start(it, |it| it.hints.monitors = true));
    net.link("eu", "us");
    net.link("us", "ap");
    net.run(300);
    assert!(net.received("us").iter().any(|it| matches!(it, Control::NodeQuery(_))));
    net.run(OLD);
    assert!(is_quiet(&net), "{:?}", net.received("us"));
    assert!((23..=24).contains(&net.received("eu").len()), "one checksum in 30 s");
    assert!(net.knows("eu", "ap") && net.reaches("eu", "ap"));
    assert_eq!(members(&net, "eu"), ["ap", "us"]);
}

#[test]
fn a_new_gateway_gets_renewed_adverts_that_are_not_flooded() {
    let mut net = aged();
    net.start("sa", |_| {});
    net.run(0);
    net.link("sa", "us");
    assert!(["eu", "us", "ap"].iter().all(|other| net.knows("sa", other)));
    let is_end = |message: &&&Control| matches!(message, Control::Adverts { answered: true, .. });
    let received = net.received("sa");
    assert_eq!(received.iter().filter(is_end).count(), 1);
    let after = received.iter().skip_while(|message| !is_end(message)).skip(1);
    let is_late = |message: &&&Control| {
        matches!(message, Control::Adverts { adverts, .. }
            if adverts.iter().any(|advert| advert.draft.gateway != id("us")))
    };
    assert_eq!(after.filter(is_late).count(), 0, "the answer waits for the renewals");
    assert!(net.adverts("eu").iter().all(|draft| draft.gateway != id("ap")));
    net.run(2);
    assert_eq!(members(&net, "eu"), ["ap", "sa", "us"]);
    net.run(4);
    net.run(100);
    assert!(is_quiet(&net) && net.dropped.is_empty(), "{:?}", net.dropped);
}

#[test]
fn a_creator_that_does_not_answer_is_not_passed_on_and_delays_the_answer_briefly() {
    let mut net = aged();
    net.muted.insert("ap");
    net.start("sa", |_| {});
    net.link("sa", "eu");
    let is_answered =
        |net: &Net| net.gateways["sa"].peers.get(&id("eu")).unwrap().is_synchronised();
    assert!(!is_answered(&net));
    net.run(5);
    assert!(is_answered(&net) && net.knows("sa", "us"));
    assert!(net.gateways["sa"].adverts.database().region_of(&id("ap")).is_none());
    net.unmute();
    net.run(5);
    assert!(net.knows("sa", "ap") && net.reaches("sa", "ap"));
}

#[test]
fn a_renewal_goes_around_a_gateway_that_lacks_the_advert() {
    // The shortest way from eu, and from ap, to us leads through sa.
    let mut net = Net::row(&["sa", "eu", "ap", "a1", "a2", "a3", "us"]);
    net.link("us", "sa");
    net.run(70);
    net.refusing.insert("sa");
    net.start("af", |_| {});
    net.link("af", "eu");
    assert!(!net.knows("af", "us"));
    net.run(32);
    assert!(net.knows("af", "us"));
}

#[test]
fn adverts_of_a_higher_incarnation_expire_if_no_neighbour_remembers_them() {
    let mut net = Net::row(&["eu", "us"]);
    net.start("ap", |config| config.incarnation = Incarnation(9000));
    net.link("us", "ap");
    net.run(70);
    net.cut("us");
    ["us", "ap"].into_iter().for_each(|region| net.start(region, |_| {}));
    net.link("eu", "us");
    net.link("us", "ap");
    net.run(420);
    let stamp = net.gateways["eu"].adverts.database().stamp(&id("ap"), AdvertKind::Topology);
    assert_eq!(stamp.map(|stamp| stamp.incarnation), Some(Incarnation(71)));
}

#[test]
fn checksums_are_compared_no_more_often_than_they_are_due() {
    let mut net = Net::row(&["eu", "us"]);
    net.run(50);
    net.run(0);
    for checksum in 0..9 {
        let message = Control::Checksum(checksum);
        net.handle("us", Event::Link(LinkFact::FromPeer { link: LinkId(1), message }));
    }
    assert_eq!(digests(&net, "eu"), 1);
}

#[test]
fn a_lost_region_expires_and_returns_with_unchanged_adverts() {
    let mut net = aged();
    net.cut("ap");
    net.run(1);
    assert!(!net.reaches("eu", "ap"));
    assert_eq!(members(&net, "eu"), ["ap", "us"]);
    net.run(98);
    assert!(net.knows("eu", "ap"));
    assert_eq!(members(&net, "eu"), ["us"]);
    net.run(3);
    assert!(net.gateways["eu"].absence(&"ap".parse().unwrap()).is_some());
    assert!(net.gateways["eu"].adverts.hints().region_of(&id("ap")).is_none());
    net.link("us", "ap");
    net.run(1);
    assert!(net.knows("eu", "ap") && net.knows("ap", "eu") && net.reaches("eu", "ap"));
    assert!(net.dropped.is_empty(), "{:?}", net.dropped);
}

#[test]
fn adverts_are_held_across_links_and_regions_that_carry_no_frames() {
    let mut net = Net::row(&["eu"]);
    net.start("us", |config| config.transit = false);
    net.start("ap", |_| {});
    net.link("eu", "us");
    net.link("us", "ap");
    net.handle("us", order(Stop::Link { with: "ap".parse().unwrap() }));
    net.run(200);
    assert!(!net.reaches("us", "ap"));
    assert!(net.knows("eu", "ap") && net.knows("ap", "eu"));
}

#[test]
fn a_halt_reaches_new_gateways_and_one_that_restarts_without_files() {
    let mut net = Net::row(&["eu", "us", "ap"]);
    net.handle("ap", halt());
    net.run(OLD);
    net.start("sa", |_| {});
    net.link("sa", "eu");
    net.cut("ap");
    net.start("ap", |_| {});
    net.link("us", "ap");
    assert!(is_halted(&net, "sa") && is_halted(&net, "ap"));
}

#[test]
fn checksums_repair_a_missed_advert_and_back_off_while_it_is_refused() {
    let mut net = Net::row(&["eu", "us", "ap"]);
    net.run(5);
    net.refusing.insert("eu");
    net.handle("ap", order(Stop::Forwarding { collective: "mcollective".parse().unwrap() }));
    net.run(5 * 30);
    assert_eq!(digests(&net, "us"), 3, "after the first, second and fourth checksum");
    net.refusing.clear();
    net.handle("eu", Event::CredentialsChanged { is_renewed: false });
    net.run(31);
    let missed = AdvertKey { gateway: id("ap"), kind: AdvertKind::Orders };
    assert!(net.gateways["eu"].adverts.get(&missed).is_some());
}

#[test]
fn a_gateway_with_a_wrong_clock_expires_and_returns_when_the_clock_is_set() {
    let mut net = Net::row(&["eu", "us", "ap"]);
    net.run(5);
    net.behind.insert("ap", Duration::from_secs(3600));
    net.run(300);
    assert!(!net.knows("eu", "ap") && net.knows("us", "ap"));
    assert!(net.dropped.iter().any(|it| it.starts_with("advert of ap-1")), "{:?}", net.dropped);
    net.behind.clear();
    net.run(31);
    assert!(net.knows("eu", "ap") && net.reaches("eu", "ap"));
}

#[test]
fn renewals_arrive_from_a_creator_whose_clock_is_some_minutes_behind() {
    let mut net = Net::default();
    net.behind.insert("ap", Duration::from_secs(300));
    ["eu", "ap"].into_iter().for_each(|region| net.start(region, |_| {}));
    net.link("eu", "ap");
    net.run(10);
    net.start("sa", |_| {});
    net.link("sa", "eu");
    assert!(net.knows("sa", "ap"));
}

#[test]
fn an_advert_that_no_longer_verifies_expires_unless_it_is_signed_again() {
    for is_renewed in [false, true] {
        let mut net = Net::row(&["eu", "us", "ap"]);
        net.run(5);
        net.handle("eu", Event::Unverified { gateways: vec![id("ap")] });
        net.handle("ap", Event::CredentialsChanged { is_renewed });
        net.run(5);
        net.refusing.insert("eu");
        net.run(100);
        assert_eq!(net.knows("eu", "ap"), is_renewed);
    }
}

#[test]
fn a_slower_pace_applies_in_both_directions_and_only_to_its_links() {
    let mut net = Net::row(&["eu", "us"]);
    net.start("ap", |config| {
        config.periods.ping = Duration::from_secs(15);
        config.periods.link_timeout = Duration::from_secs(45);
    });
    net.link("us", "ap");
    net.run(30);
    net.run(60);
    let pings = |pair: (&str, &str)| {
        let sent = net.sent.iter().filter(|(from, to, _)| (*from, *to) == pair);
        sent.filter(|(.., order)| matches!(order, LinkOrder::Ping { .. })).count()
    };
    assert_eq!([("us", "ap"), ("ap", "us"), ("us", "eu")].map(pings), [4, 4, 60]);
    net.muted.extend(["eu", "ap"]);
    let suspects = |net: &Net| ["eu", "ap"].map(|peer| net.gateways["us"].is_suspect(&id(peer)));
    net.run(3);
    assert_eq!(suspects(&net), [true, false]);
    net.run(26);
    assert_eq!(suspects(&net), [true, false]);
    net.run(16);
    assert_eq!(suspects(&net), [true, true]);
}

#[test]
fn a_peer_cannot_ask_for_an_endless_timeout() {
    let mut net = Net::row(&["eu", "us"]);
    net.muted.insert("us");
    let message = Control::Pace(crate::Pace { ping: Duration::MAX, timeout: Duration::MAX });
    net.handle("eu", Event::Link(LinkFact::FromPeer { link: LinkId(1), message }));
    net.run(900);
    assert!(net.gateways["eu"].is_suspect(&id("us")));
}
