//! Tests of orders of events that a real broker or the simulator seldom produces.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::Duration;

use antiphon_buckets::{
    Count, Entry, Heads, Home, Input, Machine, Opened, Output, Replica, Span, State, Stored,
    Values, Version, Write,
};
use antiphon_core::{BucketSource, Creator, Incarnation};
use bytes::Bytes;

const CREATED: u64 = 7;

/// A home whose key `k` has revision 5, and an empty copy that has sent its first pull.
struct Pair {
    home: Home,
    replica: Replica,
    now: Duration,
    pull: Bytes,
}

fn gateway(region: &str) -> Creator {
    let gateway = format!("{region}-1").parse().unwrap();
    Creator { region: region.parse().unwrap(), gateway, incarnation: Incarnation(1) }
}

fn stored(sequence: u64, revision: Option<u64>) -> Input {
    let version =
        revision.map(|revision| Version { created: CREATED, revision, time: 4 + revision });
    Input::Stored(Stored {
        key: "k".to_owned(),
        sequence,
        time: 9,
        has_value: true,
        version,
        doubted: Span::default(),
    })
}

fn sent(outputs: Vec<Output>) -> Option<Bytes> {
    let payload =
        |output| if let Output::Send { payload, .. } = output { Some(payload) } else { None };
    outputs.into_iter().find_map(payload)
}

impl Pair {
    fn new() -> Self {
        Self::of("CONFIG", &Heads::default())
    }

    fn of(bucket: &str, heads: &Heads) -> Self {
        let mut home = Home::new(bucket.parse().unwrap(), heads);
        let mut replica = Replica::new(bucket.parse().unwrap(), heads, None, 0);
        let now = Duration::from_secs(1);
        let opened = || Input::Opened(Opened { created: CREATED, ..Opened::default() });
        for input in [opened(), stored(5, None), Input::Loaded] {
            home.handle(input, now);
        }
        for input in [opened(), Input::Loaded] {
            replica.handle(input, now);
        }
        let source = Input::Source(BucketSource::Gateways(vec![gateway("eu")]));
        let pull = sent(replica.handle(source, now)).unwrap();
        Self { home, replica, now, pull }
    }

    fn page(&mut self) -> Bytes {
        self.page_of(|key| Entry::found(key, 5, 9, Some("v".into())))
    }

    fn page_of(&mut self, entry: impl Fn(String) -> Entry) -> Bytes {
        let pull = Input::Message { from: gateway("us"), payload: self.pull.clone() };
        let mut outputs = self.home.handle(pull, self.now);
        if let Some(Output::Read(keys)) = outputs.pop() {
            let values = Values { entries: keys.into_iter().map(entry).collect(), last: 5 };
            outputs = self.home.handle(Input::Read(Ok(values)), self.now);
        }
        sent(outputs).unwrap()
    }

    fn writes(&mut self, payload: Bytes) -> Vec<Write> {
        let outputs =
            self.replica.handle(Input::Message { from: gateway("eu"), payload }, self.now);
        let writes = |output| if let Output::Write(writes) = output { writes } else { Vec::new() };
        outputs.into_iter().flat_map(writes).collect()
    }

    fn next_pull(&mut self) {
        let pull = (0..3).find_map(|_| {
            self.now = self.now.max(self.replica.next_deadline().unwrap());
            sent(self.replica.handle(Input::Tick, self.now))
        });
        self.pull = pull.unwrap();
    }

    fn current(mut self) -> Self {
        let page = self.page();
        self.writes(page);
        self.replica.handle(Input::Written(vec![Ok(1)]), self.now);
        self
    }
}

#[test]
fn a_late_answer_overwrites_only_what_is_known_to_be_older() {
    // A local write may have replaced a newer value that a sibling wrote.
    for (meanwhile, writes) in [(Some(4), 1), (Some(5), 0), (Some(6), 0), (None, 0)] {
        let mut pair = Pair::new();
        let page = pair.page();
        pair.replica.handle(stored(2, meanwhile), pair.now);
        let written = pair.writes(page);
        assert_eq!(written.len(), writes, "{meanwhile:?}");
        assert!(written.iter().all(|write| write.expected == 2));
    }
}

#[test]
fn revision_and_time_decide_and_creation_time_does_not() {
    // The home has revision 5 with time 9. Each case has the writes after two answers.
    let cases = [
        ((5, 9), [0, 0]),
        ((4, 20), [1, 0]),
        ((5, 8), [0, 1]),
        ((6, 8), [0, 1]),
        ((6, 10), [0, 0]),
    ];
    for ((revision, time), expected) in cases {
        for created in [CREATED - 1, CREATED, CREATED + 1] {
            let mut pair = Pair::new();
            let Input::Stored(own) = stored(1, None) else { unreachable!() };
            let own = Stored { version: Some(Version { created, revision, time }), ..own };
            pair.replica.handle(Input::Opened(Opened::default()), pair.now);
            pair.replica.handle(Input::Stored(own), pair.now);
            pair.replica.handle(Input::Loaded, pair.now);
            let mut writes = Vec::new();
            for _ in 0..5 {
                pair.next_pull();
                let page = pair.page();
                let has_key = page.windows(3).any(|bytes| bytes == b"\x22\x01v");
                let count = pair.writes(page).len();
                writes.extend(has_key.then_some(count));
                pair.replica.handle(Input::Written(vec![Ok(2); count]), pair.now);
            }
            writes.resize(writes.len().max(2), 0);
            assert_eq!(writes, expected, "{created} {revision} {time}");
        }
    }
}

