//! Orders that are stored for the next start, and orders without an end.

use super::*;
use crate::{FOREVER, Order, OrderEntry, OrderGiven, Stop};

const DAY: u64 = 86_400;

fn alice() -> Stop {
    Stop::Caller { caller: "choria=alice".parse().unwrap() }
}

fn give(bench: &mut Bench, stop: Stop, is_stop: bool, lasts: Option<Duration>) -> Vec<Action> {
    let (by, reason) = ("root".to_owned(), String::new());
    let order =
        Box::new(OrderGiven { stop, is_stop, by, reason, lasts, terms: Default::default() });
    bench.handle(Event::Ordered { order })
}

fn holds(gateway: &Gateway) -> usize {
    gateway.orders().iter().filter(|view| view.holds).count()
}

/// Returns `eu-1` with these stored orders, this many seconds after the first start.
fn restarted(orders: Vec<OrderEntry>, seconds: u64) -> Bench {
    let gateway = Gateway::new(config("eu", "eu-1"), 1, at(seconds));
    let mut bench = Bench { gateway, seconds, listened: Duration::ZERO, sent: Vec::new() };
    bench.handle(Event::OrdersRestored { orders });
    bench.handle(Event::BrokerUp(broker()));
    bench.link("us-1", "us");
    bench
}

#[test]
fn stored_orders_hold_after_a_restart_until_their_end() {
    let mut bench = Bench::new();
    give(&mut bench, alice(), true, Some(FOREVER));
    give(&mut bench, Stop::Link { with: "us".parse().unwrap() }, true, None);
    let stored = bench.gateway.stored_orders();
    assert_eq!(holds(&restarted(stored.clone(), DAY).gateway), 2);
    assert_eq!(holds(&restarted(stored, 400 * DAY).gateway), 1);
}

#[test]
fn a_clock_that_starts_in_1970_loses_no_stored_order() {
    let mut bench = Bench::new();
    give(&mut bench, alice(), true, None);
    let orders = bench.gateway.stored_orders();
    let mut gateway = Gateway::new(config("eu", "eu-1"), 1, Now::default());
    gateway.handle(Event::OrdersRestored { orders: orders.clone() }, Now::default());
    assert_eq!((holds(&gateway), gateway.stored_orders()), (1, orders));
}

#[test]
fn a_clock_that_starts_far_ahead_loses_no_stored_order() {
    let mut bench = Bench::new();
    give(&mut bench, alice(), true, None);
    let orders = bench.gateway.stored_orders();
    let mut ahead = restarted(orders.clone(), 400 * DAY);
    assert_eq!((holds(&ahead.gateway), ahead.gateway.stored_orders()), (0, orders.clone()));

    let corrected = Now { unix: at(60).unix, ..at(400 * DAY + 1) };
    ahead.gateway.handle(Event::Tick, corrected);
    assert_eq!((holds(&ahead.gateway), ahead.gateway.stored_orders()), (1, orders.clone()));

    let mut right = restarted(orders, 400 * DAY);
    right.wait(DAY);
    assert_eq!(right.gateway.stored_orders(), [], "the clock has not jumped for a day");
}

#[test]
fn a_halt_returns_when_a_clock_that_was_ahead_for_long_is_corrected() {
    let mut bench = Bench::new();
    give(&mut bench, alice(), true, None);
    for (second, clock, expected) in [(1, 400 * DAY, 1), (3600, 400 * DAY, 0), (3601, 3601, 1)] {
        bench.gateway.handle(Event::Tick, Now { unix: at(clock).unix, ..at(second) });
        assert_eq!(holds(&bench.gateway), expected, "after {second} s");
    }
}

#[test]
fn a_gateway_that_was_off_for_a_year_does_not_revive_a_lifted_halt() {
    let mut bench = Bench::new();
    give(&mut bench, alice(), true, Some(FOREVER));
    let before_the_lift = bench.gateway.stored_orders();
    give(&mut bench, alice(), false, None);
    let mut stayed = restarted(bench.gateway.stored_orders(), 365 * DAY);
    let mut was_off = restarted(before_the_lift, 365 * DAY);
    let only = |bench: &Bench| bench.gateway.stored_orders().remove(0).order;
    let (lift, renewed_halt) = (only(&stayed), only(&was_off));
    stayed.handle(signed_order("eu", renewed_halt));
    was_off.handle(signed_order("eu", lift));
    assert_eq!((holds(&stayed.gateway), holds(&was_off.gateway)), (0, 0));
}

#[test]
fn the_shortened_copy_of_an_older_sibling_does_not_end_a_halt() {
    let mut bench = Bench::new();
    give(&mut bench, alice(), true, Some(FOREVER));
    let halt = Order { ends: None, ..bench.gateway.stored_orders().remove(0).order };
    let short = Order { until: at(30 * DAY).unix, ..halt.clone() };
    for copies in [[short.clone(), halt.clone()], [halt, short]] {
        let mut bench = Bench::new();
        for copy in copies {
            bench.handle(signed_order("eu", copy));
        }
        bench.wait(40 * DAY);
        assert_eq!(holds(&bench.gateway), 1);
    }
}
