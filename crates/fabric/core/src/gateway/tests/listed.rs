//! The list of regions: its exchange with peers, and what it excludes.

mod disputes;

use super::*;
use crate::{
    Order, Stop,
    model::regions::tests::{ALICE, STRANGER, apply, described, draft, empty, region, signers},
    regions::{
        Change, Description, Exclusion, ListComparisonMessage, ListSettings, ListedGateway,
        RegionList, Revoked, SignedEntry, Source,
    },
};

fn using_list() -> Config {
    let regions = Some(ListSettings { signers: signers(&[ALICE], 1), ..ListSettings::default() });
    Config { regions, ..config("eu", "eu-1") }
}

/// Returns `eu-1` with a list, and with a link to `us-1`, which uses one too.
fn listed() -> Bench {
    let mut bench = Bench::unlinked(using_list());
    bench.handle(Event::Listed { entries: Vec::new(), source: Source::Stored });
    bench.link("us-1", "us");
    receive(&mut bench, ListComparisonMessage::Summary(None));
    bench
}

fn receive(bench: &mut Bench, message: ListComparisonMessage) -> Vec<Action> {
    control(bench, Control::List(message))
}

fn control(bench: &mut Bench, message: Control) -> Vec<Action> {
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }))
}

fn entries(entry: SignedEntry) -> ListComparisonMessage {
    ListComparisonMessage::Entries { key: entry.entry.region.clone(), entries: vec![entry.into()] }
}

fn submit(bench: &mut Bench, name: &str, change: Change) -> Vec<Action> {
    let entry = draft(bench.gateway.region_list(), name, change, ALICE);
    bench.handle(Event::Listed { entries: vec![entry.into()], source: Source::Untrusted })
}

fn trust_changed(bench: &mut Bench, is_revoked: bool) -> Vec<Action> {
    bench.handle(Event::TrustChanged { is_revoked, vouch_for: [].into() })
}

fn sent(actions: &[Action]) -> Vec<ListComparisonMessage> {
    let messages = actions.iter().filter_map(|action| match action {
        Action::Link(LinkOrder::Control { message: Control::List(message), .. }) => Some(message),
        _ => None,
    });
    messages.cloned().collect()
}

fn closes(actions: &[Action]) -> bool {
    actions.iter().any(|action| matches!(action, Action::Link(LinkOrder::CloseLink { .. })))
}

fn leaves(actions: &[Action]) -> bool {
    actions.iter().any(|action| matches!(action, Action::Unsubscribe { .. }))
}

fn dialled(actions: &[Action]) -> Vec<String> {
    let endpoints = actions.iter().filter_map(|action| match action {
        Action::Dial {
            target: DialTarget::Member { endpoint, .. } | DialTarget::Seed { endpoint },
        } => Some(endpoint.to_string()),
        _ => None,
    });
    endpoints.collect()
}

fn at_address(gateway: &str, address: &str) -> Description {
    let listed = ListedGateway { address: Some(address.parse().unwrap()), host: None };
    Description { gateways: [(gateway.parse().unwrap(), listed)].into(), ..described("ca") }
}

fn link_up(bench: &mut Bench, region: &str, gateway: &str) -> Vec<Action> {
    bench.handle(Event::LinkUp { link: LinkId(9), peer: hello(region, gateway, 6), dialed: None })
}

/// Lets `us-1` pass on the adverts and a halt of `ap`.
fn hear_of_ap(bench: &mut Bench) {
    let stop = Stop::Collective { collective: "mcollective".parse().unwrap() };
    let (by, reason) = (String::new(), String::new());
    let order =
        Order { stop, is_stop: true, by, reason, made: at(0).unix, until: at(99).unix, ends: None };
    let adverts = vec![topology_of("ap-1", "ap", "us-1"), offer_of("ap-1", "ap")];
    control(bench, Control::Adverts { adverts, answered: false });
    bench.handle(signed_order("ap", order));
}

#[test]
fn equal_lists_cost_one_message_and_nothing_while_idle() {
    let mut bench = Bench::unlinked(using_list());
    submit(&mut bench, "eu", Change::Add(described("ca")));
    let greeting = sent(&bench.greet("us-1", "us", Vec::new()));
    let [summary @ ListComparisonMessage::Summary(Some(_))] = &*greeting else {
        panic!("{greeting:?}")
    };
    assert_eq!(sent(&receive(&mut bench, summary.clone())), []);
    assert_eq!((0..100).flat_map(|_| sent(&bench.wait(60))).count(), 0);
}

