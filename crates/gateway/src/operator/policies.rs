//! Replaces the policy while the gateway runs.
//!
//! Files are read here, outside the shell's loop. If a policy cannot be read, the old one stays in
//! force, and the problems are returned to the caller, logged and shown in the report.

use std::{path::Path, sync::Arc};

use antiphon_admin::{OUTCOME_SCHEMA, PolicyOutcome, Purpose};
use antiphon_errors::with_sources;
use tokio::sync::{Mutex, MutexGuard};

use crate::{
    config::{PolicySource, Problems, ReadPolicy, require_policy},
    credentials::callers::Callers,
    shell::{PolicyOrder, ShellGone, ShellHandle},
};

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
        let read = off_loop(move || {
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
        let read = off_loop(move || {
            let file = Path::new(&name);
            let policy = require_policy(file, &text).and_then(|()| files.read_text(file, &text));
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

async fn off_loop(
    read: impl FnOnce() -> Result<Read, Vec<String>> + Send + 'static,
) -> Result<Read, Vec<String>> {
    tokio::task::spawn_blocking(read)
        .await
        .unwrap_or_else(|error| Err(vec![format!("cannot read the policy: {error}")]))
}
