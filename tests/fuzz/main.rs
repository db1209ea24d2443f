//! Fuzzes the target that `FUZZ_TARGET` names. Without this variable, prints the names of all.

#![no_main]

use std::{env, fs, process, sync::LazyLock};

use antiphon_fuzz::{Meter, TARGETS, Target};

static TARGET: LazyLock<Target> = LazyLock::new(|| {
    let Ok(name) = env::var("FUZZ_TARGET") else {
        TARGETS.iter().for_each(|target| println!("{}", target.name));
        process::exit(0);
    };
    *TARGETS.iter().find(|target| target.name == name).unwrap_or_else(|| {
        eprintln!("{name} is not a fuzz target: see tests/fuzz/README.md");
        process::exit(64);
    })
});

/// Adds the seeds to the corpus, before libFuzzer reads it.
fn write_seeds() {
    let folder = format!("corpus/{}", TARGET.name);
    fs::create_dir_all(&folder).expect("a folder for the corpus");
    for (number, seed) in (TARGET.seeds)().iter().enumerate() {
        fs::write(format!("{folder}/seed-{number}"), seed).expect("a file for the seed");
    }
}

libfuzzer_sys::fuzz_target!(init: write_seeds(), |bytes: &[u8]| {
    (TARGET.run)(bytes, Meter::OPTIMISED);
});
