//! The task that writes the audit log, so that a slow or full disk delays no request.

use std::{
    sync::{Arc, Mutex, PoisonError, atomic::Ordering},
    time::Duration,
};

use antiphon_admin::audit::{AuditEvent, AuditLine};
use antiphon_errors::with_sources;
use tokio::{
    sync::mpsc,
    task::spawn_blocking,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{
    Author, Shared,
    files::{Files, Tail},
};

/// Time for which lines are gathered, to be written together.
const GATHER: Duration = Duration::from_millis(100);
/// Interval at which the file is touched. After a crash, its time shows when the gateway ended.
const TOUCH: Duration = Duration::from_secs(1);
/// Pause after a failed attempt to write.
const RETRY: Duration = Duration::from_secs(1);
/// Time after which a disk that does not respond is reported.
const SLOW: Duration = Duration::from_secs(5);

/// The task that writes the lines. Lines that could not be written stay in memory and are tried
/// again; further ones wait in the queue, up to its limits.
#[derive(Debug)]
pub(crate) struct Writer {
    files: Arc<Mutex<Files>>,
    author: Author,
    lines: mpsc::Receiver<Vec<u8>>,
    shared: Arc<Shared>,
    /// The missing lines that the log already reports.
    reported: u64,
}

impl Writer {
    pub(super) fn new(
        files: Files,
        author: Author,
        lines: mpsc::Receiver<Vec<u8>>,
        shared: Arc<Shared>,
    ) -> Self {
        Self { files: Arc::new(Mutex::new(files)), author, lines, shared, reported: 0 }
    }

    /// Writes lines until cancelled, and then those that still wait.
    pub(crate) async fn run(mut self, cancelled: CancellationToken) {
        let begin = self.earlier_end().await;
        self.write(begin, &cancelled).await;
        loop {
            let next = timeout(TOUCH, self.lines.recv());
            let Some(next) = cancelled.run_until_cancelled(next).await else { break };
            let mut text = match next {
                Ok(Some(line)) => self.shared.taken(line),
                Ok(None) => break cancelled.cancelled().await,
                Err(_) => Vec::new(),
            };
            if !text.is_empty() {
                cancelled.run_until_cancelled(sleep(GATHER)).await;
                self.take_waiting(&mut text);
            }
            self.write(text, &cancelled).await;
        }
        self.lines.close();
        let mut rest = Vec::new();
        self.take_waiting(&mut rest);
        rest.extend(self.author.line(AuditEvent::Ended { unexpected: false }));
        self.write(rest, &cancelled).await;
    }

    /// Adds the lines that wait in the queue, and a note if others are missing.
    fn take_waiting(&mut self, text: &mut Vec<u8>) {
        while let Ok(line) = self.lines.try_recv() {
            text.extend(self.shared.taken(line));
        }
        let lost = self.shared.lost.load(Ordering::Relaxed);
        if lost > self.reported {
            let lines = lost - self.reported;
            text.extend(self.author.line(AuditEvent::Missing { lines }));
            self.reported = lost;
        }
    }

    /// Writes lines, and tries again until that succeeds or the gateway ends.
    async fn write(&mut self, text: Vec<u8>, cancelled: &CancellationToken) {
        let text = Arc::new(text);
        let now = self.author.clock.now().unix;
        loop {
            let lines = Arc::clone(&text);
            let written = self.on_disk(move |files| files.append(&lines, now)).await;
            let Err(problem) = written else { return self.shared.recover() };
            self.shared.fail(&problem, self.author.clock.now().unix);
            if cancelled.run_until_cancelled(sleep(RETRY)).await.is_none() {
                return tracing::error!(
                    problem,
                    bytes = text.len(),
                    "part of the audit log is lost"
                );
            }
        }
    }

    /// Returns a line about the end of an earlier process that was killed, or nothing.
    async fn earlier_end(&self) -> Vec<u8> {
        let Ok(Some(Tail { line, modified })) = self.on_disk(|files| files.tail()).await else {
            return Vec::new();
        };
        let last = serde_json::from_slice::<AuditLine>(&line).ok();
        if last.is_some_and(|last| matches!(last.event, AuditEvent::Ended { .. })) {
            return Vec::new();
        }
        self.author.line_at(modified, AuditEvent::Ended { unexpected: true })
    }

    /// Runs a file operation on a thread where it may block.
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Files) -> std::io::Result<T> + Send + 'static,
    ) -> Result<T, String> {
        let files = Arc::clone(&self.files);
        let mut work =
            spawn_blocking(move || work(&mut files.lock().unwrap_or_else(PoisonError::into_inner)));
        let done = match timeout(SLOW, &mut work).await {
            Ok(done) => done,
            Err(_) => {
                self.shared.fail("the disk does not respond", self.author.clock.now().unix);
                work.await
            }
        };
        match done {
            Ok(result) => result.map_err(|error| with_sources(&error)),
            Err(error) => Err(error.to_string()),
        }
    }
}
