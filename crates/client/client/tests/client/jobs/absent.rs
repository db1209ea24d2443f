//! A rollout starts only nodes that are online, and waits for those that reboot.

use std::time::Duration;

use antiphon_wire::reach::Delivery;
use tokio::time::{Instant, sleep, timeout};

use super::waiting::{NODES, SECOND, has_row, start_of};
use super::{Site, offered};
use crate::evidence::gateway;
use crate::grouping::run_in;
use crate::nodes::among;
use crate::playbook::Stage;
use crate::puppet_nodes::{self, puppet_node, runs, with};
use crate::support::Script;

fn set_offline(node: &str, from: u32, until: u32) {
    with(node, |node| node.offline = from * SECOND..until * SECOND);
}

#[tokio::test(start_paused = true)]
async fn node_that_leaves_before_its_turn_is_missed_and_a_rerun_reaches_it() {
    let (site, _us) = Site::with_puppet().await;
    set_offline("b", 10, 300);
    let options = "--batch 1 --stop-at 0 --job deploy";

    let first = site.roll_out(options).await;

    assert_eq!((first.code(), runs(NODES)), (1, [1, 0, 1, 1]), "{first:?}");
    assert!(first.err.contains("were not sent the request: b\n"), "{first:?}");
    assert!(has_row(&first, "missed (offline) 1"), "{first:?}");
    assert!(start_of("c.far.us") - start_of("a") < 40 * SECOND);
    sleep(300 * SECOND).await;
    assert_eq!((site.roll_out(options).await.code(), runs(NODES)), (0, [1; 4]));
}

