//! Tests of the output of `antiphon check`: tables at two widths, and documents for programs.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
    time::Duration,
};

use antiphon_cli::output::summary::Detail;
use antiphon_cli::{
    check::{self, facts::Proof, junit, show::Checked},
    output::screen::Screen,
};
use antiphon_core::LinkStatus;
use serde_json::Value;

use super::{cases, good, preflight};

/// Returns the results for a fabric with several faults.
fn checked() -> Checked {
    let mut evidence = good::evidence();
    evidence.expect_gateways = Some(7);
    evidence.silent.insert("us-2".to_owned(), "no answer within 5s".to_owned());
    evidence.servers[0].ping_interval = Duration::from_secs(120);
    evidence.pairs[0].proof = Proof::Silence { known: 2 };
    evidence.pairs[1].proof = Proof::Nothing { reason: "no client in region ap".to_owned() };
    evidence.pairs[2].proof = Proof::Probe { took: Duration::from_millis(81) };
    evidence.pairs[3].proof = Proof::ProbeLost { reason: "us-1 <did> not \"answer\"".to_owned() };
    let report = &mut evidence.asked[0].report;
    report.core.links[4].state = LinkStatus::Down;
    report.core.links[4].reason =
        "data connection: TLS handshake: peer closed the connection without goodbye".to_owned();
    evidence.asked.retain(|asked| asked.report.core.gateway.as_str() != "us-2");
    let names = evidence.asked.iter().map(|asked| (asked.report.core.gateway.to_string(), None));
    let mut asked: BTreeMap<String, Option<String>> = names.collect();
    asked.insert("us-2".to_owned(), Some("no answer within 5s".to_owned()));
    let (pairs, answers) = (evidence.pairs.clone(), check::run(&evidence));
    Checked { asked, pairs, answers, ..checked_without_answers() }
}

pub(super) fn checked_without_answers() -> Checked {
    Checked {
        absent: Vec::new(),
        notes: Vec::new(),
        at: Duration::from_secs(good::AT),
        fabric: "acme".to_owned(),
        region: "eu".to_owned(),
        gateway: "eu-1".to_owned(),
        preflight: false,
        detail: Detail::Whole,
        asked: BTreeMap::new(),
        pairs: Vec::new(),
        answers: Vec::new(),
    }
}

/// Returns the text of a golden file. With `UPDATE=1`, writes the file first.
fn golden(name: &str, actual: &str) -> String {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name);
    if std::env::var_os("UPDATE").is_some_and(|value| value == "1") {
        fs::write(&path, actual).expect("golden files can be written");
    }
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

#[test]
fn the_table_is_as_recorded_and_fits_its_width() {
    for width in [80, 160] {
        let actual = checked().table(Screen { width: Some(width), colour: false });
        assert_eq!(actual, golden(&format!("check.{width}.txt"), &actual));
        for line in actual.lines() {
            assert!(line.chars().count() <= width.into(), "{width}: {line}");
        }
    }
}

#[test]
fn the_short_form_lists_each_finding_and_what_could_not_be_checked() {
    let checked = checked();
    let actual = checked.short();
    assert_eq!(actual, golden("check.short.txt", &actual));
    let lines = |word: &str| actual.lines().filter(|line| line.contains(word)).count();
    let (problems, warnings) = (lines(" problem: "), lines(" warning: "));
    let findings: usize = checked.answers.iter().map(|answer| answer.outcome.findings.len()).sum();
    assert_eq!(problems + warnings, findings);
    let counts = format!("{problems} problems, {warnings} warnings");
    assert!(actual.lines().last().unwrap().ends_with(&counts), "{actual}");
    assert_eq!(lines(" unknown: "), 1, "{actual}");
}

/// Operators read findings without the title of their check. Read each new line of the golden file
/// as if you knew nothing else.
#[test]
fn every_finding_is_as_recorded() {
    let running = cases::running().into_iter().map(|(code, broken)| {
        let mut evidence = good::evidence();
        broken(&mut evidence);
        (code, check::run(&evidence))
    });
    let before_start = preflight::cases().into_iter().map(|(code, broken)| {
        let mut evidence = preflight::good();
        broken(&mut evidence);
        (code, check::run_preflight(&evidence))
    });
    let lines = running.chain(before_start).filter_map(|(code, answers)| {
        let short = Checked { answers, ..checked_without_answers() }.short();
        Some(format!("{}\n", short.lines().find(|line| line.starts_with(code))?))
    });
    let actual: String = lines.collect::<BTreeSet<_>>().into_iter().collect();
    assert_eq!(actual, golden("check.findings.txt", &actual));
}

#[test]
fn faults_come_before_everything_else_and_causes_before_consequences() {
    let mut checked = checked();
    let mut evidence = good::evidence();
    for asked in &mut evidence.asked {
        let core = &mut asked.report.core;
        core.broker.up &= core.region.as_str() != "us";
        let members = core.gateways.iter_mut().filter(|one| one.region.as_str() == "us");
        members.for_each(|member| member.broker = Some(false));
    }
    checked.answers = check::run(&evidence);
    let codes: Vec<_> = checked.faults().iter().map(|answer| answer.check.code).collect();
    assert_eq!(codes, ["BROK-001", "MEMB-013"]);
    let table = checked.table(Screen { width: Some(160), colour: false });
    assert!(table.lines().nth(1).unwrap().starts_with("BROK-001"), "{table}");
}

#[test]
fn the_document_is_as_recorded() {
    let actual = serde_json::json!(antiphon_cli::check::document::document(&checked()));
    let text = golden("check.json", &format!("{actual:#}\n"));
    assert_eq!(actual, serde_json::from_str::<Value>(&text).unwrap());
}

#[test]
fn junit_is_as_recorded_and_counts_warnings_only_for_the_strict() {
    let (checked, count) = (checked(), |text: &str| text.matches("<failure").count());
    let actual = junit::document(&checked, false);
    assert_eq!(actual, golden("check.junit.xml", &actual));
    assert_eq!(count(&actual) as u64, checked.count(check::State::Problem));
    let strict = junit::document(&checked, true);
    let bad = checked.count(check::State::Problem) + checked.count(check::State::Warning);
    assert_eq!(count(&strict) as u64, bad);
}
