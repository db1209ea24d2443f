//! Nodes whose steps a failed playbook has undone, and nodes on which it could not undo them.

use std::fs;
use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use super::{Site, assert_ends};
use crate::machines::{self, changes};

const NODES: [&str; 3] = ["a", "b", "c"];
pub(super) const ROLLOUT: &str = "{name: roll, on: fleet, rollout: {batch: 1}, steps: [{name: disable, action: puppet.disable}]}";
/// The same after a step for all nodes, which is undone at the end.
pub(super) const STEPS: &str = "{name: quiet, on: fleet, action: puppet.status, undo: {action: puppet.enable}}, \
    {name: roll, on: fleet, rollout: {batch: 1}, steps: [{name: disable, action: puppet.disable}]}";
const UNDONE: &str = "the run ended early, and undid: quiet";
const HINT: &str = "Steps were not undone on b. To undo them: antiphon playbook undo roll-";

/// Returns a site whose rollout has failed on its first node, with the command of that job.
async fn failed_on_a(set_up: impl FnOnce()) -> (Site, String) {
    let (site, _) = Site::of_machines(&NODES).await;
    let line = site.playbook("{}", STEPS) + " --job x";
    machines::with("a", |machine| machine.is_broken = true);
    set_up();
    assert_eq!(site.run(&line, &[]).await.code(), 2);
    (site, line)
}

