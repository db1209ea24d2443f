//! `shell`: runs any command of the caller, as Choria's Ruby agent of this name
//! (`choria-plugins/shell-agent`). Disabled by default.

use std::sync::Arc;
use std::time::Duration;

use antiphon_errors::with_sources;
use rustix::process::Signal;
use serde_json::{Map, Value, json};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::backend::job::Progress;
use crate::backend::jobs::{Command, JobError, Jobs, NewJob, Started};
use crate::node::Node;
use crate::rpc::{Answer, Call, Status};

/// The program that runs the commands.
const SHELL: &str = "/bin/sh";

/// The time for `run` without the input `timeout`. It is ten seconds shorter than the agent's timeout,
/// after which clients stop waiting for the reply.
const TIMEOUT: Duration = Duration::from_secs(170);

/// The time for a command to end after SIGTERM. Then it gets SIGKILL.
const GRACE: Duration = Duration::from_secs(5);

/// The time for a command to end after SIGKILL.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

/// The limit in bytes for each of the outputs in a reply. It is lowered until the reply fits into a
/// message.
const OUTPUT_BYTES_MAX: usize = 512 << 10;

/// The line that replaces the middle of an output that is too long.
const GAP: &str = "\n[...]\n";

/// The limit for the unknown handles that `statuses` reports. OpenBolt asks each node for the
/// handles of all nodes.
const UNKNOWN_MAX: usize = 50;

/// The limit for the length of commands in a list that would not fit into a message.
const SHORT_COMMAND: usize = 60;

/// The exit code that a shell reports for a program that signal 0 ended.
const SIGNALLED: i64 = 128;

/// Runs an action.
pub(super) async fn run(call: &Call, jobs: &Jobs, node: &Arc<Node>) -> Answer {
    let result = match call.action.as_str() {
        "run" => run_command(call, jobs, node).await,
        "start" => start(call, jobs)
            .await
            .map(|job| Answer::ok(&json!({ "handle": job.handle.to_string() }))),
        "list" => blocking(call, jobs, node, |question| Ok(list(question))).await,
        "status" => blocking(call, jobs, node, status).await,
        "statuses" => blocking(call, jobs, node, |question| Ok(statuses(question))).await,
        "kill" => blocking(call, jobs, node, kill).await,
        _ => return super::unknown_action(call),
    };
    // OpenBolt shows the reason only with this status.
    result.unwrap_or_else(|error| Answer::failed(Status::Unknown, with_sources(&error)))
}

/// Returns the time that the caller of `run` has allowed its command, if any.
pub(super) fn requested_timeout(call: &Call) -> Option<Duration> {
    let seconds = call.data.get("timeout")?.as_f64()?;
    (call.action == "run" && seconds > 0.0)
        .then(|| Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX))
}

/// A question about commands that were started.
struct Question<'a> {
    call: &'a Call,
    jobs: &'a Jobs,
    node: &'a Node,
}

