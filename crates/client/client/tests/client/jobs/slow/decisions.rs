//! One job in a fleet whose nodes fail, change and go off, while a person retries, dismisses, and changes
//! the limit.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};
use serde_json::Value;
use tokio::time::sleep;

use super::{Kill, run_or_kill};
use crate::jobs::Site;
use crate::machines::{self, changes};

const SEEDS: u64 = 25;
const STEPS: usize = 24;
const LINE: &str = "req puppet disable --job x --batch 1 -C old";
const NODES: [&str; 5] = ["a", "b", "c", "d.far.us", "e.far.us"];
const STATES: [&str; 6] = ["done", "failed", "silent", "running", "missed", "left_out"];

/// The site, with what the test knows independently of the job.
struct World {
    seed: u64,
    site: Site,
    /// The number of times that a person has retried each node.
    retries: BTreeMap<String, usize>,
    /// The nodes that the job has ever shown.
    held: BTreeSet<String>,
    /// The nodes that a person has dismissed, or that have ever lacked the class.
    excused: BTreeSet<String>,
    /// The highest limit of any run.
    limit: usize,
}

fn names(list: &Value) -> impl Iterator<Item = String> {
    list.as_array().unwrap().iter().map(|name| name.as_str().unwrap().to_owned())
}

impl World {
    async fn run(&mut self, limit: usize, options: &str, kill: Kill) -> Option<u8> {
        self.limit = self.limit.max(limit);
        let line = format!("{LINE} --limit {limit} {options}");
        let code = run_or_kill(&self.site, &line, Duration::ZERO, kill).await;
        // The last message of a killed command may be on its way.
        sleep(Duration::from_secs(1)).await;
        self.check(code).await;
        code
    }

    async fn check(&mut self, code: Option<u8>) {
        let seed = self.seed;
        let counts = changes(NODES);
        for (node, count) in NODES.iter().zip(counts) {
            let retries = self.retries.get(*node).copied().unwrap_or_default();
            assert!(count <= 1 + retries, "seed {seed}: {node} has acted {count} times");
        }
        assert!(counts.iter().filter(|count| **count > 0).count() <= self.limit, "seed {seed}");
        assert!(code.is_none_or(|code| code <= 2), "seed {seed}: {code:?}");

        let nodes = self.site.nodes_of("x").await;
        let shown: BTreeSet<_> = STATES.iter().flat_map(|state| names(&nodes[state])).collect();
        assert!(shown.is_superset(&self.held), "seed {seed}: a node has vanished: {nodes}");
        self.held = shown;
        if code != Some(0) {
            return;
        }
        let done: BTreeSet<_> = names(&nodes["done"]).collect();
        let reasons = nodes["left_out_reasons"].as_object().unwrap().values();
        let left_out: BTreeSet<_> = reasons.flat_map(names).collect();
        assert_eq!(&done | &left_out, self.held, "seed {seed}");
        assert!(left_out.is_subset(&self.excused), "seed {seed}: {nodes}");
        for (node, count) in NODES.iter().zip(counts) {
            let is_served = count > 0 && done.contains(*node);
            assert!(is_served || self.excused.contains(*node), "seed {seed}: {node}");
        }
    }

    /// Retries one node, or all failed ones. The job may refuse that.
    async fn retry(&mut self, node: Option<&str>) {
        let failed = self.site.nodes_of("x").await["failed"].clone();
        let nodes: Vec<_> = node.map_or_else(|| names(&failed).collect(), |it| vec![it.to_owned()]);
        if self.site.jobs(&format!("retry x {}", node.unwrap_or_default())).await.code() == 0 {
            nodes.into_iter().for_each(|node| *self.retries.entry(node).or_default() += 1);
        }
    }

    async fn dismiss(&mut self, node: &str) {
        if self.site.jobs(&format!("dismiss x {node}")).await.code() == 0 {
            self.excused.insert(node.to_owned());
        }
    }
}

async fn run_world(seed: u64) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut draw = |choices: usize| random.next_u32() as usize % choices;
    let (site, _) = Site::of_machines(&NODES).await;
    let (retries, held, excused) = Default::default();
    let mut world = World { seed, site, retries, held, excused, limit: 0 };
    world.site.set_power(NODES[draw(5)], false);
    machines::with(NODES[draw(5)], |machine| machine.is_broken = true);
    world.run(1 + draw(3), "", Kill::Never).await;
    for _ in 0..STEPS {
        let node = NODES[draw(5)];
        match draw(11) {
            0 | 1 => machines::with(node, |machine| machine.is_broken = !machine.is_broken),
            2 => {
                machines::with(node, |machine| machine.is_changed = !machine.is_changed);
                world.excused.insert(node.to_owned());
            }
            3 => world.site.set_power(node, draw(2) == 0),
            4 => world.retry(None).await,
            5 => world.retry(Some(node)).await,
            6 => world.dismiss(node).await,
            7 => drop(world.run(1 + draw(4), "", Kill::AfterWakes(draw(40))).await),
            8 => drop(world.run(1 + draw(4), "--stop-at 0", Kill::Never).await),
            _ => drop(world.run(1 + draw(4), "", Kill::Never).await),
        }
    }
    for node in NODES {
        world.site.set_power(node, true);
        machines::with(node, |machine| machine.is_broken = false);
    }
    world.retry(None).await;
    for node in names(&world.site.nodes_of("x").await["silent"]) {
        world.dismiss(&node).await;
    }
    assert_eq!(world.run(NODES.len(), "", Kill::Never).await, Some(0), "seed {seed}");
}

#[tokio::test(start_paused = true)]
async fn node_acts_again_only_after_a_retry_and_none_vanishes() {
    for seed in 0..SEEDS {
        Box::pin(run_world(seed)).await;
    }
}
