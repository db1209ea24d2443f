//! Notifications from the system that files may have changed.

#[cfg(target_os = "linux")]
use std::path::Path;
use std::path::PathBuf;

/// Most symbolic links that are followed from one file. Certificate stores need fewer.
#[cfg(target_os = "linux")]
const HOPS_MAX: usize = 8;

/// Watches the folders of some files, and the folders that symbolic links lead to. A file may be
/// replaced by writing, by renaming, or by changing a link, and each of these changes its folder.
///
/// Notifications are only hints: some file systems send none, and only Linux is supported. Callers
/// must also check the files regularly.
pub(super) struct Notifications {
    #[cfg(target_os = "linux")]
    paths: Vec<PathBuf>,
    #[cfg(target_os = "linux")]
    events: Option<Box<inotify::EventStream<[u8; linux::BUFFER_BYTES]>>>,
}

#[cfg(target_os = "linux")]
mod linux {
    use std::{collections::BTreeSet, io};

    use antiphon_host::disk;
    use futures_util::{FutureExt, StreamExt};
    use inotify::{EventStream, Inotify, WatchMask};

    use super::{HOPS_MAX, Notifications, Path, PathBuf};

    /// Size of the buffer for events. Events that do not fit are read later.
    pub(super) const BUFFER_BYTES: usize = 4096;

    impl Notifications {
        /// Starts to watch. Must be called in a Tokio runtime.
        pub(in super::super) fn new(paths: Vec<PathBuf>) -> Self {
            let mut notifications = Self { paths, events: open().ok() };
            notifications.follow();
            notifications
        }

        /// Waits until something changes in a watched folder. Waits forever if the system sends no
        /// notifications. Cancel safe.
        pub(in super::super) async fn changed(&mut self) {
            let Some(events) = &mut self.events else { return std::future::pending().await };
            match events.next().await {
                // Links may have changed, so they are followed again.
                Some(Ok(_)) => {
                    // One check covers all changes so far.
                    while let Some(Some(Ok(_))) = events.next().now_or_never() {}
                    self.follow();
                }
                Some(Err(_)) | None => {
                    self.events = None;
                    std::future::pending().await
                }
            }
        }

        /// Watches every folder on the path to the files. Folders that are watched already stay so,
        /// and the system stops watching those that were deleted.
        fn follow(&mut self) {
            let Some(events) = &self.events else { return };
            let mask = WatchMask::CLOSE_WRITE
                | WatchMask::MOVED_TO
                | WatchMask::CREATE
                | WatchMask::DELETE
                | WatchMask::ONLYDIR;
            let folders: BTreeSet<PathBuf> =
                self.paths.iter().flat_map(|path| disk::access(path, || folders(path))).collect();
            for folder in folders {
                if let Err(error) = disk::access(&folder, || events.watches().add(&folder, mask)) {
                    tracing::debug!(%error, folder = %folder.display(), "cannot watch the folder");
                }
            }
        }
    }

    fn open() -> io::Result<Box<EventStream<[u8; BUFFER_BYTES]>>> {
        Inotify::init()?.into_event_stream([0; BUFFER_BYTES]).map(Box::new)
    }

    /// Returns the folder of a file, and the folders that a chain of links from there leads to.
    fn folders(path: &Path) -> Vec<PathBuf> {
        let mut folders = Vec::new();
        let mut at = path.to_owned();
        for _ in 0..HOPS_MAX {
            let folder = match at.parent() {
                Some(folder) if !folder.as_os_str().is_empty() => folder.to_owned(),
                Some(_) | None => PathBuf::from("."),
            };
            // A folder may be a link too, such as `..data` in Kubernetes.
            let linked = std::fs::read_link(&folder).is_ok();
            folders.extend(linked.then(|| folder.parent().map(Path::to_owned)).flatten());
            let Ok(target) = std::fs::read_link(&at) else {
                folders.push(folder);
                break;
            };
            at = folder.join(target);
            folders.push(folder);
        }
        folders.retain(|folder| !folder.as_os_str().is_empty());
        folders
    }
}

#[cfg(not(target_os = "linux"))]
impl Notifications {
    pub(super) fn new(_: Vec<PathBuf>) -> Self {
        Self {}
    }

    pub(super) async fn changed(&mut self) {
        std::future::pending().await
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::{fs, os::unix::fs::symlink, time::Duration};

    use tempfile::TempDir;
    use tokio::time::timeout;

    use super::*;

    /// Much longer than a notification from the kernel takes.
    const TIMEOUT: Duration = Duration::from_secs(10);

    fn write(path: &Path, text: &str) {
        fs::write(path, text).unwrap();
    }

    async fn assert_changed(notifications: &mut Notifications) {
        timeout(TIMEOUT, notifications.changed()).await.expect("a notification");
    }

    /// Waits until all earlier notifications have been taken.
    async fn settle(notifications: &mut Notifications) {
        while timeout(Duration::from_millis(1), notifications.changed()).await.is_ok() {}
    }

    fn folder() -> (TempDir, PathBuf) {
        let folder = TempDir::new().unwrap();
        let path = folder.path().join("tls.crt");
        write(&path, "old");
        (folder, path)
    }

    #[tokio::test]
    async fn an_overwritten_file_is_noticed() {
        let (_folder, path) = folder();
        let mut notifications = Notifications::new(vec![path.clone()]);
        write(&path, "new");
        assert_changed(&mut notifications).await;
    }

    #[tokio::test]
    async fn each_rename_over_the_file_is_noticed() {
        let (folder, path) = folder();
        let mut notifications = Notifications::new(vec![path.clone()]);
        for round in ["new", "newer"] {
            let draft = folder.path().join(".tls.crt.swp");
            write(&draft, round);
            settle(&mut notifications).await;
            fs::rename(&draft, &path).unwrap();
            assert_changed(&mut notifications).await;
            settle(&mut notifications).await;
        }
    }

    /// Replaces the file as the kubelet does: with `tls.crt -> ..data/tls.crt` and `..data -> ..1`,
    /// a new `..data` is renamed over the old one.
    #[tokio::test]
    async fn each_atomic_swap_of_symbolic_links_is_noticed() {
        let folder = TempDir::new().unwrap();
        let at = |name: &str| folder.path().join(name);
        let publish = |name: &str| {
            fs::create_dir(at(name)).unwrap();
            write(&at(name).join("tls.crt"), name);
            symlink(name, at("..data_tmp")).unwrap();
            fs::rename(at("..data_tmp"), at("..data")).unwrap();
        };
        publish("..1");
        symlink("..data/tls.crt", at("tls.crt")).unwrap();
        let mut notifications = Notifications::new(vec![at("tls.crt")]);
        for name in ["..2", "..3"] {
            publish(name);
            assert_changed(&mut notifications).await;
            settle(&mut notifications).await;
        }
    }

    #[tokio::test]
    async fn the_target_of_a_symbolic_link_is_watched_too() {
        let (elsewhere, target) = folder();
        let (folder, _) = folder();
        let path = folder.path().join("link.crt");
        symlink(&target, &path).unwrap();
        let mut notifications = Notifications::new(vec![path.clone()]);
        write(&target, "new");
        assert_changed(&mut notifications).await;
        settle(&mut notifications).await;
        let (_other, second) = self::folder();
        symlink(&second, elsewhere.path().join("second")).unwrap();
        fs::rename(elsewhere.path().join("second"), &path).unwrap();
        assert_changed(&mut notifications).await;
        settle(&mut notifications).await;
        write(&second, "newest");
        assert_changed(&mut notifications).await;
    }
}
