//! Spokes: whose notice a gateway accepts, and what a hub refuses and reports.

use super::*;
use crate::{
    Order, OrderError, OrderGiven, OrderTerms, SpokeNotice, Spokes, Stop,
    policy::{Follow, Policy},
};

const OTHER: LinkId = LinkId(2);

fn spokes(patterns: &[&str]) -> Spokes {
    let regions = patterns.iter().map(|text| text.parse().unwrap()).collect();
    Spokes { regions, ..Spokes::default() }
}

fn receive(bench: &mut Bench, link: LinkId, message: Control) -> Vec<Action> {
    bench.handle(Event::Link(LinkFact::FromPeer { link, message }))
}

fn notify(bench: &mut Bench, link: LinkId, patterns: &[&str]) {
    let notice = SpokeNotice { spokes: spokes(patterns), ..SpokeNotice::default() };
    receive(bench, link, Control::Spokes(notice));
}

/// Returns `eu-1`, which has links with its seeds `hub-1` and `dc-1`, and has heard of `ap`.
fn site() -> Bench {
    site_with(&[(LINK, "hub"), (OTHER, "dc")])
}

/// Returns the same with only these links. The other seed is silent.
fn site_with(links: &[(LinkId, &str)]) -> Bench {
    let mut config = config("eu", "eu-1");
    config.seeds = ["hub-1:7440", "dc-1:7440"].map(|seed| seed.parse().unwrap()).into();
    let mut bench = Bench::unlinked(config.clone());
    for ((link, region), endpoint) in links.iter().copied().zip(config.seeds) {
        let (peer, dialed) =
            (hello(region, &format!("{region}-1"), 5), Some(DialTarget::Seed { endpoint }));
        bench.handle(Event::LinkUp { link, peer, dialed });
        receive(&mut bench, link, Control::Digest(Vec::new()));
    }
    let adverts = vec![topology_of("ap-1", "ap", "hub-1"), offer_of("ap-1", "ap")];
    receive(&mut bench, LINK, Control::Adverts { adverts, answered: true });
    bench
}

fn knows_ap(bench: &Bench) -> bool {
    let regions = bench.gateway.snapshot(at(bench.seconds)).regions;
    regions.iter().any(|view| view.region.as_str() == "ap")
}

#[test]
fn spoke_forgets_another_only_if_all_seeds_agree() {
    let mut bench = site();
    notify(&mut bench, LINK, &["eu", "ap"]);
    assert!(knows_ap(&bench), "one seed names no spokes");
    notify(&mut bench, OTHER, &["eu"]);
    assert!(knows_ap(&bench), "one seed does not name ap");
    notify(&mut bench, OTHER, &["eu", "a*"]);
    assert!(!knows_ap(&bench));
    let actions = bench.handle(Event::MemberSeen(testing::member("ap", "ap-1")));
    assert!(!knows_ap(&bench), "{actions:?}");
}

#[test]
fn spoke_refuses_the_links_of_another_only_if_all_seeds_agree() {
    let mut bench = site();
    let closes = |actions: Vec<Action>| {
        let link = LinkId(3);
        let reason = "both regions are spokes".to_owned();
        actions.contains(&Action::Link(LinkOrder::CloseLink { link, reason }))
    };
    let up = Event::LinkUp { link: LinkId(3), peer: hello("ap", "ap-1", 5), dialed: None };
    notify(&mut bench, LINK, &["eu", "ap"]);
    assert!(!closes(bench.handle(up.clone())));
    let notice = SpokeNotice { spokes: spokes(&["eu", "ap"]), ..SpokeNotice::default() };
    assert!(closes(receive(&mut bench, OTHER, Control::Spokes(notice))), "the link that is up");
    assert!(closes(bench.handle(up)), "a new link");
}

#[test]
fn spoke_notice_of_another_peer_than_a_seed_is_not_followed() {
    let mut bench = Bench::with(config("eu", "eu-1"));
    notify(&mut bench, LINK, &["eu", "ap"]);
    assert!(!bench.gateway.is_apart(&"ap".parse().unwrap()));
}

/// Passes a halt of the hub to a gateway. Returns the command that lifts it.
fn halt_by_hub(bench: &mut Bench) -> OrderGiven {
    let stop = Stop::Collective { collective: "mcollective".parse().unwrap() };
    let (by, reason) = ("root".to_owned(), "leak".to_owned());
    let lift = OrderGiven {
        stop: stop.clone(),
        is_stop: false,
        by: by.clone(),
        reason: reason.clone(),
        lasts: None,
        terms: Default::default(),
    };
    let order = Order {
        stop,
        is_stop: true,
        by,
        reason,
        made: at(0).unix,
        until: at(100).unix,
        ends: None,
    };
    bench.handle(signed_order("hub", order));
    lift
}

