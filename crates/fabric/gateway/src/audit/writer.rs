//! The task that writes the audit log, so that a slow or full disk delays no request.

use std::{
    sync::{Arc, Mutex, atomic::Ordering},
    time::Duration,
};

use antiphon_admin::audit::{AuditEvent, AuditLine};
use antiphon_core::Now;
use antiphon_errors::with_sources;
use tokio::{
    sync::mpsc,
    task::spawn_blocking,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{
    Author, Shared, Waiting,
    files::{Files, Lines, Series, Tail, Today},
    locked,
    proofs::Proofs,
    siblings,
};

/// Time for which lines are gathered, to be written together.
const GATHER: Duration = Duration::from_millis(100);
/// Interval at which the file is touched. After a crash, its time shows when the gateway ended.
const TOUCH: Duration = Duration::from_secs(1);
/// Pause after a failed attempt to write.
const RETRY: Duration = Duration::from_secs(1);
/// Time after which a disk that does not respond is reported.
const SLOW: Duration = Duration::from_secs(5);
/// The smallest step of the wall clock that is logged as a jump.
const JUMP: Duration = Duration::from_secs(2);
/// Time without a jump after which the wall clock alone decides which files are old.
const STEADY: Duration = Duration::from_secs(7 * 86_400);

/// The task that writes the lines. Lines that could not be written stay in memory and are tried
/// again; further ones wait in the queue, up to its limits.
#[derive(Debug)]
pub(crate) struct Writer {
    files: Arc<Mutex<Files>>,
    author: Author,
    lines: mpsc::Receiver<Waiting>,
    proofs: Arc<Mutex<Proofs>>,
    shared: Arc<Shared>,
    /// The missing lines that the log already reports.
    reported: u64,
    /// The last reading of the clocks.
    now: Now,
    /// The monotonic time of the start, or of the last jump of the wall clock.
    steady_since: Duration,
}

impl Writer {
    pub(super) fn new(
        files: Files,
        author: Author,
        lines: mpsc::Receiver<Waiting>,
        shared: Arc<Shared>,
    ) -> Self {
        let (files, now) = (Arc::new(Mutex::new(files)), author.clock.now());
        let proofs = Arc::default();
        Self { files, author, lines, proofs, shared, reported: 0, now, steady_since: now.mono }
    }

    /// Writes lines until cancelled, and then those that still wait.
    pub(crate) async fn run(mut self, cancelled: CancellationToken) {
        let begin = self.resume().await;
        self.write(begin, &cancelled).await;
        loop {
            let next = timeout(TOUCH, self.lines.recv());
            let Some(next) = cancelled.run_until_cancelled(next).await else { break };
            let mut first = None;
            match next {
                Ok(Some(line)) => {
                    first = Some(self.shared.taken(line));
                    cancelled.run_until_cancelled(sleep(GATHER)).await;
                }
                Ok(None) => break cancelled.cancelled().await,
                Err(_) => {}
            }
            let lines = self.take_waiting(first, self.author.clock.now().mono).await;
            self.write(lines, &cancelled).await;
        }
        self.lines.close();
        let mut rest = self.take_waiting(None, Duration::MAX).await;
        rest.push(self.line(self.now.unix, AuditEvent::Ended { unexpected: false }));
        self.write(rest, &cancelled).await;
    }

    /// Returns the lines that wait, and those about the log itself that are due.
    async fn take_waiting(&mut self, first: Option<Waiting>, due_by: Duration) -> Vec<Lines> {
        let mut waiting = Vec::from_iter(first);
        for _ in 0..self.lines.len() {
            waiting.extend(self.lines.try_recv().map(|line| self.shared.taken(line)));
        }
        let mut lines = self.settle_claims(waiting).await;
        lines.extend(self.read_clock());
        let summary = locked(&self.shared.shares).take_summary(due_by);
        // A flood that is faster than the disk must not fill the main files with such notes.
        let is_due = summary.is_some() || lines.iter().all(|line| line.series == Series::Main);
        let lost = self.shared.lost.load(Ordering::Relaxed);
        let missing = (lost > self.reported && (is_due || due_by == Duration::MAX)).then(|| {
            AuditEvent::Missing { lines: lost - std::mem::replace(&mut self.reported, lost) }
        });
        let events = [summary, missing].into_iter().flatten();
        lines.extend(events.map(|event| self.line(self.now.unix, event)));
        lines
    }

    /// Moves the lines of requests whose signatures prove their callers to the main files.
    async fn settle_claims(&self, waiting: Vec<Waiting>) -> Vec<Lines> {
        if waiting.iter().all(|waiting| waiting.claim.is_none()) {
            return waiting.into_iter().map(|waiting| waiting.line).collect();
        }
        let (shared, proofs) = (Arc::clone(&self.shared), Arc::clone(&self.proofs));
        let (now, count) = (self.author.clock.now().mono, waiting.len() as u64);
        let settle = move |Waiting { mut line, claim }| {
            let Some(claim) = claim else { return line };
            let (is_proved, limits) = (locked(&proofs).prove(&claim, line.at), shared.limits());
            let mut shares = locked(&shared.shares);
            if is_proved && shares.admit_proved(&claim.source, line.text.len(), limits, now) {
                line.series = Series::Main;
            } else {
                shares.note_overflow(claim.source, now);
            }
            line
        };
        let settled = spawn_blocking(move || waiting.into_iter().map(settle).collect()).await;
        settled.unwrap_or_else(|error| {
            tracing::error!(%error, "cannot verify requests for the audit log");
            self.shared.lost.fetch_add(count, Ordering::Relaxed);
            Vec::new()
        })
    }

    /// Reads the clocks. Returns a line if the wall clock has jumped.
    fn read_clock(&mut self) -> Option<Lines> {
        let before = std::mem::replace(&mut self.now, self.author.clock.now());
        let expected = before.expected_at(self.now.mono);
        let by = Some(self.now.jump_since(before)).filter(|by| *by >= JUMP)?;
        self.steady_since = self.now.mono;
        let by_ms = i64::try_from(by.as_millis()).unwrap_or(i64::MAX);
        let by_ms = if self.now.unix < expected { -by_ms } else { by_ms };
        // A line from the future would be the first row of every search until then.
        Some(self.line(expected.min(self.now.unix), AuditEvent::ClockJump { by_ms }))
    }

    fn line(&self, at: Duration, event: AuditEvent) -> Lines {
        Lines { series: Series::Main, at, text: self.author.line_at(at, event) }
    }

    /// Writes lines and touches the file. Tries again until that succeeds or the gateway ends.
    async fn write(&mut self, mut lines: Vec<Lines>, cancelled: &CancellationToken) {
        lines.push(Lines { series: Series::Main, at: self.now.unix, text: Vec::new() });
        let is_trusted = self.now.mono >= self.steady_since + STEADY;
        let today = Today { unix: self.now.unix, is_trusted };
        loop {
            let (lines, limits) = (std::mem::take(&mut lines), self.shared.limits());
            let written = self.on_disk(move |files| {
                lines.into_iter().for_each(|lines| files.add(lines));
                files.write(limits, today).map(|()| files.displaced.take())
            });
            let problem = match written.await {
                Ok(displaced) => {
                    if let Some(age) = displaced {
                        self.shared.displace(age, self.now.mono);
                    }
                    self.shared.recover();
                    return self.store_siblings().await;
                }
                Err(problem) => problem,
            };
            self.shared.fail(&problem, self.author.clock.now().unix);
            if cancelled.run_until_cancelled(sleep(RETRY)).await.is_none() {
                return tracing::error!(problem, "part of the audit log is lost");
            }
        }
    }

    async fn store_siblings(&self) {
        let Some(seen) = locked(&self.shared.siblings).take_changed() else { return };
        if let Err(problem) = self.on_disk(move |files| siblings::store(files.path(), &seen)).await
        {
            tracing::warn!(problem, "cannot store the region's gateways beside the audit log");
        }
    }

    /// Takes over from an earlier process. Returns a line about its end if it was killed.
    async fn resume(&self) -> Vec<Lines> {
        let tail = self.on_disk(|files| files.tail()).await.ok().flatten();
        let ended = tail.as_ref().map_or(self.now.unix, |tail| tail.modified);
        match self.on_disk(|files| siblings::load(files.path())).await {
            Ok(seen) => locked(&self.shared.siblings).restore(seen, ended, self.now.unix),
            Err(problem) => {
                tracing::warn!(problem, "cannot read the region's gateways beside the audit log");
            }
        }
        let was_killed = |Tail { line, .. }: &Tail| {
            let last = serde_json::from_slice::<AuditLine>(line);
            !last.is_ok_and(|last| matches!(last.event, AuditEvent::Ended { .. }))
        };
        let line = |_| self.line(ended, AuditEvent::Ended { unexpected: true });
        tail.filter(was_killed).map(line).into_iter().collect()
    }

    /// Runs a file operation on a thread where it may block.
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Files) -> std::io::Result<T> + Send + 'static,
    ) -> Result<T, String> {
        let files = Arc::clone(&self.files);
        let mut work = spawn_blocking(move || work(&mut locked(&files)));
        let done = match timeout(SLOW, &mut work).await {
            Ok(done) => done,
            Err(_) => {
                self.shared.fail("the disk does not respond", self.author.clock.now().unix);
                work.await
            }
        };
        done.map_err(|error| error.to_string())?.map_err(|error| with_sources(&error))
    }
}
