//! Turns signals into an orderly stop, so that a command still reports and stores its results.

use std::fs;
use std::io::{self, Read};
use std::sync::atomic::{AtomicBool, Ordering};

use antiphon_host::signals::StopSignals;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// True while the command waits for standard input. It cannot notice a stop then, and has not acted yet.
static IS_READING: AtomicBool = AtomicBool::new(false);

/// The standard input of the process. A signal ends the process while it waits here.
pub(super) struct StandardInput;

impl Read for StandardInput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        IS_READING.store(true, Ordering::SeqCst);
        let read = io::stdin().read(buffer);
        IS_READING.store(false, Ordering::SeqCst);
        read
    }
}

/// Cancels `stop` at the first signal, and exits the process at a [repeated](StopSignals::repeated) one.
pub(super) fn cancel_on_signal(stop: CancellationToken) {
    let Ok(mut signals) = StopSignals::listen() else { return };
    // A handler would undo the effect of `nohup`.
    let hangup = if may_ignore_hangup() { None } else { signal(SignalKind::hangup()).ok() };
    tokio::spawn(async move {
        let mut last = tokio::select! {
            kind = signals.next() => kind,
            Some(()) = async { hangup?.recv().await } => SignalKind::hangup(),
        };
        stop.cancel();
        if !IS_READING.load(Ordering::SeqCst) {
            // A further SIGHUP does not count, because both the shell and the terminal send one.
            last = signals.repeated().await;
        }
        // A shell reports this exit code for a process that a signal has ended.
        std::process::exit(128 + last.as_raw_value());
    });
}

/// Returns true if the process ignores SIGHUP, or if the system does not show that.
pub fn may_ignore_hangup() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok());
    mask.is_none_or(|mask| mask & (1 << (SignalKind::hangup().as_raw_value() - 1)) != 0)
}
