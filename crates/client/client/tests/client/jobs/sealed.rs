//! A job does not reopen after an action that may change nodes has taken its nodes.

use super::reversing::{FREEZE, THAW, frozen};
use super::{Site, Us, assert_ends, assert_refused};
use crate::machines::{self, changes, machine};

/// Returns a site without gateways, whose freeze is finished.
async fn frozen_without_gateway() -> Site {
    let site = Site::empty();
    site.start(&[("a", machine)]).await;
    assert_eq!(site.run(FREEZE, &[]).await.code(), 0);
    site
}

/// Installs gateways, which join a further region with one node.
async fn join_us(site: &Site) {
    site.start_gateway(Us::Disconnected(0)).await;
    site.start(&[("b.far.us", machine)]).await;
    site.lists.set(&["a", "b.far.us"], antiphon_reach::Absence::Silent);
}

#[tokio::test(start_paused = true)]
async fn thawed_freeze_stays_finished_after_gateways_are_installed() {
    for thaw in [THAW, "req puppet enable --from-job freeze"] {
        let site = frozen_without_gateway().await;
        assert_eq!(site.run(thaw, &[]).await.code(), 0);
        let jobs = site.jobs("-j").await.json();
        let names = jobs["jobs"].as_array().unwrap().iter().map(|job| job["name"].as_str());
        for name in names.flatten().filter(|name| *name != "freeze") {
            site.jobs(&format!("forget {name}")).await;
        }
        join_us(&site).await;

        for options in ["", "--strict"] {
            assert_ends(
                &site.run(&format!("{FREEZE} {options}"), &[]).await,
                0,
                "Nothing was sent",
            );
        }
        let by_file = site.run("req puppet disable --strict", &[&site.path_of("freeze")]).await;

        assert_ends(&by_file, 0, "Nothing was sent");
        let other_nodes =
            site.run("req puppet disable -I b.far.us", &[&site.path_of("freeze")]).await;
        assert_refused(&other_nodes, 64, "stays finished");
        assert_eq!(changes(["a", "b.far.us"]), [1, 0], "{thaw}");
    }
}

#[tokio::test(start_paused = true)]
async fn thaw_of_an_earlier_release_keeps_its_freeze_finished() {
    let site = frozen_without_gateway().await;
    let unsealed = std::fs::read_to_string(site.path_of("freeze")).unwrap();
    site.run(THAW, &[]).await;
    site.edit("freeze", |_| unsealed);
    join_us(&site).await;

    assert_ends(&site.run(FREEZE, &[]).await, 0, "Nothing was sent");
    assert_eq!(changes(["a", "b.far.us"]), [1, 0]);
}

#[tokio::test(start_paused = true)]
async fn thawed_freeze_with_a_failed_node_searches_no_further_region() {
    let site = Site::empty();
    site.start(&[("a", machine), ("broken", machine)]).await;
    machines::with("broken", |machine| machine.is_broken = true);
    site.run(FREEZE, &[]).await;
    assert_eq!(site.run(THAW, &[]).await.code(), 0);
    join_us(&site).await;

    assert_ends(&site.run(FREEZE, &[]).await, 2, "left: 1 failed\n");
    assert_eq!(changes(["a", "b.far.us"]), [1, 0]);
}

#[tokio::test(start_paused = true)]
async fn query_and_refused_thaw_let_the_freeze_reach_further_regions() {
    let site = frozen_without_gateway().await;
    assert_eq!(site.run("req puppet status --job look --from-job freeze", &[]).await.code(), 0);
    assert_eq!(site.run(THAW, &["no-such-list"]).await.code(), 64);
    join_us(&site).await;

    assert_eq!((site.run(FREEZE, &[]).await.code(), changes(["a", "b.far.us"])), (0, [1, 1]));
}

#[tokio::test(start_paused = true)]
async fn dismissed_node_of_a_thawed_freeze_cannot_be_retried() {
    let site = frozen().await;
    site.jobs("dismiss freeze b").await;
    site.run(THAW, &[]).await;

    assert_refused(&site.jobs("retry freeze b").await, 64, "job freeze stays finished");
    assert_ends(&site.run(FREEZE, &[]).await, 0, "Nothing was sent");
}

#[tokio::test(start_paused = true)]
async fn thawed_freeze_takes_no_further_nodes_from_its_own_first_job() {
    let (site, _) = Site::of_machines(&["a", "b"]).await;
    let (first, freeze) = ("req puppet enable --job first", format!("{FREEZE} --from-job first"));
    machines::with("b", |machine| machine.cannot_enable = true);
    site.run(first, &[]).await;
    site.run(&freeze, &[]).await;
    site.run(THAW, &[]).await;
    machines::with("b", |machine| machine.cannot_enable = false);
    site.jobs("retry first").await;
    assert_eq!(site.run(first, &[]).await.code(), 0);

    assert_ends(&site.run(&freeze, &[]).await, 0, "job first has succeeded since: b\n");
    assert_eq!(changes(["a", "b"]), [1, 0]);
}
