//! The reasons why the link stops a command.

use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

use crate::cli::{CommandError, Verdict};

#[derive(Debug, thiserror::Error)]
pub(super) enum LinkError {
    #[error("cannot find Choria's program: PATH has no choria other than Antiphon's wrapper")]
    NoProgram,
    #[error("cannot run {}", program.display())]
    Exec { program: PathBuf, source: io::Error },
    #[error(
        "unknown option {0}, which may select nodes; if Choria has it, run its program by the full path"
    )]
    UnknownOption(String),
    #[error("--{name} {problem}")]
    Option { name: &'static str, problem: &'static str },
    #[error("cannot read arguments from {file}")]
    Arguments { file: String, source: io::Error },
    #[error("cannot read standard input")]
    Input(#[source] io::Error),
    #[error(
        "cannot write a temporary file for Choria's program in any of {tried}; set TMPDIR to a writable directory"
    )]
    TemporaryFile { tried: String },
    #[error("cannot hand the nodes to Choria's program")]
    Handover(#[source] io::Error),
    #[error("cannot write {}", path.display())]
    OutputFile { path: PathBuf, source: io::Error },
    #[error("cannot start the runtime")]
    Runtime(#[source] io::Error),
    #[error("the discovery is incomplete, {consequence}; to accept that, set {setting}")]
    Incomplete { consequence: &'static str, setting: String },
    #[error(transparent)]
    Command(#[from] CommandError),
}

impl LinkError {
    /// Returns 2 for a missing region. For all other failures, Choria's program exits with 1.
    pub(super) fn exit_code(&self) -> ExitCode {
        if matches!(self, Self::Incomplete { .. }) {
            Verdict::Partial.code().into()
        } else {
            ExitCode::FAILURE
        }
    }
}
