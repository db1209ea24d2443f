//! Finds Choria's own program, and replaces this process with it.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Seek as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use antiphon_wire::Identity;
use rustix::fs::{Access, access};
use rustix::io::{FdFlags, fcntl_setfd};
use serde_json::json;

use super::LINK_NAME;
use super::error::LinkError;
use super::line::Line;
use crate::discovery::EXTERNAL_REPLY;

/// The options that would override the given nodes, or that Choria accepts only once.
const REPLACED: [&str; 3] = ["select", "dm", "discovery-timeout"];

/// The time that Choria allows for copying the nodes. The usual 2 s are too few on a busy machine.
const COPY_SECONDS: &str = "60";

pub(super) struct Choria {
    program: PathBuf,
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

    /// Runs the program in place of this process. Returns only if that fails.
    pub(super) fn exec(&self, arguments: &[impl AsRef<OsStr>], input: Option<File>) -> LinkError {
        let input = input.map_or_else(Stdio::inherit, Stdio::from);
        let source = Command::new(&self.program).args(arguments).stdin(input).exec();
        LinkError::Exec { program: self.program.clone(), source }
    }

    /// Runs a command on exactly these nodes, even if there are none. They are the reply of an
    /// external discovery, because `--nodes` refuses all names if one has an underscore.
    pub(super) fn exec_on(&self, line: &Line, nodes: &[Identity]) -> LinkError {
        let reply = json!({"protocol": EXTERNAL_REPLY, "nodes": nodes});
        let file = match inherited_file(reply.to_string().as_bytes()) {
            Ok(file) => file,
            Err(error) => return error,
        };
        let copy = format!(
            "command=/bin/sh -c '/bin/cat /dev/fd/{} > \"$CHORIA_EXTERNAL_REPLY\"'",
            file.as_raw_fd()
        );
        let added = [("dm", "external"), ("discovery-timeout", COPY_SECONDS), ("do", &copy)];
        self.exec(&line.words(&REPLACED, &added), None)
    }
}

/// Returns a file that stays open in Choria's program. It has no name, so it needs no removal.
pub(super) fn inherited_file(content: &[u8]) -> Result<File, LinkError> {
    let write = || -> io::Result<File> {
        let mut file = tempfile::tempfile()?;
        file.write_all(content)?;
        file.rewind()?;
        fcntl_setfd(&file, FdFlags::empty())?;
        Ok(file)
    };
    write().map_err(LinkError::TemporaryFile)
}

/// Returns true for this program, and for links to other installations, which would run this one again.
fn is_antiphon(file: &Path) -> bool {
    let inode = |file: &Path| fs::metadata(file).ok().map(|status| (status.dev(), status.ino()));
    let target = fs::canonicalize(file).unwrap_or_default();
    target.file_name().is_some_and(|name| name.to_string_lossy().starts_with("antiphon"))
        || std::env::current_exe().is_ok_and(|ours| inode(&ours) == inode(file))
}
