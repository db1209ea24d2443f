//! Checks that changing the caller and the ttl of a request changes nothing else.

use crate::common;
use std::time::Duration;

use crate::common::Recorded;
use antiphon_wire::{CallerId, Credentials, NewSecureRequest, Request, Transport, Version};
use bytes::Bytes;

/// Returns the transport with the same request, signed again for `caller`.
fn signed_again(transport: &Transport, request: &Request, caller: &CallerId) -> Transport {
    let signed = request.renamed(caller, Duration::MAX);
    let secure = match &request.proof.credentials {
        Credentials::X509 { .. } => {
            NewSecureRequest::X509 { request: &signed, signature: b"s", pubcert: "p" }
        }
        Credentials::Jwt { .. } => {
            NewSecureRequest::Jwt { request: &signed, signature: b"s", caller: "c", signer: None }
        }
    };
    Transport::decode(transport.with_request(&secure).unwrap()).unwrap()
}

#[test]
fn every_recorded_request_changes_in_its_caller_alone() {
    let caller = CallerId::try_from("choria=a\"b<c>.us").unwrap();
    let mut versions = Vec::new();
    for recorded in common::transports().iter().filter(|one| one.is_request()) {
        let transport = recorded.transport();
        let request = transport.request().unwrap();
        let changed = signed_again(&transport, &request, &caller);
        let again = changed.request().unwrap();
        assert_eq!(again.head.caller, caller);
        assert_eq!(
            again.renamed(&request.head.caller, Duration::MAX),
            request.proof.signed,
            "{}",
            recorded.file
        );
        let mut expected = request.clone();
        expected.head.caller = caller.clone();
        expected.head.fingerprint = again.head.fingerprint;
        expected.proof = again.proof.clone();
        assert_eq!(again, expected);
        assert_eq!(changed.reply_to(), transport.reply_to());
        assert_eq!(changed.federation(), transport.federation());
        versions.push(request.head.version);
    }
    assert!(versions.contains(&Version::V1) && versions.contains(&Version::V2));
}

#[test]
fn what_we_do_not_know_stays_and_texts_that_look_like_a_caller_are_none() {
    let text = r#"{"x" : {"callerid":"x"}, "envelope" : { "new":[1, 2], "callerid" : "choria=a", "requestid":"r",
        "collective":"c","agent":"a","ttl":60,"time":1},"message":"\"callerid\":\"no\"","protocol":"choria:request:1"}"#;
    let secure = NewSecureRequest::X509 { request: text.as_bytes(), signature: b"", pubcert: "p" };
    let empty = Bytes::from_static(br#"{"headers":{},"data":"","protocol":"choria:transport:1"}"#);
    let payload = Transport::decode(empty).unwrap().with_request(&secure).unwrap();
    let request = Transport::decode(payload).unwrap().request().unwrap();
    let bob = "choria=bob.us".try_into().unwrap();
    let renamed = text.replace("\"choria=a\"", "\"choria=bob.us\"");
    assert_eq!(request.renamed(&bob, Duration::from_secs(60)), renamed.as_bytes());
    let shorter = renamed.replace("\"ttl\":60", "\"ttl\":30");
    assert_eq!(request.renamed(&bob, Duration::from_secs(30)), shorter.as_bytes());
}

#[test]
fn a_long_ttl_is_shortened_in_both_versions() {
    for recorded in common::transports().iter().filter(|one| one.is_request()) {
        let transport = recorded.transport();
        let request = transport.request().unwrap();
        let ttl_max = request.head.ttl - Duration::from_secs(1);
        let text = request.renamed(&request.head.caller, ttl_max);
        let secure = NewSecureRequest::X509 { request: &text, signature: b"s", pubcert: "p" };
        let jwt =
            NewSecureRequest::Jwt { request: &text, signature: b"s", caller: "c", signer: None };
        let secure = if request.head.version == Version::V1 { secure } else { jwt };
        let changed = Transport::decode(transport.with_request(&secure).unwrap()).unwrap();
        let mut expected = request.head.clone();
        expected.ttl = ttl_max;
        let head = changed.request().unwrap().head;
        expected.fingerprint = head.fingerprint;
        assert_eq!(head, expected, "{}", recorded.file);
    }
}

#[test]
fn a_request_is_fresh_within_its_ttl_either_way() {
    let recorded = common::transports().into_iter().find(Recorded::is_request).unwrap();
    let mut head = recorded.transport().request_head().unwrap();
    let ttl = head.ttl;
    assert!(head.is_fresh(head.time));
    assert!(!head.is_fresh(head.time + ttl) && !head.is_fresh(head.time - ttl));
    let nearly = head.time + ttl - Duration::from_millis(1);
    assert!(head.is_fresh(nearly));
    head.version = Version::V2;
    assert!(head.is_fresh(nearly));
}