#[tokio::test(start_paused = true)]
async fn missed_node_fails_a_command_without_a_job_and_uses_up_no_limit() {
    for (options, expected) in [("", [1, 0, 1, 1]), ("--limit 2", [1, 0, 1, 0])] {
        let (site, _us) = Site::with_puppet().await;
        set_offline("b", 10, 300);

        let ended = site.roll_out(&format!("--batch 1 {options}")).await;

        assert_eq!((ended.code(), runs(NODES)), (2, expected), "{ended:?}");
        assert_eq!(offered(&ended).is_some(), options.is_empty(), "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn named_node_that_is_offline_costs_a_command_only_seconds() {
    let (site, _us) = Site::with_puppet().await;
    set_offline("b", 0, 300);
    let list = site.write("nodes.txt", "a\nb\n");
    let begun = Instant::now();

    let ended =
        site.run_with_options(&format!("req shell run command=x --wait --nodes {list}")).await;

    assert_eq!((ended.code(), runs(NODES)), (2, [1, 0, 0, 0]), "{ended:?}");
    assert!(start_of("a") - begun < 2 * SECOND && begun.elapsed() < 20 * SECOND);
    assert!(ended.err.contains("were not sent the request: b\n"), "{ended:?}");
}

/// Returns a site with one node in `us`, whose gateway reports that it drops all requests for this reason.
async fn site_that_drops(reason: &'static str, script: Script) -> (Site, String) {
    puppet_nodes::reset();
    let site = Site::empty();
    gateway(&site.broker, "eu-1", move |answer, _| {
        answer.regions.remove("ap");
        answer.regions.get_mut("us").unwrap().delivery = Some(Delivery::Dropped(reason.to_owned()));
    })
    .await;
    site.start(&[("c.far.us", script)]).await;
    let options = format!("--batch 1 --nodes {}", site.write("nodes.txt", "c.far.us\n"));
    (site, options)
}

#[tokio::test(start_paused = true)]
async fn node_starts_without_a_ping_only_if_a_policy_of_a_gateway_drops_that() {
    let without_pings: Script =
        |name, body| if body == "ping" { Vec::new() } else { puppet_node(name, body) };
    for (reason, starts) in [("policy-accept", 1), ("rate-limited", 0), ("no-route", 0)] {
        let (site, options) = site_that_drops(reason, without_pings).await;

        let ended = site.roll_out(&options).await;

        assert_eq!((ended.code() == 0, runs(["c.far.us"])), (starts == 1, [starts]), "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn request_that_a_gateway_denies_is_not_waited_for() {
    for (action, row) in [(&["runonce"], "not run"), (&["status"], "unknown")] {
        let (site, options) = site_that_drops("policy-accept", puppet_node).await;
        with("c.far.us", |node| node.silent_for = action);
        let begun = Instant::now();

        let ended = site.roll_out(&options).await;

        assert!(ended.code() == 2 && has_row(&ended, row), "{ended:?}");
        assert!(begun.elapsed() < 90 * SECOND && ended.err.contains("policy-accept"), "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn rollout_continues_after_a_reboot_and_names_the_node_that_it_waits_for() {
    let (site, _us) = Site::with_puppet().await;
    set_offline("a", 20, 320);

    let ended = site.watch("req puppet runonce --wait --batch 1 --stop-at 0 --np").await;

    assert_eq!((ended.code(), runs(NODES)), (0, [1; 4]), "{ended:?}");
    assert!(start_of("b") - start_of("a") > 300 * SECOND);
    assert_eq!(ended.err.matches("have stopped replying: a.").count(), 1, "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn rerun_does_not_wait_for_a_silent_node_again() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.dies = true);
    let options = "--batch 1 --stop-at 0 --job deploy";
    let begun = Instant::now();
    site.roll_out(options).await;
    assert!((600..610).contains(&begun.elapsed().as_secs()));
    site.set_stored_time("deploy", "last_reply_ms", |at| at - 610_000).await;

    let again = timeout(90 * SECOND, site.roll_out(options)).await.unwrap();

    assert_eq!((again.code(), runs(NODES)), (2, [1, 0, 0, 0]), "{again:?}");
}

#[tokio::test(start_paused = true)]
async fn signal_ends_the_wait_for_a_silent_node() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.dies = true);
    let mut client = site.client(&[]).await;
    let (stop, begun) = (client.stop.clone(), Instant::now());
    let line = "req puppet runonce --wait --batch 1 --stop-at 0";

    let (ended, ()) = tokio::join!(run_in(&mut client, line, site.environment(&[])), async {
        sleep(200 * SECOND).await;
        stop.cancel();
    });

    assert_eq!((ended.code(), begun.elapsed().as_secs()), (2, 200), "{ended:?}");
}

fn playbook(site: &Site, steps: &str) -> String {
    let rollout = format!("{{name: roll, on: fleet, rollout: {{batch: 1}}, steps: [{steps}]}}");
    format!("{} --job deploy", site.playbook("{}", &rollout))
}

const PUPPET: &str = "{name: puppet, action: puppet.runonce, follow: true}";

#[tokio::test(start_paused = true)]
async fn playbook_misses_a_node_that_no_step_has_touched() {
    let (site, _us) = Site::with_puppet().await;
    set_offline("b", 10, 300);
    let line = playbook(&site, PUPPET);

    let first = site.run(&line, &[]).await;
    assert_eq!((first.code() != 0, runs(NODES)), (true, [1, 0, 1, 1]), "{first:?}");

    sleep(300 * SECOND).await;
    assert_eq!((site.run(&line, &[]).await.code(), runs(NODES)), (0, [1; 4]));
}

#[tokio::test(start_paused = true)]
async fn playbook_whose_first_step_takes_its_node_offline_stops_after_the_first_batch() {
    let (site, _us) = Site::with_puppet().await;
    NODES.iter().for_each(|node| with(node, |node| node.dies = true));
    let first_step = "{name: firewall, action: shell.run, inputs: {command: x}, follow: true}";
    let begun = Instant::now();

    let ended = site.run(&playbook(&site, &format!("{first_step}, {PUPPET}")), &[]).await;

    assert_eq!((ended.code(), runs(NODES)), (2, [1, 0, 0, 0]), "{ended:?}");
    assert!(
        ended.out.contains("no reply to two pings") && begun.elapsed() < 60 * SECOND,
        "{ended:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn resumed_playbook_starts_a_node_that_was_busy_or_absent() {
    const PLAYBOOK: &str = "
playbook: 1
name: update
nodes: {fleet: {}}
steps: [{name: puppet, on: fleet, action: puppet.runonce, follow: true}]
";
    puppet_nodes::reset();
    let (mut client, _) = among(&[("eu1", puppet_node), ("eu2", puppet_node)]).await;
    let stage = Stage::with(PLAYBOOK, &["eu1", "eu2"], "fleet", &[]);
    with("eu1", |node| node.busy_replies = 1);
    set_offline("eu2", 0, 3);

    timeout(Duration::from_secs(3), stage.continue_run(&mut client)).await.unwrap_err();
    let outcome = timeout(120 * SECOND, stage.continue_run(&mut client)).await.unwrap();

    assert_eq!((runs(["eu1", "eu2"]), outcome.failed.len()), ([1, 1], 0), "{outcome:?}");
}

#[tokio::test(start_paused = true)]
async fn denied_polls_end_a_rollout_of_commands_and_are_named() {
    let (site, options) = site_that_drops("policy-accept", puppet_node).await;
    with("c.far.us", |node| node.silent_for = &["status"]);
    site.start(&[("d.far.us", puppet_node)]).await;
    site.write("nodes.txt", "c.far.us\nd.far.us\n");
    let line = format!("req shell start command=x --wait {options}");

    let ended = timeout(120 * SECOND, site.run_with_options(&line)).await.unwrap();

    assert_eq!((ended.code(), runs(["c.far.us", "d.far.us"])), (2, [1, 0]), "{ended:?}");
    assert!(ended.out.contains("shell status was denied by the policy"), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn export_rule_that_comes_after_the_request_does_not_show_that_it_was_not_run() {
    puppet_nodes::reset();
    let site = Site::empty();
    gateway(&site.broker, "eu-1", |answer, _| {
        if runs(["c.far.us"]) == [1] {
            answer.regions.remove("us");
            answer.excluded_regions.push("us".to_owned());
        }
    })
    .await;
    site.start(&[("c.far.us", puppet_node)]).await;
    with("c.far.us", |node| node.silent_for = &["run"]);
    let line =
        format!("req shell run command=x --wait -j --nodes {}", site.write("list", "c.far.us\n"));

    let ended = site.run_with_options(&line).await;

    assert_eq!(ended.json()["replies"][0]["data"]["result"], "unknown", "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn node_is_not_absent_while_the_client_has_lost_its_broker() {
    let (site, _us) = Site::with_puppet().await;
    let line = playbook(&site, &format!("{{name: rest, wait: 10s}}, {PUPPET}"));

    let (ended, ()) = tokio::join!(site.run(&line, &[]), async {
        sleep(8 * SECOND).await;
        site.broker.stop();
    });

    assert_eq!((ended.code(), runs(NODES)), (2, [0; 4]), "{ended:?}");
    assert!(ended.err.contains("playbook resume") && !ended.err.contains("offline"), "{ended:?}");
}
