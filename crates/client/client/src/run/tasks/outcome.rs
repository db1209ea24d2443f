//! The outcome of a task on one node.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use antiphon_puppet::{failure_reason, is_failure};
use antiphon_wire::Identity;
use serde_json::{Map, Value};

use crate::replies::results::{RpcReply, Status};
use crate::text::clean;

/// The `statuscode` of a node that does not know the task id.
const UNKNOWN_TASK: u8 = 3;
/// The kind of the error of a node that fails to read the state of its task.
const STATUS_FAILED: &str = "choria/status_failed";
/// The start of the reason of a node that has replied, but without the state of its task.
pub(crate) const UNREPORTED: &str = "the node does not report the task's state: ";

/// The current state or the result of a task on one node.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// The node.
    pub node: Identity,
    /// The state of the task.
    pub state: State,
    /// The reason of a failure, on one line. Empty if the task has succeeded or is running.
    pub reason: String,
    /// The kind of the error, as named by the task or the node.
    pub kind: Option<String>,
    /// The exit code, if the task has ended.
    pub exit_code: Option<i64>,
    /// The output of the task: a JSON object, or text under the key `_output`. It does not contain
    /// `_error`.
    pub output: Map<String, Value>,
    /// The text that the task wrote to standard error.
    pub stderr: String,
    /// The name of the task, as reported by the node.
    pub task: Option<String>,
    /// The caller who started the task, as reported by the node.
    pub caller: Option<String>,
    /// The start time, by the clock of the node.
    pub start: Option<SystemTime>,
    /// The run time so far.
    pub runtime: Duration,
    /// The cause of a missing result, where the state does not show it.
    pub(crate) gap: Option<ResultGap>,
}

/// The reason why a node has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResultGap {
    /// The command has ended before it was the node's turn to start the task.
    NotAsked,
    /// The node has replied, but has refused or failed to report the state of the task.
    Unreported,
}

/// The state of a task on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// The task is running.
    Running,
    /// The task has succeeded.
    Succeeded,
    /// The task has failed.
    Failed,
    /// The task did not run: the node does not have its files, does not permit it, or does not know
    /// its id.
    NotRun,
    /// The node does not answer, or it refuses or fails to report the state of the task. The task may be
    /// running, or may have run.
    Silent,
}

impl State {
    /// Returns true if the state is final, so that the node need not be asked again.
    pub(crate) fn is_over(self) -> bool {
        self != Self::Running
    }

    /// Returns the name of the state, for text and JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::NotRun => "not run",
            Self::Silent => "silent",
        }
    }
}

impl Outcome {
    /// Creates the outcome of a node that did not answer a ping. It was not asked to run the task.
    pub(crate) fn absent(node: Identity) -> Self {
        Self::bare(node, State::Silent, "no answer to a ping".to_owned())
    }

    /// Creates the outcome of a node that was asked for the state of its task, and has not answered.
    pub(super) fn silent(node: Identity) -> Self {
        Self::bare(node, State::Silent, "no answer".to_owned())
    }

    /// Creates the outcome of a node whose turn has not come before the command ended.
    pub(super) fn not_asked(node: Identity, reason: &str) -> Self {
        Self {
            gap: Some(ResultGap::NotAsked),
            ..Self::bare(node, State::NotRun, reason.to_owned())
        }
    }

    /// Creates an outcome that contains only a state and a reason.
    pub(super) fn bare(node: Identity, state: State, reason: String) -> Self {
        Self {
            node,
            state,
            reason,
            kind: None,
            exit_code: None,
            output: Map::new(),
            stderr: String::new(),
            task: None,
            caller: None,
            start: None,
            runtime: Duration::ZERO,
            gap: None,
        }
    }

    /// Returns true if the node has replied, but has refused or failed to report the state of the task.
    pub(crate) fn is_unreported(&self) -> bool {
        self.gap == Some(ResultGap::Unreported)
    }

    /// Returns true if the node has tried to report the state of the task, and has failed. That usually lasts,
    /// as after a signal has killed the task, so the task must not count as running.
    pub(crate) fn has_unreadable_state(&self) -> bool {
        self.is_unreported() && self.kind.as_deref() == Some(STATUS_FAILED)
    }

