//! Entries that a gateway cannot verify, and settings that narrow the list.

use super::*;
use crate::regions::Unlisted;

const SIBLING: LinkId = LinkId(2);

fn with_sibling() -> Bench {
    let mut bench = listed();
    bench.greet_over(SIBLING, hello("eu", "eu-2", 5), vec![topology_of("eu-2", "eu", "eu-1")]);
    bench
}

/// Lets the sibling send all entries of a region.
fn sibling_sends(bench: &mut Bench, entries: &[&SignedEntry]) -> Vec<Action> {
    let region = entries[0].entry.region.clone();
    let entries = entries.iter().map(|signed| (*signed).clone().into()).collect();
    let message = Control::List(ListComparisonMessage::Entries { key: region, entries });
    bench.handle(Event::Link(LinkFact::FromPeer { link: SIBLING, message }))
}

/// Returns the drops of a request from `us-1`.
fn request(bench: &mut Bench, number: u64) -> Vec<DropReason> {
    let actions = bench.frame(number, request_frame(number + 1, broadcast(), None));
    dropped(&actions)
}

fn restrictions() -> [SignedEntry; 2] {
    let revoked = Revoked::gateway("us-1".parse().unwrap(), None);
    [Change::Remove, Change::Revoke(revoked)].map(|change| draft(&empty(), "us", change, STRANGER))
}

#[test]
fn unverifiable_restriction_of_a_sibling_stops_requests_until_the_dispute_is_ended() {
    for entry in restrictions() {
        let mut bench = with_sibling();
        let actions = sibling_sends(&mut bench, &[&entry]);
        assert!(!closes(&actions) && sent(&actions).is_empty(), "{actions:?}");
        assert_eq!(bench.gateway.region_list().entries().count(), 0);
        assert_eq!(request(&mut bench, 0), [DropReason::ShutOut]);
        assert_eq!(bench.gateway.list_disputes().regions().count(), 1);

        bench.handle(Event::Link(LinkFact::FromPeer { link: SIBLING, message: Control::Goodbye }));
        assert_eq!(request(&mut bench, 1), [DropReason::ShutOut]);

        let mut restarted = with_sibling();
        restarted
            .handle(Event::DisputesReplaced { entries: bench.gateway.list_disputes().stored() });
        // The sibling was rebuilt from an old file too.
        sibling_sends(
            &mut restarted,
            &[&draft(&empty(), "us", Change::Add(described("ca")), ALICE)],
        );
        assert_eq!(request(&mut restarted, 0), [DropReason::ShutOut]);
        restarted.handle(Event::DisputesReplaced { entries: [].into() });
        assert_eq!(request(&mut restarted, 1), []);
    }
}

#[test]
fn restriction_with_an_invented_key_from_another_region_stops_nothing() {
    for entry in restrictions() {
        let mut bench = with_sibling();
        assert!(!closes(&receive(&mut bench, entries(entry))));
        assert_eq!(request(&mut bench, 0), []);
        assert_eq!(bench.gateway.list_disputes().regions().count(), 0);
        let [found] = bench
            .gateway
            .rules
            .disagreements(at(70).mono, bench.gateway.view())
            .try_into()
            .unwrap();
        assert!(found.is_foreign_list, "it is only a warning");
        assert!(bench.gateway.refuses_entries_of(&found.gateway));

        receive(&mut bench, ListComparisonMessage::Offer { keys: Vec::new(), is_whole: true });
        assert_eq!(
            bench.gateway.rules.disagreements(at(70).mono, bench.gateway.view()),
            [],
            "the peer has dropped the key"
        );
        assert!(!bench.gateway.refuses_entries_of(&found.gateway));
    }
}

#[test]
fn gateway_whose_certificate_only_a_sibling_revokes_is_refused_until_the_dispute_is_ended() {
    let mut bench = with_sibling();
    let revoked = Revoked { hosts: ["gw.example.net".to_owned()].into(), ..Revoked::default() };
    sibling_sends(&mut bench, &[&draft(&empty(), "us", Change::Revoke(revoked), STRANGER)]);
    assert_eq!(request(&mut bench, 0), []);
    bench.handle(Event::Disputed { gateways: vec!["us-1".parse().unwrap()] });
    assert_eq!(request(&mut bench, 1), [DropReason::ShutOut]);
    bench.handle(Event::Link(LinkFact::FromPeer { link: SIBLING, message: Control::Goodbye }));
    assert_eq!(request(&mut bench, 2), [DropReason::ShutOut]);
    bench.handle(Event::DisputesReplaced { entries: [].into() });
    assert!(!request(&mut bench, 3).contains(&DropReason::ShutOut));
}

#[test]
fn disputed_entry_joins_the_list_when_its_key_is_trusted() {
    let mut bench = with_sibling();
    sibling_sends(&mut bench, &[&draft(&empty(), "ap", Change::Remove, STRANGER)]);
    bench.handle(Event::Link(LinkFact::FromPeer { link: SIBLING, message: Control::Goodbye }));
    let mut config = using_list();
    config.regions.as_mut().unwrap().signers = signers(&[ALICE, STRANGER], 1);
    bench.handle(Event::Reconfigured { config: Box::new(config) });
    assert!(bench.gateway.removed_regions().contains(&region("ap")));
    assert_eq!(bench.gateway.list_disputes().regions().count(), 0);
}

#[test]
fn restriction_that_a_sibling_has_lifted_stops_nothing() {
    let (mut bench, mut theirs) = (with_sibling(), empty());
    theirs.set_signers(signers(&[STRANGER], 1));
    let removal = apply(&mut theirs, "us", Change::Remove, STRANGER);
    sibling_sends(&mut bench, &[&removal]);
    let admission = apply(&mut theirs, "us", Change::Add(described("ca")), STRANGER);
    sibling_sends(&mut bench, &[&removal, &admission]);
    assert_eq!(request(&mut bench, 0), []);
    assert_eq!(bench.gateway.list_disputes().regions().count(), 1, "the signers still differ");
}

#[test]
fn unlisted_region_is_refused_only_if_configured_and_until_it_is_admitted() {
    let mut bench = listed();
    let mut strict = using_list();
    strict.regions.as_mut().unwrap().unlisted = Unlisted::Refuse;
    assert_eq!(bench.gateway.unlisted_regions(), [region("us")].into());
    assert!(closes(&bench.handle(Event::Reconfigured { config: Box::new(strict) })));
    assert!(closes(&link_up(&mut bench, "us", "us-1")));
    submit(&mut bench, "us", Change::Add(described("ca")));
    assert!(!closes(&link_up(&mut bench, "us", "us-1")));
}

#[test]
fn gateway_leaves_its_queue_groups_while_its_region_has_lapsed() {
    let mut bench = listed();
    submit(&mut bench, "eu", Change::Add(described("ca")));
    let mut two = using_list();
    two.regions.as_mut().unwrap().signers = signers(&[ALICE, STRANGER], 2);
    assert!(leaves(&bench.handle(Event::Reconfigured { config: Box::new(two.clone()) })));
    assert_eq!(bench.gateway.exclusion(), Some(Exclusion::Lapsed));
    bench.handle(Event::Reconfigured { config: Box::new(using_list()) });
    assert_eq!(bench.gateway.exclusion(), None);

    // A list from the configuration does not even keep such an admission.
    let entries = bench.gateway.region_list().entries_for_peers(&region("eu"));
    let started = Bench::unlinked(Config { region_entries: Some(entries), ..two });
    assert_eq!(started.gateway.exclusion(), Some(Exclusion::Lapsed));
}
