//! The commands in a large fabric: what is healthy is counted, and what is not is listed.

mod console;
mod fabric;

use std::{collections::BTreeSet, process::Command};

use antiphon_admin::Report;
use antiphon_cli::{
    check::{self, Evidence},
    drawing::{self, Topology},
    source::spokes::hide_other_spokes,
    top::State,
};
use antiphon_core::{Absence, AbsenceCause};

use self::fabric::Star;
use crate::top::{press, screen};

/// The lines of a small terminal.
const SCREEN: usize = 24;

/// Returns a function that runs a command on an archive of the fabric, on 80 columns, and returns
/// its standard output.
fn commands(star: &Star) -> impl Fn(&str) -> String + use<> {
    let file = star.file();
    move |line| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
        command.args(line.split(' ')).arg("--archive").arg(file.path());
        let output = command.env_clear().env("COLUMNS", "80").output().unwrap();
        assert!(matches!(output.status.code(), Some(0 | 2)), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}

fn findings(evidence: &Evidence) -> Vec<String> {
    let answers = check::run(evidence).into_iter();
    let findings = answers.flat_map(|answer| {
        let code = answer.check.code;
        answer.outcome.findings.into_iter().map(move |finding| format!("{code} {}", finding.text))
    });
    findings.collect()
}

mod slow {
    use super::*;

    #[test]
    fn check_finds_nothing_between_spokes() {
        for spokes in [2, 1000] {
            let found = findings(&Star::new(spokes, 0).evidence());
            assert!(
                found.is_empty(),
                "{} findings: {:?}",
                found.len(),
                &found[..found.len().min(9)]
            );
        }
    }
}

#[test]
fn sites_that_are_away_change_no_result_of_a_check() {
    let results = |star: Star| {
        let mut evidence = star.evidence();
        evidence.set_aside_absent();
        evidence.expect_regions = Some(49);
        evidence.expect_gateways = Some(98);
        // Without any site, the checks that compare regions do not apply.
        let is_alone = evidence
            .asked
            .iter()
            .all(|it| it.report.core.region == evidence.asked[0].report.core.region);
        let unknown = check::run(&evidence).into_iter().filter(|it| {
            if is_alone { it.outcome.gap().is_some() } else { it.outcome.unknown.is_some() }
        });
        (findings(&evidence), unknown.map(|answer| answer.check.code).collect::<BTreeSet<_>>())
    };
    let (findings, unknown) = results(Star::new(48, 0));
    for away in [5, 48] {
        let at_night = results(Star::at_night(48, away));
        assert_eq!(at_night.0, findings, "{away}");
        assert!(at_night.1.is_subset(&unknown), "{away}: {:?}", &at_night.1 - &unknown);
    }
}

#[test]
fn check_reports_a_site_that_only_a_sibling_has_refused() {
    let mut evidence = Star::at_night(48, 5).evidence();
    let site = &mut evidence.asked[1].report.core.regions[1];
    let cause = AbsenceCause::Refused;
    site.absence = site.absence.map(|absence| Absence { cause, is_away: false, ..absence });
    evidence.set_aside_absent();
    let found = findings(&evidence);
    let is_named = |text: &String| text.contains("s0001") && text.contains("its links are refused");
    assert!(found.iter().any(is_named), "{found:?}");
    assert!(!found.iter().any(|text| text.contains("s0002")), "{found:?}");
}

#[test]
fn sites_that_are_away_take_one_line_and_are_complete_in_json() {
    let run = commands(&Star::at_night(48, 5));
    let status = run("status");
    assert!(status.contains("5 sites away: s0001, s0002, s0003, s0004, s0005"), "{status}");
    assert!(status.contains("43 of 48") && status.trim_end().ends_with("good"), "{status}");
    for command in ["links", "gateways", "regions"] {
        let text = run(command);
        assert!(text.lines().count() < 10 && text.matches("away").count() > 0, "{text}");
    }
    for command in ["status", "regions", "topology", "check"] {
        let document: serde_json::Value =
            serde_json::from_str(&run(&format!("{command} -o json"))).unwrap();
        let absent = document["absent"].as_array().unwrap();
        assert_eq!((absent.len(), &absent[4]["state"]), (5, &"away".into()), "{command}");
    }
    assert_eq!(run("links -o json").matches("\"suspect\"").count(), 97);
}

#[test]
fn a_lost_region_stays_a_problem_in_the_picture_after_its_adverts_expire() {
    let mut core = Star::new(3, 1).archive().reports.remove(0).core;
    for state in [Some(antiphon_core::GatewayState::Active), None] {
        let lost = core.gateways.iter_mut().filter(|member| member.region.as_str() == "s0001");
        lost.for_each(|member| member.state = state);
        let region = Topology::new([&core]).regions.remove(1);
        assert_eq!((region.mark, region.gateways[0].state), (drawing::Mark::Problem, "lost"));
    }
}

#[test]
fn check_knows_the_spokes_without_the_configuration_of_their_hub() {
    let mut evidence = Star::new(2, 0).evidence();
    evidence.asked[0].report.core.spokes.regions.clear();
    assert_eq!(findings(&evidence), [""; 0]);
}

#[test]
fn check_reports_the_same_sites_if_they_are_no_spokes() {
    let mut evidence = Star::new(2, 0).evidence();
    for asked in &mut evidence.asked {
        asked.report.core.spokes.regions.clear();
        asked.report.core.regions.iter_mut().for_each(|view| view.spoke = false);
    }
    let found = findings(&evidence);
    let codes: BTreeSet<&str> = found.iter().filter_map(|text| text.split(' ').next()).collect();
    assert!(codes.is_superset(&["MEMB-008", "MEMB-014", "POLI-011"].into()), "{found:?}");
}

#[test]
fn check_accepts_one_gateway_at_a_spoke_but_not_at_the_hub() {
    let mut evidence = Star::new(2, 0).evidence();
    for Report { core, .. } in evidence.asked.iter_mut().map(|asked| &mut asked.report) {
        core.gateways.retain(|member| member.gateway.as_str().ends_with("-1"));
        // A single server would excuse the single gateway anywhere.
        core.interest.servers = 3;
    }
    let mut found = findings(&evidence);
    found.retain(|text| text.starts_with("MEMB-012"));
    assert_eq!(found, ["MEMB-012 region hub has a single working gateway"]);
}

#[test]
fn check_at_a_spoke_ignores_other_spokes() {
    let mut evidence = Star::new(3, 1).evidence();
    assert!(findings(&evidence).iter().any(|text| text.contains("s0001")));
    evidence.silent.clear();
    evidence.asked.retain(|asked| asked.report.core.region.as_str() != "s0002");
    evidence.asked.reverse();
    let own = evidence.asked[0].report.core.clone();
    for asked in &mut evidence.asked {
        asked.report.daemon.settings.named_regions.insert("s0002".parse().unwrap());
        hide_other_spokes(&own, &mut asked.report);
    }
    assert_eq!(findings(&evidence), [""; 0]);
    let gaps = check::run(&evidence).into_iter().filter_map(|answer| answer.outcome.unknown);
    assert_eq!(gaps.filter(|gap| gap.contains("s0002")).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn tables_fit_a_screen_and_name_what_is_lost() {
    let run = commands(&Star::new(100, 2));
    for line in ["status", "status --all-gateways", "regions", "topology", "check"] {
        let text = run(line);
        assert!(text.lines().count() < SCREEN, "{line}:\n{text}");
        assert!(text.contains("s0002") && !text.contains("s0050"), "{line}:\n{text}");
    }
    assert!(run("regions").contains("98 other regions"));
}

#[test]
fn options_and_documents_list_every_region() {
    let run = commands(&Star::new(40, 38));
    assert!(run("status").contains("38 regions are lost"));
    assert!(run("check").lines().count() < SCREEN);
    for line in ["status -o wide", "check -o wide", "check -o json"] {
        assert!(run(line).contains("region s0038"), "{line}");
    }
    for line in ["regions -o wide", "regions --sort cost", "regions -o json", "topology -o wide"] {
        assert!(run(line).contains("s0040"), "{line}");
    }
}

#[test]
fn picture_has_a_limited_number_of_boxes() {
    let archive = Star::new(1000, 30).archive();
    let picture = drawing::svg(&Topology::new([&archive.reports[0].core]));
    assert_eq!(picture.matches("class=\"region\"").count(), 11);
    for text in ["region hub", "region s0008", "22 more with faults", "970 healthy regions"] {
        assert!(picture.contains(text), "{text}");
    }
}

#[test]
fn top_counts_healthy_rows_until_the_user_filters() {
    let mut state = State::default();
    state.take(Star::new(100, 1).view());
    for (key, rest) in [("1", "100 other regions"), ("2", "198 other gateways"), ("3", "link ends")]
    {
        press(&mut state, key);
        let text = screen(&state, 160, 24);
        let (_, body) = text.split_once('\n').unwrap();
        assert!(body.contains("s0001") && body.contains(rest) && !body.contains("s0002"), "{text}");
    }
    press(&mut state, "1/s0050\n");
    assert!(screen(&state, 80, 24).contains("reachable"));
}
