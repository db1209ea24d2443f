use super::*;
use crate::policy::Follow;

fn following(follow: &Follow) -> Policy {
    Policy { follow_halts: follow.clone(), ..Policy::default() }
}

fn region(name: &str) -> RegionId {
    name.parse().unwrap()
}

fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn order(is_stop: bool, made: u64) -> Order {
    Order {
        stop: Stop::pair(region("us"), region("eu")),
        is_stop,
        by: "ops".to_owned(),
        reason: "leak".to_owned(),
        made: at(made),
        until: at(1000),
    }
}

/// Returns true if requests between `eu` and `us` are halted at a gateway of `eu`.
fn stopped(store: &mut OrderStore, follow: &Follow, seconds: u64) -> bool {
    store.review(&region("eu"), &following(follow), at(seconds));
    store.in_force().stops_pair(&region("eu"), &region("us")).is_some()
}

#[test]
fn the_newest_halt_or_resumption_of_any_region_applies() {
    let mut store = OrderStore::default();
    assert!(store.take(order(true, 10), &region("us"), at(10)));
    assert!(!store.take(order(false, 9), &region("us"), at(10)), "older");
    assert!(stopped(&mut store, &Follow::Any, 10));
    assert!(store.take(order(false, 11), &region("ap"), at(11)));
    assert!(!stopped(&mut store, &Follow::Any, 11));
    let us = Follow::Regions([region("us")].into());
    assert!(stopped(&mut store, &us, 11), "ap is not followed");
    assert_eq!(store.next_time(&order(true, 0).stop, at(5)), at(11) + Duration::from_micros(1));
}

#[test]
fn orders_of_regions_that_are_not_followed_are_only_shown() {
    let mut store = OrderStore::default();
    store.take(order(true, 10), &region("us"), at(10));
    let nobody = Follow::Regions([].into());
    assert!(!stopped(&mut store, &nobody, 10));
    let [view] = store.views(&region("eu"), &following(&nobody)).try_into().unwrap();
    assert!(!view.followed && !view.holds && view.order.is_stop);
    assert!(store.views(&region("us"), &following(&nobody))[0].holds, "our own region is followed");
}

#[test]
fn an_order_ends_by_itself_and_does_not_come_back() {
    let mut store = OrderStore::default();
    let short = Order { until: at(20), ..order(true, 10) };
    store.take(short.clone(), &region("eu"), at(10));
    assert!(stopped(&mut store, &Follow::Any, 19));
    assert_eq!(store.ends(&region("eu")), Some(at(20)));
    assert!(!stopped(&mut store, &Follow::Any, 20));
    assert_eq!(store.ends(&region("eu")), None);
    assert!(!store.take(short, &region("eu"), at(21)));
}

#[test]
fn orders_have_a_limited_duration_and_no_future_date() {
    let mut store = OrderStore::default();
    let endless = Order { until: Duration::MAX, ..order(true, 10) };
    assert!(store.take(endless, &region("us"), at(10)));
    stopped(&mut store, &Follow::Any, 10);
    assert_eq!(store.ends(&region("eu")), Some(at(10) + ORDER_LASTS_MAX));
    let later = Order { made: at(11) + AHEAD_MAX, until: Duration::MAX, ..order(false, 0) };
    assert!(!store.take(later, &region("us"), at(10)));
}

#[test]
fn the_number_of_orders_of_a_region_is_limited() {
    let mut store = OrderStore::default();
    let last = ORDERS_MAX as u64 + 1;
    for number in 0..=last {
        let caller = format!("choria=c{number}").parse().unwrap();
        let order = Order { stop: Stop::Caller { caller }, ..order(number != 5, number + 1) };
        assert!(store.take(order, &region("eu"), at(1)));
    }
    assert_eq!(store.of_region(&region("eu")).count(), ORDERS_MAX);
    store.review(&region("eu"), &following(&Follow::Any), at(1));
    assert!(
        store.in_force().stops_caller("choria=c0").is_none(),
        "the lifting order is removed first, then the oldest halt"
    );
    assert!(store.in_force().stops_caller("choria=c1").is_some());
    assert!(store.in_force().stops_caller(&format!("choria=c{last}")).is_some());
}

#[test]
fn only_the_two_ends_can_take_a_link_out_of_use() {
    let link =
        |to: &str, made| Order { stop: Stop::Link { with: region(to) }, ..order(true, made) };
    let mut store = OrderStore::default();
    store.take(link("us", 1), &region("ap"), at(1));
    store.review(&region("eu"), &following(&Follow::Any), at(1));
    assert!(
        !store.in_force().has_disabled_links(&region("us"))
            && !store.in_force().has_disabled_links(&region("ap")),
        "our region is at neither end"
    );
    store.take(link("eu", 1), &region("us"), at(1));
    store.take(link("us", 2), &region("eu"), at(2));
    let nobody = Follow::Regions([].into());
    store.review(&region("eu"), &following(&nobody), at(2));
    assert!(store.in_force().has_disabled_links(&region("us")));
    store.take(Order { is_stop: false, ..link("us", 3) }, &region("eu"), at(3));
    store.review(&region("eu"), &following(&nobody), at(3));
    assert!(store.in_force().has_disabled_links(&region("us")), "the other end has not lifted it");
    let ours = Stop::Link { with: region("us") };
    assert_eq!(store.holding(&ours, &region("eu")), Some(&region("us")));
}

#[test]
fn a_halt_applies_to_callers_with_and_without_a_kind() {
    let mut store = OrderStore::default();
    let stop = Stop::Caller { caller: "choria=alice".parse().unwrap() };
    store.take(Order { stop, ..order(true, 10) }, &region("eu"), at(10));
    store.review(&region("eu"), &following(&Follow::Any), at(10));
    let halted = |caller| store.in_force().stops_caller(caller).is_some();
    assert!(halted("choria=alice") && halted("alice"));
    assert!(!halted("up=alice") && !halted("bob"));
}
