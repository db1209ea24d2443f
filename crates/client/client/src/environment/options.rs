//! The options that discovery and jobs obey, whichever command has them.

use std::path::PathBuf;
use std::time::Duration;

/// The values of these options. A command that lacks an option has its default.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The regions that may be missing, besides the configured ones. `all` means every region.
    pub allow_missing_regions: Vec<String>,
    /// True if the command exits with 1 unless it can show that it has missed no known node.
    pub strict: bool,
    /// The files with nodes to exclude. `-` is standard input.
    pub except: Vec<PathBuf>,
    /// The name of the job to create or continue.
    pub job: Option<String>,
    /// The time after which that job expires.
    pub expires: Option<Duration>,
    /// The name of the job whose nodes the command selects.
    pub from_job: Option<String>,
}
