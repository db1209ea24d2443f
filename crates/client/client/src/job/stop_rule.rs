//! The rules by which failures stop a job. Pure.
//!
//! With `--stop-at`, the user sets how many nodes may fail. Without it, batches would carry a change that fails
//! everywhere to every node. So they stop by default once the failures outnumber the successes, and number at
//! least one batch and at least three. A few broken nodes in a healthy fleet hardly ever cause that.

use antiphon_playbook::Count;

/// The fewest failures that stop a job without `--stop-at`, however small its batches are.
const MAJORITY_MIN: usize = 3;

/// The rule of one command.
#[derive(Clone, Debug, Default)]
pub(crate) enum StopRule {
    #[default]
    Never,
    /// The value of `--stop-at`.
    At(Count),
    Majority(MajorityRule),
}

/// The default rule for batches.
#[derive(Clone, Debug)]
pub(crate) struct MajorityRule {
    pub(crate) batch: Count,
    /// The command's arguments, for the command that continues the job. Empty if they are secret, or
    /// not enough to repeat it.
    pub(crate) arguments: Vec<String>,
}

/// A rule, applied to the present state of a job.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StopAt {
    /// The number of failures that never stop the job.
    pub(crate) allowed: usize,
    /// The failures so far.
    pub(crate) earlier: usize,
    /// The successes so far, if the failures must also outnumber them.
    pub(crate) earlier_successes: Option<usize>,
}

impl StopRule {
    /// Returns the number of failures that never stop the job, if a percentage refers to this many nodes.
    pub(super) fn allowed_failures(&self, nodes: usize) -> Option<usize> {
        match self {
            // A command also counts the earlier nodes that it follows again, which could exceed 100%.
            Self::Never | Self::At(Count::Percent(100)) => None,
            Self::At(Count::Nodes(allowed)) => Some(*allowed),
            Self::At(share) => Some(share.of(nodes)),
            Self::Majority(rule) => {
                let batch = match rule.batch {
                    Count::Nodes(size) => size,
                    share @ Count::Percent(_) => share.of(nodes),
                };
                Some(batch.max(MAJORITY_MIN) - 1)
            }
        }
    }

    pub(super) fn majority(&self) -> Option<&MajorityRule> {
        match self {
            Self::Majority(rule) => Some(rule),
            Self::Never | Self::At(_) => None,
        }
    }
}

impl StopAt {
    /// Returns true if no node may start after these further results.
    pub(crate) fn is_exceeded(self, failures: usize, successes: usize) -> bool {
        let failures = self.earlier + failures;
        failures > self.allowed
            && self.earlier_successes.is_none_or(|earlier| failures > earlier + successes)
    }
}
