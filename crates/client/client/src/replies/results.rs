//! The results of one RPC request.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use antiphon_playbook::ActionRules;
use antiphon_wire::Reply;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::connection::client::Targets;
use crate::connection::regions::ReplyOrigin;
use crate::replies::puppet_run::package_error_in;
use crate::text::{clean, clean_line};

/// The result of an action on a node: the `statuscode` of a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Status(pub u8);

impl Status {
    /// The action succeeded.
    pub(crate) const OK: Self = Self(0);
    /// An error without a more specific code.
    pub(crate) const UNKNOWN: Self = Self(5);

    /// Returns true if the action succeeded.
    pub fn is_ok(self) -> bool {
        self == Self::OK
    }

    /// Returns the description that Choria's command line uses. Empty for OK.
    pub fn text(self) -> &'static str {
        match self.0 {
            0 => "",
            1 => "Request Aborted",
            2 => "Unknown Action",
            3 => "Missing Request Data",
            4 => "Invalid Request Data",
            _ => "Unknown Request Status",
        }
    }
}

/// The reply of one node to an RPC request.
#[derive(Clone, Debug, PartialEq)]
pub struct RpcReply {
    /// The node.
    pub sender: String,
    /// The action that was run. Empty for old nodes, which do not include it.
    pub action: String,
    /// The status.
    pub status: Status,
    /// The status message.
    pub message: String,
    /// The outputs.
    pub data: Map<String, Value>,
    /// The time of the reply, by the clock of the node.
    pub time: SystemTime,
}

/// The last second of the year 9999: 9999-12-31T23:59:59Z.
const LAST_SECOND: Duration = Duration::from_secs(253_402_300_799);

#[derive(Deserialize)]
struct Body {
    #[serde(default)]
    action: String,
    statuscode: u8,
    #[serde(default)]
    statusmsg: String,
    #[serde(default)]
    data: Value,
}

impl RpcReply {
    /// Reads the RPC part of a reply. An invalid reply becomes a failure with a message, because
    /// its node has answered.
    pub fn read(reply: &Reply) -> Self {
        // Times can only be printed with four-digit years.
        let time = reply.time.min(LAST_SECOND);
        let body: Body = serde_json::from_slice(&reply.message).unwrap_or_else(|error| Body {
            action: String::new(),
            statuscode: Status::UNKNOWN.0,
            statusmsg: format!("the reply is not a valid RPC reply: {error}"),
            data: Value::Null,
        });
        Self {
            sender: clean_line(&reply.sender).into_owned(),
            action: body.action,
            status: Status(body.statuscode),
            message: clean(&body.statusmsg).into_owned(),
            // An action that sets no data returns the string "{}".
            data: body.data.as_object().cloned().unwrap_or_default(),
            time: SystemTime::UNIX_EPOCH + time,
        }
    }

    /// Returns the message of a failure, or the description of its status if it has none.
    pub(crate) fn reason(&self) -> &str {
        if self.message.is_empty() { self.status.text() } else { &self.message }
    }

    /// Returns the same, or only the error in it if it quotes all the output of a package manager.
    pub(crate) fn brief_reason(&self) -> Cow<'_, str> {
        package_error_in(&self.message).map_or(Cow::Borrowed(self.reason()), Cow::Owned)
    }
}

/// The results of one RPC request, from all nodes and batches.
#[derive(Clone, Debug)]
pub struct Results {
    /// The agent.
    pub agent: String,
    /// The action.
    pub action: String,
    /// The replies in order of arrival, including duplicates.
    pub replies: Vec<RpcReply>,
    /// The origin of each reply, in the same order.
    pub(crate) origins: Vec<ReplyOrigin>,
    /// The asked nodes that have not replied, among those whose name a node of another region has too.
    /// The statistics count only names.
    pub(crate) silent_namesakes: BTreeSet<(String, ReplyOrigin)>,
    /// True if the client has made each reply from a node's result, for `--wait`.
    pub(crate) is_followed: bool,
    /// True if the outputs of a reply can show a failure, by the rules of the action.
    pub(crate) judges_outputs: bool,
    /// The statistics.
    pub stats: Stats,
}

impl Results {
    /// Creates results that have no replies yet.
    pub fn new(agent: String, action: String, stats: Stats) -> Self {
        Self {
            agent,
            action,
            replies: Vec::new(),
            origins: Vec::new(),
            silent_namesakes: BTreeSet::new(),
            is_followed: false,
            judges_outputs: false,
            stats,
        }
    }

    /// Returns the reason why a node has failed although its reply has status 0.
    pub(crate) fn failure_in_outputs(&self, reply: &RpcReply) -> Option<String> {
        if !self.judges_outputs || !reply.status.is_ok() {
            return None;
        }
        ActionRules::of(&self.agent, &self.action).failure(&reply.data)
    }

    pub(crate) fn has_succeeded(&self, reply: &RpcReply) -> bool {
        reply.status.is_ok() && self.failure_in_outputs(reply).is_none()
    }

