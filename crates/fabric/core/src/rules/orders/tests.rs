use proptest::prelude::*;

use super::*;
use crate::{
    FOREVER, LIFT_KEPT, ORDERS_NAMED_MAX, OrderEffect,
    policy::{Follow, Halts},
};

const DAY: u64 = 86_400;
/// The time at which the tests begin.
const NOW: u64 = 1000 * DAY;

fn region(name: &str) -> RegionId {
    name.parse().unwrap()
}

fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn following(regions: &[&str]) -> Policy {
    let follow_halts = Follow::Regions(regions.iter().copied().map(region).collect());
    Policy { follow_halts, ..Policy::default() }
}

fn caller(name: &str) -> Stop {
    Stop::Caller { caller: format!("choria={name}").parse().unwrap() }
}

/// A store, with the policy and the clock of its gateway.
struct Site {
    store: OrderStore,
    policy: Policy,
    unix: u64,
}

impl Site {
    fn new(name: &str) -> Self {
        Self { store: OrderStore::new(region(name), at(NOW)), policy: Policy::default(), unix: NOW }
    }

    fn give(&mut self, stop: Stop, is_stop: bool, lasts: Option<Duration>) -> OrderEntry {
        let given = OrderGiven {
            stop,
            is_stop,
            by: "ops".into(),
            reason: String::new(),
            lasts,
            terms: Default::default(),
        };
        let mut entry =
            self.store.create_order_from_command(given, &self.policy, at(self.unix)).unwrap();
        entry.signer = Some("signer".parse().unwrap());
        self.store.restore_persisted_order(entry.clone(), &self.policy);
        self.review();
        entry
    }

    fn halt(&mut self) -> OrderEntry {
        self.give(caller("alice"), true, Some(FOREVER))
    }

    fn halt_for(&mut self, seconds: u64) -> OrderEntry {
        self.give(caller("alice"), true, Some(at(seconds)))
    }

    fn lift(&mut self) -> OrderEntry {
        self.give(caller("alice"), false, None)
    }

    fn take<'a>(&mut self, entries: impl IntoIterator<Item = &'a OrderEntry>) -> &mut Self {
        for entry in entries {
            self.store
                .add_order_from_peer(entry.clone(), &self.policy, at(self.unix))
                .1
                .unwrap_or_default();
        }
        self.review();
        self
    }

    fn review(&mut self) {
        self.store.recompute_active_orders(&self.policy, at(self.unix));
    }

    /// Lets time pass, with a link to another region and a trusted clock.
    fn run(&mut self, seconds: u64) -> &mut Self {
        let end = self.unix + seconds;
        while self.unix < end {
            self.unix = end.min(self.unix + 100 * DAY);
            self.review();
            self.store.note_no_lift_missed();
            self.store.forget_expired();
        }
        self
    }

    fn is_halted(&mut self) -> bool {
        self.review();
        self.store.active_orders().stops_caller("choria=alice").is_some()
    }

    fn shared(&self) -> Vec<OrderEntry> {
        let shared =
            self.store.shared_keys().flat_map(|key| self.store.shared_orders_with_checksums(key));
        shared
            .map(|(entry, _)| OrderEntry {
                compared: None,
                notes: OrderNotes::default(),
                ..entry.clone()
            })
            .collect()
    }
}

/// Returns an order of release 0.2.0.
fn dated(name: &str, is_stop: bool, made: Duration, until: Duration) -> OrderEntry {
    let (by, reason) = (String::new(), String::new());
    let order = Order { stop: caller("alice"), is_stop, by, reason, made, until, ends: None };
    OrderEntry::unsigned(region(name), order)
}

fn supplied_by(name: &str, entry: &OrderEntry) -> OrderEntry {
    OrderEntry { suppliers: vec![region(name)], signer: None, ..entry.clone() }
}

