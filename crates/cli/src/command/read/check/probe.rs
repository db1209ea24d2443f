//! Probes of the routes between regions that no client could ping.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::{GatewayId, RegionId};
use futures_util::{StreamExt, stream};

use crate::{
    check::{
        Evidence,
        facts::{Pair, Proof},
    },
    resource::trace::verdict,
    source::{admin::AdminConnection, patience::with_travel, target::Target},
};

/// The time that a probe may take, besides the time on the lines.
const PATIENCE: Duration = Duration::from_secs(2);
/// The greatest number of gateways that send probes at the same time.
const SOURCES_MAX: usize = 4;
/// The greatest number of probes that one gateway sends at the same time. Gateways refuse a ninth
/// question of another gateway.
const PROBES_MAX: usize = 4;
/// The same for the connected gateway, which runs 16 traces at most.
const OWN_PROBES_MAX: usize = 12;

/// For each unproven pair, makes a gateway of the source region probe the target region, through
/// the connected gateway. Pairs whose brokers are known to be down stay unproven, because another
/// check reports them.
pub(super) async fn probe(evidence: &mut Evidence, gateway: &AdminConnection) {
    let mut pairs = std::mem::take(&mut evidence.pairs);
    let patience = with_travel(PATIENCE, evidence.slowest_round_trip());
    let mut by_source: BTreeMap<GatewayId, Vec<_>> = BTreeMap::new();
    let working = evidence.working_regions();
    for pair in pairs.iter_mut().filter(|pair| working.contains(pair.to.as_str())) {
        let Some((from, to)) = ends(evidence, pair) else { continue };
        by_source.entry(from.gateway.clone()).or_default().push(async move {
            if let Some(proof) = probe_region(gateway, &from, to, patience).await {
                pair.proof = proof;
            }
        });
    }
    let connected = evidence.asked.first().map(|asked| &asked.report.core.gateway);
    let sources = by_source.into_iter().map(|(source, probes)| {
        let most = if connected == Some(&source) { OWN_PROBES_MAX } else { PROBES_MAX };
        stream::iter(probes).for_each_concurrent(most, |probe| probe)
    });
    let sources: Vec<_> = sources.collect();
    stream::iter(sources).for_each_concurrent(SOURCES_MAX, |probes| probes).await;
    evidence.pairs = pairs;
}

/// Returns the gateway that sends the probe and the region that it probes. Returns `None` if the
/// pair is already proven, or if the probe cannot succeed.
fn ends(evidence: &Evidence, pair: &Pair) -> Option<(Target, RegionId)> {
    if !matches!(pair.proof, Proof::Nothing { .. }) {
        return None;
    }
    let from = evidence.asked.iter().map(|asked| &asked.report.core);
    let from = from.filter(|core| core.region.as_str() == pair.from);
    let from = from.filter(|core| core.broker.up).map(Target::of).next()?;
    Some((from, pair.to.parse().ok()?))
}

async fn probe_region(
    gateway: &AdminConnection,
    from: &Target,
    to: RegionId,
    patience: Duration,
) -> Option<Proof> {
    let name = &from.gateway;
    match gateway.trace(from, to, patience).await {
        Ok(Ok(trace)) => match trace.took {
            Some(took) if trace.is_good() => Some(Proof::Probe { took }),
            Some(_) | None => {
                Some(Proof::ProbeLost { reason: format!("{name}: {}", verdict(&trace).text) })
            }
        },
        Ok(Err(reason)) => Some(Proof::ProbeLost { reason: format!("{name}: {reason}") }),
        // Another check reports gateways that have become unreachable.
        Err(_) => None,
    }
}
