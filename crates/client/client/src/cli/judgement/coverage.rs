//! Turns the verdict on a search into what it means for a job.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_wire::reach::Unasked;

use crate::environment::fabric::Missing;
use crate::gateways::Judgement;
use crate::job::{Coverage, Gap};
use crate::shortfall::Shortfall;

/// Returns the part of the fleet that a broadcast has seen.
pub(super) fn of(judgement: &Judgement, shortfall: &Shortfall) -> Coverage {
    let Missing { regions: lost, away, sources } = &judgement.missing();
    let Shortfall { missed, is_strict, is_unchecked, .. } = shortfall;
    // With --strict, only a list shows that a region has no further nodes.
    if !sources.is_empty() || (*is_strict && *is_unchecked) {
        return Coverage::Unknown;
    }
    // Without a gateway's answer, there are at most the routes from an admin API.
    let is_guess = judgement.is_predicted() && judgement.open_regions().is_empty();
    let reached = if is_guess { judgement.known_regions() } else { judgement.open_regions() };
    let searched = reached.into_iter().chain(judgement.excluded_regions());
    let mut gaps: BTreeMap<_, _> = searched.map(|region| (region, None)).collect();
    let unlisted = missed.unlisted_regions.iter().filter(|_| *is_strict);
    gaps.extend(unlisted.map(|region| (region.clone(), Some(Gap::Unlisted))));
    for (region, nodes) in &missed.nodes {
        // The replies of a region with a partial list always differ from it.
        let may_lack_some = nodes.uncertain && !missed.unlisted_regions.contains(region);
        if nodes.unnamed() > 0 || may_lack_some {
            gaps.insert(region.clone(), Some(Gap::Unnamed(nodes.unnamed())));
        }
    }
    gaps.extend(lost.iter().chain(away).map(|lost| (lost.region.clone(), Some(Gap::Unreached))));
    // Only a strict search counts these as missing, but any job may be continued under a name.
    let stopped =
        judgement.unasked_regions().into_iter().filter(|(_, why)| *why == Unasked::Stopped);
    gaps.extend(stopped.map(|(region, _)| (region, Some(Gap::Unreached))));
    Coverage::Regions { gaps, local: judgement.local_regions(), is_guess }
}

/// Returns the regions that have got a broadcast.
pub(super) fn reached(judgement: &Judgement) -> BTreeSet<String> {
    let Missing { regions: lost, away, .. } = judgement.missing();
    let mut reached = judgement.open_regions();
    for missing in lost.iter().chain(&away) {
        reached.remove(&missing.region);
    }
    reached
}
