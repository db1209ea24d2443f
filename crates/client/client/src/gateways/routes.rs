//! Holds back batches and groups for a region that is lost during a job.
//!
//! Gateways would drop such a batch. Its nodes would then look like those that have acted without
//! answering, and could never be asked again.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use antiphon_reach::Judgement;
use antiphon_wire::reach::{Intent, Unasked};
use antiphon_wire::{Collective, Identity};
use tokio::time::{Instant, sleep};

use super::inquiry::defer;
use super::{Finding, Silence, about_routes};
use crate::connection::ConnectionEvent;
use crate::connection::client::{Client, ExchangeError};
use crate::connection::regions::ReplyOrigin;
use crate::text::clean_line;

/// The time for which a batch waits for a region that has just been lost, because its gateway may
/// restart, or its link may recover.
const RETURN_WAIT: Duration = Duration::from_secs(10);
/// The pause between two questions during that time.
const PAUSE: Duration = Duration::from_millis(250);

/// The routes for the batches of one action.
pub(crate) struct RouteWatch<'a> {
    collective: &'a Collective,
    agent: &'a str,
    action: &'a str,
    /// The regions whose wait has timed out, and that have not returned since.
    lost: BTreeSet<String>,
    /// The regions among these that the user does not know of yet.
    unreported: Vec<String>,
    /// The regions that had a route when the action began. A node that has never replied may be in any of them.
    seen_open: BTreeSet<String>,
}

impl<'a> RouteWatch<'a> {
    pub(crate) fn new(collective: &'a Collective, agent: &'a str, action: &'a str) -> Self {
        Self {
            collective,
            agent,
            action,
            lost: BTreeSet::new(),
            unreported: Vec::new(),
            seen_open: BTreeSet::new(),
        }
    }

    /// Notes regions to which there was a route when the action began.
    pub(super) fn note_open(&mut self, regions: &BTreeSet<String>) {
        self.seen_open.extend(regions.iter().cloned());
    }

    /// Removes the nodes to whose regions there is no route, and returns them. Adds late replies to `deferred`.
    pub(crate) async fn take_unroutable(
        &mut self,
        nodes: &mut Vec<Identity>,
        client: &mut Client,
        deferred: &mut VecDeque<ConnectionEvent>,
    ) -> Result<Vec<Identity>, ExchangeError> {
        let known: BTreeSet<_> =
            nodes.iter().filter_map(|node| client.region(node.as_str())).collect();
        let mut regions: BTreeSet<String> = known.into_iter().map(str::to_owned).collect();
        if nodes.iter().any(|node| client.regions.origin_of(node.as_str()) == ReplyOrigin::Unknown)
        {
            regions.extend(self.seen_open.iter().cloned());
        }
        let end = Instant::now() + RETURN_WAIT;
        let mut lost = self.without_route(&regions, client, deferred).await?;
        while !lost.is_subset(&self.lost) && Instant::now() < end && !client.stop.is_cancelled() {
            sleep(PAUSE).await;
            lost = self.without_route(&regions, client, deferred).await?;
        }
        self.unreported.extend(lost.difference(&self.lost).cloned());
        self.lost.retain(|region| !regions.contains(region));
        self.lost.extend(lost);
        Ok(nodes.extract_if(.., |node| self.may_be_lost(node, client)).collect())
    }

    /// Returns true if a node is in a region that is lost, or may be.
    pub(crate) fn may_be_lost(&self, node: &Identity, client: &Client) -> bool {
        match client.regions.origin_of(node.as_str()) {
            ReplyOrigin::Own => false,
            ReplyOrigin::Other(region) => self.lost.contains(&region),
            ReplyOrigin::Unknown => !self.lost.is_disjoint(&self.seen_open),
        }
    }

    /// Returns a warning for each region that was lost since the last call.
    pub(crate) fn take_warnings(&mut self) -> impl Iterator<Item = String> {
        self.unreported.drain(..).map(|region| {
            let region = clean_line(&region);
            format!("there is no route to region {region}: the request is not sent to its remaining nodes; finish the job when the region is back")
        })
    }

    async fn without_route(
        &self,
        regions: &BTreeSet<String>,
        client: &mut Client,
        deferred: &mut VecDeque<ConnectionEvent>,
    ) -> Result<BTreeSet<String>, ExchangeError> {
        if regions.is_empty() {
            return Ok(BTreeSet::new());
        }
        let intent = Intent {
            caller: client.signer().caller().to_string(),
            agent: self.agent.to_owned(),
            action: Some(self.action.to_owned()),
        };
        let mut defer = |event| defer(event, deferred);
        // A region whose gateways have stopped cleanly is no obstacle, and is soon not reported at all.
        let may_lack_region = |routes: &Judgement| {
            routes.has_obstacle()
                || routes.unasked_regions().values().any(|reason| *reason == Unasked::Stopped)
                || !self.lost.is_empty()
        };
        Ok(match about_routes(client, intent, self.collective, &mut defer).await? {
            Finding::Judged(routes) if may_lack_region(&routes) => regions - &routes.open_regions(),
            // The gateways of the client's own region have answered before, and are gone.
            Finding::Unanswered(Silence::NoSubscriber) if client.gateway_region.is_some() => {
                regions.clone()
            }
            Finding::Judged(_) | Finding::Unanswered(_) | Finding::Unneeded => BTreeSet::new(),
        })
    }
}
