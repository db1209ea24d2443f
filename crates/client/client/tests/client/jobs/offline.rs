//! Named nodes that are offline, and sites that leave during a request. The clock of these tests is virtual.

use std::time::{Duration, SystemTime};

use antiphon_reach::Absence;
use antiphon_wire::reach::{Delivery, Obstacle, ObstacleKind};
use serde_json::Value;
use tokio::time::{Instant, timeout};

use super::{JOB, Site, Switch, Us, assert_ends};
use crate::evidence::{gateway, gateway_with_lists};
use crate::nodes::silent;
use crate::support::{Ended, good};

const TIMEOUT: Duration = Duration::from_secs(100);
const SOON: Duration = Duration::from_secs(5);

/// Returns a site with a node in each region, and a further one in each that is offline.
async fn with_offline_nodes() -> (Site, Switch) {
    let (site, us) = Site::of_machines(&["a", "b.far.us"]).await;
    site.lists.set(&["off"], Absence::Stopped);
    site.lists.set(&["off.far.us"], Absence::Disconnected);
    (site, us)
}

async fn timed(site: &Site, line: &str) -> (Ended, Duration) {
    let start = Instant::now();
    (site.run(line, &[]).await, start.elapsed())
}

fn disable(options: &str) -> String {
    format!("{JOB} --timeout {} {options}", TIMEOUT.as_secs())
}

fn broadcasts(site: &Site) -> usize {
    site.log.lock().unwrap().iter().filter(|(subject, _)| subject.contains("broadcast")).count()
}

