use std::sync::Arc;

use antiphon_admin::Report;
use antiphon_core::{GatewayId, MemberView};

use super::*;
use crate::console::{alarms::OpenAlarms, fabric::Frames, source::view};

fn report() -> Report {
    serde_json::from_slice(include_bytes!("../../../tests/golden/report.json")).unwrap()
}

fn member<'a>(report: &'a mut Report, name: &str) -> &'a mut MemberView {
    report.core.gateways.iter_mut().find(|member| member.gateway.as_str() == name).unwrap()
}

fn id(name: &str) -> GatewayId {
    name.parse().unwrap()
}

/// Returns the state that follows `before`, from the reports of the connected gateway and of others.
fn next(before: &Fabric, own: &Report, others: &[Report]) -> Fabric {
    let view = view(own.clone(), others.iter().cloned().map(Arc::new).collect(), Vec::new());
    let mut fabric = Fabric::new(&view, &Frames::default());
    fabric.keep_vanished_links(before, &view);
    fabric
}

fn texts(before: &Fabric, now: &Fabric) -> Vec<String> {
    between(before, now).into_iter().map(|event| event.text).collect()
}

/// Returns the report of a gateway that has neither links nor alarms.
fn isolated(name: &str) -> Report {
    let mut report = report();
    report.core.gateway = id(name);
    report.core.links.clear();
    report.core.orders.clear();
    report.core.alarms.clear();
    report
}

#[test]
fn cut_between_other_regions_is_one_event_and_keeps_the_number_of_links() {
    let mut cut = report();
    cut.core.orders.clear();
    member(&mut cut, "us-1").adjacencies.remove(&id("ap-1"));
    member(&mut cut, "ap-1").adjacencies.retain(|peer, _| !peer.as_str().starts_with("us-"));
    member(&mut cut, "us-2").adjacencies.remove(&id("ap-1"));
    let mut linked = cut.clone();
    member(&mut linked, "us-1").adjacencies.insert(id("ap-1"), 1);
    member(&mut linked, "ap-1").adjacencies.insert(id("us-1"), 1);

    let before = next(&Fabric::default(), &linked, &[]);
    let after = next(&before, &cut, &[]);

    assert_eq!(texts(&before, &after), ["ap – us: all links lost"]);
    assert_eq!(after.links.len(), before.links.len());
    assert!(texts(&after, &next(&after, &cut, &[])).is_empty());
    let unwanted = next(&after, &cut, &[isolated("ap-1"), isolated("us-1")]);
    assert!(unwanted.between("ap", "us").is_empty(), "neither end expects the link");
}

#[test]
fn links_beyond_a_cut_are_unknown() {
    let mut linked = report();
    linked.core.orders.clear();
    let mut cut = isolated("eu-1");
    member(&mut cut, "eu-1").adjacencies.clear();
    for member in &mut cut.core.gateways {
        member.route = None;
        member.adjacencies.remove(&id("eu-1"));
    }

    let before = next(&Fabric::default(), &linked, &[]);
    let texts = texts(&before, &next(&before, &cut, &[]));

    let has = |wanted: &str| texts.iter().any(|text| text == wanted);
    assert!(has("inside us: links unknown, because both ends are lost"), "{texts:?}");
    assert!(has("inside eu: all links lost"), "{texts:?}");
}

#[test]
fn forgetting_a_dead_gateway_is_no_recovery_of_its_links() {
    let mut dead = report();
    member(&mut dead, "eu-1").adjacencies.remove(&id("us-2"));
    let before = next(&Fabric::default(), &dead, &[]);
    dead.core.gateways.retain(|member| member.gateway != id("us-2"));

    assert_eq!(texts(&before, &next(&before, &dead, &[])), ["us-2 is no longer known"]);
}

#[test]
fn only_a_new_incarnation_is_a_restart() {
    let before = next(&Fabric::default(), &report(), &[]);
    let (mut expired, mut restarted) = (report(), report());
    member(&mut expired, "us-1").advert = None;
    member(&mut restarted, "us-1").advert.as_mut().unwrap().incarnation.0 += 1;

    assert!(texts(&before, &next(&before, &expired, &[])).is_empty());
    assert_eq!(texts(&before, &next(&before, &restarted, &[])), ["us-1 was restarted"]);
}

/// Returns the events of alarms in the last of these states. Each state has the gateways that report the
/// alarms of the golden report, and then those that report none.
fn alarm_events(states: &[(&[&str], &[&str])]) -> Vec<String> {
    let mut own = report();
    own.core.alarms.clear();
    let (mut open, mut events) = (OpenAlarms::default(), Vec::new());
    for (alarmed, calm) in states {
        let mut others: Vec<Report> = alarmed.iter().copied().map(isolated).collect();
        others.iter_mut().for_each(|other| other.core.alarms = report().core.alarms);
        others.extend(calm.iter().copied().map(isolated));
        events = open.take(&next(&Fabric::default(), &own, &others));
    }
    events.into_iter().map(|event| event.text).collect()
}

fn are_resolved(events: &[String]) -> bool {
    !events.is_empty() && events.iter().all(|text| text.starts_with("resolved: "))
}

#[test]
fn alarm_is_resolved_only_by_a_report() {
    assert!(are_resolved(&alarm_events(&[(&["us-1"], &[]), (&[], &["us-1"])])));
    assert_eq!(alarm_events(&[(&["us-1"], &[]), (&[], &[])]), [""; 0]);
    assert!(are_resolved(&alarm_events(&[(&["us-1"], &[]), (&[], &[]), (&[], &["us-1"])])));
}

#[test]
fn alarm_ends_although_a_dead_gateway_was_the_last_to_report_it() {
    let before: [(&[&str], &[&str]); 2] = [(&["us-1", "us-2"], &[]), (&["us-2"], &["us-1"])];
    assert_eq!(alarm_events(&before), [""; 0]);

    let events = alarm_events(&[before[0], before[1], (&[], &["us-1"])]);

    assert!(are_resolved(&events), "{events:?}");
}
