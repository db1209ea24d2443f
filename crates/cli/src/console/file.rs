//! The archive that the console shows, and the simulation that it was taken from, if any.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use antiphon_admin::Report;
use anyhow::anyhow;

use super::source::{view, without_details};
use crate::{
    Failure, simulation::snapshot::SimulatedFabric, source::archive::Archive, source::view::View,
};

/// Most moments of a simulation that are shown, and the shortest time between two of them.
const MOMENTS: u32 = 600;
const STEP_MIN: Duration = Duration::from_secs(1);

/// An archive, with its simulation.
pub(super) struct File {
    pub(super) path: PathBuf,
    pub(super) archive: Box<Archive>,
    /// The simulation, once it has reached the moment of the archive.
    moment: Mutex<Option<Box<SimulatedFabric>>>,
}

impl File {
    /// Reads an archive.
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        let mut archive = Box::new(Archive::read(path).map_err(Failure::usage)?);
        let reports = std::mem::take(&mut archive.reports).into_iter();
        let is_asked = |report: &Report| report.core.gateway == archive.asked;
        let reports =
            reports.map(|report| if is_asked(&report) { report } else { without_details(report) });
        archive.reports = reports.collect();
        Ok(Self { path: path.to_owned(), archive, moment: Mutex::default() })
    }

    pub(super) const fn is_simulated(&self) -> bool {
        self.archive.simulated.is_some()
    }

    /// Returns the reports in the archive.
    pub(super) fn view(&self) -> Result<View, Failure> {
        let Archive { asked, reports, silent, .. } = &*self.archive;
        let own = self.archive.report(asked).cloned();
        let own =
            own.ok_or_else(|| Failure::usage(anyhow!("the archive has no report of {asked}")))?;
        let others = reports.iter().filter(|report| report.core.gateway != *asked);
        Ok(view(own, others.cloned().map(Arc::new).collect(), silent.clone()))
    }

    /// Runs the simulation to the moment of the archive, and passes the gateways' reports to `show`
    /// on the way.
    pub(super) fn simulate(&self, mut show: impl FnMut(View)) -> anyhow::Result<()> {
        let whole =
            self.archive.simulated.as_ref().map_or(Duration::ZERO, |simulated| simulated.at);
        let step = (whole / MOMENTS).max(STEP_MIN);
        let asked = &self.archive.asked;
        let moment = SimulatedFabric::watch(&self.archive, step, |mut reports, silent| {
            // If the gateway that was asked is not running yet, another one takes its place.
            let first =
                reports.iter().position(|report| report.core.gateway == *asked).unwrap_or(0);
            if first < reports.len() {
                let own = reports.remove(first);
                show(view(
                    own,
                    reports.into_iter().map(without_details).map(Arc::new).collect(),
                    silent,
                ));
            }
        })?;
        *self.moment.lock().unwrap_or_else(PoisonError::into_inner) = Some(Box::new(moment));
        Ok(())
    }

    /// Asks the simulation a question.
    pub(super) fn ask<T>(
        &self,
        ask: impl FnOnce(&SimulatedFabric) -> anyhow::Result<T>,
    ) -> Result<T, String> {
        if !self.is_simulated() {
            let why = "An archive contains only the gateways' reports. This page needs running \
                       gateways or a simulation's snapshot.";
            return Err(why.to_owned());
        }
        let moment = self.moment.lock().unwrap_or_else(PoisonError::into_inner);
        let still = || "The simulation has not reached the time of the snapshot yet …".to_owned();
        ask(moment.as_deref().ok_or_else(still)?).map_err(|error| format!("{error:#}"))
    }
}
