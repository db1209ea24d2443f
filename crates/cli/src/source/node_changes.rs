//! Changes of nodes, from the gateways of all regions.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::{Answer, Report};
use antiphon_core::{GatewayId, NodeChangesQuery, NodeChangesView, RegionId};
use antiphon_wire::Identity;

use super::{admin::AdminConnection, archive::Silent, ask_all, gateways, stopped};
use crate::Failure;

/// A series of queries, each for the changes since the one before.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeChanges {
    /// Only this region. Default: all.
    pub(crate) region: Option<RegionId>,
    /// Only this node. Default: all.
    pub(crate) node: Option<Identity>,
    /// The time of the last change that each gateway has reported.
    last: BTreeMap<GatewayId, Duration>,
}

impl NodeChanges {
    pub(crate) fn new(region: Option<RegionId>, node: Option<Identity>) -> Self {
        Self { region, node, last: BTreeMap::new() }
    }

    /// Returns the new changes, by gateway, and the gateways that did not answer. `report` is that
    /// of the connected gateway.
    pub(crate) async fn next(
        &mut self,
        asked: &AdminConnection,
        report: &Report,
        patience: Duration,
    ) -> Result<(Vec<Answer<NodeChangesView>>, Vec<Silent>), Failure> {
        let gateways = gateways(report, self.region.as_ref());
        let (mut answers, mut silent) = ask_all(asked, gateways, |asked, target| {
            let after = self.last.get(&target.gateway).copied().unwrap_or_default();
            let wanted = NodeChangesQuery { after, node: self.node.clone() };
            async move { asked.ask(&target, &wanted, patience).await }
        })
        .await?;
        for answer in &answers {
            if let Some(last) = answer.content.changes.last() {
                self.last.insert(answer.gateway.clone(), last.at);
            }
        }
        answers.sort_by(|answer, other| answer.gateway.cmp(&other.gateway));
        super::absence::excuse(&mut silent, &report.core);
        silent.extend(stopped(report, self.region.as_ref()));
        Ok((answers, silent))
    }
}
