//! The questions that a gateway has asked its brokers about services.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

/// The questions within [`Self::PERIOD`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceQuestions {
    /// The monitoring port that last failed to answer one in time.
    pub late: Option<String>,
    /// Those that found no subscriber, by service agent.
    pub unserved: BTreeMap<String, QuestionCost>,
}

/// The number and the total duration of some questions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct QuestionCost {
    /// The number.
    pub questions: u32,
    /// The total duration.
    pub time: Duration,
}

impl ServiceQuestions {
    /// The time for which a question is reported.
    pub const PERIOD: Duration = Duration::from_secs(300);
}