#[test]
fn peer_without_a_list_gets_no_entries_and_gateway_without_one_sends_nothing() {
    let mut bench = Bench::unlinked(using_list());
    submit(&mut bench, "eu", Change::Add(described("ca")));
    bench.link("us-1", "us");
    assert_eq!(sent(&submit(&mut bench, "us", Change::Add(described("ca")))), []);
    let mut plain = Bench::unlinked(config("eu", "eu-1"));
    assert_eq!(sent(&plain.greet("us-1", "us", Vec::new())), []);
    assert_eq!(sent(&receive(&mut plain, ListComparisonMessage::Summary(Some(1)))), []);
}

#[test]
fn gateway_fetches_a_long_list_a_few_regions_at_a_time() {
    let mut theirs = empty();
    for number in 0..20 {
        apply(&mut theirs, &format!("r{number}"), Change::Add(described("ca")), ALICE);
    }
    let mut bench = listed();
    assert_eq!(fetch(&mut bench, &theirs), [16, 4]);
    assert_eq!(
        bench.gateway.region_list().checksum_of_active_entries(),
        theirs.checksum_of_active_entries()
    );
    assert_eq!(fetch(&mut bench, &theirs), [0; 0]);
}

/// Offers a whole list, and answers the requests for it. Returns the size of each request.
fn fetch(bench: &mut Bench, list: &RegionList) -> Vec<usize> {
    let regions =
        list.regions().map(|region| (region.clone(), list.checksum_for_peers(region).unwrap()));
    let offer = ListComparisonMessage::Offer { keys: regions.collect(), is_whole: true };
    let (mut pending, mut sizes) = (sent(&receive(bench, offer)), Vec::new());
    while let Some(message) = pending.pop() {
        let ListComparisonMessage::Want(regions) = message else { continue };
        sizes.push(regions.len());
        for region in regions {
            let entries = list.entries_for_peers(&region);
            pending.extend(sent(&receive(
                bench,
                ListComparisonMessage::Entries { key: region, entries },
            )));
        }
    }
    sizes
}

#[test]
fn removed_region_learns_of_its_removal_and_then_has_no_link() {
    let mut bench = listed();
    let actions = submit(&mut bench, "us", Change::Remove);
    assert!(
        matches!(&*sent(&actions), [ListComparisonMessage::Entries { .. }]) && closes(&actions)
    );
    assert!(closes(&link_up(&mut bench, "us", "us-2")));
    bench.handle(Event::MemberSeen(testing::member("us", "us-2")));
    assert_eq!(dialled(&bench.wait(600)), [""; 0]);
    let snapshot = bench.gateway.snapshot(at(600));
    assert_eq!((snapshot.regions.len(), snapshot.links.len(), snapshot.alarms.len()), (1, 0, 0));
}

#[test]
fn removed_region_reaches_nothing_through_a_third_region() {
    let mut bench = listed();
    hear_of_ap(&mut bench);
    assert_eq!(bench.gateway.orders().len(), 1);
    submit(&mut bench, "ap", Change::Remove);
    hear_of_ap(&mut bench);
    assert_eq!(bench.gateway.orders(), []);
    assert!(!bench.gateway.adverts.database().knows(&region("ap")));
    let mut frame = request_frame(1, broadcast(), None);
    frame.end.creator = reply_frame("ap", "eu", 1).end.creator;
    assert!(published(&bench.frame(0, signed_by_ap(frame.clone()))).is_empty());
    assert_eq!(dropped(&bench.wait(2)), [DropReason::OriginUnproved], "its key is forgotten");
    // A sibling that lacks the removal may sign it in the name of our region.
    frame.origin = Some(testing::key("eu-1"));
    assert_eq!(dropped(&bench.frame(1, frame)), [DropReason::ShutOut]);
}

#[test]
fn refused_region_is_excluded_although_it_is_listed() {
    let mut bench = listed();
    submit(&mut bench, "us", Change::Add(described("ca")));
    let mut refusing = using_list();
    refusing.regions.as_mut().unwrap().refuse.insert(region("us"));
    assert!(closes(&bench.handle(Event::Reconfigured { config: Box::new(refusing) })));
    bench.handle(Event::Reconfigured { config: Box::new(using_list()) });
    assert!(!closes(&link_up(&mut bench, "us", "us-1")));
}

#[test]
fn revoked_gateway_is_excluded_and_its_sibling_is_not() {
    let mut bench = listed();
    let revoked = Revoked::gateway("us-1".parse().unwrap(), None);
    assert!(closes(&submit(&mut bench, "us", Change::Revoke(revoked))));
    assert!(closes(&link_up(&mut bench, "us", "us-1")));
    assert!(!closes(&link_up(&mut bench, "us", "us-2")));
}