#[test]
fn lift_counts_where_its_region_is_followed_and_halts_are_shared() {
    let halt = Site::new("us").halt();
    let lift = Site::new("ap").take([&halt]).lift();
    let mut eu = Site::new("eu");
    assert!(eu.take([&halt]).is_halted());
    assert!(!eu.take([&lift]).is_halted());
    let shut_out = Policy { shut_out: [region("ap")].into(), ..Policy::default() };
    let separate = Policy { halts: Halts::Separate, ..Policy::default() };
    for policy in [following(&["us"]), shut_out, separate] {
        eu.policy = policy;
        assert!(eu.is_halted(), "{:?}", eu.policy);
    }
    eu.policy = Policy::default();
    eu.store.forget_orders_from(&[region("ap")].into());
    assert!(eu.is_halted(), "the lifting region was removed");
}

#[test]
fn orders_of_regions_that_are_not_followed_are_only_shown() {
    let mut eu = Site { policy: following(&[]), ..Site::new("eu") };
    let halt = Site::new("us").halt();
    assert!(!eu.take([&halt]).is_halted());
    let [view] = eu.store.views(&eu.policy).try_into().unwrap();
    assert!(!view.followed && !view.holds && view.order.is_stop);
    assert_eq!(eu.store.effect(&caller("alice"), &halt.id(), &eu.policy), OrderEffect::NotFollowed);
}

#[test]
fn lifted_halt_does_not_return_when_a_later_halt_ends() {
    let halt = Site::new("eu").halt();
    let mut us = Site::new("us");
    us.take([&halt]).lift();
    us.halt_for(3);
    assert!(us.is_halted());
    assert!(!us.run(3).is_halted());
    assert!(!us.run(2000 * DAY).take([&halt]).is_halted(), "a region that ignores us supplies it");
    assert!(!Site::new("ap").run(3).take(&us.shared()).is_halted());
}

#[test]
fn halt_with_an_end_replaces_one_without_for_good() {
    let mut eu = Site::new("eu");
    let first = eu.halt();
    eu.halt_for(10);
    assert!(!eu.run(300 * DAY).take([&first]).is_halted());
}

#[test]
fn lift_is_kept_as_long_as_its_halt_could_hold() {
    let mut eu = Site::new("eu");
    let halt = eu.halt_for(30 * DAY);
    eu.lift();
    assert!(!eu.run(29 * DAY).take([&halt]).is_halted());
    assert_eq!(eu.run(2 * DAY).store.len(), 0);
    let halt = eu.halt();
    eu.lift();
    assert!(!eu.run(LIFT_KEPT.as_secs() - 1).take([&halt]).is_halted());
    assert_eq!(eu.run(1).store.len(), 0);
}

#[test]
fn gateway_that_was_away_for_too_long_keeps_its_halts_to_itself() {
    let mut eu = Site::new("eu");
    let halt = eu.halt();
    assert_eq!(eu.run(2 * LIFT_KEPT.as_secs()).shared().len(), 1, "it has had links all the time");
    eu.unix += LIFT_KEPT.as_secs() + DAY;
    assert!(eu.is_halted() && eu.run(DAY).shared().is_empty());
    assert!(eu.store.views(&eu.policy)[0].is_outdated);
    assert_eq!(eu.take([&halt]).shared().len(), 1, "a peer still has the halt");
}

#[test]
fn our_halt_takes_effect_whatever_dates_others_have_written() {
    let ahead = at(NOW + DAY);
    let mut future = Site { unix: NOW + 9000 * DAY, ..Site::new("ap") };
    future.halt();
    let mut naming_ahead = future.lift();
    let ids =
        (0..100).map(|second| crate::OrderId { region: region("eu"), made: at(NOW + second) });
    naming_ahead.order.ends.as_mut().unwrap().orders.extend(ids);
    for theirs in
        [dated("ap", true, ahead, FOREVER), dated("ap", false, ahead, FOREVER), naming_ahead]
    {
        for policy in [Policy::default(), following(&[])] {
            let mut eu = Site { policy, ..Site::new("eu") };
            let halt = eu.take([&theirs]).halt();
            let mut us = Site::new("us");
            us.take([&theirs, &halt]);
            for site in [&eu, &us] {
                let effect = site.store.effect(&caller("alice"), &halt.id(), &site.policy);
                assert_eq!(effect, OrderEffect::InForce, "{theirs:?}");
            }
            us.lift();
            assert!(!us.is_halted());
        }
    }
}

