//! The byte budget for messages that were delivered and not yet released.
//!
//! While the budget is used up, the connection does not read from its socket. TCP then slows the
//! server down, which may report that or disconnect us. The adapter itself drops nothing.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use tokio::{sync::Notify, time::Instant};

/// The time for which a connection counts as catching up after a long read. An empty socket does not
/// end it, because a busy server needs a moment to write the rest of its backlog.
const CATCHING_UP: Duration = Duration::from_millis(30);

/// The memory that a message needs besides its bytes, for the structs that carry it.
pub const MESSAGE_OVERHEAD_BYTES: usize = 256;

/// The budget for messages that subscribers hold. Clones share one budget.
///
/// At most `bytes_max` are held, or one message if that message alone is larger.
#[derive(Clone, Debug)]
pub struct MemoryBudget(Arc<Account>);

#[derive(Debug)]
struct Account {
    held: AtomicUsize,
    bytes_max: usize,
    freed: Notify,
    long_read_at: Mutex<Option<Instant>>,
}

impl MemoryBudget {
    /// Creates a budget of `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> Self {
        Self(Arc::new(Account {
            held: AtomicUsize::new(0),
            bytes_max,
            freed: Notify::new(),
            long_read_at: Mutex::default(),
        }))
    }

    /// Returns the number of bytes that are held.
    pub fn held_bytes(&self) -> usize {
        self.0.held.load(Ordering::Acquire)
    }

    /// Returns the number of bytes that may be held at once.
    pub fn bytes_max(&self) -> usize {
        self.0.bytes_max
    }

    /// Returns true while the server sends faster than the connection reads, although the budget has
    /// room. If that lasts, the server disconnects it.
    pub fn is_catching_up(&self) -> bool {
        self.long_read_at().is_some_and(|at| at.elapsed() < CATCHING_UP)
    }

    /// Notes that the connection has read for long without finding its socket empty.
    pub(crate) fn on_long_read(&self) {
        *self.long_read_at() = Some(Instant::now());
    }

    fn long_read_at(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.long_read_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reserves memory for a message of `bytes`. Returns `None` if the budget is used up.
    ///
    /// A message larger than the whole budget is admitted when nothing else is held. Connections
    /// that reserve at the same moment may exceed the budget by one message each.
    pub(crate) fn try_reserve(&self, bytes: usize) -> Option<MemoryPermit> {
        let bytes = bytes.saturating_add(MESSAGE_OVERHEAD_BYTES);
        let held = self.held_bytes();
        if held != 0 && held.saturating_add(bytes) > self.0.bytes_max {
            // The connection now waits for its caller, and no longer for CPU time.
            *self.long_read_at() = None;
            return None;
        }
        self.0.held.fetch_add(bytes, Ordering::AcqRel);
        Some(MemoryPermit { bytes, account: Some(self.clone()) })
    }

    /// Waits until a [`MemoryPermit`] was dropped since the last wait. May also return without
    /// that.
    pub(crate) async fn freed(&self) {
        self.0.freed.notified().await;
    }
}

/// The share of the budget that one message takes. Dropping it releases the bytes.
#[derive(Debug)]
pub struct MemoryPermit {
    bytes: usize,
    account: Option<MemoryBudget>,
}

impl MemoryPermit {
    /// Creates a permit for zero bytes, for messages that no connection delivered.
    pub fn none() -> Self {
        Self { bytes: 0, account: None }
    }
}

impl Drop for MemoryPermit {
    fn drop(&mut self) {
        if let Some(MemoryBudget(account)) = &self.account {
            account.held.fetch_sub(self.bytes, Ordering::AcqRel);
            account.freed.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admits_until_the_budget_is_spent_and_again_when_bytes_come_back() {
        let budget = MemoryBudget::new(2 * (MESSAGE_OVERHEAD_BYTES + 100));
        let first = budget.try_reserve(100).unwrap();
        let _second = budget.try_reserve(100).unwrap();
        assert!(budget.try_reserve(0).is_none());
        assert_eq!(budget.held_bytes(), budget.bytes_max());
        drop(first);
        assert_eq!(budget.held_bytes(), budget.bytes_max() / 2);
        assert!(budget.try_reserve(100).is_some());
    }

    #[test]
    fn a_message_larger_than_the_budget_passes_alone() {
        let budget = MemoryBudget::new(10);
        let large = budget.try_reserve(1000).unwrap();
        assert!(budget.try_reserve(1).is_none());
        drop(large);
        assert!(budget.try_reserve(1).is_some());
    }

    #[tokio::test]
    async fn a_hold_dropped_before_the_wait_ends_the_wait() {
        let budget = MemoryBudget::new(10);
        drop(budget.try_reserve(1));
        budget.freed().await;
    }

    #[tokio::test(start_paused = true)]
    async fn catching_up_ends_soon_after_the_last_long_read() {
        let budget = MemoryBudget::new(10);
        assert!(!budget.is_catching_up());
        budget.on_long_read();
        assert!(budget.is_catching_up());
        tokio::time::advance(CATCHING_UP).await;
        assert!(!budget.is_catching_up());
    }

    #[tokio::test(start_paused = true)]
    async fn catching_up_ends_when_a_message_does_not_fit() {
        let budget = MemoryBudget::new(10_000);
        let _held = budget.try_reserve(6_000).unwrap();
        budget.on_long_read();
        assert!(budget.try_reserve(6_000).is_none());
        assert!(!budget.is_catching_up());
    }
}
