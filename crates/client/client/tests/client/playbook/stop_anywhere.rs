//! Stops the driver of a rollout after each of its events. The state machine has a wider test of its own.

use std::cell::RefCell;
use std::time::Duration;

use antiphon_client::run::playbook::{Driver, Event, News, Question, Run, Watcher};
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::Stage;
use crate::nodes::among;
use crate::support::ok;

const NODES: [&str; 3] = ["eu1", "eu2", "eu3"];
const PLAYBOOK: &str = "
playbook: 1
name: update
nodes: {fleet: {}}
always: [{name: hook, on: fleet, action: shell.run, inputs: {command: hook}, follow: true}]
steps:
  - name: roll
    on: fleet
    rollout: {batch: 2}
    steps:
      - name: drain
        action: shell.run
        inputs: {command: drain}
        follow: true
        undo: {action: shell.run, inputs: {command: restore}}
      - {name: restart, action: shell.run, inputs: {command: restart}, follow: true}
";

thread_local! {
    /// The commands that the nodes have run.
    static COMMANDS: RefCell<Vec<(String, String)>> = const { RefCell::new(Vec::new()) };
}

fn shell(node: &str, body: &Value) -> Vec<String> {
    let Some(command) = body["data"]["command"].as_str() else { return vec!["pong".to_owned()] };
    COMMANDS.with_borrow_mut(|commands| commands.push((node.to_owned(), command.to_owned())));
    vec![ok(body, json!({"success": true, "exitcode": 0, "stdout": "", "stderr": ""}))]
}

/// A watcher that stops the run when it has been called so many times.
struct Stopper<F> {
    calls_left: usize,
    stop: Option<F>,
}

impl<F: FnOnce()> Stopper<F> {
    fn count(&mut self) {
        self.calls_left = self.calls_left.saturating_sub(1);
        if let Some(stop) = self.stop.take_if(|_| self.calls_left == 0) {
            stop();
        }
    }
}

impl<F: FnOnce()> Watcher for Stopper<F> {
    fn tell(&mut self, _: Duration, _: &News) {
        self.count();
    }
    fn begin_request(&mut self, _: Duration, _: &str) {
        self.count();
    }
    fn show(&mut self, _: &Run) {
        self.count();
    }
    fn warn(&mut self, text: &str) {
        panic!("{text}");
    }
    fn ask(&mut self, _: &Question) -> Option<oneshot::Receiver<String>> {
        None
    }
}

#[tokio::test(start_paused = true)]
async fn stop_cancels_neither_a_followed_undo_nor_a_hook_and_fails_no_node() {
    let (mut client, _) = among(&[("eu1", shell), ("eu2", shell), ("eu3", shell)]).await;
    for moment in 1.. {
        let stage = Stage::of(PLAYBOOK, &NODES, "fleet");
        let signal = CancellationToken::new();
        let (playbook, folder) = (stage.playbook.clone(), stage.folder.clone());
        let begun = folder.begun().unwrap();
        let (mut driver, _) =
            Driver::new(playbook, folder, begun, stage.inputs.clone(), signal.clone()).unwrap();
        let mut stopper = Stopper { calls_left: moment, stop: Some(|| signal.cancel()) };

        let outcome = driver.drive(&mut client, &mut stopper, [Event::Started]).await.unwrap();

        let commands = COMMANDS.take();
        assert!(outcome.failed.is_empty() && outcome.left.is_empty(), "{moment}: {outcome:?}");
        drop(driver);
        let report = stage.report();
        for node in NODES {
            let own: Vec<_> = commands.iter().filter(|it| it.0 == node).map(|it| &*it.1).collect();
            let own = own.join(" ");
            let allowed = ["hook", "drain restore hook", "drain restart restore hook"];
            assert!(allowed.contains(&&*own), "{moment}: {node} has run {own}");
            let reported = report.requests.iter().filter(|it| it.nodes.contains_key(node));
            assert_eq!(reported.count(), own.split(' ').count(), "{moment}: {node}");
        }
        if stopper.stop.is_some() {
            assert!(moment > 25, "{moment}");
            break;
        }
    }
}
