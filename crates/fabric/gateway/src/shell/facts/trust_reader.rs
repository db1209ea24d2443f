//! Collects the trusted CAs for reports on another thread, because some of them are read from files.

use std::{
    sync::mpsc::{Receiver, RecvTimeoutError, sync_channel},
    time::Duration,
};

use antiphon_admin::TrustFacts;

/// Time for which the loop waits, so that the next report shows a change unless the disk is slow.
const PATIENCE: Duration = Duration::from_millis(250);

/// The collection in progress. There is one at a time.
#[derive(Debug, Default)]
pub(crate) struct TrustReader {
    running: Option<Receiver<TrustFacts>>,
    /// True if trust has changed since the last collection began.
    is_outdated: bool,
}

impl TrustReader {
    /// Starts a collection, unless one is running. Returns the facts if they arrive soon.
    pub(crate) fn read(
        &mut self,
        collect: impl FnOnce() -> TrustFacts + Send + 'static,
    ) -> Option<TrustFacts> {
        self.is_outdated = self.running.is_some();
        if self.is_outdated {
            return None;
        }
        let (sender, facts) = sync_channel(1);
        drop(tokio::task::spawn_blocking(move || drop(sender.send(collect()))));
        self.running = Some(facts);
        self.receive(PATIENCE)
    }

    /// Returns the facts that arrived after [`Self::read`] had returned.
    pub(crate) fn take_late(&mut self) -> Option<TrustFacts> {
        self.receive(Duration::ZERO)
    }

    pub(crate) fn is_outdated(&self) -> bool {
        self.is_outdated
    }

    fn receive(&mut self, patience: Duration) -> Option<TrustFacts> {
        let received = self.running.as_ref()?.recv_timeout(patience);
        if received != Err(RecvTimeoutError::Timeout) {
            self.running = None;
        }
        received.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn hung_collection_is_not_repeated_and_its_result_is_kept() {
        let mut reader = TrustReader::default();
        let (release, released) = sync_channel(1);
        assert_eq!(reader.read(move || released.recv().unwrap()), None);
        assert_eq!(reader.read(TrustFacts::default), None);

        let facts = TrustFacts { has_region_cas: true, ..TrustFacts::default() };
        release.send(facts.clone()).unwrap();

        assert_eq!(reader.receive(Duration::from_secs(30)), Some(facts));
        assert!(reader.is_outdated());
    }
}
