use std::{collections::BTreeSet, time::Duration};

use proptest::prelude::*;

use super::*;
use crate::model::hash::fnv1a_of;

pub(crate) const ALICE: u8 = 1;
pub(crate) const BOB: u8 = 2;
/// A key that no gateway accepts.
pub(crate) const STRANGER: u8 = 99;

pub(crate) fn region(name: &str) -> RegionId {
    name.parse().unwrap()
}

pub(crate) fn signers(keys: &[u8], required: usize) -> Vec<Signers> {
    let keys = keys.iter().map(|key| OperatorKey([*key; 32])).collect();
    vec![Signers { keys, required, regions: None }]
}

/// Returns an entry as a driver does after it has verified the signatures of these keys.
pub(crate) fn signed(entry: Entry, keys: &[u8]) -> SignedEntry {
    let text = serde_json::to_string(&entry).unwrap();
    let mut id = [0; 32];
    id[..8].copy_from_slice(&fnv1a_of(&[text.as_bytes()]).to_be_bytes());
    let signatures = keys.iter().map(|key| (OperatorKey([*key; 32]), Signature([0; 64])));
    let sealed = SealedEntry { text, signatures: signatures.collect() };
    SignedEntry { id: Digest(id), entry, sealed }
}

pub(crate) fn described(ca: &str) -> Description {
    Description { ca: ca.to_owned(), ..Description::default() }
}

pub(crate) fn draft(list: &RegionList, name: &str, change: Change, key: u8) -> SignedEntry {
    signed(list.draft(&region(name), change, Duration::ZERO).unwrap(), &[key])
}

/// Drafts and merges a change.
pub(crate) fn apply(list: &mut RegionList, name: &str, change: Change, key: u8) -> SignedEntry {
    let entry = draft(list, name, change, key);
    assert_eq!(offer(list, &entry).changed, [region(name)].into());
    entry
}

pub(crate) fn empty() -> RegionList {
    RegionList::new(crate::testing::config("eu", "eu-1").fabric, signers(&[ALICE, BOB], 1))
}

fn with_ap() -> (RegionList, SignedEntry) {
    let mut list = empty();
    let first = apply(&mut list, "ap", Change::Add(described("first")), ALICE);
    (list, first)
}

fn offer(list: &mut RegionList, entry: &SignedEntry) -> MergeOutcome {
    list.merge([entry.clone()], Source::Untrusted)
}

fn update(ca: &str) -> Change {
    Change::Update(described(ca))
}

fn revoke(gateway: &str) -> Change {
    Change::Revoke(Revoked::gateway(gateway.parse().unwrap(), None))
}

fn ca(list: &RegionList) -> Option<&str> {
    list.member_description(&region("ap")).map(|description| description.ca.as_str())
}

fn status(list: &RegionList) -> RegionStatus {
    list.status(&region("ap")).unwrap()
}

#[test]
fn entry_needs_enough_keys_that_may_sign_for_its_region() {
    let mut list = empty();
    let mut two = signers(&[ALICE, BOB], 2);
    two[0].regions = Some([region("ap")].into());
    list.set_signers(two);
    let add = |name| list.draft(&region(name), Change::Add(described("ca")), Duration::ZERO);
    let (ap, us) = (add("ap").unwrap(), add("us").unwrap());
    let elsewhere = Entry { fabric: region("other"), ..ap.clone() };
    let mut refusal = |entry, keys| offer(&mut list, &signed(entry, keys)).refused.pop();
    let too_few = EntryRefusal::TooFewSignatures { region: region("ap"), missing: 1 };
    assert_eq!(refusal(ap.clone(), &[ALICE, STRANGER]).unwrap().1, too_few);
    assert_eq!(refusal(us, &[ALICE, BOB]).unwrap().1, EntryRefusal::NoSigner(region("us")));
    let other_fabric = EntryRefusal::OtherFabric(region("other"));
    assert_eq!(refusal(elsewhere, &[ALICE, BOB]).unwrap().1, other_fabric);
    assert_eq!(refusal(ap, &[ALICE, BOB]), None);
    assert_eq!(list.regions().collect::<Vec<_>>(), [&region("ap")]);
}

#[test]
fn old_entry_never_replaces_a_newer_one() {
    let (mut list, first) = with_ap();
    let mut old = vec![first];
    for number in 0..NAMED_MAX + 3 {
        old.push(apply(&mut list, "ap", update(&number.to_string()), ALICE));
    }
    apply(&mut list, "ap", update("last"), BOB);
    list.merge(old, Source::Untrusted);
    assert_eq!(ca(&list), Some("last"));
}

#[test]
fn first_admission_is_no_conflict_after_the_history_has_dropped_it() {
    let (mut list, first) = with_ap();
    for number in 0..NAMED_MAX + 9 {
        apply(&mut list, "ap", update(&number.to_string()), ALICE);
    }
    let concurrent = draft(&list, "ap", update("theirs"), BOB);
    apply(&mut list, "ap", update("ours"), ALICE);

    list.merge([first], Source::Trusted);
    assert_eq!((ca(&list), status(&list).conflicts), (Some("ours"), vec![]));

    offer(&mut list, &concurrent);
    assert_eq!(status(&list).conflicts.len(), 1);
}

