//! Decides which tests may use the machine at the same time.

use std::{
    sync::{Arc, Mutex, PoisonError, Weak},
    thread::{self, ThreadId},
};

use tokio::sync::{OnceCell, Semaphore, SemaphorePermit};

/// The machine that the tests of this program share.
pub static MACHINE: Machine = Machine::new();

/// More tests than ever run at a time.
const ALL: u32 = 1 << 16;

/// A machine that tests either share or have to themselves. Tests get their turns in the order in
/// which they ask. A test is known by its thread, so it must not ask from a spawned task.
pub struct Machine {
    permits: Semaphore,
    /// The claim of each test that has a turn, or waits for one.
    claims: Mutex<Vec<(ThreadId, Weak<Claim>)>>,
}

struct Claim {
    permits: u32,
    granted: OnceCell<SemaphorePermit<'static>>,
}

/// A test's right to use the machine. It ends when the test has dropped all its turns.
#[must_use = "the turn ends when it is dropped"]
pub struct Turn {
    _claim: Arc<Claim>,
}

impl Default for Machine {
    fn default() -> Self {
        Self::new()
    }
}

impl Machine {
    /// Returns a machine that no test uses.
    #[must_use]
    pub const fn new() -> Self {
        Self { permits: Semaphore::const_new(ALL as usize), claims: Mutex::new(Vec::new()) }
    }

    /// Waits until no other test has the machine to itself. Each [`crate::Fabric`] does this.
    pub async fn share(&'static self) -> Turn {
        self.take(1).await
    }

    /// Waits until no other test uses the machine, and keeps them waiting. A test that generates
    /// load calls this first, because it would make the timers of other tests expire.
    ///
    /// # Panics
    /// If the test already shares the machine, because it would then wait for itself.
    pub async fn reserve(&'static self) -> Turn {
        self.take(ALL).await
    }

    async fn take(&'static self, permits: u32) -> Turn {
        let claim = self.claim_of_this_test(permits);
        assert!(claim.permits >= permits, "reserve the machine before the first fabric starts");
        let acquire = || self.permits.acquire_many(claim.permits);
        claim.granted.get_or_try_init(acquire).await.expect("the semaphore is never closed");
        Turn { _claim: claim }
    }

    /// Returns the claim that the test already has, or a new one. With a second claim, the test
    /// could queue behind a reservation that waits for its first.
    fn claim_of_this_test(&self, permits: u32) -> Arc<Claim> {
        let test = thread::current().id();
        let mut claims = self.claims.lock().unwrap_or_else(PoisonError::into_inner);
        claims.retain(|(_, claim)| claim.strong_count() > 0);
        let own = claims.iter().find(|(owner, _)| *owner == test);
        own.and_then(|(_, claim)| claim.upgrade()).unwrap_or_else(|| {
            let claim = Arc::new(Claim { permits, granted: OnceCell::new() });
            claims.push((test, Arc::downgrade(&claim)));
            claim
        })
    }
}
