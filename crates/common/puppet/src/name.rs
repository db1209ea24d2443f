//! Names of tasks.

use std::fmt;
use std::str::FromStr;

use serde::Serialize;

/// The task that a name without `::` refers to.
const INIT: &str = "init";

/// A task's name: `module::task`, or `module` for its task `init`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(into = "String")]
pub struct TaskName {
    module: String,
    task: String,
}

/// The error for a text that is not the name of a task.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{text:?} is not a task: expected module::task or module, in lower-case letters, digits and _"
)]
pub struct NameError {
    /// The invalid text.
    pub text: String,
}

impl TaskName {
    /// Creates the name of a module's task.
    pub fn new(module: &str, task: &str) -> Result<Self, NameError> {
        if !is_word(module) || !is_word(task) {
            return Err(NameError { text: format!("{module}::{task}") });
        }
        Ok(Self { module: module.to_owned(), task: task.to_owned() })
    }

    /// Returns the module's name.
    pub fn module(&self) -> &str {
        &self.module
    }

    /// Returns the name of the task within its module, which is `init` if only the module was
    /// named.
    pub fn task(&self) -> &str {
        &self.task
    }
}

impl FromStr for TaskName {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (module, task) = text.split_once("::").unwrap_or((text, INIT));
        Self::new(module, task).map_err(|_| NameError { text: text.to_owned() })
    }
}

impl fmt::Display for TaskName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.task.as_str() {
            INIT => f.pad(&self.module),
            task => f.pad(&format!("{}::{task}", self.module)),
        }
    }
}

impl From<TaskName> for String {
    fn from(name: TaskName) -> Self {
        name.to_string()
    }
}

/// Returns true if the text matches `[a-z][a-z0-9_]*`, like `Puppet::Module::Task.is_task_name?`.
pub(crate) fn is_word(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_lowercase())
        && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_alone_stands_for_its_task_init() {
        let name: TaskName = "puppet_conf".parse().unwrap();
        assert_eq!((name.module(), name.task()), ("puppet_conf", "init"));
        assert_eq!(name.to_string(), "puppet_conf");
        let name: TaskName = "shop::deploy".parse().unwrap();
        assert_eq!((name.module(), name.task()), ("shop", "deploy"));
        assert_eq!(name.to_string(), "shop::deploy");
    }

    #[test]
    fn other_texts_are_no_names() {
        for bad in ["", "Shop", "shop::", "::shop", "shop::a::b", "shop/deploy", "1a", "a b"] {
            assert!(bad.parse::<TaskName>().is_err(), "{bad:?}");
        }
    }
}
