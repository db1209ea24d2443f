//! Tests the length and the order of what a run prints.

use antiphon_admin::ReloadOutcome;
use antiphon_gateway::config;

use super::{next_steps::running, *};

/// Returns the screen of a run, while the region `uninstalled` has no gateways.
async fn screen(machine: &Machine, options: &str, uninstalled: &str, notes: Notes) -> String {
    let plan = machine.plan(options).await.unwrap();
    let written = apply::write(&plan).unwrap();
    let running = running(plan.peering.as_ref().unwrap(), uninstalled);
    report::result(&plan, &written.config, Some(&running), notes)
}

#[tokio::test]
async fn first_installation_fits_in_twenty_lines() {
    let clusters = format!("{JOIN},b2.us.example.net,b3.us.example.net --sibling b2.eu,b3.eu");
    for (settings, options) in [("", JOIN), ("plugin.choria.stats_port = 0", &clusters)] {
        let text = screen(&Machine::new(settings), options, "us", Notes::default()).await;

        assert!(text.starts_with("Gateway eu-broker is running in region eu."), "{text}");
        assert!(text.lines().count() <= 20, "{text}");
        assert!(text.contains("The gateway advertises ") && text.contains(" CRL"), "{text}");
        assert!(text.find("As root on").unwrap() < text.find("run in both").unwrap(), "{text}");
    }
}

#[tokio::test]
async fn later_run_explains_only_what_is_new() {
    let machine = Machine::new("");
    let first = machine.run(&machine.with_ca("us", &Authority::new("us").pem())).await;
    assert!(first.consequences.contains("vouches") && !first.consequences.contains("Transit"));

    assert_eq!(machine.run("").await.consequences, "");

    let third = machine.run("--peer ap=broker.ap.example.net").await.consequences;
    assert!(third.contains("run in all regions") && third.contains("Transit is on"), "{third}");
    let observing = machine.run("--observe").await.consequences;
    assert!(observing.ends_with("--forward"), "{observing}");
}

#[tokio::test]
async fn warning_of_an_early_step_comes_last() {
    let mut notes = Notes::default();
    notes.warn("the CA has autosigned");

    let text = screen(&Machine::new(""), JOIN, "us", notes).await;

    let (_, last) = text.rsplit_once("\n\n").unwrap();
    assert!(last.starts_with("the CA has autosigned (warning)"), "{text}");
}

#[tokio::test]
async fn change_of_the_running_gateway_is_an_edit_only_if_there_was_a_file() {
    let machine = Machine::new("");
    for label in ["Changed in the running gateway", "Your earlier edit is now in force"] {
        let plan = machine.plan(JOIN).await.unwrap();
        let written = apply::write(&plan).unwrap();
        let mut running = running(plan.peering.as_ref().unwrap(), "");
        let changes = config::changes("audit.file = \"a.jsonl\"", "").unwrap();
        let outcome = ReloadOutcome { changes, ..ReloadOutcome::default() };
        running.reload = Some(apply::Reload { before: running.report.clone(), outcome });

        let text = report::result(&plan, &written.config, Some(&running), Notes::default());

        assert!(text.contains(&format!("{label}: audit.file: \"a.jsonl\" -> (not set)")), "{text}");
    }
}
