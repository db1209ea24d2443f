//! Control messages that a third region relays, and what it can do with them.

use super::{
    origin::{OURS, THEIRS, bench, said_to_be_of},
    *,
};
use crate::{OriginKey, Question, QuestionKey, Relayed};

const CARRIERS: OriginKey = OriginKey([2; 32]);

/// Returns `eu-1` with a link to `us-1`, which is between it and `ap-1`. All of them can sign.
fn signing(settings: Config) -> Bench {
    let mut bench = bench(settings, Some(THEIRS));
    let mut between = topology_of("us-1", "us", "eu-1");
    between.draft.stamp.version = 3;
    place_of(&mut between).adjacencies.insert("ap-1".parse().unwrap(), 1);
    place_of(&mut between).origin_key = Some(CARRIERS);
    deliver(&mut bench, Control::Adverts { adverts: vec![between], answered: false });
    bench
}

/// Delivers a message from `us-1`, which may have made or relayed it.
fn deliver(bench: &mut Bench, message: Control) -> Vec<Action> {
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }))
}

fn question(from: &str) -> Control {
    let (from, to) = (from.parse().unwrap(), "eu-1".parse().unwrap());
    let asked = QuestionKey { from, incarnation: Incarnation(1), number: 1 };
    let (topic, body) = ("report".to_owned(), Bytes::new());
    Control::Question(Question { asked, to, limit: 3, part: 0, topic, body })
}

fn signed(message: Control, origin: Option<OriginKey>) -> Control {
    let (to, message) = ("eu-1".parse().unwrap(), Some(Box::new(message)));
    Control::Relayed(Relayed { to, limit: 3, message, origin, sealed: None })
}

fn is_worked_on(actions: &[Action]) -> bool {
    actions.iter().any(|action| matches!(action, Action::Answer { .. }))
}

fn receipts(outcome: Outcome) -> Control {
    Control::Receipts(Receipts {
        to: "eu-1".parse().unwrap(),
        incarnation: Incarnation(1),
        limit: 3,
        said_by: None,
        receipts: vec![Receipt { unit: UnitId(1), count: 9, outcome }],
    })
}

#[test]
fn a_relaying_gateway_cannot_forge_the_sender_of_a_question() {
    for (message, good) in [
        (question("us-1"), true),
        (question("ap-1"), false),
        (signed(question("ap-1"), None), false),
        (signed(question("ap-1"), Some(CARRIERS)), false),
        (signed(question("ap-1"), Some(THEIRS)), true),
    ] {
        let mut bench = signing(config("eu", "eu-1"));
        let actions = deliver(&mut bench, message.clone());
        assert_eq!(is_worked_on(&actions), good, "{message:?}");
        let refused: &[DropReason] = if good { &[] } else { &[DropReason::OriginUnproved] };
        assert_eq!(dropped(&actions), refused, "{message:?}");
    }
}

#[test]
fn answers_can_be_restricted_to_some_regions() {
    for (regions, answered) in [(vec![], vec![]), (vec!["ap"], vec!["ap-1"])] {
        let regions = regions.iter().map(|region| region.parse().unwrap()).collect();
        let answer = [("report".to_owned(), regions)].into();
        let mut bench = signing(Config { answer, ..config("eu", "eu-1") });
        let asks = [("us-1", question("us-1")), ("ap-1", signed(question("ap-1"), Some(THEIRS)))];
        let worked =
            asks.into_iter().filter(|(_, ask)| is_worked_on(&deliver(&mut bench, ask.clone())));
        assert_eq!(worked.map(|(gateway, _)| gateway).collect::<Vec<_>>(), answered);
    }
}

#[test]
fn only_the_destination_region_can_report_a_delivery() {
    let dropped = Outcome::Dropped(DropReason::NoRoute);
    for (message, ended) in [
        // There is one unit for `ap` and one for `us`.
        (receipts(Outcome::Delivered), (1, 0)),
        (signed(receipts(Outcome::Delivered), Some(THEIRS)), (1, 0)),
        (signed(receipts(Outcome::Delivered), None), (0, 0)),
        // Any region may have dropped a message on the way.
        (receipts(dropped), (0, 2)),
    ] {
        let mut bench = signing(config("eu", "eu-1"));
        let (subject, payload) = golden("v1-ping.json", 0);
        bench.publish(&subject, payload);
        deliver(&mut bench, message.clone());
        let tallies = bench.gateway.ledger.account().tallies().values();
        let ends = tallies.map(|tally| (tally.delivered, tally.dropped.values().sum::<u64>()));
        let ends = ends.fold((0, 0), |sum, counts| (sum.0 + counts.0, sum.1 + counts.1));
        assert_eq!(ends, ended, "{message:?}");
    }
}

/// `us-1` must not be able to send us a false report of another region and have us pass it on. The
/// next gateway would take it for a report of our region.
#[test]
fn a_region_cannot_speak_through_another_in_its_name() {
    let mut bench = signing(config("eu", "eu-1"));
    let mut sibling = topology_of("eu-2", "eu", "us-1");
    place_of(&mut sibling).origin_key = Some(OURS);
    deliver(&mut bench, Control::Adverts { adverts: vec![sibling], answered: false });
    let Control::Receipts(report) = receipts(Outcome::Delivered) else { panic!() };
    let report = |region: &str| {
        let (to, said_by) = ("ap-1".parse().unwrap(), Some(region.parse().unwrap()));
        Control::Receipts(Receipts { to, said_by, ..report.clone() })
    };
    let ask = |from: &str| {
        let Control::Question(question) = question(from) else { panic!() };
        Control::Question(Question { to: "ap-1".parse().unwrap(), ..question })
    };
    for (message, passes) in [
        (report("eu"), false),
        (ask("eu-1"), false),
        (ask("eu-2"), false),
        (ask("eu-3"), false),
        (report("us"), true),
        (ask("us-1"), true),
    ] {
        let mut actions = deliver(&mut bench, message.clone());
        actions.extend(bench.wait(1));
        let is_passed_on = actions.iter().any(|action| match action {
            Action::Link(LinkOrder::Control { message, .. }) => {
                matches!(message, Control::Receipts(_) | Control::Question(_) | Control::Relayed(_))
            }
            _ => false,
        });
        assert_eq!(is_passed_on, passes, "{message:?}");
        let refused: &[DropReason] = if passes { &[] } else { &[DropReason::OriginUnproved] };
        assert_eq!(dropped(&actions), refused, "{message:?}");
    }
}

