//! Mistakes in a file of nodes that was parsed as JSON or YAML, and their lines.

use std::fmt::Display;

use antiphon_text::yaml_documents;

/// A mistake, and the keys and list indices that lead to it.
#[derive(Debug)]
pub(super) struct Mistake {
    path: Vec<String>,
    pub(super) reason: String,
}

impl<T: Into<String>> From<T> for Mistake {
    fn from(reason: T) -> Self {
        Self { path: Vec::new(), reason: reason.into() }
    }
}

impl Mistake {
    /// Returns the mistake as seen from the map or list that has its value at `step`.
    pub(super) fn at(mut self, step: impl Display) -> Self {
        self.path.insert(0, step.to_string());
        self
    }

    /// Returns the reason with its line in a document of the text. JSON is also YAML.
    pub(super) fn located(self, text: &str, document: usize) -> String {
        match self.line(text, document) {
            Some(line) => format!("{} (line {line})", self.reason),
            None => self.reason,
        }
    }

    /// Returns the line of the mistake in a document of the text.
    pub(super) fn line(&self, text: &str, document: usize) -> Option<usize> {
        Some(yaml_documents(text).nth(document)?.ok()?.line_of(&self.path))
    }
}
