//! Reads the configuration again while the gateway runs, and notices changes that are not applied.
//!
//! A configuration is applied whole or not at all. If it is refused, the policy file of the
//! configuration in force is still applied, because it may be needed at once.

mod candidate;

use std::{sync::Arc, time::Duration};

use antiphon_admin::{
    Purpose, ReloadOutcome, ReloadQuery, UnappliedConfig, orders::warn_of_return,
};
use antiphon_config::read_text;
use antiphon_core::policy::Policy;
use antiphon_host::disk;
use tokio::sync::{mpsc, watch};

use self::candidate::Candidate;
use super::{admin::Operators, log, policies::Policies};
use crate::{
    audit::AuditLog,
    config::{self, Config},
    credentials::renewal::{FileDigests, FileWatcher},
    shell::{NewConfig, ReloadOrder, Shell, ShellGone, ShellHandle},
};

/// Limit for the changed keys in a report.
const KEYS_MAX: usize = 32;

/// The task that carries out reloads, one at a time.
pub(crate) struct Reloader {
    /// The configuration in force.
    pub(crate) config: Arc<Config>,
    pub(crate) shell: ShellHandle,
    pub(crate) policies: Policies,
    pub(crate) operators: Operators,
    pub(crate) drain_grace: watch::Sender<Duration>,
    pub(crate) audit: AuditLog,
    /// The text in which the last reload found mistakes.
    pub(crate) invalid: Option<String>,
}

impl Reloader {
    /// Runs until the shell has ended.
    pub(crate) async fn run(mut self, mut orders: mpsc::Receiver<ReloadOrder>) {
        let mut watcher = self.watcher();
        loop {
            // A configuration that a program has built has no file.
            let has_file = !self.config.text.is_empty();
            let done = tokio::select! {
                order = orders.recv() => {
                    let Some((query, sender)) = order else { return };
                    let outcome = self.reload(&query).await;
                    // A new watcher would wait for the disk that has just failed the reload.
                    if !self.is_disk_stalled() {
                        watcher = self.watcher();
                    }
                    // If the operator has left, the log has the result.
                    outcome.map(|outcome| drop(sender.send(outcome)))
                }
                () = watcher.renewed(|| Ok(()), |_| {}), if has_file => self.compare_files().await,
            };
            if done.is_err() {
                return;
            }
        }
    }

    /// Returns true if a read of the configuration, or of a file that it names, still hangs.
    fn is_disk_stalled(&self) -> bool {
        disk::is_stalled(&self.config.file)
            || self.config.policy.file.as_deref().is_some_and(disk::is_stalled)
    }

    fn watcher(&self) -> FileWatcher {
        let files = [Some(&self.config.file), self.config.policy.file.as_ref()];
        FileWatcher::new(files.into_iter().flatten().cloned().collect(), FileDigests::default())
    }

    async fn reload(&mut self, query: &ReloadQuery) -> Result<ReloadOutcome, ShellGone> {
        let policies = self.policies.clone();
        let mut source = policies.lock().await;
        let before = self.shell.call(Shell::policy_in_force).await?;
        let Candidate { mut outcome, text, new } =
            Candidate::read(&self.config, before.clone(), &query.by).await;
        if let Some(valid) = &new {
            outcome.warnings.extend(self.returning_halts(valid, &before).await?);
        }
        // This is also checked if the file needs a restart, which would end the same admissions.
        if let Some(config) = new.as_ref().map(|new| Arc::clone(&new.config)) {
            let lapses = move |shell: &mut Shell| {
                (shell.own_lapse_with(&config), shell.lapses_with(&config))
            };
            match self.shell.call(lapses).await? {
                (Some(reason), _) if !query.force => {
                    outcome.problems.push(reason);
                    outcome.accepted = false;
                }
                (_, warning) => outcome.warnings.extend(warning),
            }
        }
        if query.dry_run {
            return Ok(outcome);
        }
        self.invalid = text.filter(|_| !outcome.problems.is_empty());
        if let Some(new) = new.filter(|_| outcome.accepted) {
            *source = Arc::new(new.config.policy.clone());
            self.apply(new, &mut outcome).await?;
            if query.end_disputes {
                let by = query.by.clone();
                outcome
                    .warnings
                    .extend(self.shell.call(move |shell| shell.end_disputes(&by)).await?);
            }
        }
        drop(source);
        // Further reads would hang too, and the operator would get no answer.
        if !outcome.accepted && self.is_disk_stalled() {
            self.log(&outcome, &query.by);
            return Ok(outcome);
        }
        if !outcome.accepted && self.config.policy.file.is_some() {
            let applied = policies.reload(Purpose::Apply, &query.by).await?;
            for warning in applied.trial.returning_halts.iter().map(warn_of_return) {
                if !outcome.warnings.contains(&warning) {
                    outcome.warnings.push(warning);
                }
            }
            let mut problems = applied.problems;
            problems.retain(|problem| !outcome.problems.contains(problem));
            outcome.problems.extend(problems);
        }
        outcome.policy_changed = self.shell.call(Shell::policy_in_force).await? != before;
        self.log(&outcome, &query.by);
        // The policy file may have stalled just now.
        if outcome.accepted || !self.is_disk_stalled() {
            self.compare_files().await?;
        }
        Ok(outcome)
    }

