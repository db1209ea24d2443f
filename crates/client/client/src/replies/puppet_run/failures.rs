//! Explains a failed run by all of its failed resources, and by the output of its failed execs.

use antiphon_output::human;
use antiphon_puppet::{LogLine, package_error, resource_lines};
use serde::{Deserialize, Serialize};

use super::error_text::{describe, without_node, without_temporary_names};
use super::{Data, ExpectedRun, RunSummary, cause};
use crate::text::{cut, cut_middle};

/// The output of a result that lists its [`RunFailure`]s.
pub(crate) const FAILURES: &str = "failures";
/// The output with the last lines of the exec that has failed a run.
pub(crate) const EXEC_OUTPUT: &str = "exec_output";

/// Limit on the failures that are kept of one run. Further ones are only counted.
const FAILURES_MAX: usize = 10;
/// The number of lines that are kept from the end of an error with several lines.
const QUOTED_LINES_MAX: usize = 10;
/// Limit on the characters of each of those lines, and of a line of output. A longer one is cut.
const LINE_CHARACTERS_MAX: usize = 300;
/// The number of characters that a job keeps from the start of a long failure, and again from its end.
const STORED_HALF_CHARACTERS: usize = 750;

/// The failures of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RunFailures {
    /// The cause of the run's failure, followed by further failed resources.
    pub(crate) listed: Vec<RunFailure>,
    /// The number of failed resources besides the cause, including those that are not listed.
    pub(crate) further: u64,
}

/// The failure of a resource, or of a run as a whole.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunFailure {
    /// The resource with the first line of its error, or with that of its package manager, which nodes with the same fault share.
    #[serde(rename = "error")]
    pub(crate) headline: String,
    /// The last lines of the output of an exec.
    pub(crate) output: Vec<String>,
    /// The last of the error's further lines. They often differ between nodes, as a journal does.
    #[serde(rename = "further_lines")]
    pub(crate) quoted: Vec<String>,
}

/// The failures of a run as a job keeps them.
pub(crate) struct FailureDetails {
    /// The part of the text that nodes with the same faults share.
    pub(crate) kind: String,
    pub(crate) text: String,
}

impl FailureDetails {
    /// Reads the outputs of a result. Returns `None` if they add nothing to its message.
    pub(crate) fn of(node: &str, outputs: &Data) -> Option<Self> {
        let failures = RunFailure::in_outputs(outputs);
        let has_quotes = failures.iter().any(|failure| !failure.quoted.is_empty());
        if failures.len() < 2 && !has_quotes {
            return None;
        }
        let stored = |failure: &RunFailure| {
            cut_middle(&failure.text("  "), STORED_HALF_CHARACTERS, STORED_HALF_CHARACTERS)
        };
        let shared =
            |failure: &RunFailure| stored(&RunFailure { quoted: Vec::new(), ..failure.clone() });
        let example = has_quotes.then(|| format!("For example, on {node}:"));
        let lines: Vec<_> = example.into_iter().chain(failures.iter().map(stored)).collect();
        Some(Self { kind: failures.iter().map(shared).collect(), text: lines.join("\n") })
    }
}

impl RunSummary<'_> {
    /// Returns the failures that the log of a failed run explains.
    pub(crate) fn failures(self, expected: ExpectedRun<'_>) -> RunFailures {
        let log = self.log(expected).unwrap_or_default();
        // The errors of another environment's catalog are not the reason for the result.
        let is_explained = self.other_environment(expected.environment).is_none();
        let Some(cause) = cause(&log).filter(|_| is_explained) else {
            return RunFailures::default();
        };
        let resources = resource_lines(&log);
        let read = |line: &LogLine<'_>| {
            let output = line.resource().and_then(|resource| resources.get(resource));
            let output = output.into_iter().flat_map(|lines| &lines.output);
            RunFailure::new(line, output.filter_map(|at| log.get(*at)), expected.node)
        };
        let mut others: Vec<_> = resources
            .iter()
            .filter(|(name, _)| cause.resource() != Some(name))
            .filter_map(|(_, lines)| lines.failure)
            .collect();
        others.sort_unstable();
        // The log may lack some failures. An error of the whole run may itself be why resources count as failed.
        let counted = cause.resource().map_or(0, |_| self.failed_resources().saturating_sub(1));
        let lines = [cause].into_iter().chain(others.iter().filter_map(|at| log.get(*at)));
        RunFailures {
            listed: lines.take(FAILURES_MAX).map(read).collect(),
            further: counted.max(others.len() as u64),
        }
    }
}

impl RunFailures {
    /// Returns the cause with the number of further failures, if the log has a cause.
    pub(crate) fn message(&self) -> Option<String> {
        let cause = &self.listed.first()?.headline;
        Some(match self.further {
            0 => cause.clone(),
            further => format!("{cause} (and {})", human::count(further, "more failed resource")),
        })
    }
}

impl RunFailure {
    /// Returns the failures in the outputs of a result.
    pub(crate) fn in_outputs(outputs: &Data) -> Vec<Self> {
        outputs.get(FAILURES).and_then(|list| Vec::deserialize(list).ok()).unwrap_or_default()
    }

    /// Returns the headline, followed by the other lines, each after `indent`.
    pub(crate) fn text(&self, indent: &str) -> String {
        let lines = self.output.iter().chain(&self.quoted);
        lines.fold(self.headline.clone(), |text, line| text + "\n" + indent + line)
    }

    fn new<'a>(
        error: &LogLine<'_>,
        output: impl Iterator<Item = &'a LogLine<'a>>,
        node: &str,
    ) -> Self {
        let (first, rest) = match error.message.trim().split_once('\n') {
            Some(parts) if error.resource().is_some() => parts,
            Some(_) | None => (error.message, ""),
        };
        // Puppet adds this word only on nodes that were once in the desired state.
        let first = first.trim_end_matches(" (corrective)");
        let package_error = package_error_in(error.message);
        let first = package_error.as_deref().unwrap_or(first);
        let shortened = |line: &str| cut(&without_node(line, node), LINE_CHARACTERS_MAX);
        let rest = rest.lines().rev().filter(|line| !line.trim().is_empty());
        let mut quoted: Vec<_> = rest.take(QUOTED_LINES_MAX).map(shortened).collect();
        quoted.reverse();
        Self {
            headline: without_temporary_names(&describe(
                &LogLine { message: first, ..*error },
                node,
            )),
            output: output.map(|line| shortened(line.message)).collect(),
            quoted,
        }
    }
}

/// Returns the error of a package manager in a message that quotes a command and its output, such as
/// `Execution of '/usr/bin/apt-get install a' returned 100: Reading package lists...`.
pub(crate) fn package_error_in(message: &str) -> Option<String> {
    let (_, command) = message.split_once("Execution of '")?;
    let (_, output) = command.split_once("' returned ")?.1.split_once(": ")?;
    package_error(output.trim_end().trim_end_matches(" (corrective)"))
}
