use std::ops::Range;

use super::*;
use crate::regions::{
    Change, Digest, MergeOutcome, Room,
    tests::{ALICE, BOB, apply, described, draft, empty, region, signers},
};

const CA: Digest = Digest([7; 32]);

/// Returns the revocation of serial numbers that have the greatest length, as those of Vault.
fn crl(serials: Range<u32>) -> Revoked {
    let serials = serials.map(|serial| format!("{serial:040x}")).collect();
    Revoked { serials: [(CA, serials)].into(), ..Revoked::default() }
}

fn night(number: u32) -> Revoked {
    crl(number..number + 1)
}

fn user(number: u32) -> Revoked {
    let mut key = [0; 32];
    key[..4].copy_from_slice(&number.to_be_bytes());
    Revoked { keys: [Digest(key)].into(), ..Revoked::default() }
}

fn entry(list: &RegionList, revoked: Revoked) -> SignedEntry {
    draft(list, "ap", Change::Revoke(revoked), ALICE)
}

/// Returns a list in which `ap` has these revocations, none of them merged.
fn list_with(revocations: impl IntoIterator<Item = Revoked>) -> RegionList {
    let mut list = empty();
    apply(&mut list, "ap", Change::Add(described("ca")), ALICE);
    let entries: Vec<_> = revocations.into_iter().map(|revoked| entry(&list, revoked)).collect();
    list.merge(entries, Source::Stored);
    list
}

/// Revokes as the command does, and returns the mergers.
fn revoke(list: &mut RegionList, revoked: Revoked) -> Vec<SignedEntry> {
    let new = [entry(list, revoked)];
    let mergers = list.mergers_to_make_room_for(&region("ap"), &new);
    let mergers: Vec<_> = mergers.into_iter().map(|merger| entry(list, merger)).collect();
    assert!(mergers.iter().all(|merger| merger.sealed.text.len() <= ENTRY_BYTES_MAX));
    assert_eq!(list.merge(new.into_iter().chain(mergers.clone()), Source::Untrusted).refused, []);
    mergers
}

fn assert_catches_up(mut behind: RegionList, list: &RegionList) {
    assert_eq!(behind.merge(list.entries_for_peers(&region("ap")), Source::Untrusted).refused, []);
    assert!(behind == *list, "the lists differ");
}

#[test]
fn merging_waits_until_the_list_is_full() {
    let mut list = list_with((0..511).map(night));
    assert_eq!(revoke(&mut list, night(511)), []);
    assert_eq!(revoke(&mut list, Revoked::gateway("ap-2".parse().unwrap(), None)), []);

    assert_eq!(revoke(&mut list, user(1)).len(), 1);

    assert!(list.entries_for_peers(&region("ap")).iter().any(|signed| signed.is_merger()));
}

#[test]
fn merged_entries_stay_revoked_and_do_not_return() {
    let full = list_with((0..512).map(night));
    let mut list = full.clone();

    revoke(&mut list, night(512));

    assert_eq!(list.all_revoked(&region("ap")), crl(0..513));
    assert!(full.entries().all(|old| list.has_entry_or_successor(old)));
    assert_eq!(list.merge(full.entries().cloned(), Source::Trusted), MergeOutcome::default());
    assert_catches_up(full, &list);
}

#[test]
fn merger_keeps_an_entry_that_it_names_but_does_not_contain() {
    let mut list = list_with([crl(0..2), user(1)]);
    let merges = list.entries().map(|signed| signed.id).collect();
    revoke(&mut list, Revoked { merges, ..night(0) });
    assert_eq!(list.entries().count(), 4);
}

#[test]
fn merger_leaves_out_lifted_entries_and_those_of_withdrawn_keys() {
    let mut list = list_with((0..10).map(night));
    let lifted = apply(&mut list, "ap", Change::Revoke(night(10)), ALICE);
    apply(&mut list, "ap", Change::Reinstate([lifted.id].into()), ALICE);
    apply(&mut list, "ap", Change::Revoke(night(11)), BOB);
    list.set_signers(signers(&[ALICE], 1));
    assert_eq!(list.plan_mergers(&region("ap"))[0].merged_revocation().serials, crl(0..10).serials);
}

#[test]
fn certificate_of_a_lifted_merger_can_be_revoked_again() {
    let mut list = list_with((0..10).map(night));
    let merger = list.plan_mergers(&region("ap"))[0].merged_revocation();
    let merger = apply(&mut list, "ap", Change::Revoke(merger), ALICE);
    apply(&mut list, "ap", Change::Reinstate([merger.id].into()), ALICE);
    revoke(&mut list, night(3));
    assert_eq!(list.all_revoked(&region("ap")), night(3));
}

#[test]
fn single_certificates_are_merged_only_if_crls_free_too_little() {
    let mut mixed = list_with((0..500).map(user).chain((0..12).map(night)));
    revoke(&mut mixed, user(500));
    assert_eq!(mixed.active_revocations(&region("ap")).count(), 502);

    let mut users = list_with((0..512).map(user));
    revoke(&mut users, night(0));
    assert_eq!(users.all_revoked(&region("ap")).keys.len(), 512);
}

#[test]
fn users_are_revoked_in_a_list_that_large_crls_have_filled() {
    let mut list = list_with((0..12).map(|part| crl(part * 2025..(part + 1) * 2025)));
    assert_eq!(
        list.revocation_space_usage(&region("ap")),
        Room { used: Room::FULL, merged: Room::FULL }
    );
    for number in 0..100 {
        revoke(&mut list, user(number));
    }
    assert_catches_up(empty(), &list);
}

#[test]
fn lifted_entries_free_their_room_when_their_key_is_replaced() {
    let mut list = list_with((0..12).map(|part| crl(part * 2025..(part + 1) * 2025)));
    let all = list.active_revocations(&region("ap")).map(|signed| signed.id).collect();
    apply(&mut list, "ap", Change::Reinstate(all), BOB);
    list.set_signers(signers(&[BOB], 1));
    assert_eq!(list.revocation_space_usage(&region("ap")), Room::default());
}

mod long {
    use super::*;

    #[test]
    fn ten_years_of_nightly_crls_leave_room() {
        const NIGHTS: u32 = 3653;
        let mut list = list_with([]);
        let mut switched_off = vec![empty()];
        for number in 0..NIGHTS {
            revoke(&mut list, night(number));
            if number % 511 == 0 {
                switched_off.push(list.clone());
            }
        }

        assert_eq!(list.all_revoked(&region("ap")), crl(0..NIGHTS));
        let room = list.revocation_space_usage(&region("ap"));
        assert!(room.merged < 50, "{room:?}");
        revoke(&mut list, user(1));
        for behind in switched_off {
            assert_catches_up(behind, &list);
        }
    }
}
