//! Lists of nodes from gateways, for regions without a list from a monitoring port.

use std::time::Duration;

use antiphon_admin::nodes::NodesQuery;
use futures_util::future::join_all;

use crate::{
    check::{Evidence, coverage::is_listed},
    source::{
        admin::AdminConnection,
        nodes::{FabricNodes, query},
        patience::with_travel,
    },
};

/// The time that a gateway may take for one page of its list, besides the time on the lines.
const PATIENCE: Duration = Duration::from_secs(3);

/// Asks gateways for the nodes of each region in which not every server has listed its own. Brokers that are down
/// have none.
pub(super) async fn list(evidence: &mut Evidence, gateway: &AdminConnection) {
    let Some(first) = evidence.asked.first() else { return };
    let core = &first.report.core;
    let missing = core.regions.iter().map(|view| view.region.as_str());
    let missing =
        missing.filter(|name| !is_listed(evidence, name) && !evidence.broker_is_away(name));
    // Only connected nodes are of interest.
    let wanted = NodesQuery { absent_since_secs: u64::MAX, ..NodesQuery::default() };
    let patience = with_travel(PATIENCE, evidence.slowest_round_trip());
    let asking = missing.map(|name| query(gateway, core, Some(name), &wanted, patience));
    let mut found = FabricNodes::default();
    for region in join_all(asking).await.into_iter().flatten() {
        found.regions.extend(region.regions);
        found.unknown.extend(region.unknown);
    }
    evidence.listed = found;
}
