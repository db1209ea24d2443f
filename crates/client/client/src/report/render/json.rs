//! The output of `antiphon req --json`, in Choria's format.

use serde::Serialize;
use serde_json::{Map, Value};

use super::Context;
use super::ping::nanoseconds;
use crate::replies::aggregate::summarise;
use crate::replies::results::{Results, RpcReply, Stats};
use crate::request::ddl::Action;

/// The parts of the document that Choria's format lacks.
#[derive(Default)]
pub struct Additions<'a> {
    /// The region of each reply. Empty if the document names no regions.
    pub(crate) regions: Vec<&'a str>,
    /// The conditions of `--show-if`, which mark a document that lacks some replies.
    pub(crate) show_if: Vec<&'a str>,
    pub(crate) context: Context,
}

#[derive(Serialize)]
struct Document<'a> {
    agent: &'a str,
    action: &'a str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    show_if: Vec<&'a str>,
    replies: Vec<Reply<'a>>,
    request_stats: RequestStats<'a>,
    summaries: Map<String, Value>,
    #[serde(flatten)]
    context: Context,
}

#[derive(Serialize)]
struct Reply<'a> {
    sender: &'a str,
    action: &'a str,
    statuscode: u8,
    statusmsg: &'a str,
    data: Value,
    time_utc: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    region: Option<&'a str>,
}

#[derive(Serialize)]
struct RequestStats<'a> {
    requestid: &'a str,
    no_responses: Vec<&'a str>,
    unexpected_responses: Vec<&'a str>,
    discovered: usize,
    failed: usize,
    ok: usize,
    responses: usize,
    publish_time: u64,
    request_time: u64,
    discover_time: u64,
    start_time_utc: String,
}

/// Returns the results as a document: agent, action, replies, statistics (durations in nanoseconds) and
/// summaries.
pub fn results_document<'a>(
    results: &'a Results,
    action: &'a Action,
    Additions { regions, show_if, context }: Additions<'a>,
) -> impl Serialize + use<'a> {
    let summaries = summarise(action, &results.replies);
    let mut regions = regions.into_iter();
    let reply = |reply| Reply { region: regions.next(), ..reply_json(reply, action) };
    Document {
        show_if,
        agent: &results.agent,
        action: &results.action,
        replies: results.replies.iter().map(reply).collect(),
        request_stats: stats_json(&results.stats),
        summaries: summaries.into_iter().map(|(name, sum)| (name, sum.to_json())).collect(),
        context,
    }
}

fn reply_json<'a>(reply: &'a RpcReply, action: &'a Action) -> Reply<'a> {
    let mut data = reply.data.clone();
    if reply.status.is_ok() {
        action.fill_in_outputs(&mut data);
    }
    Reply {
        sender: &reply.sender,
        action: if reply.action.is_empty() { &action.name } else { &reply.action },
        statuscode: reply.status.0,
        statusmsg: &reply.message,
        data: Value::Object(data),
        time_utc: humantime::format_rfc3339_seconds(reply.time).to_string(),
        region: None,
    }
}

fn stats_json(stats: &Stats) -> RequestStats<'_> {
    RequestStats {
        requestid: &stats.request_id,
        no_responses: stats.no_responses.iter().map(String::as_str).collect(),
        unexpected_responses: stats.unexpected.keys().map(String::as_str).collect(),
        discovered: stats.discovered,
        failed: stats.failed,
        ok: stats.ok,
        responses: stats.responses(),
        publish_time: nanoseconds(stats.publish_time),
        request_time: nanoseconds(stats.request_time),
        discover_time: nanoseconds(stats.discover_time),
        start_time_utc: humantime::format_rfc3339_nanos(stats.start).to_string(),
    }
}
