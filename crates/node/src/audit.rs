//! The audit log: one JSON object per line for every authorized call, in Choria's format.

use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::time::{Duration, UNIX_EPOCH};

use serde::Serialize;
use serde_json::{Map, Value};

use crate::config::AuditLog;
use crate::rpc::Call;

#[derive(Serialize)]
struct Line<'a> {
    timestamp: String,
    request_id: &'a str,
    request_time: u64,
    caller: &'a str,
    sender: &'a str,
    agent: &'a str,
    action: &'a str,
    data: &'a Map<String, Value>,
}

/// Appends a call to the log.
pub(crate) fn append(log: &AuditLog, call: &Call, now: Duration) -> io::Result<()> {
    let line = Line {
        timestamp: humantime::format_rfc3339_seconds(UNIX_EPOCH + now).to_string(),
        request_id: call.request.id.as_str(),
        request_time: call.request.time.as_secs(),
        caller: &call.request.caller,
        sender: &call.request.sender,
        agent: call.request.agent.as_str(),
        action: &call.action,
        data: &call.data,
    };
    let mut text = serde_json::to_vec(&line)?;
    text.push(b'\n');
    let mut options = std::fs::OpenOptions::new();
    // Each line is a single write in append mode, so that concurrent calls do not mix their lines.
    let mut file = options.create(true).append(true).mode(log.mode).open(&log.file)?;
    if log.group.is_some_and(|group| file.metadata().is_ok_and(|about| about.gid() != group)) {
        std::os::unix::fs::fchown(&file, None, log.group)?;
    }
    file.write_all(&text)
}
