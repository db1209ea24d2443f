//! Tests of all checks: healthy evidence passes, and evidence with one fault fails only the check
//! for that fault.
//!
//! `UPDATE=1 cargo test --workspace --profile dev --test cli check::` rewrites `docs/checks.md` and the golden
//! files.

mod authorities;
mod cases;
mod causes;
mod closed;
mod coverage;
pub(crate) mod good;
mod halts;
mod named_hosts;
mod never_linked;
mod preflight;
mod quiet;
mod setups;
mod shown;
mod trial;

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::{
    TrustFacts,
    nodes::{NodeState, NodeView},
};
use antiphon_cli::{
    Exit, args,
    check::{self, Answer, Evidence, State, docs, evidence::GatewayAnswer, facts::Proof},
    output::CommandLine,
    source::nodes::RegionNodes,
};
use antiphon_core::{Alarm, DropReason};

/// The check that never fails, see [`pairs_that_were_not_pinged_are_unknown_rather_than_wrong`].
const UNPROVEN: &str = "E2E-003";

/// Checks that cannot fail without a second one. Three regions in a line have no alternative route.
/// Gateways that are two
/// releases apart also run different releases. Discoveries wait while a server is not read.
const ALSO: [(&str, &str); 4] = [
    ("ROUTE-005", "ROUTE-003"),
    ("ROUTE-003", "ROUTE-005"),
    ("VERS-002", "VERS-001"),
    ("BROK-022", "BROK-045"),
];

/// Returns the answer of the check with this code.
fn answer_of<'a>(answers: &'a [Answer], code: &str) -> &'a Answer {
    answers.iter().find(|answer| answer.check.code == code).unwrap()
}

/// Returns the codes of the checks with findings.
fn failed(answers: &[Answer]) -> BTreeSet<&'static str> {
    let found = answers.iter().filter(|answer| !answer.outcome.findings.is_empty());
    found.map(|answer| answer.check.code).collect()
}

#[test]
fn a_healthy_fabric_passes_every_check() {
    for answer in check::run(&good::evidence()) {
        // The fabric has no Vault, vouching, revocation lists, list of regions or audit logs, and
        // needs no probes.
        let unused = [
            "IDENT-011",
            "IDENT-013",
            "IDENT-015",
            "IDENT-016",
            "IDENT-020",
            "IDENT-021",
            "IDENT-022",
            "IDENT-031",
            "IDENT-034",
            "MEMB-017",
            "RUNT-010",
            "E2E-004",
        ];
        let expected =
            if unused.contains(&answer.check.code) { State::Unknown } else { State::Good };
        assert_eq!((answer.outcome.state(), answer.outcome.gap()), (expected, None), "{answer:#?}");
        assert!(!answer.outcome.line().is_empty(), "{}", answer.check.code);
    }
}

#[test]
fn bucket_advice_ends_with_a_rule_that_concerns_buckets() {
    use antiphon_core::policy::{Effect, Rule};

    for (agent, effect, is_advised) in [
        ("buckets", Effect::Allow, false),
        ("*", Effect::Deny, false),
        ("*", Effect::Allow, true),
        ("shell", Effect::Deny, true),
    ] {
        let mut evidence = good::evidence();
        let report = cases::first(&mut evidence);
        report.daemon.settings.separate_teams = true;
        report.daemon.settings.buckets.send.insert("CONFIG".parse().unwrap());
        let rule = Rule { agents: vec![agent.parse().unwrap()], effect, ..Rule::default() };
        report.core.policy.policy.export.rules.push(rule);
        assert_eq!(failed(&check::run(&evidence)).contains("STRM-006"), is_advised, "{agent}");
    }
}

