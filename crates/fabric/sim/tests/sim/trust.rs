//! Tests with random trust between regions. Nodes must execute only requests that the rules of
//! their own region allow, and only under the names that these rules define. All requests that the
//! rules allow must be answered.

use antiphon_sim::{Chance, Concern, Scenario, gateway, run};

const REGIONS: [&str; 3] = ["eu", "us", "ap"];
const WORLDS: u64 = 60;

/// Returns a random scenario. It defines which regions have their own CA and for whom they vouch,
/// what each region accepts, and which certificates the clients use.
fn drawn(seed: u64) -> String {
    let mut chance = Chance::new(seed, Concern::Plan);
    let mut others = |of: &str, share: f64| {
        let others = REGIONS.iter().filter(|one| **one != of && chance.happens(share));
        others.map(|one| format!("'{one}'")).collect::<Vec<_>>().join(", ")
    };
    let mut text = format!("about = ''\nseeds = [{seed}]\nrun_for = '25s'\nsettle = '20s'\n");
    let mut steps = String::new();
    for region in REGIONS {
        let (vouches, refused) = (others(region, 0.6), others(region, 0.4));
        text += &format!("[regions.{region}]\nnodes = 2\ngateways = 1\n");
        if !others("", 0.4).is_empty() {
            text += &format!("vouches = [{vouches}]\n");
        }
        if !refused.is_empty() {
            let agents = if others("", 0.2).is_empty() { "*" } else { "disc*" };
            steps += &format!(
                "[[step]]\nat = '1s'\n[step.policy]\nof = ['{region}']\n[[step.policy.accept]]\nfrom = [{refused}]\n\
                 agents = ['{agents}']\ncallers = ['choria=alice.mcollective']\neffect = 'deny'\n"
            );
        }
    }
    for from in REGIONS {
        for ca in REGIONS {
            let whom = if others("", 0.3).is_empty() { "" } else { "to = 'us'\nlist = true\n" };
            text += &format!("[[traffic]]\nfrom = '{from}'\nca = '{ca}'\nevery = '1s'\n{whom}");
        }
    }
    format!("{text}{steps}[[expect]]\ncomplete = ['15s', '19s']\n")
}

mod long {
    use super::*;

    #[test]
    fn nodes_run_only_requests_that_their_own_region_allows() {
        let (mut refused, mut answers) = (0, 0);
        for seed in 0..WORLDS {
            let text = drawn(seed);
            let plan = Scenario::parse("drawn", &text).and_then(|one| one.plan("drawn", &text));
            let outcome =
                run(&plan.unwrap_or_else(|error| panic!("{error}\n{text}")), seed, gateway);
            assert!(outcome.is_good(), "{:?}\n{text}", outcome.violations);
            refused += outcome.drops.get("caller-unproved").copied().unwrap_or_default();
            answers += outcome.answers;
        }
        assert!(refused > 1000 && answers > 1000, "{refused} refused, {answers} answers");
    }
}
