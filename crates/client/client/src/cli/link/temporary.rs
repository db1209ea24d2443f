//! Temporary files. Choria alone needs none, so it also runs where `/tmp` is read-only or full.

use std::fs::File;
use std::io::{self, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use super::error::LinkError;

/// The folders to try after that of `TMPDIR`. All users can write to them, so they come first: a script
/// may run Choria's program as another user.
const SHARED_FOLDERS: [&str; 3] = ["/tmp", "/dev/shm", "/var/tmp"];

/// The variables that name the last folders to try.
const OWN_FOLDER_VARIABLES: [&str; 2] = ["XDG_RUNTIME_DIR", "HOME"];

/// Returns the absolute path of a folder in which a file can be written.
pub(super) fn folder() -> Result<PathBuf, LinkError> {
    Ok(write_in_first(candidates(), b"test")?.0)
}

/// Returns a file with this content. It has no name, so it needs no removal.
pub(super) fn unnamed_file(content: &[u8]) -> Result<File, LinkError> {
    Ok(write_in_first(candidates(), content)?.1)
}

fn candidates() -> Vec<PathBuf> {
    let mut folders = vec![std::env::temp_dir()];
    folders.extend(SHARED_FOLDERS.map(PathBuf::from));
    folders.extend(OWN_FOLDER_VARIABLES.iter().filter_map(std::env::var_os).map(PathBuf::from));
    folders.dedup();
    folders
}

/// Writes an unnamed file in the first folder that takes it. Returns that folder and the file.
fn write_in_first(folders: Vec<PathBuf>, content: &[u8]) -> Result<(PathBuf, File), LinkError> {
    let write = |folder: &Path| -> io::Result<(PathBuf, File)> {
        let folder = std::path::absolute(folder)?;
        let mut file = tempfile::tempfile_in(&folder)?;
        file.write_all(content)?;
        file.rewind()?;
        Ok((folder, file))
    };
    let written = folders.iter().find_map(|folder| write(folder).ok());
    written.ok_or_else(|| {
        let tried: Vec<_> = folders.iter().map(|folder| folder.display().to_string()).collect();
        LinkError::TemporaryFile { tried: tried.join(", ") }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A folder in which not even root can create a file.
    const READ_ONLY: &str = "/proc";

    #[test]
    fn folders_that_take_no_file_are_skipped() {
        let usable = tempfile::tempdir().unwrap();
        let folders = vec![READ_ONLY.into(), usable.path().join("absent"), usable.path().into()];

        let (folder, file) = write_in_first(folders, b"results").unwrap();

        assert_eq!(folder, usable.path());
        assert_eq!(io::read_to_string(file).unwrap(), "results");
        assert_eq!(std::fs::read_dir(&usable).unwrap().count(), 0);
    }

    #[test]
    fn error_names_the_folders_and_the_cure() {
        let error = write_in_first(vec![READ_ONLY.into()], b"x").unwrap_err().to_string();
        assert!(error.contains(READ_ONLY) && error.contains("TMPDIR"), "{error}");
    }
}
