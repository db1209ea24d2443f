//! Copies the changes in the lists of nodes that the other gateways of the region keep.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use antiphon_core::GatewayId;
use antiphon_node_list::{COPY_INTERVAL, NodeList};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::time::{Instant, sleep_until};

use super::{ShellGone, ShellHandle};
use crate::nodes::{Copied, Nodes, reachable_siblings};

/// Interval for siblings without a link to this gateway. Their copies cross other regions.
const DISTANT_INTERVAL: Duration = Duration::from_secs(15);
/// The intervals until the first copy, for which readiness waits. A link that has just come up carries
/// no question until the adverts have arrived, so a failed copy is soon repeated.
const FIRST_INTERVAL: Duration = Duration::from_millis(100);
const FIRST_DISTANT_INTERVAL: Duration = Duration::from_secs(3);
/// Time limit for each page.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Limit on the pages of one copy. The next one continues there.
const PAGES_MAX: usize = 100;

/// Copies changes until the shell has ended. A sibling that does not answer delays no other one.
pub(crate) async fn copy_nodes(shell: ShellHandle, nodes: Arc<Nodes>) {
    let mut next_tick = Instant::now();
    let mut sources = Sources { distant_asked: Instant::now(), has_copy: false };
    let mut asked = BTreeSet::new();
    let mut copies = FuturesUnordered::new();
    loop {
        tokio::select! {
            () = sleep_until(next_tick) => {
                let interval = if nodes.lacks_first_copy() { FIRST_INTERVAL } else { COPY_INTERVAL };
                next_tick = Instant::now() + interval;
                nodes.change(NodeList::tick);
                let Ok(due) = sources.due(&shell, &nodes).await else { return };
                for sibling in due.into_iter().filter(|sibling| asked.insert(sibling.clone())) {
                    let (shell, nodes) = (&shell, &nodes);
                    copies.push(async move { (copy(shell, nodes, &sibling).await, sibling) });
                }
            }
            Some((result, gateway)) = copies.next() => {
                asked.remove(&gateway);
                match result {
                    Ok(()) => sources.has_copy = true,
                    Err(reason) => tracing::debug!(%gateway, %reason, "cannot copy the list of nodes"),
                }
            }
        }
    }
}

/// The choice of the siblings to copy from.
struct Sources {
    distant_asked: Instant,
    has_copy: bool,
}

impl Sources {
    async fn due(
        &mut self,
        shell: &ShellHandle,
        nodes: &Nodes,
    ) -> Result<Vec<GatewayId>, ShellGone> {
        let interval =
            if nodes.lacks_first_copy() { FIRST_DISTANT_INTERVAL } else { DISTANT_INTERVAL };
        // A gateway that reads all servers needs one copy, to learn which nodes left before it started.
        if self.distant_asked.elapsed() >= interval
            && !(self.has_copy && nodes.list().polls_all_servers())
        {
            self.distant_asked = Instant::now();
            return Ok(reachable_siblings(&shell.report().await?.core).cloned().collect());
        }
        linked_siblings(shell).await
    }
}

async fn linked_siblings(shell: &ShellHandle) -> Result<Vec<GatewayId>, ShellGone> {
    shell
        .call(|shell| shell.state.open_links.gateways_of(&shell.member.region).cloned().collect())
        .await
}

async fn copy(shell: &ShellHandle, nodes: &Nodes, sibling: &GatewayId) -> anyhow::Result<()> {
    let mut copied = Copied::Nothing;
    for _ in 0..PAGES_MAX {
        let query = nodes.list().copy_query(sibling);
        let page = shell.ask_typed(sibling.clone(), &query, TIMEOUT).await?.content;
        if page.read_secs > 0 || !page.nodes.is_empty() {
            copied = Copied::List;
        }
        if !nodes.change(|list, now| list.on_copy(sibling, page, now)) {
            nodes.on_copied(sibling, copied);
            break;
        }
    }
    if !linked_siblings(shell).await?.contains(sibling) {
        nodes.change(|list, _| list.postpone_copy(sibling, DISTANT_INTERVAL));
    }
    Ok(())
}
