//! Replaces a file in one step, so that a crash leaves the old content or the new one.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

/// Writes `content` beside a file, and then renames it. Follows a symbolic link, and keeps the mode
/// of a file that exists.
///
/// Returns the error of the system. The old content stays, unless only the folder cannot be synced.
pub fn replace_file(path: &Path, content: &[u8]) -> io::Result<()> {
    let path = match (fs::canonicalize(path), fs::read_link(path)) {
        (Ok(target), _) => target,
        // The link leads to a file that does not exist yet.
        (Err(_), Ok(target)) => std::path::absolute(path.with_file_name(target))?,
        (Err(_), Err(_)) => std::path::absolute(path)?,
    };
    let beside = path.with_added_extension("new");
    let mut file = File::create(&beside)?;
    if let Ok(old) = fs::metadata(&path) {
        file.set_permissions(old.permissions())?;
    }
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&beside, &path)?;
    // The new name survives a loss of power only once its folder is written.
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn replacing_keeps_a_symbolic_link_and_the_mode() {
        let folder = tempfile::tempdir().unwrap();
        let [link, target] = ["link", "target"].map(|name| folder.path().join(name));
        symlink("target", &link).unwrap();
        replace_file(&link, b"first").unwrap();
        fs::set_permissions(&target, fs::Permissions::from_mode(0o640)).unwrap();

        replace_file(&link, b"second").unwrap();

        assert!(link.is_symlink());
        assert_eq!(fs::read(&target).unwrap(), b"second");
        assert_eq!(fs::metadata(&target).unwrap().permissions().mode() & 0o777, 0o640);
    }
}
