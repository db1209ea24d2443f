//! Nodes that publish a request of another region again.

use std::time::Duration;

use super::*;

const SIBLING: LinkId = LinkId(2);

fn guarded(gateway: &str) -> Config {
    let names = ["eu", "us"].map(|name| (name.to_owned(), name.parse().unwrap()));
    Config { federation: names.into(), ..config("eu", gateway) }
}

/// Links a sibling, and returns the first report to it.
fn link_sibling(bench: &mut Bench, link: LinkId, sibling: &str) -> Control {
    let adverts = vec![topology_of(sibling, "eu", bench.gateway.me.gateway.as_str())];
    report(&bench.greet_over(link, hello("eu", sibling, link.0), adverts)).unwrap()
}

/// Returns `eu-1` with a sibling that confirms reports.
fn with_sibling() -> Bench {
    let mut bench = Bench::with(guarded("eu-1"));
    link_sibling(&mut bench, SIBLING, "eu-2");
    receive(&mut bench, SIBLING, Control::ArrivedAck);
    bench
}

fn report(actions: &[Action]) -> Option<Control> {
    actions.iter().find_map(|action| match action {
        Action::Link(LinkOrder::Control { message: report @ Control::Arrived(_), .. }) => {
            Some(report.clone())
        }
        _ => None,
    })
}

fn receive(bench: &mut Bench, link: LinkId, message: Control) -> Vec<Action> {
    bench.handle(Event::Link(LinkFact::FromPeer { link, message }))
}

/// Lets a request of `us` for one node arrive.
fn arrive(bench: &mut Bench, number: u64) -> Vec<Action> {
    let target = Target::Directed { identities: vec!["n1".to_owned()] };
    bench.frame(number, request_frame(number + 1, target, None))
}

/// Publishes the same request as a broadcast. Returns the reasons for which it is dropped.
fn replay(bench: &mut Bench) -> Vec<DropReason> {
    let (subject, payload) = golden("v1-ping.json", 0);
    dropped(&bench.publish(&subject, payload))
}

#[test]
fn replay_is_refused_as_a_broadcast_and_as_a_federated_request() {
    let mut bench = Bench::with(guarded("eu-1"));
    let (_, payload) = published(&arrive(&mut bench, 0)).remove(0);
    assert_eq!(replay(&mut bench), [DropReason::Replayed]);

    let transport = Transport::decode(payload).unwrap();
    let targets = vec!["mcollective.broadcast.agent.discovery".to_owned()];
    let federation = Federation { targets, ..transport.federation().unwrap().clone() };
    let federated = transport.edit().federation(Some(&federation)).finish();
    let actions = bench.publish("choria.federation.us.federation", federated);
    assert_eq!(dropped(&actions), [DropReason::Replayed]);
    assert!(bench.sent.is_empty());
}

#[test]
fn replay_is_refused_by_a_sibling_before_the_node_has_the_request() {
    let mut bench = with_sibling();
    let actions = arrive(&mut bench, 0);
    assert!(published(&actions).is_empty());

    let mut sibling = Bench::with(guarded("eu-2"));
    link_sibling(&mut sibling, SIBLING, "eu-1");
    let answer = receive(&mut sibling, SIBLING, report(&actions).unwrap());
    let ack = Action::Link(LinkOrder::Control { link: SIBLING, message: Control::ArrivedAck });
    assert!(answer.contains(&ack));
    assert_eq!(replay(&mut sibling), [DropReason::Replayed]);
    assert_eq!(published(&receive(&mut bench, SIBLING, Control::ArrivedAck)).len(), 1);
    assert_eq!(published(&arrive(&mut bench, 1)).len(), 1, "a further copy does not wait");
}

#[test]
fn replay_is_refused_by_a_sibling_that_has_restarted() {
    let mut bench = Bench::with(guarded("eu-1"));
    arrive(&mut bench, 0);
    let report = link_sibling(&mut bench, SIBLING, "eu-2");
    for (link, reasons) in [(SIBLING, vec![DropReason::Replayed]), (LINK, vec![])] {
        let mut sibling = Bench::with(guarded("eu-2"));
        link_sibling(&mut sibling, SIBLING, "eu-1");
        receive(&mut sibling, link, report.clone());
        assert_eq!(replay(&mut sibling), reasons, "only siblings are trusted");
    }
}

#[test]
fn request_does_not_wait_for_a_sibling_of_an_earlier_release() {
    let mut bench = Bench::with(guarded("eu-1"));
    link_sibling(&mut bench, SIBLING, "eu-2");
    let actions = arrive(&mut bench, 0);
    assert_eq!((published(&actions).len(), report(&actions)), (1, None));
}

#[test]
fn request_waits_for_a_silent_sibling_only_briefly_and_only_once() {
    let mut bench = with_sibling();
    arrive(&mut bench, 0);
    assert!(bench.gateway.next_deadline() <= Some(bench.now().mono + Duration::from_millis(100)));
    assert_eq!(published(&bench.wait(1)).len(), 1);
    assert_eq!(published(&arrive(&mut bench, 1)).len(), 1);
}

#[test]
fn request_that_waits_for_a_sibling_goes_there_if_the_broker_is_lost() {
    let mut bench = with_sibling();
    arrive(&mut bench, 0);
    let actions = bench.handle(Event::BrokerDown);
    assert_eq!((published(&actions).len(), bench.sent.len()), (0, 1));
    assert!(published(&receive(&mut bench, SIBLING, Control::ArrivedAck)).is_empty());
}

#[test]
fn federated_client_reaches_other_regions_after_its_own() {
    let mut bench = Bench::with(guarded("eu-1"));
    let (_, request) = golden("v1-federated-ping.json", 0);
    let actions = bench.publish("choria.federation.eu.federation", request.clone());
    assert_eq!(published(&actions).len(), 1);
    bench.publish("choria.federation.us.federation", request);
    assert_eq!(bench.sent.len(), 1);
}

#[test]
fn region_that_sends_a_request_back_does_not_stop_its_further_copies() {
    let mut bench = Bench::with(guarded("eu-1"));
    replay(&mut bench);
    arrive(&mut bench, 0);
    assert_eq!((replay(&mut bench), bench.sent.len()), (vec![], 2));
}
