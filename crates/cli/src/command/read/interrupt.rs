//! The end of commands that print until they are interrupted.

use std::{future::pending, io};

use tokio::io::{Interest, unix::AsyncFd};

use crate::{Failure, output::screen, source::admin::ssh};

/// Waits for Ctrl-C, or until the reader of standard output has ended, as `grep -m 1` does.
pub(super) async fn interrupted() -> Result<(), Failure> {
    tokio::select! {
        signal = ssh::interrupted() => Ok(signal?),
        () = output_closed() => Ok(()),
    }
}

async fn output_closed() {
    if screen::is_closed() {
        return;
    }
    // The next line may be hours away, but Linux reports a pipe without a reader at once. A file
    // cannot be watched, and has no reader to lose.
    let Ok(output) = AsyncFd::with_interest(io::stdout(), Interest::ERROR) else {
        return pending().await;
    };
    if output.ready(Interest::ERROR).await.is_err() {
        pending::<()>().await;
    }
}
