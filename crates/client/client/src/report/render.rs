//! Formats results as text and JSON. Nothing in this module does I/O.

mod duration;
mod facts;
mod footer;
mod json;
mod layout;
mod ping;
mod pretty;
mod reply;
mod style;
mod table;
mod tasks;

use schemars::JsonSchema;
use serde::Serialize;

pub(crate) use facts::facts_text;
pub(crate) use facts::tally;
pub(crate) use footer::finished_line;
pub use footer::footer;
pub(crate) use footer::verbose_footer;
pub use json::{Additions, results_document};
pub(crate) use layout::Layout;
pub(crate) use ping::ping_document;
pub(crate) use ping::{PingAnswer, PingOutcome, ping_line, ping_summary};
pub(crate) use reply::senders;
pub use reply::{Show, replies, summaries};
pub(crate) use reply::{brief_summaries, result_blocks};
pub use style::Style;
pub(crate) use table::{Form, Space, Table, wording_of_message};
pub(crate) use tasks::TaskReply;
pub(crate) use tasks::TaskRun;
pub use tasks::TaskRunDocument;

use crate::environment::fabric::Missing;
use crate::job::JobSummary;
use crate::shortfall::missed::Missed;

/// The keys that the documents of `ping`, `req` and `tasks` have besides the nodes' results.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub(crate) struct Context {
    #[serde(flatten)]
    pub(crate) missing: Missing,
    /// The missing regions that the command was allowed to miss, and `all` if that includes the missing
    /// sources. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.9.0"))]
    pub(crate) allowed_missing_regions: Vec<String>,
    #[serde(flatten)]
    pub(crate) missed: Missed,
    /// The job to which the run belongs. Left out if none is stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("$comment" = "since 0.6.0"))]
    pub(crate) job: Option<JobSummary>,
}
