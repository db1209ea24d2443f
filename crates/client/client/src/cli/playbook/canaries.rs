//! Decides which regions a rollout must not pass if it names them, and none of their nodes gets the change.

use std::collections::BTreeSet;

use antiphon_playbook::{Fleet, Name, Revision};
use antiphon_reach::allows;
use antiphon_wire::Identity;

use super::nodes::Found;
use crate::job::{Job, State};

/// Returns the regions in which the run or its job has nodes to change. It leaves out those that are allowed to
/// be missing, and those in which the job has done nodes, because the change has been tried there.
pub(super) fn required_regions(found: &Found, job: &Job, allowed: &[String]) -> BTreeSet<Name> {
    let (Fleet { regions, .. }, progress) = (&found.fleet, job.progress());
    // A playbook may have its own names for regions, but only for the nodes that it has found.
    let region_of = |node: &Identity| {
        regions.get(node.as_str()).cloned().or_else(|| progress.regions.of(node).map(Name::from))
    };
    let chosen = regions.iter().filter(|(node, _)| !found.excluded.contains(*node));
    // Jobs of earlier releases have not stored whether their unfinished nodes have come through a rollout.
    let revision = job.definition().and_then(|definition| definition.revision);
    let counts_asked_nodes = job.has_earlier_runs() && revision >= Some(Revision::V0_12);
    let lacks_change = |state: State| state.is_waiting() || (counts_asked_nodes && state.is_open());
    let waiting = progress.in_states(lacks_change).filter_map(region_of);
    let tried: BTreeSet<_> = progress.in_state(State::Done).filter_map(region_of).collect();
    let is_exempt = |region: &Name| {
        tried.contains(region)
            || found.shortfall.regions().away.iter().any(|site| site.region == **region)
            || allowed.iter().any(|pattern| allows(pattern, region))
    };
    let regions = chosen.map(|(_, region)| region.clone()).chain(waiting);
    regions.filter(|region| !is_exempt(region)).collect()
}
