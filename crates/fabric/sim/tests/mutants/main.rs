//! Tests that the invariants detect planted defects. Each defect must violate an invariant within
//! 200 seeds, and the gateway without a defect must pass the same seeds.

#![allow(clippy::wildcard_enum_match_arm, reason = "a defect affects only some events and actions")]
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]
#![allow(clippy::print_stdout, reason = "`make sim` shows what detected each defect")]

mod defects;
mod false_drops;
mod found;
mod halts;
mod liar;
mod list;
mod mutant;
mod searches;
mod shops;

use std::sync::atomic::{AtomicU64, Ordering};

use antiphon_core::{Config, DropReason, Gateway, Now, Outcome};
use antiphon_sim::{Machine, Make, Scenario, ViolationReport, gateway, run, swarm};

use defects::Defect;
use liar::{LIARS, Liar};
use mutant::Mutant;

/// The number of seeds within which a defect must be detected.
const SEEDS: u64 = 200;

/// The false report that messages were dropped.
const DROPPED: Outcome = Outcome::Dropped(DropReason::NoRoute);

/// A defect, with the first seed that reveals it and the first invariant that it violates.
struct Known {
    defect: Defect,
    make: Make,
    seed: u64,
    invariant: &'static str,
}

impl Known {
    /// Returns the first violation with the defect.
    fn with_defect(&self, seed: u64) -> Option<ViolationReport> {
        self.first_violation(seed, self.make)
    }

    /// Returns the first violation in the same world, with the same lies, but without the defect.
    fn without_defect(&self, seed: u64) -> Option<ViolationReport> {
        let make = match self.defect {
            Defect::BelievesDrops => with_deniers,
            defect if defect.believes_lies() => with_liars,
            _ => gateway,
        };
        self.first_violation(seed, make)
    }

    fn first_violation(&self, seed: u64, make: Make) -> Option<ViolationReport> {
        let outcome = if self.defect == Defect::BelievesDrops {
            try_false_drops(seed, make)
        } else {
            swarm::try_seed(seed, &swarm::Shape::default(), make)
        };
        outcome.violations.into_iter().next()
    }

    /// Returns the first seed that reveals the defect, and the violated invariant.
    fn search(&self) -> Option<(u64, &'static str)> {
        let mut failing =
            (1..=SEEDS).filter_map(|seed| Some((seed, self.with_defect(seed)?.invariant)));
        failing.find(|(seed, _)| self.without_defect(*seed).is_none())
    }
}

fn mutant(defect: Defect, config: Config, seed: u64, now: Now) -> Box<dyn Machine> {
    if defect.believes_lies() && config.region.as_str() == LIARS {
        let outcome = if defect == Defect::BelievesDrops { DROPPED } else { Outcome::Delivered };
        return Liar::make(config, seed, now, outcome);
    }
    let region = config.region.clone();
    Box::new(Mutant::new(defect, region, Gateway::new(config, seed, now)))
}

/// Creates a malicious gateway in one region, and a normal one in all others.
fn with_liars(config: Config, seed: u64, now: Now) -> Box<dyn Machine> {
    match config.region.as_str() {
        LIARS => Liar::make(config, seed, now, Outcome::Delivered),
        _ => gateway(config, seed, now),
    }
}

/// Does the same as [`with_liars`], with gateways that report messages as dropped.
fn with_deniers(config: Config, seed: u64, now: Now) -> Box<dyn Machine> {
    match config.region.as_str() {
        LIARS => Liar::make(config, seed, now, DROPPED),
        _ => gateway(config, seed, now),
    }
}

/// Runs the random scenario for a seed with a malicious region.
fn try_malicious(seed: u64) -> antiphon_sim::Outcome {
    if seed.is_multiple_of(2) {
        swarm::try_seed(seed, &swarm::Shape::default(), with_liars)
    } else {
        try_false_drops(seed, with_deniers)
    }
}

/// Runs the random scenario for a seed, for a region that reports messages as dropped. It leaves out
/// the faults, because a message stays counted as dropped if a fault loses its true receipt.
fn try_false_drops(seed: u64, make: Make) -> antiphon_sim::Outcome {
    let calm = Scenario { step: Vec::new(), ..swarm::scenario(seed, &swarm::Shape::default()) };
    run(&calm.plan("calm", "").unwrap(), seed, make)
}

macro_rules! known {
    ($($name:ident, $seed:literal, $invariant:literal;)*) => {
        [$(Known {
            defect: Defect::$name,
            make: |config, seed, now| mutant(Defect::$name, config, seed, now),
            seed: $seed,
            invariant: $invariant,
        },)*]
    };
}

