//! The rate limits that a gateway reports to clients.

use antiphon_wire::reach::{LimitUsage, Limits};

use super::{reach::question, *};
use crate::model::policy::{AnnouncedLimits, Policy, Rate, RateLimits};

const RATE: Rate = Rate { per_second: 1, burst: 5 };

fn announcing(gateway: &str, region: &str, limits: AnnouncedLimits) -> Vec<Advert> {
    let mut advert = offer_of(gateway, region);
    let AdvertContent::Offer(offer) = &mut advert.draft.content else { panic!() };
    offer.limits = limits;
    vec![topology_of(gateway, region, "eu-1"), advert]
}

/// Returns `eu-1`, whose peer in `us` announces these limits.
fn beside(limits: AnnouncedLimits) -> Bench {
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    bench.greet("us-1", "us", announcing("us-1", "us", limits));
    bench
}

fn limiting_regions() -> AnnouncedLimits {
    AnnouncedLimits::of(RateLimits { region: Some(RATE), ..RateLimits::default() })
}

fn ping(bench: &mut Bench, times: usize) {
    let (subject, payload) = golden("v1-ping.json", 0);
    for _ in 0..times {
        bench.publish(&subject, payload.clone());
    }
}

fn reported(bench: &Bench) -> Limits {
    let mut question = question(golden("v1-ping.json", 0).1, &[]);
    question.intent.caller = "choria=alice.mcollective".to_owned();
    bench.gateway.answer_reach_question(&question, bench.now()).limits.unwrap()
}

#[test]
fn region_without_a_limit_differs_from_one_that_announces_nothing() {
    assert_eq!(reported(&beside(AnnouncedLimits::Unlimited)), Limits::default());
    assert_eq!(reported(&beside(AnnouncedLimits::Unannounced)).unannounced, ["us".into()].into());
}

#[test]
fn use_of_another_regions_limit_follows_the_requests_sent_there() {
    let mut bench = beside(limiting_regions());

    ping(&mut bench, 2);

    // The time for jitter counts as a further message.
    assert_eq!(reported(&bench).regions["us"], LimitUsage { burst: 5, used: 3 });
    bench.wait(3);
    assert_eq!(reported(&bench).regions["us"].used, 0);
}

#[test]
fn siblings_share_the_rate_at_which_a_limit_refills() {
    let mut bench = beside(limiting_regions());
    let adverts = announcing("eu-2", "eu", AnnouncedLimits::Unlimited);
    bench.greet_over(LinkId(2), hello("eu", "eu-2", 5), adverts);

    ping(&mut bench, 2);
    bench.wait(3);

    assert_eq!(reported(&bench).regions["us"].used, 1);
}

#[test]
fn callers_limit_is_reported_with_its_use() {
    let mut bench = beside(AnnouncedLimits::Unlimited);
    let mut policy = Policy::default();
    policy.limits.caller = Some(RATE);
    super::policing::apply(&mut bench, policy);

    ping(&mut bench, 2);

    assert_eq!(reported(&bench).caller, Some(LimitUsage { burst: 5, used: 2 }));
}