#[test]
fn order_without_a_signature_counts_as_one_of_its_supplier() {
    let halt = Site::new("ap").halt();
    let mut eu = Site { policy: following(&["ap"]), ..Site::new("eu") };
    assert!(!eu.take([&supplied_by("us", &halt)]).is_halted());
    eu.policy = following(&["ap", "us"]);
    assert!(eu.is_halted());
    eu.store.forget_orders_from(&[region("us")].into());
    assert!(!eu.is_halted());

    let lift = Site::new("ap").take([&halt]).lift();
    for policy in [following(&["ap"]), Policy { halts: Halts::Separate, ..Policy::default() }] {
        let mut eu = Site { policy, ..Site::new("eu") };
        assert!(eu.take([&halt, &supplied_by("us", &lift)]).is_halted(), "us may have invented it");
        assert!(!eu.take([&lift]).is_halted());
    }
}

#[test]
fn renewal_of_0_2_is_the_same_halt() {
    let halt = dated("us", true, at(NOW), FOREVER);
    let renewed = dated("us", true, at(NOW) + Duration::from_micros(3), FOREVER);
    let mut eu = Site::new("eu");
    eu.take([&halt]).lift();
    assert!(!eu.take([&renewed]).is_halted());
    assert_eq!(eu.store.len(), 2);
}

#[test]
fn orders_of_0_2_end_earlier_ones_and_have_no_future_date() {
    let mut eu = Site::new("eu");
    eu.halt();
    assert!(eu.take([&dated("us", false, at(NOW - 1), FOREVER)]).is_halted());
    let future = dated("us", false, at(NOW + 1) + AHEAD_MAX, FOREVER);
    assert_eq!(
        eu.store.add_order_from_peer(future, &eu.policy, at(NOW)),
        (false, Err(OrderRefusal::Ahead))
    );
    assert!(!eu.take([&dated("us", false, at(NOW + 1), FOREVER)]).is_halted());
    assert!(eu.take([&dated("us", true, at(NOW + 2), at(NOW + 5))]).is_halted());
    assert!(!eu.run(5).is_halted(), "the short halt has not replaced the lift");
}

#[test]
fn halt_that_has_expired_here_is_a_difference_and_holds_if_the_clock_is_corrected() {
    let halt = Site::new("us").halt_for(100);
    let mut eu = Site { unix: NOW + 100, ..Site::new("eu") };
    assert_eq!(
        eu.store.add_order_from_peer(halt, &eu.policy, at(eu.unix)).1,
        Err(OrderRefusal::Expired)
    );
    assert!(!eu.is_halted() && eu.shared().is_empty());
    eu.unix = NOW;
    assert!(eu.is_halted());
}

mod slow {
    use super::*;

    #[test]
    fn lifted_halt_stays_lifted_however_many_other_halts_are_lifted() {
        let mut us = Site::new("us");
        let mut ap = Site::new("ap");
        us.take([&Site::new("eu").halt()]).lift();
        for round in 0..ORDERS_NAMED_MAX + 30 {
            us.run(2).take([&ap.run(2).halt()]).lift();
            assert!(!us.is_halted(), "round {round}");
        }
    }

    #[test]
    fn many_halts_and_lifts_of_one_matter_stay_one_order() {
        let mut eu = Site::new("eu");
        let theirs = Site::new("us").halt();
        eu.take([&theirs]);
        for _ in 0..ORDERS_NAMED_MAX {
            eu.halt();
            eu.lift();
        }
        assert_eq!((eu.is_halted(), eu.store.len()), (false, 2));
    }
}

#[test]
fn lifts_and_lifted_halts_leave_room_for_halts() {
    let (mut eu, mut us) = (Site::new("eu"), Site::new("us"));
    for number in 0..ORDERS_MAX {
        let stop = caller(&format!("c{number}"));
        let halt = eu.give(stop.clone(), true, None);
        assert_eq!(eu.store.is_at_own_order_limit(&caller("alice")), number + 1 == ORDERS_MAX);
        us.take([&halt]).give(stop, false, None);
    }
    assert!(!us.store.is_at_own_order_limit(&caller("alice")));
    assert!(!eu.take(&us.shared()).store.is_at_own_order_limit(&caller("alice")));
}

