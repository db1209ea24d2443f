//! Readings of the brokers while nodes are reconnecting.

use super::{
    hinted::{bench, reading},
    *,
};

/// Answers every reading for a while. Returns the second of each, and whether it left the hints
/// complete.
pub(super) fn readings(bench: &mut Bench, seconds: u64, nodes: usize) -> Vec<(u64, bool)> {
    let start = bench.seconds;
    let mut found = Vec::new();
    for _ in 0..seconds {
        if bench.wait(1).iter().any(|action| matches!(action, Action::ReadInterest { .. })) {
            found.push((bench.seconds - start, read(bench, nodes)));
        }
    }
    found
}

/// Reports a reading with this many nodes. Returns true if the hints are complete.
pub(super) fn read(bench: &mut Bench, nodes: usize) -> bool {
    let names: Vec<String> = (0..nodes).map(|number| format!("n{number}.eu")).collect();
    bench.handle(reading(true, &names.iter().map(String::as_str).collect::<Vec<_>>()));
    bench.gateway.hints.has_complete()
}

/// Returns a gateway that has just read 100 nodes, and next reads after a whole poll.
pub(super) fn settled() -> Bench {
    let mut bench = bench();
    assert!(read(&mut bench, 100));
    assert_eq!(readings(&mut bench, 155, 100), [5, 15, 35, 75, 155].map(|at| (at, true)));
    bench
}

#[test]
fn hints_are_incomplete_until_nodes_have_had_time_to_return_to_a_restarted_broker() {
    let mut bench = settled();
    bench.handle(Event::BrokerDown);
    bench.handle(Event::BrokerUp(broker()));
    assert!(!read(&mut bench, 100));
    assert_eq!(readings(&mut bench, 40, 100), [(5, false), (15, false), (35, true)]);
}

#[test]
fn hints_are_incomplete_while_many_nodes_come_or_go() {
    let mut bench = settled();
    assert_eq!(readings(&mut bench, 120, 95), [(120, true)], "a few nodes always come and go");
    assert_eq!(readings(&mut bench, 125, 60), [(120, false), (125, false)]);
    assert_eq!(readings(&mut bench, 50, 95), [(10, false), (15, false), (25, false), (45, true)]);
}

#[test]
fn reading_of_a_share_replaces_the_last_one_and_is_not_complete() {
    let mut bench = bench();
    for node in ["gone", "new"] {
        let Event::InterestRead(found) = reading(false, &[node]) else { panic!() };
        bench.handle(Event::InterestRead(crate::InterestRead { is_share: true, ..found }));
        bench.wait(5);
    }
    let collective = "mcollective".parse().unwrap();
    let holding = |node| bench.gateway.hint(bench.gateway.region(), &collective, node).holding;
    assert_eq!(["gone", "new"].map(holding), [crate::Holding::Unknown, crate::Holding::Yes]);
}
