use super::*;
use crate::{Outcome, testing::at};

fn records(records: usize, bytes: usize) -> Records {
    Records::new(Bounds { records, bytes, memory: Duration::from_secs(60) })
}

fn us() -> RegionId {
    "us".parse().unwrap()
}

fn answered(records: &mut Records, request: &str, now: u64) -> RecordId {
    records.add(request, MessageOutcome::Answered, at(now)).0
}

fn ids(records: &Records, now: u64) -> Vec<String> {
    let wanted = RequestsQuery { request: None, after: 0, limit: 100 };
    let views = records.views(&wanted, at(now).mono).requests;
    views.into_iter().map(|view| view.request).collect()
}

#[test]
fn a_record_counts_the_units_of_its_request() {
    let mut records = records(10, 1 << 20);
    let id = answered(&mut records, "a", 0);
    records.created(id, UnitDestination::Reply(&us()), 3);
    let change = OutcomeChange::of_pending(2, Outcome::Delivered);
    records.ended(id, UnitDestination::Reply(&us()), change);
    let wanted = RequestsQuery { request: Some("a".to_owned()), after: 0, limit: 1 };
    let view = records.views(&wanted, at(0).mono);
    let way = &view.requests[0].answered[0];
    assert_eq!((way.tally.created, way.tally.delivered, way.pending), (3, 2, 1));
    let nothing_new = RequestsQuery { after: view.version, ..wanted };
    assert!(records.views(&nothing_new, at(0).mono).requests.is_empty());
}

/// Size of two records, each with one entry in a list.
const BOUND: usize = 2 * (RECORD_BYTES + ENTRY_BYTES) + 10;

#[test]
fn the_oldest_records_are_forgotten_beyond_the_limits() {
    let mut records = records(3, BOUND);
    for request in ["a", "b", "c", "d"] {
        records.add(request, MessageOutcome::Rejected(DropReason::NoRegion), at(0));
    }
    assert_eq!(ids(&records, 0), ["d", "c"], "there is room for two records");
    records.add("b", MessageOutcome::Rejected(DropReason::NoRegion), at(1));
    assert_eq!(ids(&records, 1), ["b", "d"], "a forgotten record is created again");
    assert!(records.known.bytes <= BOUND);
    assert_eq!(records.by_request.len(), records.records.len());
}

#[test]
fn answers_to_unknown_requests_displace_only_each_other() {
    let mut records = records(8, 1 << 20);
    answered(&mut records, "real", 0);
    records.add("real", MessageOutcome::Rejected(DropReason::NoRegion), at(0));
    for number in 0..100 {
        let outcome = MessageOutcome::Returned(&us(), Units::Published(1));
        records.add(&number.to_string(), outcome, at(1));
    }
    assert_eq!(ids(&records, 1), ["99", "98", "real"]);
}

#[test]
fn a_record_expires_and_later_outcomes_are_ignored() {
    let mut records = records(10, 1 << 20);
    let id = answered(&mut records, "a", 0);
    answered(&mut records, "b", 30);
    assert_eq!(ids(&records, 60), ["b"], "an expired record is not shown");
    records.expire(at(60).mono);
    records.created(id, UnitDestination::Reply(&us()), 1);
    assert_eq!(ids(&records, 60), ["b"]);
    assert_eq!(answered(&mut records, "b", 61), answered(&mut records, "b", 62));
    records.expire(at(200).mono);
    assert_eq!((records.strays.bytes, records.by_request.len()), (0, 0));
}

#[test]
fn few_messages_wait_until_their_content_is_read() {
    let mut records = records(1000, 1 << 20);
    let (from, target) = (us(), Target::Broadcast { agent: "discovery".to_owned() });
    let mut note = |request: &str, payload: &Bytes| {
        let proof = CallerProof::Unasked;
        let (from, target) = (&from, &target);
        let message = RequestMessage { from, target, payload, is_federated: false, proof };
        records.add(request, MessageOutcome::Undecided(message), at(0));
        records.unread.len()
    };
    let small = Bytes::from_static(b"{}");
    assert_eq!((note("a", &small), note("a", &small), note("b", &small)), (1, 1, 2));
    assert_eq!(note("c", &vec![b' '; 1 << 20].into()), 0, "a large message is read at once");
    let most = (0..500).map(|number| note(&number.to_string(), &small)).max();
    assert_eq!(most, Some(63));
}
