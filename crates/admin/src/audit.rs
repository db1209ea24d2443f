//! The lines of the audit log, and queries for them.

mod line;
mod merge;

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::{
    line::{AuditEvent, AuditLine, FORMAT, SignedCaller, timestamp},
    merge::add,
};

/// A query for lines of the audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditQuery {
    /// Only events since this time, since 1970-01-01 UTC.
    pub since: Duration,
    /// Only events before this time.
    pub until: Option<Duration>,
    /// Only requests of this caller, and commands of this operator. A name without its kind or
    /// domain is enough.
    pub caller: Option<String>,
    /// Only requests to this agent.
    pub agent: Option<String>,
    /// Only requests whose id begins with this text.
    pub request: Option<String>,
    /// Limit for the number of lines.
    pub limit: usize,
    /// The place where the page begins: [`AuditPage::next`] of the previous page.
    pub at: Option<AuditPosition>,
}

/// Lines of the audit log, the newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditPage {
    /// The matching lines. Requests include their outcome. Lines that show when the gateway
    /// listened always match.
    pub lines: Vec<AuditLine>,
    /// The place where the next page begins; `None` if there are no more lines.
    pub next: Option<AuditPosition>,
}

/// A place in the files of the log. It stays valid when a file is renamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditPosition {
    /// The inode of the file.
    pub file: u64,
    /// The end of the next line to read.
    pub offset: u64,
}
