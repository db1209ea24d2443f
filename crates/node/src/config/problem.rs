//! Collects the problems of a `server.conf`, which are reported together.

use std::fmt;
use std::path::{Path, PathBuf};

use antiphon_config::Problem;
use antiphon_identity::v1::CallerLists;

use super::ConfigError;

/// A collector for the problems of one file.
#[derive(Debug)]
pub(crate) struct Problems {
    file: PathBuf,
    found: Vec<Problem>,
}

impl Problems {
    pub(crate) fn of(file: &Path) -> Self {
        Self { file: file.to_owned(), found: Vec::new() }
    }

    /// Adds a problem with `key`. It is reported once, even if several settings depend on the key.
    pub(crate) fn add(&mut self, key: impl Into<String>, message: impl fmt::Display) {
        let problem = Problem::new(&self.file, key, message);
        if !self.found.contains(&problem) {
            self.found.push(problem);
        }
    }

    /// Sets the file and line of each problem, if `place` knows its key.
    pub(crate) fn locate(&mut self, place: impl Fn(&str) -> Option<(PathBuf, usize)>) {
        for problem in &mut self.found {
            if let Some((file, line)) = place(&problem.key) {
                problem.file = file;
                problem.line = Some(line);
            }
        }
    }

    /// Adds a problem for the first pattern that is not a regular expression.
    pub(crate) fn check_patterns(&mut self, key: &str, patterns: &[String]) {
        self.keep(key, CallerLists::new(patterns, &[]));
    }

    /// Returns the value, or adds a problem with `key`.
    pub(crate) fn keep<T, E: fmt::Display>(
        &mut self,
        key: &str,
        result: Result<T, E>,
    ) -> Option<T> {
        result.map_err(|error| self.add(key, error)).ok()
    }

    /// Returns `value` if there are no problems.
    pub(crate) fn finish<T>(self, value: Option<T>) -> Result<T, ConfigError> {
        match value {
            Some(value) if self.found.is_empty() => Ok(value),
            _ => Err(ConfigError(self.found)),
        }
    }
}