    /// Returns the outcome of a node that has confirmed the start of the task. If such a node no longer
    /// knows the task, for example because it was rebuilt, the task may still have run.
    pub(crate) fn after_start(self) -> Self {
        if self.state == State::NotRun { self.unreported() } else { self }
    }

    /// Returns this outcome for a node whose `reason` is why it does not report the state of the task.
    fn unreported(self) -> Self {
        let reason = format!("{UNREPORTED}{}", self.reason);
        Self { state: State::Silent, reason, gap: Some(ResultGap::Unreported), ..self }
    }

    /// Reads a reply to `task_status`.
    ///
    /// An `_error` in the output means failure for any exit code, but only after the task has ended.
    /// Until then, the reply has status 1 and a start time. A policy's refusal has status 1 without one.
    pub(super) fn read(node: Identity, reply: &RpcReply) -> Self {
        let data = &reply.data;
        let text = |key: &str| data.get(key).and_then(Value::as_str).unwrap_or_default();
        let completed = data.get("completed").and_then(Value::as_bool).unwrap_or_default();
        let mut output = printed(text("stdout"));
        let error = output.remove("_error").unwrap_or_default();
        let seconds = |key: &str| data.get(key).and_then(Value::as_f64);
        let has_started = seconds("start_time").is_some_and(|start| start > 0.0);
        let state = match (reply.status.0, completed) {
            (0, false) => State::Running,
            (1, false) if has_started => State::Running,
            (0, true) if !is_failure(&error) => State::Succeeded,
            (0 | 1, true) => State::Failed,
            (UNKNOWN_TASK, _) => State::NotRun,
            (_, _) => State::Silent,
        };
        let reason = match state {
            State::Running | State::Succeeded => String::new(),
            State::Failed | State::NotRun | State::Silent => reason(reply, &error, data),
        };
        let word = |key: &str| Some(text(key)).filter(|text| !text.is_empty()).map(cleaned);
        // The agent names no kind if it fails after it has read the task's files.
        let unnamed_kind = (reply.status == Status::UNKNOWN).then_some(STATUS_FAILED);
        let outcome = Self {
            node,
            state,
            reason,
            kind: error.get("kind").and_then(Value::as_str).or(unnamed_kind).map(cleaned),
            exit_code: data.get("exitcode").and_then(Value::as_i64).filter(|_| completed),
            output,
            stderr: cleaned(text("stderr")),
            task: word("task"),
            caller: word("callerid"),
            start: seconds("start_time").and_then(moment),
            runtime: seconds("runtime").and_then(duration).unwrap_or_default(),
            gap: None,
        };
        if state == State::Silent { outcome.unreported() } else { outcome }
    }
}

/// Parses the output of a task. The node sends it as the text of a JSON object. If the node's
/// wrapper failed, this text is encoded as a JSON string once more.
fn printed(stdout: &str) -> Map<String, Value> {
    let parsed = serde_json::from_str(stdout);
    let parsed = match parsed {
        Ok(Value::String(inner)) => serde_json::from_str(&inner),
        other => other,
    };
    match parsed {
        Ok(Value::Object(object)) => object,
        Ok(_) | Err(_) if stdout.is_empty() => Map::new(),
        Ok(_) | Err(_) => [("_output".to_owned(), Value::from(stdout))].into_iter().collect(),
    }
}

/// Returns the reason of a failure, from the most specific source.
fn reason(reply: &RpcReply, error: &Value, data: &Map<String, Value>) -> String {
    let detail = error.pointer("/details/wrapper_output").and_then(Value::as_str);
    let cause = failure_reason(error);
    let kind = error.get("kind").and_then(Value::as_str).unwrap_or_default();
    let ended = data.get("exitcode").and_then(Value::as_i64).is_some_and(|code| code != 127);
    let text = match (detail, cause, reply.message.trim().trim_matches(':').trim()) {
        (Some(detail), Some(cause), _) => format!("{cause}: {detail}"),
        (_, Some(cause), _) => cause,
        (_, None, _) if kind == "choria/not_own_request" => {
            "it was started by another caller; use the certificate that started it".to_owned()
        }
        (_, None, "") => "the node reported no reason".to_owned(),
        (_, None, message) if reply.status.0 == 5 && ended => {
            format!("it cannot send the output, perhaps because it is not UTF-8: {message}")
        }
        (_, None, message) => message.to_owned(),
    };
    clean(&text).split_whitespace().collect::<Vec<_>>().join(" ")
}

