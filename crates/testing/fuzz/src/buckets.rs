//! The target for the messages between the two ends of a copied bucket.

use std::time::Duration;

use antiphon_buckets::{
    Entry, Heads, Home, Input, Machine, Opened, Output, Replica, Span, Stored, Values,
};
use antiphon_core::{BucketSource, Creator, Incarnation};
use bytes::Bytes;

use crate::Meter;

const NOW: Duration = Duration::from_secs(1);

/// Gives a message to a home, and to a copy that waits for an answer.
pub(crate) fn message(bytes: &[u8], meter: Meter) -> bool {
    meter.measure(bytes.len(), || {
        let payload = Bytes::copy_from_slice(bytes);
        let (mut replica, _pull) = replica();
        let ends: [&mut dyn Machine; 2] = [&mut home(), &mut replica];
        let sent = ends.map(|end| {
            let mut sent = receive(end, payload.clone());
            let due = end.next_deadline().unwrap_or(NOW);
            sent.extend(run(end, Input::Tick, due));
            drop(end.status(NOW));
            sent
        });
        sent.iter().any(|sent| !sent.is_empty())
    })
}

pub(crate) fn message_seeds() -> Vec<Vec<u8>> {
    let pulls = replica().1;
    let pages = pulls.iter().flat_map(|pull| receive(&mut home(), pull.clone()));
    pages.chain(pulls.clone()).map(Vec::from).collect()
}

fn home() -> Home {
    let mut home = Home::new("B".parse().unwrap(), &Heads::default());
    open(&mut home);
    home
}

/// Returns a copy, and the pull that it has sent.
fn replica() -> (Replica, Vec<Bytes>) {
    let mut replica = Replica::new("B".parse().unwrap(), &Heads::default(), None, 0);
    open(&mut replica);
    let pulls = run(&mut replica, Input::Source(BucketSource::Gateways(vec![peer()])), NOW);
    (replica, pulls)
}

/// Opens a bucket with one key.
fn open(end: &mut dyn Machine) {
    let opened = Opened { created: 7, last: 5, is_marked: true, expires: false, replicas: 0 };
    let key = Stored {
        key: "k".to_owned(),
        sequence: 5,
        time: 9,
        has_value: true,
        version: None,
        doubted: Span::default(),
    };
    for input in [Input::Opened(opened), Input::Stored(key), Input::Loaded] {
        run(end, input, NOW);
    }
}

fn receive(end: &mut dyn Machine, payload: Bytes) -> Vec<Bytes> {
    run(end, Input::Message { from: peer(), payload }, NOW)
}

/// Handles an input, and lets the reads and writes that follow succeed. Returns the sent messages.
fn run(end: &mut dyn Machine, input: Input, now: Duration) -> Vec<Bytes> {
    let (mut next, mut sent) = (Some(input), Vec::new());
    while let Some(input) = next.take() {
        for output in end.handle(input, now) {
            match output {
                Output::Send { payload, .. } => sent.push(payload),
                Output::Read(keys) => {
                    let found = |key| Entry::found(key, 5, 9, Some("v".into()));
                    let entries = keys.into_iter().map(found).collect();
                    next = Some(Input::Read(Ok(Values { entries, last: 5 })));
                }
                Output::Write(writes) => {
                    next = Some(Input::Written((6..).take(writes.len()).map(Ok).collect()));
                }
                Output::Create { .. } | Output::Reopen | Output::Audit(_) => {}
            }
        }
    }
    sent
}

fn peer() -> Creator {
    let (region, gateway) = ("us".parse().unwrap(), "us-1".parse().unwrap());
    Creator { region, gateway, incarnation: Incarnation(1) }
}
