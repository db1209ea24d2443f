//! The nodes that are expected in a region that has no list of them.

use antiphon_wire::reach::Nodes;

use super::*;
use crate::{IdentityHash, STARTUP_SUBJECT};

fn nodes(bench: &mut Bench, region: &str) -> Nodes {
    // Filters are advertised before the summary.
    for _ in 0..3 {
        bench.wait(1);
    }
    reach::ask(bench, &[]).regions[region].nodes
}

fn start(bench: &mut Bench, node: &str) {
    bench.publish(STARTUP_SUBJECT, format!(r#"{{"data":{{"identity":"{node}"}}}}"#).into());
}

/// Returns a gateway that has passed on a reply, with the node's name and the reply.
fn answered() -> (Bench, String, Bytes) {
    let mut bench = Bench::new();
    let actions = bench.frame(0, request_frame(1, broadcast(), None));
    let request = Transport::decode(published(&actions)[0].1.clone()).unwrap();
    let reply = Transport::decode(golden("v1-ping.json", 1).1).unwrap();
    let payload = reply.edit().federation(request.federation()).finish();
    bench.publish(REPLY_SUBJECT, payload.clone());
    assert_eq!(nodes(&mut bench, "eu"), Nodes::Present);
    (bench, reply.sender().unwrap().to_owned(), payload)
}

#[test]
fn startup_event_proves_nothing_about_a_collective() {
    let mut bench = Bench::new();

    start(&mut bench, "n1");
    hinted::hear(&mut bench, hinted::hints_of(("us-1", "us"), 1, true, &["n2"], &[]));

    assert_eq!(["eu", "us"].map(|region| nodes(&mut bench, region)), [Nodes::Unknown; 2]);
}

#[test]
fn node_that_has_answered_is_expected_unless_it_has_stopped() {
    let (mut bench, node, reply) = answered();

    bench.handle(Event::NodeStopped { node: IdentityHash::of("other") });
    assert_eq!(nodes(&mut bench, "eu"), Nodes::Present);

    bench.handle(Event::NodeStopped { node: IdentityHash::of(&node) });
    bench.publish(REPLY_SUBJECT, reply);
    assert_eq!(nodes(&mut bench, "eu"), Nodes::Unknown, "its last reply was late");

    start(&mut bench, &node);
    assert_eq!(nodes(&mut bench, "eu"), Nodes::Present);
}

#[test]
fn node_that_has_answered_is_expected_for_a_week() {
    let (mut bench, ..) = answered();
    for (hours, expected) in [(7 * 24 - 1, Nodes::Present), (1, Nodes::Unknown)] {
        bench.wait(hours * 3600);
        assert_eq!(nodes(&mut bench, "eu"), expected);
    }
}

#[test]
fn node_that_has_answered_is_expected_for_the_declared_time() {
    let (mut bench, ..) = answered();
    let declared_known_for = Some(Duration::from_secs(72 * 3600));
    let config = Box::new(Config { declared_known_for, ..bench.gateway.config.clone() });
    bench.handle(Event::Reconfigured { config });

    for (hours, expected) in [(71, Nodes::Present), (1, Nodes::Unknown)] {
        bench.wait(hours * 3600);
        assert_eq!(nodes(&mut bench, "eu"), expected);
    }
}

#[test]
fn forgotten_node_is_expected_only_after_its_next_answer() {
    let (mut bench, _, reply) = answered();

    bench.handle(Event::ForgetNodes);
    assert_eq!(nodes(&mut bench, "eu"), Nodes::Unknown);

    bench.publish(REPLY_SUBJECT, reply);
    assert_eq!(nodes(&mut bench, "eu"), Nodes::Present);
}
