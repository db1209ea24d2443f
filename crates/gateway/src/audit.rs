//! The audit log: the requests of our region's clients, the changes that operators make, and the
//! requests that the gateway signs for callers of other regions.
//!
//! With `[audit] file`, all of it is in a file, in the format of [`AuditLine`]. The changes and the
//! signatures are in the ordinary log too.

mod files;
mod read;
mod writer;

use std::{
    path::PathBuf,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use antiphon_admin::{
    AuditFacts, AuditProblem,
    audit::{AuditEvent, AuditLine, AuditPage, AuditQuery, FORMAT, SignedCaller, timestamp},
};
use antiphon_core::{AuditedRequest, GatewayId, RegionId};
use antiphon_errors::with_sources;
use antiphon_wire::Transport;
use tokio::{
    net::unix::UCred,
    sync::{Semaphore, mpsc},
    task::spawn_blocking,
    time::timeout,
};

use self::files::Files;
pub(crate) use self::writer::Writer;
use crate::{
    clock::Clock,
    config::AuditFile,
    credentials::vouch::{VouchError, Vouched},
};

/// The log target of the audit log, for filters: `ANTIPHON_LOG=warn,antiphon::audit=info`.
const TARGET: &str = "antiphon::audit";

/// Limits for the lines that wait for the writer.
const WAITING_MAX: usize = 16 * 1024;
const WAITING_BYTES_MAX: u64 = 16 << 20;

/// Longest time for reading a page.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The handle that adds to the audit log. It never blocks. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct AuditLog {
    author: Author,
    /// The queue of the writer; `None` without `[audit] file`.
    queue: Option<mpsc::Sender<Vec<u8>>>,
    shared: Arc<Shared>,
    file: Option<PathBuf>,
    /// Has one permit, for the thread that reads the log.
    reading: Arc<Semaphore>,
}

/// The gateway that writes the lines.
#[derive(Clone, Debug)]
pub(crate) struct Author {
    pub(crate) region: RegionId,
    pub(crate) gateway: GatewayId,
    pub(crate) clock: Clock,
}

/// The state that the handles and the writer share.
#[derive(Debug, Default)]
struct Shared {
    /// The size of the lines that wait for the writer, in bytes.
    waiting: AtomicU64,
    lost: AtomicU64,
    problem: Mutex<Option<AuditProblem>>,
}

impl AuditLog {
    /// Creates the handle and, for a file, the task that writes it.
    pub(crate) fn new(author: Author, settings: Option<AuditFile>) -> (Self, Option<Writer>) {
        let (shared, reading) = (Arc::default(), Arc::new(Semaphore::new(1)));
        let log = Self { author, queue: None, shared, file: None, reading };
        let Some(settings) = settings else { return (log, None) };
        let (queue, lines) = mpsc::channel(WAITING_MAX);
        let file = Some(settings.file.clone());
        let (author, shared) = (log.author.clone(), Arc::clone(&log.shared));
        let writer = Writer::new(Files::new(settings), author, lines, shared);
        (Self { queue: Some(queue), file, ..log }, Some(writer))
    }

    /// Logs that the operator `who` did `what`. Its level is always logged.
    pub(crate) fn note(&self, who: &str, what: &str, detail: &str) {
        tracing::warn!(target: TARGET, who, what, detail, "operator action");
        let (operator, command, detail) = (who.to_owned(), what.to_owned(), detail.to_owned());
        self.write(AuditEvent::Command { operator, command, detail });
    }

    /// Logs that a request from a caller of another region was signed with a key that our nodes
    /// trust.
    pub(crate) fn vouched(&self, region: &RegionId, vouched: &Vouched) {
        let proved = &vouched.proved;
        let signed = Transport::decode(vouched.payload.clone())
            .ok()
            .and_then(|transport| transport.request().ok());
        let head = signed.as_ref().map(|signed| &signed.head);
        let signed = SignedCaller {
            from: region.clone(),
            caller: proved.caller.to_string(),
            vouched_as: proved.vouched_as.to_string(),
            credential: proved.credential.clone(),
            request_id: head.map(|head| head.id.to_string()),
            agent: head.map(|head| head.agent.to_string()),
            // Discovery requests have no action.
            action: signed.as_ref().and_then(|signed| signed.action().ok()),
        };
        tracing::info!(
            target: TARGET,
            %region,
            caller = signed.caller,
            vouched_as = signed.vouched_as,
            credential = signed.credential,
            request = signed.request_id,
            agent = signed.agent,
            action = signed.action,
            "a request was signed for a caller of another region"
        );
        self.write(AuditEvent::Signature(signed));
    }

