//! Puppet's log shows why a run has failed, what it would change, and whether it has asked for new code.

use serde_json::Value;

use super::*;

fn log(reply: &mut Value, level: &str, source: &str, message: &str) {
    let line = json!({"time": reply["lastrun"], "level": level, "source": source, "msg": message});
    reply["logs"].as_array_mut().unwrap().push(line);
}

fn keep_cached_catalog(reply: &mut Value) {
    log(reply, "info", "Puppet", "Using cached catalog from environment 'production'");
}

/// Makes a run one that would change these resources.
fn pend(reply: &mut Value, resources: &[&str]) {
    reply["summary"]["resources"] = json!({"out_of_sync": resources.len()});
    reply["summary"]["events"] = json!({"noop": resources.len()});
    for resource in resources {
        log(reply, "notice", &format!("/Stage[main]/A/{resource}/ensure"), "s3cret (noop)");
    }
}

#[tokio::test(start_paused = true)]
async fn cached_catalog_uses_up_the_limit_but_not_stop_at() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.edit_summary = keep_cached_catalog);
    let options = "--batch 1 --stop-at 0 --job deploy --limit";

    let first = site.roll_out(&format!("{options} 2")).await;
    assert_eq!((first.code(), runs(NODES)), (2, [1, 1, 0, 0]), "{first:?}");
    assert!(first.out.contains("use_cached_catalog=false"), "{first:?}");

    let second = site.roll_out(&format!("{options} 4")).await;
    assert_eq!((second.code(), runs(NODES)), (2, [1, 1, 1, 1]), "{second:?}");
    assert_eq!(site.nodes_of("deploy").await["failed"], json!(["a"]));
}

#[tokio::test(start_paused = true)]
async fn cached_catalog_does_not_stop_a_playbook_but_is_not_a_success() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.edit_summary = keep_cached_catalog);
    let step = "{name: puppet, action: puppet.runonce, follow: true}";
    let rollout = format!("{{name: roll, on: fleet, rollout: {{batch: 1}}, steps: [{step}]}}");

    let ended = site.run(&site.playbook("{}", &rollout), &[]).await;

    assert_eq!((ended.code(), runs(NODES)), (2, [1; 4]), "{ended:?}");
    assert!(ended.out.contains("use_cached_catalog=false"), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn nodes_with_the_same_pending_resources_share_a_row() {
    let (site, _us) = Site::with_puppet().await;
    for name in ["a", "c.far.us"] {
        with(name, |node| node.edit_summary = |reply| pend(reply, &["File[/etc/motd]"]));
    }
    with("b", |node| node.edit_summary = |reply| pend(reply, &["Package[nginx]"]));

    let requested = site.roll_out("noop=true --job review").await;
    let selected = site.roll_out("noop=true --show-if resources=Package[nginx] --senders").await;
    let unrequested = site.roll_out("").await;

    assert!(has_row(&requested, "pending File[/etc/motd] 2"), "{requested:?}");
    assert!(has_row(&requested, "pending Package[nginx] 1"), "{requested:?}");
    assert!(!requested.out.contains("did not request noop"), "{requested:?}");
    assert_eq!(selected.out, "b\n", "{selected:?}");
    assert!(unrequested.out.contains("not applied on a, b, c.far.us."), "{unrequested:?}");
    assert_eq!(unrequested.code(), 0);
    let stored = fs::read_to_string(site.file_of("review").await).unwrap();
    assert!(!stored.contains("motd") && !format!("{stored}{requested:?}").contains("s3cret"));
}

#[tokio::test(start_paused = true)]
async fn changed_nodes_share_a_row_unless_they_are_grouped_by_resources() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| {
        node.edit_summary =
            |reply| log(reply, "notice", "/Stage[main]/A/User[bob]/ensure", "created");
    });
    with("b", |node| {
        node.edit_summary = |reply| reply["summary"]["resources"]["out_of_sync"] = 1.into()
    });

    let plain = site.roll_out("").await;
    let divided = site.roll_out("--group-by resources").await;

    assert!(has_row(&plain, "changed 4"), "{plain:?}");
    assert!(has_row(&divided, "User[bob] 1"), "{divided:?}");
    assert!(divided.out.contains("(incomplete list)"), "{divided:?}");
}

/// Fails a run by an exec, and by a service whose journal has this line.
fn fail(reply: &mut Value, journal: &str) {
    reply["summary"]["resources"] = json!({"failed": 2});
    let exec = "/Stage[main]/A/Exec[migrate]/returns";
    log(reply, "notice", exec, "\u{1b}[31mtable locked");
    log(reply, "err", exec, "returned 1");
    log(reply, "err", "/Stage[main]/A/Service[shop]/ensure", &format!("start failed!\n{journal}"));
}

#[tokio::test(start_paused = true)]
async fn job_keeps_all_failed_resources_with_one_example_of_a_journal() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.edit_summary = |reply| fail(reply, "shop[11]: no port"));
    with("b", |node| node.edit_summary = |reply| fail(reply, "shop[22]: no port"));

    let ended = site.roll_out("--batch 1 --job deploy").await;
    let shown = site.jobs("show deploy").await;

    assert!(ended.out.contains("returned 1 (and 1 more failed resource)"), "{ended:?}");
    let details = "  | For example, on a:\n  | Exec[migrate]: returned 1\n  |   table locked\n  \
                   | Service[shop]: start failed!\n  |   shop[11]: no port\n    a\n    b\n";
    assert!(shown.out.contains(details), "{shown:?}");
    site.jobs("retry deploy").await;
    assert_eq!(site.nodes_of("deploy").await["details"], json!({}));
}
