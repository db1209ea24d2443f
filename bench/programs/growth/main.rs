//! Measures what a gateway costs as the number of nodes, regions, collectives and known identities
//! grows. Run it with `make bench-state`.
//!
//! One gateway state machine, with a peer in each other region, runs in this process. `Gateway::handle`
//! drives it, as in the daemon. Time is the CPU time of the thread, so that other work on the machine
//! changes little. Memory is what its allocations hold. The exponent shows how a figure grows: 0 means
//! not at all, 1 in proportion.

#![allow(clippy::print_stdout, reason = "the program prints its results")]
#![allow(clippy::indexing_slicing, reason = "a measurement fails by panicking")]
#![allow(clippy::cast_possible_truncation, reason = "counts are small")]
#![allow(clippy::wildcard_enum_match_arm, reason = "other actions need no answer")]

mod chart;
mod series;
mod world;

use std::{alloc::System, fs, process::Command};

use serde_json::{Value, json};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

use self::series::Series;

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

fn main() {
    let out = std::env::args().skip_while(|word| word != "--out").nth(1);
    let out = std::path::PathBuf::from(out.unwrap_or_else(|| "target/growth".to_owned()));
    let quick = std::env::args().any(|word| word == "--quick");
    let head = json!({
        "schema": "antiphon.bench-growth.v1",
        "date": output("date", &["-u", "+%Y-%m-%dT%H:%M:%SZ"]),
        "revision": output("git", &["describe", "--always", "--dirty", "--abbrev=12"]),
        "time": "CPU time of the thread, the least of some runs",
        "memory": "bytes that allocations hold",
        "release_build": !cfg!(debug_assertions),
    });
    println!("{}", serde_json::to_string_pretty(&head).expect("JSON"));
    let all = series::measure(quick);
    for one in &all {
        print(one);
    }
    let mut value = head;
    value["series"] = all.iter().map(Series::json).collect::<Vec<Value>>().into();
    fs::create_dir_all(&out).expect("a folder");
    let text = serde_json::to_string_pretty(&value).expect("JSON");
    fs::write(out.join("growth.json"), text + "\n").expect("a file");
    fs::write(out.join("growth.svg"), chart::svg(&all)).expect("a file");
    println!("\nwritten: {} and .svg", out.join("growth.json").display());
}

fn print(series: &Series) {
    println!("\n{} (exponent {:.2})", series.what, series.exponent());
    for (size, value) in &series.points {
        println!("{size:>12} {:<14} {value:>12.3} {}", series.of, series.unit);
    }
}

fn output(program: &str, arguments: &[&str]) -> String {
    let output = Command::new(program).args(arguments).output();
    let text = output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    text.unwrap_or_default()
}
