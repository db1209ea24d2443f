//! Decides how much of the fleet a later run of a job has to search.
//!
//! Most runs from cron find nothing new. They only ping the missed nodes by name, and ask the gateways
//! whether the remaining regions are back.

use std::collections::BTreeSet;

use antiphon_wire::Identity;

use crate::cli::answering::alive;
use crate::cli::judgement::Purpose;
use crate::connection::client::{Client, ExchangeError};
use crate::connection::recipients::GROUP_MAX;
use crate::gateways::{Finding, about_obstacles};
use crate::job::{Job, Scope, State};

/// Limit on the missed nodes that are pinged by name. Beyond it, a broadcast is cheaper.
const PINGED_MAX: usize = 1000;

/// The part of the fleet that a discovery asks.
#[derive(Debug)]
pub(in crate::cli) enum Revisit {
    Fleet {
        /// Missed nodes that are back. They do not match if the discovery does not find them.
        returned: Vec<Identity>,
    },
    /// Only the missed nodes that are back, because no region that is left to search can be reached.
    Nodes {
        /// Limit: [`GROUP_MAX`], because a filter names them.
        returned: Vec<Identity>,
        /// The regions that cannot be reached.
        obstacles: Finding,
    },
}

impl Default for Revisit {
    fn default() -> Self {
        Self::Fleet { returned: Vec::new() }
    }
}

impl Revisit {
    /// Returns the part that a job needs, if a broadcast finds its nodes.
    pub(in crate::cli) async fn of(
        job: &Job,
        purpose: Purpose<'_>,
        client: &mut Client,
    ) -> Result<Self, ExchangeError> {
        if !job.is_rerun_with_same_selection() || job.progress().counts().missed > PINGED_MAX {
            return Ok(Self::default());
        }
        // With --except, the search is not strict, and so does not show which nodes are back.
        if !job.is_named_by_job_option() {
            return Ok(Self::Fleet { returned: returned(job, purpose, client).await? });
        }
        let intent = purpose.intent(client);
        let obstacles = about_obstacles(client, intent, purpose.collective).await?;
        if may_fix_region(&job.progress().scope, &obstacles) {
            return Ok(Self::default());
        }
        let returned = returned(job, purpose, client).await?;
        Ok(if returned.len() > GROUP_MAX {
            Self::Fleet { returned }
        } else {
            Self::Nodes { returned, obstacles }
        })
    }

    /// Returns true if no discovery is sent.
    pub(in crate::cli) fn is_empty(&self) -> bool {
        matches!(self, Self::Nodes { returned, .. } if returned.is_empty())
    }

    /// Returns the whole fleet instead of some nodes, unless there are none.
    pub(in crate::cli) fn all_or_nothing(self) -> Self {
        match self {
            Self::Nodes { returned, .. } if !returned.is_empty() => Self::Fleet { returned },
            Self::Nodes { .. } | Self::Fleet { .. } => self,
        }
    }
}

/// Returns true if a broadcast may reach a region whose nodes are not fixed.
fn may_fix_region(scope: &Scope, obstacles: &Finding) -> bool {
    let Scope::Regions(open) = scope else { return true };
    let Finding::Judged(judgement) = obstacles else { return !open.is_empty() };
    let missing = judgement.missing();
    let blocked = missing.regions.iter().chain(&missing.away);
    let blocked: BTreeSet<_> = blocked.map(|missing| &missing.region).collect();
    open.keys().any(|region| !blocked.contains(region))
}

/// Returns the nodes for which the job waits, and that answer a ping.
async fn returned(
    job: &Job,
    purpose: Purpose<'_>,
    client: &mut Client,
) -> Result<Vec<Identity>, ExchangeError> {
    let waiting: Vec<_> = job.progress().in_states(State::is_waiting).cloned().collect();
    alive(&waiting, purpose, client).await
}
