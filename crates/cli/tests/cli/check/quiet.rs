//! A healthy fabric has no findings, and one cause has one.

use std::time::Duration;

use antiphon_admin::{
    RegionsFacts,
    regions::{Exclusion, Room},
};
use antiphon_cli::{
    Exit,
    check::{self, Evidence, Outcome, State, document::document, facts::Proof, show::Checked},
    output::screen::Screen,
};
use antiphon_core::{DropReason, LinkStatus};

use super::{
    answer_of,
    cases::{self, first},
    failed, good, preflight,
    shown::checked_without_answers,
};

fn outcome(evidence: &Evidence, code: &str) -> Outcome {
    answer_of(&check::run(evidence), code).outcome.clone()
}

fn checked(evidence: &Evidence) -> Checked {
    Checked { answers: check::run(evidence), ..checked_without_answers() }
}

fn assert_quiet(evidence: &Evidence) {
    assert_eq!(failed(&check::run(evidence)), [].into());
}

/// Refuses one request of alice for 20 nodes.
fn refuse_request(evidence: &mut Evidence, reason: DropReason) {
    evidence.callers.insert("4f2a".to_owned(), "choria=alice.mcollective".to_owned());
    let report = first(evidence);
    for node in 1..=20 {
        cases::drop_now(report, reason, None, &format!("mcollective.node.n{node}"));
        let dropped = &mut report.core.examples.last_mut().unwrap().dropped;
        (dropped.request, dropped.count) = (Some("4f2a".to_owned()), 1);
    }
}

#[test]
fn terminal_shows_only_faults_and_totals() {
    let screen = Screen { width: Some(120), colour: false };
    let mut evidence = good::evidence();
    let healthy = checked(&evidence).table_of_faults(screen);
    assert_eq!(healthy.lines().count(), 2, "{healthy}");
    assert!(healthy.starts_with("No problems found: "), "{healthy}");

    evidence.servers[0].slow_consumers = 1;
    let table = checked(&evidence).table_of_faults(screen);
    assert!(table.contains("BROK-014  warning") && table.contains("-> curl "), "{table}");
    assert!(table.lines().count() < 10, "{table}");
}

#[test]
fn healthy_fabric_says_so_and_names_what_was_not_checked() {
    let mut evidence = good::evidence();
    evidence.client.obstacles = ["this user has no certificate".to_owned()].into();
    evidence.pairs.iter_mut().for_each(|pair| pair.proof = Proof::Probe { took: Duration::ZERO });
    evidence.servers.clear();
    let checked = Checked { pairs: evidence.pairs.clone(), ..checked(&evidence) };

    let text = checked.table_of_faults(Screen { width: Some(120), colour: false });

    assert!(text.starts_with("No problems found: ") && text.lines().count() <= 5, "{text}");
    let pings = "Whether nodes reply was not tested (5 checks): this user has no certificate";
    assert!(text.contains(pings) && text.contains("no monitoring port"), "{text}");
    assert!(checked.short().starts_with("No problems found.\n"));
}

#[test]
fn ping_interval_of_chorias_broker_is_only_noted() {
    let (mut running, mut before) = (good::evidence(), preflight::good());
    for server in running.servers.iter_mut().chain(&mut before.servers) {
        (server.is_choria, server.ping_interval) = (true, Duration::from_secs(120));
    }
    assert_quiet(&running);
    assert_eq!(outcome(&running, "BROK-013").line(), "2m, fixed in Choria's broker");
    assert_eq!(failed(&check::run_preflight(&before)), [].into());
}

#[test]
fn chorias_broker_is_to_be_restarted_for_a_new_certificate() {
    for (is_choria, right, wrong) in [
        (true, "restart choria-broker, on one broker at a time", "reload"),
        (false, "reload", "restart"),
    ] {
        let mut evidence = good::evidence();
        let server = &mut evidence.servers[0];
        (server.is_choria, server.certificate_end) = (is_choria, Some(Duration::ZERO));

        let findings = outcome(&evidence, "BROK-023").findings;

        let advice = findings[0].next.as_ref().unwrap().to_string();
        assert!(advice.contains(right) && !advice.contains(wrong), "{advice}");
    }
}

