//! Tries new policies, and puts them in force.

use std::sync::Arc;

use antiphon_admin::{PolicyFacts, Purpose, RefusedPolicy, orders::warn_of_return};
use antiphon_core::{Event, PolicyTrial};

use super::{Shell, facts};
use crate::{
    config::{Problem, ReadPolicy, Teams},
    credentials::callers::Callers,
};

/// A new policy, or the reasons why it could not be read.
#[derive(Debug)]
pub(crate) struct PolicyOrder {
    /// The policy, and the CAs and keys that prove callers; or the problems in it.
    pub(crate) read: Result<(ReadPolicy, Option<Arc<Callers>>), Vec<String>>,
    /// The file of the policy.
    pub(crate) source: String,
    /// The purpose of reading it.
    pub(crate) purpose: Purpose,
    /// The operator or signal that requested it.
    pub(crate) by: String,
}

impl Shell {
    pub(super) fn policy_at_start(&mut self) {
        let source = &self.config.policy;
        let file = self.policy_file();
        let unmatched = texts(&source.unmatched);
        self.state.policy =
            PolicyFacts { source: file.clone(), file, unmatched, ..PolicyFacts::default() };
        if source.file.is_some() || source.teams == Teams::Separate {
            let policy = Box::new(source.policy.clone());
            self.drive(Event::PolicyApplied { policy });
        }
    }

    /// Returns the name of the configured policy file, or an empty text without a file.
    pub(super) fn policy_file(&self) -> String {
        self.config.policy.file.as_ref().map_or(String::new(), |file| file.display().to_string())
    }

    /// Tries a policy, and puts it in force if requested. Requests that are under way continue.
    pub(crate) fn on_policy_order(&mut self, order: PolicyOrder) -> PolicyTrial {
        let PolicyOrder { read, source, purpose, by } = order;
        let now = self.clock.now();
        let (ReadPolicy { policy, unmatched }, callers) = match read {
            Ok(read) => read,
            Err(problems) => {
                if purpose == Purpose::Apply {
                    self.audit.note(&by, "policy apply", &format!("{source}: refused"));
                    tracing::warn!(
                        ?problems,
                        source,
                        "cannot read the policy, the old one stays in force"
                    );
                    let refused = RefusedPolicy { at: now.unix, by, source, problems };
                    self.state.policy.refused = Some(refused);
                }
                return PolicyTrial::default();
            }
        };
        let trial = self.core.try_policy(&policy, now);
        if purpose == Purpose::Apply {
            self.audit.note(&by, "policy apply", &source);
            let changes = trial.changes.len();
            tracing::info!(source, changes, "a new policy is in force");
            for halt in &trial.returning_halts {
                tracing::warn!("{}", warn_of_return(halt));
            }
            self.state.trust.callers = callers.as_deref().map(facts::caller_facts);
            self.verifiers.renew(callers);
            let file = std::mem::take(&mut self.state.policy.file);
            let is_on_disk = self.state.policy_on_disk.as_ref() == Some(&policy);
            self.state.files.policy_changed &= source != file && !is_on_disk;
            let unmatched = texts(&unmatched);
            self.state.policy =
                PolicyFacts { file, source, by, unmatched, ..PolicyFacts::default() };
            self.drive(Event::PolicyApplied { policy: Box::new(policy) });
        }
        trial
    }
}

fn texts(problems: &[Problem]) -> Vec<String> {
    problems.iter().map(ToString::to_string).collect()
}
