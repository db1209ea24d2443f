//! The JSON result of a command that has failed before it had one.
//!
//! A script that gets an empty pipe cannot tell it from the one that cron provides, and would send its
//! request to all nodes. It does recognise this document as a list of nodes, and refuses it.

use antiphon_output::document::json;
use serde_json::{Value, json};

/// Returns a result without nodes. It has the list of `req` and `ping`, and that of `tasks run`.
pub fn failed_result(error: &str) -> String {
    json(&document(error), 2)
}

/// Returns true if an input is such a result.
pub(super) fn is_failed_result(input: &[u8]) -> bool {
    let Ok(result) = serde_json::from_slice::<Value>(input) else { return false };
    result.get("error").and_then(Value::as_str).is_some_and(|error| result == document(error))
}

fn document(error: &str) -> Value {
    json!({"error": error, "nodes": [], "replies": []})
}
