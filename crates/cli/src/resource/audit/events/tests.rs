use serde_json::{Value, json};

use super::*;

/// Returns a line of a gateway about request `r1`, with these further keys.
fn line(gateway: &str, event: &str, more: Value) -> AuditLine {
    let mut line = json!({
        "format": 1, "timestamp": "2026-12-24T07:00:00.000Z", "region": &gateway[..2],
        "gateway": gateway, "event": event, "request_id": "r1", "messages": 1,
        "caller": "choria=bob.mcollective", "request_time": 1, "collective": "mcollective",
        "agent": "service", "action": "restart", "target": "named",
    });
    line.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    serde_json::from_value(line).unwrap()
}

fn events(lines: &[&AuditLine]) -> Events {
    let mut events = Events::default();
    lines.iter().for_each(|line| events.add((*line).clone()));
    events
}

fn kinds(events: Events) -> Vec<String> {
    let kind = |entry: Value| format!("{} {}", entry["event"].as_str().unwrap(), entry["accepted"]);
    events.entries().iter().map(|entry| kind(json!(entry))).collect()
}

#[test]
fn the_batches_of_a_request_are_one_event() {
    let batch = |gateway, time| line(gateway, "request", json!({ "request_time": time }));
    let other = line("eu-1", "request", json!({ "action": "stop" }));
    let events = events(&[&batch("eu-1", 9), &other, &batch("eu-2", 5), &batch("eu-1", 3)]);
    assert_eq!(events.count(), 2);
    let first = json!(events.entries()[0]);
    assert_eq!((&first["messages"], &first["request_time"]), (&json!(3), &json!(3)));
}

#[test]
fn a_claim_is_shown_unless_another_gateway_published_its_messages() {
    let claim = |gateway, count: u64| {
        let more =
            json!({ "claimed_origin": "us.us-1", "caller": "choria=bob.us", "messages": count });
        line(gateway, "claimed", more)
    };
    let received = line("eu-1", "received", json!({ "from": "us" }));
    let refused = line("eu-1", "received", json!({ "from": "us", "refused": { "halted": 1 } }));
    let honest = events(&[&claim("eu-2", 1), &received]);
    assert_eq!((honest.count(), kinds(honest)), (1, vec!["received null".to_owned()]));
    assert_eq!(kinds(events(&[&claim("eu-2", 1)])), ["claimed false"]);
    for lines in [
        [&claim("eu-2", 2), &received],
        [&claim("eu-1", 1), &received],
        [&claim("eu-2", 1), &refused],
    ] {
        assert_eq!(kinds(events(&lines)), ["claimed false", "received null"]);
    }
    let mut unchecked = events(&[&claim("eu-2", 1)]);
    unchecked.set_unchecked("eu".parse().unwrap());
    assert_eq!(kinds(unchecked), ["claimed null"]);
}

#[test]
fn a_received_request_is_shown_unless_its_region_logged_sending_it() {
    let sent = line("us-1", "request", json!({ "sent": { "eu": 1 } }));
    let received = line("eu-1", "received", json!({ "from": "us" }));
    assert_eq!(kinds(events(&[&received, &sent])), ["request null"]);
    let later = line("us-1", "outcome", json!({ "messages": 0, "sent": { "eu": 1 } }));
    assert_eq!(kinds(events(&[&later, &received, &received, &sent])), ["request null"]);
    assert_eq!(kinds(events(&[&received, &received, &sent])), ["received null", "request null"]);
}

#[test]
fn an_order_that_several_gateways_follow_is_one_event() {
    let order = |gateway, given| {
        let more = json!({ "from": "us", "operator": "ops", "command": "lift", "detail": "", "given": given });
        line(gateway, "order", more)
    };
    let events = events(&[&order("eu-1", "1"), &order("eu-2", "1"), &order("eu-1", "2")]);
    assert_eq!(events.entries().len(), 2);
}
