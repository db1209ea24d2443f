//! Advice for operators about a fault.

use std::{borrow::Cow, fmt, ops::Deref};

use crate::output::{CommandLine, quoted};

/// The advice for a fault: a command to run, a hint, or both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advice {
    /// An `antiphon` command that only reads, and that can be run as it is written.
    pub command: Option<CommandLine>,
    /// The punctuation between the command and the hint.
    pub joint: &'static str,
    /// The setting to change, another command, or what to look for in the output of the command.
    /// May be empty.
    pub hint: Hint,
}

/// A text for operators. Its words are constants, and values are quoted where a shell needs it:
/// operators copy commands from it, and values may come from other regions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hint(Cow<'static, str>);

impl Advice {
    /// Creates advice that names no command, or only commands that cannot be run as written.
    pub(crate) const fn hint(hint: &'static str) -> Self {
        Self { command: None, joint: "", hint: Hint(Cow::Borrowed(hint)) }
    }

    /// Creates advice to run a command.
    pub(crate) const fn run(command: &'static str) -> Self {
        Self::run_and(command, "", "")
    }

    /// Creates advice to run a command, followed by a hint.
    pub(crate) const fn run_and(
        command: &'static str,
        joint: &'static str,
        hint: &'static str,
    ) -> Self {
        Self::run_line(CommandLine::new(command), joint, hint)
    }

    /// Creates advice to run a command with values, followed by a hint.
    pub(crate) const fn run_line(
        command: CommandLine,
        joint: &'static str,
        hint: &'static str,
    ) -> Self {
        Self { command: Some(command), joint, hint: Hint(Cow::Borrowed(hint)) }
    }

    /// Adds constant words to the hint.
    pub(crate) fn words(mut self, words: &'static str) -> Self {
        self.hint.0.to_mut().push_str(words);
        self
    }

    /// Adds a value to the hint.
    pub(crate) fn value(mut self, value: impl fmt::Display) -> Self {
        self.hint.0.to_mut().push_str(&quoted(&value.to_string()));
        self
    }

    /// Adds the text of other advice to the hint.
    pub(crate) fn then(mut self, other: &Self) -> Self {
        self.hint.0.to_mut().push_str(&other.to_string());
        self
    }

    /// Adds a command to the hint.
    pub(crate) fn line(mut self, command: &CommandLine) -> Self {
        self.hint.0.to_mut().push_str(command.as_str());
        self
    }
}

impl From<&'static str> for Advice {
    fn from(hint: &'static str) -> Self {
        Self::hint(hint)
    }
}

impl fmt::Display for Advice {
    /// Writes the advice as one text.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { command, joint, hint } = self;
        write!(f, "{}{joint}{hint}", command.as_ref().map_or("", CommandLine::as_str))
    }
}

impl Deref for Hint {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}
