//! Explanations, which must agree with what the gateway then does.

use proptest::prelude::*;

use self::{
    asks::MESSAGES,
    world::{Happens, World, happens},
};
use super::*;
use crate::{
    Assumption, CheckResult, ExplainError, ExplainQuery, Explanation, NextStep, Rejection,
    model::policy::{Effect, Policy, Rule},
};

mod asks;
mod world;

mod slow {
    use super::*;

    proptest! {
        /// Holds for any links, adverts, hints, halts, links out of use, policies, drains and broker
        /// states.
        #[test]
        fn explain_reports_what_handle_does(happens in happens()) {
            let mut world = World::new();
            for step in happens {
                world.take(step)?;
            }
            for kind in 0..MESSAGES {
                world.asks(kind)?;
            }
        }
    }
}

/// Returns `eu-1` with a link to `us-1` at a cost of 1, and `ap-1` behind it at a cost of 2.
fn chain() -> World {
    let mut world = World::new();
    world.up(1);
    for (who, neighbours) in [(1, 0b1000), (3, 0b0010)] {
        let says = Happens::Says { who, neighbours, transit: true, broker: true, native: None };
        world.take(says).unwrap();
        world.take(Happens::Offers { who, held: true }).unwrap();
    }
    world
}

fn explain(
    world: &World,
    subject: &str,
    from: Option<&str>,
    downs: &[&str],
) -> Result<Explanation, ExplainError> {
    let down = |what: &&str| Assumption::Down { what: (*what).to_owned() };
    world.bench.gateway.explain(
        &ExplainQuery {
            subject: subject.to_owned(),
            from: from.map(|region| region.parse().unwrap()),
            what_if: downs.iter().map(down).collect(),
            ..Default::default()
        },
        at(world.bench.seconds),
    )
}

const SUBJECT: &str = "mcollective.broadcast.agent.discovery";

/// Returns for each region the gateways on the path, or why the region is rejected.
fn ways(explanation: &Explanation) -> Vec<String> {
    let way = |candidate: &crate::CandidateView| match &candidate.way {
        None => format!("{}: {}", candidate.region, candidate.why),
        Some(way) => {
            let legs = way.path.iter().map(|leg| format!(" {}+{}", leg.to, leg.cost));
            format!("{}:{}", candidate.region, legs.collect::<String>())
        }
    };
    explanation.candidates.iter().map(way).collect()
}

#[test]
fn an_explanation_has_a_path_or_a_rejection_for_every_region() {
    let mut world = chain();
    let says = Happens::Says { who: 4, neighbours: 0, transit: true, broker: true, native: None };
    world.take(says).unwrap();
    world.take(Happens::Offers { who: 4, held: false }).unwrap();
    let explanation = explain(&world, SUBJECT, None, &[]).unwrap();
    assert_eq!(
        ways(&explanation),
        ["ap: us-1+1 ap-1+1", "eu: own-region", "sa: collective-not-held", "us: us-1+1"]
    );
    let costs: Vec<_> = explanation
        .candidates
        .iter()
        .filter_map(|candidate| candidate.way.as_ref())
        .map(|way| way.route.as_ref().unwrap().cost)
        .collect();
    assert_eq!(costs, [2, 1], "the sum of the legs");
    assert!(explanation.first_hand && explanation.is_deliverable());
    let checks: Vec<_> = explanation.checks.iter().map(|check| check.name.as_str()).collect();
    assert_eq!(checks, ["subject", "export", "message", "halts", "rules"]);
    assert_eq!(explanation.checks[2].result, CheckResult::Unknown, "no message was given");
}

#[test]
fn an_explanation_avoids_links_that_are_assumed_to_be_down() {
    let world = chain();
    let down = explain(&world, SUBJECT, None, &["us-ap"]).unwrap();
    assert_eq!(ways(&down), ["ap:", "eu: own-region", "us: us-1+1"]);
    assert!(!down.is_deliverable(), "a request for ap would wait and then be dropped");
    assert_eq!(down.candidates[0].way.as_ref().unwrap().next, NextStep::Wait);
    let nothing = explain(&world, SUBJECT, None, &["us-1"]).unwrap();
    assert_eq!(ways(&nothing), ["ap:", "eu: own-region", "us:"]);
    let typo = explain(&world, SUBJECT, None, &["us-uk"]);
    assert_eq!(typo, Err(ExplainError::UnknownPlace("us-uk".to_owned())));
    assert!(
        explain(&world, SUBJECT, None, &[]).unwrap().is_deliverable(),
        "it was only an assumption"
    );
}

