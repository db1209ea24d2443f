//! The window's invariants in random fleets, and its speed.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::fleet::{Fleet, Stored};
use super::machine::{Kind, Machine};
use super::*;

fn seconds(fleet: &mut Fleet, from: u64, to: u64) -> Duration {
    Duration::from_secs(from + fleet.below(to - from + 1))
}

/// Returns a fleet with slow, busy, silent, refusing and failing nodes, which leave and return.
fn troubled_fleet(kind: Kind, seed: u64) -> Fleet {
    let mut fleet = Fleet::new(kind, seed);
    fleet.loss_percent = [0, 5, 20][usize::try_from(seed % 3).unwrap()];
    for _ in 0..12 {
        let run_time = seconds(&mut fleet, 1, 60);
        let absences = (0..fleet.below(3)).map(|_| {
            let begin = Duration::from_millis(fleet.below(400_000));
            begin..begin + seconds(&mut fleet, 1, 200)
        });
        let absences = absences.collect();
        let plain =
            Machine { run_time, absences, clock_ahead: fleet.below(100_000), ..Machine::default() };
        let machine = match fleet.below(10) {
            0 => Machine { run_time: seconds(&mut fleet, 300, 600), ..plain },
            1 => Machine { busy_until: seconds(&mut fleet, 1, 400), ..plain },
            2 => {
                Machine { silence: seconds(&mut fleet, 10, 3000), run_time: 10 * run_time, ..plain }
            }
            3 => Machine { refuses: true, ..plain },
            4 => Machine { fails: true, ..plain },
            _ => plain,
        };
        fleet.add(machine);
    }
    fleet
}

/// Runs commands that crash at random times, and then some that end, in fleets of all kinds of trouble.
fn check_invariants(kind: Kind) {
    let (mut ended, mut missed) = (0, 0);
    for seed in 0..90 {
        let mut fleet = troubled_fleet(kind, seed);
        let slots = usize::try_from(1 + fleet.below(4)).unwrap();
        let allowed = (seed % 2 == 0).then(|| usize::try_from(fleet.below(4)).unwrap());

        for _ in 0..4 {
            let crash = fleet.now + Duration::from_millis(fleet.below(120_000));
            fleet.run(slots, allowed, crash);
            let pause = seconds(&mut fleet, 0, 60);
            fleet.pause(pause);
        }
        let is_stopped = |fleet: &Fleet| allowed.is_some_and(|allowed| fleet.failures() > allowed);
        for run in 0.. {
            fleet.run(slots, allowed, Duration::MAX);
            if is_stopped(&fleet) || fleet.job.len() == fleet.machines.len() {
                break;
            }
            assert!(run < 50, "seed {seed}: reruns do not reach all nodes");
            fleet.pause(700 * SECOND);
        }

        assert!(fleet.most_at_work <= slots, "seed {seed}");
        for (node, machine) in &fleet.machines {
            assert!(machine.starts.len() <= 1, "seed {seed}: {node}");
            match fleet.job.get(node) {
                Some(Stored::Ended(kind)) => {
                    assert_eq!(*kind, machine.truth(), "seed {seed}: {node}");
                    ended += 1;
                }
                Some(Stored::Open { is_silent, .. }) => assert!(is_silent, "seed {seed}: {node}"),
                None => assert!(machine.starts.is_empty(), "seed {seed}: {node}"),
            }
        }
        missed += fleet.missed;
    }
    assert!(ended > 300 && missed > 10, "{ended} nodes got a result, and {missed} were missed");
}

#[test]
fn puppet_starts_no_node_twice_and_keeps_the_window() {
    check_invariants(Kind::Puppet);
}

#[test]
fn shell_run_starts_no_node_twice_and_keeps_the_window() {
    check_invariants(Kind::ShellRun);
}

#[test]
fn shell_start_starts_no_node_twice_and_keeps_the_window() {
    check_invariants(Kind::ShellStart);
}

#[test]
fn large_fleet_without_a_batch_gets_every_result_at_a_hundred_polls_a_second() {
    let mut fleet = Fleet::new(Kind::Puppet, 1);
    (0..1000).for_each(|_| fleet.add(Machine { run_time: 20 * SECOND, ..Machine::default() }));

    fleet.run(1000, None, Duration::MAX);

    assert!(fleet.job.values().all(|stored| *stored == Stored::Ended(ResultKind::Unchanged)));
    assert!(fleet.polls.windows(101).all(|polls| polls[100] - polls[0] >= SECOND));
}

/// Returns the duration of a rollout in which each node starts at the moment when a slot is free.
fn without_any_delay(run_times: &[Duration], slots: usize) -> Duration {
    let mut free_at = BinaryHeap::from(vec![Reverse(Duration::ZERO); slots]);
    for run_time in run_times {
        let Reverse(start) = free_at.pop().unwrap();
        free_at.push(Reverse(start + *run_time));
    }
    free_at.into_iter().map(|Reverse(end)| end).max().unwrap()
}

#[test]
fn window_is_nearly_as_fast_as_a_schedule_without_any_delay() {
    let mut fleet = Fleet::new(Kind::Puppet, 7);
    let run_times: Vec<_> = (0..2000).map(|_| seconds(&mut fleet, 20, 200)).collect();
    run_times.iter().for_each(|&run_time| fleet.add(Machine { run_time, ..Machine::default() }));

    fleet.run(100, Some(0), Duration::MAX);

    let ideal = without_any_delay(&run_times, 100);
    let fixed: Duration = run_times.chunks(100).map(|batch| batch.iter().max().unwrap()).sum();
    let ratio = fleet.now.div_duration_f64(ideal);
    let polls = fleet.polls.len() as f64 / 2000.0;
    println!(
        "without any delay {ideal:?}; window {ratio:.2} times that, with {polls:.1} polls for each node; fixed batches {:.2} times",
        fixed.div_duration_f64(ideal)
    );
    assert_eq!(fleet.most_at_work, 100);
    assert!(fleet.job.values().all(|stored| *stored == Stored::Ended(ResultKind::Unchanged)));
    assert!(ratio <= 1.2 && polls <= 15.0);
}
