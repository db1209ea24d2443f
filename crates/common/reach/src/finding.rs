//! The result of the questions about a request.

use crate::Judgement;

/// The entry in a result whose client has lost messages in the last attempt of its search.
pub const INTERRUPTED: &str =
    "nodes may be missing: the client lost messages from its broker during the discovery";

/// The result of an inquiry.
#[derive(Debug)]
pub enum Finding {
    /// Gateways answered.
    Judged(Box<Judgement>),
    /// No gateway answered.
    Unanswered(Silence),
    /// No region can change the result, or the user has interrupted the command.
    Unneeded,
}

/// The reason why no gateway answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Silence {
    /// The configuration turns the question off.
    TurnedOff,
    /// The broker denies the subjects to this client.
    Denied,
    /// The broker reports that no connection has subscribed to the question.
    NoSubscriber,
    /// A connection has subscribed to exactly the question, so it is that of a gateway.
    GatewayHangs,
    /// A connection has subscribed, but it may be that of a tool that listens to all subjects.
    TimedOut,
    /// The client has lost messages, so replies of nodes may be missing too.
    Interrupted,
}
