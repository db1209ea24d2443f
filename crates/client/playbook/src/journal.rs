//! The journal of a run, with one JSON object per line. It contains everything that is needed to
//! resume the run after a crash.
//!
//! The driver writes [`Record::Event`] before it passes the event to the run. It writes
//! [`Record::Asked`] and syncs it to disk before it sends the request.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Action, AskId, Asked, Event, Name, Outcome, Playbook, Purpose, Run, Setup};

/// One line of a journal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Record {
    /// An event that the driver is about to pass to the run.
    Event {
        /// The time since the start of the run.
        #[serde(with = "seconds")]
        at: Duration,
        /// The event.
        event: Event,
    },
    /// The time at the next event, in seconds since 1970. Only runs with `${batch.started}` have it.
    Clock(u64),
    /// The point from which a run of 0.10.0 or earlier skips the requests that pass text from nodes to a shell.
    SkipUnsafe,
    /// A request that the driver is about to send, without secrets.
    Asked(Asked),
    /// The last request was not sent to any node after all, for example because it could not be signed.
    Unsent,
    /// The start of followed work on a node, by which the driver finds that work again after a
    /// crash. A later record for the same request and node replaces it. The run itself ignores it.
    Started {
        /// The request.
        ask: AskId,
        /// The node.
        node: Name,
        /// The driver's description of the start, or `null` once the node has refused the request.
        start: Value,
    },
}

/// The reason why a journal cannot be replayed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JournalError {
    /// A line is not a valid record.
    #[error("line {line} of the journal is invalid: {detail}")]
    Damaged {
        /// The line number, from 1.
        line: usize,
        /// The cause.
        detail: String,
    },
    /// The journal contains a request that the run does not make now, because the playbook or the
    /// release has changed.
    #[error(
        "the journal contains step {journal:?} where this release would run {machine:?}; \
         resume the run with the release that started it"
    )]
    Diverged {
        /// The step in the journal.
        journal: String,
        /// The step that the run asks for now.
        machine: String,
    },
}

/// A run that was restored from its journal.
#[derive(Debug)]
pub struct Replayed {
    /// The run, in its state after the last event.
    pub run: Run,
    /// The time of the last event.
    pub at: Duration,
    /// True if the last request may have been sent.
    pub published: bool,
    /// All actions that the run returned, with their times. The latest ones may not have been
    /// executed.
    pub actions: Vec<(Duration, Action)>,
    /// The reasons of the answers that have failed their step, by request and node. The status does not show
    /// that, because of `expect`.
    pub failures: BTreeMap<(AskId, Name), String>,
}

impl Replayed {
    /// Returns the outcome if the run has ended.
    pub fn outcome(&self) -> Option<Outcome> {
        self.run.is_done().then(|| self.run.outcome())
    }
}

/// Formats a record as a line, including the newline.
///
/// Returns an error if the record cannot be serialized. This does not happen with the records of
/// this crate.
pub fn line(record: &Record) -> Result<String, serde_json::Error> {
    serde_json::to_string(record).map(|mut line| {
        line.push('\n');
        line
    })
}

/// Parses a journal. A last line without a newline is ignored, because the process was killed while
/// writing it.
pub fn read(text: &str) -> Result<Vec<Record>, JournalError> {
    let whole = text.rfind('\n').and_then(|end| text.get(..end)).unwrap_or_default();
    let lines = whole.lines().enumerate().filter(|(_, line)| !line.is_empty());
    lines
        .map(|(index, line)| {
            serde_json::from_str(line).map_err(|error| JournalError::Damaged {
                line: index + 1,
                detail: error.to_string(),
            })
        })
        .collect()
}

/// Restores a run by replaying its journal.
///
/// Returns [`JournalError::Diverged`] if the run makes other requests than the journal contains.
pub fn replay(
    playbook: Playbook,
    setup: Setup,
    records: &[Record],
) -> Result<Replayed, JournalError> {
    let mut run = Run::new(playbook, setup);
    let mut replayed = (Duration::ZERO, true, Vec::new());
    let (at, published, actions) = &mut replayed;
    // The latest request that the run has returned.
    let mut ordered: Vec<Asked> = Vec::new();
    let mut last_sent = None;
    let mut failures = BTreeMap::new();
    for record in records {
        match record {
            Record::Event { at: when, event } => {
                *at = *when;
                let event = run.with_verdict(event.clone());
                if let Event::Answered { ask, node, answer } = &event
                    && let Some(why) = answer.judged.as_ref().and_then(|it| it.failure.clone())
                {
                    failures.insert((*ask, node.clone()), why);
                }
                for action in run.handle(event, *when) {
                    if let Action::Ask(asked) = &action {
                        ordered = vec![asked.clone()];
                        *published = false;
                    }
                    actions.push((*when, action));
                }
            }
            Record::Clock(seconds) => run.set_clock(*seconds),
            Record::SkipUnsafe => run.skip_unsafe_requests(),
            Record::Asked(asked) => {
                let same = |expected: &Asked| {
                    (expected.id, &expected.step, &expected.nodes)
                        == (asked.id, &asked.step, &asked.nodes)
                };
                let is_repeated = last_sent.replace(asked.id) == Some(asked.id);
                if !ordered.iter().any(same) {
                    // Until 0.10.0, `playbook undo` could send its first request again after it had ended.
                    if is_repeated && asked.purpose == Purpose::Undo {
                        continue;
                    }
                    return Err(JournalError::Diverged {
                        journal: asked.step.clone(),
                        machine: ordered
                            .first()
                            .map(|expected| expected.step.clone())
                            .unwrap_or_default(),
                    });
                }
                run.keep_as_sent(asked);
                *published = true;
            }
            Record::Unsent => *published = false,
            Record::Started { .. } => {}
        }
    }
    let (at, published, actions) = replayed;
    Ok(Replayed { run, at, published, actions, failures })
}

/// Serialization of times as seconds with three decimals, which are easy to read. Runs use whole
/// milliseconds, so nothing is lost.
mod seconds {
    use std::time::Duration;

    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

    use crate::run::whole_milliseconds;

    pub(super) fn serialize<S: Serializer>(at: &Duration, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_f64(whole_milliseconds(*at).as_secs_f64())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
        let seconds = f64::deserialize(from)?;
        let at = Duration::try_from_secs_f64(seconds).map_err(D::Error::custom)?;
        // Rounds to the nearest millisecond, because a floating-point number may differ slightly
        // from the written one.
        let half = Duration::from_micros(500);
        Ok(Duration::from_millis(u64::try_from((at + half).as_millis()).map_err(D::Error::custom)?))
    }
}