/// Rewrites the job as a release has stored it, which has lacked these records.
async fn downgrade(site: &Site, format: &str, lacking: &[&str]) {
    let file = site.file_of("x").await;
    let text = fs::read_to_string(&file).unwrap().replace(r#","revision":"0.12.0""#, "");
    let text = text.replace(r#"{"undone":"#, r#"{"failed":"#).replace("job.v3", format);
    let text =
        text.replace(UNDONE, "its steps were undone, because the run has failed or was stopped");
    let is_known = |line: &&str| !lacking.iter().any(|key| line.starts_with(&format!("{{\"{key}")));
    fs::write(file, text.split_inclusive('\n').filter(is_known).collect::<String>()).unwrap();
}

/// Checks that the rollout continues without `a`, and only after the user has asked for that.
async fn continue_without_a(site: &Site, line: &str) {
    let dismissed = site.jobs("dismiss x --failed").await;
    assert_ends(&dismissed, 0, "Dismissed 1 node from job x: a\n");
    assert_ends(&dismissed, 0, "undone nodes: antiphon jobs retry x\n");
    assert_ends(&site.run(line, &[]).await, 2, "left: 2 undone\n");
    assert_eq!(changes(NODES), [1, 0, 0]);

    assert_ends(
        &site.jobs("retry x").await,
        0,
        "repeats all steps of the playbook on 2 nodes: b, c",
    );
    assert_ends(&site.run(line, &[]).await, 0, ": 2 done in eu; 1 left out\n");
    assert_eq!(changes(NODES), [1; 3]);
}

#[tokio::test(start_paused = true)]
async fn dismissing_the_failed_node_keeps_the_undone_ones() {
    let (site, line) = failed_on_a(|| ()).await;
    let shown = site.jobs("show x -j").await.json();
    assert_eq!(
        (&shown["job"]["counts"]["failed"], &shown["job"]["undone"]),
        (&json!(3), &json!(2))
    );
    assert_eq!(shown["nodes"]["failed"], json!(NODES));
    assert_eq!(shown["nodes"]["undone"], json!(["b", "c"]));
    let text = site.jobs("show x").await.out;
    assert!(text.contains("\nundone: 2\n") && text.contains("\nfailed: 1\n"), "{text}");

    continue_without_a(&site, &line).await;
}

#[tokio::test(start_paused = true)]
async fn undone_node_is_shown_with_the_steps_that_have_no_undo() {
    let (site, _) = Site::of_machines(&NODES).await;
    let steps = STEPS.replace(
        "{name: roll",
        "{name: install, on: fleet, action: puppet.runonce, follow: false}, {name: roll",
    );
    machines::with("a", |machine| machine.is_broken = true);

    site.run(&(site.playbook("{}", &steps) + " --job x"), &[]).await;

    let text = site.jobs("show x").await.out;
    assert!(
        text.contains(&format!("{UNDONE}; the node keeps any changes from: install")),
        "{text}"
    );
}

#[tokio::test(start_paused = true)]
async fn undone_nodes_are_recognised_in_a_job_of_0_7_0_without_its_run() {
    let (site, line) = failed_on_a(|| ()).await;
    downgrade(&site, "job.v3", &["not_undone"]).await;
    fs::remove_dir_all(site.home.path().join(".local/state/antiphon/playbooks")).unwrap();
    continue_without_a(&site, &line).await;
}

#[tokio::test(start_paused = true)]
async fn undone_nodes_are_recognised_in_a_job_of_0_6_0_by_its_run() {
    let (site, line) = failed_on_a(|| ()).await;
    downgrade(&site, "job.v2", &["not_undone", "message", "held", "located"]).await;
    assert_eq!(site.nodes_of("x").await["undone"], json!(["b", "c"]));
    continue_without_a(&site, &line).await;
}

#[tokio::test(start_paused = true)]
async fn job_of_0_5_0_continues_as_advised() {
    let nodes = ["a", "b", "c.far.us"];
    let (site, _) = Site::of_machines(&nodes).await;
    let (folder, name) = (".local/state/antiphon/jobs", "req-puppet-disable.0123abcd");
    fs::create_dir_all(site.home.path().join(folder)).unwrap();
    let header = r#"{"schema":"antiphon.job.v1","action":"req puppet disable"}"#;
    let text = format!("{header}\n{{\"asked\":[\"a\",\"b\"]}}\n{{\"done\":[\"a\"]}}\n");
    let file = site.write(&format!("{folder}/{name}.job"), &text);

    let retried = site.jobs(&format!("retry {name} --silent")).await;

    assert_ends(&retried, 0, &format!("with: --except {file} --strict\n"));
    assert_eq!(site.run("req puppet disable --strict", &[&file]).await.code(), 0);
    assert_eq!(changes(nodes), [0, 1, 1]);
}

#[tokio::test(start_paused = true)]
async fn failed_undo_is_remembered_but_keeps_no_dismissed_node_open() {
    for is_of_0_7_0 in [false, true] {
        let (site, line) = failed_on_a(|| machines::with("b", |b| b.cannot_enable = true)).await;
        if is_of_0_7_0 {
            downgrade(&site, "job.v3", &["not_undone"]).await;
        }
        assert!(site.jobs("show x").await.out.contains(HINT));
        assert_ends(&site.run(&line, &[]).await, 2, HINT);
        assert_ends(&site.jobs("dismiss x --failed").await, 0, HINT);
        assert_ends(&site.jobs("retry x").await, 0, HINT);

        for _ in 0..2 {
            let finished = site.run(&line, &[]).await;
            assert_ends(&finished, 0, HINT);
            assert!(finished.err.ends_with("; 2 left out\n"), "{finished:#?}");
        }
        assert_eq!(site.jobs("show x -j").await.json()["job"]["not_undone"], 1);
        let list = site.run("jobs", &[]).await.out;
        assert!(list.contains("1 not undone") && !list.contains("nothing"), "{list}");
    }
}

#[tokio::test(start_paused = true)]
async fn failed_undo_keeps_a_node_open_that_succeeds_without_undoing_the_step() {
    for is_undone_later in [true, false] {
        let (site, _) = Site::of_machines(&NODES).await;
        let line = site.playbook("{}", STEPS) + " --job x";
        machines::with("b", |machine| machine.cannot_enable = true);
        assert_ends(&site.run(&line, &[]).await, 2, HINT);
        machines::with("b", |machine| machine.cannot_enable = false);
        if !is_undone_later {
            // The next run undoes a step of another name, as if it had found the first one in effect.
            let runs = site.home.path().join(".local/state/antiphon/playbooks");
            let run = fs::read_dir(runs).unwrap().next().unwrap().unwrap().path();
            for file in ["playbook.yaml", "journal.jsonl"].map(|name| run.join(name)) {
                let text = fs::read_to_string(&file).unwrap();
                fs::write(file, text.replace("quiet", "earlier")).unwrap();
            }
        }

        site.jobs("retry x").await;
        let ended = site.run(&line, &[]).await;

        if is_undone_later {
            assert!(ended.code() == 0 && !ended.err.contains(HINT), "{ended:#?}");
        } else {
            assert_ends(&ended, 2, "3 done in eu; left: 1 with a step to undo\n");
            assert_ends(&ended, 2, HINT);
            assert_ends(&site.jobs("dismiss x b").await, 0, "Job x is finished");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn rollout_in_progress_is_not_called_interrupted() {
    let (site, _) = Site::of_machines(&NODES).await;
    let line = site.playbook("{}", &format!("{ROLLOUT}, {{name: rest, wait: 60s}}")) + " --job x";
    let show = async {
        sleep(Duration::from_secs(30)).await;
        site.jobs("show x").await.out
    };

    let (ended, shown) = tokio::join!(site.run(&line, &[]), show);

    assert_eq!(ended.code(), 0, "{ended:#?}");
    assert!(shown.contains("is in progress") && !shown.contains("interrupted"), "{shown}");
}

#[tokio::test(start_paused = true)]
async fn only_an_undo_succeeds_where_puppet_is_already_enabled() {
    let refusal = Some("Could not enable Puppet: Already enabled");
    let (site, _) = failed_on_a(|| machines::with("b", |b| b.enable_refusal = refusal)).await;
    assert_eq!(site.jobs("show x -j").await.json()["job"]["not_undone"], 0);

    let line = site.playbook("{}", "{name: enable, on: fleet, action: puppet.enable}");
    assert_eq!(site.run(&line, &[]).await.code(), 2);
}