#[tokio::test(start_paused = true)]
async fn offline_node_is_named_and_not_awaited() {
    let (site, _) = with_offline_nodes().await;
    site.lists.confirm();
    for (options, code, named) in [
        ("-I a -I off", 2, "off (stopped)"),
        ("-I off", 3, "off (stopped)"),
        ("-I a -I off -j", 2, "off (stopped)"),
    ] {
        let (ended, took) = timed(&site, &disable(options)).await;

        assert_ends(&ended, code, &format!("warning: not waiting for offline nodes: {named}\n"));
        assert!(took < SOON, "{options}: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn name_that_no_region_knows_is_not_called_offline() {
    let (site, _) = with_offline_nodes().await;
    site.lists.confirm();

    let (ended, took) = timed(&site, &disable("-I a -I web1")).await;

    assert_ends(&ended, 2, "names that no region knows in this collective: web1;");
    assert!(took < SOON && !ended.err.contains("offline"), "{took:?}: {}", ended.err);
}

#[tokio::test(start_paused = true)]
async fn disconnected_node_is_awaited_because_it_may_have_the_request() {
    let (site, _) = with_offline_nodes().await;
    site.lists.confirm();

    let (ended, took) = timed(&site, &disable("-I a -I off.far.us")).await;

    assert_ends(&ended, 2, "a ping either: off.far.us (not connected)\n");
    assert!(took >= TIMEOUT, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn batches_share_one_search() {
    let (site, _) = with_offline_nodes().await;
    site.lists.set(&["off2"], Absence::Stopped);
    site.lists.confirm();
    site.run(&disable("-I a -I off"), &[]).await;
    let one_search = broadcasts(&site);

    let (ended, took) = timed(&site, &disable("-I a -I off -I off2 --batch 1")).await;

    assert_ends(&ended, 2, "not waiting for offline nodes: off2 (stopped)\n");
    assert!(took < TIMEOUT && broadcasts(&site) == 2 * one_search, "{took:?}, {ended:#?}");
}

#[tokio::test(start_paused = true)]
async fn fleet_is_not_searched_while_a_region_is_lost() {
    let (site, us) = with_offline_nodes().await;
    site.lists.confirm();
    us.set(Us::Lost);

    let (ended, took) = timed(&site, &disable("-I a -I off")).await;

    assert!(took >= TIMEOUT && broadcasts(&site) == 0, "{took:?}, {ended:#?}");
}

#[tokio::test(start_paused = true)]
async fn offline_node_does_not_delay_later_batches() {
    let (site, _) = with_offline_nodes().await;
    site.lists.confirm();

    let (ended, took) = timed(&site, &disable("-I off -I a -I b.far.us --batch 1")).await;

    assert_ends(&ended, 2, "not waiting for offline nodes: off (stopped)\n");
    assert!(took < SOON * 2 && site.acted() == ["a", "b.far.us"], "{took:?}, {ended:#?}");
}

#[tokio::test(start_paused = true)]
async fn state_of_a_task_is_not_awaited_from_an_offline_node() {
    let (site, _) = with_offline_nodes().await;
    site.lists.confirm();

    let (ended, took) =
        timed(&site, "tasks status 45250c07824f5922be68468d08f6b76c -I a -I off").await;

    assert_ends(&ended, 2, "offline nodes: off (stopped)");
    assert!(took < SOON, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn offline_node_that_was_sent_the_request_stays_silent() {
    let (site, _) = with_offline_nodes().await;
    site.lists.confirm();
    let line = disable("-I a -I off -j");
    let job = site.run(&line, &[]).await.json()["job"].clone();
    site.connect(&["off"]).await;

    let again = site.run(&line, &[job["file"].as_str().unwrap()]).await;

    assert_ends(&again, 2, "may have run it: off");
    assert_eq!(site.acted(), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn list_alone_causes_only_a_warning() {
    let (site, _) = with_offline_nodes().await;
    for format in ["", "-j"] {
        let (ended, took) = timed(&site, &disable(&format!("-I a -I off {format}"))).await;

        assert_ends(&ended, 2, "s for nodes that do not reply to a ping either: off (stopped)\n");
        assert!(took >= TIMEOUT, "{took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn late_region_does_not_delay_the_warning() {
    let site = Site::without_ap(Delivery::Pending).await;

    let ended = site.run(&disable("-I off.far.us"), &[]).await;

    // A lost region rules out the search, so the warning follows the ping, about two seconds after the request.
    assert_ends(&ended, 2, "warning: waiting up to 1m 3");
}

#[tokio::test(start_paused = true)]
async fn busy_node_is_awaited_beside_an_offline_one() {
    let (site, _) = with_offline_nodes().await;
    site.start(&[("busy", silent)]).await;
    site.lists.set(&["busy"], Absence::Silent);
    site.lists.confirm();

    let (alone, _) = timed(&site, &disable("-I a -I busy")).await;
    assert!(!alone.err.contains("warning") && broadcasts(&site) == 0, "{alone:#?}");

    let (both, took) = timed(&site, &disable("-I off -I busy")).await;
    assert_ends(&both, 3, "not waiting for offline nodes: off (stopped)\n");
    assert!(took >= TIMEOUT, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn node_that_the_search_cannot_get_to_is_awaited() {
    /// Simulates a node behind a policy that lets only the action pass.
    fn without_pings(identity: &str, body: &Value) -> Vec<String> {
        if body == "ping" { Vec::new() } else { silent(identity, body) }
    }
    let site = Site::empty();
    site.start(&[("a", good), ("b.far.us", without_pings)]).await;
    site.lists.set(&["a"], Absence::Silent);
    site.lists.confirm();
    gateway_with_lists(&site.broker, "eu-1", site.lists.clone(), |answer, _| {
        answer.region = Some("eu".to_owned());
        let mut own = answer.regions.remove("ap").unwrap();
        own.is_local = true;
        answer.regions.insert("eu".to_owned(), own);
        answer.regions.get_mut("us").unwrap().delivery = Some(Delivery::NotNeeded);
    })
    .await;

    let (ended, took) = timed(&site, &disable("-I b.far.us")).await;

    assert!(took >= TIMEOUT && !ended.err.contains("offline"), "{took:?}, {ended:#?}");
}

#[tokio::test(start_paused = true)]
async fn unknown_node_may_be_in_a_site_that_is_away() {
    let (site, us) = Site::of_machines(&["a"]).await;
    site.lists.set(&["off"], Absence::Stopped);
    site.lists.confirm();
    us.set(Us::Away);

    assert!(timeout(TIMEOUT / 2, site.run(&disable("-I unknown"), &[])).await.is_err());
    assert!(timed(&site, &disable("-I off")).await.1 < SOON);
}

#[tokio::test(start_paused = true)]
async fn search_for_names_ends_with_their_replies_only_in_a_single_region() {
    let (site, us) = Site::listed(&["a", "b"]).await;
    let discovery = Duration::from_secs(2);
    assert!(timed(&site, "find -I a -I b -C web").await.1 >= discovery);

    us.set(Us::Removed);

    let (ended, took) = timed(&site, "find -I a -I b -C web").await;
    assert!(ended.out.lines().count() == 2 && took < discovery / 10, "{took:?}, {ended:#?}");
    assert!(timed(&site, "find -I a -I slow -C web").await.1 >= discovery);
}

#[tokio::test(start_paused = true)]
async fn site_that_has_left_during_a_request_may_still_run_it() {
    let dropped = || Delivery::Dropped("away".to_owned());
    for (delivery, away_seconds, may_run) in [
        (Delivery::InDoubt, 10, true),
        (Delivery::Pending, 10, true),
        (Delivery::Confirmed, 10, true),
        (dropped(), 10, true),
        (dropped(), 3600, false),
    ] {
        let site = Site::empty();
        let since = Some(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() - away_seconds);
        gateway(&site.broker, "eu-1", move |answer, _| {
            answer.carried = 2;
            let us = answer.regions.get_mut("us").unwrap();
            us.obstacle = Some(Obstacle { kind: ObstacleKind::Away, since, cause: "off".into() });
            us.delivery = Some(delivery.clone());
        })
        .await;

        let action = site.run(&disable("-I a.far.us -I b.far.us"), &[]).await;

        assert_ends(&action, 3, "1 site away: us");
        assert_eq!(action.err.contains("may still run in us"), may_run, "{action:#?}");
        // These commands have sent only pings there.
        for line in [JOB.to_owned(), site.task() + " -I a.far.us -I b.far.us"] {
            let ended = site.run(&line, &[]).await;
            assert!(
                ended.err.contains("away: us") && !ended.err.contains("may still"),
                "{ended:#?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn query_gives_up_only_on_a_node_that_its_region_lists_as_offline() {
    let (site, _) = with_offline_nodes().await;
    site.lists.set(&["slow.far.us"], Absence::Silent);
    for (node, is_awaited) in [("off.far.us", false), ("slow.far.us", true)] {
        let line = format!("req package status package=x -I a -I {node}");

        let (ended, took) = timed(&site, &line).await;

        assert_eq!((ended.code(), took > TIMEOUT), (2, is_awaited), "{took:?}, {ended:#?}");
    }
}
