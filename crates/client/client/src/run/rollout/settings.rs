//! The settings of a rollout.

use std::time::Duration;

use serde_json::{Map, Value};

use super::work::FollowedWork;
use crate::job::StopAt;
use crate::run::rpc::Batches;

/// The settings of one command.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) work: &'static dyn FollowedWork,
    /// The inputs of the action.
    pub(crate) inputs: Map<String, Value>,
    /// The number of slots, and the pause before a free one is used again. `None` starts all nodes at once.
    pub(crate) batches: Option<Batches>,
    /// The rule for stopping. Its earlier failures omit the nodes that the window follows again.
    pub(crate) stop_at: Option<StopAt>,
    /// The time to wait for the reply to each request.
    pub(crate) reply_timeout: Duration,
    /// The time to wait for the reply to a ping.
    pub(crate) ping_timeout: Duration,
    pub(crate) limits: RunLimits,
    /// True if a Puppet run without a log counts as unknown.
    pub(crate) is_strict: bool,
}

/// The time limits of the work. Both begin with the request, and the splay of a Puppet run is added to both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RunLimits {
    /// The time within which a Puppet run must appear.
    pub(crate) start: Duration,
    /// The time within which the work must end.
    pub(crate) end: Duration,
}

impl Default for RunLimits {
    fn default() -> Self {
        Self { start: Duration::from_secs(2 * 60), end: Duration::from_secs(30 * 60) }
    }
}
