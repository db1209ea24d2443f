//! The signals that ask a process to stop: SIGTERM and SIGINT.
//!
//! The first asks for a clean stop, and a second one ends the process at once. But one request can arrive
//! as two signals: `timeout` signals its child, and then its whole process group. If the copy counted, a
//! playbook that cron runs under `timeout` would exit without its undo.

use std::io;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::sleep;

/// The time after a signal in which further ones count as its copies.
const COPIES_WITHIN: Duration = Duration::from_millis(500);

/// A listener for SIGTERM and SIGINT. After one is created, these signals no longer end the process.
#[derive(Debug)]
pub struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
}

impl StopSignals {
    /// Starts to listen. Must be called within a runtime.
    pub fn listen() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    /// Waits for a signal.
    pub async fn next(&mut self) -> SignalKind {
        tokio::select! {
            Some(()) = self.interrupt.recv() => SignalKind::interrupt(),
            Some(()) = self.terminate.recv() => SignalKind::terminate(),
            else => std::future::pending().await,
        }
    }

    /// Waits for a signal that is not a copy of the one that has just arrived.
    pub async fn repeated(&mut self) -> SignalKind {
        let mut copies_end = std::pin::pin!(sleep(COPIES_WITHIN));
        loop {
            tokio::select! {
                // On a busy machine, a copy may still be unread when the time is over.
                biased;
                _ = self.next() => {}
                () = &mut copies_end => return self.next().await,
            }
        }
    }
}
