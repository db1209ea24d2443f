//! Holds back the publications of the main connection while readers log in. A request that overtook
//! them could bring more answers than one connection holds, and a burst slows the log-ins down.

use std::time::Duration;

use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};

/// The longest time for which publications wait. A gateway's siblings wait a second for its answer to a ping.
const HOLD_MAX: Duration = Duration::from_millis(600);

/// The deadline of the current hold, or `None` while publications need not wait. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Hold(watch::Sender<Option<Instant>>);

impl Hold {
    pub(super) fn begin(&self) {
        self.0.send_replace(Some(Instant::now() + HOLD_MAX));
    }

    pub(super) fn end(&self) {
        self.0.send_replace(None);
    }

    pub(crate) fn is_on(&self) -> bool {
        self.0.borrow().is_some_and(|until| Instant::now() < until)
    }

    /// Waits until the hold has ended. Cancel-safe.
    pub(crate) async fn ended(&self) {
        let mut receiver = self.0.subscribe();
        let Some(until) = *receiver.borrow() else { return };
        timeout_at(until, receiver.wait_for(Option::is_none)).await.ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn hold_ends_although_log_ins_hang() {
        let hold = Hold::default();
        hold.begin();
        assert!(hold.is_on());

        hold.ended().await;

        assert!(!hold.is_on());
    }
}
