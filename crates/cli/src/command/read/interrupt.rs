//! The end of commands that print until they are interrupted.

use std::{future::pending, io, os::fd::AsFd as _};

use tokio::io::Interest;
use tokio::net::unix::pipe::Sender;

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
    // The checked constructor would make standard output non-blocking.
    let output = io::stdout().as_fd().try_clone_to_owned();
    let Ok(output) = output.and_then(Sender::from_owned_fd_unchecked) else {
        return pending().await;
    };
    if output.ready(Interest::ERROR).await.is_err() {
        pending::<()>().await;
    }
}
