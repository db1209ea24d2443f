//! Tests the steps that the installer prints for other machines.

use antiphon_admin::{DialCause, Report, Setup};
use antiphon_core::{Absence, AbsenceCause};

use super::*;
use crate::installer::{
    apply::Running,
    links::{Link, LinkFailure, LinkState},
    read::peering::Peering,
    report::{steps, unadmitted},
};

const ADD_AP: &str = "--peer ap=broker.ap.example.net";
const US: &str = "broker.us.example.net";

pub(super) fn report_with_seeds(seeds: &[&str]) -> Report {
    let mut report: Report =
        serde_json::from_slice(include_bytes!("../../../tests/golden/report.json")).unwrap();
    let settings = &mut report.daemon.settings;
    settings.setup = Some(Setup::Installer);
    settings.named_hosts = vec![US.to_owned()];
    settings.seeds = seeds.iter().map(|host| format!("{host}:7440")).collect();
    report
}

/// Returns a gateway that has links with all peers, except for those of a region without gateways.
pub(super) fn running(peering: &Peering, uninstalled: &str) -> Running {
    let links = peering.options.gateways().map(|(region, address)| {
        let state = if region.as_str() == uninstalled {
            LinkState::Failed(LinkFailure { cause: DialCause::NotListening, reason: String::new() })
        } else {
            LinkState::Up
        };
        Link { region: region.clone(), address: address.clone(), state }
    });
    Running {
        standby_steps: None,
        report: report_with_seeds(&[]),
        reload: None,
        links: links.collect(),
        others: [].into(),
    }
}

/// Returns a gateway whose siblings and whose peers in `us` are not installed yet.
pub(super) fn first_of_cluster(peering: &Peering) -> Running {
    let mut running = running(peering, "us");
    running.report.core.links.clear();
    running
}

async fn peering(machine: &Machine, options: &str) -> Box<Peering> {
    machine.plan(options).await.unwrap().peering.unwrap()
}

#[tokio::test]
async fn third_region_starts_after_all_others_admit_it() {
    let machine = Machine::new("");
    machine.install(&format!("{JOIN} --sibling b2.example.net")).await;
    let peering = peering(&machine, ADD_AP).await;

    let steps = steps::describe(&peering, &running(&peering, "ap"));

    assert_eq!(
        steps[1..3],
        [
            "1. As root on b2.example.net, broker.us.example.net, run:\n  \
             antiphon config new --install --peer ap=broker.ap.example.net",
            "2. As root on broker.ap.example.net, run:\n  antiphon config new --install --region ap \
             --peer eu=b2.example.net,broker.eu.example.net --peer us=broker.us.example.net",
        ]
    );
}

#[tokio::test]
async fn machine_is_named_until_it_admits_the_new_region() {
    let machine = Machine::new("");
    machine.install(&format!("{JOIN} {ADD_AP}")).await;
    let peering = peering(&machine, "").await;
    for (seeds, setup, step) in [
        (&[][..], Setup::Installer, "1. As root on broker.us.example.net, run"),
        (&[], Setup::Chart, "1. Add ap to the configuration of broker.us.example.net"),
        (&["broker.ap.example.net"], Setup::Installer, "As root on broker.ap.example.net, run"),
    ] {
        let mut running = running(&peering, "ap");
        let mut us = report_with_seeds(seeds);
        us.daemon.settings.setup = Some(setup);
        running.others.insert(US.to_owned(), us);

        let steps = steps::describe(&peering, &running);

        assert!(steps.iter().any(|line| line.starts_with(step)), "{steps:?}");
    }
}

#[tokio::test]
async fn removal_is_repeated_on_all_other_brokers() {
    let machine = Machine::new("");
    machine
        .install(&format!(
            "--region eu --peer us=b2.us.example.net,{US} {ADD_AP} --sibling b2.example.net"
        ))
        .await;
    let all = "b2.example.net, b2.us.example.net, broker.us.example.net";
    for (options, hosts) in [
        ("--remove ap", all),
        ("--remove ap --peer asia=broker.ap.example.net", all),
        (
            "--remove b2.us.example.net",
            "b2.example.net, broker.ap.example.net, broker.us.example.net",
        ),
    ] {
        let peering = peering(&machine, options).await;

        let steps = steps::describe(&peering, &running(&peering, ""));

        let step = format!("As root on {hosts}, run:\n  antiphon config new --install {options}");
        assert_eq!(steps[0], step);
    }
}

