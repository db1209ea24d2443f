//! Waits for conditions instead of fixed times.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// Limits on the pause between two checks of a condition.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(400);
/// The pause as a multiple of the time that the check took. Many checks start a program, and would
/// otherwise keep a processor busy.
const PAUSE_FACTOR: u32 = 5;

/// Calls `probe` repeatedly until it returns a value. Returns `None` after `limit`.
///
/// Calls `probe` at least once. The time that `probe` takes counts towards `limit`.
pub async fn until<T>(limit: Duration, mut probe: impl AsyncFnMut() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + limit;
    loop {
        let begun = Instant::now();
        if let Some(found) = probe().await {
            return Some(found);
        }
        if Instant::now() >= deadline {
            return None;
        }
        let pause = (begun.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
        sleep_until(deadline.min(Instant::now() + pause)).await;
    }
}

/// Waits for Ctrl-C or SIGTERM.
pub(crate) async fn interrupted() {
    use tokio::signal::unix::{SignalKind, signal};
    let Ok(mut terminate) = signal(SignalKind::terminate()) else {
        return std::future::pending().await;
    };
    tokio::select! {
        Ok(()) = tokio::signal::ctrl_c() => {}
        _ = terminate.recv() => {}
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_probe_runs_a_sixth_of_the_time_and_once_at_the_limit() {
        let begun = Instant::now();
        let mut starts = Vec::new();
        let found = until(Duration::from_millis(700), async || {
            starts.push(begun.elapsed().as_millis());
            sleep(Duration::from_millis(50)).await;
            None::<()>
        });
        assert_eq!(found.await, None);
        assert_eq!(starts, [0, 300, 600, 700]);
    }
}
