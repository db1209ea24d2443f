//! A join of which only one side is installed.

use antiphon_admin::Setup;
use antiphon_cli::{
    Exit,
    check::{self, Evidence, State},
};
use antiphon_core::{Absence, AbsenceCause};

use super::{
    answer_of,
    cases::{self, NOW, first},
    failed, good,
};

/// Returns the gateway `eu-1`, whose only peer `us` refuses the connection.
fn one_side() -> Evidence {
    let mut evidence = good::evidence();
    evidence.asked.truncate(1);
    evidence.servers.retain(|server| server.region == "eu");
    evidence.pairs.clear();
    (evidence.expect_regions, evidence.expect_gateways) = (None, None);
    let report = first(&mut evidence);
    let core = &mut report.core;
    core.is_uncompared = true;
    core.links.clear();
    core.gateways.retain(|member| member.gateway.as_str() == "eu-1");
    core.gateways[0].adjacencies.clear();
    core.regions.retain(|view| view.region.as_str() != "ap");
    for view in &mut core.regions {
        (view.gateways, view.usable, view.route) = (1, u64::from(view.ours), None);
        let cause = AbsenceCause::NeverLinked;
        view.absence = (!view.ours).then_some(Absence { since: NOW, cause, is_away: false });
    }
    let settings = &mut report.daemon.settings;
    settings.setup = Some(Setup::Installer);
    settings.servers.truncate(1);
    settings.named_hosts = vec!["eu-1.example.net".to_owned()];
    settings.named_regions = ["eu", "us"].map(|name| name.parse().unwrap()).into();
    settings.federation = ["eu", "us"].map(|name| (name.to_owned(), name.parse().unwrap())).into();
    cases::dial(report, None, false);
    evidence
}

#[test]
fn missing_peer_is_reported_once_with_the_reason_and_both_cures() {
    let answers = check::run(&one_side());

    assert_eq!(failed(&answers), ["MEMB-013"].into());
    assert_eq!(check::exit(&answers, false), Exit::Problem);
    let finding = &answer_of(&answers, "MEMB-013").outcome.findings[0];
    assert!(
        finding.text.starts_with("region us ") && finding.text.contains("no answer"),
        "{finding:?}"
    );
    let advice = finding.next.as_ref().unwrap().to_string();
    assert!(advice.starts_with("install or start") && advice.ends_with("--remove us"), "{advice}");
    for code in ["MEMB-007", "POLI-007", "POLI-010", "RUNT-030"] {
        let outcome = &answer_of(&answers, code).outcome;
        assert_eq!(outcome.state(), State::Unknown, "{code}");
        assert!(outcome.line().contains("see MEMB-013"), "{code}: {outcome:?}");
    }
}

#[test]
fn refusal_and_silent_sibling_are_faults_of_their_own() {
    let (mut refused, mut sibling) = (one_side(), one_side());
    first(&mut refused).daemon.troubles.dials[0].refused = true;
    let daemon = &mut first(&mut sibling).daemon;
    daemon.settings.named_hosts.push("eu-2.example.net".to_owned());
    daemon.troubles.dials[0].endpoint = "eu-2.example.net:7440".to_owned();

    for evidence in [refused, sibling] {
        assert!(failed(&check::run(&evidence)).contains("MEMB-007"));
    }
}
