//! Follows work on nodes to its end, and keeps a fixed number of nodes at work: `req --wait`.
//!
//! A reply to `puppet runonce` only shows that the node has accepted the request. To learn whether the run
//! has succeeded, the client must poll the node until the run has ended. The reply to `shell run` comes at
//! the end, but reports success whatever the command's exit code was. A longer command needs `shell start`,
//! and polls like a Puppet run.
//!
//! | module | job |
//! |---|---|
//! | [`work`], [`watch`] | the interface for each kind of work |
//! | [`puppet`], [`shell`] | the kinds of work. Pure |
//! | [`window`] | decides which node starts next, and when to poll which. Pure |
//! | [`driver`] | sends the window's requests, and passes it the replies |

mod driver;
mod puppet;
mod result;
mod settings;
mod shell;
mod watch;
mod window;
mod work;

use antiphon_playbook::{ActionRules, FollowedKind};

pub(crate) use driver::{Driver, End, Requests, Step};
pub(crate) use result::{NodeResults, RESULT, ResultKind, WorkResult};
pub(crate) use settings::{RunLimits, Settings};
pub(crate) use window::{Change, EarlierStart, SILENCE_MAX, Tally, Window};
pub(crate) use work::FollowedWork;

/// Returns the work of an action, if it can be followed.
pub(crate) fn followed_work(agent: &str, action: &str) -> Option<&'static dyn FollowedWork> {
    Some(match ActionRules::of(agent, action).followed? {
        FollowedKind::PuppetRun => &puppet::PuppetRun,
        FollowedKind::ShellRun => &shell::run::ShellRun,
        FollowedKind::ShellStart => &shell::start::ShellStart,
    })
}

#[cfg(test)]
mod tests;
