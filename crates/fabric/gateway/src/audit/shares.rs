//! Decides which lines go to the main files, and which to the overflow.
//!
//! A gateway cannot distinguish invented requests from real ones, so it limits what each source adds
//! to the main files. All sources share a pool of bytes, and a source gets more only while it has
//! used less than the pool has left. The pool refills so slowly that the main files never need more
//! than three quarters of the space for the time `keep`. Requests whose signature proves their caller
//! have a small second pool, and the changes of buckets a third.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use antiphon_admin::audit::AuditEvent;
use antiphon_core::RegionId;

use super::files::Limits;

/// Limit on the sources with an account of their own. A further one replaces the smallest.
const ACCOUNTS_MAX: usize = 1024;
/// The accounts that can be opened at once, and the time in which one more is earned. Other sources
/// share one account, so that invented names gain little.
const OPENINGS_MAX: u64 = 64;
const PERIOD: Duration = Duration::from_secs(60);
/// Limit on the requests whose source is remembered, for their outcomes.
const REQUESTS_MAX: usize = 4096;
/// Limit on the callers in a summary.
const CALLERS_MAX: usize = 16;
/// The first and the longest time that a summary covers. Each covers twice as long as the one before.
/// After a day without lines, the next summary is a first one again.
const SUMMARY_MIN: Duration = Duration::from_secs(5);
const SUMMARY_MAX: Duration = Duration::from_secs(86_400);

/// A caller and its region, if that is not ours. The default is the shared account.
pub(super) type Source = (Option<RegionId>, String);

/// The use of the main files by each source.
#[derive(Debug, Default)]
pub(super) struct Shares {
    claimed: Pool,
    proved: Pool,
    buckets: Pool,
    requests: BTreeMap<String, Source>,
    /// The keys of `requests`, the oldest first.
    order: VecDeque<String>,
    summary: Option<Summary>,
}

/// The accounts of the sources that share one limit.
#[derive(Debug, Default)]
struct Pool {
    /// Bytes by source. They shrink over time.
    accounts: BTreeMap<Source, f64>,
    /// The sum of all accounts.
    used: f64,
    /// The accounts that were opened recently.
    opened: u64,
    /// The monotonic time until which the accounts have shrunk.
    aged: Duration,
}

/// The lines that went to the overflow since the last summary.
#[derive(Debug)]
struct Summary {
    lines: u64,
    callers: BTreeMap<String, u64>,
    covers: Duration,
    due: Duration,
}

impl Shares {
    /// Counts a line of this size for the main files. Returns its source if that has used its share.
    pub(super) fn admit(
        &mut self,
        event: &AuditEvent,
        bytes: usize,
        limits: Limits,
        now: Duration,
    ) -> Result<(), Source> {
        let Some(source) = self.source(event) else { return Ok(()) };
        self.claimed.age(limits.keep, now);
        if self.claimed.charge(&source, bytes, limits.bytes_max / 4) { Ok(()) } else { Err(source) }
    }

    /// Counts the line of a request whose signature proves its caller. Returns true if it goes to the
    /// main files.
    pub(super) fn admit_proved(
        &mut self,
        source: &Source,
        bytes: usize,
        limits: Limits,
        now: Duration,
    ) -> bool {
        self.proved.age(limits.keep, now);
        self.proved.charge(source, bytes, limits.bytes_max / 64)
    }

    /// Adds a line that goes to the overflow to the next summary.
    pub(super) fn note_overflow(&mut self, source: Source, now: Duration) {
        let summary = self.summary.get_or_insert_with(|| Summary::new(SUMMARY_MIN, now));
        summary.lines += 1;
        let (_, caller) = source;
        let has_room = summary.callers.len() < CALLERS_MAX || summary.callers.contains_key(&caller);
        if has_room && !caller.is_empty() {
            *summary.callers.entry(caller).or_default() += 1;
        }
    }

    /// Counts a line about a bucket. Returns false if it must be left out: in the overflow, it would
    /// displace requests.
    pub(super) fn admit_bucket(&mut self, bytes: usize, limits: Limits, now: Duration) -> bool {
        self.buckets.age(limits.keep, now);
        self.buckets.charge(&Source::default(), bytes, limits.bytes_max / 64)
    }

    /// Returns the summary of the lines that went to the overflow, if it is due by this time.
    pub(super) fn take_summary(&mut self, due_by: Duration) -> Option<AuditEvent> {
        let Summary { lines, callers, covers, due } =
            self.summary.take_if(|all| all.due <= due_by)?;
        if lines > 0 || covers < SUMMARY_MAX {
            self.summary = Some(Summary::new((covers * 2).min(SUMMARY_MAX), due));
        }
        (lines > 0).then_some(AuditEvent::Overflow { lines, callers })
    }

