//! Times in which no gateway of a region listened.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::audit::{AuditEvent, AuditLine};
use antiphon_core::{GatewayId, RegionId};
use serde::Serialize;

/// A time in which no gateway of a region listened, so that its requests are not in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "event", rename = "gap")]
pub struct Gap {
    /// The region.
    pub region: RegionId,
    /// When the last gateway ceased to listen, as RFC 3339 in UTC.
    #[serde(rename = "timestamp")]
    pub from: String,
    /// When a gateway listened again.
    pub until: String,
}

/// Returns the gaps between these lines about when gateways listened, in any order. `gateways` are
/// all gateways whose logs were read.
pub(super) fn gaps(lines: &[AuditLine], gateways: &BTreeSet<(RegionId, GatewayId)>) -> Vec<Gap> {
    let mut changes: BTreeMap<&RegionId, Vec<(&str, &GatewayId, bool)>> = BTreeMap::new();
    for line in lines {
        let listens = line.event == AuditEvent::Listening;
        let change = (line.timestamp.as_str(), &line.gateway, listens);
        changes.entry(&line.region).or_default().push(change);
    }
    let mut gaps = Vec::new();
    for (region, mut changes) in changes {
        changes.sort_unstable();
        let of_region = gateways.iter().filter(|(of, _)| of == region).map(|(_, gateway)| gateway);
        // Before its first change, a gateway was in the other state. Without one, it listens.
        let first = |gateway: &GatewayId| changes.iter().find(|(_, of, _)| *of == gateway);
        let mut listening: BTreeSet<&GatewayId> = of_region
            .filter(|gateway| first(gateway).is_none_or(|(.., listens)| !listens))
            .collect();
        let mut since = None;
        for (at, gateway, listens) in changes {
            if listens {
                if let Some(from) = since.take() {
                    let (from, until) = (String::from(from), at.to_owned());
                    gaps.push(Gap { region: region.clone(), from, until });
                }
                listening.insert(gateway);
            } else if listening.remove(gateway) && listening.is_empty() {
                since = Some(at);
            }
        }
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;

    const LISTENING: AuditEvent = AuditEvent::Listening;
    const ENDED: AuditEvent = AuditEvent::Ended { unexpected: true };

    /// Returns the gaps of region `eu`, whose gateways had these events at these seconds.
    fn of(events: &[(u32, &str, AuditEvent)]) -> Vec<(String, String)> {
        let line = |(second, gateway, event): &(u32, &str, AuditEvent)| AuditLine {
            format: 1,
            timestamp: format!("{second:02}"),
            region: "eu".parse().unwrap(),
            gateway: gateway.parse().unwrap(),
            event: event.clone(),
        };
        let lines: Vec<AuditLine> = events.iter().map(line).collect();
        let gateways = ["eu-1", "eu-2"].map(|name| ("eu".parse().unwrap(), name.parse().unwrap()));
        let gaps = gaps(&lines, &gateways.into()).into_iter();
        gaps.map(|gap| (gap.from, gap.until)).collect()
    }

    #[test]
    fn there_is_a_gap_only_while_all_gateways_of_a_region_are_away() {
        let one_away = [(2, "eu-1", ENDED), (5, "eu-1", LISTENING)];
        assert!(of(&one_away).is_empty(), "eu-2 listens all the time");
        let both = [
            (7, "eu-2", LISTENING),
            (2, "eu-1", ENDED),
            (4, "eu-2", AuditEvent::NotListening),
            (5, "eu-2", AuditEvent::Ended { unexpected: false }),
            (9, "eu-1", LISTENING),
        ];
        assert_eq!(of(&both), [("04".to_owned(), "07".to_owned())]);
    }

    #[test]
    fn the_time_before_the_first_start_is_no_gap() {
        assert!(of(&[(3, "eu-1", LISTENING), (4, "eu-2", LISTENING)]).is_empty());
    }
}
