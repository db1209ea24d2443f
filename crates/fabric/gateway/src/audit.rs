//! The audit log: the requests of our region's clients, the changes that operators make, and what
//! other regions do here: their requests, their orders, and the signatures for their callers.
//!
//! With `[audit] file`, all of it is in files, in the format of [`AuditLine`]. The changes and the
//! signatures are in the ordinary log too.

mod files;
mod folder;
mod proofs;
mod read;
mod shares;
mod siblings;
mod writer;

use std::{
    path::PathBuf,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use antiphon_admin::{
    AuditFacts, AuditProblem,
    audit::{AuditEvent, AuditLine, AuditPage, AuditQuery, FORMAT, SignedCaller, timestamp},
};
use antiphon_buckets::Changes;
use antiphon_core::{AuditedRequest, BucketName, GatewayId, OrderView, RegionId};
use antiphon_errors::with_sources;
use antiphon_wire::Transport;
use bytes::Bytes;
use tokio::{
    net::unix::UCred,
    sync::{Semaphore, mpsc},
    task::spawn_blocking,
    time::timeout,
};

pub(crate) use self::writer::Writer;
use self::{
    files::{Files, Limits, Lines, Series},
    proofs::{CLAIM_BYTES_MAX, Claim, LINE_BYTES_MAX},
    shares::{Shares, Source},
    siblings::Siblings,
};
use crate::{
    clock::Clock,
    config::{AUDIT_BYTES_DEFAULT, AUDIT_KEEP_DEFAULT, AuditFile},
    credentials::{
        callers::Callers,
        vouch::{VouchError, Vouched},
    },
};

/// The log target of the audit log, for filters: `ANTIPHON_LOG=warn,antiphon::audit=info`.
const TARGET: &str = "antiphon::audit";

/// Limits for the lines that wait for the writer. Lines for the overflow may use half of them.
const WAITING_MAX: usize = 16 * 1024;
const WAITING_BYTES_MAX: u64 = 16 << 20;

/// Longest text that comes from an operator or from another region, in characters.
const TEXT_MAX: usize = 1024;
/// Time for which the deletion of young lines is an alarm.
const DISPLACED_FOR: Duration = Duration::from_secs(24 * 3600);

/// Longest time for reading a page.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The handle that adds to the audit log. It never blocks. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct AuditLog {
    author: Author,
    /// The queue of the writer; `None` without `[audit] file`.
    queue: Option<mpsc::Sender<Waiting>>,
    shared: Arc<Shared>,
    file: Option<PathBuf>,
    /// Has one permit, for the thread that reads the log.
    reading: Arc<Semaphore>,
}

/// A line that waits for the writer.
#[derive(Debug)]
struct Waiting {
    line: Lines,
    /// The request whose signature may move the line from the overflow to the main files.
    claim: Option<Claim>,
}

/// The gateway that writes the lines.
#[derive(Clone, Debug)]
pub(crate) struct Author {
    pub(crate) region: RegionId,
    pub(crate) gateway: GatewayId,
    pub(crate) clock: Clock,
}

/// The state that the handles and the writer share.
#[derive(Debug)]
struct Shared {
    /// The size of the lines that wait for the writer, in bytes.
    waiting: AtomicU64,
    lost: AtomicU64,
    problem: Mutex<Option<AuditProblem>>,
    limits: Mutex<Limits>,
    shares: Mutex<Shares>,
    /// The CAs and keys of `[policy.callers]`.
    callers: Mutex<Option<Arc<Callers>>>,
    /// Has a permit for each byte that the messages of claims may take.
    claims: Arc<Semaphore>,
    siblings: Mutex<Siblings>,
    /// The monotonic time when lines were last deleted before their time, and their age.
    displaced: Mutex<Option<(Duration, Duration)>>,
}

impl AuditLog {
    /// Creates the handle and, for a file, the task that writes it.
    pub(crate) fn new(author: Author, settings: Option<AuditFile>) -> (Self, Option<Writer>) {
        let (shared, reading) = (Arc::new(Shared::new()), Arc::new(Semaphore::new(1)));
        let log = Self { author, queue: None, shared, file: None, reading };
        let Some(settings) = settings else { return (log, None) };
        log.set_limits(settings.bytes_max, settings.keep);
        let (queue, lines) = mpsc::channel(WAITING_MAX);
        let file = Some(settings.file.clone());
        let (author, shared) = (log.author.clone(), Arc::clone(&log.shared));
        let writer = Writer::new(Files::new(settings.file, author.clone()), author, lines, shared);
        (Self { queue: Some(queue), file, ..log }, Some(writer))
    }

    /// Sets the most space for the log, and the time for which lines are kept.
    pub(crate) fn set_limits(&self, bytes_max: u64, keep: Duration) {
        *locked(&self.shared.limits) = Limits { bytes_max, keep };
    }

    /// Sets the CAs and keys that distinguish a caller's requests from a flood under its name.
    pub(crate) fn set_callers(&self, callers: Option<Arc<Callers>>) {
        *locked(&self.shared.callers) = callers;
    }

