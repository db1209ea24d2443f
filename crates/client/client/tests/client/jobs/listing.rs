//! Lists of jobs and runs, and the removal of several jobs.

use super::*;

const STEP: &str = "{name: lock, on: fleet, action: puppet.disable}";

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

#[tokio::test(start_paused = true)]
async fn runs_are_listed_without_their_replies_whether_or_not_an_overview_was_stored() {
    let (site, _us) = Site::listed(&["a"]).await;
    site.run(&site.playbook("{}", STEP), &[]).await;
    let runs = site.home.path().join(".local/state/antiphon/playbooks");
    let run = fs::read_dir(runs).unwrap().next().unwrap().unwrap().path();
    let listed = site.run("playbook list -j", &[]).await.json();
    assert_eq!(listed["runs"][0]["state"], "good");

    fs::remove_file(run.join("overview.json")).unwrap();
    assert_eq!(site.run("playbook list -j", &[]).await.json(), listed);

    let journal = run.join("journal.jsonl");
    fs::write(&journal, "?".repeat(fs::read(&journal).unwrap().len())).unwrap();
    assert_eq!(site.run("playbook list -j", &[]).await.json(), listed);
}
