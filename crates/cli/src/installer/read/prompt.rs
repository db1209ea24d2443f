//! Asks for missing values at a terminal.

use std::{
    fmt::Display,
    io::{self, IsTerminal, Write},
    str::FromStr,
};

use anyhow::anyhow;

use crate::{
    Failure,
    output::{human, screen::message},
};

/// The user at the terminal, if there is one, and the flags whose values are still missing.
pub(super) struct Prompt {
    pub(super) answers: bool,
    pub(super) missing: Vec<&'static str>,
    /// The reason why the names in the certificate do not answer the questions about the gateway.
    pub(super) note: String,
    /// Another way to supply the values.
    pub(super) hint: Option<&'static str>,
}

impl Prompt {
    pub(super) fn at_terminal() -> Self {
        let answers = io::stdin().is_terminal() && io::stderr().is_terminal();
        Self { answers, missing: Vec::new(), note: String::new(), hint: None }
    }

    /// Returns the known value, or asks until the answer is valid. If there is no answer, the flag
    /// is recorded as missing.
    pub(super) fn want<T: FromStr<Err: Display>>(
        &mut self,
        known: Option<T>,
        flag: &'static str,
        question: &str,
    ) -> Option<T> {
        let answer = known.or_else(|| {
            while self.answers {
                if let Some(answer) = self.ask(question) {
                    return Some(answer);
                }
            }
            None
        });
        if answer.is_none() {
            self.missing.push(flag);
        }
        answer
    }

    /// Asks once for an optional value.
    pub(super) fn may_want<T: FromStr<Err: Display>>(&mut self, question: &str) -> Option<T> {
        if self.answers { self.ask(question) } else { None }
    }

    /// Asks one question. If the user ends the input, no further questions are asked.
    fn ask<T: FromStr<Err: Display>>(&mut self, question: &str) -> Option<T> {
        let mut line = String::new();
        let asked = write!(io::stderr(), "{question}: ").and_then(|()| io::stderr().flush());
        let read = asked.and_then(|()| io::stdin().read_line(&mut line));
        if !matches!(read, Ok(1..)) {
            self.answers = false;
            return None;
        }
        let line = line.trim();
        if line.is_empty() {
            return None;
        }
        line.parse().map_err(|error: T::Err| message(error)).ok()
    }

    pub(super) fn missing(&self) -> Failure {
        let named = |flag: &&str| ["--fabric", "--region", "--gateway"].contains(flag);
        let note = if self.missing.iter().any(named) { self.note.as_str() } else { "" };
        let hint = self.hint.map(|hint| format!(". {hint}")).unwrap_or_default();
        Failure::usage(anyhow!("missing: {}{note}{hint}", human::list(&self.missing)))
    }
}
