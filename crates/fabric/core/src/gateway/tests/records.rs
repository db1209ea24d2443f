//! Records of requests.

use super::*;
use crate::{
    RejectedMessages, RequestView, RequestsQuery,
    model::policy::{Effect, Policy},
};

fn record(bench: &Bench, request: &str) -> RequestView {
    let wanted = RequestsQuery { request: Some(request.to_owned()), after: 0, limit: 2 };
    let [view] = bench.gateway.requests(&wanted, at(bench.seconds)).requests.try_into().unwrap();
    view
}

fn id(payload: &Bytes) -> String {
    Transport::decode(payload.clone()).unwrap().request_head().unwrap().id.to_string()
}

#[test]
fn the_record_of_a_request_has_its_caller_its_units_and_its_replies() {
    let mut bench = Bench::new();
    let (subject, payload) = golden("v1-ping.json", 0);
    let request = id(&payload);
    bench.publish(&subject, payload);
    let view = record(&bench, &request);
    let asked = view.asked.unwrap();
    assert!(asked.caller.starts_with("choria="), "{asked:?}");
    assert_eq!(asked.target, subject);
    assert_eq!((view.messages, view.sent[0].region.as_str(), view.sent[0].pending), (1, "us", 1));

    let receipts = vec![Receipt { unit: UnitId(1), count: 1, outcome: Outcome::Delivered }];
    let to = "eu-1".parse().unwrap();
    let receipts = Receipts { to, incarnation: Incarnation(1), limit: 3, said_by: None, receipts };
    bench.handle(Event::Link(LinkFact::FromPeer {
        link: LINK,
        message: Control::Receipts(receipts),
    }));
    for (number, payload) in [golden("v1-ping.json", 1).1, Bytes::new()].into_iter().enumerate() {
        let mut reply = reply_frame("us", "eu", 7 + number as u64);
        let Body::Reply(body) = &mut reply.end.body else { panic!() };
        (body.request, body.payload) = (request.clone(), payload);
        bench.frame(number as u64, reply);
    }
    let view = record(&bench, &request);
    assert_eq!((view.sent[0].tally.delivered, view.sent[0].pending), (1, 0));
    assert_eq!(view.returned[0].published, 1);
    assert_eq!(view.returned[0].dropped, [(DropReason::NotTransport, 1)].into());
}

#[test]
fn the_content_of_a_request_is_shown_before_and_after_the_next_tick() {
    let mut bench = Bench::new();
    let (subject, payload) = golden("v1-ping.json", 0);
    let request = id(&payload);
    bench.publish(&subject, payload);
    let content = record(&bench, &request).content;
    assert_eq!(content.as_ref().unwrap().agent, "discovery");
    bench.handle(Event::Tick);
    assert_eq!(record(&bench, &request).content, content);
}

#[test]
fn the_record_of_a_request_has_its_rejected_messages() {
    let mut bench = Bench::new();
    let (subject, payload) = golden("v1-ping.json", 0);
    hold_nothing(&mut bench);
    bench.publish(&subject, payload.clone());
    bench.publish("mcollective.broadcast.agent.other", payload.clone());
    let view = record(&bench, &id(&payload));
    let counts = |list: &[RejectedMessages]| {
        list.iter().map(|entry| (entry.reason, entry.count)).collect::<Vec<_>>()
    };
    assert_eq!(counts(&view.refused), [(DropReason::SubjectMismatch, 1)]);
    assert_eq!(counts(&view.local), [(DropReason::NoRegion, 1)], "nothing is lost");
    assert!(view.sent.is_empty());
}

/// Lets `us` advertise that it exports no collective.
fn hold_nothing(bench: &mut Bench) {
    let mut offer = advert("us-1", "us", AdvertContent::Offer(Offer::default()));
    offer.draft.stamp.version = 2;
    hinted::hear(bench, vec![offer]);
}

#[test]
fn the_record_in_the_answering_region_has_published_requests_and_sent_replies() {
    let mut bench = Bench::new();
    let frame = request_frame(9, broadcast(), None);
    let Body::Request(body) = &frame.end.body else { panic!() };
    let request = body.request.to_string();
    bench.frame(0, frame);
    let federation = Federation {
        request: request.clone(),
        reply_to: "antiphon.return.us.us-1.c.0.mcollective.reply.a.b".to_owned(),
        targets: Vec::new(),
    };
    let reply = Transport::decode(golden("v1-ping.json", 1).1).unwrap();
    bench.publish(REPLY_SUBJECT, reply.edit().federation(Some(&federation)).finish());
    let view = record(&bench, &request);
    assert_eq!(view.asked, None, "the request did not enter the fabric here");
    let content = view.content.unwrap();
    assert_eq!((content.from.as_str(), content.agent.as_str()), ("us", "discovery"));
    assert_eq!(content.caller, "choria=alice.mcollective");
    assert_eq!((view.published[0].region.as_str(), view.published[0].count), ("us", 1));
    assert_eq!((view.answered[0].region.as_str(), view.answered[0].tally.created), ("us", 1));
}

#[test]
fn the_record_in_the_refusing_region_has_the_caller_and_the_reason() {
    let mut bench = Bench::new();
    let mut policy = Policy::default();
    policy.accept.otherwise = Effect::Deny;
    bench.handle(Event::PolicyApplied { policy: Box::new(policy) });
    let frame = request_frame(9, broadcast(), None);
    let request = frame.end.body.request_id().unwrap().to_owned();
    bench.frame(0, frame);
    let view = record(&bench, &request);
    assert_eq!(view.caller(), Some("choria=alice.mcollective"));
    let [from] = view.published.as_slice() else { panic!("{view:?}") };
    assert_eq!((from.region.as_str(), from.count), ("us", 0));
    assert_eq!(from.dropped, [(DropReason::PolicyAccept, 1)].into());
}
