//! Notes when each event of the broker arrives, on a task of its own.
//!
//! A command may wait for the reader of its output, such as a pager, until after its timeout. The
//! replies that arrived in time must still count then.

use antiphon_broker::BrokerEvent;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// Limit for the events that wait. The adapter's memory budget limits their bytes. Beyond either
/// limit, further messages wait at the broker.
const WAITING_MAX: usize = 1 << 17;

/// Returns the events with the times of their arrival. Dropping the result drops `events`.
pub(super) fn timed(
    mut events: mpsc::Receiver<BrokerEvent>,
) -> mpsc::Receiver<(Instant, BrokerEvent)> {
    let (sender, timed) = mpsc::channel(WAITING_MAX);
    tokio::spawn(async move {
        loop {
            let event = tokio::select! {
                () = sender.closed() => return,
                event = events.recv() => event,
            };
            let Some(event) = event else { return };
            if sender.send((Instant::now(), event)).await.is_err() {
                return;
            }
        }
    });
    timed
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn event_keeps_its_time_while_the_command_is_busy() {
        let (adapter, events) = mpsc::channel(1);
        let mut events = timed(events);
        let sent = Instant::now();
        adapter.send(BrokerEvent::Closed).await.unwrap();

        tokio::time::sleep(Duration::from_secs(60)).await;

        assert_eq!(events.recv().await.unwrap().0, sent);
    }
}