/// Answers a question on the blocking pool, because that reads files.
async fn blocking(
    call: &Call,
    jobs: &Jobs,
    node: &Arc<Node>,
    answer: impl FnOnce(&Question<'_>) -> Result<Answer, JobError> + Send + 'static,
) -> Result<Answer, JobError> {
    let (call, jobs, node) = (call.clone(), jobs.clone(), node.clone());
    spawn_blocking(move || answer(&Question { call: &call, jobs: &jobs, node: &node }))
        .await
        .expect("reading files does not panic, and is not cancelled while the node runs")
}

async fn start(call: &Call, jobs: &Jobs) -> Result<Started, JobError> {
    let command = call.text("command");
    let user = Some(call.text("user")).filter(|user| !user.is_empty());
    let new = NewJob {
        caller: call.request.caller.clone(),
        command: command.to_owned(),
        program: [SHELL, "-c", command].map(Into::into).to_vec(),
        environment: Vec::new(),
        run_as: user.map(str::to_owned),
    };
    jobs.start(new).await
}

/// Runs a command to its end, or kills it after the timeout. The exit code of the command does not
/// change the status of the answer.
async fn run_command(call: &Call, jobs: &Jobs, node: &Arc<Node>) -> Result<Answer, JobError> {
    let limit = requested_timeout(call).unwrap_or(TIMEOUT);
    let mut job = start(call, jobs).await?;
    let handle = job.handle.to_string();
    let in_time = timeout(limit, job.wait()).await.is_ok();
    let mut is_killed = false;
    if !in_time {
        let handle = handle.clone();
        let kill = move |question: &Question<'_>| question.kill(&handle);
        blocking(call, jobs, node, kill).await?;
        is_killed = job.kill_after(GRACE).await;
        timeout(KILL_TIMEOUT, job.wait()).await.ok();
    }
    let report = move |question: &Question<'_>| {
        let command = question.find(&handle)?;
        let is_running = command.progress == Progress::Runs;
        let answer = question.fitting(|bytes_max| {
            let (stdout, mut stderr) = output(&command, bytes_max);
            if is_running {
                stderr.push_str(&format!(
                    "the command could not be killed; its handle is {handle}\n"
                ));
            }
            // SIGKILL also ends the shell that records the exit code.
            let killed =
                (is_killed && !is_running).then(|| SIGNALLED + i64::from(Signal::KILL.as_raw()));
            let code = exit_code(&command).or(killed);
            json!({ "stdout": stdout, "stderr": stderr, "success": in_time, "exitcode": code })
        });
        if !is_running {
            command.remove().ok();
        }
        Ok(answer)
    };
    blocking(call, jobs, node, report).await
}

/// Returns the caller's commands.
fn list(question: &Question<'_>) -> Answer {
    let caller = &question.call.request.caller;
    let mut commands = question.jobs.all();
    commands.retain(|command| command.caller == *caller);
    let jobs = |length: usize| {
        let entry = |command: &Command| {
            let signal = exit_code(command).map(|code| (code - SIGNALLED).max(0));
            let text: String = command.command.chars().take(length).collect();
            let id = command.handle.to_string();
            let entry = json!({
                "id": id, "command": text, "status": state(command), "signal": signal,
            });
            (id, entry)
        };
        Answer::ok(&json!({ "jobs": commands.iter().map(entry).collect::<Map<_, _>>() }))
    };
    let answer = jobs(usize::MAX);
    if question.fits(&answer) { answer } else { jobs(SHORT_COMMAND) }
}

/// Returns the state of one command, and its output from the given offsets on.
fn status(question: &Question<'_>) -> Result<Answer, JobError> {
    let command = question.find(question.call.text("handle"))?;
    let offset = |name| question.call.data.get(name).and_then(Value::as_u64).unwrap_or_default();
    let (stdout, stderr) = (offset("stdout_offset"), offset("stderr_offset"));
    Ok(question.fitting(|bytes_max| {
        with_exit_code(
            &command,
            json!({
                "status": state(&command),
                "stdout": text(&command, "stdout", stdout, bytes_max),
                "stderr": text(&command, "stderr", stderr, bytes_max),
            }),
        )
    }))
}

/// Returns the states and outputs of several commands.
fn statuses(question: &Question<'_>) -> Answer {
    let handles = question.call.data.get("handles").and_then(Value::as_array);
    let handles = handles.into_iter().flatten().filter_map(Value::as_str);
    let (mut known, mut unknown) = (Vec::new(), Map::new());
    for handle in handles {
        match question.find(handle) {
            Ok(command) => known.push(command),
            Err(error) if unknown.len() < UNKNOWN_MAX => {
                let error = json!({ "status": "error", "error": error.to_string() });
                unknown.insert(handle.to_owned(), error);
            }
            Err(_) => {}
        }
    }
    question.fitting(|bytes_max| {
        let mut statuses = unknown.clone();
        for command in &known {
            let (stdout, stderr) = output(command, bytes_max);
            let data = json!({ "status": state(command), "stdout": stdout, "stderr": stderr });
            statuses.insert(command.handle.to_string(), with_exit_code(command, data));
        }
        json!({ "statuses": statuses })
    })
}

fn kill(question: &Question<'_>) -> Result<Answer, JobError> {
    question.kill(question.call.text("handle"))
}

