//! The policy file, with the rules for messages that leave, enter or cross this region. It is
//! separate from the configuration, so that it can change while the gateway runs.

mod rules;

use std::{path::Path, sync::Arc};

use antiphon_config::{File, Findings, Problem, Problems, Program, Table, read_text};
use antiphon_core::policy::Policy;
use antiphon_errors::with_sources;
use antiphon_identity::OtherCas;

pub(super) use self::rules::{rate, read};
use super::{PolicySource, Teams, files::Files, selectors::CallerIds};
use crate::credentials::callers::{CallerTrust, Callers, CallersError};

const EMPTY: &str = "is empty: to allow everything, write the line [default]";

/// Reads a policy file.
pub fn policy(path: &Path) -> Result<Policy, Problems> {
    policy_for(path, Teams::One)
}

/// Reads a policy file with the defaults that apply to these teams.
pub fn policy_for(path: &Path, teams: Teams) -> Result<Policy, Problems> {
    Ok(read_policy(path, &read_text(path)?, &CallerIds::Any, teams)?.with_known(&[])?.policy)
}

/// Reads the text of a policy. Problems are reported with `file` as its name.
pub fn policy_text(file: &Path, text: &str) -> Result<Policy, Problems> {
    Ok(read_policy(file, text, &CallerIds::Any, Teams::One)?.with_known(&[])?.policy)
}

/// Checks a policy file as a reload does. If it is to replace the file `old`, returns warnings about
/// patterns that no request can match, provided that `old` also contains them or does not exist:
/// earlier releases accepted them.
pub fn check_policy(path: &Path, old: Option<&Path>) -> Result<Vec<Problem>, Problems> {
    let read = |path: &Path| read_file(path, &CallerIds::Any, Teams::One);
    let new = read(path)?;
    if old.is_some_and(|old| !old.exists()) {
        return Ok(new.unmatched);
    }
    let known = old.and_then(|old| read(old).ok()).map(|old| old.unmatched).unwrap_or_default();
    Ok(new.with_known(&known)?.unmatched)
}

/// Reads a policy file, which must not be empty.
fn read_file(path: &Path, ids: &CallerIds, teams: Teams) -> Result<ReadPolicy, Problems> {
    let text = read_text(path)?;
    require_policy(path, &text)?;
    read_policy(path, &text, ids, teams)
}

/// Fails for the empty text of a policy file, which a failed template or a full disk leaves behind.
/// A text with only comments is not empty.
pub fn require_policy(file: &Path, text: &str) -> Result<(), Problems> {
    if text.trim().is_empty() { Err(Problems::single(file, EMPTY)) } else { Ok(()) }
}

/// A policy, and its patterns that no request can match.
#[derive(Clone, Debug)]
pub struct ReadPolicy {
    /// The policy.
    pub policy: Policy,
    /// A warning for each of these patterns.
    pub unmatched: Vec<Problem>,
}

impl ReadPolicy {
    /// Accepts the policy if all its patterns that no request can match are in `known` too.
    fn with_known(self, known: &[Problem]) -> Result<Self, Problems> {
        let is_new = |problem: &&Problem| known.iter().all(|old| old.reason != problem.reason);
        let new: Vec<Problem> = self.unmatched.iter().filter(is_new).cloned().collect();
        if new.is_empty() { Ok(self) } else { Err(Problems(new)) }
    }
}

/// Reads the text of a policy. Patterns that no request can match are only errors if there are
/// others.
fn read_policy(
    path: &Path,
    text: &str,
    ids: &CallerIds,
    teams: Teams,
) -> Result<ReadPolicy, Problems> {
    let file = File::parse(path, text, Program::Gateway)?;
    let policy = read(&file.root(), ids, teams);
    let Findings { problems, warnings } = file.findings();
    if problems.is_empty() {
        return Ok(ReadPolicy { policy, unmatched: warnings });
    }
    let mut all = [problems, warnings, file.escapes()].concat();
    all.sort_by_key(|problem| problem.line);
    Err(Problems(all))
}

