//! Runs every fuzz target on its seeds, and on mutations of them. `MUTATIONS` and `MUTATION_SEED` in
//! the environment select more or other ones.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

use std::{
    hint::black_box,
    panic::catch_unwind,
    sync::{Mutex, mpsc},
    thread,
    time::Duration,
};

use antiphon_fuzz::{Meter, TARGETS, Target};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};

/// The most bytes that a mutation adds by repeating a part of its input.
const REPEATED_BYTES: usize = 32 << 10;
/// Texts that parsers often handle wrongly.
const PIECES: [&str; 9] =
    ["0", "-1", "18446744073709551615", "1e999", "null", "\"", "\\ud800", "[", "\r\n"];

/// The time limit for one target. The meter cannot end a loop that never returns.
const PATIENCE: Duration = Duration::from_secs(120);

/// Held by each test, because the meter counts the allocations of all threads.
static ALONE: Mutex<()> = Mutex::new(());

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

fn mutate(bytes: &mut Vec<u8>, random: &mut ChaCha8Rng) {
    let mut below = |limit: usize| random.next_u32() as usize % limit.max(1);
    let start = below(bytes.len());
    let part = start..bytes.len().min(start + 1 + below(24));
    let piece = PIECES[below(PIECES.len())].as_bytes().to_vec();
    let (part, replacement) = match below(5) {
        0 => (start..part.end.min(start + 1), vec![below(256).try_into().unwrap()]),
        1 => (part, Vec::new()),
        2 => (start..start, piece),
        3 => (part.clone(), bytes[part.clone()].repeat(REPEATED_BYTES / part.len().max(1))),
        _ => (number_after(bytes, start), piece),
    };
    bytes.splice(part, replacement);
}

/// Returns the place of the next digits.
fn number_after(bytes: &[u8], start: usize) -> std::ops::Range<usize> {
    let start = start + bytes[start..].iter().take_while(|byte| !byte.is_ascii_digit()).count();
    start..start + bytes[start..].iter().take_while(|byte| byte.is_ascii_digit()).count()
}

/// Returns the first failure of a target.
fn failure(target: &Target) -> Option<String> {
    let run = |input: &[u8]| {
        catch_unwind(|| (target.run)(input, Meter::UNOPTIMISED)).map_err(|_| {
            let file = format!("{}/{}.input", env!("CARGO_TARGET_TMPDIR"), target.name);
            std::fs::write(&file, input).unwrap();
            format!("{} fails with the input in {file}", target.name)
        })
    };
    let seeds = (target.seeds)();
    match seeds.iter().map(|seed| run(seed)).collect::<Result<Vec<_>, _>>() {
        Ok(valid) if valid.contains(&true) => {}
        Ok(_) => return Some(format!("{} accepts none of its seeds", target.name)),
        Err(failure) => return Some(failure),
    }
    let mut random = ChaCha8Rng::seed_from_u64(setting("MUTATION_SEED", 1));
    (0..setting("MUTATIONS", 40)).zip(seeds.iter().cycle()).find_map(|(round, seed)| {
        let mut input = seed.clone();
        (0..=round % 2).for_each(|_| mutate(&mut input, &mut random));
        run(&input).err()
    })
}

#[test]
fn targets_pass_with_seeds_and_mutations() {
    let _alone = ALONE.lock();
    let failures: Vec<_> = TARGETS
        .iter()
        .filter_map(|target| {
            let (done, result) = mpsc::channel();
            thread::spawn(move || done.send(failure(target)));
            result.recv_timeout(PATIENCE).unwrap_or_else(|error| panic!("{}: {error}", target.name))
        })
        .collect();
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn meter_fails_on_work_out_of_proportion() {
    let _alone = ALONE.lock();
    let passes =
        |bytes: usize, read: fn()| catch_unwind(|| Meter::OPTIMISED.measure(bytes, read)).is_ok();
    let allocate = || drop(black_box(Vec::<u8>::with_capacity(4 << 20)));
    assert!(passes(1 << 20, allocate));
    assert!(!passes(100, allocate));
    let compute = || {
        let cpu = || rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
        let start = cpu();
        while cpu() - start < (rustix::time::Timespec { tv_sec: 0, tv_nsec: 30_000_000 }) {}
    };
    assert!(passes(1 << 20, compute));
    assert!(!passes(100, compute));
}
