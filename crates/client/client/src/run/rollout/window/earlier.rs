//! Takes over the nodes that earlier commands have started.

use std::time::Duration;

use antiphon_wire::Identity;

use super::Window;
use super::node::{Node, Phase};
use crate::job::Start;
use crate::run::rollout::result::{ResultKind, WorkResult};

/// A node that an earlier command has started, and whose result is not known.
#[derive(Clone, Debug)]
pub(crate) struct EarlierStart {
    pub(crate) node: Identity,
    pub(crate) start: Start,
    /// True if that command has given up on the node, so that it counts as a failure.
    pub(crate) is_silent: bool,
}

impl Window {
    /// Follows a node that an earlier command has started.
    pub(crate) fn resume(&mut self, earlier: EarlierStart, now: Duration) {
        let EarlierStart { node: name, start, is_silent } = earlier;
        // The clock may have been set back since.
        let time = |milliseconds| Duration::from_millis(milliseconds).min(now);
        let (sent_at, last_reply) = (time(start.sent_ms), start.last_reply_ms.map(time));
        let watch = start.acceptance.and_then(|it| self.settings.work.watch(sent_at, it));
        let unknown = |message| Some(WorkResult::new(ResultKind::Unknown, message));
        let node = match (watch, last_reply) {
            (Some(watch), _) => Node {
                holds_slot: watch.may_be_at_work(now, &self.settings),
                result: is_silent.then(|| watch.result(ResultKind::Unknown, "not fetched yet")),
                is_unchecked: true,
                // A command that was killed has not stored the time. Its node may have replied until then.
                last_reply: last_reply.or(Some(if is_silent { sent_at } else { now })),
                timer: Some(now),
                ..Node::new(Phase::Followed { watch, polled_at: None })
            },
            // The node has replied at the end of its work, so it needs no slot.
            (None, Some(_)) => Node {
                result: unknown("the reply had no result"),
                last_reply,
                ..Node::new(Phase::Over)
            },
            // Without the node's reply, no poll could tell this work from any other.
            (None, None) => Node {
                holds_slot: now < self.slot_deadline(sent_at),
                result: unknown("no reply to the request of an earlier run"),
                timer: Some(self.slot_deadline(sent_at)),
                ..Node::new(Phase::Untraceable)
            },
        };
        self.insert(name, Node { sent_at, ..node });
    }
}
