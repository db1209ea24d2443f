//! Nodes act in the order of the user's list.

use std::fs;

use super::{JOB, Site};
use crate::machines::{self, changes};

const NODES: [&str; 3] = ["replica2", "replica1.far.us", "primary"];
const STEP: &str =
    "{name: roll, on: fleet, rollout: {batch: 1}, steps: [{name: stop, action: puppet.disable}]}";

/// Returns the nodes in the order in which they have got a change, and forgets these requests.
fn take_order(site: &Site) -> Vec<String> {
    let mut log = site.log.lock().unwrap();
    let changes = log.drain(..).filter(|(_, request)| {
        let message = String::from_utf8_lossy(&request.message);
        message.contains(r#""disable""#) || message.contains("run_no_wait")
    });
    changes.map(|(subject, _)| subject.replace("mcollective.node.", "")).collect()
}

#[tokio::test(start_paused = true)]
async fn batches_keep_the_order_of_a_list() {
    let (site, _us) = Site::of_machines(&["replica2", "replica1", "primary"]).await;
    let list = site.write("list", "replica2\nreplica1\nprimary\n");
    for line in [
        format!("{JOB} --batch 1 --nodes {list} --limit 3"),
        format!("{JOB} --batch 1 --nodes {list} --job x"),
        format!("{JOB} --batch 1 -I replica2 -I replica1 -I primary --limit 100%"),
        format!("{} --batch 1 --nodes {list}", site.task()),
        site.playbook(&format!("{{list: {list}}}"), STEP),
    ] {
        let ended = site.run(&line, &[]).await;

        assert_eq!(take_order(&site), ["replica2", "replica1", "primary"], "{line}: {ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn limit_of_a_job_follows_the_list_in_every_run_unless_the_job_is_older() {
    for (revision, second) in [("0.12.0", [1, 1, 0]), ("0.11.0", [1, 0, 1])] {
        let (site, _us) = Site::of_machines(&NODES).await;
        let line = format!("{JOB} --job x --nodes {}", site.write("list", &NODES.join("\n")));

        site.run(&format!("{line} --limit 1"), &[]).await;
        assert_eq!(changes(NODES), [1, 0, 0]);
        let file = site.file_of("x").await;
        fs::write(&file, fs::read_to_string(&file).unwrap().replace("0.12.0", revision)).unwrap();
        site.run(&format!("{line} --limit 2"), &[]).await;

        assert_eq!(changes(NODES), second, "{revision}");
    }
}

#[tokio::test(start_paused = true)]
async fn returning_nodes_keep_the_order_of_the_list() {
    let (site, _us) = Site::of_machines(&["a", "replica", "primary"]).await;
    let line =
        format!("{JOB} --batch 1 --job x --nodes {}", site.write("list", "a\nreplica\nprimary"));
    ["replica", "primary"].iter().for_each(|node| site.set_power(node, false));
    site.run(&line, &[]).await;

    ["replica", "primary"].iter().for_each(|node| site.set_power(node, true));
    site.run(&line, &[]).await;

    assert_eq!(take_order(&site), ["a", "replica", "primary"]);
}

#[tokio::test(start_paused = true)]
async fn senders_are_the_nodes_that_have_succeeded() {
    let (site, _us) = Site::of_machines(&["a", "locked"]).await;
    machines::with("locked", |machine| machine.disable_refusal = Some("already disabled"));

    for (display, senders) in [("", "a\n"), ("--display all", "a\nlocked\n")] {
        let ended = site.run(&format!("{JOB} --senders --sort {display}"), &[]).await;

        assert_eq!((ended.code(), ended.out.as_str()), (2, senders));
    }
}
