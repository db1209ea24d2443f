//! The reasons that a client gets for the regions that its request does not go to.

use antiphon_wire::reach::Unasked;

use super::{hinted::hear, *};
use crate::model::policy::{Effect, Policy};

fn reason_for_us(bench: &Bench, federations: &[&str]) -> Option<Unasked> {
    reach::ask(bench, federations).unasked.get("us").copied()
}

/// Returns `eu-1` beside a region `us` with this offer.
fn beside(offer: Offer) -> Bench {
    let mut bench = Bench::new();
    let mut advert = advert("us-1", "us", AdvertContent::Offer(offer));
    advert.draft.stamp.version = 2;
    hear(&mut bench, vec![advert]);
    bench
}

fn without_collective() -> Bench {
    beside(Offer { collectives: ["other".parse().unwrap()].into(), ..Offer::default() })
}

fn behind_export_rule() -> Bench {
    let mut bench = Bench::new();
    let mut policy = Policy::default();
    policy.export.otherwise = Effect::Deny;
    bench.handle(Event::PolicyApplied { policy: Box::new(policy) });
    bench
}

/// Stops the only gateway of `us` in order.
fn stop(mut bench: Bench) -> Bench {
    let mut left = topology_of("us-1", "us", "eu-1");
    left.draft.stamp.version = 2;
    place_of(&mut left).state = GatewayState::Left;
    hear(&mut bench, vec![left]);
    bench.handle(Event::LinkDown { link: LINK, reason: String::new() });
    bench.wait(8);
    bench
}

#[test]
fn region_that_is_asked_has_no_reason() {
    assert_eq!(reach::ask(&Bench::new(), &[]).unasked, [].into());
}

#[test]
fn unasked_region_has_the_reason_of_either_end() {
    let export = config("eu", "eu-1").export;
    let observing = Config { observe: Some(export.clone()), ..config("eu", "eu-1") };
    let other = Config { export: ["other".parse().unwrap()].into(), ..config("eu", "eu-1") };
    for (bench, reason) in [
        (without_collective(), Unasked::NotExported),
        (beside(Offer { observed: export, ..Offer::default() }), Unasked::Observed),
        (behind_export_rule(), Unasked::ExportRule),
        (Bench::with(observing), Unasked::ObservedHere),
        (Bench::with(other), Unasked::NotExportedHere),
    ] {
        assert_eq!(reach::ask(&bench, &[]).unasked, [("us".to_owned(), reason)].into());
    }
}

#[test]
fn stopped_region_is_reported_while_operators_see_it_as_lost() {
    let mut bench = stop(Bench::new());
    for (seconds, expected) in [(0, Some(Unasked::Stopped)), (300, None)] {
        bench.wait(seconds);
        let regions = bench.gateway.snapshot(bench.now()).regions;

        assert_eq!(regions.iter().any(crate::RegionView::is_lost), expected.is_some());
        assert_eq!(reason_for_us(&bench, &[]), expected);
        assert!(!reach::ask(&bench, &[]).regions.contains_key("us"), "older clients exit with 0");
    }
}

#[test]
fn stopped_region_is_not_missed_by_a_request_that_is_not_meant_for_it() {
    let federation = [("eu".to_owned(), "eu".parse().unwrap())].into();
    let federating = Bench::with(Config { federation, ..config("eu", "eu-1") });

    assert_eq!(reason_for_us(&stop(without_collective()), &[]), Some(Unasked::NotExported));
    assert_eq!(reason_for_us(&stop(behind_export_rule()), &[]), Some(Unasked::ExportRule));
    assert_eq!(reason_for_us(&stop(federating), &["eu"]), Some(Unasked::NotFederated));
}
