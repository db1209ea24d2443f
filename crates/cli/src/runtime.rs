//! The runtime for the asynchronous parts of commands.

use std::{io, time::Duration};

use futures_util::FutureExt as _;

/// Tokio's runtime, to which all futures are passed as one type. Its schedulers would otherwise be
/// compiled again for each command.
pub(crate) struct Runtime(tokio::runtime::Runtime);

pub(crate) fn runtime() -> io::Result<Runtime> {
    tokio::runtime::Runtime::new().map(Runtime)
}

impl Runtime {
    /// Runs a future to its end.
    pub(crate) fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        let mut result = None;
        self.0.block_on(future.map(|output| result = Some(output)).boxed_local());
        result.expect("the future has ended")
    }

    /// Runs a task in the background, until the runtime ends.
    pub(crate) fn spawn(&self, task: impl Future + Send + 'static) {
        self.0.spawn(task.map(drop).boxed());
    }

    /// Ends the runtime, and waits at most this long for work that blocks a thread.
    pub(crate) fn shutdown_timeout(self, timeout: Duration) {
        self.0.shutdown_timeout(timeout);
    }
}
