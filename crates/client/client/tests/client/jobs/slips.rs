//! Ordinary mistakes and accidents make no node act twice, and hide none that has not acted.

use std::fs;
use std::time::Duration;

use antiphon_client::config::Profile;
use antiphon_wire::reach::Unasked;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::{JOB, Site, Us, assert_ends, assert_refused, offered};
use crate::nodes::failing;
use crate::support::{config, good, run};

#[tokio::test(start_paused = true)]
async fn file_is_refused_without_its_filter() {
    let (site, _) = Site::with_us(Us::Lost, &[("web", good)]).await;
    let file = offered(&site.run(&format!("{JOB} -F role=web"), &[]).await).unwrap();
    site.start(&[("db", good)]).await;

    assert_refused(&site.run(JOB, &[&file]).await, 64, "it selects -F role=web in");
    assert_eq!(site.acted(), ["web"]);
}

#[tokio::test(start_paused = true)]
async fn narrower_run_does_not_finish_the_job() {
    let (site, us) = Site::with_us(Us::Lost, &[("a", good)]).await;
    let file = offered(&site.run(JOB, &[]).await).unwrap();
    site.start(&[("b.far.us", good)]).await;
    us.set(Us::Disconnected(0));

    let narrower = site.run(&format!("{JOB} -C web -j"), &[&file]).await;
    assert_eq!((narrower.code(), &narrower.json()["job"]["finished"]), (0, &json!(false)));
    assert_eq!(site.run(&format!("{JOB} -j"), &[&file]).await.json()["job"]["finished"], true);
    assert_eq!(site.acted(), ["a", "b.far.us"]);
}

#[tokio::test(start_paused = true)]
async fn file_of_another_unfinished_job_is_refused() {
    let (site, _) = Site::with_us(Us::Lost, &[("a", good)]).await;
    let [one, two] = ["one", "two"].map(|text| format!("req puppet disable message={text}"));
    let of_one = offered(&site.run(&one, &[]).await).unwrap();
    let of_two = offered(&site.run(&two, &[]).await).unwrap();

    assert_refused(&site.run(&two, &[&of_one]).await, 64, &of_two);
    let dated = site.run("req puppet disable message=today", &[&of_one]).await;
    assert_ends(&dated, 2, "the job was created with different inputs");
}

#[tokio::test(start_paused = true)]
async fn killed_first_run_has_stored_its_batches() {
    let (site, _) = Site::with_us(Us::Disconnected(0), &[("a", good), ("b", good)]).await;
    let line = format!("{JOB} -C web --batch 1 --batch-sleep 60");
    assert!(timeout(Duration::from_secs(30), site.run(&line, &[])).await.is_err());

    let listed = &site.jobs("-j").await.json()["jobs"][0];
    assert_eq!((&listed["counts"]["done"], &listed["counts"]["missed"]), (&json!(1), &json!(1)));
    assert_eq!(site.run(&line, &[listed["file"].as_str().unwrap()]).await.code(), 0);
    assert_eq!(site.acted(), ["a", "b"]);
}

#[tokio::test(start_paused = true)]
async fn later_runs_name_a_failed_node() {
    let site = Site::with(&[("b", failing)]).await;
    let file = offered(&site.run(JOB, &[]).await).unwrap();
    assert_ends(
        &site.run(JOB, &[&file]).await,
        1,
        "have failed and will not get the request again: b\n",
    );
    assert_eq!(site.acted(), ["a.far.us", "b"]);
}

#[tokio::test(start_paused = true)]
async fn batches_for_a_lost_region_are_held_back() {
    for is_listed in [false, true] {
        let nodes = [("a.far.us", good as _), ("b.far.us", good as _), ("c", good as _)];
        let (site, us) = Site::with_us(Us::Disconnected(0), &nodes).await;
        let list = site.write("list", "a.far.us\nb.far.us\nc\n");
        let list = if is_listed { format!("--nodes {list}") } else { String::new() };
        let line = format!("{JOB} --batch 1 --batch-sleep 10 {list}");
        let lose_us = async {
            sleep(Duration::from_secs(5)).await;
            us.set(Us::Lost);
        };

        let (first, ()) = tokio::join!(site.run(&line, &[]), lose_us);
        assert_ends(&first, 2, "there is no route to region us");
        assert_eq!(site.acted(), ["a.far.us", "c"]);

        us.set(Us::Disconnected(0));
        assert_eq!(site.run(&line, &[&offered(&first).unwrap()]).await.code(), 0);
        assert_eq!(site.acted(), ["a.far.us", "b.far.us", "c"]);
    }
}

