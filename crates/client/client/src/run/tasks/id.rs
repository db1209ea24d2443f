//! The id of a task run.

use std::fmt;
use std::str::FromStr;

use antiphon_wire::{RequestId, Version};

use crate::request::{RequestError, new_request_id};

/// The id of a task run. This is the id of the request that started it, with 32 characters.
///
/// Nodes only report the state of runs with such ids. Therefore tasks do not use ids of
/// protocol v2, which are shorter and contain capital letters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskId(RequestId);

/// A text that is not a task id.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a task id, which has 32 digits and lower-case letters")]
pub struct TaskIdError {
    /// The text.
    pub text: String,
}

impl TaskId {
    /// Creates a random id.
    pub(crate) fn random() -> Result<Self, RequestError> {
        new_request_id(Version::V1).map(Self)
    }

    /// Returns the id as it is used in requests.
    pub(crate) fn request_id(&self) -> &RequestId {
        &self.0
    }

    /// Returns the id as text.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

impl FromStr for TaskId {
    type Err = TaskIdError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bad = || TaskIdError { text: text.to_owned() };
        let legal = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit();
        if text.len() != 32 || !text.bytes().all(legal) {
            return Err(bad());
        }
        RequestId::try_from(text).map(Self).map_err(|_| bad())
    }
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}
