//! Requests to service agents, which run on at most one node of the fabric.

use super::{
    fallback::{record, report, reported, sent},
    hinted::{bench, hear, hints_of, reading},
    *,
};
use crate::{Interest, InterestAnswer, QuestionId, ServicePolicy, Stop};

const SUBJECT: &str = "mcollective.broadcast.service.discovery";

/// Publishes a request for the service, as its client does.
fn request(bench: &mut Bench) -> Vec<Action> {
    let (_, payload) = golden("v1-ping.json", 0);
    bench.publish(SUBJECT, payload)
}

fn question(actions: &[Action]) -> Option<QuestionId> {
    actions.iter().find_map(|action| match action {
        Action::AskInterest { question, subject } if subject == SUBJECT => Some(*question),
        _ => None,
    })
}

fn answer(bench: &mut Bench, question: QuestionId, interest: Interest) -> Vec<DropReason> {
    let answer = InterestAnswer { question, interest };
    unsent(&bench.handle(Event::InterestAnswered(answer)))
}

/// Returns a bench in which both other regions have the service, and `us` is nearer.
fn offered() -> Bench {
    let mut bench = bench();
    hear(&mut bench, hints_of(("us-1", "us"), 2, true, &[], &["discovery"]));
    hear(&mut bench, hints_of(("ap-1", "ap"), 2, true, &[], &["discovery"]));
    bench
}

#[test]
fn a_service_request_goes_to_the_nearest_region_without_a_local_service() {
    let mut bench = offered();
    let asked = question(&request(&mut bench)).expect("the brokers are asked");
    assert!(sent(&bench).is_empty(), "nothing leaves before they answer");
    assert_eq!(answer(&mut bench, asked, Interest::Absent), []);
    assert_eq!(sent(&bench), ["us"]);
}

#[test]
fn a_service_request_leaves_only_after_a_question_that_was_asked_later() {
    let mut bench = offered();
    let absent = |bench: &mut Bench, question| {
        let answer = InterestAnswer { question, interest: Interest::Absent };
        bench.handle(Event::InterestAnswered(answer))
    };
    let first = question(&request(&mut bench)).unwrap();
    for _ in 0..2 {
        assert!(question(&request(&mut bench)).is_none(), "one question at a time");
    }
    let second = question(&absent(&mut bench, first)).expect("a service may have started");
    assert_eq!(sent(&bench), ["us"]);
    assert!(question(&absent(&mut bench, second)).is_none(), "one question for both");
    assert_eq!(sent(&bench), ["us", "us", "us"]);
    let third = question(&request(&mut bench)).expect("the last answer is not used again");
    assert_eq!(answer(&mut bench, third, Interest::Present), [DropReason::ServiceLocal]);
}

#[test]
fn a_local_service_is_remembered_for_a_second() {
    let mut bench = offered();
    let asked = question(&request(&mut bench)).unwrap();
    answer(&mut bench, asked, Interest::Present);
    assert_eq!(unsent(&request(&mut bench)), [DropReason::ServiceLocal]);
    bench.wait(1);
    assert!(question(&request(&mut bench)).is_some(), "after that the brokers are asked again");
}

#[test]
fn a_service_request_stays_if_a_local_service_has_just_unsubscribed() {
    let mut bench = offered();
    for (interest, reasons) in [
        (Interest::Present, &[DropReason::ServiceLocal][..]),
        (Interest::Absent, &[DropReason::ServiceInterestUnknown]),
        (Interest::Absent, &[]),
    ] {
        let asked = question(&request(&mut bench)).unwrap();
        assert_eq!(answer(&mut bench, asked, interest), reasons);
        bench.wait(2);
    }
    assert_eq!(sent(&bench), ["us"]);
}

#[test]
fn a_service_request_stays_if_a_local_service_may_have_taken_it() {
    for (interest, reason) in [
        (Interest::Present, DropReason::ServiceLocal),
        (Interest::Unknown, DropReason::ServiceInterestUnknown),
        (Interest::Left, DropReason::ServiceInterestUnknown),
    ] {
        let mut bench = offered();
        let asked = question(&request(&mut bench)).unwrap();
        assert_eq!(answer(&mut bench, asked, interest), [reason]);
        assert!(sent(&bench).is_empty());
    }
}

