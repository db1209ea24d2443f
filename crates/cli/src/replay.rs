//! The results of a replay: tables, and the document `antiphon.replay.v1`.

mod words;

use antiphon_core::{Action, DropReason, Event, GatewayId, Now, RegionId};
use antiphon_gateway::record::{Begin, End, Step, kinds};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use crate::{
    output::{
        human,
        table::{Cell, Column, Table, Tone},
    },
    resource::{document::Timestamp, micros},
};

/// The filter for the turns to show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TurnFilter {
    /// Only turns that mention this request.
    pub request: Option<String>,
    /// Only turns that dropped a message for this reason.
    pub reason: Option<DropReason>,
    /// Also turns without a decision.
    pub all: bool,
}

/// The results of a replay.
#[derive(Clone, Debug)]
pub struct Replayed {
    file: String,
    begin: Begin,
    /// The number of turns of the machine.
    pub turns: u64,
    shown: Vec<Shown>,
    /// The turns that differ from the recording.
    pub differences: Vec<Difference>,
    /// The reason why the recording ended. `None` if the process was killed, or if it is still
    /// recording.
    pub end: Option<End>,
}

/// A turn that is shown.
#[derive(Clone, Debug)]
struct Shown {
    number: u64,
    now: Now,
    event: Event,
    actions: Vec<Action>,
    differs: bool,
}

/// A turn that differs from the recording.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Difference {
    /// The number of the turn, from 1.
    #[serde(rename = "turn")]
    pub number: u64,
    /// The kinds of the recorded actions.
    pub recorded: Vec<String>,
    /// The kinds of the actions that the machine returns now. If they equal the recorded ones, the
    /// contents differ.
    pub decided: Vec<String>,
}

/// The decisions about the events in a recording, by this program.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.replay.v1")]
pub struct Document<'a> {
    /// The path of the recording.
    file: &'a str,
    /// The release of the gateway.
    version: &'a str,
    /// The name of the fabric.
    fabric: &'a RegionId,
    /// The region of the gateway.
    region: &'a RegionId,
    /// The name of the gateway.
    gateway: &'a GatewayId,
    /// The start time, RFC 3339 in UTC.
    began: Timestamp,
    /// The reason for the end of the recording: the process ended, the space was used up, or the
    /// disk was too slow. Null if the process was killed or is still running.
    end: Option<End>,
    /// The number of events.
    turns: u64,
    /// The events for which this program decides differently.
    differences: &'a [Difference],
    /// The events that were asked for, and all whose decisions differ.
    shown: Vec<Turn>,
}

/// One event, with the decision about it.
#[derive(Debug, Serialize, JsonSchema)]
struct Turn {
    /// The number of the event, from 1.
    turn: u64,
    /// The time since the start of the recording.
    at_us: u64,
    /// The time, RFC 3339 in UTC.
    unix: Timestamp,
    /// The event, as recorded, with the sizes of payloads instead of their content. The form
    /// depends on the release.
    event: Value,
    /// The decision of this program, in the same form.
    actions: Vec<Value>,
    /// True if it differs from the recording.
    differs: bool,
}

impl Replayed {
    /// Creates the results of an empty recording.
    pub fn new(file: &str, begin: &Begin) -> Self {
        Self {
            file: file.to_owned(),
            begin: begin.clone(),
            turns: 0,
            shown: Vec::new(),
            differences: Vec::new(),
            end: None,
        }
    }

    /// Adds a turn. Only turns that match the filter or differ from the recording are kept.
    pub fn add(&mut self, step: &Step, pick: &TurnFilter) {
        self.turns += 1;
        if let Some(recorded) = &step.recorded {
            let (recorded, decided) = (recorded.clone(), kinds(&step.actions));
            self.differences.push(Difference { number: step.number, recorded, decided });
        }
        let differs = step.recorded.is_some();
        if differs || pick.wants(step) {
            let Step { number, now, event, actions, .. } = step.clone();
            self.shown.push(Shown { number, now, event, actions, differs });
        }
    }

