//! The status of a bucket, as operators see it.

use std::{collections::BTreeSet, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of one bucket at one gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    pub state: State,
    /// The number of keys with a value in the region's bucket.
    pub keys: u64,
    /// The latest revision of the home bucket that the gateway knows.
    pub revision: u64,
    /// The number of revisions up to that one that the copy has not caught up with.
    pub behind: u64,
    /// The time since the copy was last known to be current, or since the home bucket was readable.
    pub lag: Duration,
    /// The reason why nothing is copied, for people.
    pub trouble: Option<String>,
    /// The number of keys that are not copied, or stay as they are.
    pub differing: u64,
    /// One of these keys, with the reason, for people.
    pub difference: Option<String>,
    /// The number of values and removals that the gateway has written.
    pub written: u64,
    /// The number of writes to the copy that no gateway has made.
    pub local_writes: u64,
    /// The key of the last of them, if it was in the last hour.
    pub local_write: Option<String>,
    /// The number of servers that store the copy; zero outside of a cluster, or if it is unknown.
    pub replicas: u32,
    /// The same for the home bucket.
    pub home_replicas: u32,
}

impl Status {
    /// Returns true if the bucket needs an operator: it has not been copied for ten seconds, for a
    /// known reason, or the copy has been behind for a minute.
    pub fn is_stalled(&self) -> bool {
        self.lag >= Duration::from_secs(if self.trouble.is_some() { 10 } else { 60 })
    }
}

/// The role of a gateway for a bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "BucketState")]
pub enum State {
    /// It offers the bucket to other regions.
    Home,
    /// The copy was compared with its home in the last minute, and has all known changes.
    Current,
    /// The copy lacks changes, or the gateway cannot find out.
    Behind,
    /// The gateway does not update the copy. Usually another one of its region does.
    #[default]
    #[serde(other)]
    Standby,
}

/// The changes of a copy since the last such summary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Changes {
    /// The number of values that were written.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    pub written: u64,
    /// The number of keys that were removed.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    pub removed: u64,
    /// The number of writes to the copy that no gateway has made.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    pub local_writes: u64,
    /// The highest revision of the home bucket that was written.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    pub revision: u64,
    /// The first 8 of the keys.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    pub keys: BTreeSet<String>,
}

/// The reason why nothing is copied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Trouble {
    #[error("the bucket does not exist")]
    Missing,
    #[error("the gateway is reading the keys of the bucket")]
    Loading,
    #[error("the bucket has more than {} keys, including deleted ones", crate::KEYS_MAX)]
    TooManyKeys,
    #[error("the broker has no JetStream, or not for the account of the gateway")]
    NoJetStream,
    #[error("cannot read the bucket: {0}")]
    Unreadable(String),
    #[error("cannot write to the copy: {0}")]
    Unwritable(String),
    #[error("the copy has a TTL, so values would be written again and again: remove it")]
    Expires,
    #[error("the bucket exists here with other contents: to overwrite them, {}", consent(*.0))]
    Occupied(u64),
    #[error("a halt applies between the two regions")]
    Halted,
    #[error(
        "the policy of this gateway does not accept the agent \"buckets\" from the home region"
    )]
    Denied,
    #[error("no gateway of the home region can be reached")]
    Unreachable,
    #[error("no gateway of the home region has the bucket in buckets.send")]
    NotSent,
    #[error("the home region does not answer: a halt, a policy or an older gateway may be between")]
    Unanswered,
    #[error("in the home region, {0}")]
    AtHome(String),
}

/// Returns the advice for an operator who wants the copy to equal its home. The consent names the
/// time of a message that it overwrites, which all servers agree on. So it is valid only once.
pub(crate) fn consent(time: u64) -> String {
    let time = std::time::UNIX_EPOCH + Duration::from_nanos(time);
    format!("add replace = \"{}\" in buckets.receive", humantime::format_rfc3339_nanos(time))
}
