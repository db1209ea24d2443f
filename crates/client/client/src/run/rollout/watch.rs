//! The interface through which the window follows work that a node has accepted.

use std::fmt::Debug;
use std::time::Duration;

use serde_json::Value;

use super::result::{ResultKind, WorkResult};
use super::settings::Settings;
use crate::job::Acceptance;
use crate::replies::results::RpcReply;

/// The number of polls in a row that may fail before the result counts as unknown. Polls get lost, and the
/// work may restart Choria's server.
pub(super) const ATTEMPTS: u8 = 3;
/// The shortest pause between two polls.
pub(super) const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest pause between two polls.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The knowledge about the work on one node, from poll to poll. All times are on the client's clock.
pub(crate) trait Watch: Debug + Send + Sync {
    /// Returns the facts with which a later command can continue to follow the work.
    fn acceptance(&self) -> Acceptance;

    fn next_poll(&self) -> Poll;

    /// Returns the time at which the next poll is due.
    fn next_poll_at(&self, now: Duration, settings: &Settings) -> Duration;

    /// Returns the time by which the work must have ended.
    fn deadline(&self, settings: &Settings) -> Duration;

    /// Returns true if work that an earlier command has started needs a slot until a poll shows its state.
    fn may_be_at_work(&self, now: Duration, settings: &Settings) -> bool {
        now < self.deadline(settings)
    }

    /// Returns the time to wait for the reply to the next poll, which is at most the usual one.
    fn poll_timeout(&self, usual: Duration) -> Duration {
        usual
    }

    /// Handles the reply to the poll that was sent at `polled_at`.
    fn on_reply(
        &mut self,
        reply: &RpcReply,
        polled_at: Duration,
        settings: &Settings,
    ) -> PollOutcome;

    /// Handles a poll without a usable reply. `what_happened` follows the name of its action in a message.
    fn on_failure(
        &mut self,
        what_happened: &str,
        polled_at: Duration,
        settings: &Settings,
    ) -> PollOutcome;

    /// Returns a result with the outputs that are known so far.
    fn result(&self, kind: ResultKind, message: &str) -> WorkResult;
}

/// A request to the agent that has started the work. Nodes with equal polls share one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Poll {
    pub(super) action: &'static str,
    pub(super) inputs: Value,
}

/// The conclusion from one poll.
#[derive(Debug, PartialEq)]
pub(crate) enum PollOutcome {
    /// The work is in progress, or may still begin.
    Running,
    /// The work has ended, but its result needs another poll, which is due at once.
    PollAgain,
    /// The poll has failed, which shows nothing yet.
    Inconclusive,
    /// Several polls in a row have failed. The work may still be in progress.
    Lost(WorkResult),
    /// The work may still be in progress, but further polls would show nothing.
    Untraceable(WorkResult),
    /// The work is still in progress at its time limit, and must keep its slot.
    Overdue(WorkResult),
    Ended(WorkResult),
}

/// Returns the pause before the next request to a node that has been at work for some time.
///
/// A poll costs Choria's Puppet agent about two seconds of CPU time, but a slot stays unused until a poll has
/// shown the end of its run. So the pause grows quickly to about ten seconds, and then slowly.
pub(super) fn pause_after(elapsed: Duration) -> Duration {
    (elapsed / 2).min(Duration::from_secs(10) + elapsed / 30).clamp(PAUSE_MIN, PAUSE_MAX)
}
