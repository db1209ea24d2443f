//! The folder for a lab's Unix sockets. Its path is short, because the path of a socket can have at
//! most 107 bytes.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use tempfile::TempDir;

/// Length of the longest path of a Unix socket, in bytes. `unix(7)` allows 108 bytes, including the
/// final zero.
const PATH_BYTES_MAX: usize = 107;
/// Space for the names of the folder and of the longest socket.
const NAMES_BYTES: usize = 40;
/// Prefix of the names of these folders.
const PREFIX: &str = "antiphon-";

/// The folder for sockets. It is deleted when this value is dropped, unless [`Sockets::keep`] was
/// called. The lab's own folder contains a link to it.
#[derive(Debug)]
pub(crate) struct Sockets {
    folder: TempDir,
}

impl Sockets {
    /// Creates a folder that only the current user can access, and the link `sockets` in `dir`.
    pub(crate) fn create(dir: &Path) -> io::Result<Self> {
        remove(dir)?;
        let folder = tempfile::Builder::new().prefix(PREFIX).tempdir_in(base())?;
        symlink(folder.path(), link(dir))?;
        Ok(Self { folder })
    }

    /// Keeps the folder when this value is dropped. [`remove`] finds it through the link.
    pub(crate) fn keep(&mut self) {
        self.folder.disable_cleanup(true);
    }
}

/// Returns the path of a gateway's socket, in the folder that [`Sockets::create`] created for `dir`.
pub(crate) fn socket(dir: &Path, gateway: &str) -> io::Result<PathBuf> {
    Ok(fs::read_link(link(dir))?.join(format!("{gateway}.sock")))
}

/// Returns true if the folder that [`Sockets::create`] created for `dir` still exists.
pub(crate) fn exist(dir: &Path) -> bool {
    link(dir).is_dir()
}

/// Deletes the folder and the link that [`Sockets::create`] created for `dir`, if they exist.
pub(crate) fn remove(dir: &Path) -> io::Result<()> {
    let link = link(dir);
    let Ok(folder) = fs::read_link(&link) else { return Ok(()) };
    let is_ours = folder
        .file_name()
        .is_some_and(|name| name.as_encoded_bytes().starts_with(PREFIX.as_bytes()));
    if is_ours && folder.is_dir() {
        fs::remove_dir_all(&folder)?;
    }
    fs::remove_file(link)
}

fn link(dir: &Path) -> PathBuf {
    dir.join("sockets")
}

/// Returns the first of these folders whose path is short enough: the user's runtime folder, the
/// folder for temporary files, `/tmp`.
fn base() -> PathBuf {
    let runtime = env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    let fits =
        |path: &PathBuf| path.is_dir() && path.as_os_str().len() + NAMES_BYTES <= PATH_BYTES_MAX;
    [runtime, Some(env::temp_dir())].into_iter().flatten().find(fits).unwrap_or("/tmp".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_have_short_paths_and_go_with_their_owner() {
        let dir = tempfile::tempdir().unwrap();
        let sockets = Sockets::create(dir.path()).unwrap();
        let path = socket(dir.path(), "eu-1").unwrap();
        assert!(path.as_os_str().len() <= PATH_BYTES_MAX);
        assert_eq!(fs::read_link(link(dir.path())).unwrap(), path.parent().unwrap());

        drop(sockets);

        assert!(!path.parent().unwrap().exists());
    }

    #[test]
    fn a_folder_that_is_kept_is_found_and_removed_later() {
        let dir = tempfile::tempdir().unwrap();
        let mut sockets = Sockets::create(dir.path()).unwrap();
        let folder = socket(dir.path(), "eu-1").unwrap().parent().unwrap().to_owned();
        sockets.keep();
        drop(sockets);
        assert!(folder.is_dir());

        remove(dir.path()).unwrap();
        remove(dir.path()).unwrap();

        assert!(!folder.exists() && !link(dir.path()).exists());
    }
}
