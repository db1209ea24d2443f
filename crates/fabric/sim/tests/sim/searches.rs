//! Searches with the client's verdict.

use std::time::Duration;

use antiphon_sim::{FinishedSearch, Scenario, SearchFilter, World, gateway, world_at};

/// Returns a hub, another data centre and two sites, after a fault and the searches that follow it.
fn after(fault: &str, hub_keys: &str) -> World {
    let site = "nodes = 1, gateways = 1, peers = ['hub'], reach = 'siblings', ping = '15s'";
    let searches = "search = 'pattern', every = '4s', start = '40s', until = '50s'";
    let text = format!(
        "about = ''\nseeds = [1]\nrun_for = '75s'\n\
         regions.hub = {{ nodes = 1, spokes = ['shop-*']{hub_keys} }}\n\
         regions.dc = {{ nodes = 1, gateways = 1 }}\n\
         regions.shop-a = {{ {site} }}\nregions.shop-b = {{ {site} }}\n\
         traffic = [{{ from = 'hub', {searches} }}, {{ from = 'dc', {searches} }}]\n\
         step = [{{ at = '39s', {fault} }}]\n"
    );
    let plan = Scenario::parse("shops", &text).unwrap().plan("shops", &text).unwrap();
    let world = world_at(&plan, 1, gateway, Duration::from_secs(75));
    assert!(world.watch().searches().len() >= 6);
    assert_eq!(world.watch().violations(), []);
    world
}

#[test]
fn metered_site_is_away_for_the_first_search_of_each_data_centre() {
    let world = after("power_off = ['shop-b']", ", away = '3d'");
    for search in world.watch().searches() {
        assert!(search.is_success() && search.names("shop-b"), "{search:?}");
    }
}

#[test]
fn metered_site_is_missing_without_away_or_if_all_sites_are_silent() {
    for (fault, hub_keys) in
        [("power_off = ['shop-b']", ""), ("power_off = ['shop-a', 'shop-b']", ", away = '3d'")]
    {
        let world = after(fault, hub_keys);
        assert!(!world.watch().searches().iter().any(FinishedSearch::is_success), "{fault}");
    }
}

#[test]
fn metered_site_that_one_gateway_of_the_hub_hears_is_not_away() {
    let world = after("black_hole = ['hub-1', 'shop-b']", ", away = '3d'");
    for search in world.watch().searches() {
        assert!(search.judgement.missing().away.is_empty(), "{search:?}");
    }
}

#[test]
fn searches_of_each_data_centre_end_early_while_a_site_is_away_and_find_it_when_it_returns() {
    let site = "nodes = 1, gateways = 1, peers = ['hub'], reach = 'siblings'";
    let searches =
        |from, filter| format!("{{ from = '{from}', search = '{filter}', every = '700ms' }}");
    let text = format!(
        "about = ''\nseeds = [1]\nrun_for = '75s'\ngateway.poll = '10s'\n\
         regions.hub = {{ nodes = 1, spokes = ['shop-*'], away = '3d' }}\n\
         regions.dc = {{ nodes = 1, gateways = 1 }}\n\
         regions.shop-a = {{ {site} }}\nregions.shop-b = {{ {site} }}\n\
         traffic = [{}, {}, {}]\n\
         step = [{{ at = '25s', for = '25s', kill = ['shop-b'] }}]\n",
        searches("hub", "all"),
        searches("dc", "all"),
        searches("hub", "pattern"),
    );
    let plan = Scenario::parse("shops", &text).unwrap().plan("shops", &text).unwrap();

    let world = world_at(&plan, 1, gateway, Duration::from_secs(75));

    assert_eq!(world.watch().violations(), []);
    let began = |seconds: std::ops::Range<u64>| {
        let searches = world.watch().searches().iter();
        searches.filter(move |search| seconds.contains(&search.period.start.as_secs()))
    };
    let is_early =
        |search: &FinishedSearch| search.period.end < search.period.start + Duration::from_secs(1);
    assert!(!began(26..29).any(is_early), "a site that has just left is awaited");
    assert!(began(35..50).count() > 60);
    for search in began(35..50) {
        assert_eq!(is_early(search), search.filter == SearchFilter::All, "{search:?}");
    }
    for search in began(35..75) {
        let is_found = search.found.contains("n1.shop-b.example.net");
        assert!(search.is_success() && is_found != search.names("shop-b"), "{search:?}");
        assert!(is_found || search.period.start.as_secs() < 60, "{search:?}");
    }
}

#[test]
fn search_names_a_split_from_its_first_moment() {
    let cut = "{ at = '20s', for = '25s', black_hole = ['us-1', 'us-2'] },";
    for (apart, nodes, other_fault) in
        [("us-1", 0, ""), ("us-2", 0, ""), ("us-1", 1, ""), ("us-2", 1, ""), ("us-1", 1, cut)]
    {
        let split = format!("region = 'us', gateways = ['{apart}'], nodes = {nodes}");
        let text = format!(
            "about = ''\nseeds = [1]\nrun_for = '50s'\n\
             regions = {{ eu = {{ nodes = 1 }}, us = {{ nodes = 2 }} }}\n\
             traffic = [{{ from = 'eu', search = 'pattern', every = '3s', start = '15s', until = '35s' }}]\n\
             step = [{other_fault} {{ at = '20s', for = '25s', split = {{ {split} }} }}]"
        );
        let plan = Scenario::parse("split", &text).unwrap().plan("split", &text).unwrap();

        let world = world_at(&plan, 1, gateway, Duration::from_secs(45));

        let searches = world.watch().searches();
        assert!(searches.len() >= 6 && searches[0].is_success());
        for search in searches.iter().filter(|search| search.period.start.as_secs() >= 20) {
            assert!(search.names("us"), "{split} {other_fault}: {search:?}");
        }
    }
}

