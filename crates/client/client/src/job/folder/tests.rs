use std::fs::File;
use std::time::SystemTime;

use antiphon_wire::Identity;
use serde_json::json;
use tempfile::TempDir;

use super::*;
use crate::job::{Acting, Coverage, FabricMarks, Job, JobSettings, Search, Selection, State, Work};

struct Home {
    environment: Environment,
    _folder: TempDir,
}

fn work(action: &str, input: usize) -> Work {
    let fabric = FabricMarks { ca: ["ca".to_owned()].into(), brokers: ["b1".to_owned()].into() };
    let selection = Selection { fabric, ..Selection::default() };
    let inputs = Inputs { compared: json!(input), all: json!(input) };
    Work { action: action.to_owned(), selection, inputs, has_secrets: false }
}

/// Gives a job these nodes, which then are missed.
fn add(job: &mut Job, nodes: &[Identity]) {
    let nodes = nodes.iter().map(|node| (node, None)).collect();
    let missed = &crate::Missed::default();
    job.record_search_result(&Search::plain(nodes, missed, &Coverage::Whole)).unwrap();
}

impl Home {
    fn new() -> Self {
        let folder = TempDir::new().unwrap();
        let home = [("HOME".to_owned(), folder.path().display().to_string())];
        Self { environment: Environment::new(home, folder.path().to_owned()), _folder: folder }
    }

    fn folder(&self) -> Folder {
        Folder::of(&self.environment).unwrap()
    }

    fn count(&self) -> usize {
        self.folder().names().unwrap().len()
    }

    /// Stores an unnamed job with one node, which was last changed so many days ago.
    fn store(&self, work: Work, state: State, days: u64) -> PathBuf {
        let mut job = Job::unnamed(work);
        let nodes = vec!["n1".parse().unwrap()];
        add(&mut job, &nodes);
        job.import_node_state(nodes, state).unwrap();
        job.store(&JobSettings::of(&self.environment)).unwrap();
        job.save_and_mark_if_finished().unwrap();
        let path = job.path().unwrap().to_owned();
        set_age(&path, days);
        path
    }

    fn named(&self, name: &str) -> Result<Job, JobError> {
        let settings = JobSettings::of(&self.environment);
        Job::named(&name.parse().unwrap(), &work("req a b", 0), &settings)
    }
}

fn set_age(path: &Path, days: u64) {
    let modified = SystemTime::now() - Duration::from_secs(days * 86_400);
    File::open(path).unwrap().set_modified(modified).unwrap();
}

#[test]
fn harmless_commands_evict_no_unfinished_job() {
    let home = Home::new();
    let other_inputs = home.store(work("req service restart", 1), State::Done, 2);
    let unfinished = home.store(work("req service restart", 2), State::Missed, 2);

    for _ in 0..ALIKE_MAX + 2 {
        home.store(work("req service restart", 2), State::Done, 0);
    }

    assert!(other_inputs.exists() && unfinished.exists());
    assert_eq!(home.count(), ALIKE_MAX + 1);
}

#[test]
fn old_files_are_removed_unless_the_user_has_named_them() {
    let home = Home::new();
    let named = home.named("freeze").unwrap().path().unwrap().to_owned();
    let [foreign, draft] = ["notes.txt", ".draft-x"].map(|name| named.with_file_name(name));
    for path in [&foreign, &draft] {
        fs::write(path, "").unwrap();
    }
    for path in [&named, &foreign, &draft] {
        set_age(path, 400);
    }
    let old = home.store(work("req a b", 0), State::Missed, 31);
    let recent = home.store(work("req a b", 0), State::Missed, 29);

    home.store(work("req c d", 0), State::Done, 0);

    assert!(named.exists() && foreign.exists() && recent.exists());
    assert!(!old.exists() && !draft.exists());
}

