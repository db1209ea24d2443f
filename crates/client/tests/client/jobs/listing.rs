//! Lists of jobs and runs, and the removal of several jobs.

use super::*;

#[tokio::test(start_paused = true)]
async fn several_jobs_are_forgotten_unless_a_name_is_unknown() {
    let (site, _us) = Site::listed(&["a"]).await;
    for name in ["one", "two", "three"] {
        site.run(&format!("{JOB} --job {name}"), &[]).await;
    }
    let count = |listed: Ended| listed.json()["jobs"].as_array().unwrap().len();

    assert_refused(&site.jobs("forget one tow").await, 64, "tow");
    assert_eq!(count(site.jobs("-j").await), 3);

    assert_eq!(count(site.jobs("forget one two one -j").await), 2);
    assert_eq!(site.jobs("-j").await.json()["jobs"][0]["name"], "three");
}
