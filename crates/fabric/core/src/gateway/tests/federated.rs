//! Clients of Choria Federation.

use super::*;

#[test]
fn a_federated_client_sees_one_more_hop_in_each_direction_than_with_choria() {
    let mut settings = config("eu", "eu-1");
    settings.federation = [("london".to_owned(), "us".parse().unwrap())].into();
    let mut bench = Bench::with(settings);
    let (_, request) = golden("v1-federated-ping.json", 0);
    bench.publish("choria.federation.london.federation", request);
    let frame = bench.sent.pop().unwrap();
    let Body::Request(body) = &frame.end.body else { panic!("{frame:?}") };
    assert_eq!(body.federated.as_deref(), Some("nats://localhost:4222"));
    let mut here = frame.clone();
    here.end.to = "eu".parse().unwrap();
    here.end.creator = reply_frame("us", "eu", 1).end.creator;
    here.hop.visited = vec!["us-1".parse().unwrap()];
    let actions = bench.frame(0, here);
    let published = Transport::decode(published(&actions)[0].1.clone()).unwrap();
    assert_eq!(published.seen_by().len(), 2);
    assert_eq!(published.seen_by()[1], ["nats://localhost:4222", "eu-1", "nats://localhost:4222"]);
    assert!(published.federation().unwrap().targets.is_empty());
    assert!(published.federation().unwrap().reply_to.starts_with("antiphon.return.us.us-1.f.0."));
}

#[test]
fn targets_outside_the_exported_collectives_are_refused_one_by_one() {
    let mut settings = config("eu", "eu-1");
    settings.federation = [("us".to_owned(), "us".parse().unwrap())].into();
    let mut bench = Bench::with(settings);
    let (_, request) = golden("v1-federated-directed.json", 0);
    let request = Transport::decode(request).unwrap();
    let mut federation = request.federation().unwrap().clone();
    federation
        .targets
        .extend(["$SYS.x", "secret.node.n1", "mcollective.reply.a.b"].map(str::to_owned));
    let payload = request.edit().federation(Some(&federation)).finish();
    let actions = bench.publish("choria.federation.us.federation", payload);
    assert_eq!(dropped(&actions), [DropReason::TargetRefused; 3]);
    assert_eq!(bench.sent[0].units(), 2, "both identities in one frame");
    assert_eq!(bench.created().created, 2);
}

#[test]
fn thousands_of_repeated_or_invalid_targets_cause_one_frame_and_few_drops() {
    let mut settings = config("eu", "eu-1");
    settings.federation = [("us".to_owned(), "us".parse().unwrap())].into();
    let mut bench = Bench::with(settings);
    let request = Transport::decode(golden("v1-federated-ping.json", 0).1).unwrap();
    let mut federation = request.federation().unwrap().clone();
    let targets = [federation.targets[0].clone(), "x".to_owned()];
    federation.targets = targets.into_iter().cycle().take(4000).collect();
    let payload = request.edit().federation(Some(&federation)).finish();
    let actions = bench.publish("choria.federation.us.federation", payload);
    assert_eq!((bench.created().created, dropped(&actions).len()), (1, 17));
    let drops = bench.gateway.ledger.drops().dropped.counts(at(0).mono);
    assert_eq!(drops.map(|(_, total, _)| total).sum::<u64>(), 3999);
}

#[test]
fn thousands_of_targets_do_not_multiply_a_large_request() {
    let mut settings = config("eu", "eu-1");
    settings.federation = [("eu".to_owned(), "eu".parse().unwrap())].into();
    let request = Transport::decode(golden("v1-federated-directed.json", 0).1).unwrap();
    let padding = "x".repeat(100_000);
    for (nodes, hop, is_published) in
        [(200, &*padding, true), (4096, "x", true), (4096, &padding, false)]
    {
        let mut bench = Bench::with(settings.clone());
        let mut federation = request.federation().unwrap().clone();
        federation.targets = (0..nodes).map(|node| format!("mcollective.node.n{node}")).collect();
        let edit = request.edit().federation(Some(&federation)).append_seen_by([hop, "a", "b"]);
        let actions = bench.publish("choria.federation.eu.federation", edit.finish());
        let expected =
            if is_published { (nodes, vec![]) } else { (0, vec![DropReason::FrameTooLarge]) };
        assert_eq!((published(&actions).len(), dropped(&actions)), expected);
    }
}
