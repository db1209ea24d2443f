//! Action policies, which decide which calls this node allows, in the format of Choria's
//! `actionpolicy` plugin (choria-plugins/action-policy, go-choria `authz_actionpolicy.go`).
//!
//! The policy of an agent is `<agent>.policy`, or else the default policy if one is configured.
//! Without a policy, all calls are denied. The first line that matches a call decides. A line may
//! depend on something unknown, such as a fact that could not be read or an invalid expression. In
//! that case, a line that allows does not match, and a line that denies does.

mod condition;
mod file;
mod groups;
mod rule;
mod words;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use antiphon_text::{Text, read_text};
use tracing::warn;

use crate::config::Authorization;
use crate::filter::Profile;
use crate::inventory::Unreadable;
use crate::rpc::Call;
use file::Policy;
use groups::Groups;

/// The settings that decide about calls, with a cache of the policies.
#[derive(Debug)]
pub(crate) struct Authorizer {
    authorization: Authorization,
    policies: Parsed<Policy>,
    groups: Parsed<Groups>,
}

/// The text of each file when it was last read, and its parsed value.
type Parsed<T> = Mutex<BTreeMap<PathBuf, (Text, Arc<T>)>>;

/// An invalid or misleading part of a policy or of the groups.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Problem {
    line: usize,
    /// The problem and its effect.
    reason: String,
}

impl Authorizer {
    pub(crate) fn new(authorization: Authorization) -> Self {
        Self { authorization, policies: Mutex::default(), groups: Mutex::default() }
    }

    /// Decides about one call. Reads files, which may block.
    pub(crate) fn decide(&self, call: &Call, profile: &Profile<'_>) -> Result<(), String> {
        match &self.authorization {
            Authorization::Off => Ok(()),
            Authorization::Token => by_token(call),
            Authorization::ActionPolicy { folder, default, allow_unconfigured } => {
                let agent = call.request.agent.as_str();
                let policy = self.policy(folder, agent, default.as_deref())?;
                let groups = self.groups(folder)?;
                policy.decide(call, profile, &groups, *allow_unconfigured)
            }
        }
    }

    /// Returns the agent's own policy, or else the default policy.
    fn policy(
        &self,
        folder: &Path,
        agent: &str,
        default: Option<&str>,
    ) -> Result<Arc<Policy>, String> {
        for name in [Some(agent), default].into_iter().flatten() {
            let path = folder.join(format!("{name}.policy"));
            let text = match read_text(&path) {
                Ok(text) => text,
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) => return Err(format!("{}: {error}", path.display())),
            };
            return Ok(parse_once(&self.policies, &path, text, |text| Policy::parse(&path, text)));
        }
        Err(format!("no policy for {agent} in {}", folder.display()))
    }

    fn groups(&self, folder: &Path) -> Result<Arc<Groups>, String> {
        let path = folder.join("groups");
        let text = match read_text(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => Text::default(),
            Err(error) => return Err(format!("{}: {error}", path.display())),
        };
        Ok(parse_once(&self.groups, &path, text, Groups::parse))
    }

    /// Reads all policies and logs their problems, so that they are logged at the start and not at
    /// the first call. Blocks.
    pub(crate) fn log_problems(&self) {
        let Authorization::ActionPolicy { folder, .. } = &self.authorization else { return };
        for problem in check_folder(folder) {
            warn!("{problem}");
        }
    }
}

/// Returns the problems of the policies and groups in a folder. A missing folder has none. Blocks.
pub(crate) fn check_folder(folder: &Path) -> Vec<Unreadable> {
    let Ok(entries) = std::fs::read_dir(folder) else { return Vec::new() };
    let mut files: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    files.sort();
    let is_policy = |file: &&PathBuf| {
        file.extension().is_some_and(|end| end == "policy") || file.ends_with("groups")
    };
    files.iter().filter(is_policy).flat_map(|file| check_file(file)).collect()
}

/// Returns the problems of a policy, or of the groups if the file has that name. Blocks.
pub(crate) fn check_file(path: &Path) -> Vec<Unreadable> {
    let unreadable = |line, reason| Unreadable { file: path.to_owned(), line, name: None, reason };
    let text = match read_text(path) {
        Ok(text) => text,
        Err(error) => return vec![unreadable(None, format!("cannot be read: {error}"))],
    };
    let problems = if path.ends_with("groups") {
        Groups::parse(&text).1
    } else {
        let (policy, mut problems) = Policy::parse(path, &text);
        let groups = path.with_file_name("groups");
        let groups = read_text(&groups).map(|text| Groups::parse(&text).0).unwrap_or_default();
        problems.extend(policy.unknown_groups(&groups));
        problems
    };
    problems.into_iter().map(|problem| unreadable(Some(problem.line), problem.reason)).collect()
}

/// Parses a file and logs its problems, unless its text is the known one.
fn parse_once<T>(
    known: &Parsed<T>,
    path: &Path,
    text: Text,
    parse: impl FnOnce(&Text) -> (T, Vec<Problem>),
) -> Arc<T> {
    let mut known = known.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, value)) = known.get(path).filter(|(before, _)| *before == text) {
        return Arc::clone(value);
    }
    let (value, problems) = parse(&text);
    for Problem { line, reason } in problems {
        warn!("{}:{line}: {reason}", path.display());
    }
    let value = Arc::new(value);
    known.insert(path.to_owned(), (text, Arc::clone(&value)));
    value
}

fn by_token(call: &Call) -> Result<(), String> {
    let rights = call.request.rights.as_ref();
    match rights.is_some_and(|rights| rights.allow(call.request.agent.as_str(), &call.action)) {
        true => Ok(()),
        false => Err("the caller's token does not allow this action".to_owned()),
    }
}

#[cfg(test)]
mod tests;
