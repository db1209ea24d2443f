//! The default seeds of simulated gateways.

use antiphon_sim::{Scenario, build, gateway};

/// Returns the hosts that each gateway of a scenario dials first.
fn seeds(regions: &str) -> Vec<String> {
    let text = format!("about = ''\nseeds = [1]\nrun_for = '1m'\n{regions}");
    let plan = Scenario::parse("test", &text).unwrap().plan("test", &text).unwrap();
    let world = build(&plan, 1, gateway);
    let line = |slot| {
        let hosts: Vec<&str> = world.config(slot).seeds.iter().map(|seed| seed.host()).collect();
        format!("{}: {}", world.name(slot), hosts.join(" "))
    };
    world.slots().map(line).collect()
}

#[test]
fn default_seed_is_the_first_gateway_that_runs() {
    let found = seeds(
        "regions = { eu = { gateways = 0, spokes = ['shop'] }, shop.gateways = 1, us.gateways = 1 }
        places = { a = { region = 'eu', running = false }, b.region = 'eu', c.region = 'eu' }",
    );
    assert_eq!(found[..2], ["shop-1: b c", "us-1: b us-1"]);
}

#[test]
fn peers_limit_the_default_seeds() {
    let found = seeds(
        "regions.ap = { gateways = 1, peers = ['eu'] }
        regions.eu = { gateways = 1, spokes = ['shop'] }
        regions.shop = { gateways = 1, peers = ['us'] }
        regions.us = { gateways = 1, spokes = ['shop'] }",
    );
    assert_eq!(found[..3], ["ap-1: ap-1 eu-1", "eu-1: ap-1 eu-1 us-1", "shop-1: us-1"]);
}
