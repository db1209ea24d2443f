//! Entries of the audit log.

use super::*;
use crate::{
    AUDITED_NODES_MAX, AuditSettings, AuditedRequest, AuditedTarget,
    model::policy::{CallerProof, Policy},
};

fn audited() -> Bench {
    let audit = Some(AuditSettings { inputs: true });
    Bench::with(Config { audit, ..config("eu", "eu-1") })
}

fn entries(actions: Vec<Action>) -> Vec<AuditedRequest> {
    let entries = actions.into_iter().filter_map(|action| match action {
        Action::Audit(entry) => Some(*entry),
        _ => None,
    });
    entries.collect()
}

/// Returns the only entry of the next second.
fn next(bench: &mut Bench) -> AuditedRequest {
    let [entry] = entries(bench.wait(1)).try_into().unwrap();
    entry
}

#[test]
fn a_request_is_in_the_log_within_a_second_and_its_answers_follow() {
    let mut bench = audited();
    let (subject, payload) = golden("v1-rpc-directed.json", 0);
    let request = Transport::decode(payload.clone()).unwrap().request().unwrap();
    assert_eq!(entries(bench.publish(&subject, payload)), [], "more messages may follow");
    let entry = next(&mut bench);
    assert_eq!((entry.request.as_str(), entry.messages), (request.head.id.as_str(), 1));
    assert_eq!(entry.sent, [("us".parse().unwrap(), 1)].into());
    let content = entry.content.unwrap();
    assert_eq!(content.caller, request.head.caller.as_str());
    assert_eq!(content.sender, Some(request.sender.clone()));
    assert_eq!(content.action, request.action().ok());
    assert_eq!(content.inputs, serde_json::from_str(&request.inputs().unwrap()).unwrap());
    assert_eq!((content.signature, content.target), (None, AuditedTarget::Named));

    let mut reply = reply_frame("us", "eu", 7);
    let Body::Reply(body) = &mut reply.end.body else { panic!() };
    (body.request, body.payload) = (entry.request.clone(), golden("v1-ping.json", 1).1);
    bench.frame(0, reply);
    bench.acknowledge();
    let later: Vec<_> = (0..31).flat_map(|_| entries(bench.wait(1))).collect();
    let [outcome] = later.as_slice() else { panic!("{later:?}") };
    assert_eq!((&outcome.request, outcome.messages), (&entry.request, 0));
    assert_eq!(outcome.answers, [("us".parse().unwrap(), 1)].into());
    assert_eq!(outcome.in_doubt, [("us".parse().unwrap(), 1)].into(), "no receipt came");
    assert_eq!(outcome.content, None);
}

#[test]
fn the_copies_of_a_directed_request_share_an_entry() {
    let mut bench = audited();
    let payload = golden("v1-rpc-directed.json", 0).1;
    for number in 0..150 {
        bench.publish(&format!("mcollective.node.n{number}"), payload.clone());
    }
    let entry = next(&mut bench);
    assert_eq!((entry.messages, entry.nodes.len()), (150, AUDITED_NODES_MAX));
    assert_eq!((entry.nodes[0].as_str(), entry.nodes[99].as_str()), ("n0", "n99"));
    assert_eq!(entry.content.unwrap().target, AuditedTarget::Named);
}

#[test]
fn a_request_with_the_id_of_another_has_its_own_entry() {
    let mut bench = audited();
    let (subject, payload) = golden("v1-ping.json", 0);
    let other = Transport::decode(payload.clone()).unwrap();
    let other = other.edit().reply_to(Some("mcollective.reply.a.b")).finish();
    let payloads = [payload.clone(), payload, other].into_iter();
    let mut actions: Vec<Action> =
        payloads.flat_map(|payload| bench.publish(&subject, payload)).collect();
    actions.extend(bench.wait(1));
    let entries = entries(actions);
    let messages: Vec<u64> = entries.iter().map(|entry| entry.messages).collect();
    assert_eq!(messages, [2, 1]);
    assert_eq!(entries[0].request, entries[1].request);
}

#[test]
fn requests_that_stay_in_the_region_or_are_refused_are_in_the_log() {
    let (subject, payload) = golden("v1-ping.json", 0);
    let text = std::str::from_utf8(&payload).unwrap();
    let federated =
        Bytes::from(text.replacen("\"headers\":{", "\"headers\":{\"federation\":{},", 1));
    for (subject, payload, reason) in [
        ("mcollective.broadcast.service.discovery", &payload, DropReason::ServiceNowhere),
        (subject.as_str(), &federated, DropReason::AlreadyFederated),
        ("mcollective.broadcast.agent.other", &payload, DropReason::SubjectMismatch),
    ] {
        let mut bench = audited();
        bench.publish(subject, payload.clone());
        let entry = next(&mut bench);
        let reasons = if reason.is_local() { &entry.local } else { &entry.refused };
        assert_eq!((entry.messages, reasons), (1, &[(reason, 1)].into()), "{entry:?}");
        assert_eq!(entry.content.unwrap().caller, "choria=alice.mcollective");
    }
}

#[test]
fn messages_that_are_not_requests_share_an_entry() {
    let mut bench = audited();
    for _ in 0..1000 {
        bench.publish("mcollective.broadcast.agent.shell", Bytes::from_static(b"x"));
    }
    let entry = next(&mut bench);
    assert_eq!((entry.request.as_str(), entry.messages), ("", 1000));
    assert_eq!(entry.subject, "mcollective.broadcast.agent.shell");
    assert_eq!(entry.refused, [(DropReason::NotTransport, 1000)].into());
}

#[test]
fn a_gateway_that_leaves_writes_the_rest_of_its_log() {
    let mut bench = audited();
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload);
    let mut actions = bench.handle(Event::Drain { grace: std::time::Duration::ZERO });
    let stop = actions.iter().position(|action| *action == Action::Stop).unwrap();
    actions.truncate(stop);
    assert_eq!(entries(actions).len(), 1);
}

#[test]
fn a_verified_caller_is_marked_in_the_log() {
    let mut bench = audited();
    let mut policy = Policy::default();
    policy.export.rules = vec![policing::callers("somebody")];
    bench.handle(Event::PolicyApplied { policy: Box::new(policy) });
    let (subject, payload) = golden("v1-ping.json", 0);
    let asked = bench.publish(&subject, payload);
    let ticket = asked.iter().find_map(|action| match action {
        Action::Verify { ticket, .. } => Some(*ticket),
        _ => None,
    });
    let proof = CallerProof::Verified;
    bench.handle(Event::Verified { ticket: ticket.unwrap(), proof, signed: None });
    assert_eq!(next(&mut bench).content.unwrap().signature, Some(proof));
}

#[test]
fn without_an_audit_log_there_are_no_entries() {
    let mut bench = Bench::new();
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload);
    assert_eq!(entries(bench.wait(1)), []);
}
