//! A task that the shell replaces while the gateway runs.

use futures_util::{FutureExt, future::BoxFuture};
use tokio::sync::watch;

/// The next future of a slot, until its task takes it.
type Next = std::sync::Mutex<Option<BoxFuture<'static, ()>>>;

/// The handle that sets what a task does. A panic there ends the gateway, as in any other task.
pub(crate) struct TaskSlot(watch::Sender<Next>);

impl TaskSlot {
    /// Creates the handle, and the task, which runs until the handle is dropped.
    pub(crate) fn new() -> (Self, impl Future<Output = ()> + Send + use<>) {
        let (slot, mut next) = watch::channel(Next::default());
        let task = async move {
            loop {
                let taken = next.borrow_and_update().lock().ok().and_then(|mut next| next.take());
                let work = async {
                    if let Some(work) = taken {
                        work.await;
                    }
                    std::future::pending().await
                };
                let changed = tokio::select! {
                    changed = next.changed() => changed,
                    never = work => never,
                };
                if changed.is_err() {
                    return;
                }
            }
        };
        (Self(slot), task)
    }

    /// Cancels what the task does, and makes it run this instead.
    pub(super) fn replace(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.0.send_replace(Next::new(Some(work.boxed())));
    }
}
