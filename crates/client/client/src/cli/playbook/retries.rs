//! Keeps a playbook from further nodes until those that have stopped it have succeeded.

use std::collections::BTreeSet;

use antiphon_playbook::{Name, Playbook, Setup};

use crate::cli::console::Console;
use crate::job::{Job, State};
use crate::text::some_nodes;

/// The maximum number of offline nodes to name.
const NAMED: usize = 10;

/// Notes the retried failures in the setup of a run, and removes the nodes that must wait for their results. Returns
/// false if no step may run.
pub(super) fn put_first(
    playbook: &Playbook,
    setup: &mut Setup,
    job: &Job,
    console: &mut Console,
) -> bool {
    let progress = job.progress();
    let retried = progress.retried().filter(|node| progress.is_retried_failure(node));
    setup.retried = retried.map(|node| node.as_str().into()).collect();
    if !progress.has_retried_hold || setup.retried.is_empty() {
        return true;
    }
    let Setup { retried, fleet, .. } = setup;
    // The change itself may have taken them down.
    let offline = retried.iter().filter(|node| !fleet.regions.contains_key(*node));
    let offline = some_nodes(offline.map(|node| &**node), NAMED);
    if !offline.is_empty() {
        console.warn(&format!(
            "no step runs while these retried nodes are offline, because they count as failed until they have succeeded or are dismissed: {offline}"
        ));
        return false;
    }
    // A rollout gives them the first batches of their wave, so only late nodes of other regions could come earlier.
    // Any other step goes to all its nodes at once.
    let mut changed: BTreeSet<_> =
        progress.in_state(State::Done).filter_map(|node| progress.regions.of(node)).collect();
    changed.retain(|region| {
        !retried.iter().any(|node| fleet.regions.get(node).is_some_and(|it| **it == **region))
    });
    let has_rollout = !playbook.rollouts().is_empty();
    let is_early = |region: &Name| !has_rollout || changed.contains(&**region);
    let early = fleet.regions.iter().filter(|(_, region)| is_early(region));
    let mut waiting: BTreeSet<Name> = early.map(|(node, _)| node.clone()).collect();
    for node in progress.asked().chain(progress.retried()) {
        waiting.remove(node.as_str());
    }
    // The nodes of other sets may prepare the retried ones.
    let others = fleet.sets.values().filter(|set| !set.iter().any(|it| retried.contains(it)));
    for node in others.flatten() {
        waiting.remove(node);
    }
    fleet.remove(&waiting);
    true
}
