//! Tests of the tables and documents of explain, requests and trace, from recorded answers.
//!
//! `UPDATE=1 cargo test --workspace --profile dev --test cli answers::` rewrites the golden files. Review the
//! difference.

use std::{fs, path::PathBuf, process::Command, time::Duration};

use antiphon_admin::{
    Answer,
    audit::{AuditEvent, AuditLine},
};
use antiphon_cli::{
    output::{render, screen::Screen, table::Table},
    resource::{
        audit::{self, Events},
        explain, requests, trace,
    },
    source::archive::Archive,
};
use antiphon_core::{
    DropReason, Explanation, PublishedView, RejectedMessages, RequestsView, Trace, VouchedView,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

mod healthy;
mod outages;

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden")
}

fn said<T: DeserializeOwned>(file: &str) -> Answer<T> {
    let text = fs::read(folder().join(file)).expect("the answer is there");
    serde_json::from_slice(&text).expect("the answer is readable")
}

/// Returns the text of a golden file. With `UPDATE=1`, writes the file first.
fn golden(name: &str, actual: &str) -> String {
    let path = folder().join(name);
    if std::env::var_os("UPDATE").is_some_and(|value| value == "1") {
        fs::write(&path, actual).expect("golden files can be written");
    }
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn check_tables(name: &str, tables: &[Table]) {
    for width in [80, 120, 160] {
        let screen = Screen { width: Some(width), colour: false };
        let drawn: Vec<_> = tables.iter().map(|table| render::table(table, screen)).collect();
        let actual = drawn.join("\n");
        if width != 120 {
            assert_eq!(actual, golden(&format!("{name}.{width}.txt"), &actual), "{name}");
        }
        for line in actual.lines() {
            assert!(line.chars().count() <= width.into(), "{name} at {width}: {line}");
        }
    }
}

fn check_document(name: &str, actual: &Value) {
    let text = golden(&format!("{name}.json"), &format!("{actual:#}\n"));
    assert_eq!(*actual, serde_json::from_str::<Value>(&text).expect("JSON"), "{name}");
}

#[test]
fn an_explanation_names_the_verdict_the_checks_and_every_region() {
    let said: Answer<Explanation> = said("explanation.json");
    let supposed = ["down:eu-us".to_owned()];
    check_tables("explain", &explain::tables(&said.content, &supposed));
    check_document("explain", &json!(explain::document(&said, &supposed)));
}

#[test]
fn an_explanation_of_many_sites_is_summarised_but_its_document_is_complete() {
    let mut said: Answer<Explanation> = said("explanation.json");
    let site =
        said.content.candidates.iter().find(|it| it.region.as_str() == "us").unwrap().clone();
    let named = |number| format!("shop-{number}").parse().unwrap();
    let sites = (1..=48).map(|n| antiphon_core::CandidateView { region: named(n), ..site.clone() });
    said.content.candidates.extend(sites);
    let regions = explain::tables(&said.content, &[]).pop().unwrap();
    assert!(regions.rows.len() < 10, "{:?}", regions.rows);
    assert!(json!(explain::document(&said, &[])).to_string().contains("\"shop-48\""));
}

/// The messages are a directed request with hints, a request that is refused early, one from a
/// federated client, and a node's reply.
#[test]
fn every_kind_of_message_is_explained() {
    for kind in ["directed", "refused", "federated", "reply"] {
        let said: Answer<Explanation> = said(&format!("explanation-{kind}.json"));
        check_tables(&format!("explain-{kind}"), &explain::tables(&said.content, &[]));
        check_document(&format!("explain-{kind}"), &json!(explain::document(&said, &[])));
    }
}

#[test]
fn requests_are_listed_and_one_is_shown_in_full() {
    let said: Answer<RequestsView> = said("records.json");
    let merged = requests::merge(std::slice::from_ref(&said), 10);
    check_tables("requests", &[requests::rows(&merged, said.at)]);
    check_tables("request", &requests::detail(&merged[0], said.at));
    check_document("requests", &json!(requests::document(&said)));
}

/// The request was recorded by the gateway where it entered and by one that published it.
#[test]
fn what_several_gateways_remember_is_put_together() {
    let here: Answer<RequestsView> = said("records.json");
    let mut there = here.clone();
    (there.gateway, there.region) = ("us-1".parse().unwrap(), "us".parse().unwrap());
    there.content.requests.truncate(1);
    let other = &mut there.content.requests[0];
    (other.asked, other.messages) = (None, 0);
    (other.sent, other.returned, other.kept_from) = (Vec::new(), Vec::new(), Vec::new());
    let dropped = [(DropReason::PolicyAccept, 1)].into();
    other.published = vec![PublishedView { region: "eu".parse().unwrap(), count: 2, dropped }];
    other.vouched = vec![VouchedView {
        region: "us".parse().unwrap(),
        caller: "choria=alice.mcollective".to_owned(),
        seen_as: "choria=alice.mcollective.eu".to_owned(),
    }];
    let merged = requests::merge(&[there, here.clone()], 2);
    assert_eq!(merged.len(), 2, "at most so many, the latest");
    assert_eq!(merged[0].parts.len(), 2);
    assert_eq!(merged[0].request.asked, here.content.requests[0].asked);
    assert_eq!(merged[0].request.sent, here.content.requests[0].sent, "nothing counts twice");
    check_tables("request-all", &requests::detail(&merged[0], here.at));
    let outcome = requests::Outcome::of(&merged[0]);
    assert!(!outcome.problems().join("").contains("policy-accept"), "the receipt decides");
}

#[test]
fn an_archive_keeps_what_was_remembered() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("incident.gz");
    let said: Answer<RequestsView> = said("records.json");
    let mut archive = Archive::new(said.gateway.clone(), Vec::new(), Vec::new());
    archive.requests = vec![said.clone()];
    archive.write(&file).expect("it is written");
    let read = |words: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
        command.args(["requests", "-o", "json", "--archive"]).arg(&file).args(words);
        let output = command.output().expect("the command starts");
        serde_json::from_slice::<Value>(&output.stdout).expect("JSON")
    };
    assert_eq!(read(&[]), json!(requests::document(&said)));
    let one = &said.content.requests[1].request;
    let found = &read(&[&one[..8], "-A"])["gateways"][0]["requests"];
    assert_eq!(
        (found.as_array().map(Vec::len), &found[0]["request"]),
        (Some(1), &one.as_str().into())
    );
}

