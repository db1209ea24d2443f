//! Playbooks on scripted nodes: region by region, stopped at the error rate, and resumed after a
//! crash.

mod stop_anywhere;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use antiphon_client::run::playbook::{
    Begun, Decision, Driver, Event, Fleet, Folder, News, Outcome, Playbook, Question, Report, Run,
    Secrets, Setup, State, Store, Taken, Watcher, Way, check_tasks, page,
};
use antiphon_client::run::tasks::{Modules, Source};
use antiphon_client::{Client, Environment};
use serde_json::{Map, Value, json};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::nodes::{among, silent};
use crate::support::{Log, Script, ok};

const PLAYBOOK: &str = "
playbook: 1
name: update
nodes: {fleet: {agents: [package]}}
steps:
  - name: disable
    on: fleet
    action: puppet.disable
    undo: {action: puppet.enable}
  - name: update
    on: fleet
    rollout: {regions: [ap, rest]}
    steps:
      - {name: install, action: package.install, inputs: {package: nginx}, after_crash: AFTER}
";

/// Simulates a node that executes every action successfully.
fn works(_: &str, body: &Value) -> Vec<String> {
    if body == "ping" { silent("", body) } else { vec![ok(body, json!({"status": "done"}))] }
}

/// Simulates a node that cannot install packages, but executes all other actions.
fn full(identity: &str, body: &Value) -> Vec<String> {
    match body["action"].as_str() {
        Some("install") => {
            let failed =
                json!({"action": "install", "statuscode": 1, "statusmsg": "disk full", "data": {}});
            vec![failed.to_string()]
        }
        _ => works(identity, body),
    }
}

/// Simulates a node that installs packages but does not answer.
fn mute(identity: &str, body: &Value) -> Vec<String> {
    if body["action"] == "install" { Vec::new() } else { works(identity, body) }
}

#[derive(Default)]
pub(crate) struct Notes(pub(crate) Vec<News>);

impl Watcher for Notes {
    fn tell(&mut self, _: Duration, news: &News) {
        self.0.push(news.clone());
    }
    fn show(&mut self, _: &Run) {}
    fn warn(&mut self, text: &str) {
        panic!("{text}");
    }
    fn ask(&mut self, _: &Question) -> Option<oneshot::Receiver<String>> {
        None
    }
}

/// A stored run.
pub(crate) struct Stage {
    playbook: Playbook,
    inputs: Map<String, Value>,
    store: Store,
    folder: Folder,
    pub(crate) temporary: tempfile::TempDir,
}

impl Stage {
    fn new(after: &str) -> Self {
        Self::of(&PLAYBOOK.replace("AFTER", after), &["ap1", "eu1", "us1"], "fleet")
    }

    fn of(text: &str, nodes: &[&str], set: &str) -> Self {
        Self::with(text, nodes, set, &[])
    }

    /// Stores a run with these inputs.
    pub(crate) fn with(text: &str, nodes: &[&str], set: &str, inputs: &[(&str, &str)]) -> Self {
        let playbook = Playbook::parse(text).unwrap();
        let given = inputs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let inputs = playbook.bind(&given.collect()).unwrap();
        let temporary = tempfile::tempdir().unwrap();
        let state = temporary.path().display().to_string();
        let environment = Environment::new([("XDG_STATE_HOME".into(), state)], "/".into());
        let store = Store::of(&environment).unwrap();
        let mut fleet = Fleet::default();
        for node in nodes {
            fleet.add(set, node, &node[..2]);
        }
        let begun = Begun {
            at_ms: u64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap(),
            playbook: "update".into(),
            way: Way::default(),
            folder: "/".into(),
            setup: Setup {
                id: "update-1".into(),
                caller: "alice".into(),
                inputs: inputs.clone(),
                fleet,
                ..Setup::default()
            }
            .without_secrets(&playbook),
            collectives: BTreeMap::new(),
            task_prefix: "0".repeat(20),
        };
        let folder = store.create(&begun, text).unwrap();
        Self { playbook, inputs, store, folder, temporary }
    }

