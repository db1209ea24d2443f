//! The measured series.

use std::time::Duration;

use antiphon_core::{Filter, IdentityHash};
use rustix::time::{ClockId, clock_gettime};
use serde_json::{Value, json};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region};

use crate::world::{Shape, World};

/// A figure, measured at several sizes.
pub(crate) struct Series {
    pub(crate) what: &'static str,
    /// The things that the size counts.
    pub(crate) of: &'static str,
    pub(crate) unit: &'static str,
    pub(crate) points: Vec<(usize, f64)>,
}

impl Series {
    /// Returns the slope between the first and the last point in a log-log plot: the figure grows
    /// as the size to the power of it.
    pub(crate) fn exponent(&self) -> f64 {
        let (Some(first), Some(last)) = (self.points.first(), self.points.last()) else {
            return f64::NAN;
        };
        let sizes = (last.0 as f64 / first.0 as f64).ln();
        (last.1.max(1e-9) / first.1.max(1e-9)).ln() / sizes
    }

    pub(crate) fn json(&self) -> Value {
        json!({
            "what": self.what,
            "of": self.of,
            "unit": self.unit,
            "exponent": self.exponent(),
            "points": self.points,
        })
    }
}

/// The number of runs, of which the fastest counts.
const RUNS: usize = 5;

pub(crate) fn measure(quick: bool) -> Vec<Series> {
    let sizes = |all: &[usize]| if quick { all[..2].to_vec() } else { all.to_vec() };
    let mut all = nodes(&sizes(&[1_000, 2_000, 5_000, 10_000, 20_000, 50_000]));
    all.extend(regions(&sizes(&[2, 3, 5, 10, 15, 20])));
    all.extend(collectives(&sizes(&[1, 10, 100, 1_000])));
    all.extend(identities(&sizes(&[10_000, 100_000, 1_000_000])));
    all
}

fn nodes(sizes: &[usize]) -> Vec<Series> {
    let mut request = series("request to each node, total CPU", "nodes", "ms");
    let mut frames = series("request to each node, frames on the link", "nodes", "frames");
    let mut replies = series("replies to it, total CPU of the nodes' gateway", "nodes", "ms");
    for size in sizes {
        let mut world = World::new(&Shape { regions: 2, collectives: 1, identities: 0 });
        let took = least(|| world.ask_each(*size));
        request.points.push((*size, took));
        frames.points.push((*size, world.frames_of(|world| world.ask_each(*size)) as f64));
        replies.points.push((*size, least(|| world.answer(*size))));
    }
    vec![request, frames, replies]
}

fn regions(sizes: &[usize]) -> Vec<Series> {
    let mut request = series("broadcast, CPU of the first gateway", "regions", "ms");
    let mut reply = series("one reply, CPU of the first gateway", "regions", "ms");
    let mut change = series("new routes after a changed advert, CPU", "regions", "ms");
    let mut memory = series("a gateway's state machine, memory", "regions", "kB");
    for size in sizes {
        let shape = Shape { regions: *size, collectives: 1, identities: 0 };
        let region = Region::new(&INSTRUMENTED_SYSTEM);
        let mut world = World::new(&shape);
        memory.points.push((*size, held(&region) / 1e3));
        request.points.push((*size, least(|| world.broadcast(100)) / 100.0));
        reply.points.push((*size, least(|| world.answer(100)) / 100.0));
        change.points.push((*size, least(|| world.change_adverts(20)) / 20.0));
    }
    vec![request, reply, change, memory]
}

fn collectives(sizes: &[usize]) -> Vec<Series> {
    const REGIONS: usize = 10;
    let mut request = series("broadcast, CPU of the first gateway", "collectives", "ms");
    let mut memory = series("memory of a collective in a region", "collectives", "B");
    for size in sizes {
        let empty = Shape { regions: REGIONS, collectives: 0, identities: 0 };
        let bare = held_by(|| World::new(&empty));
        let shape = Shape { regions: REGIONS, collectives: *size, identities: *size * 8 };
        let region = Region::new(&INSTRUMENTED_SYSTEM);
        let mut world = World::new(&shape);
        let bytes = (held(&region) - bare) / (size * (REGIONS - 1)) as f64;
        memory.points.push((*size, bytes));
        request.points.push((*size, least(|| world.broadcast(100)) / 100.0));
    }
    vec![request, memory]
}

fn identities(sizes: &[usize]) -> Vec<Series> {
    const REGIONS: usize = 3;
    let mut memory = series("memory of an identity in another region", "identities", "B");
    let mut request = series("request to one node, CPU of the first gateway", "identities", "ms");
    let mut build = series("new filters for a region, CPU", "identities", "ms");
    for size in sizes {
        let empty = Shape { regions: REGIONS, collectives: 1, identities: 0 };
        let bare = held_by(|| World::new(&empty));
        let shape = Shape { regions: REGIONS, collectives: 1, identities: *size };
        let region = Region::new(&INSTRUMENTED_SYSTEM);
        let mut world = World::new(&shape);
        let known = size * (REGIONS - 1);
        memory.points.push((*size, (held(&region) - bare) / known as f64));
        request.points.push((*size, least(|| world.ask_one(100)) / 100.0));
        let hashes: Vec<IdentityHash> =
            (0..*size).map(|number| IdentityHash::of(&format!("n{number}"))).collect();
        let parts =
            || hashes.chunks(8192).map(|part| Filter::build(part.iter().copied(), part.len()));
        build.points.push((*size, least(|| parts().for_each(drop))));
    }
    vec![memory, request, build]
}

fn series(what: &'static str, of: &'static str, unit: &'static str) -> Series {
    Series { what, of, unit, points: Vec::new() }
}

/// Returns the CPU milliseconds that this thread needs for the work, in the fastest run.
fn least(mut work: impl FnMut()) -> f64 {
    let mut took = || {
        let began = cpu();
        work();
        (cpu() - began).as_secs_f64() * 1e3
    };
    (0..RUNS).map(|_| took()).fold(f64::MAX, f64::min)
}

fn cpu() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec.unsigned_abs(), time.tv_nsec as u32)
}

/// Returns the bytes that were allocated since the start of the region and not freed.
fn held(region: &Region<'_, std::alloc::System>) -> f64 {
    let change = region.change();
    change.bytes_allocated as f64 - change.bytes_deallocated as f64
}

fn held_by<T>(make: impl FnOnce() -> T) -> f64 {
    let region = Region::new(&INSTRUMENTED_SYSTEM);
    let made = make();
    let held = held(&region);
    drop(made);
    held
}