    /// Logs that the operator `who` did `what`. Its level is always logged.
    pub(crate) fn note(&self, who: &str, what: &str, detail: &str) {
        tracing::warn!(target: TARGET, who, what, detail, "operator action");
        let (operator, command, detail) = (cut(who), what.to_owned(), cut(detail));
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
            credential: cut(&proved.credential),
            request_id: head.map(|head| head.id.to_string()),
            agent: head.map(|head| head.agent.to_string()),
            // Discovery requests have no action.
            action: signed.as_ref().and_then(|signed| signed.action().ok()).as_deref().map(cut),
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
        let (kind, reason) = (refused.kind(), cut(&with_sources(refused)));
        tracing::warn!(target: TARGET, %region, kind, reason, "a request was not signed");
        let (from, kind) = (region.clone(), kind.to_owned());
        self.write(AuditEvent::SignatureRefused { from, kind, reason });
    }

    /// Logs a request, or what happened to it.
    pub(crate) fn request(&self, entry: Box<AuditedRequest>) {
        let event = match (&entry.from, &entry.claimed_origin) {
            (Some(_), _) => AuditEvent::Received,
            (None, Some(_)) => AuditEvent::Claimed,
            (None, None) if entry.messages == 0 => AuditEvent::Outcome,
            (None, None) => AuditEvent::Request,
        };
        self.write(event(entry));
    }

    /// Logs that the gateway follows an order of another region.
    pub(crate) fn followed(&self, OrderView { order, region, .. }: OrderView) {
        let joint = if order.reason.is_empty() { "" } else { ": " };
        self.write(AuditEvent::Order {
            from: region,
            operator: cut(&order.by),
            command: if order.is_stop { "stop" } else { "lift" }.to_owned(),
            detail: cut(&format!("{}{joint}{}", order.stop, order.reason)),
            given: timestamp(order.made),
        });
    }

    /// Logs the changes of the copy of a bucket.
    pub(crate) fn copied(&self, from: RegionId, bucket: BucketName, changes: Changes) {
        let Changes { written, removed, local_writes, revision, .. } = changes;
        tracing::info!(
            target: TARGET,
            %bucket,
            %from,
            written,
            removed,
            local_writes,
            revision,
            "the copy of a bucket has changed"
        );
        let (limits, now) = (self.shared.limits(), self.author.clock.now().mono);
        let bytes = 300 + changes.keys.iter().map(String::len).sum::<usize>();
        if locked(&self.shared.shares).admit_bucket(bytes, limits, now) {
            self.write(AuditEvent::Bucket { from, bucket, changes });
        }
    }

    /// Notes that a gateway is linked. A search needs the logs of all gateways of our region.
    pub(crate) fn linked(&self, gateway: &GatewayId, region: &RegionId) {
        if *region == self.author.region {
            locked(&self.shared.siblings).linked(gateway);
        }
    }

    /// Notes that the last link with a gateway has ended.
    pub(crate) fn unlinked(&self, gateway: &GatewayId) {
        locked(&self.shared.siblings).unlinked(gateway, self.author.clock.now().unix);
    }

    /// Logs whether this gateway receives the requests of its region.
    pub(crate) fn listens(&self, ready: bool) {
        self.write(if ready { AuditEvent::Listening } else { AuditEvent::NotListening });
    }

    /// Returns the state of the file; `None` without one.
    pub(crate) fn facts(&self) -> Option<AuditFacts> {
        let now = self.author.clock.now().mono;
        let displaced = locked(&self.shared.displaced).filter(|(at, _)| now < *at + DISPLACED_FOR);
        Some(AuditFacts {
            displaced: displaced.map(|(_, age)| age),
            file: self.file.as_ref()?.display().to_string(),
            lost: self.shared.lost.load(Ordering::Relaxed),
            problem: locked(&self.shared.problem).clone(),
        })
    }

    /// Returns a page of the log, or the reason why it cannot be read, for people.
    pub(crate) async fn page(&self, query: AuditQuery) -> Result<AuditPage, String> {
        let Some(file) = self.file.clone() else {
            return Err("it keeps no audit log: set file in [audit]".to_owned());
        };
        let slow = || format!("{}: the disk does not respond", file.display());
        // While a disk does not respond, only one thread waits for it.
        let turn = timeout(READ_TIMEOUT, Arc::clone(&self.reading).acquire_owned()).await;
        let turn = turn.map_err(|_| slow())?;
        let (path, gateway) = (file.clone(), self.author.gateway.clone());
        let read = spawn_blocking(move || {
            let page = read::page(&path, &gateway, &query);
            drop(turn);
            page
        });
        let page = timeout(READ_TIMEOUT, read).await.map_err(|_| slow())?;
        let page = page.map_err(|error| error.to_string())?;
        let mut page = page.map_err(|error| format!("cannot read {}: {error}", file.display()))?;
        let (now, state) = (self.author.clock.now().unix, page.state.get_or_insert_default());
        state.kept_since = timestamp(now.saturating_sub(self.shared.limits().keep));
        let siblings = locked(&self.shared.siblings);
        let seen = siblings.last_seen(now).map(|(gateway, at)| (gateway.clone(), timestamp(at)));
        state.siblings = seen.collect();
        Ok(page)
    }

