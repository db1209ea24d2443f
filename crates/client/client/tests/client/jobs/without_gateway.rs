//! Jobs at a site that has only Choria's broker.

use serde_json::{Value, json};
use tokio::time::Instant;

use super::reversing::{FREEZE, THAW};
use super::{Site, assert_ends};
use crate::machines::machine;
use crate::nodes::silent;
use crate::support::{config, run_in};

async fn plain_site() -> Site {
    let site = Site::empty();
    site.start(&[("a", machine)]).await;
    site
}

#[tokio::test(start_paused = true)]
async fn job_has_one_note_which_names_both_ways_to_include_offline_nodes() {
    let site = plain_site().await;
    for _ in 0..2 {
        let ended = site.run(FREEZE, &[]).await;

        assert_ends(&ended, 0, "use --nodes or --dm puppetdb\n");
        assert_eq!(ended.err.matches("note: ").count(), 1, "{ended:#?}");
        assert!(!ended.err.contains("region"), "{ended:#?}");
    }
    assert!(site.jobs("").await.out.ends_with("  nothing (offline nodes not tracked)\n"));
    assert!(!site.jobs("show freeze").await.out.contains("whole regions"));
}

#[tokio::test(start_paused = true)]
async fn job_with_a_list_has_no_note() {
    let site = plain_site().await;
    let list = site.write("list", "a\n");
    for line in [
        format!("{FREEZE} --nodes {list}"),
        format!("req puppet status --job filtered --nodes {list} -C web"),
        THAW.to_owned(),
    ] {
        let ended = site.run(&line, &[]).await;

        assert_ends(&ended, 0, "was finished");
        assert!(!ended.err.contains("gateway"), "{ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn rerun_warns_if_gateways_are_expected_by_now() {
    let site = plain_site().await;
    site.run(FREEZE, &[]).await;
    let mut profile = antiphon_client::config::Profile::from(config());
    profile.ask_gateways = antiphon_client::config::AskGateways::Required;
    let mut environment = site.environment(&[]);
    environment.options.job = Some("freeze".to_owned());
    let mut client = site.client_with(profile, &environment).await;

    let ended = run_in(&mut client, "req puppet disable", "", &environment).await;

    assert_ends(&ended, 0, "warning: no gateway answers on the broker, although one is expected");
}

#[tokio::test(start_paused = true)]
async fn state_of_a_task_is_not_awaited_from_a_node_that_ignores_pings() {
    let site = plain_site().await;
    let start = Instant::now();

    let ended = site.run("tasks status 45250c07824f5922be68468d08f6b76c -I a -I off", &[]).await;

    assert_eq!((ended.code(), start.elapsed().as_secs()), (2, 11), "{ended:#?}");
}

#[tokio::test(start_paused = true)]
async fn only_a_query_without_a_timeout_gives_up_on_a_listed_node() {
    let site = plain_site().await;
    let list = site.write("list", "a\noff\n");
    for (action, seconds) in [("status", 11), ("status --timeout 90", 90), ("install", 182)] {
        let start = Instant::now();

        let ended =
            site.run(&format!("req package {action} package=x --nodes {list} -j"), &[]).await;

        assert_eq!((ended.code(), start.elapsed().as_secs()), (2, seconds), "{action}");
        assert_eq!(ended.json()["request_stats"]["no_responses"], json!(["off"]));
        assert_eq!(ended.err, "");
    }
    let watched = site.run(&format!("req package status package=x --nodes {list}"), &[]).await;
    assert_ends(&watched, 2, "for nodes that do not reply to a ping either: off\n");
    assert!(!watched.err.contains("up to 2m"), "{watched:#?}");
}

#[tokio::test(start_paused = true)]
async fn query_waits_for_a_node_that_replies_to_any_ping() {
    /// Simulates a node that is at work on the action, and whose first two pings are lost.
    fn overloaded(identity: &str, body: &Value) -> Vec<String> {
        let pings = crate::machines::with(identity, |machine| {
            machine.changes += usize::from(body == "ping");
            machine.changes
        });
        if pings > 2 { silent(identity, body) } else { Vec::new() }
    }
    for script in [silent, overloaded] {
        let site = plain_site().await;
        site.start(&[("busy", script)]).await;
        let start = Instant::now();

        let ended = site.run("req package status package=x -I a -I busy -I off", &[]).await;

        assert_eq!((ended.code(), start.elapsed().as_secs()), (2, 182), "{ended:#?}");
    }
}
