//! Finds Choria's own program, and replaces this process with it.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use rustix::fs::{Access, access};

use super::LINK_NAME;
use super::error::LinkError;
use super::temporary;

/// The number of bytes of a script that are inspected.
const SCRIPT_BYTES_MAX: u64 = 1 << 16;

pub(super) struct Choria {
    pub(super) program: PathBuf,
}

impl Choria {
    /// Returns the first `choria` on the `PATH` that is not Antiphon.
    pub(super) fn find() -> Result<Self, LinkError> {
        let path = std::env::var_os("PATH").ok_or(LinkError::NoProgram)?;
        // An empty entry is the working directory. A name without a slash would find the link again.
        std::env::split_paths(&path)
            .map(|directory| Path::new(".").join(directory).join(LINK_NAME))
            .filter(|file| file.is_file() && access(file, Access::EXEC_OK).is_ok())
            .find(|file| !is_antiphon(file))
            .map(|program| Self { program })
            .ok_or(LinkError::NoProgram)
    }

    /// Returns true if the program is a script, which may add a filter.
    pub(super) fn is_script(&self) -> bool {
        self.script().is_some()
    }

    /// Returns true if the program is a script that seems to add this option.
    pub(super) fn adds_option(&self, name: &str) -> bool {
        self.script().is_some_and(|text| text.contains(&format!("--{name}")))
    }

    /// Returns the beginning of the program, unless it is compiled. Shells also run a text without `#!`.
    fn script(&self) -> Option<String> {
        let mut bytes = Vec::new();
        File::open(&self.program).ok()?.take(SCRIPT_BYTES_MAX).read_to_end(&mut bytes).ok()?;
        (bytes.starts_with(b"#!") || !bytes.contains(&0))
            .then(|| String::from_utf8_lossy(&bytes).into_owned())
    }

    pub(super) fn command(&self, arguments: &[OsString]) -> Invocation {
        let mut command = Command::new(&self.program);
        command.args(arguments);
        Invocation(command)
    }
}

/// A command line of Choria's program.
pub(super) struct Invocation(Command);

impl Invocation {
    pub(super) fn with_input(mut self, input: Option<File>) -> Self {
        self.0.stdin(input.map_or_else(Stdio::inherit, Stdio::from));
        self
    }

    /// Corrects `TMPDIR`. Choria needs it only for an external discovery, and only an absolute path works.
    pub(super) fn with_temporary_folder(mut self) -> Result<Self, LinkError> {
        let folder = temporary::folder()?;
        if folder != std::env::temp_dir() {
            self.0.env("TMPDIR", folder);
        }
        Ok(self)
    }

    /// Runs the program in place of this process. Returns only if that fails.
    pub(super) fn exec(mut self) -> LinkError {
        let source = self.0.exec();
        self.failed(source)
    }

    /// Runs the program while `check` runs. Returns the error of `check`, or else the program's exit code.
    pub(super) fn run_beside(
        mut self,
        check: impl FnOnce() -> Result<(), LinkError>,
    ) -> Result<ExitCode, LinkError> {
        let mut child = self.0.spawn().map_err(|source| self.failed(source))?;
        let checked = check();
        let status = child.wait().map_err(|source| self.failed(source))?;
        let code = status.code().and_then(|code| u8::try_from(code).ok());
        checked.map(|()| code.map_or(ExitCode::FAILURE, ExitCode::from))
    }

    fn failed(&self, source: io::Error) -> LinkError {
        if source.kind() == io::ErrorKind::ArgumentListTooLong {
            let problem = "their names exceed the system's limit for arguments; ask fewer at once";
            return LinkError::Handover(io::Error::other(problem));
        }
        LinkError::Exec { program: self.0.get_program().into(), source }
    }
}

/// Returns true for this program, and for links to other installations, which would run this one again.
fn is_antiphon(file: &Path) -> bool {
    let inode = |file: &Path| fs::metadata(file).ok().map(|status| (status.dev(), status.ino()));
    let target = fs::canonicalize(file).unwrap_or_default();
    target.file_name().is_some_and(|name| name.to_string_lossy().starts_with("antiphon"))
        || std::env::current_exe().is_ok_and(|ours| inode(&ours) == inode(file))
}
