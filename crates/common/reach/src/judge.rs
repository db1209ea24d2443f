//! Decides whether a request has reached one region, and whether all replies have returned.
//!
//! Silence is ambiguous. If a client in `eu` hears nothing from `us`, the request may have been
//! lost on its way, the replies may have been lost on theirs, or no node there may have matched the
//! filter. Only the last case is a success. So the client asks three questions about each region:
//!
//! | question | module | proof | fallback |
//! |---|---|---|---|
//! | Did the request arrive? | [`delivery`] | the receipt from the region's broker, or a reply. A drop or an obstacle explains its absence | routes: those of the gateways that answer, or else a [`crate::Prediction`] from the admin API |
//! | Did all replies return? | [`replies`] | the counts of the region's gateways or, before they are due, its attendance | the health of the return paths |
//! | Did all nodes reply? | [`nodes`] | the tallies and names of the region's node list | hints, nodes that have replied before, sudden losses of nodes, and two kinds of ping without the filter |
//!
//! The fallbacks are weaker. They serve where a proof is not available: for actions, for regions
//! without monitoring endpoints, and if a gateway on the client's broker is not permitted to answer
//! clients. The second and third questions arise only if the request has arrived.
//!
//! Each question returns a list of *doubts*. A [`Doubt`] has a cause, an effect on the result, and
//! possibly a remedy, such as waiting or repeating the discovery. If `us` has counted 100 replies
//! and the client has 98, the remedy is to wait for the other two. The first doubt decides what the
//! user reads and what the client does next, so their order matters.
//!
//! The invariant is that missing evidence becomes a doubt, just as evidence of a fault does.
//! Otherwise, a gateway that dies with the request would leave no fault to report, and the command
//! would exit with 0.
//!
//! The results form a [`crate::Judgement`], which has one row for each region: why it was addressed
//! or not, its doubts, and its missed nodes.

pub(crate) mod delivery;
pub(crate) mod nodes;
pub(crate) mod replies;

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_wire::reach::ObstacleKind;

use crate::answers::{Answers, Region};
use crate::arrivals::Arrivals;
use crate::doubt::{Doubt, DoubtCause};
use crate::{Audience, RequestKind, allows};

/// The facts about a request that the client knows by itself, without asking a gateway.
#[derive(Debug, Default)]
pub(crate) struct ClientObservations {
    pub(crate) audience: Audience,
    pub(crate) kind: RequestKind,
    /// The time at which the request's last batch was sent. For a repeated discovery, it remains
    /// the time of the first ping.
    pub(crate) sent_at: Duration,
    pub(crate) allow_missing: Vec<String>,
    pub(crate) ttl: Duration,
    pub(crate) is_federated: bool,
    /// True if a region must be reached even if its hints show that it has no nodes.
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
    /// A gateway that may have carried the request, but cannot answer the client's questions.
    pub(crate) mute_gateway: Option<String>,
}

impl ClientObservations {
    /// Returns true if Choria's Federation Broker runs beside the gateways. Its replies name no region.
    pub(crate) fn runs_beside_federation_broker(&self) -> bool {
        self.is_federated && self.has_local_reply
    }
}

/// Everything that is known about a request in one region.
pub(crate) struct RegionEvidence<'a> {
    pub(crate) region: Region<'a>,
    pub(crate) answers: &'a Answers,
    pub(crate) observed: &'a ClientObservations,
    /// The number of the request's messages that each region should get.
    pub(crate) messages: u64,
}

impl RegionEvidence<'_> {
    /// Returns the doubts of all three questions. Without any, the region is reached.
    pub(crate) fn doubts(&self) -> Vec<Doubt> {
        let Region { name, report, .. } = &self.region;
        // All replies to an earlier ping have arrived, so it does not matter what became of its
        // repetition. A fault that the gateways report still counts.
        if self.observed.whole.contains(*name) && report.doubt.is_none() {
            return Vec::new();
        }
        let mut doubts: Vec<_> = if delivery::is_arrival_proven(self) {
            replies::doubts_about_replies(self)
                .into_iter()
                .chain(nodes::doubts_if_no_node_replied(self))
                .collect()
        } else {
            delivery::doubts_about_arrival(self)
        };
        // A site that is permitted to be away does not count as missing, whatever else has gone
        // wrong there. So this doubt goes first, where it decides the result.
        let away = report.obstacle.as_ref().filter(|obstacle| obstacle.kind == ObstacleKind::Away);
        if let Some(away) = away.filter(|_| !doubts.is_empty()) {
            let may_run = delivery::may_run_at_away_site(self, away);
            let cause =
                if may_run { DoubtCause::Stalled } else { DoubtCause::Obstacle }(away.clone());
            doubts.insert(0, Doubt::Away(cause));
        }
        doubts
    }

    /// Returns true if the client need not wait for the region: it is known to be unreachable, and
    /// the result is accepted without it. The client still waits for a region that is only slow.
    pub(crate) fn need_not_wait_for_region(&self) -> bool {
        let Region { name, report, .. } = &self.region;
        let is_allowed = self.observed.allow_missing.iter().any(|pattern| allows(pattern, name));
        match &report.obstacle {
            Some(obstacle) => is_allowed || obstacle.kind == ObstacleKind::Away,
            None => is_allowed && report.is_quiet,
        }
    }

    fn has_any_node_replied(&self) -> bool {
        self.observed.answered.contains(self.region.name)
            || (self.region.report.is_local && self.observed.has_local_reply)
    }
}
