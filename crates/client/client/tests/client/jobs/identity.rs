//! The inputs by which a line is recognised as that of its job, and the advice if it is not.

use std::fs;

use serde_json::json;

use super::{Site, assert_ends, assert_refused};
use crate::machines::{self, changes};

const NODES: [&str; 3] = ["a", "b", "c"];

/// Gives the task a sensitive input, and an input with this default.
fn describe_task(site: &Site, default: u32) {
    let parameters = json!({
        "token": {"type": "String", "sensitive": true},
        "size": {"type": "Integer", "default": default},
    });
    site.write("shop/tasks/deploy.json", &json!({"parameters": parameters}).to_string());
}

#[tokio::test(start_paused = true)]
async fn task_is_continued_with_a_fresh_secret_and_a_new_default() {
    let (site, _) = Site::of_machines(&NODES).await;
    let line = format!("{} --job x", site.task());
    describe_task(&site, 1);
    machines::with("a", |machine| machine.is_broken = true);
    site.set_power("c", false);
    let job = site.run(&format!("{line} token=s3cret -j"), &[]).await.json()["job"].clone();
    let stored = fs::read_to_string(job["file"].as_str().unwrap()).unwrap();
    assert!(stored.contains("disk full") && !stored.contains("s3cret"), "{stored}");

    describe_task(&site, 2);
    site.set_power("c", true);

    assert_refused(
        &site.run(&format!("{line} token=new size=3"), &[]).await,
        64,
        "different inputs",
    );
    assert_ends(&site.run(&format!("{line} token=new"), &[]).await, 2, "2 done");
}

#[tokio::test(start_paused = true)]
async fn playbook_is_continued_with_a_fresh_secret_only() {
    let (site, _) = Site::of_machines(&NODES).await;
    let step = "{name: off, on: fleet, action: puppet.disable, allow_failed: 1}";
    let line = site.playbook("{}", step);
    let path = line.rsplit(' ').next().unwrap();
    let inputs = "inputs: {token: {secret: true}, size: {default: small}}\n";
    fs::write(path, fs::read_to_string(path).unwrap() + inputs).unwrap();
    let run = async |inputs: &str| site.run(&format!("{line} {inputs} --job x"), &[]).await;
    machines::with("a", |machine| machine.is_broken = true);
    site.set_power("c", false);
    run("token=s3cret").await;
    let shown = site.jobs("show x").await.out;
    assert!(shown.contains("disk full") && !shown.contains("s3cret"), "{shown}");
    site.set_power("c", true);

    assert_ends(&run("token=new size=large").await, 64, "different inputs");
    assert_ends(&run("token=new").await, 2, "2 done");
}

#[tokio::test(start_paused = true)]
async fn refusal_leads_to_the_file_and_not_to_another_name() {
    let (site, _) = Site::of_machines(&NODES).await;
    let line = format!("req puppet disable --nodes {}", site.write("list", "a\nb\n"));
    let named = format!("{line} --job x");
    assert_ends(
        &site.run(&named, &[]).await,
        0,
        "Rerun it only from the account root on this machine",
    );
    site.write("list", "a\nb\nc\n");

    let refused = site.run(&named, &[]).await;
    assert_refused(&refused, 64, "under a new name its nodes would run the action again");
    let advice = refused.err.lines().find_map(|line| line.strip_prefix("  --except ")).unwrap();
    let file = advice.strip_suffix(" --strict").unwrap();

    let by_hand = site.run(&format!("{line} --strict"), &[file]).await;
    assert_eq!((by_hand.code(), changes(NODES)), (0, [1; 3]));
}
