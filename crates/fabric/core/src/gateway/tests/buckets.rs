//! Messages about buckets: which are accepted, and from where a copy is updated.

use super::*;
use crate::{
    BucketMessage, BucketSource, CopiedBuckets, Creator, Priority, Stop,
    model::policy::{Effect, Policy},
};

fn buckets(send: &[&str], receive: &[(&str, &str)]) -> CopiedBuckets {
    let receive = receive.iter().map(|(name, from)| (name.parse().unwrap(), from.parse().unwrap()));
    let send = send.iter().map(|name| name.parse().unwrap());
    CopiedBuckets { send: send.collect(), receive: receive.collect() }
}

/// Returns `eu-1`, which sends `OURS`, receives `US` and `AP` from these regions, and has a link to
/// `us-1`.
fn bench(theirs: Option<CopiedBuckets>) -> Bench {
    let buckets = buckets(&["OURS"], &[("US", "us"), ("AP", "ap")]);
    let mut bench = Bench::unlinked(Config { buckets, ..config("eu", "eu-1") });
    let mut offer = offer_of("us-1", "us");
    let AdvertContent::Offer(content) = &mut offer.draft.content else { panic!() };
    (content.events, content.buckets) = (Some(Default::default()), theirs);
    let actions = bench.greet("us-1", "us", vec![topology_of("us-1", "us", "eu-1"), offer]);
    bench.pass(&actions);
    bench
}

fn message(bucket: &str, is_from_home: bool) -> BucketMessage {
    BucketMessage { bucket: bucket.parse().unwrap(), is_from_home, payload: "x".into() }
}

fn frame(from: &str, message: BucketMessage) -> Frame {
    let mut frame = reply_frame(from, "eu", 1);
    frame.end.body = Body::Bucket(message);
    frame
}

fn us_1() -> Creator {
    let (region, gateway) = ("us".parse().unwrap(), "us-1".parse().unwrap());
    Creator { region, gateway, incarnation: offer_of("us-1", "us").draft.stamp.incarnation }
}

fn is_delivered(actions: &[Action]) -> bool {
    actions.iter().any(|action| matches!(action, Action::AboutBucket { .. }))
}

fn source(bench: &Bench, bucket: &str) -> BucketSource {
    bench.gateway.bucket_source(&bucket.parse().unwrap())
}

#[test]
fn only_named_buckets_are_accepted_and_only_from_their_home() {
    for (bucket, is_from_home, is_accepted) in [
        ("US", true, true),
        ("OURS", false, true),
        ("AP", true, false),
        ("OTHER", true, false),
        ("OURS", true, false),
        ("US", false, false),
    ] {
        let actions = bench(None).frame(0, frame("us", message(bucket, is_from_home)));
        assert_eq!(is_delivered(&actions), is_accepted, "{bucket} {is_from_home}");
        assert_eq!(dropped(&actions) == [DropReason::NotAccepted], !is_accepted);
    }
}

#[test]
fn a_bucket_through_a_third_region_needs_a_signature() {
    for key in [None, Some(origin::THEIRS)] {
        let buckets = buckets(&[], &[("AP", "ap")]);
        let mut bench = origin::bench(Config { buckets, ..config("eu", "eu-1") }, key);
        let mut frame = origin::said_to_be_of("ap", key);
        frame.end.body = Body::Bucket(message("AP", true));
        assert_eq!(is_delivered(&bench.frame(0, frame)), key.is_some());
        assert_eq!(dropped(&bench.wait(2)) == [DropReason::OriginUnproved], key.is_none());
    }
}

#[test]
fn messages_about_buckets_have_the_priority_of_events() {
    let mut bench = bench(Some(CopiedBuckets::default()));
    bench.handle(Event::AboutBucket { to: us_1(), message: message("OURS", true) });
    assert_eq!(bench.sent.iter().map(Frame::priority).collect::<Vec<_>>(), [Priority::Event]);
}

#[test]
fn the_source_of_a_copy_follows_the_adverts() {
    let sending = bench(Some(buckets(&["US"], &[])));
    assert_eq!(source(&sending, "US"), BucketSource::Gateways(vec![us_1()]));
    assert_eq!(source(&sending, "AP"), BucketSource::Unreachable);
    assert_eq!(source(&bench(None), "US"), BucketSource::NotSent);
}

#[test]
fn halts_and_rules_stop_buckets_in_both_directions() {
    let stop = Stop::pair("us".parse().unwrap(), "eu".parse().unwrap());
    let mut policy = Box::<Policy>::default();
    (policy.accept.otherwise, policy.export.otherwise) = (Effect::Deny, Effect::Deny);
    for (event, expected, reasons) in [
        (order(stop), BucketSource::Halted, [DropReason::Halted; 2]),
        (
            Event::PolicyApplied { policy },
            BucketSource::Denied,
            [DropReason::PolicyAccept, DropReason::PolicyExport],
        ),
    ] {
        let mut bench = bench(Some(buckets(&["US"], &[])));
        bench.handle(event);
        assert_eq!(source(&bench, "US"), expected);
        let mut actions = bench.frame(0, frame("us", message("US", true)));
        actions.extend(bench.frame(1, frame("us", message("OURS", false))));
        assert_eq!(dropped(&actions), reasons);
        bench.handle(Event::AboutBucket { to: us_1(), message: message("OURS", true) });
        assert!(bench.sent.is_empty() && !is_delivered(&actions));
    }
}
