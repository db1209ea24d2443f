//! Decides which regions a rollout must not pass if it names them, and misses all their nodes.

use std::collections::BTreeSet;

use antiphon_playbook::{Fleet, Name};
use antiphon_reach::allows;
use antiphon_wire::Identity;

use super::nodes::Found;
use crate::job::{Progress, State};

/// Returns the regions in which the run or its job has nodes to change. It leaves out those that are allowed to
/// be missing, and those in which the job has done nodes, because the change has been tried there.
pub(super) fn required_regions(
    found: &Found,
    progress: &Progress,
    allowed: &[String],
) -> BTreeSet<Name> {
    let Fleet { regions, .. } = &found.fleet;
    // A playbook may have its own names for regions, but only for the nodes that it has found.
    let region_of = |node: &Identity| {
        regions.get(node.as_str()).cloned().or_else(|| progress.regions.of(node).map(Name::from))
    };
    let chosen = regions.iter().filter(|(node, _)| !found.excluded.contains(*node));
    let waiting = progress.in_states(State::is_waiting).filter_map(region_of);
    let tried: BTreeSet<_> = progress.in_state(State::Done).filter_map(region_of).collect();
    let is_exempt = |region: &Name| {
        tried.contains(region)
            || found.shortfall.regions().away.iter().any(|site| site.region == **region)
            || allowed.iter().any(|pattern| allows(pattern, region))
    };
    let regions = chosen.map(|(_, region)| region.clone()).chain(waiting);
    regions.filter(|region| !is_exempt(region)).collect()
}
