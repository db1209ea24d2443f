//! The output of a request that the link has stopped, in the format and place that the user chose.

use std::fs;
use std::io::{self, Write as _};

use serde_json::json;

use super::error::LinkError;
use super::line::{Line, Verb};

/// Empties the file of `-o`, as Choria does before its discovery. If the link were killed, a script
/// would otherwise go on with the nodes of an earlier run.
pub(super) fn clear_output_file(line: &Line) -> Result<(), LinkError> {
    // The reader of a named pipe would take this for the end of the output.
    let Some(path) = line.path("output-file").filter(|path| path.is_file()) else { return Ok(()) };
    fs::write(path, "").map_err(|source| LinkError::OutputFile { path: path.to_owned(), source })
}

/// Writes the output of a request that has failed with this message.
pub(super) fn write_output(line: &Line, message: &str) -> Result<(), LinkError> {
    if line.verb != Verb::Request {
        return Ok(());
    }
    let text = if line.has("jsonl") {
        format!("{}\n", json!({"k": "error", "err": message}))
    } else if line.has("json") {
        // After anything but an object, the next `choria req` in a pipe would discover nodes by itself.
        // The error keeps `--except` from reading this as a list that spares no node.
        format!("{}\n", json!({"error": message, "replies": []}))
    } else {
        String::new()
    };
    let Some(path) = line.path("output-file") else {
        io::stdout().write_all(text.as_bytes()).ok();
        return Ok(());
    };
    fs::write(path, text).map_err(|source| LinkError::OutputFile { path: path.to_owned(), source })
}
