//! Watches how much more the broker would hold for a gateway that is behind.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use antiphon_broker::Monitors;
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};

/// The room that is never planned with, in bytes. It is all that Choria's broker has.
const RESERVE_BYTES: u64 = 64 << 20;
/// The assumed rate at which the room shrinks while the gateway reads, in bytes per microsecond.
const BYTES_PER_MICROSECOND: u64 = 500;
/// The time limit for a reading, and the longest pause between two readings.
const PERIOD_MAX: Duration = Duration::from_secs(1);
/// The shortest pause between two readings.
const PERIOD_MIN: Duration = Duration::from_millis(50);

/// The knowledge about the broker's room, which the shell shares with [`follow_room`].
#[derive(Debug, Default)]
pub(crate) struct BrokerRoom {
    wanted: Notify,
    lasts_until: Mutex<Option<Instant>>,
}

impl BrokerRoom {
    /// Asks for a reading.
    pub(crate) fn want(&self) {
        self.wanted.notify_one();
    }

    /// Returns true if a recent reading shows that the broker can hold further messages.
    pub(crate) fn lasts(&self) -> bool {
        self.lasts_until().is_some_and(|until| Instant::now() < until)
    }

    /// Takes the result of a reading that began at `asked`. Returns the pause before the next one.
    fn on_reading(&self, asked: Instant, room_bytes: Option<u64>) -> Duration {
        // What the previous reading has shown still holds.
        let Some(room_bytes) = room_bytes else {
            return if self.lasts() { PERIOD_MIN } else { PERIOD_MAX };
        };
        let spare_bytes = room_bytes.saturating_sub(RESERVE_BYTES);
        let lasts = Duration::from_micros(spare_bytes / BYTES_PER_MICROSECOND);
        *self.lasts_until() = asked.checked_add(lasts);
        // Most brokers never have room to spare. They are busy now, so they are seldom asked.
        if lasts.is_zero() { PERIOD_MAX } else { (lasts / 8).clamp(PERIOD_MIN, PERIOD_MAX) }
    }

    fn lasts_until(&self) -> MutexGuard<'_, Option<Instant>> {
        self.lasts_until.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads the room whenever it is wanted, and in time before the last reading runs out.
pub(super) async fn follow_room(monitors: &Monitors, room: &BrokerRoom) {
    loop {
        room.wanted.notified().await;
        let asked = Instant::now();
        let room_bytes = timeout(PERIOD_MAX, monitors.own_room()).await.ok().flatten();
        sleep(room.on_reading(asked, room_bytes)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn broker_with_the_default_limit_has_no_room_to_spare() {
        let room = BrokerRoom::default();
        assert!(!room.lasts());
        assert_eq!(room.on_reading(Instant::now(), Some(64 << 20)), PERIOD_MAX);
        assert!(!room.lasts());
    }

    #[tokio::test(start_paused = true)]
    async fn reading_lasts_beyond_a_failed_one_but_not_for_ever() {
        let room = BrokerRoom::default();
        sleep(room.on_reading(Instant::now(), Some(256 << 20))).await;
        sleep(room.on_reading(Instant::now(), None)).await;
        assert!(room.lasts());
        sleep(PERIOD_MAX).await;
        assert!(!room.lasts());
    }
}