#[test]
fn a_service_request_is_dropped_if_the_brokers_do_not_answer_in_time() {
    let mut bench = offered();
    let asked = question(&request(&mut bench)).unwrap();
    assert_eq!(dropped(&bench.wait(1)), [DropReason::ServiceInterestUnknown]);
    assert_eq!(answer(&mut bench, asked, Interest::Absent), [], "too late");
    assert!(sent(&bench).is_empty());
}

#[test]
fn a_drain_waits_for_service_requests() {
    let mut bench = offered();
    let asked = question(&request(&mut bench)).unwrap();
    let leaving = bench.handle(Event::Drain { grace: Duration::from_secs(20) });
    unsubscribed(&mut bench, &leaving);
    let last = Control::LastFrame { epoch: THEIR_EPOCH, next: 0 };
    let actions = bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message: last }));
    assert!(!actions.contains(&Action::Stop), "a request is held");
    assert_eq!(answer(&mut bench, asked, Interest::Absent), []);
    assert_eq!(sent(&bench), ["us"]);
}

#[test]
fn a_service_request_goes_only_to_regions_that_offer_the_service() {
    let mut bench = bench();
    hear(&mut bench, hints_of(("us-1", "us"), 2, true, &[], &["other"]));
    let asked = question(&request(&mut bench)).unwrap();
    assert_eq!(answer(&mut bench, asked, Interest::Absent), [DropReason::ServiceNowhere]);
}

#[test]
fn a_service_request_is_dropped_only_if_its_region_cannot_be_reached() {
    let mut bench = bench();
    hear(&mut bench, hints_of(("ap-1", "ap"), 2, true, &[], &["discovery"]));
    let mut ap = topology_of("ap-1", "ap", "us-1");
    ap.draft.stamp.version = 2;
    place_of(&mut ap).broker = false;
    hear(&mut bench, vec![ap]);
    let reasons = |bench: &mut Bench, interest| {
        let asked = question(&request(bench)).unwrap();
        let answer = InterestAnswer { question: asked, interest };
        let actions = bench.handle(Event::InterestAnswered(answer));
        bench.wait(1);
        (dropped(&actions), unsent(&actions))
    };
    let lost = reasons(&mut bench, Interest::Absent);
    assert_eq!(lost, (vec![DropReason::NoRoute], vec![DropReason::NoRoute]));
    let taken = reasons(&mut bench, Interest::Present);
    assert_eq!(taken, (vec![], vec![DropReason::ServiceLocal]), "a local service took it");
}

#[test]
fn the_configuration_decides_if_brokers_cannot_be_asked() {
    for (policy, reasons, regions) in [
        (ServicePolicy::Never, vec![DropReason::ServiceStays], vec![]),
        (ServicePolicy::Always, vec![], vec!["us"]),
    ] {
        let mut bench = offered();
        bench.gateway.config.hints.services = policy;
        let actions = request(&mut bench);
        assert!(question(&actions).is_none());
        assert_eq!(unsent(&actions), reasons);
        assert_eq!(sent(&bench), regions);
    }
}

#[test]
fn a_service_request_goes_to_the_next_region_only_if_the_first_has_not_published_it() {
    for (outcome, regions) in [
        (Outcome::Dropped(DropReason::ServiceAbsent), &["us", "ap"][..]),
        (Outcome::Delivered, &["us"]),
        (Outcome::Unlisted, &["us"]),
        (Outcome::InDoubt, &["us"]),
    ] {
        let mut bench = offered();
        let asked = question(&request(&mut bench)).unwrap();
        answer(&mut bench, asked, Interest::Absent);
        bench.wait(2);
        report(&mut bench, 1, outcome);
        report(&mut bench, 1, outcome);
        assert_eq!(sent(&bench), regions, "{outcome:?}");
        assert_eq!(record(&bench).kept_from.len(), 2 - regions.len());
    }
}