#[test]
fn site_cannot_lift_the_halt_of_a_hub_while_another_seed_is_silent() {
    let mut bench = site_with(&[(LINK, "hub")]);
    let lift = halt_by_hub(&mut bench);

    notify(&mut bench, LINK, &["eu", "ap"]);

    assert!(knows_ap(&bench), "one seed alone separates no regions");
    assert!(matches!(bench.gateway.may_order(&lift), Err(OrderError::AtSpoke(..))));
    let lift = OrderGiven { terms: OrderTerms::IssuedBy("hub".parse().unwrap()), ..lift };
    assert!(matches!(bench.gateway.may_order(&lift), Err(OrderError::AtSpoke(..))));
}

#[test]
fn halt_that_another_site_has_lifted_returns_when_the_seeds_name_both_as_spokes() {
    let mut bench = site();
    let OrderGiven { stop, by, reason, .. } = halt_by_hub(&mut bench);
    let (made, until) = (at(1).unix, at(100).unix);
    let lift = Order { stop, is_stop: false, by, reason, made, until, ends: None };
    let is_halted = |bench: &Bench| bench.gateway.orders().iter().any(|view| view.holds);
    bench.handle(signed_order("ap", lift));
    assert!(!is_halted(&bench));

    notify(&mut bench, OTHER, &["eu", "ap"]);
    notify(&mut bench, LINK, &["eu"]);
    assert!(!is_halted(&bench), "one seed does not name ap");
    notify(&mut bench, LINK, &["eu", "ap"]);
    assert!(is_halted(&bench));
}

#[test]
fn spoke_cannot_lift_the_halt_of_a_hub() {
    let mut bench = site();
    let lift = halt_by_hub(&mut bench);
    notify(&mut bench, LINK, &["eu", "ap"]);
    assert_eq!(bench.gateway.may_order(&lift), Ok(()), "one seed names no spokes");
    notify(&mut bench, OTHER, &["eu", "ap"]);
    assert!(matches!(bench.gateway.may_order(&lift), Err(OrderError::AtSpoke(..))));

    for is_stop in [true, false] {
        bench.handle(Event::Ordered { order: Box::new(OrderGiven { is_stop, ..lift.clone() }) });
    }
    let holding: Vec<_> = bench.gateway.orders().into_iter().filter(|view| view.holds).collect();
    assert!(matches!(&holding[..], [only] if only.region.as_str() == "hub"), "it lifts its own");
}

fn follow(bench: &mut Bench, follow_halts: Follow) {
    let policy = Box::new(Policy { follow_halts, ..Policy::default() });
    bench.handle(Event::PolicyApplied { policy });
}

#[test]
fn hub_follows_the_halt_of_a_site_only_if_its_policy_says_so() {
    let named = Follow::Regions(["hub".parse().unwrap()].into());
    for (site, follow_halts, holds) in [
        ("hub", Follow::default(), false),
        ("other", Follow::default(), true),
        ("hub", Follow::Any, true),
        ("hub", named, true),
    ] {
        let mut bench = Bench::with(Config { spokes: spokes(&[site]), ..config("eu", "eu-1") });
        follow(&mut bench, follow_halts.clone());

        halt_by_hub(&mut bench);

        let [halt] = bench.gateway.orders().try_into().unwrap();
        assert_eq!(halt.holds, holds, "{site} is a site, {follow_halts:?}");
    }
}

#[test]
fn hub_keeps_the_halt_of_a_spoke_that_another_one_lifts() {
    let mut bench = Bench::with(Config { spokes: spokes(&["us", "ap"]), ..config("eu", "eu-1") });
    follow(&mut bench, Follow::Any);
    for (region, is_stop, second) in [("ap", true, 0), ("us", false, 1)] {
        let stop = Stop::Collective { collective: "mcollective".parse().unwrap() };
        let (by, reason) = ("root".to_owned(), "leak".to_owned());
        let order = Order {
            stop,
            is_stop,
            by,
            reason,
            made: at(second).unix,
            until: at(100).unix,
            ends: None,
        };
        bench.handle(signed_order(region, order));
    }
    let (subject, payload) = golden("v1-ping.json", 0);
    assert_eq!(dropped(&bench.publish(&subject, payload)), [DropReason::Halted]);
}

#[test]
fn hub_carries_nothing_between_spokes() {
    for (patterns, drops) in
        [(["us", "za"], vec![]), (["us", "ap"], vec![DropReason::TransitRefused])]
    {
        let hub = Config { transit: true, spokes: spokes(&patterns), ..config("eu", "eu-1") };
        let mut bench = Bench::with(hub);
        assert_eq!(dropped(&bench.frame(0, reply_frame("us", "ap", 1))), drops);
    }
}

