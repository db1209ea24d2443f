//! Reports where a halt reaches less far, or further, than its operator may expect.

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::orders::EffectsQuery;
use antiphon_core::{RegionId, Stop};

use crate::{
    output::summary::names,
    source::{admin::AdminConnection, target::Target},
};

/// The time that the connected gateway may take to answer.
const PATIENCE: Duration = Duration::from_secs(2);

/// Returns the notes about a halt that the gateway `giver` has accepted.
pub(super) async fn notes(mut asked: AdminConnection, giver: &Target, stop: &Stop) -> Vec<String> {
    let mut joined = BTreeSet::new();
    if let Ok(Ok(answer)) = asked.ask(giver, &EffectsQuery::default(), PATIENCE).await {
        joined.extend(answer.content.joined);
    }
    let mut lines = Vec::new();
    let ours = &giver.region;
    // An operator who may give orders may lack the right to read reports.
    if let Ok(report) = asked.report().await
        && report.core.spokes.contains(ours)
        && !matches!(stop, Stop::Pair { .. })
    {
        lines.push(format!(
            "{ours} is a site, so this stops only requests from and to it; a hub whose follow_halts \
             includes {ours} also stops those of all other sites"
        ));
    }
    lines.extend(unstopped(stop, &joined));
    lines
}

/// Returns a warning that names the regions between which halted requests still pass.
fn unstopped(stop: &Stop, joined: &BTreeSet<(RegionId, RegionId)>) -> Option<String> {
    let concerned = joined.iter().filter(|(region, other)| {
        !matches!(stop, Stop::Pair { .. }) || *stop == Stop::pair(region.clone(), other.clone())
    });
    let pairs = names(concerned.map(|(region, other)| format!("between {region} and {other}")))?;
    Some(format!(
        "requests still pass {pairs}, because their brokers are joined without gateways (warning)"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joined_brokers_are_named_if_the_halt_concerns_them() {
        let region = |name: &str| name.parse::<RegionId>().unwrap();
        let joined = [(region("eu"), region("us"))].into();
        let collective = Stop::Collective { collective: "mcollective".parse().unwrap() };
        for stop in [collective, Stop::pair(region("us"), region("eu"))] {
            assert!(unstopped(&stop, &joined).unwrap().contains("still pass between eu and us"));
        }
        assert_eq!(unstopped(&Stop::pair(region("eu"), region("ap")), &joined), None);
    }
}
