//! Reports the regions that were missing from the result by which a command selects its nodes.

use antiphon_output::quoted;

use super::DiscoveryMethod;
use crate::cli::CommandError;
use crate::cli::console::Console;
use crate::cli::session::Session;
use crate::discovery::{Source, Wanted};
use crate::environment::fabric::Missing;
use crate::job::{JobError, JobName};
use crate::shortfall::Shortfall;

/// Repeats the warnings of the earlier command. Returns the gaps that this one does not allow either.
pub(in crate::cli) fn report(gaps: Missing, allowed: &[String], console: &mut Console) -> Missing {
    let warnings = gaps.regions.iter().map(|lost| lost.sentence()).chain(gaps.sources.clone());
    for warning in warnings {
        console.warn(&format!("the list of nodes may be incomplete: {warning}"));
    }
    Shortfall::refused(gaps, allowed)
}

impl DiscoveryMethod {
    /// Fails if the command would create a named job from a list that lacks a region. A job keeps the list
    /// of its first run, so it could never reach the nodes of that region.
    pub(in crate::cli) async fn check_list_for_job(
        &self,
        wanted: &Wanted,
        session: &mut Session<'_>,
    ) -> Result<(), CommandError> {
        let Session { client, console, .. } = session;
        let (Some(list @ Source::List { .. }), Some(settings)) =
            (&self.source, &client.job_settings)
        else {
            return Ok(());
        };
        let Some(name) = &settings.options().job else { return Ok(()) };
        let gaps = list.find(wanted).await?.gaps;
        let mut shortfall = Shortfall::default();
        shortfall.add_regions(Shortfall::refused(gaps.clone(), &client.allow_missing_regions));
        let Some(regions) = shortfall.regions_to_allow() else { return Ok(()) };
        let name: JobName = name.parse()?;
        if !matches!(settings.folder()?.read(&name), Err(JobError::Unknown { .. })) {
            return Ok(());
        }
        report(gaps, &client.allow_missing_regions, console);
        Err(CommandError::IncompleteList { regions: quoted(&regions).to_string() })
    }
}
