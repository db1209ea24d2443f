//! Watches how much more the broker would hold for a gateway that is behind.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use antiphon_broker::Monitors;
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};

/// The room that is never planned with, in bytes. It is all that Choria's broker has.
const RESERVE_BYTES: u64 = 64 << 20;
/// The assumed rate at which the room shrinks, in bytes per microsecond: a gigabyte a second.
const BYTES_PER_MICROSECOND: u64 = 1000;
/// The time limit for a reading, and the longest pause between two readings.
const PERIOD_MAX: Duration = Duration::from_secs(1);
/// The shortest pause between two readings.
const PERIOD_MIN: Duration = Duration::from_millis(20);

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
        let until = *self.lasts_until.lock().unwrap_or_else(PoisonError::into_inner);
        until.is_some_and(|until| Instant::now() < until)
    }
}

/// Reads the room whenever it is wanted, and in time before the last reading runs out.
pub(super) async fn follow_room(monitors: &Monitors, room: &BrokerRoom) {
    loop {
        room.wanted.notified().await;
        let asked = Instant::now();
        let bytes = timeout(PERIOD_MAX, monitors.own_room()).await.ok().flatten();
        let spare_bytes = bytes.unwrap_or(0).saturating_sub(RESERVE_BYTES);
        let lasts = Duration::from_micros(spare_bytes / BYTES_PER_MICROSECOND);
        *room.lasts_until.lock().unwrap_or_else(PoisonError::into_inner) = Some(asked + lasts);
        // Most brokers never have room to spare. They are busy now, so they are seldom asked.
        let pause = if lasts.is_zero() { PERIOD_MAX } else { lasts / 8 };
        sleep(pause.clamp(PERIOD_MIN, PERIOD_MAX)).await;
    }
}
