//! Replays a recording with a new state machine.

use std::{
    io::{self, BufRead, Split},
    time::Duration,
};

use antiphon_core::{Action, Event, Gateway, Now};

use super::{Begin, End, FORMAT, Line, digest, kinds};
use crate::json;

/// The latest time in a recording: the year 10000. The state machine adds periods to the time, which
/// must not overflow.
const TIME_MAX: Duration = Duration::from_secs(253_402_300_800);

/// A recording that is being replayed, event by event.
#[derive(Debug)]
pub struct Replay<R> {
    /// The lines as bytes, because a killed process may have cut the last one inside a character.
    lines: Split<R>,
    begin: Begin,
    machine: Gateway,
    number: u64,
    end: Option<End>,
}

/// One event, and the actions that the state machine returns for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The number of the event, starting at 1.
    pub number: u64,
    /// The time of both clocks.
    pub now: Now,
    /// The event.
    pub event: Event,
    /// The actions.
    pub actions: Vec<Action>,
    /// The kinds of the recorded actions, if those differ from `actions` in any way.
    pub recorded: Option<Vec<String>>,
}

/// The reason why a recording cannot be replayed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReplayError {
    /// The recording cannot be read.
    #[error("cannot read the recording")]
    Read(#[from] io::Error),
    /// A line is invalid.
    #[error("line {line} of the recording is invalid")]
    Line {
        /// The number of the line, starting at 1.
        line: u64,
        /// The reason.
        source: serde_json::Error,
    },
    /// The first line does not contain the values from which the state machine started.
    #[error("not a recording: the first line does not describe the start of a gateway")]
    NoBeginning,
    /// A later line describes the start of a gateway again.
    #[error("line {line} begins another recording: replay each recording on its own")]
    SecondBeginning {
        /// The number of the line, starting at 1.
        line: u64,
    },
    /// The recording has a format that this release does not know.
    #[error("the recording has format {found} (antiphon {version}); this release reads {FORMAT}")]
    Format {
        /// The version of its format.
        found: u32,
        /// The release that wrote it.
        version: String,
    },
}

impl<R: BufRead> Replay<R> {
    /// Reads the first line, and creates the state machine.
    pub fn new(input: R) -> Result<Self, ReplayError> {
        let mut lines = input.split(b'\n');
        let first = lines.next().ok_or(ReplayError::NoBeginning)??;
        let begin = match parse(&first) {
            Ok(Line::Begin(begin)) => *begin,
            Ok(Line::Turn { .. } | Line::End(_)) => return Err(ReplayError::NoBeginning),
            Err(source) => return Err(foreign(&first, source)),
        };
        if begin.format != FORMAT {
            let (found, version) = (begin.format, begin.version);
            return Err(ReplayError::Format { found, version });
        }
        let machine = Gateway::new(begin.config.clone(), begin.seed, begin.now);
        Ok(Self { lines, begin, machine, number: 0, end: None })
    }

    /// Returns the values from which the state machine started.
    pub fn begin(&self) -> &Begin {
        &self.begin
    }

    /// Returns the reason why the recording ended. `None` if the replay has not reached the end, or
    /// if the process was killed.
    pub fn end(&self) -> Option<End> {
        self.end
    }

    /// Replays the next event. Returns `None` after the last one. Ignores an incomplete last line.
    ///
    /// Returns an error if a line is invalid, unless it is the last.
    pub fn step(&mut self) -> Result<Option<Step>, ReplayError> {
        let Some(line) = self.lines.next() else { return Ok(None) };
        match parse(&line?) {
            Ok(Line::Turn { now, event, kinds, digest, .. }) => {
                Ok(Some(self.turn(now, *event, kinds, &digest)))
            }
            Ok(Line::End(end)) => {
                self.end = Some(end);
                Ok(None)
            }
            Ok(Line::Begin(_)) => Err(ReplayError::SecondBeginning { line: self.next_line() }),
            Err(source) => match self.lines.next() {
                None => Ok(None),
                Some(_) => Err(ReplayError::Line { line: self.next_line(), source }),
            },
        }
    }

    /// Returns the number of the line after the last replayed event.
    fn next_line(&self) -> u64 {
        self.number + 2
    }

    fn turn(&mut self, now: Now, event: Event, recorded: Vec<String>, wanted: &str) -> Step {
        self.number += 1;
        let actions = self.machine.handle(event.clone(), now);
        let same = digest(&actions) == wanted && kinds(&actions) == recorded;
        let recorded = (!same).then_some(recorded);
        Step { number: self.number, now, event, actions, recorded }
    }
}

fn parse(bytes: &[u8]) -> Result<Line, serde_json::Error> {
    let line: Line = serde_json::from_slice(bytes)?;
    let now = match &line {
        Line::Begin(begin) => Some(begin.now),
        Line::Turn { now, .. } => Some(*now),
        Line::End(_) => None,
    };
    if now.is_some_and(|now| now.mono.max(now.unix) > TIME_MAX) {
        return Err(serde::de::Error::custom("its time is after the year 9999"));
    }
    if let Line::Begin(begin) = &line
        && has_endless_period(&json::to_value(&begin.config)?)
    {
        return Err(serde::de::Error::custom("a period of its configuration is too long"));
    }
    Ok(line)
}

/// Returns true if a serialized configuration contains a duration above [`TIME_MAX`].
fn has_endless_period(value: &serde_json::Value) -> bool {
    let Some(members) = value.as_object() else { return false };
    let secs = members.get("secs").and_then(serde_json::Value::as_u64);
    (members.contains_key("nanos") && secs > Some(TIME_MAX.as_secs()))
        || members.values().any(has_endless_period)
}

/// Returns the error for a first line that is invalid or has another format.
fn foreign(line: &[u8], source: serde_json::Error) -> ReplayError {
    let begin = serde_json::from_slice::<serde_json::Value>(line).ok();
    let begin = begin.as_ref().and_then(|value| value.get("begin"));
    let format = begin.and_then(|begin| begin.get("format")?.as_u64());
    match format.and_then(|format| u32::try_from(format).ok()) {
        Some(found) if found != FORMAT => {
            let version = begin.and_then(|begin| begin.get("version")?.as_str());
            ReplayError::Format { found, version: version.unwrap_or("?").to_owned() }
        }
        Some(_) => ReplayError::Line { line: 1, source },
        None => ReplayError::NoBeginning,
    }
}