    /// Returns the source of an event, or `None` if only our operators and the gateway cause it.
    fn source(&mut self, event: &AuditEvent) -> Option<Source> {
        match event {
            AuditEvent::Request(entry)
            | AuditEvent::Received(entry)
            | AuditEvent::Claimed(entry) => {
                let caller = entry.content.as_ref().map(|content| content.caller.clone());
                let source = (entry.from.clone(), caller.unwrap_or_default());
                if matches!(event, AuditEvent::Request(_)) {
                    self.remember(&entry.request, source.clone());
                }
                Some(source)
            }
            AuditEvent::Outcome(entry) => {
                Some(self.requests.get(&entry.request).cloned().unwrap_or_default())
            }
            AuditEvent::Signature(signed) => {
                Some((Some(signed.from.clone()), signed.caller.clone()))
            }
            AuditEvent::SignatureRefused { from, .. } => Some((Some(from.clone()), String::new())),
            AuditEvent::Order { from, .. } => Some((Some(from.clone()), "operators".to_owned())),
            AuditEvent::Command { .. }
            | AuditEvent::Bucket { .. }
            | AuditEvent::Listening
            | AuditEvent::NotListening
            | AuditEvent::Ended { .. }
            | AuditEvent::Missing { .. }
            | AuditEvent::Continued { .. }
            | AuditEvent::Overflow { .. }
            | AuditEvent::Removed { .. }
            | AuditEvent::ClockJump { .. }
            | AuditEvent::Unknown => None,
        }
    }

    fn remember(&mut self, request: &str, source: Source) {
        if self.requests.insert(request.to_owned(), source).is_none() {
            self.order.push_back(request.to_owned());
        }
        if self.order.len() > REQUESTS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.requests.remove(&oldest);
        }
    }
}

impl Pool {
    /// Adds a line to the account of its source. Returns false if the source has used its share of a
    /// pool of `size` bytes.
    fn charge(&mut self, source: &Source, bytes: usize, size: u64) -> bool {
        let (bytes, left) = (bytes as f64, size as f64 - self.used);
        let account = self.account(source);
        let fits = *account + bytes <= left - bytes;
        if fits {
            *account += bytes;
            self.used += bytes;
        }
        fits
    }

    /// Returns the account that a source uses.
    fn account(&mut self, source: &Source) -> &mut f64 {
        if !self.accounts.contains_key(source) {
            if self.opened >= OPENINGS_MAX {
                return self.accounts.entry(Source::default()).or_default();
            }
            self.opened += 1;
            if self.accounts.len() >= ACCOUNTS_MAX {
                let smallest = self.accounts.iter().min_by(|one, other| one.1.total_cmp(other.1));
                let smallest = smallest.map(|(source, _)| source.clone()).unwrap_or_default();
                let bytes = self.accounts.remove(&smallest).unwrap_or_default();
                *self.accounts.entry(Source::default()).or_default() += bytes;
            }
        }
        self.accounts.entry(source.clone()).or_default()
    }

    /// Shrinks the accounts. A pool that is always used up refills twice in the time `keep`.
    fn age(&mut self, keep: Duration, now: Duration) {
        let passed = now.saturating_sub(self.aged);
        if passed < PERIOD {
            return;
        }
        self.aged = now;
        self.opened = self.opened.saturating_sub(passed.as_secs() / PERIOD.as_secs());
        let factor = (-2.0 * passed.div_duration_f64(keep)).exp();
        self.accounts.values_mut().for_each(|bytes| *bytes *= factor);
        self.used = self.accounts.values().sum();
    }
}

impl Summary {
    fn new(covers: Duration, now: Duration) -> Self {
        Self { lines: 0, callers: BTreeMap::new(), covers, due: now + covers }
    }
}

#[cfg(test)]
mod tests {
    use antiphon_core::{AuditedContent, AuditedRequest};

    use super::*;

    const LIMITS: Limits = Limits { bytes_max: 4 << 20, keep: Duration::from_secs(30 * 86_400) };
    const LINE: usize = 400;

    fn is_main(shares: &mut Shares, caller: &str, second: u64) -> bool {
        let content = AuditedContent { caller: caller.to_owned(), ..AuditedContent::default() };
        let entry = AuditedRequest { content: Some(content), messages: 1, ..Default::default() };
        let event = AuditEvent::Request(Box::new(entry));
        let now = Duration::from_secs(second);
        let admitted = shares.admit(&event, LINE, LIMITS, now);
        admitted.map_err(|source| shares.note_overflow(source, now)).is_ok()
    }

    #[test]
    fn a_flood_under_invented_names_leaves_room_for_a_known_caller() {
        let mut shares = Shares::default();
        assert!(is_main(&mut shares, "alice", 0));
        let flood = (0..20_000).filter(|at| is_main(&mut shares, &format!("x{}", at % 500), 1));
        assert!(flood.count() * LINE < 1 << 20);
        assert!((0..10).all(|_| is_main(&mut shares, "alice", 2)));
    }

    #[test]
    fn an_endless_flood_fits_into_the_main_files_and_has_few_summaries() {
        let mut shares = Shares::default();
        let (mut bytes, mut summaries, mut summed) = (0, 0, 0);
        let seconds = (0..LIMITS.keep.as_secs()).step_by(50);
        let lines = seconds.clone().count();
        for second in seconds {
            bytes += usize::from(is_main(&mut shares, &format!("x{}", second % 7), second)) * LINE;
            let due_by = Duration::from_secs(second);
            if let Some(AuditEvent::Overflow { lines, .. }) = shares.take_summary(due_by) {
                (summaries, summed) = (summaries + 1, summed + lines);
            }
        }
        summed += shares.summary.map_or(0, |summary| summary.lines);
        assert!((2 << 20..3 << 20).contains(&bytes), "{bytes}");
        assert_eq!(summed, (lines - bytes / LINE) as u64);
        assert!(summaries < 100, "{summaries}");
    }
}