/// Reads the `[policy]` section of the configuration, and the policy file that it names.
pub(super) fn source(table: &Table<'_>, teams: Teams, files: &Files) -> PolicySource {
    let callers = table.table("callers").optional().and_then(|table| callers(&table, files));
    let file = table.file("file").optional();
    let source = PolicySource {
        teams,
        file,
        policy: teams.default_policy(),
        callers: callers.map(Arc::new),
        unmatched: Vec::new(),
    };
    let read = |file: &Path| -> Result<_, Problems> {
        let read = read_file(file, &caller_ids(source.callers.as_deref()), teams)?;
        Ok(ReadPolicy { policy: check(file, read.policy, table.has("callers"))?, ..read })
    };
    match source.file.as_deref().map(read) {
        None => source,
        Some(Ok(ReadPolicy { policy, unmatched })) => {
            // Earlier releases accepted such a policy, and an upgrade must not stop the gateway.
            table.adopt(Findings { warnings: unmatched.clone(), problems: Vec::new() });
            PolicySource { policy, unmatched, ..source }
        }
        Some(Err(Problems(problems))) => {
            table.adopt(Findings { problems, warnings: Vec::new() });
            source
        }
    }
}

/// Returns the ids that callers can have if these CAs and keys prove them.
fn caller_ids(callers: Option<&Callers>) -> CallerIds {
    callers.map_or(CallerIds::Any, |callers| CallerIds::from(callers.trust()))
}

impl PolicySource {
    /// Reads a policy file that is to replace the policy in force. If its rules name callers, the
    /// configuration must contain the CAs or keys that prove them. A pattern that no request can
    /// match is only accepted if the configured file contained it when the gateway started.
    ///
    /// Returns all problems, each with file, key and, where known, line. An empty file is an error,
    /// because it may be a file that is just being written, and an empty policy would allow
    /// everything.
    pub fn read(&self, file: &Path) -> Result<ReadPolicy, Problems> {
        self.read_text(file, &read_text(file)?)
    }

    /// Reads the text of a policy like [`PolicySource::read`]. Problems are reported with `file` as
    /// its name.
    pub fn read_text(&self, file: &Path, text: &str) -> Result<ReadPolicy, Problems> {
        require_policy(file, text)?;
        let ids = caller_ids(self.callers.as_deref());
        let read = read_policy(file, text, &ids, self.teams)?.with_known(&self.unmatched)?;
        Ok(ReadPolicy { policy: check(file, read.policy, self.callers.is_some())?, ..read })
    }
}

/// Checks that the policy names callers only if the configuration has CAs or keys that prove them.
fn check(file: &Path, policy: Policy, proves_callers: bool) -> Result<Policy, Problems> {
    if policy.names_callers() && !proves_callers {
        let reason = "a rule names callers, but the gateway's configuration has no CAs or keys that \
                      prove them: set [policy] callers";
        return Err(Problems::single(file, reason));
    }
    Ok(policy)
}

fn callers(table: &Table<'_>, files: &Files) -> Option<Callers> {
    let other_cas = table.flag("other_cas").or(true).into();
    let trust = CallerTrust { other_cas, ..caller_trust(table, files) };
    let trust = Some(trust).filter(CallerTrust::has_trusted_keys)?;
    let report = |error: CallersError| match error {
        CallersError::Ca(_) => table.temporary_problem(error.key(), with_sources(&error)),
        CallersError::Pattern(_) | CallersError::Key { .. } => {
            table.problem(error.key(), with_sources(&error));
        }
    };
    Callers::load(trust).map_err(report).ok()
}

/// Reads the CAs and keys that prove callers.
pub(super) fn caller_trust(table: &Table<'_>, files: &Files) -> CallerTrust {
    let trust = CallerTrust {
        ca: files.file(table, "ca").optional(),
        other_cas: OtherCas::Rejected,
        crl: table.paths("crl").or_default(),
        allow: table.texts("allow").optional(),
        privileged: table.texts("privileged").optional(),
        issuers: table.texts_by_name("issuers").or_default(),
        trusted_signers: table.texts("trusted_signers").or_default(),
    };
    if !table.has("ca") && !trust.crl.is_empty() {
        table.problem("crl", "needs ca: the CA that revoked the certificates");
    }
    if !table.has("ca") && !trust.speaks_v2() {
        table.problem("", "needs ca (protocol v1) or issuers (protocol v2)");
    }
    trust
}

#[cfg(test)]
mod tests;