    /// Logs that such a request was not signed.
    pub(crate) fn not_vouched(&self, region: &RegionId, refused: &VouchError) {
        let (kind, reason) = (refused.kind(), with_sources(refused));
        tracing::warn!(target: TARGET, %region, kind, reason, "a request was not signed");
        let (from, kind) = (region.clone(), kind.to_owned());
        self.write(AuditEvent::SignatureRefused { from, kind, reason });
    }

    /// Logs a request of a client of our region, or what happened to it.
    pub(crate) fn request(&self, entry: Box<AuditedRequest>) {
        let is_outcome = entry.messages == 0;
        let event = if is_outcome { AuditEvent::Outcome } else { AuditEvent::Request };
        self.write(event(entry));
    }

    /// Logs whether this gateway receives the requests of its region.
    pub(crate) fn listens(&self, ready: bool) {
        self.write(if ready { AuditEvent::Listening } else { AuditEvent::NotListening });
    }

    /// Returns the state of the file; `None` without one.
    pub(crate) fn facts(&self) -> Option<AuditFacts> {
        Some(AuditFacts {
            file: self.file.as_ref()?.display().to_string(),
            lost: self.shared.lost.load(Ordering::Relaxed),
            problem: self.shared.problem().clone(),
        })
    }

    /// Returns a page of the log, or the reason why it cannot be read, for people.
    pub(crate) async fn page(&self, query: AuditQuery) -> Result<AuditPage, String> {
        let Some(file) = self.file.clone() else {
            return Err("it keeps no audit log: set file in [audit]".to_owned());
        };
        let slow = || format!("{}: the disk does not respond", file.display());
        // While a disk does not respond, only one thread waits for it.
        let turn = Arc::clone(&self.reading).try_acquire_owned().map_err(|_| slow())?;
        let path = file.clone();
        let read = spawn_blocking(move || {
            let page = read::page(&path, &query);
            drop(turn);
            page
        });
        let page = timeout(READ_TIMEOUT, read).await.map_err(|_| slow())?;
        let page = page.map_err(|error| error.to_string())?;
        page.map_err(|error| format!("cannot read {}: {error}", file.display()))
    }

    fn write(&self, event: AuditEvent) {
        let Some(queue) = &self.queue else { return };
        let line = self.author.line(event);
        let bytes = line.len() as u64;
        let waiting = self.shared.waiting.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if waiting > WAITING_BYTES_MAX || queue.try_send(line).is_err() {
            self.shared.waiting.fetch_sub(bytes, Ordering::Relaxed);
            self.shared.lost.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Author {
    /// Returns the line for an event that happens now.
    fn line(&self, event: AuditEvent) -> Vec<u8> {
        self.line_at(self.clock.now().unix, event)
    }

    fn line_at(&self, at: Duration, event: AuditEvent) -> Vec<u8> {
        let (region, gateway) = (self.region.clone(), self.gateway.clone());
        let line = AuditLine { format: FORMAT, timestamp: timestamp(at), region, gateway, event };
        let mut text = serde_json::to_vec(&line).unwrap_or_else(|error| {
            tracing::error!(%error, "cannot encode a line of the audit log as JSON");
            Vec::new()
        });
        text.push(b'\n');
        text
    }
}

impl Shared {
    /// Notes that the writer has taken a line from the queue, and returns it.
    fn taken(&self, line: Vec<u8>) -> Vec<u8> {
        self.waiting.fetch_sub(line.len() as u64, Ordering::Relaxed);
        line
    }

    fn problem(&self) -> std::sync::MutexGuard<'_, Option<AuditProblem>> {
        self.problem.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that the file cannot be written. The first failure is logged.
    fn fail(&self, reason: &str, now: Duration) {
        let mut problem = self.problem();
        if problem.is_none() {
            tracing::error!(reason, "cannot write the audit log; trying again every second");
        }
        let since = problem.as_ref().map_or(now, |problem| problem.since);
        *problem = Some(AuditProblem { reason: reason.to_owned(), since });
    }

    /// Notes that the file can be written.
    fn recover(&self) {
        if self.problem().take().is_some() {
            tracing::info!("the audit log is written again");
        }
    }
}

/// Describes the user at the other end of a Unix socket, whose name may be unknown:
/// `root (uid 0, pid 4242)`.
pub(crate) fn local(peer: &UCred, name: Option<&str>) -> String {
    let (uid, name) = (peer.uid(), name.unwrap_or("user"));
    match peer.pid() {
        Some(pid) => format!("{name} (uid {uid}, pid {pid})"),
        None => format!("{name} (uid {uid})"),
    }
}
