//! A client's question to the gateways on its broker: which regions got this request?
//!
//! These messages are Antiphon's own, in JSON. The client publishes a [`ReachQuestion`] on
//! [`SUBJECT`], with a [`reply_subject`]. Every gateway sends a [`ReachAnswer`] from its memory.
//! Readers ignore unknown fields, so later releases may add fields, but no variants.

mod attendance;
mod count;
mod known;
mod limits;
mod messages;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use self::attendance::{Attendance, ConfirmedServers};
pub use self::count::{COUNT_MARGIN, Count, SenderHash, Senders, Share};
pub use self::known::{
    Digest, NamesAnswer, NamesPage, NamesQuery, NamesQuestion, PAGE_NAME_BYTES_MAX, Scope,
    ServerNodes, Tally,
};
pub use self::limits::{LimitUsage, Limits};
pub use self::messages::{Answer, Question};
use crate::{CallerId, Cluster, Collective, IdError, ReplySubject, RequestId};

/// The subject of questions. Choria's broker allows it to clients of both protocols, because it looks
/// like that of a service.
pub const SUBJECT: &str = "antiphon.broadcast.service.reach";
/// The start of the subjects on which gateways answer.
pub const REPLY_PREFIX: &str = "antiphon.reply.";
/// The size of the largest question that a gateway reads.
pub const QUESTION_BYTES_MAX: usize = 16 << 10;

/// Returns the subject on which a caller expects the answers about a request.
///
/// # Errors
/// Returns an error if the request id does not have the usual format of v1 or v2.
pub fn reply_subject(caller: &CallerId, request: &RequestId) -> Result<ReplySubject, IdError> {
    ReplySubject::for_caller(&Collective::try_from("antiphon")?, caller, request)
}

/// Returns true for the subject of a question or of an answer.
pub fn is_subject(subject: &str) -> bool {
    subject == SUBJECT || subject.starts_with(REPLY_PREFIX)
}

/// A question about one request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReachQuestion {
    /// A number that the answers repeat, because a client asks several times.
    pub sequence: u32,
    /// The id of a request that the client has published.
    pub request: RequestId,
    /// The collective of that request.
    pub collective: Collective,
    /// The time after its publication for which the client listens, if the request is a discovery whose
    /// replies are to be counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listen_ms: Option<u64>,
    /// The caller, agent and action that export rules are checked for. After a discovery, they are
    /// those of the request that is to follow.
    pub intent: Intent,
    /// The names to which a federated client has sent the request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub federations: Vec<Cluster>,
    /// The agent, if the request is a discovery of all nodes that have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wanted_agent: Option<String>,
    /// The known nodes whose [`Tally`] is wanted, if the request is a discovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<Scope>,
    /// True if the answer may be compressed. Gateways of 0.11.0 compress only on request.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reads_zlib: bool,
    /// True if the client would end its discovery once all nodes in the `scope` have answered.
    #[serde(default, skip_serializing_if = "is_default")]
    pub wants_attendance: bool,
}

impl ReachQuestion {
    /// Returns the nodes whose [`Attendance`] is wanted. A federated client gets none, because no
    /// gateway sees the nodes behind a Federation Broker.
    pub fn attendance_scope(&self) -> Option<&Scope> {
        self.scope.as_ref().filter(|_| self.wants_attendance && self.federations.is_empty())
    }
}

/// The work that a command has for nodes. Nothing in it is verified.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    /// The id of the caller, such as `choria=alice.mcollective`.
    pub caller: String,
    /// The agent; `discovery` if the command only looks for nodes.
    pub agent: String,
    /// The action; `None` if the command only looks for nodes.
    pub action: Option<String>,
}

/// One gateway's knowledge of a request, and of the regions that should get it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReachAnswer {
    /// The number of the question.
    pub sequence: u32,
    /// The name of the gateway that answers.
    pub gateway: String,
    /// The region of the gateway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// True if the gateway takes requests from its broker. One that starts or drains does not.
    pub is_ready: bool,
    /// True if the gateway knows no other region, although there should be some.
    pub is_cut_off: bool,
    /// The number of messages of the request that entered the fabric at this gateway.
    pub carried: u64,
    /// The time after a request's publication in which receipts may still be expected.
    pub receipt_wait_ms: u64,
    /// The other gateways that may have taken the request.
    pub siblings: Vec<Sibling>,
    /// The regions that should get the request, by name.
    pub regions: BTreeMap<String, RegionReport>,
    /// The regions whose nodes hear a search without a gateway, if this one only observes the collective.
    /// They are not among the `regions`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub observed_regions: BTreeMap<String, RegionReport>,
    /// The other regions that the gateway knows.
    pub other_regions: Vec<String>,
    /// The regions among these from which an export rule keeps the [`Intent`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub excluded_regions: Vec<String>,
    /// The reason for each of the other regions that does not get the request.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unasked: BTreeMap<String, Unasked>,
    /// The names in the question that stand for no region.
    pub unknown_federations: Vec<String>,
    /// The gateway's part for its own region, and the result for each region to which it has sent the
    /// discovery. Empty unless the client wants it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub attendance: BTreeMap<String, Attendance>,
    /// The rate limits for the `regions`. `None` from a gateway before 0.12.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,
}

