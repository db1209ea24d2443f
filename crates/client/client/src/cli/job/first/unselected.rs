//! The warning about the nodes that the job of `--from-job` may have changed without succeeding.

use std::path::Path;

use antiphon_output::quoted;
use antiphon_wire::Identity;

use super::NAMED;
use crate::cli::job::named::with_file;
use crate::cli::job::{EXCEPT, FROM_JOB, JOB};
use crate::job::{Job, JobName, JobSettings, Work};
use crate::text::{is_plain_name, some_nodes};

/// The nodes that only a person can include.
pub(super) struct Unselected {
    pub(super) nodes: Vec<Identity>,
    first_job: JobName,
    /// True for a playbook, which has no `--nodes`.
    is_playbook: bool,
    /// The command's arguments with `--nodes -` in place of `--from-job`, if such a line can be printed.
    arguments: Option<Vec<String>>,
}

impl Unselected {
    pub(super) fn new(first_job: &JobName, work: &Work, settings: &JobSettings) -> Self {
        let reads_input = settings.options().except.iter().any(|path| path.as_os_str() == "-");
        let arguments =
            with_piped_list(&settings.arguments).filter(|_| !work.has_secrets && !reads_input);
        let is_playbook = work.action.starts_with("playbook ");
        Self { nodes: Vec::new(), first_job: first_job.clone(), is_playbook, arguments }
    }

    /// Returns the warning for the nodes that the second job neither has asked nor leaves out.
    pub(super) fn lines(&self, second: &Job) -> Vec<String> {
        let unknown = self.nodes.iter().filter(|node| second.progress().state(node).is_none());
        let nodes: Vec<_> = unknown.map(Identity::as_str).collect();
        if nodes.is_empty() {
            return Vec::new();
        }
        let mut lines = vec![format!(
            "warning: job {} may have changed these nodes without succeeding, so they are not selected: {}",
            self.first_job,
            some_nodes(nodes.iter().copied(), NAMED)
        )];
        if self.is_playbook {
            lines.push(format!(
                "  Check them. To include them, name only them in the node set's identities, and run the playbook without {FROM_JOB} and {JOB}"
            ));
            return lines;
        }
        // With its file, the second job notes these nodes, and so never asks one of them twice.
        let file = second.path().filter(|_| second.is_named_by_job_option());
        let named: Vec<_> = nodes.into_iter().take(NAMED).collect();
        match (self.command(&named, file), file) {
            (Some(command), _) => lines.extend([
                "  Check them. To run this action on them too, and on no other node:".to_owned(),
                format!("  {command}"),
            ]),
            (None, Some(file)) => lines.push(format!(
                "  Check them. To include them, list them in a file, and replace {FROM_JOB}, {JOB} and any --expires with: --nodes FILE {EXCEPT} {}",
                quoted(&file.to_string_lossy())
            )),
            (None, None) => lines.push(format!(
                "  Check them. To include them, list them in a file, and replace {FROM_JOB} with: --nodes FILE"
            )),
        }
        lines
    }

    /// Returns the command that runs the action on these nodes. `file` is that of the job of `--job`.
    fn command(&self, nodes: &[&str], file: Option<&Path>) -> Option<String> {
        let arguments = self.arguments.as_ref()?;
        // Nodes choose their own names, which must not reach a shell.
        if !nodes.iter().all(|node| is_plain_name(node)) {
            return None;
        }
        let line = if let Some(file) = file {
            with_file(arguments, file)?
        } else {
            let words: Vec<_> = arguments.iter().map(|word| quoted(word)).collect();
            format!("antiphon {}", words.join(" "))
        };
        Some(format!(r"printf '%s\n' {} | {line}", nodes.join(" ")))
    }
}

/// Replaces `--from-job` and its value by `--nodes -`. Returns `None` if the arguments lack that option.
fn with_piped_list(arguments: &[String]) -> Option<Vec<String>> {
    let start = arguments.iter().position(|word| word.split('=').next() == Some(FROM_JOB))?;
    let end = if arguments.get(start)? == FROM_JOB { start + 2 } else { start + 1 };
    let list = ["--nodes", "-"].map(str::to_owned);
    Some([arguments.get(..start)?, &list, arguments.get(end..)?].concat())
}
