//! A site whose nodes and local commands write what they do into one log, in order.

use std::cell::RefCell;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::PathBuf;

use serde_json::{Value, json};

use crate::jobs::{Site, Switch, Us};
use crate::machines::{self, machine};
use crate::support::ok;

pub(super) const CHANGE: &str = "{name: change, action: shell.run, inputs: {command: change}}";
pub(super) const NODE_CHECK: &str = "{name: probe, action: shell.run, inputs: {command: check}}";
/// Virtual time races ahead while a real program runs, so these steps need a long timeout.
pub(super) const LOCAL_CHECK: &str = "{name: probe, timeout: 1000h, \
    command: [sh, -c, 'test ! -e bad-${region} && echo check ${region} >> log']}";
pub(super) const FINAL: &str =
    "{name: notify, timeout: 1000h, command: [sh, -c, 'test ! -e bad-final && echo final >> log']}";

thread_local! {
    static FOLDER: RefCell<PathBuf> = RefCell::default();
}

pub(super) fn region_of(node: &str) -> &'static str {
    if node.ends_with(".us") { "us" } else { "eu" }
}

/// Simulates a machine that logs each shell command which succeeds. A change fails if the machine is broken, and a
/// check if its region is.
fn logging_machine(node: &str, body: &Value) -> Vec<String> {
    let Some(command) = body["data"]["command"].as_str() else { return machine(node, body) };
    if machines::with(node, |machine| machine.answers_left == Some(0)) {
        return Vec::new();
    }
    let folder = FOLDER.with_borrow(Clone::clone);
    let fails = match command {
        "change" => machines::with(node, |machine| machine.is_broken),
        _ => folder.join(format!("bad-{}", region_of(node))).exists(),
    };
    if !fails {
        let mut log = OpenOptions::new().append(true).open(folder.join("log")).unwrap();
        log.write_all(format!("{command} {node}\n").as_bytes()).unwrap();
    }
    vec![ok(
        body,
        json!({"success": true, "exitcode": u8::from(fails), "stdout": "", "stderr": ""}),
    )]
}

impl Site {
    pub(super) async fn with_log(nodes: &[&'static str]) -> (Self, Switch) {
        let (site, us) = Self::with_us(Us::Disconnected(0), &[]).await;
        FOLDER.set(site.home.path().to_owned());
        site.write("log", "");
        for node in nodes {
            site.start(&[(node, logging_machine)]).await;
            site.set_power(node, true);
        }
        (site, us)
    }

    /// Returns the lines that were logged since the last call.
    pub(super) fn take_log(&self) -> Vec<String> {
        let log = fs::read_to_string(self.home.path().join("log")).unwrap();
        self.write("log", "");
        log.lines().map(str::to_owned).collect()
    }

    /// Lets the check of a region, or the `final` step, fail or pass.
    pub(super) fn set_failing(&self, what: &str, fails: bool) {
        let path = self.write(&format!("bad-{what}"), "");
        if !fails {
            fs::remove_file(path).unwrap();
        }
    }

    /// Does the same as [`Site::playbook`], and gives the playbook a lock.
    pub(super) fn playbook_with_lock(&self, steps: &str) -> String {
        self.playbook("{}}\nlock: web\ninputs: {", steps)
    }

    /// Runs another playbook with that lock.
    pub(super) async fn try_lock(&self) -> crate::support::Ended {
        let text = "{playbook: 1, name: other, lock: web, steps: [{name: rest, wait: 1s}]}";
        self.run(&format!("playbook run {}", self.write("other.yaml", text)), &[]).await
    }

    pub(super) async fn job(&self) -> Value {
        self.jobs("show x -j").await.json()["job"].clone()
    }
}