#[test]
fn every_check_has_evidence_that_fails_it_and_no_other() {
    let mut wrong = Vec::new();
    for (code, broken) in cases::running() {
        let mut evidence = good::evidence();
        broken(&mut evidence);
        let failed = failed(&check::run(&evidence));
        let also = ALSO.iter().filter(|(one, _)| *one == code).map(|(_, also)| *also);
        if failed != also.chain([code]).collect() {
            wrong.push(format!("the case must fail only {code}, but fails {failed:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// This check never fails. It reports which pairs were not pinged.
#[test]
fn pairs_that_were_not_pinged_are_unknown_rather_than_wrong() {
    for proof in [
        Proof::Probe { took: Duration::from_millis(80) },
        Proof::Nothing { reason: "no client".to_owned() },
    ] {
        let mut evidence = good::evidence();
        evidence.pairs[0].proof = proof;
        let answers = check::run(&evidence);
        assert_eq!(failed(&answers), BTreeSet::new());
        let proven = answer_of(&answers, UNPROVEN);
        assert_eq!(proven.outcome.state(), State::Unknown);
        assert!(proven.outcome.line().contains("ap -> eu"), "{}", proven.outcome.line());
    }
}

#[test]
fn a_gateway_that_knows_no_other_region_has_no_pair_to_ping() {
    let mut evidence = good::evidence();
    evidence.pairs.clear();
    let answers = check::run(&evidence);
    let proven = answer_of(&answers, UNPROVEN);
    assert_eq!(proven.outcome.unknown.as_deref(), Some("no node was pinged"));
}

#[test]
fn a_lost_message_is_reported_with_the_gateway_that_dropped_it() {
    let mut evidence = good::evidence();
    let report = &mut evidence.asked[1].report;
    let gateway = report.core.gateway.to_string();
    cases::drop_now(report, DropReason::NoRoute, Some("us"), "mcollective.node.n1.us");
    let answers = check::run(&evidence);
    let lost = answer_of(&answers, "RUNT-005");
    let line = lost.outcome.line();
    assert!(line.starts_with(&format!("{gateway} dropped 3 messages for region us")), "{line}");
}

#[test]
fn no_check_is_without_a_case() {
    let mut covered: BTreeSet<&str> = cases::running().into_iter().map(|(code, _)| code).collect();
    covered.extend([UNPROVEN, named_hosts::INVENTED]);
    covered.extend(preflight::cases().into_iter().map(|(code, _)| code));
    let known: BTreeSet<&str> = check::all().map(|check| check.code).collect();
    assert_eq!(covered, known);
    assert!(known.len() >= 40, "{}", known.len());
}

#[test]
fn codes_are_unique_and_of_their_form() {
    let codes: Vec<&str> = check::all().map(|check| check.code).collect();
    assert_eq!(codes.iter().collect::<BTreeSet<_>>().len(), codes.len(), "{codes:?}");
    for check in check::all() {
        let (letters, number) = check.code.split_once('-').unwrap();
        assert!(letters.chars().all(|one| one.is_ascii_uppercase() || one.is_ascii_digit()));
        assert!(number.len() == 3 && number.parse::<u16>().is_ok(), "{}", check.code);
        assert!(!check.category().is_empty());
        let next = check.next.to_string();
        for text in [check.title, check.meaning, &next] {
            assert!(!text.is_empty() && !text.contains("  "), "{}: {text:?}", check.code);
        }
    }
}

#[test]
fn an_advised_command_can_be_run_as_written() {
    let commands = check::all().filter_map(|check| check.next.command.as_ref());
    let commands: Vec<_> = commands.map(CommandLine::as_str).collect();
    assert!(commands.len() > 10, "{commands:?}");
    for command in commands {
        let parsed = args::command().try_get_matches_from(command.split(' '));
        assert!(parsed.is_ok(), "{command}: {parsed:?}");
    }
}

/// Other regions choose these names, and operators copy the commands.
#[test]
fn names_from_reports_are_quoted_in_advised_commands() {
    let mut evidence = good::evidence();
    let (identity, region) = ("web1;id".to_owned(), "us".parse().unwrap());
    cases::raise(&mut evidence.asked[0].report, Alarm::IdentityInTwoRegions { identity, region });
    let server = &mut evidence.servers[0];
    (server.url, server.slow_consumers) = ("http://nats;id".to_owned(), 1);
    server.leaf_nodes.push("nats-us".to_owned());
    let answers = check::run(&evidence);
    for (code, command) in [
        ("BROK-014", "curl 'http://nats;id/connz?state=closed'"),
        ("BROK-015", "curl 'http://nats;id/leafz'"),
        ("BROK-020", "choria inventory 'web1;id'"),
    ] {
        let next = answer_of(&answers, code).outcome.findings[0].next.as_ref().unwrap();
        assert!(next.to_string().contains(command), "{next}");
    }
}

/// Gateways list only the collectives that their region exports.
#[test]
fn nodes_that_only_gateways_list_may_be_in_more_collectives() {
    let mut evidence = good::evidence();
    evidence.servers.retain(|server| server.region != "us");
    let node = NodeView {
        name: "n1.us.example.net".to_owned(),
        state: NodeState::Connected,
        collectives: vec!["web".to_owned()],
        server: String::new(),
        since_secs: 0,
        seen_secs: 0,
        changed_ms: 0,
        details: None,
        duplicate: false,
    };
    evidence.listed.regions.push(RegionNodes {
        region: "us".parse().unwrap(),
        gateway: "us-1".parse().unwrap(),
        read: Duration::ZERO,
        problem: String::new(),
        nodes: vec![node],
        silent: BTreeSet::new(),
    });
    let state = |evidence: &Evidence| answer_of(&check::run(evidence), "E2E-009").outcome.state();
    assert_eq!(state(&evidence), State::Warning, "the region exports the collective");
    for asked in &mut evidence.asked {
        let regions = asked.report.core.regions.iter_mut();
        let us = regions.filter(|region| region.region.as_str() == "us");
        us.for_each(|region| region.collectives = vec!["web".to_owned()]);
    }
    assert_eq!(state(&evidence), State::Unknown);
}

#[test]
fn monitoring_ports_are_not_called_missing_if_none_was_asked() {
    let mut evidence = good::evidence();
    evidence.servers.clear();
    let line = |evidence: &Evidence| answer_of(&check::run(evidence), "BROK-011").outcome.line();
    assert_eq!(line(&evidence), "no monitoring port of a broker answered");
    for asked in &mut evidence.asked {
        asked.report.daemon.settings.monitors.clear();
    }
    assert_eq!(line(&evidence), "[broker] monitors is empty");
}

#[test]
fn a_problem_fails_and_a_warning_only_the_strict() {
    let exit = |evidence: &Evidence, strict| check::exit(&check::run(evidence), strict);
    let mut evidence = good::evidence();
    assert_eq!(exit(&evidence, true), Exit::Good);
    evidence.version = "0.0.1".to_owned();
    assert_eq!(exit(&evidence, false), Exit::Good);
    assert_eq!(exit(&evidence, true), Exit::Warning);
    evidence.expect_regions = Some(7);
    assert_eq!(exit(&evidence, false), Exit::Problem);
}

#[test]
fn slow_dns_fails_the_strict_only_if_look_ups_fail() {
    for (answered_after, exit) in
        [(Some(std::time::Duration::from_secs(5)), Exit::Good), (None, Exit::Warning)]
    {
        let mut evidence = good::evidence();
        let look_up = antiphon_admin::SlowLookUp {
            answered_after,
            has_addresses: true,
            ..Default::default()
        };
        cases::first(&mut evidence).daemon.host.dns = Some(look_up);

        let answers = check::run(&evidence);

        assert_eq!(failed(&answers), BTreeSet::from(["RUNT-050"]));
        assert_eq!(check::exit(&answers, true), exit);
    }
}

#[test]
fn a_single_gateway_is_judged_by_what_it_knows() {
    let mut evidence = good::evidence();
    evidence.asked.truncate(1);
    evidence.whole = false;
    assert_eq!(failed(&check::run(&evidence)), BTreeSet::new());
}

#[test]
fn gateways_of_one_region_must_trust_the_same_cas() {
    let broken = |change: fn(&mut TrustFacts)| {
        let mut evidence = good::evidence();
        let region = |asked: &GatewayAnswer| asked.report.core.region.clone();
        let first = region(&evidence.asked[0]);
        let mut same = evidence.asked.iter_mut().filter(|asked| region(asked) == first);
        change(&mut same.nth(1).unwrap().report.daemon.trust);
        failed(&check::run(&evidence))
    };
    assert!(broken(|trust| trust.broker[0].fingerprint = "33cc".to_owned()).contains("IDENT-004"));
    let callers = broken(|trust| {
        trust.callers.as_mut().unwrap().authorities[0].fingerprint = "33cc".to_owned();
    });
    assert!(callers.contains("IDENT-010"));
}

/// Returns the codes and severities of the findings for a ping from `ap` to `eu` without an answer.
fn of_silence(cause: fn(&mut Evidence)) -> Vec<(&'static str, State)> {
    let mut evidence = good::evidence();
    cause(&mut evidence);
    let mut pairs = evidence.pairs.iter_mut();
    let pair = pairs.find(|pair| (pair.from.as_str(), pair.to.as_str()) == ("ap", "eu"));
    pair.unwrap().proof = Proof::Silence { known: 2 };
    let answers = check::run(&evidence);
    let found = answers.iter().filter(|answer| !answer.outcome.findings.is_empty());
    found.map(|answer| (answer.check.code, answer.outcome.state())).collect()
}

#[test]
fn a_ping_without_an_answer_is_reported_by_its_cause() {
    assert_eq!(of_silence(|_| {}), [("E2E-001", State::Problem)]);
    let not_vouched = of_silence(|evidence| {
        cases::own_cas(evidence);
        cases::forget_callers(evidence, "eu", "ap");
    });
    assert_eq!(not_vouched, [("IDENT-004", State::Problem)]);
    let denied = of_silence(|evidence| {
        let reason = DropReason::PolicyAccept;
        let subject = "mcollective.broadcast.agent.discovery";
        cases::drop_now(&mut evidence.asked[0].report, reason, Some("eu"), subject);
    });
    assert_eq!(denied, [("POLI-012", State::Warning)]);
    let other_request_denied = of_silence(|evidence| {
        let reason = DropReason::PolicyAccept;
        let subject = "mcollective.broadcast.agent.shell";
        cases::drop_now(&mut evidence.asked[0].report, reason, Some("eu"), subject);
    });
    assert!(other_request_denied.contains(&("E2E-001", State::Problem)));
    let exported_nowhere = of_silence(|evidence| {
        evidence.client.collective = "nowhere".to_owned();
    });
    assert!(exported_nowhere.contains(&("E2E-001", State::Problem)), "{exported_nowhere:?}");
    let lost = of_silence(|evidence| {
        for asked in &mut evidence.asked {
            let gateways = asked.report.core.gateways.iter_mut();
            gateways.filter(|one| one.region.as_str() == "eu").for_each(|one| one.broker = None);
        }
    });
    assert_eq!(lost, [("MEMB-013", State::Problem)]);
}

#[test]
fn the_clock_that_differs_from_the_others_is_named() {
    let mut evidence = good::evidence();
    evidence.asked[3].report.at += Duration::from_secs(600);
    let name = evidence.asked[3].report.core.gateway.to_string();
    let answers = check::run(&evidence);
    let clocks = answer_of(&answers, "RUNT-007");
    let expected = format!("the clock of {name} is 10m ahead of the others");
    assert_eq!(clocks.outcome.line(), expected);
}

#[test]
fn releases_with_a_two_digit_minor_number_are_the_later_ones() {
    let beside = |older: &str| {
        let mut evidence = good::evidence();
        for asked in &mut evidence.asked {
            let is_older = asked.report.core.gateway.as_str() == "us-2";
            asked.report.daemon.version = if is_older { older } else { "0.10.0" }.to_owned();
        }
        check::run(&evidence)
    };
    let findings = |answers: &[Answer], code| format!("{:?}", answer_of(answers, code).outcome);

    let (previous, earlier) = (beside("0.9.0"), beside("0.8.0"));

    assert!(!failed(&previous).contains("VERS-002"));
    assert!(findings(&previous, "VERS-001").contains("0.9.0 at us-2; 0.10.0 at ap-1"));
    let too_old = "us-2 runs 0.8.0, more than one release before the 0.10 of others";
    assert!(findings(&earlier, "VERS-002").contains(too_old));
}

#[test]
fn a_report_of_an_older_gateway_is_unknown_rather_than_wrong() {
    let mut evidence = good::evidence();
    for asked in &mut evidence.asked {
        let daemon = &mut asked.report.daemon;
        daemon.settings = antiphon_admin::Settings::default();
        daemon.trust = antiphon_admin::TrustFacts::default();
        daemon.process = antiphon_admin::ProcessFacts::default();
    }
    assert_eq!(failed(&check::run(&evidence)), BTreeSet::new());
}

#[test]
fn the_documentation_is_made_from_the_checks() {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/checks.md");
    let page = docs::page();
    if std::env::var_os("UPDATE").is_some_and(|value| value == "1") {
        std::fs::write(&path, &page).unwrap();
    }
    let written = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(written == page, "docs/checks.md is not what the checks say: UPDATE=1 writes it");
    for check in check::all() {
        let (_, anchor) =
            check.anchor().split_once('#').map(|(_, one)| ((), one.to_owned())).unwrap();
        let head = format!("\n### {}\n", anchor.to_uppercase());
        assert!(page.contains(&head), "{anchor}");
    }
}