#[tokio::test]
async fn machine_is_named_until_it_has_removed_the_region() {
    let machine = Machine::new("");
    machine.install(&format!("{JOIN} {ADD_AP}")).await;
    machine.install("--remove ap").await;
    let peering = peering(&machine, "--remove ap").await;
    for (region, setup, step) in [
        ("ap", Setup::Installer, Some("As root on broker.us.example.net, run")),
        ("ap", Setup::Chart, Some("Remove ap from the configuration of broker.us.example.net")),
        ("eu", Setup::Installer, None),
    ] {
        let mut running = running(&peering, "");
        let mut us = report_with_seeds(&[]);
        us.daemon.settings.setup = Some(setup);
        us.daemon.settings.named_regions = [region.parse().unwrap()].into();
        running.others.insert(US.to_owned(), us);

        let steps = steps::describe(&peering, &running);

        assert_eq!(steps.len(), usize::from(step.is_some()), "{steps:?}");
        assert!(steps.concat().starts_with(step.unwrap_or_default()), "{steps:?}");
    }
}

#[tokio::test]
async fn corrected_host_gets_no_step_to_remove_the_wrong_one() {
    let machine = Machine::new("");
    machine.install("--region eu --peer us=wrong.example.net,b2.us.example.net").await;
    let peering = peering(&machine, &format!("--remove wrong.example.net --peer us={US}")).await;

    let steps = steps::describe(&peering, &running(&peering, "us"));

    assert!(!steps.concat().contains("--remove wrong"), "{steps:?}");
}

#[tokio::test]
async fn steps_supply_the_ca_of_a_new_region_to_the_others() {
    let machine = Machine::new("");
    machine.install(JOIN).await;
    let options = machine.with_ca("ap", &Authority::new("Puppet CA: ap").pem());
    let peering = peering(&machine, &options).await;

    let steps = steps::describe(&peering, &running(&peering, "ap"));

    assert!(steps[1].contains("Server of ap") && steps[1].contains("brokers of us"), "{steps:?}");
    assert!(steps[1].ends_with("--peer-ca ap=ap-ca.pem --same-team"), "{steps:?}");
    assert!(steps[2].ends_with("--peer-ca us=us-ca.pem --same-team"), "{steps:?}");
    assert!(steps[2].contains("> eu-ca.pem") && steps[2].contains("> us-ca.pem"), "{steps:?}");
}

#[tokio::test]
async fn step_for_the_peer_names_an_unusual_port() {
    let machine = Machine::new("");
    let peering = peering(&machine, "--region eu --peer us=a.example.net,b.example.net:443").await;

    let text = steps::describe(&peering, &running(&peering, "us")).remove(0);

    assert!(text.ends_with("On b.example.net, add: --advertise b.example.net:443"), "{text}");
    assert_eq!(text.matches("--advertise").count(), 1, "{text}");
}

#[tokio::test]
async fn region_that_is_not_installed_yet_is_awaited_and_no_problem() {
    let machine = Machine::new("");
    let peering = peering(&machine, JOIN).await;
    for (cause, is_awaited) in [(AbsenceCause::NeverLinked, true), (AbsenceCause::Stopped, false)] {
        let mut running = running(&peering, "us");
        let regions = &mut running.report.core.regions;
        let us = regions.iter_mut().find(|view| view.region.as_str() == "us").unwrap();
        us.route = None;
        us.absence = Some(Absence { since: running.report.at, cause, is_away: false });

        let problems = report::problems(&running).join("\n");
        let step = report::last_step(Some(&running));

        assert_eq!(step.ends_with("reports region us as missing."), is_awaited, "{step}");
        assert_eq!(problems.contains("eu-1: region us"), !is_awaited, "{problems}");
    }
}

#[tokio::test]
async fn rebuilt_gateway_notes_later_regions_but_no_sites() {
    let machine = Machine::new("");
    let peering = peering(&machine, JOIN).await;
    let mut running = running(&peering, "");
    let mut us = report_with_seeds(&[]);
    us.core.links.retain(|link| link.region.as_str() == "eu");
    us.core.region = "us".parse().unwrap();
    for region in ["later", "shop"] {
        let mut link = us.core.links[0].clone();
        link.region = region.parse().unwrap();
        link.endpoint = format!("broker.{region}.example.net:7440");
        let mut view = us.core.regions[0].clone();
        view.region = link.region.clone();
        view.spoke = region == "shop";
        us.core.links.push(link);
        us.core.regions.push(view);
    }
    running.others.insert(US.to_owned(), us);

    let [note] = unadmitted::notes(&peering, &running).try_into().unwrap();

    assert!(note.starts_with("note: gateways of us link with region later"), "{note}");
    assert!(note.ends_with("--install --peer later=broker.later.example.net"), "{note}");
}
