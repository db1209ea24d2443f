//! A check is good only for what it has looked at.

use std::collections::BTreeSet;

use antiphon_admin::AuditFacts;
use antiphon_cli::check::{self, Evidence, State, facts::Proof};
use antiphon_core::GatewayState;

use super::{answer_of, cases, failed, good};

fn good_codes(evidence: &Evidence) -> BTreeSet<&'static str> {
    let answers = check::run(evidence).into_iter();
    let good = answers.filter(|answer| answer.outcome.state() == State::Good);
    good.map(|answer| answer.check.code).collect()
}

/// Returns what a check without findings could not look at.
fn gap(evidence: &Evidence, code: &str) -> String {
    let outcome = answer_of(&check::run(evidence), code).outcome.clone();
    assert_eq!(outcome.state(), State::Unknown, "{code}: {outcome:?}");
    outcome.gap().unwrap().to_owned()
}

/// Returns the evidence after region `us` has been cut off for so long that its adverts expired.
fn region_lost() -> Evidence {
    let mut evidence = good::evidence();
    cases::unlink_regions(&mut evidence, "eu", "us");
    cases::unlink_regions(&mut evidence, "ap", "us");
    evidence.asked.retain(|asked| asked.report.core.region.as_str() != "us");
    evidence.servers.retain(|server| server.region != "us");
    for gateway in ["us-1", "us-2"] {
        evidence.silent.insert(gateway.to_owned(), "no route to it".to_owned());
        cases::everywhere(&mut evidence, gateway, |member| {
            (member.state, member.broker, member.route) = (None, None, None);
        });
    }
    for asked in &mut evidence.asked {
        let us = asked.report.core.regions.last_mut().unwrap();
        (us.route, us.usable, us.transit) = (None, 0, false);
        us.collectives.clear();
    }
    for pair in evidence.pairs.iter_mut().filter(|pair| pair.from == "us" || pair.to == "us") {
        pair.proof = Proof::Nothing { reason: "us is lost".to_owned() };
    }
    evidence
}

#[test]
fn with_a_region_lost_only_checks_that_do_not_concern_it_are_good() {
    let evidence = region_lost();
    assert_eq!(good_codes(&evidence), ["E2E-008", "MEMB-006", "MEMB-010", "VERS-003"].into());
    assert_eq!(gap(&evidence, "IDENT-001"), "not checked at us-1, us-2, which did not answer");
    assert!(gap(&evidence, "POLI-001").contains("region us"), "it is not advised to export");
}

/// Takes each fault that only one gateway reports, and lets this gateway fall silent.
#[test]
fn no_fault_of_a_silent_gateway_is_called_good() {
    let healthy = good::evidence();
    let mut hidden = 0;
    for (code, broken) in cases::running() {
        let mut evidence = healthy.clone();
        broken(&mut evidence);
        let (silent, others) = evidence.asked.split_first().unwrap();
        let pairs = others.iter().zip(&healthy.asked[1..]);
        if silent.report == healthy.asked[0].report
            || pairs.into_iter().any(|(now, before)| now.report != before.report)
        {
            continue;
        }
        hidden += 1;
        evidence.asked.remove(0);
        evidence.silent.insert("eu-1".to_owned(), "no answer in time".to_owned());
        // The brokers list the same nodes that the gateway has compared.
        if code != "BROK-020" {
            assert!(!good_codes(&evidence).contains(code), "{code}");
        }
    }
    assert!(hidden > 40, "{hidden}");
}

#[test]
fn identities_in_a_cluster_on_loopback_come_from_the_gateways_lists() {
    let mut evidence = good::evidence();
    let (collective, abroad) = evidence.servers[0].nodes.iter().flatten().next().unwrap().clone();
    evidence.servers.iter_mut().filter(|it| it.region == "us").for_each(|it| it.nodes = None);
    evidence.asked.iter_mut().for_each(|asked| asked.report.core.interest.complete = false);
    assert_eq!(gap(&evidence, "BROK-020"), "the nodes of region us are not all known");

    let mut list = crate::golden::nodes().regions.remove(0);
    list.region = "us".parse().unwrap();
    list.nodes.truncate(1);
    list.nodes[0].name = "only.us.example.net".to_owned();
    list.nodes[0].collectives = vec![collective];
    evidence.listed.regions.push(list);
    assert!(good_codes(&evidence).contains("BROK-020"));

    evidence.listed.regions[0].nodes[0].name.clone_from(&abroad);
    assert!(gap(&evidence, "BROK-020").contains(&abroad));
}

#[test]
fn a_gateway_that_stopped_in_order_is_named_and_a_region_without_any_is_not_checked() {
    let mut evidence = good::evidence();
    let stop = |evidence: &mut Evidence, gateway: &str| {
        evidence.asked.retain(|asked| asked.report.core.gateway.as_str() != gateway);
        evidence.silent.insert(gateway.to_owned(), "no route to it".to_owned());
        cases::everywhere(evidence, gateway, |member| member.state = Some(GatewayState::Left));
    };
    stop(&mut evidence, "us-2");
    let line = answer_of(&check::run(&evidence), "MEMB-001").outcome.line();
    assert_eq!(line, "5 gateways; shut down cleanly: us-2");
    stop(&mut evidence, "us-1");
    assert_eq!(gap(&evidence, "IDENT-001"), "not checked in region us, where no gateway runs");
}

#[test]
fn brokers_that_were_not_read_are_not_called_good() {
    let mut evidence = good::evidence();
    evidence.servers.retain(|server| server.region == "eu");
    assert!(gap(&evidence, "BROK-012").starts_with("not checked in regions ap, us"));
    assert!(good_codes(&evidence).contains("POLI-017"), "all export the same");

    for asked in &mut evidence.asked {
        let regions = asked.report.core.regions.iter_mut();
        let others = regions.filter(|region| region.region.as_str() != "us");
        others.for_each(|region| region.collectives.push("web".to_owned()));
    }
    assert!(gap(&evidence, "POLI-017").contains("not exported in region us (web)"));
}

#[test]
fn a_region_without_an_audit_log_is_named() {
    let mut evidence = good::evidence();
    for gateway in ["eu-1", "eu-2"] {
        cases::of(&mut evidence, gateway).daemon.audit = Some(AuditFacts::default());
    }
    assert_eq!(failed(&check::run(&evidence)), BTreeSet::new());
    assert_eq!(gap(&evidence, "RUNT-010"), "no audit log is kept in regions ap, us");
}

#[test]
fn halts_are_unknown_at_a_gateway_that_has_not_compared() {
    let mut evidence = good::evidence();
    let core = &mut evidence.asked.first_mut().unwrap().report.core;
    core.is_uncompared = true;
    let expected = format!("the halts of {} were not compared with any peer", core.gateway);
    assert_eq!(gap(&evidence, "POLI-015"), expected);
}

#[test]
fn gateway_without_peers_has_unknown_halts_and_is_advised_to_link() {
    let mut evidence = good::evidence();
    evidence.asked.truncate(1);
    evidence.asked.first_mut().unwrap().report.core.is_uncompared = true;
    let answers = check::run(&evidence);
    let outcome = |code| &answer_of(&answers, code).outcome;
    assert_eq!(outcome("POLI-015").line(), gap(&evidence, "POLI-015"));
    let advice = outcome("RUNT-030").findings.first().unwrap().next.as_ref().unwrap();
    assert!(advice.to_string().starts_with("antiphon links shows why"), "{advice}");
}
