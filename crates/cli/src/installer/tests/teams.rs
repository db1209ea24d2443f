//! The callers of another CA get the rights of the region's own only by the operator's choice.

use super::*;
use crate::{Exit, installer::report::steps};

fn join(machine: &Machine, region: &str) -> String {
    machine.with_undecided_ca(region, &Authority::new(region).pem())
}

/// Returns the name under which the nodes see `admin`, for each entry of `[[vouch.callers]]`.
fn admins(config: &Config) -> Vec<String> {
    let entries = config.vouch.as_ref().unwrap().settings().callers.iter();
    entries.map(|entry| entry.names.fill("choria=admin")).collect()
}

#[tokio::test]
async fn first_ca_needs_a_choice() {
    let machine = Machine::new("");
    let options = join(&machine, "us");

    let failure = machine.plan(&options).await.err().unwrap();

    assert_eq!(failure.exit, Exit::Usage);
    for text in ["--same-team", "--separate-teams", "admin.mcollective.us"] {
        assert!(failure.to_string().contains(text), "{failure}");
    }
    assert!(!failure.to_string().contains("all peers"), "{failure}");
    assert_eq!(fs::read_dir(machine.place.path()).unwrap().count(), 0);
    let both = machine.error(&format!("{options} --same-team --separate-teams")).await;
    assert!(both.contains("cannot be used with"), "{both}");
}

#[tokio::test]
async fn further_ca_needs_a_choice_that_names_callers_and_routes() {
    let machine = Machine::new("");
    machine.install(&format!("{} --same-team", join(&machine, "us"))).await;
    let options = join(&machine, "ap");

    let error = machine.error(&options).await;
    let separate = machine.run(&format!("{options} --separate-teams")).await;

    for text in ["choria=*.mcollective of us would be renamed", "to and from ap, us"] {
        assert!(error.contains(text), "{error}");
    }
    assert_eq!(admins(&separate.config), ["choria=admin.us", "choria=admin.ap"]);
    assert!(separate.consequences.contains("to and from ap, us"), "{}", separate.consequences);
}

#[tokio::test]
async fn known_ca_keeps_the_names_without_a_choice() {
    for (choice, admin) in
        [("--same-team", "choria=admin"), ("--separate-teams", "choria=admin.us")]
    {
        let machine = Machine::new("");
        machine.install(&format!("{} {choice}", join(&machine, "us"))).await;

        for options in ["", "--force --region eu", ""] {
            let config = machine.install(&format!("{options} {}", join(&machine, "us"))).await;

            assert_eq!(admins(&config), [admin], "{choice}, then {options}");
        }
    }
}

#[tokio::test]
async fn renamed_region_needs_no_choice_but_a_returning_one_does() {
    let machine = Machine::new("");
    let options = join(&machine, "us");
    machine.install(&format!("{options} --same-team")).await;
    let file = machine.file("us.pem");

    let rename =
        format!("--remove us --peer usa=broker.us.example.net --peer-ca usa={}", file.display());
    assert_eq!(admins(&machine.install(&rename).await), ["choria=admin"]);

    machine.install("--remove usa").await;
    assert!(machine.error(&options).await.contains("--same-team"));
}

#[tokio::test]
async fn separate_teams_apply_to_a_further_ca_and_refuse_the_other_choice() {
    let machine = Machine::new("");
    machine.install(&format!("{JOIN} --separate-teams")).await;
    let options = join(&machine, "ap");

    let error = machine.error(&format!("{options} --same-team")).await;

    assert!(error.contains("this gateway has separate_teams"), "{error}");
    assert_eq!(admins(&machine.install(&options).await), ["choria=admin.ap"]);
    let afresh = machine.install(&format!("{options} --force --same-team")).await;
    assert_eq!(admins(&afresh), ["choria=admin"]);
}

#[tokio::test]
async fn separate_teams_set_by_hand_rename_only_new_callers() {
    let machine = Machine::new("");
    machine.install(&format!("{} --same-team", join(&machine, "us"))).await;
    machine.edit(|text| text.replace("separate_teams = false", "separate_teams = true"));
    let options = join(&machine, "ap");
    assert!(machine.error(&format!("{options} --same-team")).await.contains("has separate_teams"));

    for options in [&options, ""] {
        assert_eq!(admins(&machine.install(options).await), ["choria=admin", "choria=admin.ap"]);
    }
}

#[tokio::test]
async fn force_does_not_undo_a_renaming_by_hand() {
    let machine = Machine::new("");
    let options = join(&machine, "us");
    machine.install(&format!("{options} --same-team")).await;
    machine.edit(|text| text.replace("{id}", "choria={name}.us"));

    assert!(machine.error(&format!("{options} --force")).await.contains("--same-team"));
}

#[tokio::test]
async fn commands_for_other_brokers_contain_the_choice() {
    for choice in ["--same-team", "--separate-teams"] {
        let machine = Machine::new("");
        let options = format!("{} {choice} --sibling b2.example.net", join(&machine, "us"));
        let peering = machine.plan(&options).await.unwrap().peering.unwrap();

        let steps = steps::describe(&peering, &next_steps::first_of_cluster(&peering));

        assert!(steps[0].ends_with(&format!("--peer-ca eu=eu-ca.pem {choice}")), "{steps:?}");
        assert!(steps.last().unwrap().ends_with(choice), "{steps:?}");
    }
}

#[tokio::test]
async fn command_for_a_peer_with_separate_teams_is_not_refused_there() {
    let machine = Machine::new("");
    machine.install(JOIN).await;
    let options = format!("{} --same-team", join(&machine, "ap"));
    let peering = machine.plan(&options).await.unwrap().peering.unwrap();
    let mut running = next_steps::running(&peering, "ap");
    let mut us = next_steps::report_with_seeds(&[]);
    us.daemon.settings.separate_teams = true;
    running.others.insert("broker.us.example.net".to_owned(), us);

    let steps = steps::describe(&peering, &running);

    assert!(steps[1].ends_with("--peer-ca ap=ap-ca.pem --separate-teams"), "{steps:?}");
}
