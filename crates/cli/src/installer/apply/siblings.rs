//! Asks the running gateways of the region for their reports, through the new gateway.

use std::time::{Duration, Instant};

use antiphon_admin::{DialCause, Report, ReportQuery};
use antiphon_core::GatewayId;
use antiphon_gateway::config::Config;
use tokio::time::sleep;

use super::ANSWER_TIMEOUT;
use crate::{
    Failure,
    installer::{
        links::{self, POLL},
        plan::Plan,
    },
    source::{admin::AdminConnection, siblings, target::Target},
};

/// The time for a gateway to link with a running sibling.
const FIND_TIMEOUT: Duration = Duration::from_secs(20);

/// The result of asking the siblings.
pub(crate) struct SiblingReports {
    pub(crate) reports: Vec<Report>,
    /// True if a sibling runs, but has not answered.
    pub(crate) has_silent: bool,
}

/// Asks until all siblings that can answer have done so, or the time is over.
pub(super) async fn ask(
    plan: &Plan<'_>,
    config: &Config,
    gateway: &mut AdminConnection,
) -> Result<SiblingReports, Failure> {
    let addresses = config.standby.as_ref().map_or(&plan.siblings, |file| &file.siblings);
    let probed = links::probe(config, addresses.clone()).await;
    let accepting = probed.iter().filter(|failure| failure.is_none()).count();
    let is_rejected = probed.iter().flatten().any(|failure| shows_a_gateway(failure.cause));
    let start = Instant::now();
    loop {
        let own = gateway.report().await?;
        let mut reports: Vec<Report> = Vec::new();
        let mut is_awaited = false;
        for sibling in siblings(&own) {
            match gateway.ask(&sibling, &ReportQuery, ANSWER_TIMEOUT).await? {
                Ok(report) => reports.push(report),
                Err(_) => is_awaited |= is_running(&sibling, &own),
            }
        }
        is_awaited |= reports.len() < accepting;
        // A sibling whose address is unknown, or cannot be dialled, still sends its beacons through the broker.
        let has_answered = |id: &GatewayId| reports.iter().any(|it| it.core.gateway == *id);
        is_awaited |= !own.core.siblings.iter().all(has_answered);
        if !is_awaited || start.elapsed() >= FIND_TIMEOUT {
            return Ok(SiblingReports { reports, has_silent: is_awaited || is_rejected });
        }
        sleep(POLL).await;
    }
}

/// Returns true if this gateway has a link or a route to a sibling.
fn is_running(sibling: &Target, Report { core, .. }: &Report) -> bool {
    core.links.iter().any(|link| link.gateway == sibling.gateway && link.state.is_up())
        || core.gateways.iter().any(|it| it.gateway == sibling.gateway && it.route.is_some())
}

/// Returns true if a gateway may run at an address, although a link to it has failed for this cause.
fn shows_a_gateway(cause: DialCause) -> bool {
    match cause {
        DialCause::UnknownHost
        | DialCause::NotListening
        | DialCause::Unreachable
        | DialCause::NotAGateway
        | DialCause::FabricNames
        | DialCause::OwnAddress => false,
        DialCause::OtherCa
        | DialCause::OtherName
        | DialCause::OurCaRejected
        | DialCause::OurNameRejected
        | DialCause::RegionNames
        | DialCause::Other => true,
    }
}
