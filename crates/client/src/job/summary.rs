//! The state of a job in documents and messages.

use std::path::Path;

use antiphon_output::human;
use schemars::JsonSchema;
use serde::Serialize;

use super::progress::Progress;
use super::record::NodeCounts;
use super::scope::Scope;
use crate::text::some_nodes;

/// The maximum number of regions to name, because a hub may have a thousand sites.
const NAMED: usize = 20;

/// The state of a stored job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct JobSummary {
    /// The name, for --job and antiphon jobs.
    pub name: String,
    /// The stored file, for --except.
    pub file: String,
    /// True if each node has acted or is left out, and no region is left to search.
    pub finished: bool,
    /// The number of nodes in each state.
    pub counts: NodeCounts,
    /// The regions that are still to be searched; null if all are.
    pub regions: Option<Vec<OpenRegion>>,
}

/// A region that is still to be searched.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct OpenRegion {
    /// The name.
    pub region: String,
    /// The least number of missed nodes that it has not named; null if no search has reached it.
    pub unnamed: Option<u64>,
}

impl JobSummary {
    pub(crate) fn new(file: &Path, progress: &Progress) -> Self {
        let regions = match &progress.scope {
            Scope::Everywhere => None,
            Scope::Regions(open) => {
                let open = open.iter().map(|(region, gap)| OpenRegion {
                    region: region.clone(),
                    unnamed: gap.nodes(),
                });
                Some(open.collect())
            }
        };
        Self {
            name: file.file_stem().unwrap_or_default().to_string_lossy().into_owned(),
            file: file.to_string_lossy().into_owned(),
            finished: progress.is_finished(),
            counts: progress.counts(),
            regions,
        }
    }

    /// Returns what keeps the job from being finished, for people.
    pub(crate) fn left(&self) -> String {
        let NodeCounts { failed, silent, running, missed, .. } = self.counts;
        let counts =
            [(failed, "failed"), (silent, "silent"), (running, "running"), (missed, "missed")];
        let counts = counts.into_iter().filter(|(count, _)| *count > 0);
        let mut parts: Vec<_> = counts.map(|(count, state)| format!("{count} {state}")).collect();
        match &self.regions {
            None => parts.push("no complete search".to_owned()),
            Some(regions) if regions.is_empty() => {}
            Some(regions) => {
                let regions: Vec<_> = regions.iter().map(OpenRegion::describe).collect();
                parts.push(some_nodes(regions.iter().map(String::as_str), NAMED));
            }
        }
        if parts.is_empty() { "nothing".to_owned() } else { parts.join(", ") }
    }
}

impl OpenRegion {
    fn describe(&self) -> String {
        let Self { region, unnamed } = self;
        match unnamed {
            None => format!("{region} not reached"),
            Some(0) => format!("perhaps nodes in {region}"),
            Some(count) => format!("{} in {region}", human::count(*count, "unnamed node")),
        }
    }
}
