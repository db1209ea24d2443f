//! Fabrics in which gateways only observe.

use std::collections::BTreeSet;

use antiphon_cli::check::{self, Evidence, State, facts::Proof};
use antiphon_core::ObservedView;

use super::{answer_of, closed, failed, good};

/// Returns a fabric in which all gateways observe, so that nodes answer only clients of their region.
fn trial() -> Evidence {
    let mut evidence = good::evidence();
    for asked in &mut evidence.asked {
        let core = &mut asked.report.core;
        core.observes = true;
        core.observed = vec![ObservedView {
            collective: "mcollective".parse().unwrap(),
            since: None,
            requests: 0,
            elsewhere: 0,
            refused: [].into(),
        }];
        asked.report.daemon.settings.observe.insert("mcollective".to_owned());
        for region in &mut core.regions {
            region.observed = std::mem::take(&mut region.collectives);
        }
        core.gateways.iter_mut().for_each(|member| member.observes = true);
    }
    for pair in &mut evidence.pairs {
        pair.proof = Proof::Silence { known: 2 };
    }
    evidence
}

/// Lets a region forward, as `antiphon observe off` does.
fn forward(evidence: &mut Evidence, name: &str) {
    for core in evidence.asked.iter_mut().map(|asked| &mut asked.report.core) {
        core.observes &= core.region.as_str() != name;
        for region in core.regions.iter_mut().filter(|region| region.region.as_str() == name) {
            region.collectives = std::mem::take(&mut region.observed);
        }
    }
}

#[test]
fn pings_that_no_node_can_answer_prove_nothing() {
    let answers = check::run(&trial());
    assert_eq!(failed(&answers), BTreeSet::new());
    for code in ["E2E-001", "E2E-002", "E2E-006"] {
        let outcome = &answer_of(&answers, code).outcome;
        assert_eq!(outcome.state(), State::Unknown, "{outcome:?}");
        assert!(outcome.line().contains("ap, eu, us only observe mcollective"), "{outcome:?}");
    }
}

#[test]
fn a_region_that_observes_need_not_carry_the_traffic_of_others_that_observe() {
    let mut evidence = trial();
    // `ap` would carry the traffic between `eu` and `us`, but observes.
    closed::close(&mut evidence);
    closed::stop_transit(&mut evidence);
    let answers = check::run(&evidence);
    assert_eq!(failed(&answers), BTreeSet::new());
    let line = answer_of(&answers, "ROUTE-001").outcome.line();
    assert!(line.contains("once ap forwards"), "{line}");

    forward(&mut evidence, "eu");
    let answers = check::run(&evidence);
    assert!(answer_of(&answers, "ROUTE-001").outcome.findings.is_empty(), "us only observes");
    forward(&mut evidence, "us");
    let answers = check::run(&evidence);
    let [finding] = &answer_of(&answers, "ROUTE-001").outcome.findings[..] else { panic!() };
    assert!(
        finding.text.contains("ap, which would carry their traffic, only observes"),
        "{finding:?}"
    );
    assert!(finding.next.as_ref().unwrap().to_string().contains("antiphon observe off"));
}
