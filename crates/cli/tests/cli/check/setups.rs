//! Advice for gateways that the installer or the chart has set up.

use std::time::Duration;

use antiphon_admin::Setup;
use antiphon_cli::Exit;
use antiphon_cli::check::{self, Evidence, evidence::Copies, show::Checked};

use super::{
    cases::{self, NOW, first},
    good,
    named_hosts::failing,
    shown::checked_without_answers,
};

fn short(mut evidence: Evidence, setup: Setup) -> String {
    for asked in &mut evidence.asked {
        let settings = &mut asked.report.daemon.settings;
        settings.setup = Some(setup);
        settings.named_hosts = vec!["b1".into(), "b2".into()];
    }
    Checked { answers: check::run(&evidence), ..checked_without_answers() }.short()
}

#[test]
fn advice_uses_only_the_words_of_the_setup() {
    for (setup, foreign) in [(Setup::Installer, "helm"), (Setup::Chart, "--install")] {
        for (code, damage) in cases::running() {
            let mut evidence = good::evidence();
            damage(&mut evidence);
            let text = short(evidence, setup);
            // Neither tool sets up sites.
            let keys =
                ["[identity] names", "[link] seeds"].into_iter().filter(|_| code != "MEMB-017");
            for word in keys.chain([foreign]) {
                assert!(!text.contains(word), "{setup:?}: {text}");
            }
        }
    }
}

#[test]
fn silent_peer_may_be_behind_a_cut_line() {
    for (setup, removal) in [
        (Setup::Installer, "antiphon config new --install --remove us-1.example.net\n"),
        (Setup::Chart, "remove us-1.example.net from peers"),
        (Setup::Manual, "[link] seeds"),
    ] {
        let text = short(failing("MEMB-007"), setup);
        assert!(text.contains("check the network") && text.contains(removal), "{text}");
        assert!(!text.contains("start"), "{text}");
    }
}

#[test]
fn cluster_without_monitors_is_advised_to_run_the_installer() {
    let mut evidence = good::evidence();
    evidence.servers.clear();
    let settings = &mut first(&mut evidence).daemon.settings;
    settings.monitors.clear();
    settings.named_hosts = vec!["b1".into(), "b2".into()];

    assert_eq!(check::exit(&check::run(&evidence), true), Exit::Good);
    let text = short(evidence.clone(), Setup::Installer);
    assert!(text.contains("BROK-019 warning"), "{text}");
    assert!(text.contains("run antiphon config new --install\n"), "{text}");
    assert!(!short(evidence, Setup::Chart).contains("BROK-019 warning"));
}

#[test]
fn command_for_another_collective_keeps_the_present_ones() {
    let text = short(failing("POLI-017"), Setup::Installer);
    assert!(text.contains("--install --collective mcollective --collective playground"), "{text}");
}

#[test]
fn certificate_of_the_gateway_itself_is_renewed_by_the_command() {
    let mut evidence = good::evidence();
    first(&mut evidence).daemon.certificate.not_after = NOW + Duration::from_secs(9 * 86_400);
    assert!(short(evidence.clone(), Setup::Installer).contains("Puppet agent"));

    first(&mut evidence).daemon.trust.own_names = vec!["b1.antiphon".into()];

    let text = short(evidence, Setup::Installer);
    assert!(
        text.contains("clean --certname b1.antiphon")
            && text.contains("--install --renew-certificate"),
        "{text}"
    );
}

#[test]
fn weakened_guards_are_advice_with_the_whole_command() {
    for (code, cure) in [
        ("BROK-043", "antiphon config new --install --may-lose SHARE"),
        ("BROK-044", "antiphon config new --install --known-for TIME"),
        ("IDENT-032", "antiphon config new --install --apply-whitelist"),
        ("IDENT-033", "antiphon config new --install --own-certificate"),
        ("IDENT-034", "systemctl start antiphon-certificates"),
    ] {
        assert_eq!(check::exit(&check::run(&failing(code)), true), Exit::Good);
        assert!(short(failing(code), Setup::Installer).contains(cure), "{code}");
    }
}

