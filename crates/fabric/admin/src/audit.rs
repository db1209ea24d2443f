//! The lines of the audit log, and queries for them.

mod line;
mod merge;
mod select;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::GatewayId;
use serde::{Deserialize, Serialize};

pub use self::{
    line::{AuditEvent, AuditLine, FORMAT, SignedCaller, timestamp},
    merge::add,
    select::{Match, id_end},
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
    /// Only requests that may have reached this node. A name without its domain is enough.
    pub node: Option<String>,
    /// If not empty: all lines about the requests with these [ends of ids](id_end), and no others.
    /// Outcomes are then lines of their own.
    pub id_ends: BTreeSet<String>,
    /// True to search the overflow instead of the main files.
    pub overflow: bool,
    /// Only requests to this agent.
    pub agent: Option<String>,
    /// Only requests whose id begins with this text.
    pub request: Option<String>,
    /// Limit for the number of lines.
    pub limit: usize,
    /// The place where the page begins: [`AuditPage::next`] of the previous page.
    pub at: Option<AuditPosition>,
}

/// Lines of the audit log, the last written first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditPage {
    /// The matching lines. Requests include their outcome. Lines that show when the gateway
    /// listened always match.
    pub lines: Vec<AuditLine>,
    /// The place where the next page begins; `None` if there are no more lines.
    pub next: Option<AuditPosition>,
    /// The latest time among the lines at the beginning of the next page. It is later than times in
    /// this page if the clock has been set back.
    pub next_time: Option<String>,
    /// Callers whose events were left out, because their names only begin with the wanted one.
    #[serde(default)]
    pub similar_callers: BTreeSet<String>,
    /// The number of lines that could not be read.
    #[serde(default)]
    pub damaged: u64,
    /// The state of the whole log.
    pub state: Option<LogState>,
}

/// The facts about a log that show whether a search is complete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogState {
    /// The times whose files are missing.
    pub holes: Vec<Hole>,
    /// The names of files that another program has compressed. They are not searched.
    pub compressed: Vec<String>,
    /// The time before which lines need not be kept.
    pub kept_since: String,
    /// True if the log has an overflow, which needs a query of its own.
    pub has_overflow: bool,
    /// The other gateways of the region, and the time until which each may have written a log.
    pub siblings: BTreeMap<GatewayId, String>,
}

/// A time whose files are missing. Times are RFC 3339 in UTC.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hole {
    /// Its beginning; `None` for the time before the oldest file.
    pub from: Option<String>,
    /// Its end.
    pub until: String,
}

/// A place in the files of the log. It stays valid when a file is renamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditPosition {
    /// The inode of the file.
    pub file: u64,
    /// The end of the next line to read.
    pub offset: u64,
}
