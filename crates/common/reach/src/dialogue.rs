//! The interface between the state machines and their drivers.

use std::time::Duration;

use antiphon_wire::RequestId;
use antiphon_wire::reach::{Answer, Question};

use crate::Silence;

/// The next thing that the driver does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Publish [`Dialogue::question`].
    Ask,
    /// Publish on a similar subject, to find out who ignores the questions. If the broker has no
    /// subscriber for it, call [`Dialogue::on_no_wildcard`].
    TestForWildcard,
    /// Wait for a message, at most until this time.
    WaitUntil(Duration),
    /// Stop listening, and take the result.
    End,
}

impl Step {
    /// Returns the step that is due first. If both are due now, it is this one.
    pub(crate) fn or_sooner(self, other: Self) -> Self {
        match (self, other) {
            (Self::WaitUntil(own), Self::WaitUntil(other)) => Self::WaitUntil(own.min(other)),
            (Self::Ask | Self::TestForWildcard, _) | (_, Self::End) => self,
            (Self::WaitUntil(_) | Self::End, _) => other,
        }
    }
}

/// The time at which an answer has arrived.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// The time on the driver's clock.
    pub at: Duration,
    /// The client's wall clock, in seconds since 1970-01-01 UTC.
    pub unix: u64,
}

/// A state machine that asks the gateways on the client's broker.
pub trait Dialogue: Send {
    /// Returns what to do next. `read_until` is the time up to which the driver has passed on all
    /// messages. Call this again after each step and each message.
    fn step(&mut self, read_until: Duration) -> Step;

    /// Returns the question to publish now.
    fn question(&mut self, now: Duration) -> Question;

    /// Handles a gateway's answer about a request.
    fn on_answer(&mut self, request: &RequestId, answer: Answer, arrival: Arrival);

    /// Handles the broker's report that the latest question will get no answer.
    fn on_silence(&mut self, silence: Silence, now: Duration);

    /// Notes that a gateway ignores the questions, and not a tool that listens to all subjects.
    fn on_no_wildcard(&mut self);

    /// Ends the questions, because no region can change the result.
    fn set_unneeded(&mut self);
}
