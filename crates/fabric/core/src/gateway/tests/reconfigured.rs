//! A new configuration, and gateways that are no longer trusted, while the gateway runs.

use super::{hinted::reading, *};

fn reconfigure(bench: &mut Bench, change: impl FnOnce(&mut Config)) -> Vec<Action> {
    let mut config = Box::new(bench.gateway.config.clone());
    change(&mut config);
    bench.seconds += 1;
    bench.handle(Event::Reconfigured { config })
}

fn export_web(config: &mut Config) {
    config.export.insert("web".parse().unwrap());
}

fn subscribed(actions: &[Action]) -> Vec<&str> {
    let subjects = actions.iter().filter_map(|action| match action {
        Action::Subscribe { subject, .. } => Some(subject.as_str()),
        _ => None,
    });
    subjects.collect()
}

fn ended(actions: &[Action]) -> usize {
    actions.iter().filter(|action| matches!(action, Action::Unsubscribe { .. })).count()
}

#[test]
fn a_new_collective_is_subscribed_and_offered_without_touching_the_others() {
    let mut bench = Bench::new();
    let mut actions = reconfigure(&mut bench, export_web);
    actions.extend(bench.pass(&actions));
    let expected = ["web.broadcast.agent.*", "web.broadcast.service.*", "web.node.>"];
    assert_eq!((subscribed(&actions), ended(&actions)), (expected.into(), 0));
    assert!(!actions.iter().any(|action| matches!(action, Action::Ready { .. })), "it stays ready");
    let offer = bench.gateway.adverts.database().offer(&"eu-1".parse().unwrap()).unwrap();
    assert_eq!(offer.collectives.len(), 2);
    let again = reconfigure(&mut bench, |_| {});
    assert_eq!((subscribed(&again).len(), ended(&again)), (0, 0));
    let withdrawn = reconfigure(&mut bench, |config| drop(config.export.pop_last()));
    assert_eq!(ended(&withdrawn), 3);
}

#[test]
fn answers_to_earlier_requests_are_taken_after_the_reply_subject_has_changed() {
    let mut bench = Bench::new();
    let actions = reconfigure(&mut bench, |config| config.reply_template = "new.{region}".into());
    assert_eq!((subscribed(&actions), ended(&actions)), (vec!["new.eu"], 0));
    assert!(bench.gateway.broker.is_reply_subject(REPLY_SUBJECT));
    assert_eq!(ended(&bench.wait(600)), 1);
    assert!(!bench.gateway.broker.is_reply_subject(REPLY_SUBJECT));
}

#[test]
fn events_and_federation_names_change_subject_by_subject() {
    let mut bench = Bench::new();
    let name = |name: &str| (name.to_owned(), "us".parse().unwrap());
    let actions = reconfigure(&mut bench, |config| {
        config.federation = [name("a"), name("b")].into();
        config.events.send = [antiphon_wire::EventKind::Lifecycle].into();
    });
    assert!(subscribed(&actions).iter().any(|subject| subject.starts_with("choria.lifecycle")));
    let actions =
        reconfigure(&mut bench, |config| config.federation = [name("b"), name("c")].into());
    assert_eq!(
        (subscribed(&actions), ended(&actions)),
        (vec!["choria.federation.c.federation"], 1)
    );
}

#[test]
fn a_reading_that_began_before_an_export_proves_nothing_about_it() {
    let mut bench = hinted::bench();
    reconfigure(&mut bench, export_web);
    let actions = bench.handle(reading(true, &["n1.eu"]));
    assert!(!bench.gateway.hints.has_complete());
    let reads_both = |action: &Action| matches!(action, Action::ReadInterest { collectives, .. } if collectives.len() == 2);
    assert!(actions.iter().any(reads_both), "{actions:?}");
    bench.handle(reading(true, &["n1.eu"]));
    assert!(bench.gateway.hints.has_complete());
}

#[test]
fn a_new_seed_and_a_newly_listed_region_are_dialled() {
    let mut bench = Bench::with(Config { peers: Some([].into()), ..config("eu", "eu-1") });
    let dials = |actions: Vec<Action>| {
        actions.iter().filter(|action| matches!(action, Action::Dial { .. })).count()
    };
    assert_eq!(dials(bench.handle(Event::MemberSeen(testing::member("za", "za-1")))), 0);
    assert_eq!(dials(reconfigure(&mut bench, |config| config.peers = None)), 1);
    let seed = "ap-1.example.net:7440".parse().unwrap();
    assert_eq!(dials(reconfigure(&mut bench, |config| config.seeds.push(seed))), 1);
}

#[test]
fn a_distrusted_gateway_behind_another_one_gets_no_more_requests() {
    let mut bench = hinted::bench();
    let destinations = |bench: &mut Bench| {
        let (subject, payload) = golden("v1-ping.json", 0);
        bench.publish(&subject, payload);
        bench.sent.drain(..).map(|frame| frame.end.to.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(destinations(&mut bench), ["ap", "us"]);
    bench.handle(Event::Distrusted { gateways: vec!["ap-1".parse().unwrap()] });
    assert_eq!(destinations(&mut bench), ["us"]);
}
