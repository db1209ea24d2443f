//! Searches with the client's verdict.

use std::time::Duration;

use antiphon_sim::{FinishedSearch, Scenario, World, gateway, world_at};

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
