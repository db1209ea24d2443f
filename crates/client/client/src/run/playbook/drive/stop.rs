//! Notices requests to stop, and passes them to the state machine, which alone decides what they end.

use std::time::Duration;

use antiphon_playbook::Event;
use tokio::time::sleep;

use super::{DriveError, Driver, Watcher};

/// The interval at which a waiting driver checks for a request from another process.
const STOP_LOOK: Duration = Duration::from_millis(500);

impl Driver {
    /// The reason of a stop request that only pauses the run.
    pub(crate) const AFTER_BATCH: &str = "stopped by antiphon playbook stop --after-batch";

    /// Waits for `work`. Returns `None` after a new request to stop, because the run may then wait for
    /// something else.
    pub(super) async fn wait_unless_stopped<T>(
        &mut self,
        work: impl Future<Output = T>,
        watcher: &mut dyn Watcher,
    ) -> Result<Option<T>, DriveError> {
        tokio::pin!(work);
        loop {
            tokio::select! {
                biased;
                result = &mut work => return Ok(Some(result)),
                () = self.stop.cancelled(), if !self.run.is_stopping() => {}
                () = sleep(STOP_LOOK) => {}
            }
            if self.look_for_stop(watcher)? {
                return Ok(None);
            }
        }
    }

    /// Passes a new request to the state machine. Returns true if there was one.
    pub(super) fn look_for_stop(&mut self, watcher: &mut dyn Watcher) -> Result<bool, DriveError> {
        if self.run.is_stopping() || self.run.is_done() {
            return Ok(false);
        }
        // The file is empty while the other process is still writing it.
        let request = self.folder.stop_reason().filter(|reason| !reason.is_empty());
        let is_after_batch = request.as_deref() == Some(Self::AFTER_BATCH);
        let signal = || self.stop.is_cancelled().then(|| "stopped by Ctrl-C".to_owned());
        let event = if let Some(reason) = request.filter(|_| !is_after_batch).or_else(signal) {
            watcher.stop(&reason);
            Event::Stop { reason }
        } else if is_after_batch && !self.run.is_pausing() {
            watcher.stop_after_batch();
            Event::StopAfterBatch
        } else {
            return Ok(false);
        };
        self.apply(event, watcher)?;
        Ok(true)
    }
}
