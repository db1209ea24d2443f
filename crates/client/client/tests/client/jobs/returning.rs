//! A job waits for the nodes that it has missed by their names.

use antiphon_reach::Absence::{Disconnected, Silent};
use serde_json::json;

use super::{Site, Us, assert_ends, assert_refused};

const FREEZE: &str = "req puppet disable -C web --job freeze";

#[tokio::test(start_paused = true)]
async fn first_search_fixes_found_and_missed_nodes() {
    let (site, _) = Site::listed(&["a", "b.far.us"]).await;
    site.lists.set(&["down.far.us", "plain.far.us"], Disconnected);
    site.lists.set(&["crashed"], Silent);
    assert_ends(
        &site.run(FREEZE, &[]).await,
        1,
        "2 done in eu, us; left: 3 missed that may not match\n",
    );

    site.connect(&["built", "built.far.us", "crashed"]).await;
    assert_ends(
        &site.run(FREEZE, &[]).await,
        1,
        "3 done in eu, us; left: 2 missed that may not match\n",
    );
    site.connect(&["plain.far.us"]).await;
    assert_ends(
        &site.run(FREEZE, &[]).await,
        1,
        "3 done in eu, us; left: 1 missed that may not match\n",
    );
    site.lists.forget("down.far.us");
    assert_ends(&site.run(FREEZE, &[]).await, 1, "when they return: down.far.us\n");
    site.connect(&["down.far.us"]).await;

    assert_ends(&site.run(FREEZE, &[]).await, 0, "4 done");
    assert_eq!(site.acted(), ["a", "b.far.us", "crashed", "down.far.us"]);
}

#[tokio::test(start_paused = true)]
async fn waiting_job_sends_nothing_to_other_nodes() {
    let (site, us) = Site::listed(&["a"]).await;
    site.lists.set(&["down"], Disconnected);
    us.set(Us::Away);
    site.run(FREEZE, &[]).await;
    site.log.lock().unwrap().clear();

    assert_ends(&site.run(FREEZE, &[]).await, 1, "1 site away: us");
    us.set(Us::Lost);
    assert_ends(&site.run(FREEZE, &[]).await, 2, "there is no route to it\n");
    assert!(site.log.lock().unwrap().is_empty());

    site.connect(&["down"]).await;
    assert_ends(&site.run(FREEZE, &[]).await, 2, "2 done in eu; left: us not reached\n");
    assert!(
        site.log.lock().unwrap().iter().all(|(_, request)| request.filter.identity == ["down"])
    );
}

#[tokio::test(start_paused = true)]
async fn region_without_names_is_searched_until_its_number_is_zero() {
    let (site, _) = Site::listed(&["a", "b.far.us"]).await;
    site.lists.refuse_names("us");
    site.lists.set(&["crashed.far.us"], Silent);
    assert_ends(&site.run(FREEZE, &[]).await, 1, "Missed in us: 1 node (silent)\n");

    site.start(&[("unlisted.far.us", crate::support::good)]).await;
    assert_ends(
        &site.run(FREEZE, &[]).await,
        1,
        "left: any nodes in us that the discovery has missed\n",
    );
    site.lists.set(&["unlisted.far.us"], Silent);
    site.connect(&["crashed.far.us"]).await;

    assert_ends(&site.run(FREEZE, &[]).await, 0, "4 done");
}

#[tokio::test(start_paused = true)]
async fn region_without_a_list_is_finished_with_a_note() {
    let (site, _) = Site::listed(&["a", "b.far.us"]).await;
    site.lists.forget("b.far.us");
    assert_ends(&site.run(FREEZE, &[]).await, 0, "note: there is no list of all nodes in us");
}

#[tokio::test(start_paused = true)]
async fn strict_job_stays_open_until_a_region_has_a_list() {
    let (site, _) = Site::listed(&["a", "b.far.us"]).await;
    let line = format!("{FREEZE} --strict");
    site.lists.forget("b.far.us");
    assert_ends(
        &site.run(&line, &[]).await,
        1,
        "no list of all nodes in us, so the job stays open",
    );

    site.lists.set(&["b.far.us"], Silent);
    site.lists.set(&["down.far.us"], Disconnected);
    assert_ends(&site.run(&line, &[]).await, 1, "Missed in us: down.far.us");

    assert_eq!(site.run(&line, &[&site.write("gone", "down.far.us\n")]).await.code(), 0);
    assert_eq!(site.acted(), ["a", "b.far.us"]);
}

#[tokio::test(start_paused = true)]
async fn filter_that_no_returning_node_matches_finishes_no_job() {
    let (site, _) = Site::listed(&["plain1", "plain.far.us"]).await;
    site.lists.set(&["plain2"], Disconnected);
    assert_ends(&site.run(FREEZE, &[]).await, 1, "0 done; left: 1 missed that may not match");
    site.connect(&["plain2"]).await;

    assert_refused(&site.run(FREEZE, &[]).await, 3, "did not discover");
    assert_eq!(site.jobs("-j").await.json()["jobs"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn missed_node_is_dismissed_only_by_its_exact_name() {
    let (site, _) = Site::listed(&["a", "b.far.us"]).await;
    site.lists.set(&["down.far.us"], Disconnected);
    site.run(FREEZE, &[]).await;

    let slip = site.run(FREEZE, &[&site.write("gone", "down\n")]).await;
    assert_refused(&slip, 64, "resembles down.far.us");
    assert_ends(&site.run(FREEZE, &[&site.write("gone", "down.far.us\n")]).await, 0, "2 done");
}

#[tokio::test(start_paused = true)]
async fn stored_file_names_only_the_nodes_that_are_still_away() {
    let (site, _) = Site::listed(&["a", "b.far.us"]).await;
    site.lists.set(&["down", "plain"], Disconnected);
    let line = "req puppet disable -C web -j";
    let file = site.run(line, &[]).await.json()["job"]["file"].clone();
    let except = [file.as_str().unwrap()];
    site.connect(&["plain"]).await;
    site.lists.forget("down");

    assert_ends(&site.run(line, &except).await, 0, "when they return: down\n");
    assert_eq!(site.run(&format!("{line} --strict"), &except).await.code(), 1);
    site.connect(&["down"]).await;

    assert_eq!(site.run(line, &except).await.json()["job"]["finished"], true);
    assert_eq!(site.acted(), ["a", "b.far.us", "down"]);
}

#[tokio::test(start_paused = true)]
async fn node_that_returns_without_the_agent_leaves_the_job() {
    let (site, _) = Site::listed(&["a", "b.far.us"]).await;
    site.lists.set(&["lean"], Disconnected);
    site.run(FREEZE, &[]).await;

    site.connect(&["lean"]).await;
    assert_ends(&site.run(FREEZE, &[]).await, 1, "left: 1 missed");
    // The next reading shows that it lacks the agent.
    site.lists.forget("lean");

    assert_ends(&site.run(FREEZE, &[]).await, 0, "2 done");
}

#[tokio::test(start_paused = true)]
async fn exceptions_finish_no_job_whose_filter_matches_no_node() {
    let (site, _) = Site::listed(&["plain1", "plain.far.us"]).await;
    let spared = site.write("spared", "plain1\n");
    site.lists.set(&["plain2"], Disconnected);
    assert_ends(
        &site.run(FREEZE, &[&spared]).await,
        1,
        "0 done; left: 1 missed that may not match",
    );
    site.connect(&["plain2"]).await;

    assert_refused(&site.run(FREEZE, &[&spared]).await, 3, "did not discover");
}
