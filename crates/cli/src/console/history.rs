//! The states of the fabric since the console started, for up to an hour.

use std::{
    cmp::Reverse,
    collections::VecDeque,
    io::{Read, Write},
    time::Duration,
};

use antiphon_admin::Answer;
use antiphon_core::{GatewayId, NodeChangesView};
use flate2::{Compression, read::DeflateDecoder, write::DeflateEncoder};

use super::{
    alarms::OpenAlarms,
    events::{self, Event},
    fabric::Fabric,
    node_events::NodeEvents,
};
use crate::drawing::Mark;

/// Time for which states and events are kept.
pub(super) const MEMORY: Duration = Duration::from_secs(3600);
/// Interval between kept states while only numbers change.
const QUIET: Duration = Duration::from_secs(10);
/// Most states, most events of the fabric, and most bytes of all states.
const MOMENTS_MAX: usize = 4000;
const EVENTS_MAX: usize = 2000;
const BYTES_MAX: usize = 16 << 20;

/// The kept states and events. Each kind of event has a limit of its own, so that frequent events do
/// not displace rare ones.
#[derive(Debug, Default)]
pub(super) struct History {
    /// Compressed states of the fabric with their times, the newest last. An empty one begins a time
    /// without data.
    moments: VecDeque<(Duration, Vec<u8>)>,
    bytes: usize,
    /// Events of the fabric, the newest last.
    events: VecDeque<Event>,
    alarms: OpenAlarms,
    /// Starts and stops of nodes.
    programs: NodeEvents,
    /// New states of autonomous agents.
    states: NodeEvents,
    last: Option<Fabric>,
    kept: Duration,
}

impl History {
    /// Adds the current state, and an event for each change.
    pub(super) fn take(&mut self, fabric: &Fabric) {
        let is_resumed = self.is_interrupted();
        if is_resumed {
            let text = "the console receives data again".to_owned();
            self.events.push_back(Event { at: fabric.at, mark: Mark::Good, text });
        }
        let changed = is_resumed || self.last.as_ref().is_none_or(|last| last.differs(fabric));
        let alarms = self.alarms.take(fabric);
        self.events.extend(match &self.last {
            Some(last) => [events::between(last, fabric), alarms].concat(),
            None => events::at_start(fabric),
        });
        if changed || fabric.at >= self.kept.saturating_add(QUIET) {
            self.keep(fabric);
        }
        self.last = Some(fabric.clone());
        self.forget(fabric.at);
    }

    /// Begins a time without data after the last state, because the console's gateway does not reply.
    pub(super) fn interrupt(&mut self, gateway: &GatewayId) {
        let Some(last) = self.last.as_ref().filter(|_| !self.is_interrupted()) else { return };
        let at = last.at.saturating_add(Duration::from_millis(1));
        let text = format!("the console gets no reply from {gateway}");
        self.events.push_back(Event { at, mark: Mark::Problem, text });
        self.moments.push_back((at, Vec::new()));
    }

    fn is_interrupted(&self) -> bool {
        self.moments.back().is_some_and(|(_, packed)| packed.is_empty())
    }

    /// Adds changes of nodes. `latest` is the last time at which they can have happened.
    pub(super) fn add(&mut self, answers: &[Answer<NodeChangesView>], latest: Duration) {
        for Answer { region, content, .. } in answers {
            for change in &content.changes {
                let events = if change.is_state { &mut self.states } else { &mut self.programs };
                events.add(region, change, latest);
            }
        }
    }

    fn keep(&mut self, fabric: &Fabric) {
        let packed = pack(fabric);
        self.bytes += packed.len();
        self.moments.push_back((fabric.at, packed));
        self.kept = fabric.at;
    }

    fn forget(&mut self, now: Duration) {
        let old = now.saturating_sub(MEMORY);
        while self.moments.front().is_some_and(|(at, _)| *at < old)
            || self.moments.len() > MOMENTS_MAX
            || self.bytes > BYTES_MAX
        {
            let Some((_, packed)) = self.moments.pop_front() else { break };
            self.bytes -= packed.len();
        }
        while self.events.front().is_some_and(|event| event.at < old)
            || self.events.len() > EVENTS_MAX
        {
            self.events.pop_front();
        }
        self.programs.forget(old);
        self.states.forget(old);
    }

    /// Returns the newest events up to a time, the newest first. Each of the three kinds has an
    /// equal share of them. If a kind has fewer events, the others get the rest.
    pub(super) fn newest(&self, most: usize, until: Duration) -> Vec<Event> {
        let fabric = self.events.iter().rev().filter(|event| event.at <= until);
        let fabric = fabric.take(most).cloned().collect();
        let [programs, states] =
            [&self.programs, &self.states].map(|events| events.newest(most, until));
        let mut kinds = [fabric, programs, states];
        kinds.sort_by_key(Vec::len);
        let mut newest: Vec<Event> = Vec::new();
        for (kind, left) in kinds.into_iter().zip((1..=3).rev()) {
            let share = (most - newest.len()) / left;
            newest.extend(kind.into_iter().take(share));
        }
        newest.sort_by_key(|event| Reverse(event.at));
        newest
    }

