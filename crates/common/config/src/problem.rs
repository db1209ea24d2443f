//! The problems of a configuration, which are reported all at once.

use std::{
    fmt,
    path::{Path, PathBuf},
};

/// One problem. It is displayed as `gateway.toml:12: link.listen: ...`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The configuration file.
    pub file: PathBuf,
    /// The line, starting at 1; `None` if the key is missing.
    pub line: Option<usize>,
    /// The dotted key; empty if the problem has none, for example because the file cannot be read.
    pub key: String,
    /// The reason, for example `is missing`.
    pub reason: String,
    /// True if it is in a file of certificates, keys or secrets, and so may pass without an operator.
    /// Other programs renew such files, seldom in one step, and their validity depends on the clock.
    pub is_temporary: bool,
}

/// All problems of a configuration that cannot be used, one on each line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.iter().map(Problem::to_string).collect::<Vec<_>>().join("\n"))]
pub struct Problems(pub Vec<Problem>);

impl Problem {
    /// Creates a problem without a line.
    pub fn new(file: &Path, key: impl Into<String>, reason: impl fmt::Display) -> Self {
        let reason = reason.to_string();
        Self { file: file.into(), line: None, key: key.into(), reason, is_temporary: false }
    }
}

impl Problems {
    /// Creates one problem that concerns the whole file.
    pub fn single(file: &Path, reason: impl fmt::Display) -> Self {
        Self(vec![Problem::new(file, "", reason)])
    }

    /// Returns the problems.
    pub fn list(&self) -> &[Problem] {
        &self.0
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.file.display())?;
        if let Some(line) = self.line {
            write!(f, ":{line}")?;
        }
        if !self.key.is_empty() {
            write!(f, ": {}", self.key)?;
        }
        write!(f, ": {}", self.reason)
    }
}
