//! Finds the lines that explain why a command, or an exec of Puppet, has failed, among the outputs of its result.

use antiphon_puppet::package_error;
use serde_json::{Map, Value};

use crate::replies::puppet_run::{EXEC_OUTPUT, without_node};
use crate::text::{cut_middle, without_colours};

const STDERR: &str = "stderr";
const STDOUT: &str = "stdout";
/// The number of lines that are kept from the end of standard error.
const ERROR_LINES: usize = 3;
/// The same for standard output. apt prints the reason there, followed by four lines of summary.
const OUTPUT_LINES: usize = 6;
/// Limit on the lines of an exec, which a result of `--wait` has already chosen.
const EXEC_LINES_MAX: usize = 7;
/// The number of characters that a long line keeps from its start, and again from its end.
const HALF_LINE_CHARACTERS: usize = 150;

/// The last lines with text that a failed command has printed, with a placeholder for the name of its node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LastLines {
    /// The lines of standard output, followed by those of standard error or of the exec.
    lines: Vec<String>,
    /// The number of those from standard output. Jobs and HTML reports omit them, because people print
    /// secrets there.
    from_stdout: usize,
    /// The error of a package manager, if the command has ended with one.
    package_error: Option<String>,
}

impl LastLines {
    /// Reads the outputs of a failure. Secrets must be masked already, because a part of one would not be found.
    pub(crate) fn of(node: &str, outputs: &Map<String, Value>) -> Self {
        let text = |name: &str| outputs.get(name).and_then(Value::as_str).unwrap_or_default();
        let last = |name: &str, count: usize| {
            let lines = text(name).lines().rev().map(|line| shorten(line, node));
            let mut lines: Vec<_> = lines.filter(|line| !line.is_empty()).take(count).collect();
            lines.reverse();
            lines
        };
        let mut lines = last(STDOUT, OUTPUT_LINES);
        let mut from_stdout = lines.len();
        lines.extend(last(STDERR, ERROR_LINES));
        lines.extend(last(EXEC_OUTPUT, EXEC_LINES_MAX));
        // An earlier error does not count if the command has gone on, and failed for another reason.
        let has_ended_with_error = lines.last().is_some_and(|line| package_error(line).is_some());
        let whole =
            || without_colours(&[STDOUT, STDERR, EXEC_OUTPUT].map(text).join("\n")).into_owned();
        let package_error = has_ended_with_error.then(whole).as_deref().and_then(package_error);
        let package_error = package_error.map(|error| shorten(&error, node));
        // dpkg goes on with other packages and with triggers, which may fill the last lines.
        let is_shown = |error: &str| lines.iter().any(|line| error.starts_with(line.as_str()));
        if let Some(error) =
            package_error.clone().filter(|error| from_stdout > 0 && !is_shown(error))
        {
            lines.insert(0, error);
            from_stdout += 1;
        }
        Self { lines, from_stdout, package_error }
    }

    /// Reads a text that has both streams of a program.
    pub(crate) fn of_mixed(node: &str, printed: &str) -> Self {
        Self::of(node, &Map::from_iter([(STDERR.to_owned(), printed.into())]))
    }

    /// Returns true if this output has what a command has printed.
    pub(crate) fn is_source(output: &str) -> bool {
        [EXEC_OUTPUT, STDERR, STDOUT].contains(&output)
    }

    pub(crate) fn lines(&self) -> &[String] {
        &self.lines
    }

    /// Returns a message with the lines below it.
    pub(crate) fn below(&self, message: &str) -> String {
        let lines = self.lines.iter().map(String::as_str);
        [message].into_iter().chain(lines).collect::<Vec<_>>().join("\n")
    }

    /// Returns a message for a job or an HTML report, followed on its line by the lines that these may keep.
    pub(crate) fn stored_with(&self, message: &str) -> String {
        with_lines(message, self.lines.get(self.from_stdout..).unwrap_or_default())
    }

    /// Returns a message followed on its line by the likeliest reason, for a screen.
    pub(crate) fn summary_with(&self, message: &str) -> String {
        let last = || self.lines.get(self.from_stdout.saturating_sub(1)..).unwrap_or_default();
        with_lines(message, self.package_error.as_ref().map_or_else(last, std::slice::from_ref))
    }
}

fn with_lines(message: &str, lines: &[String]) -> String {
    if lines.is_empty() { message.to_owned() } else { format!("{message}: {}", lines.join(" | ")) }
}

fn shorten(line: &str, node: &str) -> String {
    let line = cut_middle(without_colours(line).trim(), HALF_LINE_CHARACTERS, HALF_LINE_CHARACTERS);
    without_node(&line, node)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn of(stdout: &str, stderr: &str) -> LastLines {
        LastLines::of("web1", json!({"stdout": stdout, "stderr": stderr}).as_object().unwrap())
    }

    #[test]
    fn last_three_lines_with_text_are_kept() {
        let lines = of("out", "a\nb\r\n\n\u{1b}[31mc on web1\n d\n\u{1b}[0m\n");
        assert_eq!(lines.below("exit code 1"), "exit code 1\nout\nb\nc on NODE\nd");
        assert_eq!(lines.stored_with("exit code 1"), "exit code 1: b | c on NODE | d");
    }

    #[test]
    fn standard_output_is_shown_but_never_stored() {
        let lines = of("disk full\n", " \n");
        assert_eq!(lines.below("exit code 1"), "exit code 1\ndisk full");
        assert_eq!(lines.stored_with("exit code 1"), "exit code 1");
    }

    #[test]
    fn reason_of_a_failed_upgrade_is_shown_however_much_dpkg_prints_after_it() {
        let stdout = include_str!("../../../../common/puppet/tests/apt/upgrade.stdout");
        let stderr = include_str!("../../../../common/puppet/tests/apt/upgrade.stderr");
        let triggers = "Processing triggers for man-db (2.11.2-2) ...\r\n".repeat(9);
        for stdout in
            [stdout.to_owned(), stdout.replace("Errors were", &(triggers + "Errors were"))]
        {
            let lines = of(&stdout, stderr);
            for shown in [lines.below("failed"), lines.summary_with("failed")] {
                assert_eq!(shown.matches("nginx: [emerg] unknown directive").count(), 1, "{shown}");
            }
            assert_eq!(lines.stored_with("failed"), format!("failed: {}", stderr.trim()));
        }
    }

    #[test]
    fn long_line_keeps_both_ends() {
        let text = of("", &format!("E: {}: disk full", "x".repeat(100_000))).below("");
        assert!(text.len() < 400 && text.starts_with("\nE: x") && text.ends_with("x: disk full"));
    }
}
