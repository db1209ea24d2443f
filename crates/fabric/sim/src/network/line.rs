//! A line that connections share, with a bandwidth, a queue and competing downloads.
//!
//! The model has no congestion windows. It computes their result: connections that send more than
//! the line carries fill its queue, keep the rest in their sockets, and get equal shares.

use std::{num::NonZeroU64, time::Duration};

use antiphon_core::{Connection, LinkId};

/// The time in which downloads fill the queue again after they have backed off.
const SAWTOOTH: Duration = Duration::from_secs(8);
/// The share of the queue that stays filled when downloads back off, as with CUBIC (RFC 9438).
const FILL_MIN: f64 = 0.7;
/// The share of packets that a full queue drops, for each download.
const LOSS_PER_DOWNLOAD: f64 = 0.005;
/// The highest share of packets that a full queue drops.
const LOSS_MAX: f64 = 0.05;

/// A connection that sends on a line.
pub(crate) type Sender = (LinkId, Connection);

/// One direction of a line.
#[derive(Debug)]
pub(crate) struct Line {
    /// The bytes per second that all connections and downloads share.
    bandwidth: NonZeroU64,
    /// The time that a packet waits in the full queue.
    queue: Duration,
    downloads: u32,
    /// The time at which the line has carried everything that gateways have sent.
    free_at: Duration,
    /// The connections with data in their sockets, and until when. At most one entry for each.
    backlogs: Vec<(Sender, Duration)>,
}

impl Line {
    pub(crate) fn new(bandwidth: NonZeroU64, queue: Duration, downloads: u32) -> Self {
        Self { bandwidth, queue, downloads, free_at: Duration::ZERO, backlogs: Vec::new() }
    }

    /// Returns the share of packets that the queue drops.
    pub(crate) fn loss(&self) -> f64 {
        (f64::from(self.downloads) * LOSS_PER_DOWNLOAD).min(LOSS_MAX)
    }

    /// Returns the time that a packet waits behind the downloads.
    pub(crate) fn behind_downloads(&self, now: Duration) -> Duration {
        if self.downloads == 0 {
            return Duration::ZERO;
        }
        let phase = now.div_duration_f64(SAWTOOTH).fract();
        self.queue.mul_f64(FILL_MIN + (1.0 - FILL_MIN) * phase)
    }

    /// Returns the time that a packet waits in the queue, behind downloads and gateways.
    pub(crate) fn wait(&self, now: Duration) -> Duration {
        (self.behind_downloads(now) + self.free_at.saturating_sub(now)).min(self.queue)
    }

    /// Returns the time that the line needs for these bytes, beside the downloads.
    pub(crate) fn sending(&self, bytes: u64) -> Duration {
        transmission(bytes.saturating_mul(u64::from(self.downloads) + 1), self.bandwidth.get())
    }

    /// Sends bytes, and returns when the last of them has passed, without the wait behind downloads.
    pub(crate) fn send(&mut self, now: Duration, sender: Sender, bytes: u64) -> Duration {
        let sending = self.sending(bytes);
        self.free_at = self.free_at.max(now) + sending;
        // What does not fit into the queue waits in the socket of its own connection. Other
        // connections overtake it, and wait for the full queue only.
        let queue_ends = now + self.queue.saturating_sub(self.behind_downloads(now));
        self.backlogs.retain(|(_, until)| *until > queue_ends);
        let own = self.backlogs.iter().position(|(other, _)| *other == sender);
        let start = own.map_or(queue_ends, |index| self.backlogs.swap_remove(index).1);
        let turns = u32::try_from(self.backlogs.len() + 1).unwrap_or(u32::MAX);
        let passed = self.free_at.min(start + sending * turns);
        if passed > queue_ends {
            self.backlogs.push((sender, passed));
        }
        passed
    }
}

/// Returns the time that these bytes take at this number of bytes per second.
pub(crate) fn transmission(bytes: u64, bandwidth: u64) -> Duration {
    Duration::from_micros(bytes.saturating_mul(1_000_000) / bandwidth.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DATA: Sender = (LinkId(1), Connection::Data);
    const CONTROL: Sender = (LinkId(1), Connection::Control);

    /// Returns a line with 1,000 bytes per second and 2 s of queue.
    fn line(downloads: u32) -> Line {
        Line::new(NonZeroU64::new(1000).unwrap(), Duration::from_secs(2), downloads)
    }

    #[test]
    fn line_is_shared_by_its_connections() {
        let mut line = line(0);
        assert_eq!(line.send(Duration::ZERO, DATA, 500).as_millis(), 500);
        assert_eq!(line.send(Duration::ZERO, CONTROL, 100).as_millis(), 600);
    }

    #[test]
    fn backlog_delays_other_connections_by_the_queue_only() {
        let mut line = line(0);
        assert_eq!(line.send(Duration::ZERO, DATA, 30_000).as_millis(), 30_000);
        assert_eq!(line.send(Duration::ZERO, CONTROL, 100).as_millis(), 2200);
        assert_eq!(line.send(Duration::ZERO, DATA, 100).as_millis(), 30_200);
    }

    #[test]
    fn downloads_fill_the_queue_and_take_their_share() {
        let mut line = line(4);
        let waits = [0, 4, 8].map(|second| line.wait(Duration::from_secs(second)).as_millis());
        assert_eq!(waits, [1400, 1700, 1400]);
        assert_eq!(line.send(Duration::ZERO, DATA, 1000).as_millis(), 5000);
    }
}