#[test]
fn gateway_leaves_its_queue_groups_when_it_is_revoked_or_removed() {
    let revoked = Revoked::gateway("eu-1".parse().unwrap(), None);
    for (change, exclusion) in
        [(Change::Revoke(revoked), Exclusion::Revoked), (Change::Remove, Exclusion::Removed)]
    {
        let mut bench = listed();
        assert!(leaves(&receive(&mut bench, entries(draft(&empty(), "eu", change, ALICE)))));
        assert_eq!((bench.gateway.exclusion(), bench.gateway.is_ready()), (Some(exclusion), false));
    }
    assert!(leaves(&trust_changed(&mut listed(), true)));
}

#[test]
fn peer_cannot_forge_an_admission_or_a_removal() {
    let mut bench = listed();
    for change in [Change::Add(described("ca")), Change::Remove] {
        let actions = receive(&mut bench, entries(draft(&empty(), "ap", change, STRANGER)));
        assert!(matches!(&*actions, [Action::EntryRefused { .. }]), "{actions:?}");
    }
    assert_eq!(bench.gateway.region_list().entries().count(), 0);
}

#[test]
fn gateway_carries_nothing_until_a_sibling_has_supplied_the_whole_list() {
    let mut bench = Bench::unlinked(using_list());
    assert!(closes(&link_up(&mut bench, "us", "us-1")));
    submit(&mut bench, "ap", Change::Add(described("ca")));
    bench.link("eu-2", "eu");
    let actions = bench.wait(1);
    bench.pass(&actions);
    assert_eq!(
        (bench.gateway.exclusion(), bench.gateway.is_ready()),
        (Some(Exclusion::NoList), false)
    );
    let mut theirs = empty();
    theirs.merge([draft(&empty(), "lab", Change::Remove, STRANGER)], Source::Stored);
    fetch(&mut bench, &theirs);
    assert_eq!(bench.gateway.exclusion(), None);
    assert!(closes(&link_up(&mut bench, "lab", "lab-1")), "a removal outlasts its key");
    assert!(!closes(&link_up(&mut bench, "us", "us-1")));
    receive(&mut bench, entries(draft(&empty(), "us", Change::Remove, STRANGER)));
    assert!(
        !bench.gateway.region_list().is_removed(&region("us")),
        "only the first list is trusted"
    );
}

#[test]
fn listed_addresses_are_dialled_and_seeds_of_removed_regions_are_not() {
    let seeds = vec!["lab.example.net:7440".parse().unwrap()];
    let mut bench = Bench::unlinked(Config { seeds: seeds.clone(), ..using_list() });
    submit(&mut bench, "eu", Change::Add(described("ca")));
    submit(&mut bench, "lab", Change::Add(at_address("lab-1", "lab.example.net:7440")));
    submit(&mut bench, "lab", Change::Remove);
    let target = DialTarget::Seed { endpoint: seeds[0].clone() };
    bench.handle(Event::DialFailed { target, failure: crate::DialFailure::Abandoned });
    submit(&mut bench, "us", Change::Add(at_address("us-1", "us.example.net:7440")));
    let actions = [trust_changed(&mut bench, false), bench.wait(60)].concat();
    assert_eq!(dialled(&actions), ["us.example.net:7440"]);
}

#[test]
fn adverts_are_requested_again_after_trust_has_changed() {
    let actions = trust_changed(&mut listed(), false);
    let is_digest = |action: &Action| {
        matches!(action, Action::Link(LinkOrder::Control { message: Control::Digest(_), .. }))
    };
    assert!(actions.iter().any(is_digest));
}

#[test]
fn flood_of_summaries_gets_few_offers() {
    let mut bench = listed();
    let offers =
        (0..100).flat_map(|_| sent(&receive(&mut bench, ListComparisonMessage::Summary(None))));
    assert_eq!(offers.count(), 15);
}

#[test]
fn configured_admission_without_enough_keys_replaces_nothing() {
    let mut bench = listed();
    submit(&mut bench, "us", Change::Add(described("signed")));
    let update = Change::Update(described("unsigned"));
    let entry = draft(bench.gateway.region_list(), "us", update, STRANGER);
    let config = Config { region_entries: Some(vec![entry.into()]), ..using_list() };
    bench.handle(Event::Reconfigured { config: Box::new(config) });
    assert_eq!(
        bench.gateway.region_list().member_description(&region("us")),
        Some(&described("signed"))
    );
}

