//! Measures how many bytes the server has sent before we read them.

use std::{mem::take, time::Duration};

use tokio::time::Instant;

/// The time for which the largest backlog is remembered. Its last bytes may arrive in small parts.
const MEMORY: Duration = Duration::from_secs(1);

/// A little less than the smallest receive window of common systems. After so many bytes, an empty
/// socket does not show that we have caught up: the server may have waited until we read them, and
/// then needs a moment to send more.
const WINDOW_BYTES_MIN: u64 = 48 * 1024;

/// The bytes without an empty socket that make a read long. That is more than one message has, with a
/// server's default limit.
const LONG_READ_BYTES: u64 = 2 << 20;

/// The bytes that were waiting in the socket.
#[derive(Debug)]
pub(super) struct Backlog {
    /// True if the socket was empty at the last attempt to read.
    pub(super) waited: bool,
    /// The bytes that were read since the socket was last empty.
    unwaited: u64,
    /// The bytes that were read since we had last caught up.
    current: u64,
    /// The largest recent value of `current`, and when it was reached.
    largest: (u64, Instant),
}

impl Backlog {
    pub(super) fn new() -> Self {
        Self { waited: false, unwaited: 0, current: 0, largest: (0, Instant::now()) }
    }

    pub(super) fn on_read(&mut self, bytes: usize) {
        if take(&mut self.waited) && take(&mut self.unwaited) < WINDOW_BYTES_MIN {
            self.current = 0;
        }
        self.unwaited += bytes as u64;
        self.current += bytes as u64;
        if self.current >= self.recent_bytes() {
            self.largest = (self.current, Instant::now());
        }
    }

    /// Returns true if the socket has not been empty for [`LONG_READ_BYTES`].
    pub(super) fn is_long_read(&self) -> bool {
        self.unwaited > LONG_READ_BYTES
    }

    /// Returns the largest number of bytes that were recently read before we had caught up.
    pub(super) fn recent_bytes(&self) -> u64 {
        let (largest, at) = self.largest;
        if at.elapsed() < MEMORY { largest } else { self.current }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads parts, and finds the socket empty after each.
    fn read(backlog: &mut Backlog, parts: &[usize]) {
        for bytes in parts {
            backlog.on_read(*bytes);
            backlog.waited = true;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_server_that_sends_one_full_window_after_the_other_is_ahead() {
        let mut backlog = Backlog::new();
        read(&mut backlog, &[110_000, 110_000, 110_000, 20_000, 6_000]);
        assert_eq!(backlog.recent_bytes(), 350_000);
        tokio::time::advance(MEMORY).await;
        assert_eq!(backlog.recent_bytes(), 6_000);
    }

    #[tokio::test(start_paused = true)]
    async fn a_prompt_reader_has_no_backlog() {
        let mut backlog = Backlog::new();
        read(&mut backlog, &[16_000; 100]);
        assert_eq!(backlog.recent_bytes(), 16_000);
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_is_long_only_while_the_socket_stays_full() {
        let mut backlog = Backlog::new();
        read(&mut backlog, &[1 << 20; 3]);
        assert!(!backlog.is_long_read());
        for _ in 0..3 {
            backlog.on_read(1 << 20);
        }
        assert!(backlog.is_long_read());
    }
}
