//! Tests of orders of events that a real broker or the simulator seldom produces.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::Duration;

use antiphon_buckets::{
    Entry, Home, Input, Machine, Opened, Output, Replica, State, Stored, Version, Write,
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
    let version = revision.map(|revision| Version { created: CREATED, revision, time: 9 });
    Input::Stored(Stored { key: "k".to_owned(), sequence, time: 9, has_value: true, version })
}

fn sent(outputs: Vec<Output>) -> Option<Bytes> {
    let payload =
        |output| if let Output::Send { payload, .. } = output { Some(payload) } else { None };
    outputs.into_iter().find_map(payload)
}

impl Pair {
    fn new() -> Self {
        let (mut home, mut replica, now) =
            (Home::new(), Replica::new(None, 0), Duration::from_secs(1));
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
        let pull = Input::Message { from: gateway("us"), payload: self.pull.clone() };
        let mut outputs = self.home.handle(pull, self.now);
        if let [Output::Read(_)] = outputs.as_slice() {
            let entry = Entry::found("k".to_owned(), 5, 9, Some("v".into()));
            outputs = self.home.handle(Input::Read(Ok(vec![entry])), self.now);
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
fn a_revision_that_the_home_has_used_again_is_written() {
    let mut pair = Pair::new();
    let version = Some(Version { created: CREATED, revision: 5, time: 8 });
    let lost = Stored { key: "k".to_owned(), sequence: 1, time: 0, has_value: true, version };
    pair.replica.handle(Input::Stored(lost), pair.now);
    let page = pair.page();
    assert_eq!(pair.writes(page).len(), 1);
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
fn an_unchanged_bucket_costs_a_small_exchange_every_five_minutes() {
    let (mut pair, mut exchanges, mut bytes) = (Pair::new(), 0, 0);
    let page = pair.page();
    pair.writes(page);
    pair.replica.handle(Input::Written(vec![Ok(1)]), pair.now);
    while pair.now < Duration::from_secs(86_400) {
        pair.next_pull();
        let page = pair.page();
        (exchanges, bytes) = (exchanges + 1, bytes + pair.pull.len() + page.len());
        assert!(pair.writes(page).is_empty());
        assert_eq!(pair.replica.status(pair.now).state, State::Current);
        assert_eq!(pair.home.next_deadline(), None, "the home sends nothing by itself");
    }
    assert_eq!(exchanges, 288);
    assert!(bytes < 20_000, "{bytes}");
}

/// Gateways of different releases exchange these bytes, and compare the digest in them.
#[test]
fn messages_keep_their_form() {
    let mut pair = Pair::new();
    let hex = |bytes: &Bytes| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    assert_eq!(
        [hex(&pair.pull), hex(&pair.page())],
        ["0a020801", "12210801120d0807100519e3a2bc0ad481a57b220c0a016b1005180122017628092805"]
    );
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
