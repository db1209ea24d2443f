//! The tasks of all links. They end together, and a panic in one of them ends all.

use std::future::Future;

use futures_util::future::BoxFuture;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::Instrument as _;

/// The owner of all tasks of the links. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct LinkTasks {
    tracker: TaskTracker,
    stop: CancellationToken,
}

impl LinkTasks {
    /// Creates an owner that ends its tasks when `shutdown` is cancelled.
    pub(crate) fn new(shutdown: &CancellationToken) -> Self {
        Self { tracker: TaskTracker::new(), stop: shutdown.child_token() }
    }

    /// Runs a task until it ends, or until all tasks are ended.
    pub(crate) fn spawn(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        // Boxed, because each future around it would otherwise reserve memory for it twice: for its
        // argument, and for the future that it awaits.
        self.spawn_boxed(name, Box::pin(task));
    }

    fn spawn_boxed(&self, name: &'static str, task: BoxFuture<'static, ()>) {
        let stop = self.stop.clone();
        let alarm = StopOnPanic { name, stop: self.stop.clone() };
        let run = async move {
            let _alarm = alarm;
            stop.run_until_cancelled_owned(task).await;
        };
        self.tracker.spawn(run.instrument(tracing::debug_span!("link_task", name)));
    }

    /// Returns a token that is cancelled when all tasks are ended.
    pub(crate) fn stop_token(&self) -> CancellationToken {
        self.stop.child_token()
    }

    /// Waits until every task has ended.
    pub(crate) async fn ended(&self) {
        self.tracker.close();
        self.tracker.wait().await;
    }
}

/// Ends all links when a task panics, because the state that it leaves behind may be inconsistent.
/// The end of all links ends the process.
struct StopOnPanic {
    name: &'static str,
    stop: CancellationToken,
}

impl Drop for StopOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            tracing::error!(task = self.name, "link task panicked");
            self.stop.cancel();
        }
    }
}
