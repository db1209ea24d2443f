//! The state of a run, read from its folder.

use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};

use antiphon_puppet::{failure_reason, is_failure};
use serde_json::{Map, Value, json};

use super::spool::{About, Spool};
use crate::backend::job::{self, Progress, progress};

/// The limit in bytes for each output that is read. A message holds less, but only a complete JSON
/// object shows whether the task reports an error.
pub(crate) const OUTPUT_BYTES_MAX: usize = 4 << 20;

/// The limit in characters for the reason of a failure.
const REASON_MAX: usize = 2000;

/// The exit code if there is none.
const NO_CODE: i64 = -1;

/// The state of a run.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Report {
    pub(crate) task: String,
    pub(crate) caller: String,
    /// The exit code of the task. -1 while the task runs, and if the exit code was lost.
    pub(crate) exit_code: i64,
    pub(crate) completed: bool,
    pub(crate) runtime: Duration,
    /// The time of the start, since 1970-01-01 UTC.
    pub(crate) start: Duration,
    stdout: Printed,
    stderr: Printed,
    /// Standard output, if it is a JSON object.
    object: Option<Map<String, Value>>,
    /// The error of a run that ended with an exit code other than 0, or without one, and did not
    /// report an error itself.
    error: Option<Value>,
}

/// The text that a task printed.
#[derive(Clone, Debug, PartialEq)]
struct Printed {
    /// Its beginning, at most [`OUTPUT_BYTES_MAX`].
    text: String,
    /// The size of the whole text in bytes.
    size: u64,
}

impl Spool {
    /// Returns the state of a run, or `None` if there is no run with this id.
    pub(crate) fn report(&self, id: &str) -> io::Result<Option<Report>> {
        let Some(folder) = self.of(id).filter(|folder| folder.is_dir()) else { return Ok(None) };
        let progress = progress(&folder)?;
        let about: About = serde_json::from_str(&Printed::read(&folder.join("choria.json"))?.text)?;
        let began = std::fs::metadata(folder.join("choria.json"))?.modified()?;
        let (exit_code, completed, until) = match &progress {
            Progress::Runs => (NO_CODE, false, SystemTime::now()),
            Progress::Ended { code, at } => (*code, true, *at),
            Progress::Lost => (NO_CODE, true, began),
        };
        let stdout = Printed::read(&folder.join("stdout"))?;
        let object: Option<Map<String, Value>> = serde_json::from_str(&stdout.text).ok();
        let error = if reported(object.as_ref()).is_none() { error(&progress) } else { None };
        Ok(Some(Report {
            task: about.task,
            caller: about.caller,
            exit_code,
            completed,
            runtime: until.duration_since(began).unwrap_or_default(),
            start: Duration::from_secs(about.start_time),
            stdout,
            stderr: Printed::read(&folder.join("stderr"))?,
            object,
            error,
        }))
    }
}

impl Report {
    /// Returns the reason if the task failed, with the kind of the error in front if there is one.
    pub(crate) fn failure(&self) -> Option<String> {
        // While the task runs, its output is incomplete.
        let error = self.error().filter(|_| self.completed)?;
        let kind = error.get("kind").and_then(Value::as_str).filter(|kind| !kind.is_empty());
        let reason = failure_reason(error);
        let reason = reason.unwrap_or_else(|| "the task reported an error without a reason".into());
        let reason = kind.map_or_else(|| reason.clone(), |kind| format!("{kind}: {reason}"));
        Some(reason.chars().take(REASON_MAX).collect())
    }

    /// Returns standard output as a JSON object, with at most `bytes_max` of the text. An object is
    /// returned as it was printed. Any other text, and an object that is too long, becomes the
    /// string `_output`. If the task failed, there is an `_error`.
    pub(crate) fn stdout(&self, bytes_max: usize) -> String {
        let object = self.object.as_ref().filter(|_| self.stdout.fits(bytes_max));
        if object.is_some() && self.error.is_none() {
            // Members stay in the task's order.
            return self.stdout.text.trim().to_owned();
        }
        let text = || [("_output".to_owned(), self.stdout.beginning(bytes_max).into())];
        let mut object = object.cloned().unwrap_or_else(|| text().into_iter().collect());
        if let Some(error) = self.error() {
            let error = match error.to_string().len() > bytes_max {
                true => json!("the error is too large for a message"),
                false => error.clone(),
            };
            object.insert("_error".to_owned(), error);
        }
        Value::Object(object).to_string()
    }

    /// Returns at most `bytes_max` of standard error.
    pub(crate) fn stderr(&self, bytes_max: usize) -> String {
        self.stderr.beginning(bytes_max)
    }

    fn error(&self) -> Option<&Value> {
        self.error.as_ref().or_else(|| reported(self.object.as_ref()))
    }
}

impl Printed {
    fn read(path: &Path) -> io::Result<Self> {
        let (text, size) = job::read(path, 0, OUTPUT_BYTES_MAX as u64)?;
        Ok(Self { text: String::from_utf8_lossy(&text).into_owned(), size })
    }

    /// Returns true if the whole text has at most `bytes_max`.
    fn fits(&self, bytes_max: usize) -> bool {
        self.text.len() <= bytes_max && self.size <= OUTPUT_BYTES_MAX as u64
    }

    /// Returns at most `bytes_max` of the text, followed by a note if this is not all.
    fn beginning(&self, bytes_max: usize) -> String {
        if self.fits(bytes_max) {
            return self.text.clone();
        }
        let end = self.text.floor_char_boundary(bytes_max);
        let beginning = self.text.get(..end).unwrap_or_default();
        // Clients recognise this note: see `NOTE` in `crates/client/playbook/src/mask.rs`.
        format!("{beginning}\n[cut here: the task printed {} bytes]\n", self.size)
    }
}

/// Returns the `_error` that a task printed.
fn reported(object: Option<&Map<String, Value>>) -> Option<&Value> {
    object?.get("_error").filter(|error| is_failure(error))
}

/// Returns the error of a run that reported none.
fn error(progress: &Progress) -> Option<Value> {
    match progress {
        Progress::Runs | Progress::Ended { code: 0, .. } => None,
        Progress::Ended { code, .. } => Some(json!({
            "kind": "choria.tasks/task-error",
            "msg": format!("The task errored with a code {code}"),
            "details": {"exitcode": code},
        })),
        Progress::Lost => Some(json!({
            "kind": "antiphon/lost",
            "msg": "The task ended without an exit code: it was killed, or the machine restarted",
            "details": {},
        })),
    }
}
