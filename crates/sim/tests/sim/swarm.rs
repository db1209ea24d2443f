//! Tests of random scenarios, including seeds that revealed defects.

use antiphon_sim::{Scenario, gateway, swarm};

/// Seeds that revealed a defect, with its description. They use scenarios of the default size.
const FOUND: [(u64, &str); 23] = [
    (13, "a request for a service was dropped while the only link to it was suspect"),
    (25, "a federated request was expected to follow a node that had moved"),
    (34, "clients sent more than small windows can carry while reachability was checked"),
    (108, "a lossy line made a link suspect just before the gateways had to agree"),
    (138, "a distant region attracted all traffic, because its links were never measured"),
    (755, "a gateway that crashed after its clock was set back looked like a duplicate"),
    (
        943,
        "costs changed under a frame, and the best routes then led through gateways that it had visited",
    ),
    (956, "a gateway that was paused right after a link came up considered its sibling lost"),
    (1618, "a session repeated frames for a region that had since been removed"),
    (3797, "a region whose last node had left still reported its service"),
    (2976, "a service was expected before its region had noticed it"),
    (4504, "a gateway whose drain took longer than its step was never started again"),
    (5039, "a spoke that had briefly known another one was expected to reach it"),
    (6496, "a frame that met a gateway without a broker was expected to take the best route"),
    (8292, "a request was forwarded although a local service had just started and taken it"),
    (8920, "a request was forwarded although a local service had taken it and then stopped"),
    (9277, "the broker's refusal was counted for another request on the same subject"),
    (342, "halts of a gateway whose clock had been behind ended 15 minutes late"),
    (
        723,
        "a halt of 0.2.0 was forgotten when it ended, and the longer one that it had replaced stayed",
    ),
    (
        9854,
        "a renewal at the moment when the clock was corrected brought back the withdrawn advert",
    ),
    (6806, "an advert that two wrong clocks had let in was not replaced after their correction"),
    (7982, "a withdrawn advert that a third gateway relayed made the valid one expire"),
    (3729, "a site that restarted could lift the halt of another region behind its hub"),
];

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

    #[test]
    fn seeds_that_once_failed_pass() {
        for (seed, why) in FOUND {
            let outcome = swarm::try_seed(seed, &swarm::Shape::default(), gateway);
            assert!(
                outcome.is_good(),
                "seed {seed} ({why}): {}",
                outcome.violations.first().unwrap()
            );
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
fn a_minimised_scenario_still_has_clients() {
    let text = "about = ''\nseeds = [1]\nrun_for = '30s'\nsettle = '20s'\n\
                regions = { eu = {}, us = {} }\n\
                expect = [{ complete = ['15s', '25s'], within = '1us' }]\n";
    let scenario = Scenario::parse("slow", text).unwrap();
    let smallest = swarm::minimise(&scenario, 1, gateway);
    assert_eq!(smallest.regions.len(), 1);
}
#[test]
#[ignore = "writes files"]
fn dump() {
    fs_dump();
}
fn fs_dump() {
    for (seed, why) in FOUND.into_iter().chain([(
        2600409,
        "a gateway reported a disagreement about a halt that had since expired at its peer too",
    )]) {
        let mut s = swarm::scenario(seed, &swarm::Shape::default());
        s.about = format!("{}{}.", why[..1].to_uppercase(), &why[1..]);
        assert_eq!(Scenario::parse("x", &s.to_toml()).unwrap().to_toml(), s.to_toml());
        std::fs::write(format!("/tmp/halts/found/{seed}.toml"), s.to_toml()).unwrap();
    }
}