#[test]
fn a_service_request_of_another_region_is_published_unless_the_service_has_stopped() {
    let absent = Outcome::Dropped(DropReason::ServiceAbsent);
    for (interest, count, outcome) in [
        (Interest::Present, 1, Outcome::Delivered),
        (Interest::Unknown, 1, Outcome::Delivered),
        (Interest::Absent, 0, absent),
        (Interest::Left, 0, absent),
    ] {
        let mut bench = bench();
        let target = Target::Service { agent: "discovery".to_owned() };
        let question = question(&bench.frame(0, request_frame(9, target, None))).unwrap();
        let actions = bench.handle(Event::InterestAnswered(InterestAnswer { question, interest }));
        assert_eq!(published(&actions).len(), count);
        bench.pass(&actions);
        assert_eq!(reported(&bench.wait(1)), [outcome]);
    }
}

/// Delivers a request of another region, and returns the question for which it waits.
fn waiting_request(bench: &mut Bench) -> QuestionId {
    let target = Target::Service { agent: "discovery".to_owned() };
    question(&bench.frame(0, request_frame(9, target, None))).unwrap()
}

#[test]
fn a_service_request_that_is_halted_while_it_waits_is_not_published() {
    for stop in [
        Stop::Collective { collective: "mcollective".parse().unwrap() },
        Stop::Caller { caller: "choria=alice.mcollective".parse().unwrap() },
    ] {
        let mut bench = bench();
        let question = waiting_request(&mut bench);
        bench.handle(order(stop));
        let answer = InterestAnswer { question, interest: Interest::Present };
        let actions = bench.handle(Event::InterestAnswered(answer));
        assert_eq!((published(&actions).len(), dropped(&actions)), (0, vec![DropReason::Halted]));
    }
}

#[test]
fn a_service_request_is_routed_again_if_the_broker_goes_away_while_it_waits() {
    let mut bench = bench();
    let question = waiting_request(&mut bench);
    bench.handle(Event::BrokerDown);
    assert_eq!(answer(&mut bench, question, Interest::Unknown), []);
    assert_eq!(published(&bench.handle(Event::BrokerUp(broker()))).len(), 1);
}

fn found(bench: &mut Bench) {
    let services = vec![("mcollective".parse().unwrap(), "discovery".parse().unwrap())];
    bench.handle(Event::ServicesFound(services));
}

fn advertises_service(bench: &mut Bench) -> bool {
    (0..3).for_each(|_| drop(bench.wait(1)));
    let collective = "mcollective".parse().unwrap();
    bench.gateway.view().lists_service(&"eu".parse().unwrap(), &collective, "discovery")
}

#[test]
fn a_remote_service_needs_no_question_until_it_is_found_in_our_region() {
    let mut bench = offered();
    bench.gateway.config.hints.remote_services = ["discovery".parse().unwrap()].into();
    let asked = question(&request(&mut bench)).expect("the brokers were never read");
    answer(&mut bench, asked, Interest::Unknown);
    bench.handle(reading(true, &[]));
    assert!(!advertises_service(&mut bench));
    assert!(question(&request(&mut bench)).is_none());
    assert_eq!(sent(&bench), ["us"]);
    found(&mut bench);
    assert!(advertises_service(&mut bench));
    let asked = question(&request(&mut bench)).expect("the setting is wrong");
    assert_eq!(answer(&mut bench, asked, Interest::Present), [DropReason::ServiceLocal]);
}

#[test]
fn a_request_for_a_remote_service_stays_without_monitors() {
    let mut bench = offered();
    bench.gateway.config.hints.remote_services = ["discovery".parse().unwrap()].into();
    bench.gateway.config.hints.monitors = false;
    assert_eq!(unsent(&request(&mut bench)), [DropReason::ServiceInterestUnknown]);
}

#[test]
fn a_service_that_starts_during_a_reading_is_advertised_until_the_next_one() {
    let mut bench = bench();
    found(&mut bench);
    bench.wait(1);
    bench.handle(reading(true, &[]));
    assert!(advertises_service(&mut bench));
    (0..5).for_each(|_| drop(bench.wait(1)));
    bench.handle(reading(true, &[]));
    assert!(!advertises_service(&mut bench));
}
