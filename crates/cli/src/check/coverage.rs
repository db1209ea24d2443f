//! The parts of a fabric that the evidence does not cover. Functions that return a text describe
//! such a gap for operators, and return `None` if there is none.

use std::collections::BTreeSet;

use antiphon_admin::Report;
use antiphon_core::{GatewayState, RegionId};

use super::{Evidence, facts::ServerFacts};
pub(super) use crate::output::summary::names;

/// Returns `region eu` or `regions ap, eu`, or `None` if there are none.
pub(super) fn regions<T: ToString>(all: impl IntoIterator<Item = T>) -> Option<String> {
    let all: Vec<T> = all.into_iter().collect();
    let noun = if all.len() == 1 { "region" } else { "regions" };
    Some(format!("{noun} {}", names(all)?))
}

/// Joins the gaps that there are.
fn joined<const N: usize>(gaps: [Option<String>; N]) -> Option<String> {
    gaps.into_iter().flatten().reduce(|first, next| format!("{first}; {next}"))
}

/// Describes the gateways without a report. Those that have left in order are no longer part of the
/// fabric, unless no gateway of their region answered.
pub(super) fn silent_gateways(evidence: &Evidence) -> Option<String> {
    let (members, answered) = (evidence.members(), evidence.by_region());
    let mut silent: BTreeSet<&str> = evidence.silent.keys().map(String::as_str).collect();
    let reports = evidence.by_gateway();
    let mut stopped = evidence.region_names();
    stopped.retain(|region| !answered.contains_key(region));
    for member in members.values() {
        if member.state == Some(GatewayState::Left) {
            silent.remove(member.gateway.as_str());
        } else if !reports.contains_key(&member.gateway) {
            silent.insert(member.gateway.as_str());
            stopped.remove(&member.region);
        }
    }
    joined([
        names(silent).map(|names| format!("not checked at {names}, which did not answer")),
        regions(stopped).map(|names| format!("not checked in {names}, where no gateway runs")),
    ])
}

/// Describes the gateways whose reports lack something.
pub(super) fn gateways(
    evidence: &Evidence,
    lacks: impl Fn(&Report) -> bool,
    why: &str,
) -> Option<String> {
    let lacking = evidence.reports().filter(|report| lacks(report));
    Some(format!("not checked at {}: {why}", names(lacking.map(|report| &report.core.gateway))?))
}

/// Describes the gateways that cannot know what their broker does.
pub(super) fn without_broker(evidence: &Evidence) -> Option<String> {
    gateways(evidence, |report| !report.core.broker.up, "no connection to the broker")
}

/// Returns the regions without a current advert of a gateway that runs. What they export is not
/// known for certain.
pub(super) fn lost_regions(evidence: &Evidence) -> BTreeSet<&RegionId> {
    let mut lost = evidence.region_names();
    for member in evidence.members().values() {
        if member.state.is_some_and(|state| state != GatewayState::Left) {
            lost.remove(&member.region);
        }
    }
    lost
}

/// Describes the [`lost_regions`].
pub(super) fn unknown_exports(evidence: &Evidence) -> Option<String> {
    let lost = regions(lost_regions(evidence))?;
    Some(format!("not checked in {lost}, from where no advert arrives"))
}

/// Returns the number of different servers that answered in a region. Several addresses may lead to
/// one server.
pub(super) fn servers_read(evidence: &Evidence, region: &str) -> u64 {
    let read = evidence.servers_of(region).filter(|server| server.error.is_none());
    read.map(|server| &server.name).collect::<BTreeSet<_>>().len() as u64
}

/// Returns true if every server of the region's broker answered.
fn is_read(evidence: &Evidence, region: &str) -> bool {
    let read = servers_read(evidence, region);
    let is_counted =
        |server: &ServerFacts| server.error.is_none() && server.cluster_servers <= read;
    read > 0 && evidence.servers_of(region).all(is_counted)
}

/// Returns true if every server of the region's broker listed its nodes.
pub(crate) fn is_listed(evidence: &Evidence, region: &str) -> bool {
    is_read(evidence, region) && evidence.servers_of(region).all(|server| server.nodes.is_some())
}

/// Describes the regions in which no monitoring port was asked.
pub(super) fn unasked_brokers(evidence: &Evidence) -> Option<String> {
    let mut unasked = evidence.region_names();
    unasked.retain(|region| evidence.servers_of(region.as_str()).next().is_none());
    Some(format!(
        "not checked in {}, where no monitoring port of a broker was read: run antiphon check there",
        regions(unasked)?
    ))
}

/// Describes the servers of brokers that were not read.
pub(super) fn unread_servers(evidence: &Evidence) -> Option<String> {
    let mut partly: BTreeSet<&str> = evidence.servers.iter().map(|one| &*one.region).collect();
    partly.retain(|region| !is_read(evidence, region));
    let partly = regions(partly).map(|names| format!("not every server of {names} was read"));
    joined([partly, unasked_brokers(evidence)])
}