#[test]
fn shared_ca_is_advice_in_a_running_fabric_and_before_a_start_if_hosts_are_named() {
    let mut evidence = failing("IDENT-014");
    let mut before_start = super::preflight::good();
    before_start.tried.shared_cas = first(&mut evidence).daemon.trust.shared_cas.clone();
    for (hosts, regions, exit) in [
        (vec!["b1".to_owned()], vec!["eu"], Exit::Warning),
        (Vec::new(), vec!["us"], Exit::Warning),
        (vec!["b1".to_owned()], vec!["eu", "us"], Exit::Good),
    ] {
        for settings in
            [&mut first(&mut evidence).daemon.settings, &mut before_start.tried.settings]
        {
            settings.named_hosts.clone_from(&hosts);
            settings.named_regions = regions.iter().map(|name| name.parse().unwrap()).collect();
        }

        assert_eq!(check::exit(&check::run(&evidence), true), Exit::Good);
        assert_eq!(check::exit(&check::run_preflight(&before_start), true), exit);
    }
    let text = short(evidence, Setup::Installer);
    assert!(text.contains("several regions: eu, us -> nothing, if these regions share"), "{text}");
}

#[test]
fn transit_is_advised_unless_teams_are_separate() {
    let mut evidence = good::evidence();
    for asked in &mut evidence.asked {
        asked.report.daemon.settings.transit = false;
        asked.report.core.regions.iter_mut().for_each(|view| view.transit = false);
    }
    assert_eq!(check::exit(&check::run(&evidence), true), Exit::Good);
    assert!(short(evidence.clone(), Setup::Installer).contains("--install --transit"));
    assert!(short(evidence.clone(), Setup::Chart).contains("transit: true"));

    evidence.asked.iter_mut().for_each(|asked| asked.report.daemon.settings.separate_teams = true);

    assert!(!short(evidence, Setup::Installer).contains("transit"));
}

#[test]
fn only_gateway_behind_a_cut_line_needs_no_second_one() {
    let mut evidence = failing("MEMB-012");
    evidence.asked.retain(|asked| asked.report.core.region.as_str() != "us");
    evidence.silent.insert("us-1".to_owned(), "no answer".to_owned());

    let text = short(evidence, Setup::Installer);

    assert!(text.contains("MEMB-016 warning") && !text.contains("start"), "{text}");
}

#[test]
fn renewals_that_a_purge_has_ended_are_advice() {
    let mut evidence = good::evidence();
    evidence.copies = Some(Copies::WithoutSources("sources.toml".into()));

    assert_eq!(check::exit(&check::run(&evidence), true), Exit::Good);
    let text = short(evidence, Setup::Installer);
    assert!(text.contains("is missing -> run antiphon config new --install\n"), "{text}");
}

#[test]
fn name_of_a_pod_is_not_blamed_on_the_advertised_hosts() {
    for (_, damage) in cases::running().into_iter().filter(|(code, _)| *code == "LINK-006") {
        let mut evidence = good::evidence();
        damage(&mut evidence);
        assert!(short(evidence.clone(), Setup::Chart).contains("exposure.hosts"));

        let pods =
            ["eu-1", "us-1"].map(|name| (name.parse().unwrap(), format!("{name}.pods:7440")));
        for asked in &mut evidence.asked {
            asked.report.daemon.settings.dial.extend(pods.clone());
        }

        let text = short(evidence, Setup::Chart);
        assert!(text.contains("cluster's DNS") && !text.contains("exposure.hosts"), "{text}");
    }
}

#[test]
fn closed_readers_are_advice_even_without_monitors() {
    let mut evidence = good::evidence();
    evidence.servers.clear();
    first(&mut evidence).daemon.troubles.connection_limit = Some("full".to_owned());

    assert_eq!(check::exit(&check::run(&evidence), true), Exit::Good);
    assert!(short(evidence, Setup::Manual).contains("BROK-018 warning"));
}

#[test]
fn each_cause_of_waiting_searches_is_advice_and_is_named_once() {
    let mut evidence = good::evidence();
    evidence.servers[0].search_hindrance = Some("has a leaf connection".to_owned());
    let (age, reason) = (std::time::Duration::ZERO, "a consequence".to_owned());
    for asked in &mut evidence.asked {
        let report = &mut asked.report;
        report.daemon.unread_servers = (report.core.region.as_str() == "us").then_some(1);
        if report.core.region.as_str() != "eu" {
            let delayed = antiphon_admin::DelayedSearches { age, reason: reason.clone() };
            report.daemon.troubles.delayed_searches = Some(delayed);
        }
    }

    assert_eq!(check::exit(&check::run(&evidence), true), antiphon_cli::Exit::Good);
    let text = short(evidence, Setup::Manual);
    assert!(text.contains("server nats-ap of region ap has a leaf connection"), "{text}");
    assert!(text.contains("monitoring endpoint of 1 server in region us"), "{text}");
    assert!(!text.contains(&reason), "{text}");
}