    /// Adds a reply to the statistics.
    pub fn count(&mut self, reply: &RpcReply) {
        if self.has_succeeded(reply) {
            self.stats.ok += 1;
        } else {
            self.stats.failed += 1;
        }
        let stats = &mut self.stats;
        let awaited = std::mem::take(&mut stats.any_awaited);
        if !awaited && !stats.no_responses.remove(&reply.sender) {
            *stats.unexpected.entry(reply.sender.clone()).or_default() += 1;
        }
    }

    pub(crate) fn replies_with_origins(&self) -> impl Iterator<Item = (&RpcReply, &ReplyOrigin)> {
        self.replies.iter().zip(&self.origins)
    }

    /// Sorts the replies by the names of their nodes.
    pub(crate) fn sort(&mut self) {
        let mut pairs: Vec<_> = self.replies.drain(..).zip(self.origins.drain(..)).collect();
        pairs.sort_by(|(a, _), (b, _)| a.sender.cmp(&b.sender));
        (self.replies, self.origins) = pairs.into_iter().unzip();
    }

    /// Returns some of the replies, with the statistics of all.
    pub(crate) fn select<'a>(&'a self, mut is_selected: impl FnMut(&'a RpcReply) -> bool) -> Self {
        let selected = self.replies_with_origins().filter(|(reply, _)| is_selected(reply));
        let (replies, origins) =
            selected.map(|(reply, origin)| (reply.clone(), origin.clone())).unzip();
        Self {
            replies,
            origins,
            silent_namesakes: self.silent_namesakes.clone(),
            is_followed: self.is_followed,
            judges_outputs: self.judges_outputs,
            ..Self::new(self.agent.clone(), self.action.clone(), self.stats.clone())
        }
    }
}

/// The statistics of one RPC request.
#[derive(Clone, Debug)]
pub struct Stats {
    /// The request id, which all batches share.
    pub request_id: String,
    /// The number of nodes that were asked.
    pub discovered: usize,
    /// The nodes that have not answered.
    pub no_responses: BTreeSet<String>,
    /// The nodes to which the request has not been sent. They also count in `no_responses`, unless `--stop-at`
    /// has withdrawn them.
    pub not_asked: BTreeSet<String>,
    /// The nodes that sent unexpected or duplicate replies, with the number of these.
    pub unexpected: BTreeMap<String, usize>,
    /// True while a service request waits for the answer of any single node.
    pub any_awaited: bool,
    /// The number of replies that show a success.
    pub ok: usize,
    /// The number of other replies.
    pub failed: usize,
    /// The duration of discovery.
    pub discover_time: Duration,
    /// The duration of publishing.
    pub publish_time: Duration,
    /// The time from the first publication to the end.
    pub request_time: Duration,
    /// The start time.
    pub start: SystemTime,
}

impl Stats {
    /// Creates the statistics for a request to `nodes`.
    pub fn new<'a>(request_id: String, nodes: impl Iterator<Item = &'a str>) -> Self {
        let no_responses: BTreeSet<_> = nodes.map(str::to_owned).collect();
        Self {
            request_id,
            discovered: no_responses.len(),
            no_responses,
            not_asked: BTreeSet::new(),
            unexpected: BTreeMap::new(),
            any_awaited: false,
            ok: 0,
            failed: 0,
            discover_time: Duration::ZERO,
            publish_time: Duration::ZERO,
            request_time: Duration::ZERO,
            start: SystemTime::now(),
        }
    }

    /// Creates the statistics for a service request, which any single node may answer.
    pub(crate) fn for_service(request_id: String) -> Self {
        Self { discovered: 1, any_awaited: true, ..Self::new(request_id, std::iter::empty()) }
    }

    /// Returns true if all nodes of a batch have answered. Removes nodes that have answered from
    /// the front of `group`, so that repeated calls are cheap.
    pub(crate) fn is_complete(&self, group: &mut Targets<'_>) -> bool {
        match group {
            Targets::Broadcast => false,
            Targets::Service => !self.any_awaited,
            Targets::Nodes(nodes) => {
                while let Some((first, rest)) = nodes.split_first() {
                    if self.no_responses.contains(first.as_str()) {
                        return false;
                    }
                    *nodes = rest;
                }
                true
            }
        }
    }

    /// Returns the nodes that have not answered, except for those to which the request was not sent.
    pub(crate) fn silent(&self) -> impl Iterator<Item = &String> {
        self.no_responses.difference(&self.not_asked)
    }

    /// Returns the number of replies, including duplicates.
    pub(crate) fn responses(&self) -> usize {
        self.ok + self.failed
    }
}

#[cfg(test)]
mod tests {
    use antiphon_wire::{Agent, RequestId, Version};

    use super::*;

    #[test]
    fn a_reply_from_the_far_future_still_has_a_date() {
        let reply = Reply {
            version: Version::V1,
            request_id: RequestId::try_from("id").unwrap(),
            sender: "n1".into(),
            agent: Agent::try_from("rpcutil").unwrap(),
            time: Duration::from_secs(u64::MAX),
            message: "{\"statuscode\":0}".into(),
        };
        let read = RpcReply::read(&reply);
        assert_eq!(
            humantime::format_rfc3339_seconds(read.time).to_string(),
            "9999-12-31T23:59:59Z"
        );
    }
}
