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
    /// The command's settings, unless its line has secrets.
    settings: Option<JobSettings>,
}

impl Unselected {
    pub(super) fn new(first_job: &JobName, work: &Work, settings: &JobSettings) -> Self {
        let settings = if work.has_secrets { None } else { Some(settings.clone()) };
        let is_playbook = work.action.starts_with("playbook ");
        Self { nodes: Vec::new(), first_job: first_job.clone(), is_playbook, settings }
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
        let named: Vec<_> = nodes.into_iter().take(NAMED).collect();
        let command = self.settings.as_ref().and_then(|it| command_for_list(&named, second, it));
        match (command, file_of(second)) {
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
}

/// Returns the command line with these nodes in the place of `--from-job`, if such a line can be printed.
pub(in crate::cli) fn command_for_list(
    nodes: &[&str],
    second: &Job,
    settings: &JobSettings,
) -> Option<String> {
    let reads_input = settings.options().except.iter().any(|path| path.as_os_str() == "-");
    // Nodes choose their own names, which must not reach a shell.
    if reads_input || !nodes.iter().all(|node| is_plain_name(node)) {
        return None;
    }
    let arguments = with_piped_list(&settings.arguments)?;
    let line = if let Some(file) = file_of(second) {
        with_file(&arguments, file)?
    } else {
        let words: Vec<_> = arguments.iter().map(|word| quoted(word)).collect();
        format!("antiphon {}", words.join(" "))
    };
    Some(format!(r"printf '%s\n' {} | {line}", nodes.join(" ")))
}

/// Returns the file of the job of `--job`. With it, that job notes the nodes, and so never asks one of them twice.
fn file_of(second: &Job) -> Option<&Path> {
    if second.is_named_by_job_option() { second.path() } else { None }
}

/// Replaces `--from-job` and its value by `--nodes -`. Returns `None` if the arguments lack that option.
fn with_piped_list(arguments: &[String]) -> Option<Vec<String>> {
    let start = arguments.iter().position(|word| word.split('=').next() == Some(FROM_JOB))?;
    let end = if arguments.get(start)? == FROM_JOB { start + 2 } else { start + 1 };
    let list = ["--nodes", "-"].map(str::to_owned);
    Some([arguments.get(..start)?, &list, arguments.get(end..)?].concat())
}