#[test]
fn region_that_floods_uses_up_only_its_own_room() {
    let mut eu = Site::new("eu");
    let halt = Site::new("ap").halt();
    let large = |number: usize| {
        let mut entry = supplied_by("us", &halt);
        (entry.order.stop, entry.sealed) = (caller(&format!("c{number}")), vec![0; 1 << 20].into());
        entry
    };
    let take = |number| eu.store.add_order_from_peer(large(number), &eu.policy, at(NOW)).1;
    let taken: Vec<_> = (0..9).map(take).collect();
    assert_eq!(taken[7..], [Ok(()), Err(OrderRefusal::Full)]);
    assert!(eu.take([&halt]).is_halted());
    eu.policy = following(&["ap"]);
    eu.review();
    let mut take = |number| eu.store.add_order_from_peer(large(number), &eu.policy, at(NOW));
    assert_eq!(take(9), (true, Ok(())), "one that stops nothing makes room");
    assert_eq!(take(0), (false, Ok(())), "the least needed one does not come back");
    assert_eq!(eu.store.len(), 9);
}

#[test]
fn orders_that_a_region_passes_on_displace_none_that_count() {
    let mut eu = Site { policy: following(&["us", "ap"]), ..Site::new("eu") };
    let own = Site::new("us").halt();
    let passed_on = supplied_by("us", &Site::new("ap").halt());
    eu.take([&own, &passed_on]);
    for number in 1..40 {
        let invented = Site { unix: NOW + number, ..Site::new("xx") }.halt();
        eu.take([&supplied_by("us", &invented)]);
    }
    let halting: Vec<_> = eu.store.regions_halting(&caller("alice")).cloned().collect();
    assert_eq!(halting, [region("ap"), region("us")]);
}

#[test]
fn refusal_is_a_fault_only_if_the_order_would_count() {
    let mut eu = Site::new("eu");
    let halt = Site::new("us").halt();
    let suppliers = (0..=SUPPLIERS_MAX).map(|number| region(&format!("r{number}"))).collect();
    let far = OrderEntry { suppliers, signer: None, ..halt.clone() };
    let take =
        |eu: &mut Site, policy| eu.store.add_order_from_peer(far.clone(), &policy, at(NOW)).1;
    assert_eq!(take(&mut eu, Policy::default()), Err(OrderRefusal::TooManySuppliers));
    assert_eq!(take(&mut eu, following(&["us"])), Ok(()));
    assert_eq!(take(eu.take([&halt]), Policy::default()), Ok(()), "a better copy is known");
}

#[test]
fn halt_after_a_lasting_lift_is_no_renewal_for_release_0_2() {
    let mut eu = Site::new("eu");
    eu.halt();
    let lift = eu.lift();
    assert!(eu.halt_for(60).order.made.as_secs() > lift.order.made.as_secs());
}

#[test]
fn order_is_confirmed_only_after_a_review() {
    let (mut eu, halt) = (Site::new("eu"), Site::new("us").halt());
    let effect = |eu: &Site| eu.store.effect(&caller("alice"), &halt.id(), &eu.policy);
    assert!(eu.store.add_order_from_peer(halt.clone(), &eu.policy, at(NOW)).0);
    assert_eq!(effect(&eu), OrderEffect::Missing);
    eu.review();
    assert_eq!(effect(&eu), OrderEffect::InForce);
}

