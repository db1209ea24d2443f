//! Copies of a directed request, which cross a link once and stay in order.

use super::*;

/// Returns the payload of a directed request.
fn request() -> Bytes {
    golden("v1-rpc-directed.json", 0).1
}

fn node(number: usize) -> String {
    format!("mcollective.node.n{number}.example.net")
}

/// Returns the targets of the frames that were sent.
fn targets(bench: &Bench) -> Vec<Target> {
    let target = |frame: &Frame| match &frame.end.body {
        Body::Request(request) => request.target.clone(),
        Body::Reply(_) | Body::NodeEvent(_) | Body::Bucket(_) => panic!("{frame:?}"),
    };
    bench.sent.iter().map(target).collect()
}

fn directed(numbers: &[usize]) -> Target {
    let identity = |number: &usize| format!("n{number}.example.net");
    Target::Directed { identities: numbers.iter().map(identity).collect() }
}

#[test]
fn copies_of_a_request_share_a_frame_and_each_is_a_unit() {
    let mut bench = Bench::new();
    bench.publish_one_of_many(&node(1), request());
    bench.publish_one_of_many(&node(2), request());
    assert!(bench.sent.is_empty(), "more may come");
    bench.publish(&node(3), request());
    assert_eq!(targets(&bench), [directed(&[1, 2, 3])]);
    let Body::Request(body) = &bench.sent[0].end.body else { panic!("a request") };
    assert_eq!(body.payload, request());
    assert_eq!((bench.created().created, bench.gateway.ledger.account().pending()), (3, 3));
}

#[test]
fn gathered_copies_are_pending_for_a_client_that_asks() {
    let mut bench = Bench::new();
    bench.publish_one_of_many(&node(1), request());
    let delivery = reach::ask_about(&bench, request(), &[]).regions["us"].delivery.clone();
    assert_eq!((bench.sent.len(), delivery), (0, Some(antiphon_wire::reach::Delivery::Pending)));
}

#[test]
fn a_single_request_does_not_wait() {
    let mut bench = Bench::new();
    bench.publish(&node(1), request());
    assert_eq!(targets(&bench), [directed(&[1])]);
}

#[test]
fn a_later_message_with_the_same_reply_subject_does_not_overtake_a_batch() {
    let mut bench = Bench::new();
    bench.publish_one_of_many(&node(1), request());
    bench.publish_one_of_many("mcollective.broadcast.agent.rpcutil", request());
    bench.publish(&node(2), request());
    let broadcast = Target::Broadcast { agent: "rpcutil".to_owned() };
    assert_eq!(targets(&bench), [directed(&[1]), broadcast, directed(&[2])]);
}

#[test]
fn a_request_that_the_client_sends_twice_is_delivered_twice() {
    let mut bench = Bench::new();
    for number in [1, 2, 1] {
        bench.publish_one_of_many(&node(number), request());
    }
    bench.publish(&node(3), request());
    assert_eq!(targets(&bench), [directed(&[1, 2]), directed(&[1, 3])]);
}

#[test]
fn a_batch_is_sent_after_its_window_or_when_no_message_waits() {
    let mut bench = Bench::new();
    bench.publish_one_of_many(&node(1), request());
    let due = bench.gateway.next_deadline().unwrap();
    assert!(due <= bench.now().mono + crate::delivery::request_batches::WINDOW);
    bench.wait(1);
    assert_eq!(targets(&bench), [directed(&[1])]);

    bench.publish_one_of_many(&node(2), request());
    bench.publish("other.broadcast.agent.discovery", request());
    assert_eq!(targets(&bench)[1..], [directed(&[2])]);
}

#[test]
fn a_drain_waits_for_request_batches() {
    let mut bench = Bench::new();
    bench.publish_one_of_many(&node(1), request());
    bench.handle(Event::Drain { grace: Duration::from_secs(5) });
    bench.wait(1);
    assert_eq!(targets(&bench), [directed(&[1])]);
}

#[test]
fn a_copy_is_checked_against_its_own_subject() {
    let mut config = config("eu", "eu-1");
    config.export.insert("web".parse().unwrap());
    let mut bench = Bench::with(config);
    bench.publish_one_of_many(&node(1), request());
    let actions = bench.publish("web.node.n2.example.net", request());
    assert_eq!(dropped(&actions), [DropReason::SubjectMismatch]);
    assert_eq!(targets(&bench), [directed(&[1])]);
}

#[test]
fn a_copy_is_checked_against_the_current_configuration() {
    let mut bench = Bench::new();
    bench.publish_one_of_many(&node(1), request());
    let mut config = Box::new(bench.gateway.config.clone());
    config.limits.frame_bytes_max = request().len() as u64 - 1;
    bench.handle(Event::Reconfigured { config });
    assert_eq!(dropped(&bench.publish(&node(2), request())), [DropReason::FrameTooLarge]);
}
