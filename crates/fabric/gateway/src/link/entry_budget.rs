//! The limit on the orders and the entries of the list that one peer sends. Each needs a
//! verification and a merge, also if this gateway has not asked for it.

use std::time::Duration;

use antiphon_proto::ControlIn;
use tokio::time::{Instant, sleep_until};

/// The time that a peer can save up. It earns time as it passes.
const SAVED_MAX: Duration = Duration::from_secs(2);
/// The cost of a message.
const MESSAGE_COST: Duration = Duration::from_millis(2);
/// The cost of each signature in it.
const SIGNATURE_COST: Duration = Duration::from_micros(250);

/// The budget of one link. Beyond it, the link's control connection is read later, and nothing is lost.
pub(super) struct EntryBudget {
    /// When the peer will have earned what it has sent.
    earned: Instant,
}

impl EntryBudget {
    pub(super) fn new() -> Self {
        Self { earned: Instant::now() }
    }

    /// Waits until the peer has earned the work on its earlier messages, if this one has entries.
    pub(super) async fn admit(&mut self, message: &ControlIn) {
        let signatures = if let ControlIn::Entries { sealed, .. } = message {
            sealed.iter().map(|entry| entry.signatures.len().max(1)).sum()
        } else if let ControlIn::Orders { entries, .. } = message {
            entries.len()
        } else {
            return;
        };
        let now = Instant::now();
        if self.earned > now + SAVED_MAX {
            sleep_until(self.earned - SAVED_MAX).await;
        }
        let signatures = u32::try_from(signatures).unwrap_or(u32::MAX);
        self.earned = self.earned.max(now) + MESSAGE_COST + SIGNATURE_COST * signatures;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_entries_is_read_slowly_and_a_ping_is_not() {
        let entries = ControlIn::Entries { region: "eu".parse().unwrap(), sealed: Vec::new() };
        let (mut budget, begun) = (EntryBudget::new(), Instant::now());
        for _ in 0..1000 {
            budget.admit(&entries).await;
        }
        assert_eq!(begun.elapsed(), Duration::ZERO);
        for _ in 0..5000 {
            budget.admit(&entries).await;
        }
        let flooded = Instant::now();
        assert!(flooded - begun > Duration::from_secs(9));
        budget.admit(&ControlIn::Ping(1)).await;
        assert_eq!(Instant::now(), flooded);
    }
}
