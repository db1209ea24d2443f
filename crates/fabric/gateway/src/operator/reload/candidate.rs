//! Reads and checks a configuration that is to replace the one in force. Changes nothing.

use std::sync::Arc;

use antiphon_admin::{KeyChange, Purpose, ReloadOutcome};
use antiphon_config::read_text;
use antiphon_core::policy::Policy;
use antiphon_errors::with_sources;
use antiphon_host::disk;
use tokio::{task::spawn_blocking, time::timeout};

use crate::{
    config::{self, Config, Problems, ReadPolicy},
    operator::policies::{READ_TIMEOUT, STALLED},
    shell::{NewConfig, PolicyOrder},
};

/// The content of the configuration file.
pub(super) struct Candidate {
    pub(super) outcome: ReloadOutcome,
    /// The text; `None`: it cannot be read.
    pub(super) text: Option<String>,
    /// The configuration; `None`: it is invalid. A valid one may still need a restart.
    pub(super) new: Option<NewConfig>,
}

impl Candidate {
    /// Reads the file of the configuration `current`, and all files that it names, on another thread.
    pub(super) async fn read(current: &Arc<Config>, policy: Policy, by: &str) -> Self {
        if disk::is_stalled(&current.file) {
            return Self::unreadable(current, STALLED);
        }
        let config = Arc::clone(current);
        let by = by.to_owned();
        let reading = spawn_blocking(move || {
            disk::access(&config.file, || Self::read_now(&config, &policy, by))
        });
        match timeout(READ_TIMEOUT, reading).await {
            Ok(Ok(candidate)) => candidate,
            Ok(Err(panic)) => Self::unreadable(current, &panic.to_string()),
            Err(_) => Self::unreadable(current, STALLED),
        }
    }

    fn unreadable(current: &Config, reason: &str) -> Self {
        let file = current.file.display().to_string();
        let problems = vec![format!("{file}: cannot be read: {reason}")];
        let outcome = ReloadOutcome { file, problems, ..ReloadOutcome::default() };
        Self { outcome, text: None, new: None }
    }

    fn read_now(current: &Config, in_force: &Policy, by: String) -> Self {
        let file = current.file.display().to_string();
        let mut outcome = ReloadOutcome { file, ..ReloadOutcome::default() };
        let text = read_text(&current.file);
        let changes = text.as_ref().ok().and_then(|text| config::changes(&current.text, text));
        outcome.changes = changes.unwrap_or_default();
        let checked = text.clone().and_then(|text| check(current, &text, in_force, by));
        let new = checked.map_err(|problems| outcome.problems = texts(problems.list())).ok();
        if let Some(NewConfig { config, policy, .. }) = &new {
            outcome.warnings = texts(&config.warnings);
            outcome.changes.extend(renamed(current, config, &outcome.changes));
            let read = policy.as_ref().and_then(|order| order.read.as_ref().ok());
            outcome.policy_changed = read.is_some_and(|(read, _)| read.policy != *in_force);
        }
        outcome.accepted = new.is_some() && outcome.restart_keys().next().is_none();
        Self { new, outcome, text: text.ok() }
    }
}

fn check(
    current: &Config,
    text: &str,
    in_force: &Policy,
    by: String,
) -> Result<NewConfig, Problems> {
    let file = &current.file;
    let mut config = config::check_text(file, text)?;
    if current.always_observes {
        config.observe_always();
    }
    // A gateway that already forwards is never taken out.
    if current.standby.is_none() {
        config.standby = None;
    }
    let failed = |key, error: &(dyn std::error::Error + 'static)| {
        Problems::single(file, format_args!("{key}: {}", with_sources(error)))
    };
    let loaded = config.link.tls.credentials().map_err(|error| failed("link.tls", &error))?;
    let names = config.naming.to_names(&config.fabric);
    let names = names.map_err(|error| failed("identity.names", &error))?;
    let policy = read_policy(current, &mut config, in_force)?.map(|read| PolicyOrder {
        read: Ok((read, config.policy.callers.clone())),
        source: config
            .policy
            .file
            .as_ref()
            .map_or(String::new(), |file| file.display().to_string()),
        purpose: Purpose::Apply,
        by,
    });
    Ok(NewConfig { config: Arc::new(config), loaded, names, policy })
}

/// Returns the policy of a new configuration, or `None` if the one in force stays.
///
/// The start of a gateway tolerates names that no request can match. A reload
/// refuses them, as `antiphon policy apply` does, unless that policy is in force already.
fn read_policy(
    current: &Config,
    new: &mut Config,
    in_force: &Policy,
) -> Result<Option<ReadPolicy>, Problems> {
    let source = &mut new.policy;
    let unmatched = std::mem::replace(&mut source.unmatched, current.policy.unmatched.clone());
    let tolerated = ReadPolicy { policy: source.policy.clone(), unmatched };
    match &source.file {
        Some(file) if tolerated.policy != *in_force => source.read(file).map(Some),
        // Without any file, an operator may have applied a policy that nothing would replace.
        None if current.policy.file.is_none() && source.policy == current.policy.policy => Ok(None),
        Some(_) | None => Ok(Some(tolerated)),
    }
}

/// Returns the change of a gateway's name that follows from a new certificate or host name.
fn renamed(current: &Config, new: &Config, changes: &[KeyChange]) -> Option<KeyChange> {
    let is_listed = changes.iter().any(|change| change.key == "gateway");
    (current.gateway != new.gateway && !is_listed).then(|| KeyChange {
        key: "gateway".to_owned(),
        before: Some(format!("\"{}\"", current.gateway)),
        after: Some(format!("\"{}\"", new.gateway)),
        needs_restart: true,
    })
}

fn texts(problems: &[config::Problem]) -> Vec<String> {
    problems.iter().map(ToString::to_string).collect()
}