/// The reason why a known region is not asked. If gateways differ, the later variant counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unasked {
    /// It is in the list of regions, but has never joined.
    NeverJoined,
    /// The gateways of the client's region do not export the collective.
    NotExportedHere,
    /// The gateways of the client's region only observe the collective.
    ObservedHere,
    /// It does not export the collective.
    NotExported,
    /// It only observes the collective.
    Observed,
    /// An export rule of the client's region keeps the [`Intent`] from it.
    ExportRule,
    /// A federated client has not named it.
    NotFederated,
    /// The request is meant for it, but its gateways have stopped in order, and it is not expected back.
    /// Operators see it as lost until their adverts expire.
    Stopped,
    /// A reason of a later release.
    #[serde(other)]
    Unknown,
}

/// Another gateway on the client's broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sibling {
    /// The name of the gateway.
    pub gateway: String,
    /// Always false, and never read here. Clients of 0.11.0 reject an answer without it.
    #[serde(default)]
    pub is_older: bool,
    /// The age of its last beacon; `None` if it has fallen silent.
    pub heard_ms: Option<u64>,
    /// The incarnation in that beacon, which changes when the gateway restarts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<u64>,
}

/// The state of one region, and the outcome of the request there. Defaults are left out, because a
/// hub may have a thousand sites.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RegionReport {
    /// True if its nodes hear the client without a gateway, so that their replies name no region.
    #[serde(skip_serializing_if = "is_default")]
    pub is_local: bool,
    /// Its known nodes in the question's scope, by the gateway whose list has them. Empty if it has no
    /// list, or until its replies are counted.
    #[serde(skip_serializing_if = "is_default")]
    pub tallies: BTreeMap<String, Tally>,
    /// The tallies that came with its [`Attendance`]. They count only for a client that ends early.
    #[serde(skip_serializing_if = "is_default")]
    pub early_tallies: BTreeMap<String, Tally>,
    /// A gateway of the client's own region that has died without notice, perhaps with its broker.
    #[serde(skip_serializing_if = "is_default")]
    pub lost_sibling: Option<String>,
    /// A name under which a federated request gets only there. Set only in a search for an agent.
    #[serde(skip_serializing_if = "is_default")]
    pub federation: Option<Cluster>,
    /// The gateway's knowledge of its nodes in the collective, from hints. Tallies take precedence.
    #[serde(skip_serializing_if = "is_default")]
    pub nodes: Nodes,
    /// The number of known nodes in the collective that are not connected; zero without monitors.
    #[serde(skip_serializing_if = "is_default")]
    pub disconnected: u64,
    /// The reason why requests do not get there at present.
    #[serde(skip_serializing_if = "is_default")]
    pub obstacle: Option<Obstacle>,
    /// True if it is a site that may be away, and its hub hears other sites, but not this one.
    #[serde(skip_serializing_if = "is_default")]
    pub is_quiet: bool,
    /// True if a complete reading of its broker lists the wanted agent.
    #[serde(skip_serializing_if = "is_default")]
    pub has_agent: bool,
    /// The outcome of the request; `None` if this gateway has made no decision about the region.
    #[serde(skip_serializing_if = "is_default")]
    pub delivery: Option<Delivery>,
    /// The number of a federated client's targets that this gateway has sent there. `None` for other
    /// clients, whose messages are for all regions.
    #[serde(skip_serializing_if = "is_default")]
    pub carried: Option<u64>,
    /// The reason, for people, why nodes or answers may be missing although the request arrived.
    #[serde(skip_serializing_if = "is_default")]
    pub doubt: Option<String>,
    /// The count of its replies; `None` for actions, and unless the client wants it.
    #[serde(skip_serializing_if = "is_default")]
    pub count: Option<Count>,
    /// The likely cause, for people, if the client has fewer replies than were counted.
    #[serde(skip_serializing_if = "is_default")]
    pub loss: Option<String>,
    /// A gateway through which its answers may return, and which has not answered a ping. It matters
    /// only without a count.
    #[serde(skip_serializing_if = "is_default")]
    pub overdue_gateway: Option<String>,
    /// The time that the clocks of its gateways show.
    #[serde(skip_serializing_if = "is_default")]
    pub clock: Option<ClockRange>,
}

/// A gateway's knowledge of the nodes that a region has in a collective.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Nodes {
    /// The region lists nodes, or did so in its last complete reading, or nodes have answered from there.
    #[default]
    Present,
    /// All servers of its broker were read, and have no nodes.
    Absent,
    /// No complete reading of its broker is known, and no node has answered from there.
    Unknown,
}

/// The reason why requests do not get to a region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obstacle {
    /// The state of the region.
    pub kind: ObstacleKind,
    /// The time when it was last reached, in seconds since 1970-01-01 UTC.
    pub since: Option<u64>,
    /// The cause, for people.
    pub cause: String,
}

/// The state of a region to which requests do not get.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ObstacleKind {
    /// It is a site that is off, and its hub allows that.
    Away,
    /// Its links are silent, but may recover.
    Suspect,
    /// There is no route to it, or requests are halted.
    Blocked,
}

/// The outcome of a request for one region. If gateways differ, the later variant counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Delivery {
    /// A message of a federated client was refused for this reason. It may have been meant for another
    /// region.
    Refused(String),
    /// The region has none of the named nodes, or the client's region keeps the request from it.
    NotNeeded,
    /// The region's broker has confirmed the request.
    Confirmed,
    /// The request is on its way, or its receipt is.
    Pending,
    /// No receipt is expected any more. The request may have arrived.
    InDoubt,
    /// The request was dropped for this reason.
    Dropped(String),
}

/// The bounds of a time that is only estimated, in seconds since 1970-01-01 UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockRange {
    /// The time that the clocks have certainly reached.
    pub earliest: u64,
    /// The time that they have not passed.
    pub latest: u64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