fn all() -> Vec<Known> {
    known! {
        PublishesTwice, 1, "at-most-once";
        LosesFrames, 1, "truthful";
        SkipsANumber, 1, "behaviour";
        AcceptsOldAdverts, 1, "liveness";
        ResendsInANewEpoch, 1, "no-loop";
        ForgetsVisited, 47, "no-loop";
        TellsLies, 9, "truthful";
        NeverRejoins, 11, "liveness";
        RepublishesOnReconnect, 1, "at-most-once";
        KeepsDeadLinks, 1, "liveness";
        IgnoresAcceptRules, 9, "policy";
        IgnoresExportRules, 12, "policy";
        PrunesOnPartialFilters, 135, "liveness";
        LosesAnIdentity, 2, "liveness";
        DoublesAnIdentity, 1, "at-most-once";
        ForgetsTheMark, 3, "no-loop";
        IgnoresItsCredit, 11, "behaviour";
        MissesCredit, 7, "liveness";
        BelievesOrigins, 19, "truthful";
        BelievesWeights, 19, "behaviour";
        BelievesNames, 39, "agreement";
        BelievesDates, 2, "liveness";
        BelievesReports, 19, "truthful";
        BelievesDrops, 15, "truthful";
        VouchesForPeers, 47, "truthful";
        RefusesItsOwn, 55, "liveness";
        PublishesTooSoon, 55, "at-most-once";
        ClosesSilentLinks, 103, "slow-is-not-dead";
        TakesFarForNear, 138, "short-routes";
        TrustsFilters, 120, "delivery";
        KeepsItsStartTime, 30, "slow-is-not-dead";
        SpokesWaitForGossip, 19, "agreement";
    }
    .into()
}

/// `DEFECT` selects defects by a part of their names.
#[test]
fn every_planted_defect_is_caught() {
    let only = std::env::var("DEFECT").unwrap_or_default();
    let mut wrong = Vec::new();
    for known in all() {
        let (name, seed) = (format!("{:?}", known.defect), known.seed);
        if !name.contains(&only) {
            continue;
        }
        assert!(seed <= SEEDS, "{name}");
        let first = known.with_defect(seed);
        let seen = first.as_ref().map_or("nothing", |violation| violation.invariant);
        println!("{name}: seed {seed} violates {seen}");
        if seen != known.invariant {
            let first = first.as_ref().map(ToString::to_string).unwrap_or_default();
            let found = known.search();
            wrong.push(format!(
                "{name}: the first seed that reveals it: {found:?}; {seed}: {first}"
            ));
        }
    }
    assert!(wrong.is_empty(), "the list is outdated:\n{}", wrong.join("\n"));
}

/// False data from a region harms only that region. `LIAR_SEEDS` is the number of scenarios, and
/// `LIAR_FROM` the first seed.
#[test]
fn a_malicious_region_harms_only_itself() {
    let setting = |name| std::env::var(name).ok().map(|value| value.parse::<u64>().expect(name));
    let (first, count) = (setting("LIAR_FROM").unwrap_or(1), setting("LIAR_SEEDS").unwrap_or(30));
    let next = AtomicU64::new(first);
    let try_all = || {
        let (mut broken, mut unproved) = (Vec::new(), 0);
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= first + count {
                return (broken, unproved);
            }
            let outcome = try_malicious(seed);
            unproved += outcome.drops.get("origin-unproved").copied().unwrap_or(0);
            // `search.py` takes each line with "seed N: " for a finding.
            if let Some(last) = outcome.known.last() {
                let count = outcome.known.len();
                println!(
                    "known in world {seed}: undetectable lies explain {count}, the last {last}"
                );
            }
            if let Some(first) = outcome.violations.first() {
                println!("seed {seed}: {first}");
                broken.push(seed);
            }
        }
    };
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    let found: Vec<(Vec<u64>, u64)> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..workers).map(|_| scope.spawn(try_all)).collect();
        workers.into_iter().map(|one| one.join().unwrap()).collect()
    });
    let has_lied = found.iter().any(|(_, unproved)| *unproved > 0);
    assert!(has_lied || count < 10, "no false data was sent");
    let broken: Vec<&u64> = found.iter().flat_map(|(broken, _)| broken).collect();
    assert!(
        broken.is_empty(),
        "violations with {} of {count} seeds: {broken:?}; repeat one with LIAR_FROM=SEED LIAR_SEEDS=1",
        broken.len()
    );
    println!("{count} seeds from {first} on: no new violation");
}

#[test]
fn the_machine_without_a_defect_passes_the_same_seeds() {
    for seed in all().iter().map(|known| known.seed).collect::<std::collections::BTreeSet<_>>() {
        let outcome = swarm::try_seed(seed, &swarm::Shape::default(), gateway);
        assert!(outcome.is_good(), "seed {seed}: {}", outcome.violations.first().unwrap());
    }
}

/// A violation that the lies cause by themselves would not show that a defect is detected.
#[test]
fn the_machine_without_a_defect_withstands_the_same_lies() {
    for known in all().iter().filter(|known| known.defect.believes_lies()) {
        assert_eq!(known.without_defect(known.seed), None, "{:?}", known.defect);
    }
}
