//! Replaces the policy while the gateway runs.
//!
//! Files are read here, outside the shell's loop. If a policy cannot be read, the old one stays in
//! force, and the problems are returned to the caller, logged and shown in the report.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use antiphon_admin::{OUTCOME_SCHEMA, PolicyOutcome, Purpose};
use antiphon_errors::with_sources;
use antiphon_host::disk;
use tokio::{
    sync::{Mutex, MutexGuard},
    task::spawn_blocking,
    time::timeout,
};

use crate::{
    config::{PolicySource, Problems, ReadPolicy},
    credentials::callers::Callers,
    shell::{PolicyOrder, ShellGone, ShellHandle},
};

/// Time limit for reading all files of a policy or a configuration. Later reloads wait meanwhile.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(10);
pub(super) const STALLED: &str = "the disk does not respond";

/// A handle that tries policies and puts them in force. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Policies {
    /// Locked until a policy is in force, so that it never undoes a reload of the CAs of callers.
    source: Arc<Mutex<Arc<PolicySource>>>,
    shell: ShellHandle,
}

/// A policy, and the CAs and keys that prove callers.
type Read = (ReadPolicy, Option<Arc<Callers>>);

impl Policies {
    pub(crate) fn new(source: PolicySource, shell: ShellHandle) -> Self {
        Self { source: Arc::new(Mutex::new(Arc::new(source))), shell }
    }

    /// Returns the settings, to replace them. No policy is applied meanwhile.
    pub(super) async fn lock(&self) -> MutexGuard<'_, Arc<PolicySource>> {
        self.source.lock().await
    }

    /// Reads the configured policy file again, and the CAs of callers.
    pub async fn reload(&self, purpose: Purpose, by: &str) -> Result<PolicyOutcome, ShellGone> {
        let settings = self.lock().await;
        // Without a file, no policy was refused, so the report must not show a fault.
        let Some(file) = settings.file.clone() else {
            let problems = vec!["no policy file is configured: set file in [policy]".to_owned()];
            let schema = OUTCOME_SCHEMA.to_owned();
            return Ok(PolicyOutcome { schema, problems, ..PolicyOutcome::default() });
        };
        let (files, name) = (Arc::clone(&settings), file.display().to_string());
        let read = off_loop(file.clone(), move || {
            with_problem_texts(files.read(&file)).and_then(|policy| with_callers(&files, policy))
        });
        self.order(read.await, name, purpose, by).await
    }

    /// Reads a policy from a text; `name` is its file name, for messages.
    pub async fn apply(
        &self,
        (name, text): (String, String),
        purpose: Purpose,
        by: &str,
    ) -> Result<PolicyOutcome, ShellGone> {
        let settings = self.lock().await;
        let (files, source) = (Arc::clone(&settings), name.clone());
        // The text has arrived already, so only the files that prove callers can hang.
        let read = off_loop(PathBuf::from("policy.callers"), move || {
            let file = Path::new(&name);
            let policy = files.read_text(file, &text);
            with_problem_texts(policy).and_then(|policy| with_callers(&files, policy))
        });
        self.order(read.await, source, purpose, by).await
    }

    async fn order(
        &self,
        read: Result<Read, Vec<String>>,
        source: String,
        purpose: Purpose,
        by: &str,
    ) -> Result<PolicyOutcome, ShellGone> {
        let problems = read.as_ref().err().cloned().unwrap_or_default();
        let applied = purpose == Purpose::Apply && problems.is_empty();
        let order = PolicyOrder { read, source: source.clone(), purpose, by: by.to_owned() };
        let trial = self.shell.call(|shell| shell.on_policy_order(order)).await?;
        Ok(PolicyOutcome { schema: OUTCOME_SCHEMA.to_owned(), applied, source, problems, trial })
    }
}

fn with_problem_texts(read: Result<ReadPolicy, Problems>) -> Result<ReadPolicy, Vec<String>> {
    read.map_err(|problems| problems.list().iter().map(ToString::to_string).collect())
}

fn with_callers(files: &PolicySource, policy: ReadPolicy) -> Result<Read, Vec<String>> {
    match files.callers.as_ref().map(|callers| callers.reload()).transpose() {
        Ok(callers) => Ok((policy, callers.map(Arc::new))),
        Err(error) => Err(vec![format!("policy.callers: {}", with_sources(&error))]),
    }
}

/// Runs `read` on another thread, with a time limit. Messages about a hung disk name `file`.
async fn off_loop(
    file: PathBuf,
    read: impl FnOnce() -> Result<Read, Vec<String>> + Send + 'static,
) -> Result<Read, Vec<String>> {
    let stalled = vec![format!("{}: cannot be read: {STALLED}", file.display())];
    if disk::is_stalled(&file) {
        return Err(stalled);
    }
    let reading = spawn_blocking(move || disk::access(&file, read));
    let Ok(ended) = timeout(READ_TIMEOUT, reading).await else { return Err(stalled) };
    ended.unwrap_or_else(|error| Err(vec![format!("cannot read the policy: {error}")]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn read_of_a_hung_file_times_out() {
        let (release, released) = std::sync::mpsc::channel::<()>();
        let reading = off_loop(PathBuf::from("hung.toml"), move || {
            released.recv_timeout(Duration::from_secs(30)).ok();
            Err(Vec::new())
        });

        // The paused clock does not advance by itself while blocking work runs.
        let (read, ()) = tokio::join!(reading, tokio::time::advance(READ_TIMEOUT * 2));
        drop(release);

        assert_eq!(read.err().unwrap(), ["hung.toml: cannot be read: the disk does not respond"]);
    }
}
