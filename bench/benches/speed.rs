//! A benchmark that measures how many seconds can be simulated in one second.
//!
//! It simulates 15 regions with 30 gateways, which are all connected with each other, without
//! requests. First, every ping is an event, then pings are folded. The simulation uses one thread. If
//! the operating system reports the CPU time of this thread, the benchmark uses it, so that other
//! processes do not affect the result.

#![allow(clippy::print_stdout, reason = "it prints its results")]
#![allow(clippy::disallowed_methods, reason = "it measures real time")]
#![allow(clippy::unwrap_used, reason = "a measurement fails by panicking")]

use std::{
    fs,
    time::{Duration, Instant},
};

use antiphon_sim::{Pings, Plan, Scenario, build, gateway};

/// The time after which all gateways are connected.
const WARM: Duration = Duration::from_secs(60);
/// The simulated time to measure after that.
const SPAN: Duration = Duration::from_secs(1200);

fn main() {
    for (pings, how) in [(Pings::Events, "pings as events"), (Pings::Folded, "folded pings")] {
        let mut world = build(&plan().with_pings(pings), 1, gateway);
        let began = Clock::start();
        world.run_until(WARM);
        let warm = began.seconds();
        let handled = world.handled();
        let began = Clock::start();
        world.run_until(WARM + SPAN);
        let wall = began.seconds();
        let events = (world.handled() - handled) as f64;
        println!(
            "{how}: {:.0} simulated seconds per second at rest ({:.0} events per simulated second, \
             {:.0} ns each; {} pings and answers folded in total); {:.0} from the start, including \
             the first {} s, in which the gateways connect and which took {:.2} s",
            SPAN.as_secs_f64() / wall,
            events / SPAN.as_secs_f64(),
            wall * 1e9 / events,
            world.folded(),
            (WARM + SPAN).as_secs_f64() / (warm + wall),
            WARM.as_secs(),
            warm,
        );
    }
}

/// A clock for the CPU time of this thread, or for real time if the CPU time is unknown.
struct Clock {
    began: Instant,
    busy: Option<u64>,
}

impl Clock {
    fn start() -> Self {
        Self { began: Instant::now(), busy: busy_nanos() }
    }

    fn seconds(&self) -> f64 {
        match (self.busy, busy_nanos()) {
            (Some(before), Some(now)) => now.saturating_sub(before) as f64 / 1e9,
            _ => self.began.elapsed().as_secs_f64(),
        }
    }
}

/// Returns the CPU time of this thread, from `schedstat` on Linux (see proc(5)).
fn busy_nanos() -> Option<u64> {
    let text = fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    text.split_whitespace().next()?.parse().ok()
}

fn plan() -> Plan {
    let regions: String =
        (1..=15).map(|number| format!("[regions.r{number}]\ngateways = 2\n")).collect();
    let text = format!("about = 'a mesh'\nseeds = [1]\nrun_for = '1h'\ntraffic = []\n{regions}");
    let scenario = Scenario::parse("mesh", &text).unwrap();
    scenario.plan("mesh", &text).unwrap()
}
