//! Scripted nodes that a test can break, repair, change and switch off.
//!
//! Their state belongs to the test's thread, on which its runtime also runs the nodes.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::support::ok;

/// The message of a broken machine. It repeats a secret of the tests, and would control a terminal.
const FAILURE: &str = "disk full\u{1b}[2J\nfor s3cret";

/// The message with which a machine refuses to report the task of another caller.
pub(crate) const NOT_YOURS: &str = "not yours";

thread_local! {
    static MACHINES: RefCell<BTreeMap<String, Machine>> = const { RefCell::new(BTreeMap::new()) };
}

/// The state of one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Machine {
    /// True if its changes fail.
    pub(crate) is_broken: bool,
    /// The message with which it refuses to disable Puppet.
    pub(crate) disable_refusal: Option<&'static str>,
    /// True if it has lost its classes, and so matches no filter for one.
    pub(crate) is_changed: bool,
    /// True if its task does not end.
    pub(crate) is_busy: bool,
    /// The status code and the message with which it refuses to report the state of a task.
    pub(crate) status_refusal: Option<(u8, &'static str)>,
    /// True if it fails to enable Puppet.
    pub(crate) cannot_enable: bool,
    /// The message with which it refuses to enable Puppet, although it could.
    pub(crate) enable_refusal: Option<&'static str>,
    /// The number of requests that it still answers. `None` means all.
    pub(crate) answers_left: Option<usize>,
    /// The number of times that it has disabled Puppet or started a task.
    pub(crate) changes: usize,
}

/// Lets all machines work again, and forgets their changes.
pub(crate) fn reset() {
    MACHINES.take();
}

pub(crate) fn with<T>(name: &str, access: impl FnOnce(&mut Machine) -> T) -> T {
    MACHINES.with_borrow_mut(|machines| access(machines.entry(name.to_owned()).or_default()))
}

pub(crate) fn is_changed(name: &str) -> bool {
    with(name, |machine| machine.is_changed)
}

/// Returns how often each of the nodes has made a change.
pub(crate) fn changes<const N: usize>(names: [&str; N]) -> [usize; N] {
    names.map(|name| with(name, |machine| machine.changes))
}

/// Simulates a node by the state of its machine.
pub(crate) fn machine(identity: &str, body: &Value) -> Vec<String> {
    with(identity, |machine| {
        match &mut machine.answers_left {
            Some(0) => return Vec::new(),
            Some(left) => *left -= 1,
            None => {}
        }
        let Some(action) = body["action"].as_str() else { return vec!["pong".to_owned()] };
        machine.changes += usize::from(["disable", "run_no_wait"].contains(&action));
        let error = match action {
            "disable" if machine.is_broken => Some((1, FAILURE)),
            "disable" => machine.disable_refusal.map(|message| (1, message)),
            "enable" if machine.cannot_enable => Some((1, FAILURE)),
            "enable" => machine.enable_refusal.map(|message| (1, message)),
            "task_status" => machine.status_refusal,
            _ => None,
        };
        if let Some((status, message)) = error {
            let kind = if message == NOT_YOURS { "not_own_request" } else { "status_failed" };
            let stdout = json!({"_error": {"kind": format!("choria/{kind}"), "msg": message}});
            let data = if status == 5 { json!({"stdout": stdout.to_string()}) } else { json!({}) };
            let reply =
                json!({"action": action, "statuscode": status, "statusmsg": message, "data": data});
            return vec![reply.to_string()];
        }
        let output = if machine.is_broken { json!({"_error": FAILURE}) } else { json!({}) };
        let data =
            json!({"downloads": 0, "completed": !machine.is_busy, "stdout": output.to_string()});
        vec![ok(body, data)]
    })
}
