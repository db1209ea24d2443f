//! Scripted nodes whose Puppet runs take virtual time, and can fail.
//!
//! Their state belongs to the test's thread, on which its runtime also runs the nodes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use crate::support::ok;

/// The time from the reply until Puppet applies a catalog.
const START: Duration = Duration::from_secs(3);
/// The handle of each command.
const HANDLE: &str = "8e412c30-cd92-4335-badf-078f393e7b34";

thread_local! {
    static NODES: RefCell<BTreeMap<String, PuppetNode>> = const { RefCell::new(BTreeMap::new()) };
}

/// The state of one node.
#[derive(Clone, Debug)]
pub(crate) struct PuppetNode {
    pub(crate) run_time: Duration,
    /// True if its catalog does not compile, so that it applies the cached one, and its commands fail.
    pub(crate) is_broken: bool,
    pub(crate) lock: Option<&'static str>,
    /// True if its agent cannot return the log.
    pub(crate) lacks_log: bool,
    /// The number of times that it still refuses `runonce` because another run is in progress.
    pub(crate) busy_replies: usize,
    /// The actions that it runs without replying.
    pub(crate) silent_for: &'static [&'static str],
    /// The times at which it gets no requests, counted from its creation. Its work continues.
    pub(crate) offline: Range<Duration>,
    /// True if its first run or command takes it offline for good.
    pub(crate) dies: bool,
    /// Changes its reply to `last_run_summary`.
    pub(crate) edit_summary: fn(&mut Value),
    /// The time and the inputs of each run.
    pub(crate) runs: Vec<(Instant, Value)>,
    pub(crate) logs_fetched: usize,
    booted: Instant,
}

pub(crate) fn reset() {
    NODES.take();
}

pub(crate) fn with<T>(name: &str, access: impl FnOnce(&mut PuppetNode) -> T) -> T {
    let new = || PuppetNode {
        run_time: Duration::from_secs(20),
        is_broken: false,
        lock: None,
        lacks_log: false,
        busy_replies: 0,
        silent_for: &[],
        offline: Duration::ZERO..Duration::ZERO,
        dies: false,
        edit_summary: |_| {},
        runs: Vec::new(),
        logs_fetched: 0,
        booted: Instant::now(),
    };
    NODES.with_borrow_mut(|nodes| access(nodes.entry(name.to_owned()).or_insert_with(new)))
}

/// Returns how often each of the nodes has run Puppet or a command.
pub(crate) fn runs<const N: usize>(names: [&str; N]) -> [usize; N] {
    names.map(|name| with(name, |node| node.runs.len()))
}

/// Simulates a node with the agents `puppet` and `shell`.
pub(crate) fn puppet_node(identity: &str, body: &Value) -> Vec<String> {
    let is_offline = with(identity, |node| {
        node.offline.contains(&node.booted.elapsed()) || (node.dies && !node.runs.is_empty())
    });
    if is_offline {
        return Vec::new();
    }
    let Some(action) = body["action"].as_str() else { return vec!["pong".to_owned()] };
    with(identity, |node| {
        let reply = match node.act(identity, action, &body["data"]) {
            Ok(data) => ok(body, data),
            Err(message) => json!({"statuscode": 1, "statusmsg": message, "data": {}}).to_string(),
        };
        if node.silent_for.contains(&action) { Vec::new() } else { vec![reply] }
    })
}

impl PuppetNode {
    fn act(&mut self, name: &str, action: &str, inputs: &Value) -> Result<Value, String> {
        let now = Instant::now();
        let ends = self.runs.iter().map(|(start, _)| *start + START + self.run_time);
        let last_run = self.clock(ends.clone().rfind(|end| *end <= now).unwrap_or(self.booted));
        let is_applying = ends.into_iter().any(|end| (end - self.run_time..end).contains(&now));
        match action {
            "runonce" => {
                if let Some(lock) = self.lock {
                    return Err(format!("Puppet is disabled: '{lock}'"));
                }
                if is_applying || self.busy_replies > 0 {
                    self.busy_replies = self.busy_replies.saturating_sub(1);
                    return Err("Puppet is currently applying a catalog, cannot run now".to_owned());
                }
                self.runs.push((now, inputs.clone()));
                Ok(json!({"initiated_at": self.clock(now)}))
            }
            "start" => {
                self.runs.push((now, inputs.clone()));
                Ok(json!({"handle": HANDLE}))
            }
            "status" if inputs["handle"] == HANDLE => Ok(self.command_status(inputs)),
            "list" => Ok(json!({"jobs": {HANDLE: {"signal": if self.is_broken { 9 } else { 0 }}}})),
            "status" => Ok(json!({"applying": is_applying, "enabled": true, "lastrun": last_run})),
            "last_run_summary" if inputs["logs"] == true && self.lacks_log => {
                Err("undefined method".to_owned())
            }
            "last_run_summary" => Ok(self.summary(name, last_run, inputs["logs"] == true)),
            "run" => {
                self.runs.push((now, inputs.clone()));
                let exit_code = u8::from(self.is_broken);
                Ok(
                    json!({"success": true, "exitcode": exit_code, "stdout": "", "stderr": "no pool"}),
                )
            }
            _ => Ok(json!({})),
        }
    }

    /// Replies as Choria's agent does, which reports exit code 0 after a signal too.
    fn command_status(&self, inputs: &Value) -> Value {
        if self.runs.last().is_some_and(|(start, _)| start.elapsed() < self.run_time) {
            return json!({"status": "running", "exitcode": null, "stdout": "", "stderr": ""});
        }
        let stdout = if inputs["stdout_offset"] == 0 { "upgraded\n" } else { "" };
        json!({"status": "stopped", "exitcode": 0, "stdout": stdout, "stderr": ""})
    }

    fn summary(&mut self, name: &str, last_run: u64, with_log: bool) -> Value {
        let line = |level, message: &str| json!({"time": last_run, "level": level, "msg": message});
        let error = format!(
            "Could not retrieve catalog from remote server: Error 500 on SERVER: Server Error: \
             Evaluation Error: Unknown variable: 'prot' on node {name}"
        );
        let mut logs = vec![line("notice", "+password=s3cret")];
        logs.extend(self.is_broken.then(|| line("err", &error)));
        self.logs_fetched += usize::from(with_log);
        let summary = json!({
            "resources": {"changed": u8::from(!self.is_broken), "failed": 0},
            "time": {"total": self.run_time.as_secs(), "catalog_application": 1},
        });
        let logs = if with_log { json!(logs) } else { json!({}) };
        let mut reply = json!({"lastrun": last_run, "summary": summary, "logs": logs});
        (self.edit_summary)(&mut reply);
        reply
    }

    fn clock(&self, time: Instant) -> u64 {
        1_000_000 + (time - self.booted).as_secs()
    }
}