#[test]
fn old_entry_stays_replaced_when_the_key_of_the_newer_one_is_withdrawn() {
    let (mut list, first) = with_ap();
    apply(&mut list, "ap", update("second"), BOB);
    list.set_signers(signers(&[ALICE], 1));
    assert_eq!(offer(&mut list, &first), MergeOutcome::default());
    assert_eq!((ca(&list), status(&list).state), (None, RegionState::Lapsed));
}

#[test]
fn concurrent_updates_show_a_conflict_until_the_next_change() {
    let (mut here, _) = with_ap();
    let mut there = here.clone();
    let ours = apply(&mut here, "ap", update("ours"), ALICE);
    let theirs = apply(&mut there, "ap", update("theirs"), BOB);
    let other_region = apply(&mut there, "us", Change::Add(described("us")), BOB);
    here.merge([theirs, other_region], Source::Untrusted);
    offer(&mut there, &ours);
    assert_eq!(here, there);
    assert_eq!(status(&here).conflicts.len(), 1);
    assert!(here.member_description(&region("us")).is_some());
    apply(&mut here, "ap", update("settled"), ALICE);
    assert_eq!((ca(&here), status(&here).conflicts), (Some("settled"), vec![]));
}

#[test]
fn removal_wins_over_any_number_of_concurrent_updates() {
    let (mut here, _) = with_ap();
    let mut there = here.clone();
    apply(&mut here, "ap", Change::Remove, ALICE);
    apply(&mut there, "ap", update("second"), BOB);
    let third = apply(&mut there, "ap", update("third"), BOB);
    offer(&mut here, &third);
    assert_eq!(
        (status(&here).state, status(&here).conflicts),
        (RegionState::Removed, vec![third.id])
    );
    let refused = here.draft(&region("ap"), update("again"), Duration::ZERO);
    assert_eq!(refused, Err(DraftError::Removed(region("ap"))));
}

#[test]
fn region_can_be_removed_and_added_many_times_despite_replays() {
    let (mut list, first) = with_ap();
    let mut old = vec![first];
    for round in 0..8 {
        old.push(apply(&mut list, "ap", Change::Remove, ALICE));
        list.merge(old.clone(), Source::Untrusted);
        assert_eq!(ca(&list), None);
        old.push(apply(&mut list, "ap", Change::Add(described(&round.to_string())), ALICE));
        list.merge(old.clone(), Source::Untrusted);
        assert_eq!((ca(&list), status(&list).conflicts), (Some(&*round.to_string()), vec![]));
    }
}

#[test]
fn removals_and_revocations_outlast_their_key() {
    let (mut list, first) = with_ap();
    let revocation = apply(&mut list, "ap", revoke("ap-2"), BOB);
    let removal = apply(&mut list, "ap", Change::Remove, BOB);
    list.set_signers(signers(&[ALICE], 1));
    offer(&mut list, &first);
    assert!(list.is_removed(&region("ap")) && !list.all_revoked(&region("ap")).is_empty());
    assert_eq!(status(&list).unsigned, [removal.id, revocation.id]);
    let again = [removal, revocation].map(|old| signed(old.entry, &[ALICE]));
    list.merge(again, Source::Untrusted);
    assert_eq!(status(&list).unsigned, []);
}

#[test]
fn what_a_stolen_key_has_lifted_is_in_force_again_after_its_withdrawal() {
    let (mut list, _) = with_ap();
    let revocation = apply(&mut list, "ap", revoke("ap-2"), ALICE);
    apply(&mut list, "ap", Change::Remove, ALICE);
    apply(&mut list, "ap", Change::Add(described("thief")), BOB);
    apply(&mut list, "ap", Change::Reinstate([revocation.id].into()), BOB);
    assert_eq!((ca(&list), status(&list).revocations), (Some("thief"), vec![]));
    list.set_signers(signers(&[ALICE], 1));
    assert_eq!(status(&list).state, RegionState::Removed);
    apply(&mut list, "ap", Change::Add(described("ours")), ALICE);
    assert_eq!((ca(&list), status(&list).revocations), (Some("ours"), vec![revocation.id]));
}

#[test]
fn huge_version_blocks_no_later_entry() {
    for (change, withdrawn) in
        [(update("thief"), false), (update("thief"), true), (Change::Remove, true)]
    {
        let (mut list, first) = with_ap();
        let entry = draft(&list, "ap", change, BOB).entry;
        let huge = signed(Entry { version: u64::MAX, ..entry }, &[BOB]);
        offer(&mut list, &huge);
        if withdrawn {
            list.set_signers(signers(&[ALICE], 1));
        }
        let change = if withdrawn { Change::Add } else { Change::Update };
        let second = apply(&mut list, "ap", change(described("second")), ALICE);
        apply(&mut list, "ap", update("third"), ALICE);
        list.merge([first, huge, second], Source::Untrusted);
        assert_eq!((ca(&list), status(&list).conflicts), (Some("third"), vec![]));
    }
}

