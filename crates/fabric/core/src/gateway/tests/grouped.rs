//! Replies to one request, which share a frame. Each of them is accounted for separately.

use super::*;

/// Returns the reply of one of our nodes to this request of `us`.
fn answer(request: &str) -> Bytes {
    let reply = Transport::decode(golden("v1-ping.json", 1).1).unwrap();
    let federation = Federation {
        request: request.to_owned(),
        reply_to: format!("antiphon.return.us.us-1.c.0.mcollective.reply.a.{request}"),
        targets: Vec::new(),
    };
    reply.edit().federation(Some(&federation)).finish()
}

/// Returns the request id and the number of replies of each frame that was sent.
fn sent(bench: &Bench) -> Vec<(&str, u64)> {
    bench.sent.iter().map(|frame| (frame.end.body.request_id().unwrap(), frame.units())).collect()
}

#[test]
fn replies_to_one_request_share_a_frame_while_more_messages_wait() {
    let mut bench = Bench::new();
    for request in ["one", "two", "one"] {
        bench.publish_one_of_many(REPLY_SUBJECT, answer(request));
    }
    assert!(bench.sent.is_empty(), "more may come");
    bench.publish(REPLY_SUBJECT, answer("one"));
    assert_eq!(sent(&bench), [("two", 1), ("one", 3)]);
    assert_eq!((bench.created().created, bench.gateway.ledger.account().pending()), (4, 4));
    let Body::Reply(body) = &bench.sent[1].end.body else { panic!("a reply") };
    let (_, reply) = golden("v1-ping.json", 1);
    let stripped = Transport::decode(reply).unwrap().edit().federation(None).finish();
    assert!(body.payloads().all(|payload| *payload == stripped), "the nodes' bytes");
}

#[test]
fn a_single_reply_is_sent_at_once_and_a_batch_after_its_window() {
    let mut bench = Bench::new();
    bench.publish(REPLY_SUBJECT, answer("one"));
    assert_eq!(sent(&bench), [("one", 1)]);
    bench.publish_one_of_many(REPLY_SUBJECT, answer("two"));
    let due = bench.gateway.next_deadline().unwrap();
    assert!(due <= bench.now().mono + crate::delivery::request_batches::WINDOW);
    bench.wait(1);
    assert_eq!(sent(&bench), [("one", 1), ("two", 1)]);
}

#[test]
fn replies_of_a_burst_share_a_frame_although_no_more_messages_wait() {
    let mut bench = Bench::new();
    let reply = answer("one");
    for _ in 0..41 {
        bench.publish_at_once(REPLY_SUBJECT, reply.clone());
    }
    assert_eq!(sent(&bench), [("one", 1); 16], "before the burst is recognised");
    bench.wait(1);
    assert_eq!(sent(&bench)[16..], [("one", 25)]);
    bench.publish_at_once(REPLY_SUBJECT, answer("two"));
    assert_eq!(sent(&bench).last(), Some(&("two", 1)), "the burst is over");
}

#[test]
fn each_reply_of_a_frame_is_published_and_confirmed_separately() {
    let mut bench = Bench::new();
    let (_, good) = golden("v1-ping.json", 1);
    let mut frame = reply_frame("us", "eu", 7);
    let Body::Reply(reply) = &mut frame.end.body else { panic!("a reply") };
    reply.payload = good.clone();
    reply.more = vec![Bytes::from_static(b"nothing"), good.clone(), good.clone(), good];
    let actions = bench.frame(0, frame);
    assert_eq!(published(&actions).len(), 4);
    assert_eq!(dropped(&actions), [DropReason::NotTransport], "the other replies are not affected");
    assert_eq!(bench.gateway.broker.view(at(0)).unconfirmed, 4);
    for _ in 0..2 {
        let (subject, reason) = (published(&actions)[0].0.clone(), DropReason::PublishDenied);
        bench.handle(Event::PublishRefused { subject, reason });
    }
    assert_eq!(dropped(&bench.pass(&actions)), [DropReason::PublishDenied; 2]);
    assert!(bench.gateway.broker.is_quiet());
    let receipts = bench.wait(1).into_iter().find_map(|action| match action {
        Action::Link(LinkOrder::Control { message: Control::Receipts(receipts), .. }) => {
            Some(receipts.receipts)
        }
        _ => None,
    });
    let (bad, denied) = (DropReason::NotTransport, DropReason::PublishDenied);
    let wanted = [
        (8, 1, Outcome::Dropped(bad)),
        (7, 1, Outcome::Dropped(denied)),
        (9, 1, Outcome::Dropped(denied)),
        (10, 2, Outcome::Delivered),
    ];
    let wanted =
        wanted.map(|(unit, count, outcome)| Receipt { unit: UnitId(unit), count, outcome });
    assert_eq!(receipts.unwrap(), wanted);
}
