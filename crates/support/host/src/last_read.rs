//! The content of files that are checked for changes at each message.

use std::{
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    path::Path,
    sync::{Arc, Mutex, mpsc},
    time::Duration,
};

use tokio::{runtime::Handle, task::JoinHandle};

use crate::{disk, locked};

/// Time for which a message waits for the disk. Clients wait twice as long for a discovery.
const PATIENCE: Duration = Duration::from_secs(1);

/// The last value that was read from some files, which serves while their disk does not respond.
#[derive(Debug)]
pub struct LastRead<T> {
    last: Arc<Mutex<Option<T>>>,
    /// The reads that took too long: at most one for each thread that was reading at that time.
    overdue: Mutex<Vec<JoinHandle<()>>>,
}

impl<T: Clone + Send + 'static> LastRead<T> {
    /// Starts with the value that the caller has read already, if any.
    pub fn new(first: Option<T>) -> Self {
        Self { last: Arc::new(Mutex::new(first)), overdue: Mutex::default() }
    }

    /// Returns the result of `read`. If that takes more than a second, returns the last result
    /// instead, and does so at once until that read has ended. `file` names the disk in reports.
    ///
    /// Blocks without a limit if there is no last result, or outside a runtime.
    pub fn refresh(&self, file: &Path, read: impl FnOnce() -> T + Send + 'static) -> T {
        let shared = Arc::clone(&self.last);
        let accessed = file.to_owned();
        let read = move || {
            let value = disk::access(&accessed, read);
            *locked(&shared) = Some(value.clone());
            value
        };
        let last = locked(&self.last).clone();
        let Some((last, runtime)) = last.zip(Handle::try_current().ok()) else { return read() };
        if self.is_overdue() {
            return last;
        }
        let (sender, result) = mpsc::sync_channel(1);
        let reading =
            runtime.spawn_blocking(move || drop(sender.send(catch_unwind(AssertUnwindSafe(read)))));
        if let Ok(result) = result.recv_timeout(PATIENCE) {
            // A defect must not look like a slow disk.
            return result.unwrap_or_else(|panic| resume_unwind(panic));
        }
        tracing::warn!(file = %file.display(), "the disk is slow: using the last content meanwhile");
        locked(&self.overdue).push(reading);
        last
    }

    fn is_overdue(&self) -> bool {
        let mut overdue = locked(&self.overdue);
        overdue.retain(|reading| !reading.is_finished());
        !overdue.is_empty()
    }
}

#[cfg(test)]
mod slow {
    use super::*;

    #[tokio::test]
    async fn last_value_serves_until_a_hung_read_ends() {
        let file = Path::new("facts");
        let value = LastRead::new(None);
        assert_eq!(value.refresh(file, || 1), 1);

        let (release, released) = mpsc::channel();
        assert_eq!(value.refresh(file, move || released.recv().unwrap()), 1);
        assert_eq!(value.refresh(file, || unreachable!("one read waits already")), 1);

        release.send(2).unwrap();
        while value.is_overdue() {
            std::thread::yield_now();
        }
        assert_eq!(value.refresh(file, || 3), 3);
    }
}