#[test]
fn a_trace_names_every_hop_and_the_one_that_was_silent() {
    let text = fs::read(folder().join("traces.json")).expect("the traces are there");
    let traces: Vec<Trace> = serde_json::from_slice(&text).expect("the traces are readable");
    let delivery = trace::Delivery {
        identity: "n1.us.example.net".to_owned(),
        brokers: vec!["nats://localhost:4222".to_owned()],
        timeout: Duration::from_secs(2),
        took: None,
        error: None,
    };
    check_tables("trace", &trace::tables(&traces, Some(&delivery)));
    let said: Answer<RequestsView> = said("records.json");
    check_document("trace", &json!(trace::document((&said).into(), &traces, Some(&delivery))));
}

/// Two gateways share the messages of a request, and one of them was killed for a while.
#[test]
fn the_audit_logs_of_several_gateways_are_shown_as_one() {
    let lines = include_str!("../../../fabric/admin/src/audit/released.jsonl").lines().rev();
    let mut events = Events::default();
    events.read("eu".parse().unwrap(), "eu-1".parse().unwrap());
    for line in lines {
        let line: AuditLine = serde_json::from_str(line).expect("a line");
        events.add(line.clone());
        if let AuditEvent::Request(entry) = &line.event
            && entry.content.is_some()
        {
            events.add(AuditLine { gateway: "eu-2".parse().unwrap(), ..line });
        }
    }
    let again = r#"{"format":1,"timestamp":"2026-12-24T07:00:45.000Z","region":"eu","gateway":"eu-1","event":"listening"}"#;
    events.add(serde_json::from_str(again).expect("a line"));
    for line in include_str!("../../../fabric/admin/src/audit/since-0.2.0.jsonl").lines() {
        events.add(serde_json::from_str(line).expect("a line"));
    }
    let entries = events.entries();
    check_tables("audit", &[audit::rows(&entries)]);
    let said: Answer<RequestsView> = said("records.json");
    let document = audit::Document {
        header: (&said).into(),
        events: &entries,
        more: false,
        silent: &[],
        unread: &[],
    };
    check_document("audit", &json!(document));
}

/// Returns the first request of a file, as one gateway recorded it.
fn recorded(change: impl FnOnce(&mut antiphon_core::RequestView)) -> requests::Outcome {
    let mut said: Answer<RequestsView> = said("records.json");
    said.content.requests.truncate(1);
    change(&mut said.content.requests[0]);
    requests::Outcome::of(&requests::merge(&[said], 1)[0])
}

#[test]
fn a_request_that_stays_in_its_region_has_no_problem() {
    let outcome = recorded(|request| {
        (request.sent, request.returned) = (Vec::new(), Vec::new());
        request.local = vec![RejectedMessages { reason: DropReason::LocalNode, count: 3 }];
    });
    let reached: Vec<&str> = outcome.reached().map(|region| region.as_str()).collect();
    assert_eq!((reached, outcome.answers()), (vec!["eu"], 0));
    assert_eq!(outcome.problems(), Vec::<String>::new());
}

#[test]
fn the_region_that_refused_a_request_shows_the_reason() {
    let outcome = recorded(|request| {
        (request.sent, request.returned) = (Vec::new(), Vec::new());
        (request.asked, request.messages) = (None, 0);
        let dropped = [(DropReason::PolicyAccept, 1)].into();
        let from = "us".parse().unwrap();
        request.content.as_mut().unwrap().from = "us".parse().unwrap();
        request.published = vec![PublishedView { region: from, count: 0, dropped }];
    });
    assert_eq!(outcome.problems(), ["eu: refused (policy-accept)"]);
}

#[test]
fn one_federated_message_counts_all_its_nodes() {
    let mut said: Answer<RequestsView> = said("records.json");
    let request = &mut said.content.requests[0];
    request.messages = 1;
    assert_eq!(requests::nodes(request).unwrap(), "3 named nodes");
}
