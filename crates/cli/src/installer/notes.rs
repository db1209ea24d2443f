//! Collects the messages of the installer's steps, so that the result can be printed first and the
//! warnings last.

use std::fmt::Display;

use crate::output::{screen::message, text::clean_line};

/// The lines that are not printed yet. A run adds a few for each host and region that it is given.
#[derive(Debug, Default)]
pub(crate) struct Notes {
    /// The detected values, with their sources.
    values: Vec<String>,
    /// The facts that are new in this run, and that the configuration does not show.
    pub(crate) details: Vec<String>,
    pub(crate) warnings: Vec<String>,
}

impl Notes {
    /// Records a detected value. The full list is printed only if the run fails, which a wrong value may
    /// explain.
    pub(crate) fn value(&mut self, label: &str, value: impl Display, source: &str) {
        self.values.push(clean_line(&format!("{label:<12} {value}  ({source})")).into_owned());
    }

    pub(crate) fn detail(&mut self, text: impl Display) {
        self.details.push(clean_line(&text.to_string()).into_owned());
    }

    pub(crate) fn warn(&mut self, text: impl Display) {
        self.warnings.push(clean_line(&format!("{text} (warning)")).into_owned());
    }

    /// Prints everything, for a run that has failed before it changed the configuration.
    pub(crate) fn show_all(&self) {
        self.values.iter().chain(&self.details).chain(&self.warnings).for_each(message);
    }
}
