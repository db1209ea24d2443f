//! The JSON result of a command that has failed before it had one.
//!
//! A script that gets an empty pipe cannot tell it from the one that cron provides, and would send its
//! request to all nodes. It does recognise this document as a list of nodes, and refuses it.

use antiphon_output::document::json;
use serde_json::json;

/// Returns a result without nodes. It has the list of `req` and `ping`, and that of `tasks run`.
pub fn failed_result(error: &str) -> String {
    json(&json!({"error": error, "nodes": [], "replies": []}), 2)
}
