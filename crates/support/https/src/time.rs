//! Time limits of requests.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use crate::error::Error;

/// The longest time limit that has an effect. Much longer ones would overflow the clock.
const LONGEST: Duration = Duration::from_secs(365 * 24 * 3600);

/// The time limit for a request and its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeLimit {
    /// For everything together, from the look-up of the name to the end of the answer.
    Whole(Duration),
    /// For everything up to the head of the answer, and again for each part of the body. Use it for
    /// downloads of any size.
    EachPart(Duration),
}

/// The time at which a step of a request must be complete.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    at: Instant,
    /// The limit that the deadline results from, for error messages.
    limit: Duration,
}

impl TimeLimit {
    /// Returns the deadline for the head of an answer to a request that begins now.
    pub(crate) fn for_head(self) -> Deadline {
        match self {
            Self::Whole(limit) | Self::EachPart(limit) => Deadline::after(limit),
        }
    }

    /// Returns the deadline for a part of the body that is read from now on. `head` is the deadline
    /// for the head.
    pub(crate) fn for_part(self, head: Deadline) -> Deadline {
        match self {
            Self::Whole(_) => head,
            Self::EachPart(limit) => Deadline::after(limit),
        }
    }
}

impl Deadline {
    pub(crate) fn after(limit: Duration) -> Self {
        Self { at: Instant::now() + limit.min(LONGEST), limit }
    }

    /// Returns the time that is left.
    pub(crate) fn left(self) -> Duration {
        self.at.saturating_duration_since(Instant::now())
    }

    /// Waits for a result until the deadline.
    pub(crate) async fn within<T>(
        self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let late = || Err(Error::new(format!("no answer within {:?}", self.limit)));
        timeout_at(self.at, work).await.unwrap_or_else(|_| late())
    }
}