#[test]
fn observer_does_not_hide_that_the_other_gateways_are_dead() {
    let text = "about = ''\nseeds = [1]\nrun_for = '40s'\n\
        regions = { eu = { gateways = 1 }, us = { gateways = 1 } }\n\
        places.observer = { region = 'eu', observe = true }\n\
        traffic = [{ from = 'eu', search = 'pattern', every = '6s', until = '26s' }]\n\
        step = [{ at = '21s', kill = ['eu-1'] }]";
    let plan = Scenario::parse("observer", text).unwrap().plan("observer", text).unwrap();
    let world = world_at(&plan, 1, gateway, Duration::from_secs(40));
    let successes: Vec<_> =
        world.watch().searches().iter().map(FinishedSearch::is_success).collect();
    assert_eq!(successes, [true, false]);
}

/// Returns the searches in `eu`, whose gateways only observe, after a step.
fn while_observing(is_strict: bool, step: &str) -> World {
    let text = format!(
        "about = ''\nseeds = [1]\nrun_for = '60s'\ngateway.poll = '10s'\n\
         regions.eu = {{ nodes = 2, gateways = 1, observe = true }}\n\
         regions.us = {{ nodes = 1, gateways = 1 }}\n\
         traffic = [{{ from = 'eu', search = 'all', strict = {is_strict}, every = '5s', start = '40s', until = '50s' }}]\n\
         step = [{{ {step} }}]"
    );
    let plan = Scenario::parse("observing", &text).unwrap().plan("observing", &text).unwrap();
    let world = world_at(&plan, 1, gateway, Duration::from_secs(54));
    assert!(world.watch().searches().len() >= 2);
    assert_eq!(world.watch().violations(), []);
    world
}

#[test]
fn observing_gateways_name_the_missed_nodes_of_their_own_region() {
    for is_strict in [false, true] {
        let world = while_observing(is_strict, "at = '20s', disconnect = ['n2.eu.example.net']");
        for search in world.watch().searches() {
            let missed = search.judgement.missed();
            let names: Vec<_> = missed.values().flat_map(|nodes| nodes.named.keys()).collect();
            assert_eq!(names, ["n2.eu.example.net"], "{search:?}");
            assert!(search.is_success(), "{search:?}");
        }
    }
}

#[test]
fn observing_gateways_do_not_miss_another_region() {
    let world = while_observing(true, "at = '20s', power_off = ['us']");
    assert!(world.watch().searches().iter().all(FinishedSearch::is_strict_success));
}

#[test]
fn observing_gateways_do_not_vouch_for_the_nodes_of_a_joined_broker() {
    let world = while_observing(true, "at = '0s', join = ['eu', 'us']");
    for search in world.watch().searches() {
        assert!(search.judgement.unlisted().contains("us"), "{search:?}");
    }
}

#[test]
fn node_that_leaves_between_both_pings_is_missed_if_its_region_notices() {
    const NODE: &str = "n1.r1.example.net";
    let (before, after) = include_str!("found/6100134.toml").rsplit_once("stop_nodes").unwrap();
    let unread = "[[step]]\nat = '31s500ms'\nfor = '1s400ms'\nmonitor_down = ['r1']\n";
    for (step, fault, is_missed) in
        [("stop_nodes", "", true), ("disconnect", "", true), ("disconnect", unread, false)]
    {
        let text = format!("{before}{step}{after}\n{fault}");
        let plan = Scenario::parse("late", &text).unwrap().plan("late", &text).unwrap();

        let world = world_at(&plan, plan.seeds[0], gateway, Duration::from_secs(37));

        let mut searches = world.watch().searches().iter();
        let search = searches
            .find(|search| (30_970..30_980).contains(&search.period.start.as_millis()))
            .unwrap();
        let has_answered = |ping| {
            world.watch().request(ping).unwrap().answers.keys().any(|node| node.as_str() == NODE)
        };
        let (filtered, companion) = (search.requests[0], search.requests[0] + 1);
        assert!(has_answered(companion) && !has_answered(filtered), "the scenario has changed");
        let missed = search.judgement.missed();
        assert_eq!(missed.values().any(|nodes| nodes.named.contains_key(NODE)), is_missed);
        assert_eq!(search.judgement.unmatched().contains(NODE), !is_missed);
        assert_eq!(world.watch().violations(), []);
    }
}

#[test]
fn region_with_an_observer_is_missing_until_its_stopped_forwarder_is_revoked() {
    let text = "about = ''\nseeds = [1]\nrun_for = '240s'\n\
         regions.eu = { nodes = 1, gateways = 1, listed = true }\n\
         regions.us = { nodes = 2, gateways = 1, listed = true }\n\
         places.observer = { region = 'us', observe = true }\n\
         traffic = [{ from = 'eu', search = 'all', every = '20s', start = '30s' }]\n\
         step = [{ at = '20s', drain = ['us-1'] }, { at = '200s', list = { by = 'eu', revoke = 'us-1' } }]\n";
    let plan = Scenario::parse("observer", text).unwrap().plan("observer", text).unwrap();

    let world = world_at(&plan, 1, gateway, Duration::from_secs(240));

    let searches = world.watch().searches().iter();
    let (before, after): (Vec<_>, Vec<_>) =
        searches.partition(|search| search.period.end.as_secs() < 200);
    assert!(!before.is_empty() && before.iter().all(|search| search.names("us")), "{before:?}");
    assert!(after.last().is_some_and(|search| search.is_success()), "{after:?}");
}
