//! Tests that a region that is stuck does not slow down the others.

use antiphon_sim::{Outcome, Scenario, gateway, run};

const FILE: &str = "simulations/one-of-ten.toml";
const TEXT: &str = include_str!("../../../../../simulations/one-of-ten.toml");

fn outcome(scenario: &Scenario) -> Outcome {
    run(&scenario.plan(FILE, TEXT).unwrap(), 1, gateway)
}

mod long {
    use super::*;

    #[test]
    fn a_stopped_region_does_not_slow_down_the_other_nine() {
        let scenario = Scenario::parse(FILE, TEXT).unwrap();
        let undisturbed = outcome(&Scenario { step: Vec::new(), ..scenario.clone() });
        let disturbed = outcome(&scenario);
        assert!(undisturbed.drops.is_empty(), "{:?}", undisturbed.drops);
        assert!(!disturbed.drops.is_empty(), "the slow region gets no more than it can handle");
        let others: Vec<_> =
            undisturbed.delays.iter().filter(|(region, _)| *region != "slow").collect();
        assert_eq!(others.len(), 9);
        for (region, before) in others {
            let after = disturbed.delays.get(region).unwrap();
            assert!(after.p99 <= before.p99.mul_f64(1.2), "{region}: {before:?}, then {after:?}");
        }
    }
}
