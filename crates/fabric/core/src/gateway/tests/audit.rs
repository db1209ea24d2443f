//! Entries of the audit log.

use std::time::Duration;

use antiphon_wire::{Filter, NewRequest, NewSecureRequest, NewTransport, Version};

use super::*;
use crate::{
    AUDITED_NODES_MAX, AuditSettings, AuditedRequest, AuditedTarget, BodyFault,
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
    assert_eq!(entries(bench.publish(&subject, payload.clone())), [], "more messages may follow");
    let entry = next(&mut bench);
    assert_eq!(entry.first_message, Some(payload));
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
    assert!(entry.has_node(|name| name == "n149") && entry.named() == 150);
    assert_eq!(entry.content.unwrap().target, AuditedTarget::Named);
}

const RESTART: &str = r#"{"agent":"service","action":"restart","data":{}}"#;
const SERVICE: &str = "mcollective.broadcast.agent.service";

/// Returns an unsigned request to the agent `service`. All have the same id.
fn request(sender: &str, names: &[&str], body: &str) -> Bytes {
    let identity = names.iter().map(|name| (*name).to_owned()).collect();
    let request = NewRequest {
        version: Version::V1,
        id: &"0".repeat(32).parse().unwrap(),
        caller: &"choria=alice.mcollective".parse().unwrap(),
        sender,
        collective: &"mcollective".parse().unwrap(),
        agent: &"service".parse().unwrap(),
        ttl: Duration::from_secs(60),
        time: at(0).unix,
        filter: &Filter { identity, ..Filter::default() },
        message: body.as_bytes(),
    };
    let request = request.encode().unwrap();
    let secure = NewSecureRequest::X509 { request: &request, signature: b"", pubcert: "" };
    let transport = NewTransport {
        version: Version::V1,
        data: &secure.encode().unwrap(),
        reply_to: Some("mcollective.reply.a.b"),
        sender: "shell",
        seen_by: &[],
        federation: None,
    };
    transport.encode()
}

#[test]
fn signed_groups_share_an_entry_but_another_body_or_a_broadcast_does_not() {
    let mut bench = audited();
    let stop = RESTART.replace("restart", "stop");
    let mut actions = Vec::new();
    for (name, body) in [("a", RESTART), ("b", RESTART), ("c", stop.as_str())] {
        let subject = format!("mcollective.node.{name}");
        actions.extend(bench.publish(&subject, request("shell", &[name], body)));
    }
    actions.extend(bench.publish(SERVICE, request("shell", &["c"], &stop)));
    actions.extend(bench.wait(1));
    let nodes: Vec<_> = entries(actions).into_iter().map(|entry| entry.nodes.join(" ")).collect();
    assert_eq!(nodes, ["a b", "c", "c"]);
}

#[test]
fn every_text_of_a_request_is_cut() {
    let huge = "x".repeat(100_000);
    let body = format!(r#"{{"action":"{huge}","data":{{"a":"{huge}"}}}}"#);
    let mut bench = audited();
    bench.publish(SERVICE, request(&huge, &[&huge], &body));
    let mut entry = next(&mut bench);
    let content = entry.content.as_mut().unwrap();
    assert_eq!(content.data_bytes, 100_008);
    assert_eq!(content.inputs.take().unwrap().as_str().unwrap().len(), 64 << 10);
    assert!(serde_json::to_vec(&entry).unwrap().len() < 1000);
}

#[test]
fn a_body_that_hides_its_action_is_marked() {
    for (body, fault) in [
        (RESTART, None),
        (r#"{"action":"status","ACTION":"stop"}"#, Some(BodyFault::Ambiguous)),
        (r#"{"action":"stop","data":{},"Data":{}}"#, Some(BodyFault::Ambiguous)),
        (r#"{"action":"stop"} x"#, Some(BodyFault::Unreadable)),
    ] {
        let mut bench = audited();
        bench.publish(SERVICE, request("shell", &[], body));
        assert_eq!(next(&mut bench).content.unwrap().body, fault, "{body}");
    }
}

#[test]
fn a_request_with_the_mark_of_the_fabric_is_logged_with_its_claim() {
    let mut bench = audited();
    for subject in ["mcollective.node.a", "mcollective.node.b", "choria.lifecycle.event.alive.x"] {
        bench.handle(Event::FromBroker(FromBroker {
            subject: subject.to_owned(),
            mark: Some("us.us-1".to_owned()),
            payload: request("shell", &[], RESTART),
            more: false,
            subscription: None,
        }));
    }
    let [entry] = entries(bench.wait(3)).try_into().unwrap();
    assert_eq!((entry.claimed_origin.as_deref(), entry.messages), (Some("us.us-1"), 2));
    assert_eq!(entry.nodes, ["a", "b"]);
    assert_eq!(entry.content.unwrap().action.as_deref(), Some("restart"));
    assert!(bench.sent.is_empty(), "it is not forwarded");
}

#[test]
fn requests_of_other_regions_are_logged_whether_accepted_or_refused() {
    let mut bench = audited();
    let identities = vec!["a".to_owned(), "not a name".to_owned()];
    bench.frame(0, request_frame(0, Target::Directed { identities: identities.clone() }, None));
    let entry = next(&mut bench);
    assert_eq!((entry.from, entry.messages), (Some("us".parse().unwrap()), 2));
    assert_eq!((entry.nodes, entry.refused), (identities, [(DropReason::TokenInvalid, 1)].into()));
    assert_eq!(entry.content.unwrap().caller, "choria=alice.mcollective");

    bench.frame(1, request_frame(2, Target::Broadcast { agent: "other".to_owned() }, None));
    assert_eq!(next(&mut bench).refused, [(DropReason::SubjectMismatch, 1)].into());
}

#[test]
fn answers_to_requests_that_never_existed_take_few_entries() {
    let mut bench = audited();
    let payload = golden("v1-ping.json", 1).1;
    let mut actions = Vec::new();
    for number in 0..1500 {
        let mut reply = reply_frame("us", "eu", number);
        let Body::Reply(body) = &mut reply.end.body else { panic!() };
        (body.request, body.payload) = (format!("{number:032}"), payload.clone());
        let published = bench.frame(number, reply);
        actions.extend(bench.pass(&published));
        actions.extend(published);
    }
    actions.extend((0..32).flat_map(|_| bench.wait(1)));
    let entries = entries(actions);
    let answers = entries.iter().flat_map(|entry| entry.answers.values()).sum::<u64>();
    assert_eq!((entries.len(), answers), (17, 1500));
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

    let mut later = Vec::new();
    for _ in 0..31 {
        bench.publish("mcollective.broadcast.agent.shell", Bytes::from_static(b"x"));
        later.extend(entries(bench.wait(1)));
    }
    assert_eq!(later.iter().map(|entry| entry.messages).collect::<Vec<_>>(), [31]);
}

#[test]
fn a_gateway_that_leaves_writes_the_rest_of_its_log() {
    let mut bench = audited();
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload);
    let mut actions = bench.handle(Event::Drain { grace: Duration::ZERO });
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
