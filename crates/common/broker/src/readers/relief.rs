//! Takes the main connection out of the shared groups while readers serve them. A burst then cannot make
//! the server close that connection, so its publications and other subscriptions lose nothing.
//!
//! ```text
//!   Reading ───covered───▶ Leaving ──propagated──▶ Away
//!      ▲ propagated           │ uncovered           │ uncovered
//!      │                      ▼                     │
//!   Returned ◀─confirmed── Returning ◀──────────────┘
//! ```
//!
//! New cover also interrupts a return. At each change, old and new members overlap for [`PROPAGATION`], as in a handover.

use std::future::pending;

use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};

use crate::{
    connection::PROPAGATION,
    port::{BrokerCommand, Receipt, SubscriptionId},
};

/// The state of the shared subscriptions on the readers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cover {
    /// The server has confirmed them for at least one reader.
    Present,
    /// All readers are lost, and others are logging in. A burst that has closed them would close the main
    /// connection too.
    Coming,
    Absent,
}

/// The place of the main connection in the shared groups.
#[derive(Debug, Default)]
pub(super) enum Relief {
    #[default]
    Reading,
    /// It is still in the groups until this time.
    Leaving(Instant),
    Away,
    /// It has the command to subscribe again. The channel closes when the server has confirmed that.
    Returning(mpsc::Receiver<()>),
    /// It is in the groups again, which all servers know from this time on.
    Returned(Instant),
}

impl Relief {
    /// Returns the command that the main connection needs for this cover.
    pub(super) fn follow(
        &mut self,
        cover: Cover,
        shared: impl Iterator<Item = SubscriptionId>,
    ) -> Option<BrokerCommand> {
        match (&*self, cover) {
            (Self::Reading | Self::Returning(_) | Self::Returned(_), Cover::Present) => {
                *self = Self::Leaving(Instant::now() + PROPAGATION);
                None
            }
            (Self::Leaving(_) | Self::Away, Cover::Absent) => {
                let (receipt, confirmed) = Receipt::new();
                *self = Self::Returning(confirmed);
                Some(BrokerCommand::Resume { ids: shared.collect(), receipt })
            }
            (Self::Leaving(at), _) if *at <= Instant::now() => {
                *self = Self::Away;
                Some(BrokerCommand::Suspend { ids: shared.collect() })
            }
            _ => None,
        }
    }

    /// Waits until the state has changed, or [`Self::follow`] has a command. Cancel-safe.
    pub(super) async fn advance(&mut self) {
        match self {
            Self::Reading | Self::Away => pending().await,
            Self::Leaving(at) => sleep_until(*at).await,
            Self::Returning(confirmed) => {
                confirmed.recv().await;
                *self = Self::Returned(Instant::now() + PROPAGATION);
            }
            Self::Returned(at) => {
                sleep_until(*at).await;
                *self = Self::Reading;
            }
        }
    }

    /// Returns true if no change is under way, so that dismissed readers are no longer needed.
    pub(super) fn is_settled(&self) -> bool {
        matches!(self, Self::Reading | Self::Away)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    fn follow(relief: &mut Relief, cover: Cover) -> Option<BrokerCommand> {
        relief.follow(cover, [SubscriptionId(1)].into_iter())
    }

    #[tokio::test(start_paused = true)]
    async fn main_connection_leaves_late_and_stays_away_while_readers_are_coming() {
        let (mut relief, begun) = (Relief::default(), Instant::now());
        assert!(follow(&mut relief, Cover::Present).is_none());

        relief.advance().await;

        assert_eq!(begun.elapsed(), PROPAGATION);
        assert!(matches!(follow(&mut relief, Cover::Present), Some(BrokerCommand::Suspend { .. })));
        assert!(follow(&mut relief, Cover::Coming).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn readers_are_needed_until_the_return_is_confirmed_and_known() {
        let mut relief = Relief::Away;
        let resume = follow(&mut relief, Cover::Absent);
        assert!(matches!(resume, Some(BrokerCommand::Resume { .. })));
        assert!(timeout(10 * PROPAGATION, relief.advance()).await.is_err());

        drop(resume);

        relief.advance().await;
        assert!(!relief.is_settled());
        relief.advance().await;
        assert!(relief.is_settled());
    }
}
