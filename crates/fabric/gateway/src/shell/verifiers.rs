//! Verifies callers' signatures on separate threads. Verifying an RSA signature and its chain takes
//! a tenth of a millisecond, and signing takes a whole one. The shell's loop handles all traffic,
//! so it must not spend this time on each request.

use std::{
    collections::BTreeMap, num::NonZero, sync::Arc, thread::available_parallelism, time::Duration,
};

use antiphon_core::{Event, RegionId, TicketId, VERIFYING_MAX, policy::CallerProof};
use antiphon_errors::with_sources;
use antiphon_identity::{IdentityError, UnixTime};
use antiphon_wire::Transport;
use bytes::Bytes;
use tokio::sync::{Semaphore, mpsc, watch};

use crate::{
    audit::AuditLog,
    credentials::{
        callers::Callers,
        listed::ListedCallers,
        vouch::{Voucher, Vouching},
    },
};

/// The shell's handle for verifying requests. They are verified in the order of their tickets, as
/// many at a time as there are processors.
#[derive(Debug)]
pub(crate) struct VerifierPool {
    jobs: mpsc::Sender<Job>,
    callers: watch::Sender<Option<Arc<Callers>>>,
    voucher: watch::Sender<Option<Voucher>>,
    audit: AuditLog,
}

/// A request to verify.
#[derive(Debug)]
pub(super) struct Job {
    pub(super) ticket: TicketId,
    pub(super) payload: Bytes,
    /// The region for whose callers we sign requests; `None`: the request is only verified.
    pub(super) vouch_for: Option<RegionId>,
    /// The current time, since 1970-01-01 UTC.
    pub(super) now: Duration,
}

/// The result for a request.
#[derive(Debug)]
pub(crate) struct Verdict {
    pub(super) event: Event,
    /// The region of the request, and whether it was signed; `None` if our region does not sign for
    /// its caller.
    pub(super) vouched: Option<(RegionId, Result<(), SigningError>)>,
    /// The id of the request, if its caller's certificate is revoked.
    pub(super) revoked_request: Option<String>,
}

/// The reason why a request was not signed.
#[derive(Debug)]
pub(super) struct SigningError {
    pub(super) kind: &'static str,
    pub(super) detail: String,
}

/// The task that passes requests to the threads.
#[derive(Debug)]
pub(crate) struct Verifier {
    jobs: mpsc::Receiver<Job>,
    done: mpsc::Sender<Verdict>,
    callers: watch::Receiver<Option<Arc<Callers>>>,
    voucher: watch::Receiver<Option<Voucher>>,
    audit: AuditLog,
}

/// Creates the shell's handle, the task, and the channel of the results. The core never has more
/// than [`VERIFYING_MAX`] requests open, so no channel is ever full.
pub(crate) fn verifier_pool(audit: AuditLog) -> (VerifierPool, Verifier, mpsc::Receiver<Verdict>) {
    let (jobs, jobs_in) = mpsc::channel(2 * VERIFYING_MAX);
    let (done, verdicts) = mpsc::channel(2 * VERIFYING_MAX);
    let (callers, current) = watch::channel(None);
    let (voucher, vouching) = watch::channel(None);
    let pool = VerifierPool { jobs, callers, voucher, audit: audit.clone() };
    let verifier = Verifier { jobs: jobs_in, done, callers: current, voucher: vouching, audit };
    (pool, verifier, verdicts)
}

impl VerifierPool {
    /// Queues a request. Returns an event only if that fails, which is a bug.
    pub(super) fn verify(&self, job: Job) -> Option<Event> {
        let ticket = job.ticket;
        if self.jobs.try_send(job).is_ok() {
            return None;
        }
        debug_assert!(false, "the core orders no more than the channel holds");
        Some(Event::Verified { ticket, proof: CallerProof::Refused, signed: None })
    }

    /// Returns the CAs and keys that prove callers now.
    pub(super) fn callers(&self) -> Option<Arc<Callers>> {
        self.callers.borrow().clone()
    }

