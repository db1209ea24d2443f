//! The queue between the log and standard error, which a thread of its own empties.
//!
//! The queue of tracing-appender drops the newest lines, which explain an exit, and does not report
//! that its output has stalled or failed.

use std::{
    collections::VecDeque,
    io::{self, ErrorKind, Write},
    sync::{Condvar, Mutex, Once, PoisonError},
    thread,
    time::{Duration, Instant},
};

use crate::{STALLED_AFTER, locked};

/// Limit for the waiting lines, in bytes. Beyond it, the oldest ones are dropped.
const QUEUE_BYTES_MAX: usize = 4 << 20;
/// Time for which a process that exits waits for the reader of its log.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause before another write to a full pipe that does not block.
const RETRY: Duration = Duration::from_millis(20);

static STDERR: Queue = Queue::new();

/// A writer for standard error that never waits and never fails. Each write is one line.
#[derive(Debug)]
pub struct Writer(());

/// A guard that calls [`flush`] when it is dropped, also by a panic.
#[derive(Debug)]
#[must_use = "the last lines are written when this is dropped"]
pub struct FlushOnDrop;

/// The state of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// The number of lines that were lost since the start.
    pub lost: u64,
    /// The reason why lines are not written now.
    pub problem: Option<String>,
}

/// Returns a writer for standard error.
pub fn writer() -> Writer {
    static STARTED: Once = Once::new();
    STARTED.call_once(|| {
        let spawned = thread::Builder::new().name("log".to_owned()).spawn(|| {
            loop {
                let lines = STDERR.write_next(&mut io::stderr());
                if lines > 0 {
                    tracing::warn!(lines, "lost log lines: standard error did not accept them");
                }
            }
        });
        if let Err(error) = spawned {
            locked(&STDERR.state).error = Some(format!("cannot start a thread: {error}"));
        }
    });
    Writer(())
}

/// Waits until the queued lines are written, for five seconds at most.
pub fn flush() {
    let state = locked(&STDERR.state);
    drop(STDERR.written.wait_timeout_while(state, FLUSH_TIMEOUT, |state| {
        !state.lines.is_empty() || state.writing_since.is_some()
    }));
}

/// Returns the state of the log.
pub fn health() -> Health {
    STDERR.health()
}

impl Write for Writer {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        STDERR.push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for FlushOnDrop {
    fn drop(&mut self) {
        flush();
    }
}

struct Queue {
    state: Mutex<State>,
    queued: Condvar,
    written: Condvar,
}

struct State {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    lost: u64,
    /// The part of `lost` that the log itself has reported.
    reported: u64,
    writing_since: Option<Instant>,
    /// The error of the last write.
    error: Option<String>,
}

impl Queue {
    const fn new() -> Self {
        let state = State {
            lines: VecDeque::new(),
            bytes: 0,
            lost: 0,
            reported: 0,
            writing_since: None,
            error: None,
        };
        Self { state: Mutex::new(state), queued: Condvar::new(), written: Condvar::new() }
    }

    fn push(&self, line: &[u8]) {
        let mut state = locked(&self.state);
        while state.bytes + line.len() > QUEUE_BYTES_MAX && state.pop().is_some() {
            state.lost += 1;
        }
        state.bytes += line.len();
        state.lines.push_back(line.to_vec());
        self.queued.notify_one();
    }

    /// Waits for a line, and writes it. Returns the number of lost lines to report now.
    fn write_next(&self, output: &mut impl Write) -> u64 {
        let state = self.queued.wait_while(locked(&self.state), |state| state.lines.is_empty());
        let mut state = state.unwrap_or_else(PoisonError::into_inner);
        let line = state.pop().unwrap_or_default();
        state.writing_since = Some(Instant::now());
        drop(state);

        let result = write_line(output, &line);

        let mut state = locked(&self.state);
        state.writing_since = None;
        state.lost += u64::from(result.is_err());
        state.error = result.err().map(|error| error.to_string());
        self.written.notify_all();
        // A report would itself be lost, or displace lines, until the output has caught up.
        if state.error.is_some() || state.bytes > QUEUE_BYTES_MAX / 2 {
            return 0;
        }
        let unreported = state.lost - state.reported;
        state.reported = state.lost;
        unreported
    }

    fn health(&self) -> Health {
        let state = locked(&self.state);
        let is_stalled = state.writing_since.is_some_and(|since| since.elapsed() >= STALLED_AFTER);
        let problem = if is_stalled {
            Some("standard error is not being read".to_owned())
        } else if state.error.is_none() && state.lost > state.reported {
            Some("standard error is read too slowly".to_owned())
        } else {
            state.error.clone()
        };
        Health { lost: state.lost, problem }
    }
}

impl State {
    fn pop(&mut self) -> Option<Vec<u8>> {
        let line = self.lines.pop_front()?;
        self.bytes -= line.len();
        Some(line)
    }
}

fn write_line(output: &mut impl Write, mut line: &[u8]) -> io::Result<()> {
    while !line.is_empty() {
        match output.write(line) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(written) => line = line.get(written..).unwrap_or_default(),
            // Some supervisors pass a pipe in non-blocking mode.
            Err(error) if error.kind() == ErrorKind::WouldBlock => thread::sleep(RETRY),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_queue_keeps_the_newest_lines_and_reports_the_others_once() {
        const LINE_BYTES: usize = QUEUE_BYTES_MAX / 4;
        let queue = Queue::new();
        for number in 1..=6 {
            queue.push(&vec![number; LINE_BYTES]);
        }
        assert!(queue.health().problem.is_some());

        let mut output = Vec::new();
        let reported: Vec<_> = (0..4).map(|_| queue.write_next(&mut output)).collect();

        assert_eq!(output.into_iter().step_by(LINE_BYTES).collect::<Vec<_>>(), [3, 4, 5, 6]);
        assert_eq!(reported, [0, 2, 0, 0]);
        assert_eq!(queue.health(), Health { lost: 2, problem: None });
    }

    #[test]
    fn failed_write_is_reported_when_the_output_works_again() {
        let queue = Queue::new();
        let mut full_disk: &mut [u8] = &mut [];
        queue.push(b"first\n");
        assert_eq!(queue.write_next(&mut full_disk), 0);
        assert!(queue.health().problem.is_some());

        queue.push(b"second\n");
        assert_eq!(queue.write_next(&mut Vec::new()), 1);
        assert_eq!(queue.health(), Health { lost: 1, problem: None });
    }
}