/// Receipts go to the gateway that a frame names as its creator, and settle the units with the same
/// numbers there.
#[test]
fn no_gateway_gets_receipts_for_frames_of_another_region() {
    for (creator, reported) in [("us-1", true), ("ap-1", false)] {
        let mut bench = signing(config("eu", "eu-1"));
        let mut frame = request_frame(1, broadcast(), None);
        frame.end.creator.gateway = creator.parse().unwrap();
        frame.end.lifetime = Duration::ZERO;
        let mut actions = bench.frame(0, frame);
        actions.extend(bench.wait(1));
        assert_eq!(dropped(&actions), [DropReason::Expired]);
        let is_receipt = |action: &Action| {
            let Action::Link(LinkOrder::Control { message, .. }) = action else { return false };
            matches!(message, Control::Receipts(_) | Control::Relayed(_))
        };
        assert_eq!(actions.iter().any(is_receipt), reported, "{creator}");
    }
}

/// Any region can advertise a copy of our key, so the key alone does not show who reports.
#[test]
fn signed_receipts_name_our_region() {
    let mut bench = signing(config("eu", "eu-1"));
    let mut frame = said_to_be_of("ap", Some(THEIRS));
    frame.end.lifetime = Duration::ZERO;
    let mut actions = bench.frame(0, frame);
    actions.extend(bench.wait(1));
    let signed = actions.into_iter().find_map(|action| match action {
        Action::Link(LinkOrder::Control { message: Control::Relayed(relayed), .. }) => {
            relayed.message
        }
        _ => None,
    });
    let Some(Control::Receipts(receipts)) = signed.as_deref() else { panic!("{signed:?}") };
    assert_eq!(receipts.said_by, Some("eu".parse().unwrap()));
}

#[test]
fn a_destination_corrects_the_report_of_a_region_in_between() {
    let mut bench = signing(config("eu", "eu-1"));
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload);
    deliver(&mut bench, receipts(Outcome::Dropped(DropReason::NoRoute)));
    deliver(&mut bench, signed(receipts(Outcome::Delivered), Some(THEIRS)));
    let tallies = bench.gateway.ledger.account().tallies();
    let ends = tallies.iter().map(|(key, tally)| {
        (key.to.as_str(), tally.delivered, tally.dropped.values().sum::<u64>())
    });
    assert_eq!(ends.collect::<Vec<_>>(), [("ap", 1, 0), ("us", 0, 1)]);
}

/// `ap-1` advertises no key. `us-1` reports what happened in all regions.
#[test]
fn an_unsigned_report_counts_only_for_the_region_of_the_peer() {
    for (said_by, delivered) in [(None, ["us"].as_slice()), (Some("ap"), &[])] {
        let mut bench = bench(config("eu", "eu-1"), None);
        let (subject, payload) = golden("v1-ping.json", 0);
        bench.publish(&subject, payload);
        let Control::Receipts(mut report) = receipts(Outcome::Delivered) else { panic!() };
        report.said_by = said_by.map(|region| region.parse().unwrap());
        deliver(&mut bench, Control::Receipts(report));
        let tallies = bench.gateway.ledger.account().tallies().iter();
        let settled = tallies.filter(|(_, tally)| tally.delivered > 0);
        assert_eq!(settled.map(|(key, _)| key.to.as_str()).collect::<Vec<_>>(), delivered);
    }
}

#[test]
fn only_control_messages_through_a_third_region_are_signed() {
    let mut bench = signing(config("eu", "eu-1"));
    let mut ask = |to: &str| {
        let (to, topic) = (to.parse().unwrap(), "report".to_owned());
        let (body, timeout) = (Bytes::new(), Duration::from_secs(1));
        let actions = bench.handle(Event::Ask { ticket: 1, to, topic, body, timeout });
        actions.into_iter().find_map(|action| match action {
            Action::Link(LinkOrder::Control { message: Control::Relayed(relayed), .. }) => {
                relayed.origin
            }
            _ => None,
        })
    };
    assert_eq!((ask("ap-1"), ask("us-1")), (Some(OURS), None));
}

#[test]
fn a_signed_message_is_relayed_unchanged() {
    for key in [Some(CARRIERS), None] {
        let mut bench = signing(config("eu", "eu-1"));
        let mut place = topology_of("us-1", "us", "eu-1");
        place.draft.stamp.version = 4;
        place_of(&mut place).origin_key = key;
        deliver(&mut bench, Control::Adverts { adverts: vec![place], answered: false });
        let Control::Relayed(relayed) = signed(question("ap-1"), Some(THEIRS)) else { panic!() };
        let relayed = Relayed { to: "us-1".parse().unwrap(), ..relayed };
        let actions = deliver(&mut bench, Control::Relayed(relayed.clone()));
        let passed = actions.iter().find_map(|action| match action {
            Action::Link(LinkOrder::Control { message, .. }) => Some(message.clone()),
            _ => None,
        });
        assert_eq!(passed, Some(Control::Relayed(Relayed { limit: 2, ..relayed })));
    }
}