#[test]
fn transit_that_is_off_is_only_advice() {
    for carrier in ["none", "eu"] {
        let mut evidence = good::evidence();
        for report in evidence.asked.iter_mut().map(|asked| &mut asked.report) {
            report.daemon.settings.transit = report.core.region.as_str() == carrier;
            for view in &mut report.core.regions {
                view.transit = view.region.as_str() == carrier;
            }
        }
        assert_eq!(failed(&check::run(&evidence)), ["ROUTE-002"].into());
        assert_eq!(check::exit(&check::run(&evidence), true), Exit::Good);
        assert!(outcome(&evidence, "ROUTE-003").line().contains("no third region allows transit"));
    }
}

#[test]
fn second_route_counts_only_carriers_that_both_ends_accept() {
    let line_with = |carriers: &[&str]| {
        let mut evidence = good::evidence();
        let carriers = carriers.iter().map(|region| region.parse().unwrap()).collect();
        first(&mut evidence).core.policy.policy.carriers = Some(carriers);
        assert!(!failed(&check::run(&evidence)).contains("ROUTE-003"));
        outcome(&evidence, "ROUTE-003").line()
    };
    let excluded = "for which policies exclude every carrier";
    assert_eq!(line_with(&["ap", "us"]), "3 pairs with another route");
    assert_eq!(line_with(&["us"]), format!("2 pairs with another route, 1 {excluded}"));
    assert_eq!(line_with(&[]), format!("1 pair with another route, 2 {excluded}"));
}

#[test]
fn second_route_leads_neither_through_a_region_that_is_shut_out_nor_to_it() {
    let mut evidence = good::evidence();
    first(&mut evidence).core.policy.policy.shut_out.insert("us".parse().unwrap());
    let line = outcome(&evidence, "ROUTE-003").line();
    assert!(line.ends_with("2 for which policies exclude every carrier"), "{line}");
}

#[test]
fn transit_is_not_advised_for_a_carrier_that_a_policy_excludes() {
    let mut evidence = good::evidence();
    for report in evidence.asked.iter_mut().map(|asked| &mut asked.report) {
        report.daemon.settings.transit = report.core.region.as_str() != "ap";
        for view in &mut report.core.regions {
            view.transit = view.region.as_str() != "ap";
        }
    }
    assert!(failed(&check::run(&evidence)).contains("ROUTE-002"));

    first(&mut evidence).core.policy.policy.carriers = Some([].into());
    assert!(!failed(&check::run(&evidence)).contains("ROUTE-002"));
}

#[test]
fn distant_region_is_no_fault_without_a_window() {
    let mut evidence = good::evidence();
    let slowest = Duration::from_millis(400);
    evidence.pairs[0].proof = Proof::Ping { nodes: 2, known: Some(2), slowest };
    assert_quiet(&evidence);
    assert!(outcome(&evidence, "E2E-007").line().contains("would miss ap -> eu"));
}

#[test]
fn refusals_of_a_revoked_gateway_are_only_noted() {
    let mut evidence = good::evidence();
    for report in evidence.asked.iter_mut().map(|asked| &mut asked.report) {
        for place in ["link", "advert", "beacon"] {
            cases::refuse(report, place);
            report.daemon.troubles.refusals.last_mut().unwrap().kind = "revoked".to_owned();
        }
    }
    assert_quiet(&evidence);
    assert!(outcome(&evidence, "IDENT-006").line().contains("refused a revoked certificate"));
}

#[test]
fn report_of_a_revoked_gateway_gives_one_finding() {
    let mut evidence = good::evidence();
    let mut revoked = evidence.asked[1].clone();
    let report = &mut revoked.report;
    report.core.gateway = "stolen".parse().unwrap();
    report.core.joined = false;
    report.core.links.iter_mut().for_each(|link| link.state = LinkStatus::Down);
    let exclusion = Some(Exclusion::Revoked);
    report.daemon.regions = Some(RegionsFacts { has_list: true, exclusion, ..Default::default() });
    evidence.asked.push(revoked);
    assert_eq!(failed(&check::run(&evidence)), ["IDENT-020"].into());
}

#[test]
fn peer_that_all_gateways_refuse_gives_one_finding() {
    let mut evidence = good::evidence();
    evidence.asked.iter_mut().for_each(|asked| cases::refuse(&mut asked.report, "link"));
    let findings = outcome(&evidence, "IDENT-006").findings;
    assert_eq!(findings.len(), 1, "{findings:?}");
    assert!(findings[0].text.contains("us-2"), "{findings:?}");
}

#[test]
fn request_that_a_policy_refuses_is_only_noted() {
    for reason in [DropReason::PolicyExport, DropReason::RateLimited] {
        let mut evidence = good::evidence();
        refuse_request(&mut evidence, reason);
        assert_quiet(&evidence);
        let note = outcome(&evidence, "POLI-012").line();
        assert!(note.contains("20 messages of choria=alice.mcollective"), "{note}");
        assert!(note.ends_with("-> antiphon requests 4f2a"), "{note}");
    }
}

