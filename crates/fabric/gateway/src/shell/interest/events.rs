//! The times of the readings that look for services after startup events.
//! Any client can publish such events, so they only cause readings.

use std::time::Duration;

use antiphon_node_list::ReadingBudget;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

/// Time from an event to the first reading. A node subscribes after its startup event.
const DELAY: Duration = Duration::from_secs(1);
/// Time after an event within which its node has connected or disconnected.
const SETTLED: Duration = Duration::from_secs(5);
/// Least pause between two readings.
const PAUSE_MIN: Duration = Duration::from_secs(2);

/// The schedule of the readings.
#[derive(Debug)]
pub(super) struct Confirmations {
    /// The time of the latest event.
    announced: watch::Receiver<Option<Instant>>,
    /// The beginning of the latest reading.
    begun: Instant,
    /// Limits the work that a flood of events causes. Its clock counts from `created`.
    budget: ReadingBudget,
    created: Instant,
    earliest: Instant,
    /// The time after which another gateway must have taken over, unless the core requests a read.
    on_duty_until: Instant,
}

impl Confirmations {
    pub(super) fn new(announced: watch::Receiver<Option<Instant>>) -> Self {
        let now = Instant::now();
        let budget = ReadingBudget::default();
        Self { announced, begun: now, budget, created: now, earliest: now, on_duty_until: now }
    }

    /// Notes that this gateway reads for its region, at this interval.
    pub(super) fn on_duty(&mut self, poll: Duration) {
        self.on_duty_until = Instant::now() + poll + SETTLED;
    }

    /// Notes the end of a reading.
    pub(super) fn on_read(&mut self, begun: Instant) {
        self.begun = begun;
        let pause = self.budget.spend(begun.elapsed(), self.created.elapsed());
        self.earliest = Instant::now() + pause.max(PAUSE_MIN);
    }

    /// Waits until a reading is due.
    pub(super) async fn due(&mut self) {
        let is_open = |event: &Option<Instant>| event.is_some_and(|at| self.begun < at + SETTLED);
        if self.announced.wait_for(is_open).await.is_ok() {
            sleep_until(self.earliest.max(Instant::now() + DELAY)).await;
            if Instant::now() < self.on_duty_until {
                return;
            }
        }
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{sleep, timeout};

    use super::*;

    const POLL: Duration = Duration::from_secs(120);

    /// Returns the seconds at which readings of this duration begin, after an event at second 10
    /// and, with `flood`, after one more during each reading.
    async fn readings(poll: Duration, duration: Duration, flood: bool) -> Vec<u64> {
        let (start, events) = (Instant::now(), watch::Sender::new(None));
        let mut confirmations = Confirmations::new(events.subscribe());
        confirmations.on_duty(poll);
        assert!(timeout(Duration::from_secs(10), confirmations.due()).await.is_err());
        events.send_replace(Some(Instant::now()));
        let mut seconds = Vec::new();
        while timeout(POLL, confirmations.due()).await.is_ok() {
            let begun = Instant::now();
            seconds.push(start.elapsed().as_secs());
            assert!(seconds.len() < 100, "{seconds:?}");
            sleep(duration).await;
            if flood {
                events.send_replace(Some(Instant::now()));
            }
            confirmations.on_read(begun);
        }
        seconds
    }

    #[tokio::test(start_paused = true)]
    async fn an_event_causes_readings_until_its_node_has_settled() {
        assert_eq!(readings(POLL, Duration::ZERO, false).await, [11, 13, 15]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_events_gets_readings_less_and_less_often() {
        let seconds = readings(10 * POLL, Duration::from_secs(3), true).await;
        assert_eq!(seconds, [11, 44, 77, 110, 164], "the next pause is longer than the test waits");
    }

    #[tokio::test(start_paused = true)]
    async fn a_gateway_that_no_longer_reads_for_its_region_ignores_events() {
        assert_eq!(readings(Duration::from_secs(1), Duration::ZERO, false).await, [0; 0]);
    }
}