    /// Returns the times of the first and the last state.
    pub(super) fn span(&self) -> Option<(Duration, Duration)> {
        Some((self.moments.front()?.0, self.last.as_ref()?.at))
    }

    /// Returns the last state that was kept up to this time, or `None` if there is no data for it.
    pub(super) fn at(&self, then: Duration) -> Option<Fabric> {
        let after = self.moments.partition_point(|(at, _)| *at <= then);
        let (_, packed) = self.moments.get(after.checked_sub(1)?)?;
        unpack(packed)
    }

    /// Divides a time span into equal parts, and returns the severity of the worst event in each
    /// part.
    pub(super) fn marks(&self, from: Duration, to: Duration, parts: usize) -> Vec<Option<Mark>> {
        let mut marks = vec![None; parts];
        let whole = to.saturating_sub(from).as_secs_f64().max(1.0);
        let events = self.events.iter().map(|event| (event.at, event.mark));
        for (at, severity) in events.chain(self.programs.marks()).chain(self.states.marks()) {
            let Some(since) = at.checked_sub(from) else { continue };
            let part = (since.as_secs_f64() / whole * parts as f64).floor();
            let part = (0..parts).rfind(|index| *index as f64 <= part).unwrap_or(0);
            if let Some(mark) = marks.get_mut(part) {
                *mark = (*mark).max(Some(severity));
            }
        }
        marks
    }
}

/// Compresses a state. An hour of a hundred gateways takes a few megabytes.
fn pack(fabric: &Fabric) -> Vec<u8> {
    let mut packed = DeflateEncoder::new(Vec::new(), Compression::fast());
    let json = serde_json::to_vec(fabric).expect("names and numbers are JSON");
    packed.write_all(&json).and_then(|()| packed.finish()).expect("memory can be written")
}

fn unpack(packed: &[u8]) -> Option<Fabric> {
    let mut json = Vec::new();
    DeflateDecoder::new(packed).read_to_end(&mut json).ok()?;
    serde_json::from_slice(&json).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_gateway_may_report_any_time() {
        let mut history = History::default();
        for at in [Duration::MAX, Duration::MAX, Duration::ZERO] {
            history.take(&Fabric { at, ..Fabric::default() });
        }
        assert_eq!(history.span().map(|(_, last)| last), Some(Duration::ZERO));
    }

    #[test]
    fn there_is_no_state_before_the_start_or_during_an_interruption() {
        let state = |seconds| Fabric { at: Duration::from_secs(seconds), ..Fabric::default() };
        let mut history = History::default();
        history.take(&state(100));
        for _ in 0..2 {
            history.interrupt(&"eu-1".parse().unwrap());
        }
        history.take(&state(105));

        let known = [99, 100, 103, 105].map(|at| history.at(Duration::from_secs(at)).is_some());
        assert_eq!(known, [false, true, false, true]);
        assert_eq!(history.newest(40, Duration::MAX).len(), 2);
    }

    #[test]
    fn a_region_that_was_lost_before_the_start_is_one_event() {
        let lost =
            json!([{ "name": "us", "mark": Mark::Problem, "collectives": [], "gateways": [] }]);
        let fabric = Fabric { regions: serde_json::from_value(lost).unwrap(), ..Fabric::default() };
        let mut history = History::default();
        history.take(&fabric);
        history.take(&fabric);
        let events = history.newest(40, Duration::MAX);
        let texts: Vec<&str> = events.iter().map(|event| &*event.text).collect();
        assert_eq!(texts, ["us: no gateway (before the console started)"]);
    }

    #[test]
    fn frequent_states_of_agents_leave_room_for_other_events() {
        let mut history = History::default();
        let mark = Mark::Problem;
        history.events.push_back(Event { at: Duration::ZERO, mark, text: "a lost link".into() });
        let change = |number: u64, text: String, is_state: bool| {
            let at = Duration::from_secs(60 * number);
            json!({ "at": at, "node": "n1", "text": text, "is_stop": false, "is_state": is_state })
        };
        let mut changes = vec![change(0, "server started".to_owned(), false)];
        changes.extend((0..3000).map(|number| change(number, format!("state {number}"), true)));
        let answer = json!({
            "schema": "", "at": Duration::ZERO, "fabric": "acme", "region": "us", "gateway": "us-1",
            "said": { "kinds": [], "changes": changes },
        });
        history.add(&[serde_json::from_value(answer).unwrap()], Duration::MAX);
        let newest = history.newest(40, Duration::MAX);
        assert_eq!(newest.len(), 40);
        let texts: Vec<&str> = newest.iter().map(|event| &*event.text).collect();
        assert_eq!(texts[0], "n1 in us: state 2999");
        assert!(texts[38..].contains(&"a lost link"), "{texts:?}");
        assert!(texts[38..].contains(&"n1 in us: server started"), "{texts:?}");
        let earlier = history.newest(40, Duration::from_secs(60 * 1500));
        assert_eq!(earlier[0].text, "n1 in us: state 1500");
    }
}
