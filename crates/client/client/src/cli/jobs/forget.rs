//! `antiphon jobs forget`.

use std::collections::BTreeSet;

use clap::Args;

use super::document::{JobsDocument, ListedJob};
use crate::cli::console::Console;
use crate::cli::options::UnusedLabArgs;
use crate::cli::{CommandError, FormatArgs};
use crate::job::{Folder, JobError, JobName};

/// Options of `antiphon jobs forget`.
#[derive(Clone, Debug, Args)]
pub(crate) struct ForgetArgs {
    /// The names of the jobs
    #[arg(value_name = "NAME", required = true)]
    names: Vec<String>,
    #[command(flatten)]
    format: FormatArgs,
    #[command(flatten)]
    _lab: UnusedLabArgs,
}

impl ForgetArgs {
    /// Removes the jobs. Removes none if a name is unknown, because the others may be mistyped too.
    pub(super) fn forget(
        &self,
        folder: &Folder,
        console: &mut Console,
    ) -> Result<(), CommandError> {
        let names = self.names.iter().map(|name| name.parse());
        let names: BTreeSet<JobName> = names.collect::<Result<_, _>>()?;
        if let Some(unknown) = names.iter().find(|name| !folder.path(name).exists()) {
            return Err(JobError::Unknown { name: unknown.to_string() }.into());
        }
        let mut jobs = Vec::new();
        for name in &names {
            // A damaged job can be removed too.
            let read = self.format.is_document().then(|| folder.overview(name, |_| {}).ok());
            jobs.extend(read.flatten().map(|(header, it)| ListedJob::new(&header, it, None)));
            folder.forget(name)?;
            let effect = if name.is_generated() {
                ""
            } else {
                "; running its command again would repeat the action on all nodes"
            };
            console.say(&format!("Job {name} is forgotten{effect}"));
        }
        if self.format.is_document() {
            console.print(&self.format.write(&JobsDocument { jobs }, 2))?;
        }
        Ok(())
    }
}
