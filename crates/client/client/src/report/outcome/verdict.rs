//! The result of a command, as the library's functions return it.

use antiphon_errors::Exit;

use crate::replies::results::Stats;

/// The result of a command, which determines the exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Everything succeeded.
    Good,
    /// Some nodes failed or did not answer, or the request could not be delivered.
    Partial,
    /// No node answered.
    Nobody,
    /// The usage was wrong, or a file is invalid.
    Usage,
}

impl Verdict {
    /// Returns the exit code.
    pub fn code(self) -> u8 {
        self.exit().code()
    }

    /// Converts the verdict to the exit status that all commands share.
    pub fn exit(self) -> Exit {
        match self {
            Self::Good => Exit::Good,
            Self::Partial => Exit::Problem,
            Self::Nobody => Exit::Unanswered,
            Self::Usage => Exit::Usage,
        }
    }

    /// Returns the verdict for an RPC request.
    pub fn of(stats: &Stats) -> Self {
        if stats.responses() == 0 {
            Self::Nobody
        } else if stats.failed > 0 || !stats.no_responses.is_empty() {
            Self::Partial
        } else {
            Self::Good
        }
    }
}
