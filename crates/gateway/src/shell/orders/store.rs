//! Keeps the file of orders up to date, on a task of its own, so that a slow disk delays no request.

use std::{sync::Arc, time::Duration};

use antiphon_core::{Gateway, StoredOrder};
use tokio::{sync::watch, task::spawn_blocking, time::timeout};

use super::file::{OrdersFile, OrdersFileError};

/// Pause after a failed attempt to write.
const RETRY: Duration = Duration::from_secs(5);
/// Time after which a disk that does not respond is reported. Commands wait longer than this.
const SLOW: Duration = Duration::from_secs(3);

/// The shell's handle for the stored orders.
#[derive(Debug)]
pub(crate) struct OrderStorage {
    /// The orders that were read at the start, until the core has them.
    restored: Option<Vec<StoredOrder>>,
    /// The core's count of reviews when its orders were last compared.
    reviews: u64,
    wanted: watch::Sender<Version>,
    attempt: watch::Receiver<Attempt>,
}

/// The orders at one time, with a number that grows with each change.
#[derive(Clone, Debug)]
struct Version {
    number: u64,
    orders: Arc<Vec<StoredOrder>>,
}

/// The latest attempt to write the file.
#[derive(Debug, Default)]
struct Attempt {
    number: u64,
    problem: Option<String>,
}

impl OrderStorage {
    /// Reads the file, and returns the handle and the task that writes. Without a file, orders are
    /// only kept in memory.
    pub(crate) fn open(
        file: Option<OrdersFile>,
    ) -> Result<(Self, impl Future<Output = ()> + Send + use<>), OrdersFileError> {
        let restored = file.as_ref().map(OrdersFile::read).transpose()?.unwrap_or_default();
        let (wanted, versions) =
            watch::channel(Version { number: 0, orders: Arc::new(restored.clone()) });
        let (attempts, attempt) = watch::channel(Attempt::default());
        let writing = async move {
            if let Some(file) = file {
                write_all(file, versions, attempts).await;
            }
        };
        Ok((Self { restored: Some(restored), reviews: 0, wanted, attempt }, writing))
    }

    /// Returns the orders that were read at the start. From now on, those of the core are stored.
    pub(super) fn take_restored(&mut self) -> Vec<StoredOrder> {
        self.restored.take().unwrap_or_default()
    }

    /// Has the orders of the core written, if they have changed.
    pub(in crate::shell) fn follow(&mut self, core: &Gateway) {
        if self.reviews == core.order_reviews() || self.restored.is_some() {
            return;
        }
        self.reviews = core.order_reviews();
        let orders = core.stored_orders();
        let number = self.wanted.borrow().number + 1;
        if *self.wanted.borrow().orders != orders {
            self.wanted.send_replace(Version { number, orders: Arc::new(orders) });
        }
    }

    /// Returns a future that ends when the current orders are written, or when that has failed.
    pub(super) fn written(&self) -> impl Future<Output = ()> + Send + use<> {
        let (number, mut attempt) = (self.wanted.borrow().number, self.attempt.clone());
        async move {
            // An error means that there is no file.
            let attempted = attempt.wait_for(|attempt| attempt.number >= number);
            drop(timeout(SLOW, attempted).await);
        }
    }

    /// Returns the reason why the file is out of date.
    pub(in crate::shell) fn problem(&self) -> Option<String> {
        self.attempt.borrow().problem.clone()
    }
}

async fn write_all(
    file: OrdersFile,
    mut versions: watch::Receiver<Version>,
    attempts: watch::Sender<Attempt>,
) {
    // The number of the version in the file. The first one was read from it.
    let mut stored = 0;
    let report = |number, problem: Option<String>| {
        let problem = problem.map(|reason| format!("{}: {reason}", file.path.display()));
        if let Some(reason) = problem.as_ref().filter(|_| attempts.borrow().problem.is_none()) {
            tracing::error!(reason, "cannot store the halts for the next start, retrying");
        }
        attempts.send_replace(Attempt { number, problem });
    };
    loop {
        let Version { number, orders } = versions.borrow_and_update().clone();
        let mut problem = None;
        if number != stored {
            let file = file.clone();
            let mut writing = spawn_blocking(move || file.write(&orders));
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