#[test]
fn named_jobs_are_limited_by_refusing_a_further_one() {
    let home = Home::new();
    let first = home.named("first").unwrap().path().unwrap().to_owned();
    for number in 1..NAMED_MAX {
        fs::hard_link(&first, first.with_file_name(format!("{number}.job"))).unwrap();
    }

    assert!(matches!(home.named("further"), Err(JobError::TooMany { .. })));
    assert!(home.named("first").is_ok());
    assert_eq!(home.count(), NAMED_MAX);
}

mod slow {
    use std::time::Instant;

    use super::*;
    use crate::request::new_request_id;

    #[test]
    fn overall_limit_evicts_from_the_action_with_most_jobs() {
        let home = Home::new();
        let rare = home.store(work("req puppet disable", 0), State::Done, 29);
        let unfinished = home.store(work("req shell run", 0), State::Missed, 29);

        for input in 1..UNNAMED_MAX + 5 {
            home.store(work("req shell run", input), State::Done, 0);
        }

        assert!(rare.exists() && unfinished.exists());
        assert_eq!(home.count(), UNNAMED_MAX);
    }

    #[test]
    fn large_job_stores_each_name_three_times() {
        let home = Home::new();
        let names = (0..100_000).map(|number| format!("web{number:06}.eu.example.net"));
        let nodes: Vec<Identity> = names.map(|name| name.parse().unwrap()).collect();
        let id = new_request_id(antiphon_wire::Version::V1).unwrap();
        let start = Instant::now();

        let mut job = home.named("large").unwrap();
        add(&mut job, &nodes);
        job.begin_run_on_nodes(&nodes, Acting::Action).unwrap();
        for batch in nodes.chunks(1000) {
            job.on_send(&id, batch, Duration::ZERO).unwrap();
            batch.iter().for_each(|node| job.on_reply(&id, node.as_str(), State::Done.into()));
            job.save_pending_results().unwrap();
        }
        job.save_and_mark_if_finished().unwrap();

        println!("100,000 nodes in 100 batches: {:?}", start.elapsed());
        let names_bytes: usize = nodes.iter().map(|node| node.as_str().len() + 3).sum();
        let bytes = fs::metadata(job.path().unwrap()).unwrap().len();
        assert!(bytes < 3 * names_bytes as u64 + 10_000, "{bytes}");
        let stored = home.folder().read(&"large".parse().unwrap()).unwrap();
        assert_eq!(stored.progress, *job.progress());
    }
}

#[test]
fn expired_jobs_do_not_count_but_keep_their_names() {
    let home = Home::new();
    let first = home.named("deploy-0").unwrap().path().unwrap().to_owned();
    let lifetime = format!("\"lifetime_ms\":{}", 7 * 86_400_000);
    let expired = fs::read_to_string(&first).unwrap().replace(&lifetime, "\"lifetime_ms\":0");
    for number in 0..NAMED_MAX {
        fs::write(first.with_file_name(format!("deploy-{number}.job")), &expired).unwrap();
    }

    home.named("one-more").unwrap();

    assert!(matches!(home.named("deploy-7"), Err(JobError::Expired { .. })));
}

#[test]
fn overview_is_read_instead_of_the_nodes_until_the_job_changes() {
    let home = Home::new();
    let (folder, name) = (home.folder(), "big".parse().unwrap());
    let nodes: Vec<Identity> = (0..2000).map(|it| format!("n{it}").parse().unwrap()).collect();
    let overview = || {
        let mut was_read = false;
        let (_, overview) = folder.overview(&name, |_| was_read = true).unwrap();
        (overview.summary.left(), was_read)
    };
    let mut job = home.named("big").unwrap();
    add(&mut job, &nodes);
    job.save_and_mark_if_finished().unwrap();
    assert_eq!(overview(), ("2000 missed".to_owned(), false));

    // A command that is killed, or one of an earlier release, stores no overview.
    job.import_node_state(nodes[..5].to_vec(), State::Failed).unwrap();
    drop(job);
    let left = "5 failed, 1995 missed".to_owned();
    assert_eq!([overview(), overview()], [(left.clone(), true), (left, false)]);

    folder.forget(&name).unwrap();
    assert_eq!(fs::read_dir(folder.0.join(".overviews")).unwrap().count(), 0);
}
