//! The bytes of questions and answers.
//!
//! An answer repeats nearly the same fields for each region, and a hub may have a thousand. Compression
//! removes that cost, and neither end has to remember what the other has.

use miniz_oxide::{deflate::compress_to_vec_zlib, inflate::decompress_to_vec_zlib_with_limit};

use super::{NamesAnswer, NamesQuestion, QUESTION_BYTES_MAX, ReachAnswer, ReachQuestion};

/// The size of the largest answer that a client reads, after decompression.
const ANSWER_BYTES_MAX: usize = 2 << 20;
/// The size from which compression is worth its time.
const COMPRESSED_FROM_BYTES: usize = 2 << 10;
const FASTEST_LEVEL: u8 = 1;

/// A message from a client to the gateways on its broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Question {
    /// A question for the regions that got a request.
    Reach(ReachQuestion),
    /// A question for the nodes that a discovery has missed.
    Names(NamesQuestion),
}

impl Question {
    /// Returns the id of the request that the question is about.
    pub fn request(&self) -> &crate::RequestId {
        match self {
            Self::Reach(question) => &question.request,
            Self::Names(question) => &question.request,
        }
    }

    /// Returns the payload to publish.
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Reach(question) => json(question),
            Self::Names(question) => json(question),
        }
    }

    /// Parses a payload. Returns `None` if it is invalid or too large.
    pub fn decode(payload: &[u8]) -> Option<Self> {
        if payload.len() > QUESTION_BYTES_MAX {
            return None;
        }
        let reach = serde_json::from_slice(payload).map(Self::Reach);
        reach.or_else(|_| serde_json::from_slice(payload).map(Self::Names)).ok()
    }
}

/// A message from a gateway to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "an answer is matched at once, and never stored")]
pub enum Answer {
    /// The answer to [`Question::Reach`].
    Reach(ReachAnswer),
    /// The answer to [`Question::Names`].
    Names(NamesAnswer),
}

impl Answer {
    /// Parses a payload, whether it is compressed or not. Returns `None` if it is invalid or too large.
    pub fn decode(payload: &[u8]) -> Option<Self> {
        if payload.len() > ANSWER_BYTES_MAX {
            None
        } else if payload.starts_with(b"{") {
            Self::parse(payload)
        } else {
            Self::parse(&decompress_to_vec_zlib_with_limit(payload, ANSWER_BYTES_MAX).ok()?)
        }
    }

    fn parse(json: &[u8]) -> Option<Self> {
        let reach = serde_json::from_slice(json).map(Self::Reach);
        reach.or_else(|_| serde_json::from_slice(json).map(Self::Names)).ok()
    }
}

impl ReachAnswer {
    /// Returns the payload, in a form that the client of this question can read.
    pub fn encode_for(&self, question: &ReachQuestion) -> Vec<u8> {
        if question.reads_zlib { compressed(json(self)) } else { json(self) }
    }
}

impl NamesAnswer {
    /// Returns the payload to publish.
    pub fn encode(&self) -> Vec<u8> {
        compressed(json(self))
    }
}

fn json(message: &impl serde::Serialize) -> Vec<u8> {
    serde_json::to_vec(message).expect("these messages have only text keys")
}

fn compressed(json: Vec<u8>) -> Vec<u8> {
    if json.len() < COMPRESSED_FROM_BYTES {
        json
    } else {
        compress_to_vec_zlib(&json, FASTEST_LEVEL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reach::{Delivery, RegionReport};

    const RELEASED_QUESTION: &[u8] = br#"{"sequence":0,"request":"0123456789abcdef0123456789abcdef",
        "collective":"mcollective","intent":{"caller":"choria=a","agent":"discovery","action":null}}"#;

    #[test]
    fn answer_is_compressed_only_for_a_client_that_reads_it() {
        let report =
            RegionReport { delivery: Some(Delivery::Confirmed), ..RegionReport::default() };
        let regions = (0..100).map(|site| (format!("shop-{site}"), report.clone())).collect();
        let answer = ReachAnswer { regions, ..ReachAnswer::default() };
        let Some(Question::Reach(released)) = Question::decode(RELEASED_QUESTION) else { panic!() };

        let plain = answer.encode_for(&released);
        let small = answer.encode_for(&ReachQuestion { reads_zlib: true, ..released });

        assert_eq!(serde_json::from_slice::<ReachAnswer>(&plain).unwrap(), answer);
        assert!(small.len() * 5 < plain.len());
        assert_eq!(Answer::decode(&small), Some(Answer::Reach(answer)));
    }

    #[test]
    fn answer_that_expands_beyond_the_limit_is_ignored() {
        let answer =
            ReachAnswer { gateway: "a".repeat(ANSWER_BYTES_MAX), ..ReachAnswer::default() };
        assert_eq!(Answer::decode(&compressed(json(&answer))), None);
    }
}
