//! The facts about a run that `antiphon playbook list` shows, and a cache for them.
//!
//! They follow from the run's journal, which has every reply. So they are kept in `overview.json`, with the
//! length of the journal, to which commands only append. An overview that is missing, outdated or damaged is
//! computed again, and errors in writing one are ignored.

use std::fs;

use serde::{Deserialize, Serialize};

use super::Folder;
use crate::run::playbook::{Report, State};

const FILE: &str = "overview.json";

/// The state of a run without its requests and nodes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RunOverview {
    journal_bytes: u64,
    pub(crate) playbook: String,
    /// The start time, in RFC 3339 format.
    pub(crate) begun: String,
    pub(crate) took_ms: u64,
    pub(crate) state: State,
    /// The number of nodes that got no step.
    pub(crate) skipped: usize,
}

impl Folder {
    /// Returns the overview of the run. Calls `report` only if no current one is stored.
    pub(crate) fn overview<E>(
        &self,
        report: impl FnOnce() -> Result<Report, E>,
    ) -> Result<RunOverview, E> {
        // This precedes the report, so that records which the run adds meanwhile outdate the overview.
        let journal_bytes = self.journal_bytes();
        let stored = fs::read(self.path.join(FILE)).ok();
        let stored = stored.and_then(|json| serde_json::from_slice::<RunOverview>(&json).ok());
        let mut overview = match stored.filter(|stored| stored.journal_bytes == journal_bytes) {
            Some(stored) => stored,
            None => self.store_overview_at(journal_bytes, &report()?),
        };
        // The journal does not show whether a process still executes the run.
        if matches!(overview.state, State::Running | State::Interrupted) {
            overview.state = if self.is_running() { State::Running } else { State::Interrupted };
        }
        Ok(overview)
    }

    /// Stores the overview of a run whose journal this process has just finished.
    pub(crate) fn store_overview(&self, report: &Report) {
        self.store_overview_at(self.journal_bytes(), report);
    }

    fn store_overview_at(&self, journal_bytes: u64, report: &Report) -> RunOverview {
        let overview = RunOverview {
            journal_bytes,
            playbook: report.playbook.clone(),
            begun: report.begun.clone(),
            took_ms: report.took_ms,
            state: report.state,
            skipped: report.skipped.len(),
        };
        let json = serde_json::to_vec(&overview).expect("an overview has only text keys");
        super::write(&self.path.join(FILE), &json).ok();
        overview
    }

    fn journal_bytes(&self) -> u64 {
        fs::metadata(self.path.join("journal.jsonl")).map_or(0, |metadata| metadata.len())
    }
}
