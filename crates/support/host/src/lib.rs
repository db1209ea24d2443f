//! Keeps a process working while its log or its disks do not respond.
//!
//! A blocked system call cannot be cancelled. So such calls run on threads that no message waits
//! for, and the process reports those that take too long. [`memory`] reads the limit that the
//! process must stay within, and [`signals`] receives the requests to stop.

pub mod disk;
mod last_read;
pub mod log;
pub mod memory;
pub mod signals;

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

pub use last_read::LastRead;

/// Time after which a log or a disk that does not respond is reported.
const STALLED_AFTER: Duration = Duration::from_secs(5);

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
