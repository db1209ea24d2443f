//! Exit codes.

use std::process::ExitCode;

/// The result of a command, ordered from best to worst. The exit codes are part of the public
/// interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exit {
    /// The command succeeded.
    Good,
    /// There is a warning, and the user asked for `--strict`.
    Warning,
    /// There is a problem, a message could not be delivered, or some nodes failed or did not
    /// answer.
    Problem,
    /// No gateway or node answered.
    Unanswered,
    /// The command line or a file is invalid.
    Usage,
}

impl Exit {
    /// Returns the exit code of the process.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Good => 0,
            Self::Warning => 1,
            Self::Problem => 2,
            Self::Unanswered => 3,
            Self::Usage => 64,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}