#[test]
fn new_home_with_only_a_marker_and_the_same_revision_removes_no_key() {
    let mut pair = Pair::new().current();
    pair.replica.handle(stored(1, Some(5)), pair.now);
    let Input::Stored(old) = stored(5, None) else { unreachable!() };
    let marker = Stored { key: "x".to_owned(), time: 30, has_value: false, ..old };
    let opened = Opened { created: 20, ..Opened::default() };
    for input in [Input::Opened(opened), Input::Stored(marker), Input::Loaded] {
        pair.home.handle(input, pair.now);
    }
    let entry = |key: String| {
        if key == "x" { Entry::found(key, 5, 30, None) } else { Entry::missing(key) }
    };

    for _ in 0..4 {
        pair.next_pull();
        let page = pair.page_of(entry);
        assert!(pair.writes(page).is_empty());
    }

    let difference = pair.replica.status(pair.now).difference.unwrap();
    assert!(difference.starts_with("k is missing in a restored or new home"), "{difference}");
}

#[test]
fn an_answer_counts_only_for_its_own_question() {
    let mut pair = Pair::new();
    let page = pair.page();
    assert_eq!(pair.writes(page.clone()).len(), 1);
    pair.replica.handle(Input::Written(vec![Ok(1)]), pair.now);
    pair.replica.handle(stored(2, None), pair.now);
    pair.next_pull();
    assert!(pair.writes(page).is_empty());
}

#[test]
fn one_summary_keeps_all_unchanged_buckets_current() {
    let heads = Heads::default();
    let pair = |number| Pair::of(&format!("B{number}"), &heads).current();
    let mut pairs: Vec<Pair> = (0..64).map(pair).collect();
    let (mut summaries, mut pulls) = (0, 0);
    for now in (2..=620).map(Duration::from_secs) {
        for pair in &mut pairs {
            pair.now = now;
            if let Some(summary) = sent(pair.home.handle(Input::Tick, now)) {
                summaries += 1;
                assert!(summary.len() < 10 && pair.writes(summary).is_empty());
            }
            if let Some(pull) = sent(pair.replica.handle(Input::Tick, now)) {
                (pair.pull, pulls) = (pull, pulls + 1);
                let page = pair.page();
                assert!(pair.writes(page).is_empty());
            }
            assert_eq!(pair.replica.status(now).state, State::Current);
        }
    }
    assert_eq!((summaries, pulls), (12, 64 * 2));
}

#[test]
fn copy_is_current_only_for_a_minute_after_a_comparison() {
    let heads = Heads::default();
    let [mut first, mut second] = ["A", "B"].map(|name| Pair::of(name, &heads).current());
    // The notice is lost, and the summary differs.
    second.home.handle(stored(6, None), second.now);
    first.now = first.home.next_deadline().unwrap();
    let summary = sent(first.home.handle(Input::Tick, first.now)).unwrap();
    first.writes(summary);
    second.replica.handle(Input::Tick, first.now);
    second.next_pull();
    assert_eq!(second.now, Duration::from_secs(56));
    assert_eq!(second.replica.status(Duration::from_secs(61)).state, State::Behind);
}

#[test]
fn home_is_read_again_if_its_last_revision_has_another_time() {
    for (last_time, reopens) in [(9, false), (10, true)] {
        let mut pair = Pair::new();
        let count = Count { first: 5, last: 5, last_time, keys: 1 };
        let outputs = pair.home.handle(Input::Counted(count), pair.now);
        assert_eq!(matches!(outputs.as_slice(), [Output::Reopen]), reopens);
    }
}

#[test]
fn home_ignores_the_leave_of_an_earlier_release() {
    let mut pair = Pair::new().current();
    let leave = Input::Message { from: gateway("us"), payload: Bytes::from_static(&[0x22, 0]) };
    pair.home.handle(leave, pair.now);
    assert!(sent(pair.home.handle(stored(6, None), pair.now)).is_some());
}

/// Gateways of different releases exchange these bytes, and compare the digest in them.
#[test]
fn messages_keep_their_form() {
    let mut pair = Pair::new();
    let hex = |bytes: &Bytes| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    assert_eq!(
        [hex(&pair.pull), hex(&pair.page())],
        ["0a020801", "12230801120d0807100519e3a2bc0ad481a57b220c0a016b10051801220176280928054005"]
    );
    // A page of 0.2.0 lacks the last field.
    let mut earlier = pair.page().to_vec();
    earlier.truncate(earlier.len() - 2);
    earlier[1] -= 2;
    assert_eq!(pair.writes(earlier.into()).len(), 1);
}

#[test]
fn garbage_changes_nothing() {
    let mut pair = Pair::new();
    let page = pair.page();
    for length in 0..page.len() {
        assert!(pair.writes(page.slice(..length)).is_empty());
        let cut = Input::Message { from: gateway("us"), payload: page.slice(..length) };
        assert!(pair.home.handle(cut, pair.now).is_empty());
    }
    assert_eq!(pair.writes(page).len(), 1);
}
