//! The `antiphon` command.

use std::process::ExitCode;

/// Released programs use the jemalloc allocator. Messages are allocated on one thread and freed on
/// another, in many small pieces, which jemalloc handles well. It also returns memory to the system
/// after many links were opened at once. mimalloc is not faster here than the system's allocator,
/// and needs three times the memory. The cost of jemalloc is C code in the build.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// The commit of this build, which `make` sets. It is read here and not in the library, so that a new
/// commit compiles only this file again.
const COMMIT: Option<&str> = option_env!("ANTIPHON_COMMIT");

fn main() -> ExitCode {
    antiphon_cli::main(std::env::args_os(), COMMIT.filter(|commit| !commit.is_empty()))
}
