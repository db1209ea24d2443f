//! Mistakes in a playbook.

use std::fmt;

/// A mistake in a playbook.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    /// The line of the file, from 1.
    pub line: usize,
    /// The path of the key, such as `steps[2].retry.times`. Empty if the whole file is meant.
    pub key: String,
    /// A description of the mistake, often with a suggestion.
    pub message: String,
}

/// All mistakes in a playbook, in the order of their lines. Never empty.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Problems(pub Vec<Problem>);

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.key.as_str() {
            "" => write!(f, "line {}: {}", self.line, self.message),
            key => write!(f, "line {}: {key}: {}", self.line, self.message),
        }
    }
}

impl fmt::Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, problem) in self.0.iter().enumerate() {
            let separator = if index == 0 { "" } else { "\n" };
            write!(f, "{separator}{problem}")?;
        }
        Ok(())
    }
}

/// Returns the known name that the author probably meant, if it differs by only a few letters.
pub fn suggestion<'a>(written: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let apart = |name: &str| strsim::damerau_levenshtein(written, name);
    let best = known.into_iter().min_by_key(|name| apart(name))?;
    (apart(best) <= 1 + written.chars().count() / 5).then_some(best)
}
