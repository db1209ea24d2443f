//! Keeps a playbook from further nodes until those that have stopped it have succeeded.

use std::collections::BTreeSet;

use antiphon_playbook::{Playbook, Setup, Work};

use super::PlaybookError;
use crate::job::Job;
use crate::text::some_nodes;

/// The maximum number of offline nodes to name.
const NAMED: usize = 10;

/// Notes the retried failures in the setup of a run, and removes the nodes that must wait for their results.
pub(super) fn put_first(
    playbook: &Playbook,
    setup: &mut Setup,
    job: &Job,
) -> Result<(), PlaybookError> {
    let progress = job.progress();
    let retried = progress.retried().filter(|node| progress.is_retried_failure(node));
    setup.retried = retried.map(|node| node.as_str().into()).collect();
    if !job.awaits_retries() {
        return Ok(());
    }
    let Setup { retried, fleet, .. } = setup;
    // The change itself may have taken them down.
    let offline = retried.iter().filter(|node| !fleet.regions.contains_key(*node));
    let nodes = some_nodes(offline.map(|node| &**node), NAMED);
    if !nodes.is_empty() {
        return Err(PlaybookError::RetriesOffline { nodes });
    }
    // A rollout gives them its first batches, but a step before it goes to all nodes of its set at once.
    let steps = playbook.all_steps();
    let early = steps.iter().take_while(|step| step.rollout().is_none());
    // A group may contain the rollout, whose later waves are not late.
    let has_rollout = steps.iter().any(|step| step.rollout().is_some());
    let early = early.filter(|step| !has_rollout || matches!(step.work, Work::Request(_)));
    let early: BTreeSet<_> = early.filter_map(|step| step.on.as_ref()).collect();
    let (shared, others): (Vec<_>, Vec<_>) = fleet.sets.iter().partition(|(name, nodes)| {
        early.contains(name) && nodes.iter().any(|node| retried.contains(node))
    });
    let mut late: BTreeSet<_> =
        shared.iter().flat_map(|(_, nodes)| nodes.iter().cloned()).collect();
    // The nodes of other sets may prepare the retried ones.
    let needed = others.iter().flat_map(|(_, nodes)| nodes.iter().map(|node| &**node));
    for node in progress.asked().chain(progress.retried()).map(|it| it.as_str()).chain(needed) {
        late.remove(node);
    }
    fleet.remove(&late);
    Ok(())
}
