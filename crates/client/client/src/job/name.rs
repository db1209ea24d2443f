//! The names of jobs, which are also those of their files.

use std::fmt;
use std::str::FromStr;

use super::JobError;

const LENGTH_MAX: usize = 120;
/// Limit on the characters of an action in a generated name.
const STEM_MAX: usize = 100;
const RANDOM_DIGITS: usize = 8;
/// The beginnings of generated names.
const KINDS: [&str; 3] = ["req-", "task-", "playbook-"];

/// The name of a job: one that the user chose, or a generated one like `req-puppet-disable.1a2b3c4d`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct JobName(String);

impl JobName {
    /// Returns a name for an action. `random` consists of hexadecimal digits.
    pub(super) fn generate(action: &str, random: &str) -> Self {
        Self(format!("{}.{}", stem(action), random.get(..RANDOM_DIGITS).unwrap_or_default()))
    }

    /// Returns the action's part of a generated name, and `None` for a name that the user chose.
    pub(super) fn stem(&self) -> Option<&str> {
        let (stem, digits) = self.0.split_once('.')?;
        let is_random =
            digits.len() == RANDOM_DIGITS && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        (is_random && KINDS.iter().any(|kind| stem.starts_with(kind))).then_some(stem)
    }

    pub(crate) fn is_generated(&self) -> bool {
        self.stem().is_some()
    }
}

impl FromStr for JobName {
    type Err = JobError;

    fn from_str(name: &str) -> Result<Self, JobError> {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
        let is_valid = name.starts_with(|letter: char| letter.is_ascii_alphanumeric())
            && name.len() <= LENGTH_MAX
            && name.chars().all(is_plain);
        if is_valid {
            Ok(Self(name.to_owned()))
        } else {
            Err(JobError::Name { name: name.to_owned(), length_max: LENGTH_MAX })
        }
    }
}

impl fmt::Display for JobName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// Returns the part of a generated name that identifies this action.
pub(super) fn stem(action: &str) -> String {
    let plain = |letter: char| if letter.is_ascii_alphanumeric() { letter } else { '-' };
    action.chars().take(STEM_MAX).map(plain).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_cannot_leave_its_folder() {
        for name in ["", "../x", "a/b", ".hidden", "-x", "a b", "größe", &"a".repeat(121)] {
            assert!(name.parse::<JobName>().is_err(), "{name}");
        }
    }

    #[test]
    fn name_with_a_date_is_not_taken_for_a_generated_one() {
        assert!(!"deploy.20261231".parse::<JobName>().unwrap().is_generated());
        let generated = JobName::generate("playbook ../a.b", "0123456789abcdef");
        assert!(generated.to_string().parse::<JobName>().unwrap().is_generated());
    }
}