#[test]
fn hub_reports_silence_on_the_link_itself() {
    let mut bench = Bench::with(Config { spokes: spokes(&["us"]), ..config("eu", "eu-1") });
    bench.seconds += 9;
    let unheard = Action::Link(LinkOrder::Control { link: LINK, message: Control::Unheard(true) });
    assert!(bench.handle(Event::Tick).contains(&unheard));

    let mut bench = Bench::with(config("eu", "eu-1"));
    receive(&mut bench, LINK, Control::Unheard(true));
    assert!(bench.gateway.is_suspect(&"us-1".parse().unwrap()));
}

/// Returns a gateway that starts with the files of one whose seeds have sent these patterns.
fn restarted_site(of_hub: &[&str], of_dc: &[&str]) -> Bench {
    let mut before = site();
    for (link, region, patterns) in [(LINK, "hub", of_hub), (OTHER, "dc", of_dc)] {
        let gateway = format!("{region}-1");
        let adverts = vec![topology_of(&gateway, region, "eu-1"), offer_of(&gateway, region)];
        receive(&mut before, link, Control::Adverts { adverts, answered: true });
        notify(&mut before, link, patterns);
    }
    let file = serde_json::to_string(&before.gateway.expected_regions()).unwrap();
    let mut bench = Bench::unlinked(before.gateway.config.clone());
    bench.handle(Event::RegionsRestored { regions: serde_json::from_str(&file).unwrap() });
    bench
}

/// Lets the seed of a region answer without a notice.
fn contradict(bench: &mut Bench, region: &str) {
    let dialed = Some(DialTarget::Seed { endpoint: format!("{region}-1:7440").parse().unwrap() });
    let peer = hello(region, &format!("{region}-1"), 5);
    bench.handle(Event::LinkUp { link: OTHER, peer, dialed });
    receive(bench, OTHER, Control::Digest(Vec::new()));
}

fn reconfigure(bench: &mut Bench, change: impl FnOnce(&mut Config)) {
    let mut config = Box::new(bench.gateway.config.clone());
    change(&mut config);
    bench.handle(Event::Reconfigured { config });
}

#[test]
fn site_keeps_its_role_over_a_restart_until_a_seed_contradicts() {
    let mut bench = restarted_site(&["eu", "ap"], &["eu", "ap"]);
    assert!(bench.gateway.is_apart(&"ap".parse().unwrap()));

    contradict(&mut bench, "dc");

    assert!(!bench.gateway.view().may_be_site());
    assert!(bench.gateway.expected_regions().iter().all(|region| region.agreed_sites.is_none()));
}

#[test]
fn role_on_which_the_seeds_disagree_is_not_stored() {
    assert!(!restarted_site(&["eu", "ap"], &[]).gateway.view().may_be_site());
}

#[test]
fn new_seed_can_contradict_the_stored_patterns_that_match_it() {
    let mut bench = restarted_site(&["eu", "ap"], &["eu", "ap"]);
    reconfigure(&mut bench, |config| config.seeds.push("ap-1:7440".parse().unwrap()));
    assert!(bench.gateway.knows_sites(), "a silent seed changes nothing");

    contradict(&mut bench, "ap");

    assert!(!bench.gateway.view().may_be_site());
}

#[test]
fn declared_site_lifts_no_halt_of_a_hub_until_it_is_promoted() {
    let mut bench = site();
    let lift = halt_by_hub(&mut bench);

    for is_site in [true, false] {
        reconfigure(&mut bench, |config| config.is_site = is_site);
        assert_eq!(bench.gateway.may_order(&lift).is_err(), is_site);
    }
}

#[test]
fn declared_site_does_not_wait_for_a_silent_seed() {
    let mut bench = site_with(&[(LINK, "hub")]);
    reconfigure(&mut bench, |config| config.is_site = true);

    notify(&mut bench, LINK, &["eu", "ap"]);

    assert!(!knows_ap(&bench));
}

#[test]
fn halt_that_a_site_has_lifted_returns_when_it_learns_its_role() {
    let mut bench = site();
    let order = Box::new(halt_by_hub(&mut bench));
    let is_halted = |bench: &Bench| bench.gateway.orders().iter().any(|view| view.holds);
    bench.handle(Event::Ordered { order });
    assert!(!is_halted(&bench));

    for link in [LINK, OTHER] {
        notify(&mut bench, link, &["eu"]);
    }

    assert!(is_halted(&bench));
}
