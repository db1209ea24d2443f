//! Follows work on nodes to its end, and keeps a fixed number of nodes at work: `req --wait`.
//!
//! A reply to `puppet runonce` only shows that the node has accepted the request. To learn whether the run
//! has succeeded, the client must poll the node until the run has ended. The reply to `shell run` comes at
//! the end, but reports success whatever the command's exit code was.
//!
//! | module | job |
//! |---|---|
//! | [`work`] | the two kinds of work, their limits, and their outputs |
//! | [`watch`] | follows one Puppet run, with the rule in [`crate::puppet_run`]. Pure |
//! | [`window`] | decides which node starts next, and when to poll which. Pure |
//! | [`driver`] | sends the window's requests, and passes it the replies |

mod driver;
mod result;
mod watch;
mod window;
mod work;

pub(crate) use driver::{Driver, End, Requests, Step};
pub(crate) use result::{NOTE, RESULT, ResultKind, WorkResult, missing_logs_warning};
pub(crate) use window::{Change, EarlierStart, Settings, StopAt, Tally, Window};
pub(crate) use work::{FollowedWork, RunLimits, avoid_splay};

#[cfg(test)]
mod tests;
