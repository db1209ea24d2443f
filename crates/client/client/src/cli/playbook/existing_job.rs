//! The job that a playbook continues. It decides by which rules the playbook is parsed, so the command looks
//! at it before it opens the job.

use std::path::{Path, PathBuf};

use antiphon_output::quoted;
use antiphon_playbook::{Playbook, Request, Revision, Rules, Step, Work};

use super::{PlaybookError, read_text, wrong};
use crate::environment::Environment;
use crate::job::JobSettings;

/// The stored job that `--job` or `--except` names.
pub(super) struct ExistingJob {
    file: PathBuf,
    revision: Revision,
    /// True if the command has `--job`.
    is_named: bool,
}

impl ExistingJob {
    pub(super) fn find(environment: &Environment) -> Option<Self> {
        let settings = JobSettings::of(environment);
        let (file, revision) = settings.stored_job()?;
        Some(Self { file, revision, is_named: settings.options().job.is_some() })
    }

    /// Reads a playbook for a further run of the job. That run must send the same requests as the first one.
    pub(super) fn read(&self, path: &Path) -> Result<(String, Playbook), PlaybookError> {
        let text = read_text(path)?;
        match Playbook::parse_by(&text, Rules::continuing(self.revision)) {
            Ok(playbook) => Ok((text, playbook)),
            Err(problems) => Err(wrong(path, problems.0).with_advice(self.advice_if_unsafe(&text))),
        }
    }

    /// Returns the way to continue the job, if the playbook was valid until it had to keep text from nodes out of
    /// its scripts.
    fn advice_if_unsafe(&self, text: &str) -> Vec<String> {
        let steps = Playbook::parse_by(text, Rules::unrecorded()).map(|it| it.unsafe_steps());
        let Some(steps) = steps.ok().filter(|steps| !steps.is_empty()) else { return Vec::new() };
        // A job is recognised by its requests to nodes, without their undos.
        let changes_job = steps.iter().any(|step| {
            matches!(&step.work, Work::Request(request)
                if request.is_for_nodes() && request.unsafe_placeholder().is_some())
        });
        if !(changes_job && self.is_named) {
            return vec![
                "To continue the job, correct the playbook, and run the same command again."
                    .to_owned(),
            ];
        }
        vec![
            "To continue the job without repeating a node, correct the playbook. Because that changes a request to nodes, then replace --job and any --expires with:".to_owned(),
            format!("  --except {} --strict", quoted(&self.file.to_string_lossy())),
        ]
    }
}

/// Returns the note for a job that keeps the old default of `follow`, if that makes a difference to a step.
pub(super) fn note_on_follow(text: &str, playbook: &Playbook) -> Option<String> {
    if !playbook.rules.follows_only_if_written {
        return None;
    }
    let is_special = |request: &Request| {
        request.rules().followed.is_some()
            || request.rules().judges_step(playbook.rules, std::iter::empty())
    };
    let relies_on_default = |step: &Step| {
        (step.follow.is_none() && matches!(&step.work, Work::Request(it) if is_special(it)))
            || (step.undo_follow.is_none() && step.undo.as_ref().is_some_and(is_special))
    };
    let steps = Playbook::parse(text).ok()?.all_steps();
    let names: Vec<_> = steps
        .iter()
        .filter(|step| relies_on_default(step))
        .map(|step| step.name.as_str())
        .collect();
    (!names.is_empty()).then(|| {
        format!(
            "note: this job began before 0.11.0, so it keeps follow: false as the default, and may not notice failed work in: {}",
            names.join(", ")
        )
    })
}
