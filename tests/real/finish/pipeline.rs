//! The script for CI pipelines in `docs/puppet.md`, in a fleet with an offline and a disabled node.

use std::fs;

use antiphon_tests::workspace_root;
use serde_json::{Value, json};

use super::{Fleet, times_run};

const WEB: &str = "n3.eu.example.net";
const DISABLED_WEB: &str = "n3.us.example.net";
const OFFLINE_DB: &str = "n1.eu.example.net";

/// Returns the script as a runner starts it, which stops at the first command that fails.
fn script(revision: u32) -> String {
    let page = fs::read_to_string(workspace_root().join("docs/puppet.md")).unwrap();
    let (_, rest) = page.split_once("```sh pipeline\n").unwrap();
    let (script, _) = rest.split_once("```").unwrap();
    format!("set -e\nexec < /dev/null\nREVISION={revision}\n{script}")
}

#[tokio::test(flavor = "multi_thread")]
async fn pipeline_fails_for_a_failed_run_but_not_for_disabled_or_offline_nodes() {
    let mut fleet = Fleet::up(2).await;
    fleet.expect(&format!("req puppet disable -I {DISABLED_WEB}"), 0).await;
    fleet.stop(OFFLINE_DB).await;
    fleet.until_found(5, OFFLINE_DB).await;

    let good = fleet.user.run_as_cron(&script(1)).await;
    assert_eq!(good.code, Some(0), "{good:#?}");
    assert!(good.err.contains(&format!("deploy-1: {OFFLINE_DB}, {DISABLED_WEB}\n")), "{good:#?}");

    let misspelt = fleet.user.run_as_cron(&script(3).replace("roles::web", "roles::wbe")).await;
    assert_eq!(misspelt.code, Some(2), "{misspelt:#?}");

    // One node succeeds, so the script gets as far as its second run, which must still fail.
    fleet.expect(&format!("req puppet enable -I {DISABLED_WEB}"), 0).await;
    fs::write(fleet.fabric.lab.dir().join("eu/puppet-error"), "Unknown variable: 'prot'").unwrap();
    let broken = fleet.user.run_as_cron(&script(2)).await;
    assert_eq!(broken.code, Some(2), "{broken:#?}");

    let job: Value =
        serde_json::from_str(&fleet.expect("jobs show deploy-2 -j", 0).await.out).unwrap();
    assert_eq!(job["nodes"]["failed"], json!([WEB]));
    assert_eq!(times_run(fleet.fabric.folder(), WEB, "runonce"), 2);
}