impl Question<'_> {
    fn find(&self, handle: &str) -> Result<Command, JobError> {
        self.jobs.find(handle, &self.call.request.caller)
    }

    fn kill(&self, handle: &str) -> Result<Answer, JobError> {
        self.find(handle)?.terminate()?;
        Ok(Answer::ok(&json!({})))
    }

    fn fits(&self, answer: &Answer) -> bool {
        self.node.fits(self.call, answer)
    }

    /// Returns an answer with as much output as fits into a message.
    fn fitting(&self, data: impl Fn(u64) -> Value) -> Answer {
        let answer = |bytes_max| Answer::ok(&data(bytes_max as u64));
        self.node.fitting(self.call, 0..=OUTPUT_BYTES_MAX, answer)
    }
}

/// Returns the state of a command in the words of Choria's agent.
fn state(command: &Command) -> &'static str {
    match command.progress {
        Progress::Runs => "running",
        Progress::Ended { .. } => "stopped",
        Progress::Lost => "failed",
    }
}

fn exit_code(command: &Command) -> Option<i64> {
    match command.progress {
        Progress::Ended { code, .. } => Some(code),
        Progress::Runs | Progress::Lost => None,
    }
}

/// Adds the exit code to the outputs of an action, if the command has ended.
fn with_exit_code(command: &Command, mut data: Value) -> Value {
    if let (Some(code), Some(members)) = (exit_code(command), data.as_object_mut()) {
        members.insert("exitcode".to_owned(), json!(code));
    }
    data
}

/// Returns `stdout` and `stderr`. If something is missing, `stderr` ends with a note.
fn output(command: &Command, bytes_max: u64) -> (String, String) {
    let (stdout, left_out) = both_ends(command, "stdout", bytes_max);
    let (mut stderr, more) = both_ends(command, "stderr", bytes_max);
    if command.progress == Progress::Lost {
        stderr.push_str("the command was killed, or the machine restarted\n");
    }
    if left_out + more > 0 {
        let note = "bytes of the output do not fit into a message";
        stderr.push_str(&format!("{} {note}\n", left_out + more));
    }
    (stdout, stderr)
}

/// Returns an output, and the number of bytes that are left out. A long output loses its middle,
/// because programs state their errors at the end.
fn both_ends(command: &Command, file: &str, bytes_max: u64) -> (String, u64) {
    let (mut head, size) = part(command, file, 0, bytes_max);
    if size <= bytes_max {
        return (String::from_utf8_lossy(&head).into_owned(), 0);
    }
    let half = bytes_max / 2;
    head.truncate(usize::try_from(half).unwrap_or(usize::MAX));
    drop_incomplete_character(&mut head);
    let (mut tail, _) = part(command, file, size - half, half);
    let continuation_bytes = tail.iter().take(3).take_while(|byte| *byte & 0xc0 == 0x80).count();
    tail.drain(..continuation_bytes);
    let left_out = size - (head.len() + tail.len()) as u64;
    let kept = [&head, GAP.as_bytes(), &tail].concat();
    (String::from_utf8_lossy(&kept).into_owned(), left_out)
}

/// Returns a [`part`] of an output as text.
fn text(command: &Command, file: &str, offset: u64, bytes_max: u64) -> String {
    String::from_utf8_lossy(&part(command, file, offset, bytes_max).0).into_owned()
}

/// Returns a part of an output, and the size of the whole output. A part with more after it does not
/// end within a character, so that the caller can continue there.
fn part(command: &Command, file: &str, offset: u64, bytes_max: u64) -> (Vec<u8>, u64) {
    let (mut bytes, size) = command.output(file, offset, bytes_max).unwrap_or_default();
    if size > offset.saturating_add(bytes.len() as u64) || command.progress == Progress::Runs {
        drop_incomplete_character(&mut bytes);
    }
    (bytes, size)
}

/// Removes the first bytes of a UTF-8 character from the end.
fn drop_incomplete_character(bytes: &mut Vec<u8>) {
    let invalid = bytes.utf8_chunks().last().map(|chunk| chunk.invalid()).unwrap_or_default();
    if std::str::from_utf8(invalid).is_err_and(|error| error.error_len().is_none()) {
        bytes.truncate(bytes.len() - invalid.len());
    }
}