    /// Returns a warning for each halt that a configuration puts in force.
    async fn returning_halts(
        &self,
        new: &NewConfig,
        in_force: &Policy,
    ) -> Result<Vec<String>, ShellGone> {
        let config = Arc::clone(&new.config);
        let read = new.policy.as_ref().and_then(|order| order.read.as_ref().ok());
        let policy = read.map_or(in_force, |(read, _)| &read.policy).clone();
        self.shell.call(move |shell| shell.halts_returning_at_reload(&config, &policy)).await
    }

    async fn apply(
        &mut self,
        new: NewConfig,
        outcome: &mut ReloadOutcome,
    ) -> Result<(), ShellGone> {
        let config = Arc::clone(&new.config);
        if let Err(error) = self.operators.replace(&config.admin) {
            outcome
                .warnings
                .push(format!("admin.rights: cannot change the socket's mode: {error}"));
        }
        self.shell.call(|shell| shell.reconfigure(new)).await?;
        self.drain_grace.send_replace(config.drain_grace);
        if config.log != self.config.log {
            log::configure(&config.log);
        }
        self.config = config;
        Ok(())
    }

    fn log(&self, outcome: &ReloadOutcome, by: &str) {
        let ReloadOutcome { file, changes, problems, warnings, .. } = outcome;
        if !outcome.accepted {
            let restart: Vec<&str> = outcome.restart_keys().collect();
            self.audit.note(by, "gateway reload", &format!("{file}: refused"));
            if !problems.is_empty() {
                tracing::error!(
                    file,
                    ?problems,
                    "the configuration is invalid, the old one stays in force"
                );
            }
            if !restart.is_empty() {
                tracing::warn!(
                    file,
                    ?restart,
                    "the configuration is not applied: restart the gateway"
                );
            }
            return;
        }
        let changes: Vec<String> = changes.iter().map(ToString::to_string).collect();
        let detail =
            if changes.is_empty() { "no key changed".to_owned() } else { changes.join("; ") };
        self.audit.note(by, "gateway reload", &format!("{file}: {detail}"));
        warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    }

    /// Reports to the shell how the files differ from what is in force.
    async fn compare_files(&self) -> Result<(), ShellGone> {
        let unapplied = disk::access(&self.config.file, || self.unapplied());
        let source = &self.config.policy;
        let policy = source.file.as_ref().map(|file| {
            let text = disk::access(file, || read_text(file));
            let read = text.and_then(|text| source.read_text(file, &text));
            read.ok().map(|read| read.policy)
        });
        let report = move |shell: &mut Shell| {
            shell.on_config_file(unapplied);
            if let Some(policy) = policy {
                shell.on_policy_file(policy);
            }
        };
        self.shell.call(report).await
    }

    fn unapplied(&self) -> Option<UnappliedConfig> {
        let text = read_text(&self.config.file).ok();
        let changes = text.as_ref().and_then(|text| config::changes(&self.config.text, text));
        let Some(changes) = changes else {
            return Some(UnappliedConfig { invalid: true, ..UnappliedConfig::default() });
        };
        let keys = |needs_restart| {
            let changes = changes.iter().filter(|change| change.needs_restart == needs_restart);
            changes.take(KEYS_MAX).map(|change| change.key.clone()).collect()
        };
        let invalid = text == self.invalid;
        (!changes.is_empty()).then(|| UnappliedConfig {
            reloadable: keys(false),
            restart: keys(true),
            invalid,
        })
    }
}
