//! Searches that end early while sites leave and return, and a gateway that does not wait for a quiet one.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use antiphon_core::{Action, Config, Event, Gateway, Now, Snapshot};
use antiphon_sim::{Machine, Make, Plan, gateway, run, swarm, world_at};
use antiphon_wire::reach::{Attendance, Delivery, Obstacle, ObstacleKind, Senders};

/// The number of seeds within which the defect must be detected.
const SEEDS: u64 = 50;

/// A gateway that takes a quiet site for one whose discovery it has dropped.
#[derive(Debug)]
struct SkipsQuietSites(Gateway);

impl SkipsQuietSites {
    fn make(config: Config, seed: u64, now: Now) -> Box<dyn Machine> {
        Box::new(Self(Gateway::new(config, seed, now)))
    }
}

impl Machine for SkipsQuietSites {
    fn handle(&mut self, event: Event, now: Now) -> Vec<Action> {
        let mut actions = self.0.handle(event, now);
        let Some(Action::AnswerClient { answer, .. }) = actions.last_mut() else { return actions };
        for (site, report) in answer.regions.iter_mut().filter(|(_, report)| report.is_quiet) {
            let cause = "its links are quiet".to_owned();
            report.obstacle = Some(Obstacle { kind: ObstacleKind::Away, since: None, cause });
            if let Some(attendance) = answer.attendance.get_mut(site) {
                report.delivery = Some(Delivery::Dropped("away".to_owned()));
                *attendance = Attendance::Nodes(Senders::default());
            }
        }
        actions
    }

    fn next_deadline(&self) -> Option<Duration> {
        self.0.next_deadline()
    }

    fn snapshot(&self, now: Now) -> Snapshot {
        self.0.snapshot(now)
    }

    fn gateway(&self) -> Option<&Gateway> {
        Some(&self.0)
    }
}

/// Returns the world of a seed. It has few data centres, because each must be healthy for an early end.
fn plan(seed: u64) -> Plan {
    swarm::scenario_with_shops(seed, &swarm::Shape { gateways: 3..=5 }).plan("shops", "").unwrap()
}

fn violations(seed: u64, make: Make) -> Vec<String> {
    run(&plan(seed), seed, make).violations.iter().map(ToString::to_string).collect()
}

#[test]
fn gateway_that_does_not_wait_for_a_quiet_site_is_caught() {
    let shown = |seed| {
        let mut all = violations(seed, SkipsQuietSites::make).into_iter();
        Some((seed, all.find(|what| what.contains("ends early without"))?))
    };

    let (seed, what) = (1..=SEEDS).find_map(shown).expect("an early end without the site");

    println!("seed {seed}: {what}");
    assert_eq!(violations(seed, gateway), [""; 0], "seed {seed} without the defect");
}

/// Without such searches, the check would have nothing to look at.
#[test]
fn searches_end_early_without_a_site_in_these_worlds() {
    let has_some = |seed: u64| {
        let world = world_at(&plan(seed), seed, gateway, Duration::from_secs(80));
        let searches = world.watch().searches().iter();
        let mut early =
            searches.filter(|it| it.period.end < it.period.start + Duration::from_secs(2));
        early.any(|search| !search.judgement.missing().away.is_empty())
    };
    assert!((1..=5).any(has_some));
}

/// Tries `SHOP_SEEDS` worlds, from the seed `SHOP_FROM` on.
#[test]
fn sites_that_leave_and_return_break_no_invariant() {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let (first, count): (u64, u64) = (number("SHOP_FROM", 1), number("SHOP_SEEDS", 20));
    let next = AtomicU64::new(first);
    let try_all = || {
        let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        let broken = seeds.take_while(|seed| *seed < first + count).filter_map(|seed| {
            Some(format!("seed {seed}: {}", violations(seed, gateway).first()?))
        });
        broken.collect::<Vec<_>>()
    };
    let workers = std::thread::available_parallelism().map_or(1, usize::from);

    let broken: Vec<_> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..workers).map(|_| scope.spawn(try_all)).collect();
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });

    assert!(broken.is_empty(), "{broken:#?}; repeat one with SHOP_FROM=SEED SHOP_SEEDS=1");
    println!("{count} seeds from {first} on: no violation");
}