    pub(crate) fn take(&self) -> (Driver, Taken) {
        let begun = self.folder.begun().unwrap();
        let (stop, inputs) = (CancellationToken::new(), self.inputs.clone());
        Driver::new(self.playbook.clone(), self.folder.clone(), begun, inputs, stop).unwrap()
    }

    /// Starts the run or resumes it, without a decision about nodes that may have run a step.
    pub(crate) async fn continue_run(&self, client: &mut Client) -> Outcome {
        let (mut driver, Taken { is_new, published }) = self.take();
        let first =
            if is_new { Event::Started } else { Event::Resumed { published, decision: None } };
        driver.drive(client, &mut Notes::default(), [first]).await.unwrap()
    }

    pub(crate) fn report(&self) -> Report {
        let (folder, begun) = self.store.find(Some("upd")).unwrap();
        let records = folder.records().unwrap();
        Report::new(self.playbook.clone(), &begun, &records, folder.is_running()).unwrap()
    }
}

/// Returns the requests that nodes received, in order.
fn asked(log: &Log) -> Vec<String> {
    let log = log.lock().unwrap();
    let directed = log.iter().filter_map(|(subject, request)| {
        let (_, node) = subject.split_once(".node.")?;
        let body: Value = serde_json::from_slice(&request.message).unwrap();
        Some(format!("{node} {}", body["action"].as_str().unwrap()))
    });
    directed.collect()
}

async fn stage(after: &str, nodes: [Script; 3]) -> (Stage, Client, Log) {
    let [ap, eu, us] = nodes;
    let (client, log) = among(&[("ap1", ap), ("eu1", eu), ("us1", us)]).await;
    (Stage::new(after), client, log)
}

#[tokio::test(start_paused = true)]
async fn a_playbook_goes_region_by_region_and_takes_back_at_the_end() {
    let (stage, mut client, log) = stage("ask", [works, works, works]).await;
    let (mut driver, taken) = stage.take();
    assert!(taken.is_new);

    let outcome = driver.drive(&mut client, &mut Notes::default(), [Event::Started]).await.unwrap();

    assert_eq!(outcome.error, None);
    let asked = asked(&log);
    assert_eq!(asked[3..6], ["ap1 install", "eu1 install", "us1 install"]);
    assert_eq!(asked.iter().filter(|one| one.ends_with("enable")).count(), 3);
    drop(driver);
    let report = stage.report();
    assert_eq!(report.state, State::Good);
    assert!(report.asked_nodes());
    assert!(page(&report).contains("package.install package=nginx"));
}

#[tokio::test(start_paused = true)]
async fn a_run_that_skips_every_step_asks_no_nodes() {
    let (mut client, _) = among(&[("ap1", works)]).await;
    let text = "playbook: 1\nname: x\ninputs: {go: {default: false}}\nnodes: {fleet: {agents: [a]}}\n\
        steps: [{name: s, on: fleet, when: [go = true], action: package.status}]\n";
    let stage = Stage::of(text, &["ap1"], "fleet");
    let (mut driver, _) = stage.take();

    driver.drive(&mut client, &mut Notes::default(), [Event::Started]).await.unwrap();

    drop(driver);
    let report = stage.report();
    assert!(report.state == State::Good && !report.asked_nodes());
}

