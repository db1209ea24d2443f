//! One command line with `--job` is repeated until it exits with 0.

use std::{fs, path::Path};

use antiphon_lab::{relay::Relay, wait};
use futures_util::future::join_all;
use tokio::time::timeout;

use super::{DOWN, Fleet, INSTALL, NOT_CONNECTED, PATIENCE, times_run};

/// A condition that the third node of each region does not meet.
const FILTER: &str = "role!=web";
/// The loop of the manual, which repeats its arguments.
const UNTIL: &str = r#"until "$@"; do code=$?; [ $code -gt 2 ] && exit $code; sleep 1; done"#;
const CRASHED: &str = "n1.eu.example.net";
const ACTIONS: [&str; 3] = ["disable", "run_no_wait", "install"];

/// Waits until a node has run all three actions.
async fn until_served(folder: &Path, node: &str) {
    let is_served = async || ACTIONS.iter().all(|it| times_run(folder, node, it) > 0).then_some(());
    assert!(wait::until(2 * PATIENCE, is_served).await.is_some(), "{node}");
}

/// Makes `sa` a site of `eu`, and switches it off.
async fn send_site_away(fleet: &mut Fleet) {
    let hub: toml::Table = "[spokes]\nregions = ['sa']\naway = '3d'".parse().unwrap();
    fleet.reconfigure("eu-1", |config| config.extend(hub)).await;
    fleet.until_found(10, NOT_CONNECTED).await;
    fleet.fabric.lab.gateway_mut("sa-1").unwrap().process_mut().kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn loops_end_when_the_last_node_has_acted() {
    let mut fleet = Fleet::with_two_down(4).await;
    send_site_away(&mut fleet).await;
    let lines_to_ap = |fabric: &antiphon_tests::Fabric, change: fn(&Relay)| {
        let others = ["eu", "us", "sa"].into_iter();
        others.flat_map(|other| fabric.lab.link_relays("ap", other)).for_each(change);
    };
    lines_to_ap(&fleet.fabric, Relay::cut);
    for message in ["region ap was not reached", "1 site away: sa", NOT_CONNECTED] {
        fleet.until_found(4, message).await;
    }
    fleet.nodes.get_mut(CRASHED).unwrap().kill();
    let playbook = fleet.playbook("install", &format!("{{facts: ['{FILTER}']}}"), "eu", INSTALL);
    let lines = [
        format!("req puppet disable -F {FILTER} --job freeze"),
        format!("{} -F {FILTER} --job deploy", fleet.task()),
        format!("{playbook} --allow-missing-regions ap --job install"),
    ];
    let folder = fleet.fabric.folder().to_owned();
    let all: Vec<_> = fleet.nodes.keys().cloned().collect();
    let assert_once_each = |action| {
        for node in &all {
            let expected = usize::from(!node.starts_with("n3"));
            assert_eq!(times_run(&folder, node, action), expected, "{action} on {node}");
        }
    };
    let Fleet { nodes, user, fabric } = &mut fleet;
    let repeat = async |(line, action): (&String, &'static str)| {
        // A discovery is long while a region returns, so only the whole loop has a deadline.
        let output = user.command(&["/bin/sh", "-c", UNTIL, "sh"], line).output().await.unwrap();
        let messages = String::from_utf8(output.stderr).unwrap();
        println!("{line}\n{messages}");
        assert!(output.status.success());
        assert_once_each(action);
        assert!(!messages.contains("not finished: 8 done"), "the last node's run ends the loop");
    };
    let bring_back = async {
        until_served(&folder, "n1.us.example.net").await;
        lines_to_ap(fabric, Relay::restore);
        until_served(&folder, "n2.ap.example.net").await;
        nodes.get_mut(CRASHED).unwrap().start().unwrap();
        until_served(&folder, CRASHED).await;
        fabric.lab.gateway_mut("sa-1").unwrap().start().await.unwrap();
        until_served(&folder, "n2.sa.example.net").await;
        // The node that does not match returns first.
        let [matching, other] = DOWN;
        nodes.get_mut(other).unwrap().start().unwrap();
        let is_settled = async || {
            let jobs = user.run("jobs -j").await.out;
            (jobs.matches(r#""missed": 1,"#).count() == ACTIONS.len()).then_some(())
        };
        wait::until(PATIENCE, is_settled).await.unwrap();
        nodes.get_mut(matching).unwrap().start().unwrap();
    };

    let loops = join_all(lines.iter().zip(ACTIONS).map(repeat));
    timeout(5 * PATIENCE, async { tokio::join!(loops, bring_back) }).await.unwrap();

    for (line, action) in lines.iter().zip(ACTIONS) {
        assert!(fleet.expect(line, 0).await.err.contains("8 done"));
        assert_once_each(action);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_playbook_is_retried_only_where_it_has_not_succeeded() {
    let mut fleet = Fleet::with_two_down(2).await;
    fleet.start_the_two().await;
    let set_hook = |text: &str| fs::write(fleet.user.home().join("hook"), text).unwrap();
    let steps = format!("{INSTALL}, {{name: hook, command: [/bin/sh, hook]}}");
    let mistyped = fleet.playbook("install", "{facts: [role=wbe]}", "eu", &steps);
    fleet.expect(&format!("{mistyped} --job install"), 64).await;
    let line = fleet.playbook("install", "{}", "eu", &steps) + " --job install";
    let limited = fleet.playbook("limited", "{limit: 2}", "eu", INSTALL) + " --job limited";
    assert!(fleet.expect(&limited, 64).await.err.contains("without a limit"));

    set_hook("test ! -e second && touch second");
    assert!(
        fleet.expect(&line, 2).await.err.contains("; left: 1 passed only some steps, 4 missed")
    );
    fleet.expect("jobs retry install --failed", 0).await;
    set_hook("kill -9 $PPID");
    fleet.user.run_until_killed(&line).await;
    assert!(fleet.expect(&line, 2).await.err.contains("antiphon playbook resume install-"));
    assert!(fleet.expect("jobs retry install --silent", 64).await.err.contains("interrupted run"));
    set_hook("");
    let resumed = fleet.expect("playbook resume --after-crash again", 2).await;
    assert!(
        resumed.err.contains("5 done in eu, us; left: 1 passed only some steps\n"),
        "{resumed:#?}"
    );
    fleet.assert_each_ran_once("install");

    fleet.expect("jobs retry install n2.eu.example.net", 0).await;
    let last = fleet.expect(&format!("{line} -o json"), 0).await;
    let report: serde_json::Value = serde_json::from_str(&last.out).unwrap();
    assert_eq!((&report["regions"]["eu"], &report["job"]["finished"]), (&1.into(), &true.into()));

    fleet.playbook("install", "{}", "eu", &steps.replace("nginx", "apache"));
    assert!(fleet.expect(&line, 64).await.err.contains("different inputs or steps"));
}