    /// Replaces the CAs and keys that prove callers.
    pub(super) fn renew(&self, callers: Option<Arc<Callers>>) {
        self.audit.set_callers(callers.clone());
        self.callers.send_replace(callers);
    }

    /// Returns the keys that sign for callers of other regions now, and these callers.
    pub(super) fn vouching(&self) -> Option<Arc<Vouching>> {
        self.voucher.borrow().as_ref().map(Voucher::current)
    }

    /// Replaces what the list of regions contains about callers.
    pub(super) fn vouch_for_listed(&self, listed: BTreeMap<RegionId, ListedCallers>) {
        if let Some(voucher) = &*self.voucher.borrow() {
            voucher.set_list(listed);
        }
    }

    /// Replaces the keys that sign for callers of other regions.
    pub(super) fn vouch_with(&self, voucher: Option<Voucher>) {
        self.voucher.send_replace(voucher);
    }
}

impl Verifier {
    /// Runs until the shell has ended.
    pub(crate) async fn run(mut self) {
        let slots = Arc::new(Semaphore::new(available_parallelism().map_or(1, NonZero::get)));
        while let Some(job) = self.jobs.recv().await {
            let slot =
                Arc::clone(&slots).acquire_owned().await.expect("the semaphore is never closed");
            let (done, callers) = (self.done.clone(), self.callers.borrow().clone());
            let (voucher, audit) = (self.voucher.borrow().clone(), self.audit.clone());
            // Not awaited, because the semaphore limits the number of threads.
            drop(tokio::task::spawn_blocking(move || {
                let verdict = job.verdict(callers.as_deref(), voucher.as_ref(), &audit);
                if done.blocking_send(verdict).is_err() {
                    tracing::debug!(
                        "dropped the result of a verification: the gateway is stopping"
                    );
                }
                drop(slot);
            }));
        }
    }
}

impl Job {
    fn verdict(
        &self,
        callers: Option<&Callers>,
        voucher: Option<&Voucher>,
        audit: &AuditLog,
    ) -> Verdict {
        let (proved, signed, vouched) = match (&self.vouch_for, voucher) {
            (Some(region), Some(voucher)) => {
                let signed = self.vouch(region, voucher, audit);
                let (signed, outcome) = match signed {
                    Ok(signed) => (Some(signed), Ok(())),
                    Err(unsigned) => (None, Err(unsigned)),
                };
                let proved = outcome.as_ref().copied().map_err(|error| error.kind);
                (proved, signed, Some((region.clone(), outcome)))
            }
            (Some(_), None) => (Err("no-key"), None, None),
            (None, _) => {
                let now = UnixTime::since_unix_epoch(self.now);
                (
                    callers.map_or(Err("untrusted"), |callers| callers.verify(&self.payload, now)),
                    None,
                    None,
                )
            }
        };
        let proof = if proved.is_ok() { CallerProof::Verified } else { CallerProof::Refused };
        let is_revoked = proved == Err(IdentityError::Revoked.kind());
        let revoked_request = if is_revoked { self.request_id() } else { None };
        Verdict {
            event: Event::Verified { ticket: self.ticket, proof, signed },
            vouched,
            revoked_request,
        }
    }

    fn request_id(&self) -> Option<String> {
        let head = Transport::decode(self.payload.clone()).ok()?.request_head().ok()?;
        Some(head.id.to_string())
    }

    /// Signs the request for our nodes. Each signature is written to the audit log, because the key
    /// can command all nodes.
    fn vouch(
        &self,
        region: &RegionId,
        voucher: &Voucher,
        audit: &AuditLog,
    ) -> Result<Bytes, SigningError> {
        match voucher.current().vouch(region, &self.payload, self.now) {
            Ok(vouched) => {
                audit.vouched(region, &vouched);
                Ok(vouched.payload)
            }
            Err(refused) => {
                audit.not_vouched(region, &refused);
                Err(SigningError { kind: refused.kind(), detail: with_sources(&refused) })
            }
        }
    }
}
