//! The three questions about a region. Each has a proof, and a fallback where that is missing.
//!
//! | question | module | proof | fallback |
//! |---|---|---|---|
//! | Did the request arrive? | [`delivery`] | a receipt or a reply | routes |
//! | Did all answers return? | [`replies`] | counts | the health of return paths |
//! | Did all nodes answer? | [`nodes`] | the region's list | hints, and further pings |
//!
//! Each question returns a list of doubts. The first one decides what the user reads, and what the client
//! waits for, so their order matters.

pub(crate) mod delivery;
pub(crate) mod nodes;
pub(crate) mod replies;

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_wire::reach::ObstacleKind;

use crate::answers::{Answers, Region};
use crate::arrivals::Arrivals;
use crate::doubt::{Cause, Doubt};
use crate::{Audience, RequestKind, allows};

/// The client's own knowledge of a request.
#[derive(Debug, Default)]
pub(crate) struct Observed {
    pub(crate) audience: Audience,
    pub(crate) kind: RequestKind,
    pub(crate) allow_missing: Vec<String>,
    pub(crate) ttl: Duration,
    pub(crate) is_federated: bool,
    /// True if even a region whose hints show no nodes has to prove that.
    pub(crate) is_strict: bool,
    /// The regions from which gateways have delivered replies.
    pub(crate) answered: BTreeSet<String>,
    /// The replies to the current ping.
    pub(crate) arrivals: Arrivals,
    /// The regions whose replies to an earlier ping were complete.
    pub(crate) whole: BTreeSet<String>,
    /// True if the replies match the attendance of all regions, so that their counts are not needed.
    pub(crate) has_all_replies: bool,
    /// True if a reply came without passing a gateway.
    pub(crate) has_local_reply: bool,
    /// A gateway that may have carried the request, but cannot answer questions.
    pub(crate) mute_gateway: Option<String>,
}

impl Observed {
    /// Returns true if Choria's Federation Broker runs beside the gateways. Its replies name no region.
    pub(crate) fn has_federation_broker(&self) -> bool {
        self.is_federated && self.has_local_reply
    }
}

/// Everything that is known about a request in one region.
pub(crate) struct Evidence<'a> {
    pub(crate) region: Region<'a>,
    pub(crate) answers: &'a Answers,
    pub(crate) observed: &'a Observed,
    /// The number of the request's messages that each region should get.
    pub(crate) messages: u64,
}

impl Evidence<'_> {
    /// Returns the doubts of all three questions. Without any, the region is reached.
    pub(crate) fn doubts(&self) -> Vec<Doubt> {
        let Region { name, report, .. } = &self.region;
        // An earlier ping has reached the region, so the fate of its repetition does not matter.
        if self.observed.whole.contains(*name) && report.doubt.is_none() {
            return Vec::new();
        }
        let mut doubts: Vec<_> = if delivery::is_proven(self) {
            replies::doubts(self).into_iter().chain(nodes::doubts(self)).collect()
        } else {
            delivery::doubts(self)
        };
        // A site that may be away is not missing, whatever else has gone wrong there.
        let away = report.obstacle.as_ref().filter(|obstacle| obstacle.kind == ObstacleKind::Away);
        if let Some(away) = away.filter(|_| !doubts.is_empty()) {
            doubts.insert(0, Doubt::Away(Cause::Obstacle(away.clone())));
        }
        doubts
    }

    /// Returns true if the region is known to be absent, and the result is accepted without it. One that
    /// is only slow is still awaited.
    pub(crate) fn is_given_up(&self) -> bool {
        let Region { name, report, .. } = &self.region;
        let is_allowed = self.observed.allow_missing.iter().any(|pattern| allows(pattern, name));
        match &report.obstacle {
            Some(obstacle) => is_allowed || obstacle.kind == ObstacleKind::Away,
            None => is_allowed && report.is_quiet,
        }
    }

    fn has_answered(&self) -> bool {
        self.observed.answered.contains(self.region.name)
            || (self.region.report.is_local && self.observed.has_local_reply)
    }
}