#[test]
fn only_the_two_ends_can_take_a_link_out_of_use() {
    let link = |with: &str| Stop::Link { with: region(with) };
    let (mut eu, mut us) = (Site { policy: following(&[]), ..Site::new("eu") }, Site::new("us"));
    eu.take([&Site::new("ap").give(link("us"), true, None)]);
    let is_down = |site: &Site, with| site.store.active_orders().has_disabled_links(&region(with));
    assert!(!is_down(&eu, "us") && !is_down(&eu, "ap"), "our region is at neither end");
    let theirs = us.give(link("eu"), true, None);
    assert!(!is_down(eu.take([&supplied_by("ap", &theirs)]), "us"), "ap may have invented it");
    eu.take([&theirs]).give(link("us"), true, None);
    eu.give(link("us"), false, None);
    assert!(is_down(&eu, "us"), "the other end has not lifted it");
    assert_eq!(eu.store.active_orders().origin(&link("us")), Some(&region("us")));
}

#[test]
fn a_halt_applies_to_callers_with_and_without_a_kind() {
    let mut eu = Site::new("eu");
    eu.halt();
    let halted = |caller| eu.store.active_orders().stops_caller(caller).is_some();
    assert!(halted("choria=alice") && halted("alice"));
    assert!(!halted("up=alice") && !halted("bob"));
}

/// One command of an operator.
#[derive(Clone, Debug)]
struct Command {
    /// One of two gateways in each of three regions.
    gateway: usize,
    /// The error of its clock, in seconds.
    skew: i64,
    /// The earlier orders that it has got, as bits.
    knows: u16,
    /// The duration of a halt; `None` for a lift.
    lasts: Option<Duration>,
    is_of_0_2: bool,
    /// True if an unsigned copy travels too.
    is_copied: bool,
}

fn command() -> impl Strategy<Value = Command> {
    let skew = prop_oneof![Just(0), -80_000..80_000_i64, Just(-900 * 86_400), Just(900 * 86_400)];
    let lasts =
        prop_oneof![Just(None), Just(Some(FOREVER)), (1..9999_u64).prop_map(|it| Some(at(it)))];
    (0..6_usize, skew, any::<u16>(), lasts, prop::bool::weighted(0.2), prop::bool::weighted(0.2))
        .prop_map(|(gateway, skew, knows, lasts, is_of_0_2, is_copied)| Command {
            gateway,
            skew,
            knows,
            lasts,
            is_of_0_2,
            is_copied,
        })
}

/// Returns all orders that these commands produce.
fn history(commands: Vec<Command>) -> Vec<OrderEntry> {
    let mut sites: Vec<_> = ["eu", "us", "ap"].repeat(2).into_iter().map(Site::new).collect();
    let mut all: Vec<OrderEntry> = Vec::new();
    for (second, command) in (0..).zip(commands) {
        let site = &mut sites[command.gateway];
        site.unix = NOW.saturating_add_signed(second + command.skew);
        let known = all.iter().enumerate().filter(|(at, _)| command.knows >> (at % 16) & 1 == 1);
        site.take(known.map(|(_, entry)| entry));
        let mut entry = site.give(caller("alice"), command.lasts.is_some(), command.lasts);
        entry.order.ends.take_if(|_| command.is_of_0_2);
        all.extend(command.is_copied.then(|| supplied_by("sa", &entry)));
        all.push(entry);
    }
    all
}

proptest! {
    #[test]
    fn any_orders_in_any_order_give_the_same_result(
        (all, shuffled) in prop::collection::vec(command(), 1..12).prop_map(history).prop_flat_map(
            |all| (Just(all.clone()), Just([all.clone(), all].concat()).prop_shuffle()),
        ),
        cut in 0..40_usize,
    ) {
        let separate = Policy { halts: Halts::Separate, ..Policy::default() };
        for policy in [Policy::default(), following(&["us"]), separate] {
            let site = || Site { policy: policy.clone(), unix: NOW + 20, ..Site::new("eu") };
            let (mut in_order, mut first, mut second) = (site(), site(), site());
            in_order.take(&all);
            // One gateway gets a part, and another one the rest together with the file of the first.
            let (part, rest) = shuffled.split_at(cut.min(shuffled.len()));
            first.take(part).store.orders_to_persist().into_iter().for_each(|entry| second.store.restore_persisted_order(entry, &second.policy));
            second.take(rest);
            prop_assert_eq!(second.shared(), in_order.shared());
            prop_assert_eq!(second.store.active_orders(), in_order.store.active_orders());
        }
    }
}
