//! Looks at the stored job of a command before the command opens it. Errors are ignored, because opening the job
//! reports them.

use std::path::PathBuf;

use antiphon_playbook::Revision;

use super::file::read_header;
use super::{JobSettings, is_stored};

impl JobSettings {
    /// Returns the path of the job that `--job` or `--except` names. The job may not exist yet.
    pub(super) fn stored_path(&self) -> Option<PathBuf> {
        match &self.options().job {
            Some(name) => Some(self.folder().ok()?.path(&name.parse().ok()?)),
            None => self.options().except.iter().find(|path| is_stored(path)).cloned(),
        }
    }

    /// Returns the file of that job, and the rules by which it began. Returns `None` if it does not exist yet.
    pub(crate) fn stored_job(&self) -> Option<(PathBuf, Revision)> {
        let file = self.stored_path()?;
        let revision = read_header(&file)?.definition().and_then(|definition| definition.revision);
        Some((file, revision.unwrap_or(Revision::V0_10)))
    }

    /// Returns the action of that job, such as `req puppet runonce --wait`.
    pub(crate) fn stored_action(&self) -> Option<String> {
        Some(read_header(&self.stored_path()?)?.action().to_owned())
    }
}
