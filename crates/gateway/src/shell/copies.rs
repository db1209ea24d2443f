//! Copies the list of the region's nodes from another gateway of the region.

use std::{sync::Arc, time::Duration};

use antiphon_admin::nodes::NodesQuery;
use antiphon_core::{GatewayId, Snapshot};
use tokio::time::{Instant, sleep};

use super::ShellHandle;
use crate::nodes::Nodes;

/// Interval at which a gateway copies changes.
const INTERVAL: Duration = Duration::from_secs(15);
/// The same while nodes start or stop.
const SHORT_INTERVAL: Duration = Duration::from_secs(1);
/// Time after a startup or shutdown event within which the reading gateway has confirmed it.
const CONFIRMED: Duration = Duration::from_secs(15);
/// Time limit for each page.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The gateway from which the list was last copied, and the version of its list at that time.
#[derive(Debug)]
struct Source {
    gateway: GatewayId,
    version: u64,
}

/// Copies changes until the shell has ended. A gateway that reads the brokers itself copies the list
/// only once, to learn which nodes left before it started.
pub(crate) async fn copy_nodes(shell: ShellHandle, nodes: Arc<Nodes>) {
    let mut source: Option<Source> = None;
    let (announced, mut tried) = (nodes.announcements(), Instant::now());
    loop {
        sleep(SHORT_INTERVAL).await;
        let is_changing = announced.borrow().is_some_and(|at| at.elapsed() < CONFIRMED);
        if !is_changing && tried.elapsed() < INTERVAL {
            continue;
        }
        tried = Instant::now();
        let Ok(report) = shell.report().await else { return };
        if report.core.interest.reads && source.is_some() {
            continue;
        }
        for gateway in siblings(&report.core) {
            let known = source.as_ref().filter(|source| source.gateway == gateway);
            let changed_after = known.map_or(0, |source| source.version);
            match copy(&shell, &nodes, &gateway, changed_after).await {
                Ok(version) => {
                    source = Some(Source { gateway, version });
                    nodes.request_save();
                    break;
                }
                Err(reason) => {
                    tracing::debug!(%gateway, reason = reason.to_string(), "cannot copy the list of nodes");
                }
            }
        }
    }
}

/// Returns the other gateways of our region that can be reached. The one that reads the brokers is
/// the first that can.
fn siblings(core: &Snapshot) -> Vec<GatewayId> {
    let siblings = core.gateways.iter();
    let siblings = siblings.filter(|member| member.region == core.region && member.route.is_some());
    let mut siblings: Vec<GatewayId> = siblings.map(|member| member.gateway.clone()).collect();
    siblings.sort_unstable();
    siblings
}

/// Copies the nodes that have changed after a version of the gateway's list. Returns its current
/// version, or the reason why the list cannot be copied.
async fn copy(
    shell: &ShellHandle,
    nodes: &Nodes,
    gateway: &GatewayId,
    changed_after: u64,
) -> anyhow::Result<u64> {
    let mut query = NodesQuery { changed_after, ..NodesQuery::default() };
    let mut version = None;
    loop {
        let page = shell.ask_typed(gateway.clone(), &query, TIMEOUT).await?.content;
        anyhow::ensure!(page.read_secs > 0, "it has no list yet");
        if page.version < query.changed_after {
            // The gateway has restarted with a clock that is behind, from which its versions begin.
            (query, version) = (NodesQuery::default(), None);
            continue;
        }
        // Nodes that change while the pages are copied have a later version than the first page.
        let version = *version.get_or_insert(page.version);
        query.after = page.nodes.last().map(|node| node.name.clone());
        let is_last = !page.more || query.after.is_none();
        nodes.merge(page);
        if is_last {
            return Ok(version);
        }
    }
}