#[tokio::test(start_paused = true)]
async fn batch_waits_for_a_gateway_that_restarts() {
    let nodes = [("a.far.us", good as _), ("b.far.us", good as _)];
    let (site, us) = Site::with_us(Us::Disconnected(0), &nodes).await;
    let restart = async {
        for state in [Us::Lost, Us::Disconnected(0)] {
            sleep(Duration::from_secs(8)).await;
            us.set(state);
        }
    };
    let line = format!("{JOB} --batch 1 --batch-sleep 10");
    let (ended, ()) = tokio::join!(site.run(&line, &[]), restart);
    assert_eq!((ended.code(), site.acted().len()), (0, 2), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn action_for_a_lost_region_may_still_run() {
    let (site, _) = Site::with_us(Us::Lost, &[]).await;
    let ended = site.run(&format!("{JOB} -I a.far.us --timeout 1"), &[]).await;
    assert_ends(&ended, 2, "there is no route to it; the request may still run there");
}

#[tokio::test(start_paused = true)]
async fn monitoring_stores_no_job() {
    let (site, us) = Site::with_us(Us::Disconnected(0), &[("a", good), ("b.far.us", good)]).await;
    assert_eq!(site.run("req rpcutil ping", &[]).await.code(), 0);
    us.set(Us::Disconnected(1));
    let mut profile = Profile::from(config());
    profile.stores_unnamed_jobs = false;

    let ended = run(&mut site.client_with(profile, &site.environment(&[])).await, JOB).await;

    assert_eq!((ended.code(), offered(&ended)), (1, None));
    assert_eq!(site.jobs("-j").await.json()["jobs"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn file_of_the_first_version_is_continued() {
    let site = Site::with(&[("b", good), ("c", failing)]).await;
    let header = "{\"schema\":\"antiphon.job.v1\",\"action\":\"req puppet disable\"}\n";
    let file = site.write("old.job", &format!("{header}{{\"done\":[\"a.far.us\"]}}\n"));

    assert_eq!(site.run(JOB, &[&file]).await.code(), 2);
    assert_ends(&site.run(JOB, &[&file]).await, 1, "will not get the request again: c\n");

    fs::write(&file, format!("{header}{{\"done\":[\"a.far.us\"")).unwrap();
    assert_refused(&site.run(JOB, &[&file]).await, 64, "it ends before its first record");
    assert_eq!(site.acted(), ["b", "c"]);
}

#[tokio::test(start_paused = true)]
async fn misspelt_exception_is_noticed_when_its_region_returns() {
    for option in ["--job freeze", ""] {
        let (site, us) = Site::with_us(Us::Lost, &[("a", good)]).await;
        let line = format!("{JOB} {option}");
        let file = offered(&site.run(&line, &[&site.write("spare", "DB2\n")]).await);
        let mut except = Vec::from_iter(file.as_deref());
        site.start(&[("db2.far.us", good), ("web.far.us", good)]).await;
        us.set(Us::Disconnected(0));

        for _ in 0..2 {
            assert_refused(&site.run(&line, &except).await, 64, "resembles db2.far.us");
        }
        let corrected = site.write("spare", "db2.far.us\n");
        except.push(&corrected);

        assert_eq!(site.run(&line, &except).await.code(), 0);
        assert_eq!(site.acted(), ["a", "web.far.us"]);
    }
}

#[tokio::test(start_paused = true)]
async fn refused_exception_can_be_removed_from_its_list() {
    let (site, _) = Site::listed(&["a", "db2.far.us"]).await;
    let line = format!("{JOB} --job freeze");
    assert_refused(
        &site.run(&line, &[&site.write("spare", "DB2\n")]).await,
        64,
        "remove the entry",
    );
    assert_ends(&site.run(&line, &[]).await, 0, "2 done");
}

#[tokio::test(start_paused = true)]
async fn batch_is_not_sent_to_a_region_whose_gateways_have_stopped() {
    let nodes = [("a.far.us", good as _), ("b.far.us", good as _)];
    let (site, us) = Site::with_us(Us::Disconnected(0), &nodes).await;
    let stop = async {
        sleep(Duration::from_secs(5)).await;
        us.set(Us::Unasked(Unasked::Stopped));
    };
    let line = format!("{JOB} --batch 1 --batch-sleep 10");

    let (ended, ()) = tokio::join!(site.run(&line, &[]), stop);

    assert_ends(&ended, 2, "there is no route to region us");
    assert_eq!(site.acted(), ["a.far.us"]);
}