fn cleaned(text: &str) -> String {
    clean(text).into_owned()
}

fn duration(seconds: f64) -> Option<Duration> {
    Duration::try_from_secs_f64(seconds).ok()
}

fn moment(seconds: f64) -> Option<SystemTime> {
    // Times can only be printed with four-digit years.
    duration(seconds.min(253_402_300_799.0)).map(|since| UNIX_EPOCH + since)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::replies::results::Status;

    fn outcome(status: u8, message: &str, data: Value) -> Outcome {
        let Value::Object(data) = data else { panic!("outputs are an object") };
        let (sender, action) = ("n1".to_owned(), "task_status".to_owned());
        let message = message.to_owned();
        let time = UNIX_EPOCH;
        let reply = RpcReply { sender, action, status: Status(status), message, data, time };
        Outcome::read(Identity::try_from("n1").unwrap(), &reply)
    }

    #[test]
    fn a_state_is_told_by_status_completion_and_what_was_printed() {
        let error = json!({"_error": {"kind": "a/b", "msg": "no luck", "details": {}}}).to_string();
        let twice = json!(
            json!({"_error": {"kind": "choria.tasks/wrapper-error",
            "msg": "The task wrapper failed to run", "details": {"wrapper_output": "bad\ninput"}}})
            .to_string()
        )
        .to_string();
        for (status, message, data, state, reason) in [
            (
                0,
                "OK",
                json!({"completed": false, "exitcode": -1, "stdout": "{}"}),
                State::Running,
                "",
            ),
            (
                0,
                "OK",
                json!({"completed": true, "exitcode": 0, "stdout": "{}"}),
                State::Succeeded,
                "",
            ),
            // Exit code 0 with an `_error` is a failure, but only after the task has ended.
            (
                1,
                "a/b: no luck",
                json!({"completed": true, "exitcode": 0, "stdout": error}),
                State::Failed,
                "no luck",
            ),
            (
                1,
                "a/b: no luck",
                json!({"completed": false, "exitcode": -1, "stdout": error, "start_time": 5}),
                State::Running,
                "",
            ),
            // Choria's agent finds no `msg` in a text.
            (
                1,
                ": ",
                json!({"completed": true, "exitcode": 0, "stdout": r#"{"_error": "disk full"}"#}),
                State::Failed,
                "disk full",
            ),
            // A failure of the wrapper: `stdout` is encoded twice.
            (
                1,
                ": ",
                json!({"completed": true, "exitcode": -1, "stdout": twice}),
                State::Failed,
                "The task wrapper failed to run: bad input",
            ),
            (
                3,
                "Task x have not been run",
                json!({"completed": false, "exitcode": 127}),
                State::NotRun,
                "Task x have not been run",
            ),
            // A task of another caller: `completed` stays false.
            (
                5,
                "",
                json!({"completed": false, "exitcode": 127,
                "stdout": "{\"_error\":{\"msg\":\"\",\"kind\":\"choria/not_own_request\",\"details\":{}}}"}),
                State::Silent,
                "the node does not report the task's state: \
                    it was started by another caller; use the certificate that started it",
            ),
            // Output that is not UTF-8.
            (
                5,
                "source sequence is illegal/malformed utf-8",
                json!({"completed": false, "exitcode": 0}),
                State::Silent,
                "the node does not report the task's state: \
                    it cannot send the output, perhaps because it is not UTF-8: \
                    source sequence is illegal/malformed utf-8",
            ),
        ] {
            let outcome = outcome(status, message, data.clone());
            assert_eq!(
                (outcome.state, outcome.reason.as_str()),
                (state, reason),
                "{status} {data}"
            );
        }
    }

    #[test]
    fn what_was_printed_is_an_object_without_its_error() {
        let stdout = json!({"status": "ok", "_error": {"kind": "k", "msg": "m"}}).to_string();
        let data = json!({"completed": true, "exitcode": 1, "stdout": stdout, "runtime": 1.5, "start_time": 5});
        let outcome = outcome(1, "k: m", data);
        assert_eq!(Value::Object(outcome.output), json!({"status": "ok"}));
        assert_eq!((outcome.kind.as_deref(), outcome.exit_code), (Some("k"), Some(1)));
        assert_eq!(outcome.runtime, Duration::from_millis(1500));
    }
}