    fn write(&self, event: AuditEvent) {
        let Some(queue) = &self.queue else { return };
        let now = self.author.clock.now();
        let line = self.author.dated(now.unix, event);
        let (text, limits) = (encode(&line), self.shared.limits());
        let admitted = locked(&self.shared.shares).admit(&line.event, text.len(), limits, now.mono);
        let series = if admitted.is_ok() { Series::Main } else { Series::Overflow };
        let claim = admitted.err().and_then(|source| {
            let message = line.event.request().and_then(|entry| entry.first_message.as_ref());
            let message = message.filter(|_| text.len() <= LINE_BYTES_MAX);
            let claim = message.and_then(|message| self.shared.claim(&source, message));
            if claim.is_none() {
                locked(&self.shared.shares).note_overflow(source, now.mono);
            }
            claim
        });
        let bytes = text.len() as u64;
        let waiting = self.shared.waiting.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let has_room = match series {
            Series::Main => waiting <= WAITING_BYTES_MAX,
            Series::Overflow => {
                waiting <= WAITING_BYTES_MAX / 2 && queue.capacity() > WAITING_MAX / 2
            }
        };
        let line = Lines { series, at: now.unix, text };
        if !has_room || queue.try_send(Waiting { line, claim }).is_err() {
            self.shared.waiting.fetch_sub(bytes, Ordering::Relaxed);
            self.shared.lost.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Author {
    /// Returns the line for an event of this time.
    fn line_at(&self, at: Duration, event: AuditEvent) -> Vec<u8> {
        encode(&self.dated(at, event))
    }

    fn dated(&self, at: Duration, event: AuditEvent) -> AuditLine {
        let (region, gateway) = (self.region.clone(), self.gateway.clone());
        AuditLine { format: FORMAT, timestamp: timestamp(at), region, gateway, event }
    }
}

impl Shared {
    fn new() -> Self {
        Self {
            waiting: AtomicU64::new(0),
            lost: AtomicU64::new(0),
            problem: Mutex::default(),
            limits: Mutex::new(Limits { bytes_max: AUDIT_BYTES_DEFAULT, keep: AUDIT_KEEP_DEFAULT }),
            shares: Mutex::default(),
            callers: Mutex::default(),
            claims: Arc::new(Semaphore::new(CLAIM_BYTES_MAX)),
            siblings: Mutex::default(),
            displaced: Mutex::default(),
        }
    }

    fn limits(&self) -> Limits {
        *locked(&self.limits)
    }

    /// Returns the claim of a message, unless callers cannot be verified or too many claims wait.
    fn claim(&self, source: &Source, message: &Bytes) -> Option<Claim> {
        let callers = locked(&self.callers).clone()?;
        let bytes = u32::try_from(message.len()).ok()?;
        let room = Arc::clone(&self.claims).try_acquire_many_owned(bytes).ok()?;
        Some(Claim { source: source.clone(), message: message.clone(), callers, _room: room })
    }

    /// Notes that the writer has taken a line from the queue, and returns it.
    fn taken(&self, waiting: Waiting) -> Waiting {
        self.waiting.fetch_sub(waiting.line.text.len() as u64, Ordering::Relaxed);
        waiting
    }

    /// Notes that lines of this age were deleted before their time. The first deletion is logged.
    fn displace(&self, age: Duration, now: Duration) {
        let before = locked(&self.displaced).replace((now, age));
        if before.is_none_or(|(at, _)| at + DISPLACED_FOR <= now) {
            let age_s = age.as_secs();
            tracing::warn!(age_s, "the audit log is full: lines younger than keep were deleted");
        }
    }

    /// Notes that the file cannot be written. The first failure is logged.
    fn fail(&self, reason: &str, now: Duration) {
        let mut problem = locked(&self.problem);
        if problem.is_none() {
            tracing::error!(reason, "cannot write the audit log; trying again every second");
        }
        let since = problem.as_ref().map_or(now, |problem| problem.since);
        *problem = Some(AuditProblem { reason: reason.to_owned(), since });
    }

    /// Notes that the file can be written.
    fn recover(&self) {
        if locked(&self.problem).take().is_some() {
            tracing::info!("the audit log is written again");
        }
    }
}

fn encode(line: &AuditLine) -> Vec<u8> {
    let mut text = serde_json::to_vec(line).unwrap_or_else(|error| {
        tracing::error!(%error, "cannot encode a line of the audit log as JSON");
        Vec::new()
    });
    text.push(b'\n');
    text
}

fn cut(text: &str) -> String {
    text.chars().take(TEXT_MAX).collect()
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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

#[cfg(test)]
mod tests;
