//! The admin API that a client asks for missing regions, if no gateway answers on its broker.

use std::time::Duration;

use antiphon_admin::{Address, Report};
use antiphon_client::{Fabric, MissingRegion, ReachFuture, ReachQuery};
use antiphon_core::{Explanation, RegionId};
use antiphon_lab::Manifest;
use anyhow::anyhow;
use tokio::{sync::watch, time::timeout};

use crate::{
    Failure,
    source::{
        admin::{AdminArgs, AdminConnection},
        predicted_gaps::{Assessment, answers_clients, assess, question, unanswering},
    },
};

/// The time that a gateway may take to answer, unless the client waits longer for nodes.
const PATIENCE: Duration = Duration::from_secs(3);

/// The gateway of a client, or the gateways of its region in a lab.
#[derive(Clone, Debug)]
pub(super) struct Gateways {
    admin: AdminArgs,
    latest: watch::Sender<Latest>,
}

/// A gateway's knowledge of the latest request.
#[derive(Debug, Default)]
struct Latest {
    /// The regions from which our rules keep the request.
    excluded: Vec<RegionId>,
    away: Vec<String>,
    /// All regions; `None` without an answer.
    known: Option<Vec<String>>,
    answers_clients: Option<bool>,
}

impl Fabric for Gateways {
    fn unreached(&self, query: ReachQuery) -> ReachFuture {
        let gateways = self.clone();
        Box::pin(async move { gateways.ask(&query).await })
    }

    fn is_away(&self, region: &str) -> bool {
        self.latest.borrow().away.iter().any(|site| site == region)
    }

    fn regions(&self) -> Option<Vec<String>> {
        self.latest.borrow().known.clone()
    }

    fn answers_clients(&self) -> Option<bool> {
        self.latest.borrow().answers_clients
    }
}

impl Gateways {
    pub(super) fn new(admin: AdminArgs) -> Self {
        Self { admin, latest: watch::Sender::default() }
    }

    /// Returns true if our rules keep the latest request from this region.
    pub(super) fn excludes(&self, region: &RegionId) -> bool {
        self.latest.borrow().excluded.contains(region)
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
        self.admin.log_in().await;
        let patience = query.timeout.max(PATIENCE);
        let mut result = Ok(Vec::new());
        for address in self.addresses(query.region.as_deref())? {
            let late = |_| anyhow!("{address}: no answer within {}s", patience.as_secs());
            let explained = timeout(patience, Box::pin(self.explain(&address, query))).await;
            match explained.map_err(late).map_err(Failure::unanswered).and_then(|answer| answer) {
                Ok((asked, report, explanation)) => {
                    let answers_clients = answers_clients(&report, &explanation.from, query);
                    let core = report.core;
                    let Assessment { mut missing, routed, excluded } =
                        assess(&core, query.collective.as_str(), &explanation);
                    let known =
                        core.regions.iter().map(|view| &view.region).chain(&core.never_joined);
                    let known = Some(known.map(ToString::to_string).collect());
                    let away = core.away().into_iter().map(ToString::to_string).collect();
                    self.latest.send_replace(Latest { excluded, away, known, answers_clients });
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
    ) -> Result<(AdminConnection, Report, Explanation), Failure> {
        let mut asked = self.admin.connect_to(address).await?;
        let report = asked.report().await?;
        let explanation = asked.explain(&question(&report.core, query)).await?.content;
        Ok((asked, report, explanation))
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
