//! The file operations in progress, so that the process can name a disk that does not respond.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, Weak},
    time::{Duration, Instant},
};

use tokio::{
    runtime::{Handle, RuntimeFlavor},
    task::block_in_place,
};

use crate::{STALLED_AFTER, locked};

/// Time for which a process that exits waits for its file operations.
pub const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// The operations, the oldest first. Each occupies a thread, which limits their number.
static OPERATIONS: Mutex<Vec<Weak<Operation>>> = Mutex::new(Vec::new());

struct Operation {
    file: PathBuf,
    started: Instant,
}

/// Runs blocking work on a file, and lists it in [`stalled`] if it takes long. Blocks the calling
/// task, but moves the other tasks of its thread elsewhere.
pub fn access<T>(file: &Path, work: impl FnOnce() -> T) -> T {
    let mut result = None;
    access_boxed(file, Box::new(|| result = Some(work())));
    result.expect("the work has run")
}

/// Does the work of [`access`]. It is not generic, because the runtime's part of it is large.
fn access_boxed(file: &Path, work: Box<dyn FnOnce() + '_>) {
    let operation = Arc::new(Operation { file: file.to_owned(), started: Instant::now() });
    {
        let mut operations = locked(&OPERATIONS);
        operations.retain(|earlier| earlier.strong_count() > 0);
        operations.push(Arc::downgrade(&operation));
    }
    let has_workers = Handle::try_current()
        .is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if has_workers { block_in_place(work) } else { work() }
}

/// Returns the files whose operations have taken too long, with their durations, the oldest first.
pub fn stalled() -> Vec<(PathBuf, Duration)> {
    running_for(STALLED_AFTER)
}

/// Returns true if an operation on this file has taken too long. Another one would only occupy one
/// more thread.
pub fn is_stalled(file: &Path) -> bool {
    stalled().iter().any(|(stalled, _)| stalled == file)
}

fn running_for(at_least: Duration) -> Vec<(PathBuf, Duration)> {
    locked(&OPERATIONS)
        .iter()
        .filter_map(Weak::upgrade)
        .filter(|operation| operation.started.elapsed() >= at_least)
        .map(|operation| (operation.file.clone(), operation.started.elapsed()))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn operation_is_listed_while_it_runs() {
        let file = Path::new("listed");
        let is_listed = || running_for(Duration::ZERO).iter().any(|(listed, _)| listed == file);
        assert!(access(file, is_listed));
        assert!(!is_listed());
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn blocked_operation_leaves_the_only_worker_to_other_tasks() {
        let blocked = tokio::spawn(async {
            let (release, released) = mpsc::channel();
            tokio::spawn(async move { release.send(()) });
            access(Path::new("blocked"), || released.recv_timeout(Duration::from_secs(30)))
        });
        assert_eq!(blocked.await.unwrap(), Ok(()));
    }
}