#[test]
fn an_explanation_for_another_region_uses_its_adverts_but_not_its_rules() {
    let world = chain();
    let explanation = explain(&world, SUBJECT, Some("ap"), &[]).unwrap();
    assert_eq!(explanation.entry.as_str(), "ap-1");
    assert!(!explanation.first_hand);
    assert_eq!(ways(&explanation), ["ap: own-region", "eu: us-1+2 eu-1+1", "us: us-1+2"]);
    assert_eq!(explanation.checks[3].result, CheckResult::Unknown);
    assert_eq!(
        explain(&world, SUBJECT, Some("uk"), &[]),
        Err(ExplainError::NoEntry("uk".parse().unwrap()))
    );
}

#[test]
fn an_explanation_names_the_reason_for_a_drop() {
    let world = chain();
    let refused = |subject| {
        let explanation = explain(&world, subject, None, &[]).unwrap();
        assert!(!explanation.is_deliverable());
        explanation.refused
    };
    assert_eq!(refused("other.node.a"), Some(DropReason::NotExported));
    assert_eq!(refused("mcollective.broadcast.agent.registration"), Some(DropReason::Registration));
    assert_eq!(refused("mcollective.broadcast.service.x"), Some(DropReason::ServiceNowhere));
    assert_eq!(refused("_INBOX.x"), Some(DropReason::NotExported));
    assert!(matches!(explain(&world, "a..b", None, &[]), Err(ExplainError::Illegal(_))));
}

#[test]
fn a_failed_check_gives_its_reason_apart_from_the_drop() {
    let explanation = explain(&chain(), "other.node.a", None, &[]).unwrap();
    let [subject, export] = explanation.checks.as_slice() else { panic!("{explanation:?}") };
    assert_eq!((subject.result, subject.reason.as_str()), (CheckResult::Passed, ""));
    assert_eq!(export.reason, "region eu does not export the collective other");
    assert_eq!(export.detail, format!("{}: it would be dropped as not-exported", export.reason));
}

#[test]
fn only_one_of_two_natively_joined_regions_gets_a_request() {
    let mut world = chain();
    for (who, native, neighbours) in [(1, 3, 0b1000), (3, 1, 0b0010)] {
        let native = Some(native);
        let says = Happens::Says { who, neighbours, transit: true, broker: true, native };
        world.take(says).unwrap();
    }
    let explanation = explain(&world, SUBJECT, None, &[]).unwrap();
    let through = Rejection::HeardThrough { through: "ap".parse().unwrap() };
    assert_eq!(explanation.candidates[2].rejection, Some(through));
    assert!(explanation.is_deliverable());
}

#[test]
fn an_explanation_includes_the_accept_rules_of_its_own_region() {
    let mut world = chain();
    let arrival = |world: &World| {
        let explanation = explain(world, SUBJECT, Some("ap"), &[]).unwrap();
        let candidate = explanation.candidates.iter().find(|view| view.region.as_str() == "eu");
        (candidate.unwrap().arrival.clone().unwrap(), explanation.is_deliverable())
    };
    let (accepted, deliverable) = arrival(&world);
    assert_eq!((accepted.refused, deliverable), (None, true));
    let mut policy = Policy::default();
    let agents = vec!["disco*".parse().unwrap()];
    let quiet = Rule { name: "quiet".to_owned(), effect: Effect::Deny, agents, ..Rule::default() };
    policy.accept.rules = vec![quiet];
    world.bench.handle(Event::PolicyApplied { policy: Box::new(policy) });
    let (refused, deliverable) = arrival(&world);
    assert_eq!((refused.refused, deliverable), (Some(DropReason::PolicyAccept), false));
    assert_eq!(refused.detail, "accept rule quiet denies it");
}
