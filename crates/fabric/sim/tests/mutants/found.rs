//! Worlds with a malicious region that searches have found.

use crate::try_malicious;

#[test]
fn found_worlds_pass() {
    for (seed, about) in [
        (1_798_713_678, "a client repeats its search until the planned end of the run"),
        (1_798_713_686, "a hub refuses the links of a spoke, whose list then falls behind"),
        (1_798_713_696, "a malicious gateway forges a frame of a removed region"),
        (1_798_713_703, "a region reports false drops during searches"),
        (1_798_713_720, "a delivered message stays counted as dropped"),
        (1_798_713_826, "a hub refuses the links of a spoke"),
        (1_798_713_852, "a spoke of a malicious hub learns of another one"),
        (1_798_713_908, "a hub refuses the links of a spoke"),
        (1_798_771_712, "the only other region refuses a gateway that has lost its files"),
        (1_798_862_081, "a site is first reported as absent, and no route ever leads there"),
        (
            1_799_171_638,
            "a late region keeps the client listening for over 20 s without a question",
        ),
    ] {
        assert_eq!(try_malicious(seed).violations.first(), None, "seed {seed}: {about}");
    }
}

#[test]
fn claim_to_a_node_that_has_just_connected_elsewhere_is_a_known_lie() {
    let outcome = try_malicious(1_798_889_476);

    assert_eq!(outcome.violations, []);
    // The number of requests that fall into the gap depends on the timing of the world.
    let mut invariants: Vec<_> = outcome.known.iter().map(|known| known.invariant).collect();
    invariants.dedup();
    assert_eq!(invariants, ["delivery"]);
}