#[test]
fn signer_cannot_erase_the_history_of_a_region() {
    let (mut list, first) = with_ap();
    let second = apply(&mut list, "ap", update("second"), ALICE);
    let entry = draft(&list, "ap", update("thief"), BOB).entry;
    offer(&mut list, &signed(Entry { version: 0, replaces: vec![second.id], ..entry }, &[BOB]));
    list.set_signers(signers(&[ALICE], 1));
    offer(&mut list, &first);
    assert_eq!(ca(&list), None);
}

#[test]
fn only_a_trusted_source_adds_restrictions_of_unknown_keys_and_none_adds_admissions() {
    let (list, _) = with_ap();
    let removal = draft(&list, "ap", Change::Remove, STRANGER);
    let admission = draft(&list, "us", Change::Add(described("us")), STRANGER);
    for (source, is_removed) in [(Source::Untrusted, false), (Source::Trusted, true)] {
        let mut list = list.clone();
        list.merge([removal.clone(), admission.clone()], source);
        assert_eq!(list.is_removed(&region("ap")), is_removed);
        assert_eq!(list.status(&region("us")), None);
    }
}

#[test]
fn signatures_of_strangers_leave_room_for_a_new_key() {
    let (mut list, first) = with_ap();
    let strangers: Vec<u8> = (100..116).collect();
    offer(&mut list, &signed(first.entry.clone(), &strangers));
    offer(&mut list, &signed(first.entry, &[BOB]));
    assert_eq!(list.entries().next().unwrap().sealed.signatures.len(), SIGNATURES_MAX);
    list.set_signers(signers(&[ALICE, BOB], 2));
    assert_eq!(ca(&list), Some("first"));
}

#[test]
fn full_revocations_leave_room_for_gateways_and_for_a_new_key() {
    let (mut list, _) = with_ap();
    let user =
        |name: String| Change::Revoke(Revoked { hosts: [name].into(), ..Revoked::default() });
    let junk = (0..520).map(|number| draft(&list, "ap", user(format!("x{number}")), BOB));
    let merged = list.merge(junk.collect::<Vec<_>>(), Source::Untrusted);
    let refusals: BTreeSet<_> = merged.refused.iter().map(|(_, why)| why.to_string()).collect();
    assert_eq!(refusals, [EntryRefusal::Full(region("ap")).to_string()].into());
    apply(&mut list, "ap", revoke("ap-2"), ALICE);
    list.set_signers(signers(&[ALICE], 1));
    apply(&mut list, "ap", user("alice".to_owned()), ALICE);
}

#[test]
fn revocation_cannot_end_an_admission() {
    let (mut list, first) = with_ap();
    let entry = draft(&list, "ap", revoke("ap-2"), ALICE).entry;
    offer(&mut list, &signed(Entry { replaces: vec![first.id], ..entry }, &[ALICE]));
    assert_eq!((ca(&list), status(&list).revocations.len()), (Some("first"), 1));
}

#[test]
fn single_change_is_not_a_first_list() {
    let (mut list, first) = with_ap();
    let changes = [update("second"), revoke("ap-2")].map(|it| apply(&mut list, "ap", it, ALICE));
    let is_whole = |entries: &[SignedEntry]| {
        can_serve_as_first_list(
            &entries.iter().cloned().map(Arc::new).collect::<Vec<_>>(),
            &region("ap"),
        )
    };
    assert!(is_whole(&[first]) && is_whole(&changes));
    assert!(!is_whole(&changes[..1]) && !is_whole(&changes[1..]));
}

proptest! {
    /// Three operators change a region, and learn of each other's changes only now and then.
    #[test]
    fn lists_agree_whatever_the_order_of_entries(
        steps in prop::collection::vec((0..3_usize, 0..6_u8), 1..24),
        turn in 0..24_usize,
    ) {
        let (list, first) = with_ap();
        let (mut lists, mut all) = (vec![list; 3], vec![first]);
        for (number, (at, kind)) in steps.into_iter().enumerate() {
            let name = format!("n{number}");
            let change = match kind {
                0 => Change::Remove,
                1 => Change::Add(described(&name)),
                2 => revoke(&name),
                3 => update(&name),
                _ => {
                    lists[at].merge(all.clone(), Source::Untrusted);
                    continue;
                }
            };
            if let Ok(entry) = lists[at].draft(&region("ap"), change, Duration::ZERO) {
                all.push(signed(entry, &[ALICE]));
                offer(&mut lists[at], all.last().unwrap());
            }
        }
        let mut whole = empty();
        whole.merge(all.clone(), Source::Untrusted);
        let turn = turn % all.len();
        all.rotate_left(turn);
        for list in &mut lists {
            all.iter().rev().for_each(|entry| drop(offer(list, entry)));
            prop_assert_eq!(list.checksum_of_active_entries(), whole.checksum_of_active_entries());
        }
    }
}
