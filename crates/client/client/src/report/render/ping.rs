//! The output of `antiphon ping`.

use std::time::Duration;

use serde::Serialize;

use super::Context;
use super::duration::whole_ms;

/// One answer to a discovery ping.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PingAnswer {
    /// The name of the node.
    pub sender: String,
    /// The time from the publication to the answer.
    pub delay: Duration,
}

/// All answers to a discovery ping.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PingOutcome {
    /// The answers in order of arrival, including duplicates.
    pub answers: Vec<PingAnswer>,
    /// The time from the start of the program to the publication.
    pub overhead: Duration,
}

/// The answers for programs. Times are in nanoseconds.
#[derive(Serialize)]
struct Document<'a> {
    count: usize,
    overhead: u64,
    replies: Vec<Reply<'a>>,
    #[serde(flatten)]
    context: Context,
}

#[derive(Serialize)]
struct Reply<'a> {
    sender: &'a str,
    time: u64,
}

/// Formats one answer.
pub(crate) fn ping_line(answer: &PingAnswer) -> String {
    format!("{:<40} time={} ms\n", answer.sender, whole_ms(answer.delay))
}

/// Formats the statistics after the last answer.
pub(crate) fn ping_summary(outcome: &PingOutcome) -> String {
    let delays: Vec<_> = outcome.answers.iter().map(|answer| answer.delay).collect();
    let mut out = String::from("\n---- ping statistics ----\n");
    if let (Some(max), Some(min)) = (delays.iter().max(), delays.iter().min()) {
        let count = u32::try_from(delays.len()).unwrap_or(u32::MAX);
        let average = delays.iter().sum::<Duration>() / count;
        out.push_str(&format!(
            "{} replies max: {}ms min: {}ms avg: {}ms overhead: {}ms\n",
            delays.len(),
            whole_ms(*max),
            whole_ms(*min),
            whole_ms(average),
            whole_ms(outcome.overhead),
        ));
    }
    out
}

/// Returns the answers as a document: `replies` with `sender` and `time` in nanoseconds, and their
/// `count`.
///
/// Choria's own `ping` has no JSON output. The keys are those of Choria's other commands.
pub(crate) fn ping_document(outcome: &PingOutcome, context: Context) -> impl Serialize {
    let replies = outcome
        .answers
        .iter()
        .map(|answer| Reply { sender: &answer.sender, time: nanoseconds(answer.delay) });
    Document {
        count: outcome.answers.len(),
        overhead: nanoseconds(outcome.overhead),
        replies: replies.collect(),
        context,
    }
}

pub(super) fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_and_statistics_read_as_in_choria() {
        let answer = |sender: &str, ms| PingAnswer {
            sender: sender.into(),
            delay: Duration::from_millis(ms),
        };
        let outcome = PingOutcome {
            answers: vec![answer("n1.example.net", 30), answer("n2.example.net", 31)],
            overhead: Duration::from_millis(57),
        };
        assert_eq!(
            ping_line(&outcome.answers[0]),
            "n1.example.net                           time=30 ms\n"
        );
        assert_eq!(
            ping_summary(&outcome),
            "\n---- ping statistics ----\n2 replies max: 31ms min: 30ms avg: 31ms overhead: 57ms\n"
        );
        let json = serde_json::to_value(ping_document(&outcome, Context::default())).unwrap();
        assert_eq!(json["replies"][1]["time"], 31_000_000);
    }
}
