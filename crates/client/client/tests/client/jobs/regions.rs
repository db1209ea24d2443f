//! A job names the regions that it has covered, and those that it cannot reach.

use antiphon_reach::Absence;
use serde_json::json;

use super::{Site, Us, assert_ends};
use crate::machines::{changes, machine};

const LINE: &str = "req puppet disable --job x";

#[tokio::test(start_paused = true)]
async fn line_and_document_name_the_regions() {
    for (options, regions) in
        [("", vec!["eu", "us"]), ("-I a", vec!["eu"]), ("-I b.far.us", vec!["us"])]
    {
        let (site, _) = Site::of_machines(&["a", "b.far.us"]).await;

        let ended = site.run(&format!("{LINE} -j {options}"), &[]).await;

        assert_ends(&ended, 0, &format!(" done in {}\n", regions.join(", ")));
        assert_eq!(ended.json()["job"]["covered_regions"], json!(regions));
        assert!(site.jobs("show x").await.out.contains(&regions.join(", ")));
    }
}

#[tokio::test(start_paused = true)]
async fn removed_region_is_dismissed_instead_of_awaited() {
    let (site, us) = Site::of_machines(&["a"]).await;
    us.set(Us::Lost);
    assert_ends(&site.run(LINE, &[]).await, 2, "Rerun this command later");

    us.set(Us::Removed);
    let ended = site.run(LINE, &[]).await;
    assert_ends(&ended, 1, "1 done in eu; left: us no longer expected\n");
    assert!(ended.err.contains("antiphon jobs dismiss x --region us\n"), "{ended:?}");

    assert_ends(&site.jobs("dismiss x --region us").await, 0, "Dismissed region us");
    let last = site.run(&format!("{LINE} -j"), &[]).await;
    assert_eq!((last.code(), &last.json()["job"]["dismissed_regions"]), (0, &json!(["us"])));
}

#[tokio::test(start_paused = true)]
async fn dismissed_region_takes_its_missed_nodes_along() {
    let (site, _) = Site::of_machines(&["a", "b", "c.far.us", "d.far.us"]).await;
    site.set_power("b", false);
    site.set_power("d.far.us", false);
    site.run(LINE, &[]).await;

    let ended = site.jobs("dismiss x --region us").await;

    assert_ends(&ended, 0, "Dismissed 1 node from job x: d.far.us\n");
    assert_eq!(site.nodes_of("x").await["missed"], json!(["b"]));
}

#[tokio::test(start_paused = true)]
async fn own_region_is_dismissed_with_the_nodes_that_have_answered() {
    let (site, _) = Site::of_machines(&["a", "b", "c", "d.far.us"]).await;
    site.run(&format!("{LINE} --limit 1"), &[]).await;
    assert_ends(&site.jobs("dismiss x --region eu").await, 0, "2 nodes from job x: b, c\n");
}

#[tokio::test(start_paused = true)]
async fn dismissed_region_no_longer_stops_a_playbook() {
    let (site, us) = Site::of_machines(&["a", "b"]).await;
    let line = site.playbook("{}", "{name: off, on: fleet, action: puppet.disable}") + " --job x";
    site.set_power("b", false);
    us.set(Us::Lost);
    site.run(&format!("{line} --allow-missing-regions us"), &[]).await;

    site.jobs("dismiss x --region us").await;

    assert_eq!(site.run(&line, &[]).await.code(), 1);
    site.set_power("b", true);
    assert_eq!((site.run(&line, &[]).await.code(), changes(["a", "b"])), (0, [1, 1]));
}

#[tokio::test(start_paused = true)]
async fn job_that_has_met_no_gateway_searches_all_regions_when_one_answers() {
    for (options, code) in [("", 0), ("--strict", 1)] {
        let site = Site::empty();
        site.start(&[("a", machine)]).await;
        let line = format!("{LINE} {options}");
        for _ in 0..2 {
            assert_ends(&site.run(&line, &[]).await, code, "no gateway ");
        }
        assert_eq!(site.run(&format!("{LINE} --strict"), &[]).await.code(), 1);
        assert_eq!(site.run(&line, &[]).await.code(), code);

        site.start_gateway(Us::Disconnected(0)).await;
        site.start(&[("b.far.us", machine)]).await;
        site.lists.set(&["a", "b.far.us"], Absence::Silent);
        site.set_power("c", false);

        // No gateway had named the region of the first node when it ran the action.
        assert_ends(&site.run(&line, &[]).await, 1, "2 done; left: 1 missed\n");
        assert_eq!(changes(["a", "b.far.us"]), [1, 1]);
    }
}
