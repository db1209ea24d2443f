//! The gateways that a client asks for the regions that its request does not reach.

use std::time::Duration;

use antiphon_admin::Address;
use antiphon_client::{Fabric, MissingRegion, ReachFuture, ReachQuery};
use antiphon_core::{Explanation, RegionId, Snapshot};
use antiphon_lab::Manifest;
use anyhow::anyhow;
use tokio::{sync::watch, time::timeout};

use crate::{
    Failure,
    source::{
        admin::{AdminArgs, AdminConnection},
        reach::{Assessment, assess, question, unanswering},
    },
};

/// The time that a gateway may take to answer, unless the client waits longer for nodes.
const PATIENCE: Duration = Duration::from_secs(3);

/// The gateway of a client, or the gateways of its region in a lab.
#[derive(Clone, Debug)]
pub(super) struct Gateways {
    admin: AdminArgs,
    /// The regions from which our rules keep the latest request.
    excluded: watch::Sender<Vec<RegionId>>,
}

impl Fabric for Gateways {
    fn unreached(&self, query: ReachQuery) -> ReachFuture {
        let gateways = self.clone();
        Box::pin(async move { gateways.ask(&query).await })
    }
}

impl Gateways {
    pub(super) fn new(admin: AdminArgs) -> Self {
        Self { admin, excluded: watch::Sender::default() }
    }

    /// Returns true if our rules keep the latest request from this region.
    pub(super) fn excludes(&self, region: &RegionId) -> bool {
        self.excluded.borrow().contains(region)
    }

    async fn ask(&self, query: &ReachQuery) -> Result<Vec<MissingRegion>, String> {
        match self.ask_any(query).await {
            // The user did not choose a gateway that was found on this machine, and may have no
            // access to it.
            Err(_) if !self.admin.is_named() => Ok(Vec::new()),
            answer => answer.map_err(|failure| failure.to_string()),
        }
    }

    /// Asks one gateway after the other, until one answers.
    async fn ask_any(&self, query: &ReachQuery) -> Result<Vec<MissingRegion>, Failure> {
        let patience = query.timeout.max(PATIENCE);
        let mut result = Ok(Vec::new());
        for address in self.addresses(query.region.as_deref())? {
            let late = |_| anyhow!("{address}: no answer within {}s", patience.as_secs());
            let explained = timeout(patience, Box::pin(self.explain(&address, query))).await;
            match explained.map_err(late).map_err(Failure::unanswered).and_then(|answer| answer) {
                Ok((asked, core, explanation)) => {
                    let Assessment { mut missing, routed, excluded } =
                        assess(&core, query.collective.as_str(), &explanation);
                    self.excluded.send_replace(excluded);
                    missing.extend(unanswering(&asked, &core, &routed, query.timeout).await);
                    missing.sort_by(|region, other| region.region.cmp(&other.region));
                    return Ok(missing);
                }
                Err(failure) => result = Err(failure),
            }
        }
        result
    }

    async fn explain(
        &self,
        address: &Address,
        query: &ReachQuery,
    ) -> Result<(AdminConnection, Snapshot, Explanation), Failure> {
        let mut asked = self.admin.connect_to(address).await?;
        let core = asked.report().await?.core;
        let explanation = asked.explain(&question(&core, query)).await?.content;
        Ok((asked, core, explanation))
    }

    fn addresses(&self, region: Option<&str>) -> Result<Vec<Address>, Failure> {
        let (Some(lab), Some(region)) = (self.admin.lab(), region) else {
            return Ok(vec![self.admin.address()?]);
        };
        let manifest = Manifest::read(lab).map_err(Failure::usage)?;
        let gateways =
            manifest.regions.get(region).into_iter().flat_map(|own| own.gateways.values());
        gateways.map(|gateway| gateway.admin.parse::<Address>().map_err(Failure::usage)).collect()
    }
}
