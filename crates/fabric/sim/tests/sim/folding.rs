//! Tests that folded pings change nothing but the trace.

use antiphon_sim::{Outcome, Pings, Plan, Scenario, gateway, run, swarm};

/// Runs a plan with pings as events, and with folded pings. Returns the results without the trace
/// and the number of events, because these include pings.
fn both_ways(plan: &Plan, seed: u64) -> [Outcome; 2] {
    [Pings::Events, Pings::Folded].map(|pings| {
        let outcome = run(&plan.with_pings(pings), seed, gateway);
        Outcome { trace: 0, events: 0, ..outcome }
    })
}

mod long {
    use super::*;

    #[test]
    fn folding_pings_does_not_change_the_result() {
        for seed in 1..=8 {
            let mut scenario = swarm::scenario(seed, &swarm::Shape::default());
            // Pings are folded only on paths with constant latency.
            for link in &mut scenario.links {
                let latency = link.get_mut().latency.as_mut().unwrap();
                latency.max = latency.min;
            }
            let plan = scenario.plan("drawn", "").unwrap();
            let [events, folded] = both_ways(&plan, seed);
            assert_eq!(events, folded, "seed {seed}");
        }
    }
}

#[test]
fn most_pings_of_an_idle_mesh_are_folded() {
    let text = "about = ''\nseeds = [1]\nrun_for = '60s'\nsettle = '1s'\ntraffic = []\n\
                [regions.a]\n[regions.b]\n[regions.c]\n";
    let plan = Scenario::parse("mesh", text).unwrap().plan("mesh", text).unwrap();
    let events = |pings| run(&plan.with_pings(pings), 1, gateway).events;
    let (all, few) = (events(Pings::Events), events(Pings::Folded));
    assert!(few * 2 < all, "{few} events of {all}");
}