    /// Returns the tables for people.
    pub fn tables(&self) -> Vec<Table> {
        let mut tables = vec![self.summary(), self.decisions()];
        if !self.differences.is_empty() {
            tables.push(self.difference_rows());
        }
        tables
    }

    fn summary(&self) -> Table {
        let Begin { version, config, now, .. } = &self.begin;
        let same = match self.differences.len() {
            0 => Cell::from("as recorded").tone(Tone::Good),
            count => Cell::from(human::count(count as u64, "difference")).tone(Tone::Problem),
        };
        Table::pairs(vec![
            ("Recording", self.file.as_str().into()),
            ("Gateway", format!("{} of region {}", config.gateway, config.region).into()),
            ("Made by", format!("antiphon {version}").into()),
            ("Began", human::moment(now.unix).into()),
            ("Turns", self.turns.into()),
            ("Ended", self.ended().into()),
            ("Decisions", same),
        ])
    }

    fn ended(&self) -> &'static str {
        match self.end {
            Some(End::Stopped) => "when the process exited",
            Some(End::Full) => "early: the recording reached its size limit",
            Some(End::Gap) => "early: the disk was too slow",
            None => "unknown: the process was killed, or it is still recording",
        }
    }

    fn decisions(&self) -> Table {
        let mut table = Table::new(vec![
            Column::numbers("TURN"),
            Column::numbers("AT"),
            Column::words("EVENT"),
            Column::words("ACTIONS"),
        ])
        .or_say("no matching turn; use --all to show every turn")
        .cut_after(6);
        for Shown { number, now, event, actions, differs } in &self.shown {
            let at = format!("{:.3}s", now.mono.saturating_sub(self.begin.now.mono).as_secs_f64());
            let decided = Cell::from(human::list(actions.iter().filter_map(words::action)));
            let tone = if *differs { Tone::Problem } else { Tone::Plain };
            table.rows.push(vec![
                (*number).into(),
                at.into(),
                words::event(event).into(),
                decided.tone(tone),
            ]);
        }
        table
    }

    fn difference_rows(&self) -> Table {
        /// The greatest number of differences in the table. The summary contains their total.
        const SHOWN_MAX: usize = 20;
        let mut table = Table::new(vec![
            Column::numbers("TURN"),
            Column::words("RECORDED"),
            Column::words("DECIDED NOW"),
        ]);
        for Difference { number, recorded, decided } in self.differences.iter().take(SHOWN_MAX) {
            let now = match recorded == decided {
                true => "the same kinds, with different content".to_owned(),
                false => human::list(decided),
            };
            table.rows.push(vec![(*number).into(), human::list(recorded).into(), now.into()]);
        }
        table
    }

    /// Returns the document for programs. It contains the size of payloads instead of their bytes.
    pub fn document(&self) -> Document<'_> {
        let Begin { version, config, now, .. } = &self.begin;
        let shown = self.shown.iter().map(|shown| Turn {
            turn: shown.number,
            at_us: micros(shown.now.mono.saturating_sub(now.mono)),
            unix: shown.now.unix.into(),
            event: words::without_payloads(&shown.event),
            actions: shown.actions.iter().map(words::without_payloads).collect(),
            differs: shown.differs,
        });
        Document {
            file: &self.file,
            version,
            fabric: &config.fabric,
            region: &config.region,
            gateway: &config.gateway,
            began: now.unix.into(),
            end: self.end,
            turns: self.turns,
            differences: &self.differences,
            shown: shown.collect(),
        }
    }
}

impl TurnFilter {
    fn wants(&self, step: &Step) -> bool {
        let dropped = |action: &Action| match (action, self.reason) {
            (Action::Dropped(dropped) | Action::StaysLocal(dropped), Some(reason)) => {
                dropped.reason == reason
            }
            _ => false,
        };
        if self.reason.is_some() && !step.actions.iter().any(dropped) {
            return false;
        }
        if let Some(request) = &self.request {
            return words::mentions(&step.event, request)
                || step.actions.iter().any(|action| words::mentions(action, request));
        }
        self.all || self.reason.is_some() || words::is_decision(step)
    }
}
