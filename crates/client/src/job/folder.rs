//! The folder with the stored files of jobs, `$XDG_STATE_HOME/antiphon/jobs`.

use std::fs::{self, DirBuilder, DirEntry, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use antiphon_wire::Version;

use super::{JobError, failed};
use crate::request::new_request_id;

/// The name of the folder.
pub(super) const NAME: &str = "jobs";
const EXTENSION: &str = "job";
/// Limit on all files. Beyond each limit, the files that have been unchanged the longest are removed.
const FILES_MAX: usize = 200;
/// Limit on the files of one action, so that a frequent command does not displace those of others.
const FILES_PER_ACTION_MAX: usize = 20;
const AGE_MAX: Duration = Duration::from_secs(30 * 86_400);
/// Limit on the characters of an action in the name of its file.
const STEM_MAX: usize = 100;
const RANDOM_DIGITS: usize = 8;

/// Makes room for a new file, and returns its path, such as `req-puppet-disable.1a2b3c4d.job`.
pub(super) fn new_path(folder: &Path, action: &str) -> Result<PathBuf, JobError> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    created.map_err(failed("create", folder))?;
    let plain = |letter: char| if letter.is_ascii_alphanumeric() { letter } else { '-' };
    let stem: String = action.chars().take(STEM_MAX).map(plain).collect();
    remove_old(folder, &stem);
    let random = new_request_id(Version::V1).map_err(io::Error::other);
    let random = random.map_err(failed("name a file in", folder))?;
    let digits = random.as_str().get(..RANDOM_DIGITS).unwrap_or_default();
    Ok(folder.join(format!("{stem}.{digits}.{EXTENSION}")))
}

/// Returns true if a path has the place and the ending of a stored file.
pub(super) fn contains(path: &Path) -> bool {
    let end = Path::new("antiphon").join(NAME);
    path.extension().is_some_and(|extension| extension == EXTENSION)
        && path.parent().is_some_and(|folder| folder.ends_with(end))
}

/// Removes the files beyond the limits, apart from those in use. Ignores errors, because old files do
/// no harm.
fn remove_old(folder: &Path, stem: &str) {
    let with_age = |entry: DirEntry| {
        let age = entry.metadata().ok()?.modified().ok()?.elapsed().unwrap_or_default();
        Some((age, entry.path()))
    };
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut files: Vec<_> =
        entries.filter_map(with_age).filter(|(_, path)| contains(path)).collect();
    files.sort();
    // The new file counts too.
    let mut kept = 1;
    let mut kept_of_action = 1;
    for (age, path) in files {
        let is_of_action = path.file_prefix().is_some_and(|prefix| prefix == stem);
        let is_surplus =
            kept >= FILES_MAX || (is_of_action && kept_of_action >= FILES_PER_ACTION_MAX);
        if age <= AGE_MAX && !is_surplus {
            kept += 1;
            kept_of_action += usize::from(is_of_action);
        } else if let Ok(file) = File::open(&path)
            && file.try_lock_shared().is_ok()
        {
            fs::remove_file(&path).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    fn create(path: PathBuf, days: u64) -> PathBuf {
        let modified = SystemTime::now() - Duration::from_secs(days * 86_400);
        File::create(&path).unwrap().set_modified(modified).unwrap();
        path
    }

    #[test]
    fn files_are_limited_in_number_and_age() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("antiphon/jobs");
        let store = |action: &str, days| create(new_path(&folder, action).unwrap(), days);
        let count = || fs::read_dir(&folder).unwrap().count();
        let old = store("req puppet enable", 31);
        let rare = store("req puppet disable", 29);
        let foreign = create(folder.join("notes.txt"), 40);

        for _ in 0..2 * FILES_PER_ACTION_MAX {
            store("req rpcutil ping", 0);
        }
        assert!(!old.exists() && rare.exists());
        assert_eq!(count(), FILES_PER_ACTION_MAX + 2);

        for number in 0..FILES_MAX {
            store(&format!("playbook ../{number}"), 0);
        }
        assert!(!rare.exists() && foreign.exists());
        assert_eq!(count(), FILES_MAX + 1);
    }
}
