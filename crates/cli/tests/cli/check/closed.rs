//! Regions that other regions cannot dial (`[link] reach = "siblings"`).

use std::collections::BTreeSet;

use antiphon_cli::check::{self, Evidence};
use antiphon_core::Reach;

use super::{answer_of, cases, failed, good};

/// Returns a healthy fabric in which other regions cannot dial `eu` and `us`. `ap` carries their
/// traffic.
fn fabric() -> Evidence {
    let mut evidence = good::evidence();
    close(&mut evidence);
    evidence
}

/// Makes `eu` and `us` regions that other regions cannot dial.
pub(crate) fn close(evidence: &mut Evidence) {
    cases::unlink_regions(evidence, "eu", "us");
    for gateway in ["eu-1", "eu-2", "us-1", "us-2"] {
        cases::everywhere(evidence, gateway, |member| member.reach = Reach::Siblings);
    }
}

/// Makes no region carry traffic of others, so that `eu` and `us` have no route to each other.
pub(crate) fn stop_transit(evidence: &mut Evidence) {
    for core in evidence.asked.iter_mut().map(|asked| &mut asked.report.core) {
        for region in &mut core.regions {
            region.transit = false;
            if [core.region.as_str(), region.region.as_str()].iter().all(|one| *one != "ap") {
                region.route = None;
            }
        }
    }
}

#[test]
fn no_check_misses_links_that_cannot_exist() {
    assert_eq!(failed(&check::run(&fabric())), BTreeSet::new());
}

#[test]
fn a_region_needs_no_seeds_if_no_other_can_be_dialled() {
    let mut evidence = fabric();
    let without_seeds = |evidence: &mut Evidence, region: &str| {
        for report in evidence.asked.iter_mut().map(|asked| &mut asked.report) {
            if report.core.region.as_str() == region {
                report.daemon.settings.seeds.clear();
            }
        }
    };
    without_seeds(&mut evidence, "ap");
    assert_eq!(failed(&check::run(&evidence)), BTreeSet::new());
    without_seeds(&mut evidence, "eu");
    assert_eq!(failed(&check::run(&evidence)), ["MEMB-008"].into(), "eu can dial ap");
}

#[test]
fn without_a_third_region_for_their_traffic_transit_is_advised() {
    let mut evidence = fabric();
    stop_transit(&mut evidence);
    for asked in &mut evidence.asked {
        asked.report.daemon.settings.transit = false;
    }
    let answers = check::run(&evidence);
    assert_eq!(failed(&answers), ["ROUTE-001"].into());
    let [finding] = &answer_of(&answers, "ROUTE-001").outcome.findings[..] else { panic!() };
    assert!(finding.text.starts_with("eu and us have no route to each other"), "{finding:?}");
    assert!(finding.next.as_ref().unwrap().to_string().contains("[transit] allow"));
}

/// Returns the findings that make `check --strict` fail.
fn warnings(evidence: &Evidence) -> Vec<String> {
    let findings = check::run(evidence).into_iter().flat_map(|answer| answer.outcome.findings);
    findings.filter(|finding| !finding.is_advice).map(|finding| finding.text).collect()
}

fn dial_only_ap(evidence: &mut Evidence) {
    for report in evidence.asked.iter_mut().map(|asked| &mut asked.report) {
        if report.core.region.as_str() != "ap" {
            report.daemon.settings.peers = Some(["ap".parse().unwrap()].into());
        }
    }
}

#[test]
fn two_regions_behind_firewalls_are_not_advised_to_link() {
    let mut evidence = fabric();
    dial_only_ap(&mut evidence);
    assert_eq!(failed(&check::run(&evidence)), BTreeSet::new());
}

#[test]
fn hub_with_a_shared_ca_and_a_one_way_policy_gets_only_advice() {
    let mut evidence = good::evidence();
    cases::unlink_regions(&mut evidence, "eu", "us");
    dial_only_ap(&mut evidence);
    for report in evidence.asked.iter_mut().map(|asked| &mut asked.report) {
        let regions = ["eu", "us"].map(str::to_owned).into();
        report.daemon.trust.shared_cas.insert("CN=root".to_owned(), regions);
        if report.core.region.as_str() == "us" {
            report.core.policy.policy.export.otherwise = antiphon_core::policy::Effect::Deny;
        }
    }
    assert_eq!(warnings(&evidence), [""; 0]);
    assert_eq!(failed(&check::run(&evidence)), ["IDENT-014", "POLI-011", "POLI-016"].into());
}