#[test]
fn request_of_a_revoked_caller_is_only_noted_and_hides_no_other() {
    let mut evidence = good::evidence();
    refuse_request(&mut evidence, DropReason::CallerUnproved);
    first(&mut evidence).daemon.troubles.revoked_requests.push("4f2a".to_owned());
    assert_quiet(&evidence);
    assert!(outcome(&evidence, "POLI-012").line().contains("the caller's certificate is revoked"));

    first(&mut evidence).core.examples.last_mut().unwrap().dropped.request = Some("77".to_owned());
    assert_eq!(outcome(&evidence, "POLI-012").state(), State::Warning);
}

#[test]
fn full_list_that_can_be_merged_is_a_fault_only_beside_an_earlier_release() {
    let mut evidence = good::evidence();
    let crowded = Some([("us".parse().unwrap(), Room { used: 100, merged: 8 })].into());
    first(&mut evidence).daemon.regions = Some(RegionsFacts { crowded, ..Default::default() });
    assert_quiet(&evidence);

    evidence.asked[1].report.daemon.regions = Some(RegionsFacts::default());
    let outcome = outcome(&evidence, "IDENT-031");
    assert_eq!(outcome.state(), State::Warning);
    assert!(outcome.line().contains("upgrade ap-1"), "{outcome:?}");
}

#[test]
fn events_beyond_their_limit_stay_a_warning() {
    let mut evidence = good::evidence();
    let subject = "choria.lifecycle.event.startup.server";
    cases::drop_now(first(&mut evidence), DropReason::RateLimited, None, subject);
    assert_eq!(outcome(&evidence, "POLI-012").state(), State::Warning);
}

#[test]
fn refused_request_for_many_nodes_gives_one_finding() {
    let mut evidence = good::evidence();
    refuse_request(&mut evidence, DropReason::CallerUnproved);
    let findings = outcome(&evidence, "POLI-012").findings;
    let [finding] = findings.as_slice() else { panic!("{findings:?}") };
    let expected = "20 messages of choria=alice.mcollective on mcollective.node.n1 and 19 other";
    assert!(finding.text.contains(expected), "{finding:?}");
    assert_eq!(finding.next.as_ref().unwrap().to_string(), "antiphon requests 4f2a");

    refuse_request(&mut evidence, DropReason::PublishDenied);
    assert_eq!(outcome(&evidence, "BROK-005").findings.len(), 1);
}

#[test]
fn accepted_warnings_are_counted_and_problems_stay() {
    let accepted = ["BROK-014", "MEMB-010"].map(str::to_owned);
    let exit = |evidence: &Evidence| check::exit(&check::run(evidence), true);
    let mut evidence = good::evidence();
    evidence.servers[0].slow_consumers = 1;
    evidence.asked[5].report.daemon.settings.accepted_warnings = accepted.clone().into();
    assert_eq!(exit(&evidence), Exit::Warning, "only the gateway that was asked counts");

    first(&mut evidence).daemon.settings.accepted_warnings = accepted.into();
    assert_eq!(exit(&evidence), Exit::Good);
    assert!(checked(&evidence).summary().ends_with("0 warnings, 1 accepted\n"));
    assert_eq!(serde_json::json!(document(&checked(&evidence)))["accepted"], 1);
    assert!(outcome(&evidence, "BROK-014").line().starts_with("accepted: server "));

    evidence.expect_regions = Some(7);
    assert_eq!(exit(&evidence), Exit::Problem);
}

#[test]
fn short_form_names_all_unknown_checks_in_one_line() {
    let mut evidence = good::evidence();
    evidence.pairs[0].proof = Proof::Nothing { reason: "no client".to_owned() };
    first(&mut evidence).core.links[0].line.loss_permille = None;

    let short = checked(&evidence).short();

    let [_verdict, unknown, _totals] = short.lines().collect::<Vec<_>>()[..] else {
        panic!("{short}")
    };
    assert!(unknown.contains("LINK-012") && unknown.contains("E2E-003"), "{short}");
}

#[test]
fn doubt_of_an_earlier_outage_is_no_finding() {
    let mut evidence = good::evidence();
    first(&mut evidence).core.tallies[0].tally.in_doubt = 40;
    first(&mut evidence).daemon.troubles.recent_units = Some([].into());
    assert_quiet(&evidence);
}
