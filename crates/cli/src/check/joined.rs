//! Checks that each broker serves the gateways of one region only.
//!
//! Gateways that receive beacons of another region report either a single gateway on the wrong
//! broker, or two regions whose brokers are joined. Both look the same if a region has only one
//! gateway. Then the servers to which the gateways are connected decide.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::{Alarm, GatewayId, RegionId};

use super::{Advice, Evidence, Finding, Outcome, coverage};
use crate::output::human;

/// A gateway that uses the broker of another region.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct MisplacedGateway<'a> {
    gateway: &'a GatewayId,
    region: &'a RegionId,
    /// The region to which the broker belongs.
    owner: &'a RegionId,
}

/// Gateways of two regions that use one server.
struct SharedServer<'a> {
    name: &'a str,
    /// The gateways of the first region, and those of the second.
    users: [BTreeSet<&'a GatewayId>; 2],
}

type RegionPair<'a> = (&'a RegionId, &'a RegionId);

/// Reports gateways that use the broker of another region.
pub(super) fn misplaced(evidence: &Evidence) -> Outcome {
    let certain = misplaced_gateways(evidence).into_iter().map(|misplaced| {
        let MisplacedGateway { gateway, region, owner } = misplaced;
        Finding::problem(format!("{gateway} of region {region} uses the broker of region {owner}"))
            .next(
                Advice::hint("correct [broker] servers or region in the configuration of ")
                    .value(gateway)
                    .words("; if they are right, let only gateways publish on antiphon.beacon.>"),
            )
    });
    let undecided = joined_pairs(evidence).into_iter().filter_map(|pair| {
        let SharedServer { name, users: [first, second] } = shared_server(evidence, pair)?;
        (first.len() == second.len()).then(|| {
            let (gateways, other) = (human::list(first), human::list(second));
            let text = format!(
                "{gateways} of region {} and {other} of region {} use one broker, {name}",
                pair.0, pair.1
            );
            Finding::problem(text)
                .next("correct region or [broker] servers in the configuration of one of them")
        })
    });
    Outcome::of(certain.chain(undecided), "all do").lacking(coverage::without_broker(evidence))
}

/// Reports regions whose brokers are joined, and not only used by the other region's gateways.
pub(super) fn native(evidence: &Evidence) -> Outcome {
    let misplaced = misplaced_gateways(evidence);
    let joined = joined_pairs(evidence).into_iter().filter(|(region, other)| {
        let is_between = |gateway: &MisplacedGateway<'_>| {
            [(*region, *other), (*other, *region)].contains(&(gateway.region, gateway.owner))
        };
        !misplaced.iter().any(is_between) && shared_server(evidence, (*region, *other)).is_none()
    });
    let findings = joined.map(|(region, other)| {
        Finding::problem(format!("the brokers of regions {region} and {other} are joined"))
    });
    Outcome::of(findings, "none").lacking(coverage::without_broker(evidence))
}

/// Returns the gateways that use the broker of another region: those that gateways of that region
/// report, and those on a server where the other region has more gateways.
fn misplaced_gateways(evidence: &Evidence) -> BTreeSet<MisplacedGateway<'_>> {
    let mut found = BTreeSet::new();
    for (report, alarm) in evidence.alarms() {
        if let Alarm::MisplacedGateway { gateway, region } = alarm {
            found.insert(MisplacedGateway { gateway, region, owner: &report.core.region });
        }
    }
    for pair in joined_pairs(evidence) {
        let Some(SharedServer { users: [first, second], .. }) = shared_server(evidence, pair)
        else {
            continue;
        };
        let (few, region, owner) = match first.len().cmp(&second.len()) {
            std::cmp::Ordering::Less => (first, pair.0, pair.1),
            std::cmp::Ordering::Greater => (second, pair.1, pair.0),
            std::cmp::Ordering::Equal => continue,
        };
        found.extend(few.into_iter().map(|gateway| MisplacedGateway { gateway, region, owner }));
    }
    found
}

/// Returns the pairs of regions whose gateways receive each other's beacons.
fn joined_pairs(evidence: &Evidence) -> BTreeSet<RegionPair<'_>> {
    let alarms = evidence.alarms().filter_map(|(report, alarm)| {
        let Alarm::NativelyJoined { region } = alarm else { return None };
        Some((&report.core.region, region))
    });
    let views = evidence.other_regions().filter(|(_, region)| region.native);
    let views = views.map(|(report, region)| (&report.core.region, &region.region));
    let ordered = |(region, other)| if region < other { (region, other) } else { (other, region) };
    alarms.chain(views).map(ordered).collect()
}

/// Returns the server that gateways of both regions use, if there is one.
fn shared_server<'a>(evidence: &'a Evidence, pair: RegionPair<'_>) -> Option<SharedServer<'a>> {
    let mut servers: BTreeMap<(&str, &str), [BTreeSet<&GatewayId>; 2]> = BTreeMap::new();
    for core in evidence.reports().map(|report| &report.core).filter(|core| core.broker.up) {
        let users = servers.entry((&core.broker.name, &core.broker.url)).or_default();
        for (region, users) in [pair.0, pair.1].into_iter().zip(users) {
            if core.region == *region {
                users.insert(&core.gateway);
            }
        }
    }
    let shared = servers.into_iter().find(|(_, users)| users.iter().all(|users| !users.is_empty()));
    shared.map(|((name, _), users)| SharedServer { name, users })
}
