//! Ends the logins before SIGINT or SIGTERM ends the process, so that the user's shell gets back an
//! unchanged terminal from which no `ssh` reads.

use std::{
    io,
    sync::atomic::{AtomicU64, Ordering},
    thread,
};

use signal_hook::{
    consts::{SIGINT, SIGTERM},
    iterator::Signals,
    low_level::emulate_default_handler,
};
use tokio::signal::unix::SignalKind;

use super::{Logins, logins};

/// One bit for each signal after which the command exits by itself.
static LEFT_TO_COMMAND: AtomicU64 = AtomicU64::new(0);

/// Declares that the command handles this signal, which then ends only the logins.
pub(crate) fn leave_to_command(signal: SignalKind) {
    LEFT_TO_COMMAND.fetch_or(1 << signal.as_raw_value(), Ordering::SeqCst);
}

/// Waits for Ctrl-C, in a command that may have logged in.
pub(crate) async fn interrupted() -> io::Result<()> {
    leave_to_command(SignalKind::interrupt());
    tokio::signal::ctrl_c().await
}

pub(super) fn log_out_on_signals() -> io::Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    thread::Builder::new().spawn(move || {
        for signal in &mut signals {
            let is_left = LEFT_TO_COMMAND.load(Ordering::SeqCst) & (1 << signal) != 0;
            // The lock keeps the main thread from exiting first, with an error about the connection.
            let mut logins = logins();
            *logins = Logins::Closed;
            if !is_left {
                emulate_default_handler(signal).ok();
            }
        }
    })?;
    Ok(())
}