#[test]
fn member_is_expected_after_an_orderly_stop_and_not_before_it_has_joined() {
    let mut bench = listed();
    submit(&mut bench, "us", Change::Add(described("ca")));
    submit(&mut bench, "ap", Change::Add(at_address("ap-1", "ap-1.example.net:7440")));
    trust_changed(&mut bench, false);
    let mut leaving = topology_of("us-1", "us", "eu-1");
    leaving.draft.stamp.version = 2;
    place_of(&mut leaving).state = GatewayState::Draining;
    control(&mut bench, Control::Adverts { adverts: vec![leaving], answered: false });
    bench.handle(Event::LinkDown { link: LINK, reason: String::new() });
    bench.wait(101);
    bench.wait(30 * 24 * 3600);

    let view = bench.gateway.snapshot(bench.now());
    let lost = view.regions.iter().filter(|view| view.is_lost()).map(|view| view.region.as_str());
    assert_eq!((lost.collect(), view.never_joined), (vec!["us"], [region("ap")].into()));
    assert!(bench.gateway.may_forget(&region("us")).is_err());
    submit(&mut bench, "us", Change::Remove);
    assert_eq!(bench.gateway.expected_regions(), []);
}

#[test]
fn gateway_that_has_seen_no_listed_region_tells_clients_that_it_is_cut_off() {
    let mut bench = Bench::unlinked(using_list());
    bench.handle(Event::Listed { entries: Vec::new(), source: Source::Stored });
    for name in ["us", "ap"] {
        submit(&mut bench, name, Change::Add(described(name)));
    }
    trust_changed(&mut bench, false);
    assert!(reach::ask(&bench, &[]).is_cut_off);

    bench.link("us-1", "us");
    assert!(!reach::ask(&bench, &[]).is_cut_off, "ap may not be installed yet");
}

#[test]
fn gateway_without_state_learns_from_another_region_that_a_member_has_joined() {
    let mut bench = listed();
    submit(&mut bench, "us", Change::Add(described("ca")));
    submit(&mut bench, "ap", Change::Add(at_address("ap-1", "ap-1.example.net:7440")));
    trust_changed(&mut bench, false);
    let cause = crate::AbsenceCause::Stopped;
    let excused = crate::Absence { since: at(0).unix, cause, is_away: true };
    let absent = |name: &str| crate::ExpectedRegion {
        gateways: [format!("{name}-1").parse().unwrap()].into(),
        ..crate::ExpectedRegion::absent(region(name), excused, [].into())
    };
    control(&mut bench, Control::Expected(vec![absent("ap"), absent("unlisted")]));
    bench.wait(1);

    assert!(reach::ask(&bench, &[]).regions["ap"].obstacle.is_some());
    assert!(!bench.gateway.is_away(&region("ap")));
    assert_eq!(bench.gateway.absence(&region("unlisted")), None);

    bench.gateway.send_expected(LINK);
    let passed_on = bench.gateway.actions.iter().find_map(|action| match action {
        Action::Link(LinkOrder::Control { message: Control::Expected(regions), .. }) => {
            Some(regions)
        }
        _ => None,
    });
    let [ap] = passed_on.unwrap().as_slice() else { panic!("{passed_on:?}") };
    assert!(ap.absence.is_some(), "a link ends at an entry without an absence");
}

#[test]
fn member_that_was_only_refused_is_lost_for_as_long_as_it_dials() {
    let mut bench = listed();
    submit(&mut bench, "ap", Change::Add(at_address("ap-1", "ap-1.example.net:7440")));
    trust_changed(&mut bench, false);
    bench.handle(Event::RegionRefused { region: region("ap") });
    for (seconds, is_lost) in [(1, true), (300, false)] {
        bench.wait(seconds);
        let is_new = bench.gateway.snapshot(bench.now()).never_joined.contains(&region("ap"));
        assert_eq!((bench.gateway.absence(&region("ap")).is_some(), is_new), (is_lost, !is_lost));
    }
}

#[test]
fn listed_regions_get_federation_names_only_if_our_own_region_has_one() {
    for (name, is_served) in [("eu", true), ("europe", false)] {
        let federation = [(name.to_owned(), region("eu"))].into();
        let mut bench = Bench::unlinked(Config { federation, ..using_list() });
        bench.handle(Event::Listed { entries: Vec::new(), source: Source::Stored });
        bench.link("us-1", "us");
        let actions = bench.wait(60);
        bench.pass(&actions);

        let added = submit(&mut bench, "sa", Change::Add(described("sa")));

        let subscribes = added.iter().any(|action| {
            matches!(action, Action::Subscribe { subject, .. } if subject == "choria.federation.sa.federation")
        });
        assert_eq!(subscribes, is_served, "{name}");
        submit(&mut bench, "sa", Change::Remove);
        assert!(!bench.gateway.config.federation.contains_key("sa"));
    }
}
