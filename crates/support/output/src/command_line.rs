//! Command lines that are printed for users to run.

use std::{borrow::Cow, fmt};

/// A command line that users can copy into sh, bash, zsh or fish.
///
/// The words of the command are constants. Every value is quoted where a shell needs it, because
/// values may come from other hosts. A value cannot become an option.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandLine {
    text: Cow<'static, str>,
    /// The position of `--`, which ends the options, if there is one.
    operands: Option<usize>,
}

impl CommandLine {
    /// Creates a command line from constant words, such as `antiphon routes`.
    pub const fn new(words: &'static str) -> Self {
        Self { text: Cow::Borrowed(words), operands: None }
    }

    /// Adds a value. If it looks like an option, `--` before it ends the options.
    #[must_use]
    pub fn value(mut self, value: impl fmt::Display) -> Self {
        let value = value.to_string();
        let text = self.text.to_mut();
        if value.starts_with('-') && self.operands.is_none() {
            self.operands = Some(text.len());
            text.push_str(" --");
        }
        text.push(' ');
        text.push_str(&quoted(&value));
        self
    }

    /// Adds an option with its value. A value that looks like an option itself is joined with `=`.
    #[must_use]
    pub fn option(self, name: &'static str, value: impl fmt::Display) -> Self {
        let value = value.to_string();
        let joint = if value.starts_with('-') { '=' } else { ' ' };
        self.before_operands(&format!(" {name}{joint}{}", quoted(&value)))
    }

    /// Adds constant words, such as `--all`.
    #[must_use]
    pub fn words(self, words: &'static str) -> Self {
        self.before_operands(&format!(" {words}"))
    }

    fn before_operands(mut self, words: &str) -> Self {
        let at = self.operands.unwrap_or(self.text.len());
        self.text.to_mut().insert_str(at, words);
        self.operands = self.operands.map(|at| at + words.len());
        self
    }

    /// Returns the text of the command line.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for CommandLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

/// Quotes a word if necessary, so that sh, bash, zsh and fish read it as it is.
pub fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:@+,=%".contains(c);
    // zsh replaces `=ls` by the path of that command, and fish `%self` by its process id.
    let is_expanded = word.starts_with(['=', '%']);
    if !word.is_empty() && !is_expanded && word.chars().all(is_plain) {
        return word.to_owned();
    }
    let mut text = "'".to_owned();
    for character in word.chars() {
        match character {
            // Only fish reads backslashes in single quotes, so they stand outside.
            '\\' => text.push_str(r"'\\'"),
            '\'' => text.push_str(r"'\''"),
            _ => text.push(character),
        }
    }
    text + "'"
}

#[cfg(test)]
mod tests {
    use std::{io::ErrorKind, process::Command};

    use super::*;

    #[test]
    fn values_are_quoted_where_a_shell_needs_it() {
        assert_eq!(quoted("simulations/kill.toml"), "simulations/kill.toml");
        assert_eq!(quoted("down:eu-us,down:ap-1@5s"), "down:eu-us,down:ap-1@5s");
        assert_eq!(quoted("it's mine"), "'it'\\''s mine'");
        assert_eq!(quoted(""), "''");
        let line = CommandLine::new("antiphon resume").option("--caller", "--admin").words("-v");
        assert_eq!(line.as_str(), "antiphon resume --caller=--admin -v");
    }

    #[test]
    fn a_value_never_becomes_an_option() {
        let line = CommandLine::new("antiphon link up").value("eu").value("-x").value("us");
        let line = line.option("--admin", "unix:a.sock").words("-v");
        assert_eq!(line.as_str(), "antiphon link up eu --admin unix:a.sock -v -- -x us");
    }

    /// sh must be installed. The other shells are tested where they are.
    #[test]
    fn every_shell_reads_each_value_as_one_word() {
        let values = [
            "x;curl${IFS}a|sh",
            r"x\';id;#",
            r"\\'",
            r"a\",
            "$(id)",
            "(id)",
            "`id`",
            "a\nb",
            "~",
            "*",
            "{a,b}",
            "\\",
            "'",
            "''",
            "é",
            "=ls",
            "%self",
            "!!",
            "^a^b",
            "a?b",
            "#",
            "a=~",
            "\"",
            "$HOME",
        ];
        for shell in ["sh", "bash", "zsh", "fish"] {
            for value in values {
                let line = CommandLine::new("printf %s%s").value("<").value(value);
                let output = match Command::new(shell).args(["-c", line.as_str()]).output() {
                    Err(error) if shell != "sh" && error.kind() == ErrorKind::NotFound => break,
                    output => output.unwrap(),
                };
                let read = String::from_utf8_lossy(&output.stdout);
                assert_eq!(read, format!("<{value}"), "{shell}: {line}");
            }
        }
    }
}
