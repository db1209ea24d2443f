//! Checks of a fabric whose gateways run on its brokers, and are named by host.

use antiphon_admin::{RefusalFacts, RegionsFacts, Report};
use antiphon_cli::{
    check::{self, Evidence, Outcome, State},
    resource::finding::findings,
};
use antiphon_gateway::link::reasons;
use antiphon_identity::IdentityError;

use super::{
    answer_of,
    cases::{self, first},
    failed, good,
};

/// The check that only notes.
pub(super) const INVENTED: &str = "IDENT-025";

fn outcome(evidence: &Evidence, code: &str) -> Outcome {
    answer_of(&check::run(evidence), code).outcome.clone()
}

fn advice(evidence: &Evidence, code: &str) -> String {
    let found = outcome(evidence, code).findings;
    found.iter().map(|finding| finding.next.as_ref().unwrap().to_string()).collect()
}

fn status(report: &Report) -> String {
    findings(report).into_iter().map(|finding| finding.text).collect()
}

fn with_named_hosts() -> Evidence {
    let mut evidence = good::evidence();
    first(&mut evidence).daemon.settings.named_hosts = vec!["b1.eu".into(), "b2.eu".into()];
    evidence
}

pub(super) fn failing(code: &str) -> Evidence {
    let mut evidence = good::evidence();
    let (_, damage) = cases::running().into_iter().find(|(case, _)| *case == code).unwrap();
    damage(&mut evidence);
    evidence
}

#[test]
fn invented_region_is_noted_with_the_setting_that_stops_it() {
    let mut evidence = good::evidence();
    first(&mut evidence).daemon.trust.admits_invented_regions = true;
    assert_eq!(failed(&check::run(&evidence)), [].into());
    assert!(outcome(&evidence, INVENTED).line().contains("unnamed = \"refuse\" at eu-1"));
    first(&mut evidence).daemon.regions = Some(RegionsFacts::default());
    assert!(outcome(&evidence, INVENTED).line().contains("unlisted = \"refuse\" at eu-1"));
}

#[test]
fn refusing_gateway_names_each_host_with_the_cure() {
    let mut evidence = with_named_hosts();
    let report = first(&mut evidence);
    for host in ["b2.us", "b3.us"] {
        let error = IdentityError::UnknownRegion { presented: format!("DNS:{host}, CN:{host}") };
        report.daemon.troubles.refusals.push(RefusalFacts {
            place: "link".to_owned(),
            kind: error.kind().to_owned(),
            detail: format!("10.0.0.9:40000: {error}"),
            last: report.at,
        });
    }
    for text in [status(report), advice(&evidence, "IDENT-006")] {
        assert!(text.contains("--peer REGION=b2.us"), "{text}");
        assert!(text.contains("--peer REGION=b3.us"), "{text}");
    }
}

#[test]
fn refused_gateway_prints_the_command_for_its_peer() {
    for (peer, cure) in [("b1.us:7440", "--peer eu=b1.eu,b2.eu"), ("b2.eu:7440", "--sibling b1.eu")]
    {
        let mut evidence = with_named_hosts();
        let report = first(&mut evidence);
        cases::dial(report, None, true);
        let dial = report.daemon.troubles.dials.last_mut().unwrap();
        dial.endpoint = peer.to_owned();
        dial.reason = format!("rejected by the peer: {}", reasons::NAME_REJECTED);
        for text in [status(report), advice(&evidence, "MEMB-007")] {
            assert!(text.contains(peer) && text.contains(cure), "{text}");
        }
    }
}

#[test]
fn single_gateway_is_only_noted_at_a_single_broker() {
    let mut single = failing("MEMB-012");
    for asked in &mut single.asked {
        asked.report.daemon.troubles.had_sibling = false;
        asked.report.daemon.settings.servers.truncate(1);
    }
    assert_eq!(failed(&check::run(&single)), [].into());
    assert!(outcome(&single, "MEMB-012").line().contains("its single gateway in region us"));

    let mut cluster = single.clone();
    // The reading of one server of a cluster is not complete.
    cluster.asked.iter_mut().for_each(|asked| asked.report.core.interest.complete = false);
    assert_eq!(outcome(&cluster, "MEMB-012").state(), State::Warning);

    for (hosts, expected) in [(0, State::Warning), (1, State::Good), (3, State::Warning)] {
        for asked in &mut single.asked {
            asked.report.core.interest.monitors = false;
            asked.report.daemon.settings.named_hosts = vec!["broker".to_owned(); hosts];
        }
        assert_eq!(outcome(&single, "MEMB-012").state(), expected, "{hosts} hosts, no monitors");
    }
}

#[test]
fn sibling_that_renames_callers_differently_gets_advice() {
    let mut evidence = good::evidence();
    cases::own_cas(&mut evidence);
    let region = first(&mut evidence).core.region.clone();
    let vouched = first(&mut evidence).daemon.trust.vouched.clone();
    let sibling = &mut evidence.asked[1].report;
    (sibling.core.region, sibling.daemon.trust.vouched) = (region, vouched);
    assert!(outcome(&evidence, "POLI-027").findings.is_empty());

    first(&mut evidence).daemon.trust.vouched[0].names = "{id}".to_owned();

    let findings = outcome(&evidence, "POLI-027").findings;
    assert_eq!(findings.len(), 1);
    assert!(findings[0].text.ends_with("kept at eu-1"), "{}", findings[0].text);
    assert!(advice(&evidence, "POLI-027").contains("--same-team"));
}
