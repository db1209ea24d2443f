//! Looks at the stored job of a command before the command opens it. Errors are ignored, because opening the job
//! reports them.

use std::path::PathBuf;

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

    /// Returns the action of that job, such as `req puppet runonce --wait`.
    pub(crate) fn stored_action(&self) -> Option<String> {
        Some(read_header(&self.stored_path()?)?.action().to_owned())
    }
}
