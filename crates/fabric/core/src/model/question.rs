//! Questions that one gateway asks another for an operator, and their answers. Questions change
//! nothing.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::id::{GatewayId, Incarnation};

/// Longest topic or refusal, in bytes.
pub const TOPIC_BYTES_MAX: usize = 256;
/// Largest body of a question, in bytes.
pub const QUESTION_BYTES_MAX: usize = 16 << 10;
/// Largest part of an answer, in bytes. A part can delay a ping on the control connection, so it is
/// small.
pub const PART_BYTES_MAX: usize = 64 << 10;
/// Limit on the parts of an answer: 4 MiB in total.
pub const PARTS_MAX: u32 = 64;
/// Limit on the open questions of a gateway.
pub const QUESTIONS_MAX: usize = 64;
/// The refusal for a region that gets no answers on a topic.
pub const NOT_IN_AUDIENCE: &str = "its region answers this only for the regions in `admin.answer`";

/// The key of a question: the gateway that asks, its incarnation, and a number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct QuestionKey {
    /// The gateway that asks.
    pub from: GatewayId,
    /// The incarnation in which it asks.
    pub incarnation: Incarnation,
    /// A counter within that incarnation.
    pub number: u64,
}

/// A request for one part of the answer to a question. Gateways on the way pass it on.
///
/// The gateway that asks requests one part at a time, so that an answer never fills a control
/// connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// The key of the question.
    pub asked: QuestionKey,
    /// The gateway that is asked.
    pub to: GatewayId,
    /// The number of links that the message may still cross.
    pub limit: u8,
    /// The requested part, from 0.
    pub part: u32,
    /// The topic: a word that the drivers of both gateways know. At most [`TOPIC_BYTES_MAX`] bytes.
    pub topic: String,
    /// Details. Their format depends on the topic. At most [`QUESTION_BYTES_MAX`] bytes.
    pub body: Bytes,
}

/// One part of an answer, on its way to the gateway that asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The key of the question.
    pub asked: QuestionKey,
    /// The gateway that answers.
    pub from: GatewayId,
    /// The number of links that the message may still cross.
    pub limit: u8,
    /// The content.
    pub content: AnswerPart,
}

/// The content of one part of an answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AnswerPart {
    /// A part of the answer.
    Part {
        /// The index of the part, from 0.
        part: u32,
        /// The number of parts: 1 to [`PARTS_MAX`].
        parts: u32,
        /// The data, at most [`PART_BYTES_MAX`] bytes.
        body: Bytes,
    },
    /// The reason why there is no answer, as text for people. At most [`TOPIC_BYTES_MAX`] bytes.
    Refused(String),
}

/// The reason why a question was not answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum AskFailure {
    /// There is no route to the gateway.
    #[error("no route to it")]
    NoRoute,
    /// Every route to the gateway leads over a suspect link.
    #[error("not asked, because the links to it do not answer")]
    Suspect,
    /// The gateway did not answer in time.
    #[error("no answer in time")]
    Late,
    /// The gateway refused to answer.
    #[error("the gateway refused: {0}")]
    Refused(String),
    /// Too many questions are open.
    #[error("too many open questions")]
    Busy,
}
