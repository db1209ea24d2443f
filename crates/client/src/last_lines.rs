//! Finds the lines that explain why a command, or an exec of Puppet, has failed, among the outputs of its result.

use serde_json::{Map, Value};

use crate::puppet_run::{EXEC_OUTPUT, without_node};
use crate::text::{cut_middle, without_colours};

/// The outputs that may explain a failure. The first one with any text counts.
const SOURCES: [(&str, Keeping); 3] =
    [(EXEC_OUTPUT, Keeping::Stored), ("stderr", Keeping::Stored), ("stdout", Keeping::OnlyShown)];
const LINES_MAX: usize = 3;
/// The number of characters that a long line keeps from its start, and again from its end.
const HALF_LINE_CHARACTERS: usize = 150;

/// The last lines with text that a failed command has printed, with a placeholder for the name of its node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LastLines {
    lines: Vec<String>,
    keeping: Keeping,
}

/// The places in which an output may appear.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Keeping {
    /// Jobs and HTML reports too.
    Stored,
    /// Only the command's own output, because people print secrets there.
    #[default]
    OnlyShown,
}

impl LastLines {
    /// Reads the outputs of a failure. Secrets must be masked already, because a part of one would not be found.
    pub(crate) fn of(node: &str, outputs: &Map<String, Value>) -> Self {
        let read = |(name, keeping): (&str, Keeping)| {
            let lines = outputs.get(name)?.as_str()?.lines().rev().map(|line| shorten(line, node));
            let mut lines: Vec<_> = lines.filter(|line| !line.is_empty()).take(LINES_MAX).collect();
            lines.reverse();
            (!lines.is_empty()).then_some(Self { lines, keeping })
        };
        SOURCES.into_iter().find_map(read).unwrap_or_default()
    }

    /// Returns true if this output has what a command has printed.
    pub(crate) fn is_source(output: &str) -> bool {
        SOURCES.iter().any(|(name, _)| *name == output)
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
        match self.keeping {
            Keeping::Stored => format!("{message}: {}", self.lines.join(" | ")),
            Keeping::OnlyShown => message.to_owned(),
        }
    }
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
        assert_eq!(lines.below("exit code 1"), "exit code 1\nb\nc on NODE\nd");
        assert_eq!(lines.stored_with("exit code 1"), "exit code 1: b | c on NODE | d");
    }

    #[test]
    fn standard_output_is_shown_if_there_is_no_error_but_never_stored() {
        let lines = of("disk full\n", " \n");
        assert_eq!(lines.below("exit code 1"), "exit code 1\ndisk full");
        assert_eq!(lines.stored_with("exit code 1"), "exit code 1");
    }

    #[test]
    fn long_line_keeps_both_ends() {
        let text = of("", &format!("E: {}: disk full", "x".repeat(100_000))).below("");
        assert!(text.len() < 400 && text.starts_with("\nE: x") && text.ends_with("x: disk full"));
    }
}
