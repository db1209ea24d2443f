//! Frames that came through a third region, and the proof of their origin.

use super::*;
use crate::OriginKey;

pub(super) const OURS: OriginKey = OriginKey([1; 32]);
pub(super) const THEIRS: OriginKey = OriginKey([3; 32]);
const LIARS: OriginKey = OriginKey([9; 32]);

/// Returns `eu-1` with a link to `us-1`, which is between it and `ap-1`. `ap-1` advertises `key`.
pub(super) fn bench(settings: Config, key: Option<OriginKey>) -> Bench {
    let mut bench = Bench::with(Config { origin_key: OURS, ..settings });
    let mut topology = topology_of("ap-1", "ap", "us-1");
    place_of(&mut topology).origin_key = key;
    let mut between = topology_of("us-1", "us", "eu-1");
    between.draft.stamp.version = 2;
    place_of(&mut between).adjacencies.insert("ap-1".parse().unwrap(), 1);
    let adverts = vec![topology, offer_of("ap-1", "ap"), between];
    let message = Control::Adverts { adverts, answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    bench
}

/// Returns a request that `us-1` passes on and that names `region` as its origin.
pub(super) fn said_to_be_of(region: &str, origin: Option<OriginKey>) -> Frame {
    let mut frame = request_frame(1, broadcast(), None);
    frame.end.creator.region = region.parse().unwrap();
    frame.end.creator.gateway = format!("{region}-1").parse().unwrap();
    Frame { origin, ..frame }
}

fn broadcast() -> Target {
    Target::Broadcast { agent: "discovery".to_owned() }
}

#[test]
fn a_third_region_cannot_forge_frames_of_another() {
    for (key, good) in [(None, false), (Some(LIARS), false), (Some(THEIRS), true)] {
        let mut bench = bench(config("eu", "eu-1"), Some(THEIRS));
        let mut actions = bench.frame(0, said_to_be_of("ap", key));
        actions.extend(bench.wait(2));
        assert_eq!(published(&actions).len(), usize::from(good), "{key:?}");
        let unproved: &[DropReason] = if good { &[] } else { &[DropReason::OriginUnproved] };
        assert_eq!(dropped(&actions), unproved);
    }
}

#[test]
fn a_region_that_advertises_the_key_of_another_does_not_block_its_frames() {
    let mut bench = bench(config("eu", "eu-1"), Some(THEIRS));
    let mut copied = topology_of("aa-1", "aa", "us-1");
    place_of(&mut copied).origin_key = Some(THEIRS);
    let message = Control::Adverts { adverts: vec![copied], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    assert_eq!(published(&bench.frame(0, said_to_be_of("ap", Some(THEIRS)))).len(), 1);
}

/// A false frame in the name of another region must not affect the account of what that region has
/// really sent.
#[test]
fn receipts_are_sent_only_for_frames_of_verified_origin() {
    for (to, key, told) in [("eu", THEIRS, true), ("eu", LIARS, false), ("us", LIARS, false)] {
        let mut bench = bench(config("eu", "eu-1"), Some(THEIRS));
        let mut between = topology_of("us-1", "us", "eu-1");
        between.draft.stamp.version = 3;
        let place = place_of(&mut between);
        place.origin_key = Some(LIARS);
        place.adjacencies.insert("ap-1".parse().unwrap(), 1);
        let message = Control::Adverts { adverts: vec![between], answered: false };
        bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
        let mut frame = said_to_be_of("ap", Some(key));
        frame.end.to = to.parse().unwrap();
        frame.hop.visited.push("eu-1".parse().unwrap());
        let mut actions = bench.frame(0, frame);
        actions.extend(bench.wait(2));
        actions.extend(bench.wait(1));
        assert_eq!(dropped(&actions).len(), 1, "{to} {key:?}");
        let tells = actions.iter().any(|action| match action {
            Action::Link(LinkOrder::Control { message, .. }) => {
                matches!(message, Control::Receipts(_) | Control::Relayed(_))
            }
            _ => false,
        });
        assert_eq!(tells, told, "{to} {key:?}");
    }
}

#[test]
fn a_link_proves_only_frames_of_its_peers_region() {
    let mut bench = bench(config("eu", "eu-1"), Some(THEIRS));
    let mut forged = said_to_be_of("eu", None);
    forged.end.creator.gateway = "eu-2".parse().unwrap();
    bench.frame(0, forged);
    assert_eq!(dropped(&bench.wait(2)), [DropReason::OriginUnproved]);
    assert_eq!(published(&bench.frame(1, said_to_be_of("us", None))).len(), 1);
}

#[test]
fn unsigned_frames_are_dropped_even_if_their_creator_advertises_no_key() {
    let mut bench = bench(config("eu", "eu-1"), None);
    assert!(published(&bench.frame(0, said_to_be_of("ap", None))).is_empty());
    assert_eq!(dropped(&bench.wait(2)), [DropReason::OriginUnproved]);
}

#[test]
fn a_frame_waits_for_the_advert_of_its_key() {
    let mut bench = bench(config("eu", "eu-1"), Some(LIARS));
    assert!(published(&bench.frame(0, said_to_be_of("ap", Some(THEIRS)))).is_empty());
    let mut restarted = topology_of("ap-1", "ap", "us-1");
    restarted.draft.stamp.incarnation = Incarnation(6);
    place_of(&mut restarted).origin_key = Some(THEIRS);
    let message = Control::Adverts { adverts: vec![restarted], answered: false };
    let actions = bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    assert_eq!(published(&actions).len(), 1, "{actions:?}");
    assert!(dropped(&bench.wait(2)).is_empty());
}

#[test]
fn a_replaced_key_stays_valid_for_the_longest_lifetime_of_a_frame() {
    let mut settings = config("eu", "eu-1");
    settings.periods.lifetime_max = Duration::from_secs(90);
    let mut bench = bench(settings, Some(THEIRS));
    let mut restarted = topology_of("ap-1", "ap", "us-1");
    restarted.draft.stamp.incarnation = Incarnation(6);
    place_of(&mut restarted).origin_key = Some(LIARS);
    let message = Control::Adverts { adverts: vec![restarted], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    for (number, seconds, expected) in [(0, 0, 1), (1, 89, 1), (2, 1, 0)] {
        for _ in 0..seconds {
            bench.wait(1);
        }
        let mut frame = said_to_be_of("ap", Some(THEIRS));
        frame.end.unit = UnitId(number);
        assert_eq!(published(&bench.frame(number, frame)).len(), expected, "frame {number}");
    }
}

#[test]
fn only_frames_that_cross_a_third_region_are_signed() {
    let mut bench = bench(config("eu", "eu-1"), Some(THEIRS));
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload);
    let signed = bench.sent.iter().map(|frame| (frame.end.to.as_str(), frame.origin));
    assert_eq!(signed.collect::<Vec<_>>(), [("ap", Some(OURS)), ("us", None)]);
}

#[test]
fn frames_that_the_destination_region_passes_on_are_signed() {
    let mut bench = bench(config("eu", "eu-1"), Some(THEIRS));
    let mut without_broker = topology_of("us-1", "us", "eu-1");
    without_broker.draft.stamp.version = 3;
    let place = place_of(&mut without_broker);
    place.broker = false;
    place.adjacencies.insert("us-2".parse().unwrap(), 1);
    let adverts = vec![without_broker, topology_of("us-2", "us", "us-1")];
    let message = Control::Adverts { adverts, answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload);
    let to_us = bench.sent.iter().find(|frame| frame.end.to.as_str() == "us").unwrap();
    assert_eq!(to_us.origin, Some(OURS));
}

#[test]
fn a_region_cannot_use_another_for_transit_by_naming_it_as_creator() {
    for (key, refused) in [(LIARS, true), (OURS, false)] {
        let settings = Config { transit: false, ..config("eu", "eu-1") };
        let mut bench = bench(settings, Some(THEIRS));
        let mut between = topology_of("us-1", "us", "eu-1");
        between.draft.stamp.version = 3;
        place_of(&mut between).origin_key = Some(LIARS);
        let adverts = vec![between, topology_of("us-2", "us", "eu-1")];
        let message = Control::Adverts { adverts, answered: false };
        bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
        let mut frame = said_to_be_of("eu", Some(key));
        frame.end.creator.gateway = "eu-2".parse().unwrap();
        frame.end.to = "us".parse().unwrap();
        let drops = dropped(&bench.frame(0, frame));
        assert_eq!(drops.contains(&DropReason::TransitRefused), refused, "{key:?}");
    }
}

#[test]
fn a_frame_of_unverified_origin_keeps_its_credit_until_it_is_dropped() {
    let mut bench = bench(config("eu", "eu-1"), Some(THEIRS));
    let granted = |actions: &[Action]| {
        let granted = actions.iter().filter_map(|action| match action {
            Action::Link(LinkOrder::Control { message: Control::Ack(ack), .. }) => {
                Some(ack.granted)
            }
            _ => None,
        });
        granted.last()
    };
    let frame = said_to_be_of("ap", Some(LIARS));
    let (window, weight) = (bench.gateway.config.limits.window_bytes, frame.weight());
    bench.frame(0, frame);
    assert_eq!(granted(&bench.wait(1)), Some(window), "it waits");
    let mut actions = bench.wait(1);
    actions.extend(bench.wait(1));
    assert_eq!(granted(&actions), Some(window + weight), "it is dropped");
}

#[test]
fn a_region_without_transit_carries_frames_of_its_siblings() {
    let settings = Config { transit: false, ..config("eu", "eu-1") };
    let mut bench = bench(settings, Some(THEIRS));
    let mut sibling = topology_of("eu-2", "eu", "us-1");
    place_of(&mut sibling).origin_key = Some(THEIRS);
    let message = Control::Adverts { adverts: vec![sibling], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    let mut frame = said_to_be_of("eu", Some(THEIRS));
    frame.end.creator.gateway = "eu-2".parse().unwrap();
    frame.hop.visited = vec!["eu-2".parse().unwrap(), "us-1".parse().unwrap()];
    frame.end.to = "ap".parse().unwrap();
    let actions = bench.frame(0, frame);
    assert!(!dropped(&actions).contains(&DropReason::TransitRefused), "{actions:?}");
}

#[test]
fn a_siblings_signature_proves_frames_that_cross_a_third_region() {
    let mut bench = bench(config("eu", "eu-1"), Some(THEIRS));
    let mut sibling = topology_of("eu-2", "eu", "us-1");
    place_of(&mut sibling).origin_key = Some(LIARS);
    let message = Control::Adverts { adverts: vec![sibling], answered: false };
    assert!(published(&bench.frame(0, said_to_be_of("ap", Some(LIARS)))).is_empty());
    let actions = bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    assert_eq!(published(&actions).len(), 1, "{actions:?}");
}

#[test]
fn frames_to_a_sibling_through_a_third_region_are_signed() {
    let mut bench = bench(config("eu", "eu-1"), Some(THEIRS));
    let mut sibling = topology_of("eu-2", "eu", "us-1");
    place_of(&mut sibling).origin_key = Some(THEIRS);
    let mut between = topology_of("us-1", "us", "eu-1");
    between.draft.stamp.version = 3;
    place_of(&mut between).adjacencies.insert("eu-2".parse().unwrap(), 1);
    let message = Control::Adverts { adverts: vec![sibling, between], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    let mut frame = said_to_be_of("ap", Some(THEIRS));
    frame.origin = None;
    frame.end.creator.region = "us".parse().unwrap();
    frame.end.prefer = Some("eu-2".parse().unwrap());
    frame.hop.visited.clear();
    bench.frame(0, frame);
    assert_eq!(bench.sent.iter().map(|frame| frame.origin).collect::<Vec<_>>(), [Some(OURS)]);
}

#[test]
fn another_region_cannot_advertise_under_our_gateways_names() {
    let mut bench = bench(config("eu", "eu-1"), Some(THEIRS));
    let mut tell = |advert: Advert| {
        let message = Control::Adverts { adverts: vec![advert], answered: false };
        bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }))
    };
    tell(topology_of("eu-2", "us", "us-1"));
    tell(topology_of("eu-2", "eu", "us-1"));
    let mut ahead = topology_of("eu-1", "us", "us-1");
    ahead.draft.stamp.incarnation = Incarnation(u64::MAX);
    let actions = tell(ahead);
    assert!(
        !actions.iter().any(|action| matches!(action, Action::Originate { .. })),
        "{actions:?}"
    );
    let (region, _) = bench.gateway.adverts.database().topology(&"eu-2".parse().unwrap()).unwrap();
    assert_eq!(region.as_str(), "eu", "the order of the adverts does not matter");
}
