//! Tests of random scenarios, including those that revealed defects.

use antiphon_sim::{Scenario, gateway, swarm};

/// After the correction, the adverts of `r1-1` take a quicker way to `r2-1` than its earlier digest.
#[test]
fn digest_that_adverts_have_overtaken_loses_no_route() {
    let text = "about = ''\nseeds = [230]\nrun_for = '160s'\nsettle = '30s'\ntraffic = []\n\
        regions.r1 = { nodes = 1, gateways = 2, services = ['registry'] }\n\
        regions.r2 = { nodes = 3, gateways = 2 }\n\
        regions.r3 = { nodes = 4, gateways = 2, monitored = false, release = '0.3.0' }\n\
        links = [{ between = ['r1', 'r2'], latency = '145406us..188491us', loss = 0.01, duplicate = 0.05 }]\n\
        gateway = { poll = '20232776us', queue_bytes = 80000, window_bytes = 8000, frame_bytes = 4000, lifetime = '10s' }\n\
        step = [{ at = '25625261us', for = '7099140us', skew = { of = ['r1'], by = '-2days', restart = true } }]";
    let plan = Scenario::parse("clock", text).unwrap().plan("clock", text).unwrap();
    let outcome = antiphon_sim::run(&plan, 230, gateway);
    assert!(outcome.is_good(), "{}", outcome.violations.first().unwrap());
}

mod long {
    use super::*;

    /// The worlds are kept as files, because a seed draws another one when the generator changes.
    #[test]
    fn worlds_that_once_failed_pass() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sim/found");
        for file in std::fs::read_dir(folder).unwrap() {
            let file = file.unwrap().path().display().to_string();
            let text = std::fs::read_to_string(&file).unwrap();
            let plan = Scenario::parse(&file, &text).unwrap().plan(&file, &text).unwrap();
            let outcome = antiphon_sim::run(&plan, plan.seeds[0], gateway);
            assert!(outcome.is_good(), "{file}: {}", outcome.violations.first().unwrap());
        }
    }

    #[test]
    fn the_same_seed_gives_the_same_trace() {
        let run = |seed| swarm::try_seed(seed, &swarm::Shape::default(), gateway).trace;
        assert_eq!(run(3), run(3));
        assert_ne!(run(3), run(4));
    }
}

#[test]
fn every_random_scenario_can_be_run() {
    for seed in 1..=2000 {
        let plan = swarm::scenario(seed, &swarm::Shape::default()).plan("drawn", "");
        assert!(plan.is_ok(), "seed {seed}: {}", plan.unwrap_err());
    }
}

#[test]
fn many_random_scenarios_combine_list_halts_sites_and_renewals() {
    let has_all = |seed: &u64| {
        let Scenario { step, regions, .. } = swarm::scenario(*seed, &swarm::Shape::default());
        let steps = || step.iter().map(|step| step.get_ref());
        regions.values().any(|region| !region.get_ref().spokes.is_empty())
            && steps().any(|step| step.list.is_some())
            && steps().any(|step| step.halt.is_some())
            && steps().any(|step| step.renew.is_some())
    };
    assert!((201..=1200).filter(has_all).count() >= 10);
}

#[test]
fn a_minimised_scenario_still_has_clients() {
    let text = "about = ''\nseeds = [1]\nrun_for = '30s'\nsettle = '20s'\n\
                regions = { eu = {}, us = {} }\n\
                expect = [{ complete = ['15s', '25s'], within = '1us' }]\n";
    let scenario = Scenario::parse("slow", text).unwrap();
    let smallest = swarm::minimise(&scenario, 1, gateway);
    assert_eq!(smallest.regions.len(), 1);
}
