//! The users whose project files are trusted.
//!
//! A `choria.conf` can name a program to run, and the user never chose it: it may lie in any folder
//! above the working folder, such as `/tmp`. So, as in Git, its owner must be trusted.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

const ROOT: u32 = 0;
/// The number of symbolic links that Linux follows. A longer chain leads to no file.
const LINKS_MAX: usize = 40;

/// The user of this process, root, and the user who has become root with `sudo`.
#[derive(Clone, Copy, Debug)]
pub struct TrustedOwners {
    user: u32,
    sudo_user: Option<u32>,
}

impl TrustedOwners {
    /// Takes the effective user, and the value of `SUDO_UID`, which counts only for root.
    pub fn new(user: u32, sudo_uid: Option<&str>) -> Self {
        let sudo_user = sudo_uid.filter(|_| user == ROOT).and_then(|uid| uid.parse().ok());
        Self { user, sudo_user }
    }

    fn contains(self, owner: u32) -> bool {
        owner == self.user || owner == ROOT || Some(owner) == self.sudo_user
    }

    /// Fails unless these users own a file, and each symbolic link on the way from `path` to it.
    /// Returns true if `path` leads to a regular file.
    pub(crate) fn check(self, path: &Path) -> io::Result<bool> {
        let mut current = path.to_owned();
        for _ in 0..=LINKS_MAX {
            let found = match current.symlink_metadata() {
                Ok(found) => found,
                // A trusted link to a missing file sets nothing.
                Err(error) if error.kind() == io::ErrorKind::NotFound => break,
                Err(error) => return Err(error),
            };
            if !self.contains(found.uid()) {
                return Err(refusal(path, &current, found.uid()));
            }
            if !found.is_symlink() {
                return Ok(found.is_file());
            }
            current = current.with_file_name(current.read_link()?);
        }
        Ok(false)
    }
}

fn refusal(path: &Path, foreign: &Path, owner: u32) -> io::Error {
    let subject =
        if foreign == path { "it".to_owned() } else { format!("its target {}", foreign.display()) };
    io::Error::other(format!(
        "{subject} belongs to user {owner}, who could use it to run programs as you: work in a \
         directory that is not below this file, or, if you trust the file, make yourself or root its \
         owner (chown -h)"
    ))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{lchown, symlink};

    use super::*;
    use crate::Settings;

    const ALICE: u32 = 1001;
    const BOB: u32 = 1002;

    #[test]
    fn sudo_uid_counts_only_for_root() {
        for (user, sudo_uid, trusts_bob) in [
            (ROOT, None, false),
            (ROOT, Some("1002"), true),
            (ROOT, Some("bob"), false),
            (ALICE, Some("1002"), false),
            (BOB, None, true),
        ] {
            let owners = TrustedOwners::new(user, sudo_uid);

            assert_eq!(owners.contains(BOB), trusts_bob, "{user}, {sudo_uid:?}");
            assert!(owners.contains(ROOT));
        }
    }

    #[test]
    fn missing_file_is_not_approved() {
        let folder = tempfile::tempdir().unwrap();
        let [link, target] = ["choria.conf", "real.conf"].map(|name| folder.path().join(name));
        symlink(&target, &link).unwrap();
        let owners = TrustedOwners::new(folder.path().metadata().unwrap().uid(), None);

        assert!(!owners.check(&link).unwrap() && !owners.check(&target).unwrap());

        std::fs::write(&target, "").unwrap();
        assert!(owners.check(&link).unwrap() && owners.check(&target).unwrap());
    }

    #[test]
    fn project_file_is_refused_if_another_user_owns_it_or_a_link_to_it() {
        let folder = tempfile::tempdir().unwrap();
        let chain = ["choria.conf", "middle", "real.conf"].map(|name| folder.path().join(name));
        symlink("middle", &chain[0]).unwrap();
        symlink(&chain[2], &chain[1]).unwrap();
        std::fs::write(&chain[2], "ttl = 5").unwrap();
        let below = folder.path().join("work");
        let read = |user| {
            let owners = TrustedOwners::new(user, None);
            Settings::default().read_projects(&below, &below, Path::new("client.conf"), owners)
        };
        let user = folder.path().metadata().unwrap().uid();
        read(user).unwrap();
        // Only root can give a file away. For any other user, the files are foreign to a third one.
        if user != ROOT {
            assert!(read(user + 1).is_err());
            return;
        }

        for foreign in &chain {
            lchown(foreign, Some(BOB), None).unwrap();

            let error = read(ALICE).unwrap_err();

            assert_eq!(error.path, chain[0]);
            assert!(error.source.to_string().contains("belongs to user 1002"), "{error:?}");
            read(BOB).unwrap();
            lchown(foreign, Some(ROOT), None).unwrap();
        }
    }
}
