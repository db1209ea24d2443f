//! Reports the state of the process to systemd, if systemd started it: see `sd_notify(3)`.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use sd_notify::NotifyState;
use tokio::time::{MissedTickBehavior, interval};

use crate::shell::ShellHandle;

/// The number of times that the watchdog notifies systemd within its time limit. On a busy machine,
/// some of them may be late.
const NOTIFICATIONS: u32 = 4;

/// Notifies systemd of a state. Does nothing without systemd.
pub(super) fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "cannot notify systemd");
    }
}

/// Notifies systemd regularly that the gateway responds. If the main loop hangs, the notifications
/// stop, and systemd replaces the process after the time in `WatchdogSec=`.
#[derive(Debug, Default)]
pub(super) struct Watchdog {
    /// The main loop, once it runs.
    shell: Arc<OnceLock<ShellHandle>>,
}

impl Watchdog {
    /// Starts the notifications, if systemd expects them. Until the main loop runs, they only show
    /// that the process is alive.
    pub(super) fn start() -> Self {
        let watchdog = Self::default();
        if let Some(limit) = sd_notify::watchdog_enabled() {
            let shell = Arc::clone(&watchdog.shell);
            tokio::spawn(notify_while_responding(limit, shell, || notify(NotifyState::Watchdog)));
        }
        watchdog
    }

    /// Makes further notifications depend on answers of this main loop.
    pub(super) fn watch(&self, shell: ShellHandle) {
        self.shell.set(shell).expect("a process has one main loop");
    }
}

/// Calls `notify` several times within `limit`, as long as the main loop answers. Never returns.
async fn notify_while_responding(
    limit: Duration,
    shell: Arc<OnceLock<ShellHandle>>,
    notify: impl Fn(),
) {
    let mut ticks = interval((limit / NOTIFICATIONS).max(Duration::from_millis(1)));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        if let Some(shell) = shell.get() {
            // An error means that the main loop has ended, so the process is about to exit.
            shell.report().await.ok();
        }
        notify();
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::timeout;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(12);

    /// Returns the number of notifications within the time limit of systemd.
    async fn notifications(shell: &Arc<OnceLock<ShellHandle>>) -> u32 {
        let count = Cell::new(0);
        let notifying =
            notify_while_responding(LIMIT, Arc::clone(shell), || count.set(count.get() + 1));
        assert!(timeout(LIMIT, notifying).await.is_err());
        count.get()
    }

    #[tokio::test(start_paused = true)]
    async fn systemd_is_notified_until_the_main_loop_hangs() {
        let shell = Arc::default();
        assert!(notifications(&shell).await >= NOTIFICATIONS, "it has not started yet");
        let (handle, queries) = ShellHandle::new();
        shell.set(handle).unwrap();
        assert_eq!(notifications(&shell).await, 0, "it does not answer");
        drop(queries);
        assert!(notifications(&shell).await >= NOTIFICATIONS, "it has ended");
    }
}