#[tokio::test(start_paused = true)]
async fn a_failing_region_is_the_last_one() {
    let (stage, mut client, log) = stage("ask", [works, full, works]).await;

    let (mut driver, _) = stage.take();
    let outcome = driver.drive(&mut client, &mut Notes::default(), [Event::Started]).await.unwrap();

    assert_eq!(outcome.error.unwrap(), "update: 1 of 1 nodes failed in eu (allowed: 0)");
    drop(driver);
    let page = page(&stage.report());
    for (region, reached, failed) in [("ap", 1, 0), ("eu", 1, 1), ("us", 0, 0)] {
        let row = format!(
            "<td>{region}</td><td class=\"n\">1</td><td class=\"n\">{reached}</td><td class=\"n\">{failed}<"
        );
        assert!(page.contains(&row), "{region}: {page}");
    }
    let asked = asked(&log);
    assert!(!asked.contains(&"us1 install".to_owned()), "{asked:?}");
    assert_eq!(asked.iter().filter(|one| one.ends_with("enable")).count(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_run_whose_process_is_gone_goes_on_and_asks_nobody_twice() {
    let (stage, mut client, log) = stage("skip", [works, mute, works]).await;
    {
        let (mut driver, _) = stage.take();
        let mut notes = Notes::default();
        let driving = driver.drive(&mut client, &mut notes, [Event::Started]);
        // The run waits for eu1 when the driver is dropped.
        assert!(tokio::time::timeout(Duration::from_secs(20), driving).await.is_err());
    }
    let report = stage.report();
    assert_eq!(report.state, State::Interrupted);
    assert_eq!(report.unanswered().len(), 1);

    let (mut driver, taken) = stage.take();
    assert!(taken.published && !taken.is_new);
    let resumed = Event::Resumed { published: taken.published, decision: None };
    let outcome = driver.drive(&mut client, &mut Notes::default(), [resumed]).await.unwrap();

    assert_eq!(outcome.error, None);
    let mut asked = asked(&log);
    asked.sort();
    let all = asked.len();
    asked.dedup();
    assert_eq!((asked.len(), all), (9, 9));
}

#[tokio::test(start_paused = true)]
async fn what_may_have_been_done_is_asked_about_and_done_again_if_a_person_says_so() {
    let (stage, mut client, log) = stage("ask", [works, mute, works]).await;
    {
        let (mut driver, _) = stage.take();
        let mut notes = Notes::default();
        let driving = driver.drive(&mut client, &mut notes, [Event::Started]);
        assert!(tokio::time::timeout(Duration::from_secs(20), driving).await.is_err());
    }
    let (mut driver, taken) = stage.take();
    let resumed = |decision| Event::Resumed { published: taken.published, decision };

    let doubt =
        driver.drive(&mut client, &mut Notes::default(), [resumed(None)]).await.unwrap_err();
    assert!(doubt.to_string().contains("install may have been sent to eu1"), "{doubt}");
    drop(driver);
    let (mut driver, _) = stage.take();
    let again = resumed(Some(Decision::Again));
    let outcome = driver.drive(&mut client, &mut Notes::default(), [again]).await.unwrap();

    assert!(outcome.error.unwrap().contains("1 of 1 nodes failed in eu"));
    assert_eq!(asked(&log).iter().filter(|one| *one == "eu1 install").count(), 2);
}

const WITH_TASK: &str = "
playbook: 1
name: deploy
nodes: {web: {agents: [bolt_tasks]}}
steps:
  - {name: release, on: web, task: \"shop::deploy\", expect: [status = deployed]}
";

const BY_REGION: &str = "
playbook: 1
name: deploy
nodes: {web: {agents: [bolt_tasks]}}
steps:
  - name: release
    on: web
    rollout:
      regions: [rest]
      check:
        - {name: deploy, task: \"shop::deploy\", inputs: {INPUTS}}
    steps:
      - {name: install, action: package.install, inputs: {package: nginx}}
";

/// Writes a module `shop` with a task `deploy`, which has these metadata.
pub(crate) fn write_task(modules: &Path, metadata: &str) {
    let tasks = modules.join("shop/tasks");
    std::fs::create_dir_all(&tasks).unwrap();
    std::fs::write(tasks.join("deploy.sh"), "#!/bin/sh\n").unwrap();
    std::fs::write(tasks.join("deploy.json"), metadata).unwrap();
}

#[tokio::test]
async fn an_input_that_is_known_only_during_the_run_is_not_missing_before_it() {
    let modules = tempfile::tempdir().unwrap();
    let kind = |kind: &str| json!({ "type": kind });
    let parameters = json!({ "to": kind("Enum[eu, us]"), "count": kind("Integer") });
    write_task(modules.path(), &json!({ "parameters": parameters }).to_string());
    let source = Source::Modules(Modules::new(vec![modules.path().to_owned()]));
    let problems = async |inputs: &str| {
        let playbook = Playbook::parse(&BY_REGION.replace("INPUTS", inputs)).unwrap();
        let values = Setup::default().values(&playbook, Secrets::Plain);
        let problems = check_tasks(&playbook, &values, &source).await;
        problems.into_iter().map(|problem| problem.message).collect::<Vec<_>>()
    };
    assert_eq!(problems("to: \"${region}\", count: 1").await, Vec::<String>::new());
    let wrong = problems("to: \"${region}\", count: many").await;
    assert!(wrong.len() == 1 && wrong[0].contains("\"count\""), "{wrong:?}");
}

/// Simulates a node that has the files of the task and runs it for some time.
fn runs(identity: &str, body: &Value) -> Vec<String> {
    static ASKED: AtomicUsize = AtomicUsize::new(0);
    let state = |completed: bool, exitcode: i64| {
        let printed = json!({"status": "deployed"}).to_string();
        json!({"exitcode": exitcode, "stdout": printed, "completed": completed, "runtime": 1.0})
    };
    match body["action"].as_str() {
        Some("download") => vec![ok(body, json!({"downloads": 0}))],
        Some("run_no_wait") => vec![ok(body, json!({"task_id": "x"}))],
        Some("task_status") => match ASKED.fetch_add(1, Ordering::SeqCst) {
            ..10 => vec![ok(body, state(false, -1))],
            _ => vec![ok(body, state(true, 0))],
        },
        _ => works(identity, body),
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_that_runs_when_the_process_is_killed_is_followed_and_not_run_again() {
    let (mut client, log) = among(&[("ap1", runs)]).await;
    let modules = tempfile::tempdir().unwrap();
    write_task(modules.path(), "{}");
    let source = || Source::Modules(Modules::new(vec![modules.path().to_owned()]));
    let stage = Stage::of(WITH_TASK, &["ap1"], "web");
    {
        let (mut driver, _) = stage.take();
        driver.set_tasks(source());
        let mut notes = Notes::default();
        let driving = driver.drive(&mut client, &mut notes, [Event::Started]);
        assert!(tokio::time::timeout(Duration::from_secs(20), driving).await.is_err());
    }

    let (mut driver, taken) = stage.take();
    driver.set_tasks(source());
    let resumed = Event::Resumed { published: taken.published, decision: None };
    let outcome = driver.drive(&mut client, &mut Notes::default(), [resumed]).await.unwrap();

    assert_eq!(outcome.error, None);
    let log = log.lock().unwrap();
    let started = log.iter().filter(|(_, request)| {
        let body: Value = serde_json::from_slice(&request.message).unwrap_or_default();
        body["action"] == "run_no_wait"
    });
    let ids: std::collections::BTreeSet<_> =
        started.map(|(_, request)| request.head.id.to_string()).collect();
    // The same id is sent again, and nodes do not run it twice.
    assert_eq!(ids.len(), 1);
    assert_eq!(ids.first().unwrap().len(), 32);
}

#[test]
fn the_latest_run_is_the_last_one_even_after_the_clock_was_set_back() {
    let stage = Stage::new("again");
    let mut begun = stage.folder.begun().unwrap();
    for id in ["update-2", "update-3"] {
        begun.at_ms -= 3_600_000;
        begun.setup.id = id.into();
        stage.store.create(&begun, "").unwrap();
        assert_eq!(stage.store.find(None).unwrap().0.id, id);
    }
}
