//! Keeps a file in the state directory up to date, on a task of its own, so that a slow disk delays
//! no request.

mod file;

use std::{sync::Arc, time::Duration};

use antiphon_host::disk;
use serde::Serialize;
use tokio::{sync::watch, task::spawn_blocking, time::timeout};

pub(super) use self::file::StateFile;

/// Pause after a failed attempt to write.
const RETRY: Duration = Duration::from_secs(5);
/// Time after which a disk that does not respond is reported. Commands wait longer than this.
const SLOW: Duration = Duration::from_secs(3);

/// The shell's handle for the content of one file.
#[derive(Debug)]
pub(super) struct Stored<T> {
    wanted: watch::Sender<Version<T>>,
    attempt: watch::Receiver<Attempt>,
    has_file: bool,
}

/// The content at one time, with a number that grows with each change.
#[derive(Clone, Debug)]
struct Version<T> {
    number: u64,
    content: Arc<T>,
}

/// The latest attempt to write the file.
#[derive(Debug, Default)]
struct Attempt {
    number: u64,
    problem: Option<String>,
}

impl<T: Clone + PartialEq + Serialize + Send + Sync + 'static> Stored<T> {
    /// Returns the handle for a file that has this content, and the task that writes. Without a
    /// file, nothing is stored.
    pub(super) fn new(
        file: Option<StateFile>,
        content: T,
    ) -> (Self, impl Future<Output = ()> + Send + use<T>) {
        let (wanted, versions) = watch::channel(Version { number: 0, content: Arc::new(content) });
        let (attempts, attempt) = watch::channel(Attempt::default());
        let stored = Self { wanted, attempt, has_file: file.is_some() };
        let writing = async move {
            if let Some(file) = file {
                write_all(file, versions, attempts).await;
            }
        };
        (stored, writing)
    }

    /// Has this content written, if it differs from the last one.
    pub(super) fn set(&self, content: T) {
        let number = self.wanted.borrow().number + 1;
        if *self.wanted.borrow().content != content {
            self.wanted.send_replace(Version { number, content: Arc::new(content) });
        }
    }

    /// Returns a future that ends when the current content is written, or when that has failed.
    pub(super) fn written(&self) -> impl Future<Output = ()> + Send + use<T> {
        let (number, mut attempt) = (self.wanted.borrow().number, self.attempt.clone());
        async move {
            // An error means that there is no file.
            let attempted = attempt.wait_for(|attempt| attempt.number >= number);
            drop(timeout(SLOW, attempted).await);
        }
    }

    /// Returns true if the file has the current content, or if there is no file.
    pub(super) fn is_written(&self) -> bool {
        let Attempt { number, problem } = &*self.attempt.borrow();
        !self.has_file || (*number == self.wanted.borrow().number && problem.is_none())
    }

    /// Returns the reason why the file is out of date.
    pub(super) fn problem(&self) -> Option<String> {
        self.attempt.borrow().problem.clone()
    }
}

async fn write_all<T: Clone + Serialize + Send + Sync + 'static>(
    file: StateFile,
    mut versions: watch::Receiver<Version<T>>,
    attempts: watch::Sender<Attempt>,
) {
    // The number of the version in the file. The first one was read from it.
    let mut stored = 0;
    let report = |number, problem: Option<String>| {
        let problem = problem.map(|reason| format!("{}: {reason}", file.path.display()));
        if let Some(reason) = problem.as_ref().filter(|_| attempts.borrow().problem.is_none()) {
            tracing::error!(reason, "cannot store the {} for the next start, retrying", file.what);
        }
        attempts.send_replace(Attempt { number, problem });
    };
    loop {
        let Version { number, content } = versions.borrow_and_update().clone();
        let mut problem = None;
        if number != stored {
            let file = file.clone();
            let mut writing =
                spawn_blocking(move || disk::access(&file.path, || file.write(&*content)));
            let written = match timeout(SLOW, &mut writing).await {
                Ok(written) => written,
                Err(_) => {
                    report(number, Some("the disk does not respond".to_owned()));
                    writing.await
                }
            };
            match written.unwrap_or_else(|panic| Err(panic.into())) {
                Ok(()) => stored = number,
                Err(error) => problem = Some(error.to_string()),
            }
        }
        let pause = if problem.is_some() { RETRY } else { Duration::MAX };
        report(number, problem);
        if let Ok(Err(_)) = timeout(pause, versions.changed()).await {
            return;
        }
    }
}
