//! Reads the output of a command, so that a crash never looks like an empty result.

use std::process::Output;

use serde_json::Value;

/// The exit code of a Rust program after a panic, and those with which a shell reports that SIGILL,
/// SIGABRT, SIGBUS, SIGKILL or SIGSEGV has ended its command.
const CRASHES: [i32; 6] = [101, 132, 134, 135, 137, 139];

/// Checks that a command has neither panicked nor been ended by a signal.
///
/// # Panics
/// If it has.
#[track_caller]
pub fn assert_no_crash(output: &Output) {
    let has_crashed = output.status.code().is_none_or(|code| CRASHES.contains(&code));
    assert!(!has_crashed, "the command crashed: {output:?}");
}

/// Returns the JSON document that a command has printed, whatever its exit code.
///
/// # Panics
/// If the command has crashed, or has printed no document.
#[must_use]
#[track_caller]
pub fn document(output: &Output) -> Value {
    assert_no_crash(output);
    let document = serde_json::from_slice(&output.stdout);
    document.unwrap_or_else(|error| panic!("the command printed no JSON ({error}): {output:?}"))
}
