//! Requests from an archive. The snapshot of a simulation contains none, so the simulated gateways
//! are asked.

use std::path::Path;

use antiphon_admin::Answer;
use antiphon_core::{RequestsQuery, RequestsView};
use anyhow::Context;

use crate::{
    resource::requests::Records, simulation::snapshot::SimulatedFabric, source::archive::Archive,
};

/// Returns the requests that one gateway remembered: the one that was queried for the archive.
pub(super) fn of_one(file: &Path, wanted: &RequestsQuery) -> anyhow::Result<Answer<RequestsView>> {
    let archive = Archive::read(file)?;
    let recorded = archive.recorded(wanted);
    if let Some(answer) = recorded.into_iter().find(|answer| answer.gateway == archive.asked) {
        return Ok(answer);
    }
    let answer =
        SimulatedFabric::of(&archive).and_then(|moment| moment.requests(&archive.asked, wanted));
    answer.with_context(|| file.display().to_string())
}

/// Returns the requests that all gateways remembered.
pub(super) fn of_all(file: &Path, wanted: &RequestsQuery) -> anyhow::Result<Records> {
    let archive = Archive::read(file)?;
    let mut answers = archive.recorded(wanted);
    if answers.is_empty() {
        let moment = SimulatedFabric::of(&archive).with_context(|| file.display().to_string())?;
        let names = archive.reports.iter().map(|report| &report.core.gateway);
        answers = names.map(|name| moment.requests(name, wanted)).collect::<anyhow::Result<_>>()?;
    }
    Ok(Records::of_archive(&archive, answers))
}
