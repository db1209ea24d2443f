//! Gives a new run the debts of its job, and the done nodes whose check is owed.

use antiphon_output::quoted;
use antiphon_playbook::{OwedWave, place};
use antiphon_wire::Identity;

use super::selection;
use crate::cli::answering::alive;
use crate::cli::playbook::PlaybookError;
use crate::cli::playbook::begin::Prepared;
use crate::cli::session::Session;
use crate::cli::{CommandError, DiscoveryArgs};
use crate::job::{Job, State};
use crate::run::playbook::{Begun, Run, some_nodes};

/// The maximum number of nodes to name in an error.
const NAMED: usize = 10;

/// Adds the debts of a job to a run that has its nodes. Fails if a check would have no node to look at. That is
/// found here, because a rollout would notice it only after the steps before it.
pub(in crate::cli::playbook) async fn take_over_debts(
    prepared: &Prepared,
    begun: &mut Begun,
    job: &mut Job,
    session: &mut Session<'_>,
) -> Result<(), PlaybookError> {
    begun.setup.debts = job.progress().debts.clone();
    if job.progress().has_debts() {
        // The playbook may have lost a check or a step since the last run.
        let debts = Run::new(prepared.playbook.clone(), begun.setup.clone()).debts();
        job.set_debts(debts.clone()).map_err(CommandError::from)?;
        begun.setup.debts = debts;
    }
    let progress = job.progress();
    let final_steps = &mut begun.setup.debts.final_steps;
    final_steps.steps = progress.owed_steps().to_vec();
    // A person may have dismissed the nodes that these steps were waiting for.
    final_steps.is_due |= !progress.needs_search() && progress.open_nodes().next().is_none();

    add_done_nodes(prepared, begun, job, session).await?;
    let fleet = &begun.setup.fleet;
    match begun.setup.debts.checks().find(|wave| !wave.can_be_checked_in(fleet)) {
        Some(wave) => Err(lack_of_nodes(wave, job)),
        None => Ok(()),
    }
}

/// Adds the done nodes that owe a check and are online. It pings them by name, because the change may have ended
/// their match with the playbook's filter.
async fn add_done_nodes(
    prepared: &Prepared,
    begun: &mut Begun,
    job: &Job,
    session: &mut Session<'_>,
) -> Result<(), PlaybookError> {
    let setup = &mut begun.setup;
    let done: Vec<_> = setup.debts.checks().flat_map(|wave| done_nodes(wave, job)).collect();
    if done.is_empty() {
        return Ok(());
    }
    let (_, wanted) = selection(prepared, session.client)?;
    let purpose = DiscoveryArgs::default().purpose(session.client, &wanted);
    let online = alive(&done, purpose, session.client).await.map_err(CommandError::from)?;
    if session.client.stop.is_cancelled() {
        return Err(CommandError::Interrupted.into());
    }
    for wave in setup.debts.checks() {
        for node in online.iter().filter_map(|node| wave.nodes.get(node.as_str())) {
            setup.fleet.regions.insert(node.clone(), wave.region.clone());
            setup.required_regions.remove(&wave.region);
            begun.collectives.insert(node.clone(), wanted.collective.to_string());
        }
    }
    Ok(())
}

fn done_nodes(wave: &OwedWave, job: &Job) -> Vec<Identity> {
    let is_done = |node: &Identity| job.progress().state(node) == Some(State::Done);
    wave.nodes.iter().filter_map(|node| node.parse().ok()).filter(is_done).collect()
}

fn lack_of_nodes(wave: &OwedWave, job: &Job) -> PlaybookError {
    let name = job.summary().map(|summary| summary.name).unwrap_or_default();
    let done = done_nodes(wave, job);
    let reason = if done.is_empty() {
        format!(
            "none of its changed nodes is done: {}; to see how to retry or dismiss them: antiphon jobs show {name}",
            some_nodes(wave.nodes.iter().map(|node| &**node), NAMED)
        )
    } else {
        format!(
            "its done nodes are offline: {}; rerun this command when one is back, or give up that check and the region's remaining nodes: antiphon jobs dismiss {name} --region {}",
            some_nodes(done.iter().map(Identity::as_str), NAMED),
            quoted(&wave.region)
        )
    };
    let place = place(std::slice::from_ref(&wave.region), wave.group.as_ref());
    PlaybookError::Unchecked { place, reason }
}
