//! Keeps a sliding window of requests open, for an action whose replies may be large.
//!
//! Fixed batches would each wait for their slowest node. A broker disconnects a subscriber that falls 64 MB behind,
//! so the window shrinks as the replies grow.

use std::time::Duration;

use antiphon_wire::Identity;
use tokio::time::Instant;

use super::Run;
use crate::connection::client::{Next, deadline};
use crate::connection::regions::ReplyOrigin;
use crate::discovery::Continue;
use crate::replies::results::RpcReply;
use crate::run::rpc::{CallError, Progress, WINDOW_MAX};

/// The size of the window before the first reply.
const WINDOW_AT_FIRST: usize = 100;
/// The smallest size to which large replies shrink it.
const WINDOW_MIN: usize = 25;
/// The bytes of replies that may be on their way at once, at the mean size so far.
const OPEN_BYTES: usize = 32 << 20;
/// The time for which replies are collected before their slots are filled. Those nodes then share a signature.
const ROUND: Duration = Duration::from_millis(50);

impl Run<'_, '_> {
    /// Sends the request to at most `size_max` nodes at a time, and passes each reply to `on_reply`.
    pub(in crate::run::rpc) async fn in_window(
        &mut self,
        size_max: usize,
        on_reply: &mut dyn FnMut(RpcReply, ReplyOrigin),
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<(), CallError> {
        let mut unsent = self.call.nodes.unwrap_or_default();
        // The nodes that hold a slot, each with its timeout.
        let mut open: Vec<(Identity, Instant)> = Vec::new();
        let (mut replies, mut bytes) = (0_usize, 0_usize);
        loop {
            let now = Instant::now();
            open.retain(|(node, until)| *until > now && self.awaits(node.as_str()));
            if !self.dispatcher.has_waiting_nodes() {
                if unsent.is_empty() && open.is_empty() {
                    return Ok(());
                }
                let size = bytes.checked_div(replies).map_or(WINDOW_AT_FIRST, |mean| {
                    (OPEN_BYTES / mean.max(1)).clamp(WINDOW_MIN, WINDOW_MAX)
                });
                let free = size.min(size_max).saturating_sub(open.len());
                let next;
                (next, unsent) = unsent.split_at(free.min(unsent.len()));
                self.dispatcher.add(next);
            }
            if self.dispatcher.has_waiting_nodes() {
                let group = self.send_next_group(progress).await?;
                let until = deadline(Instant::now(), self.call.timeout);
                open.extend(group.into_iter().map(|node| (node, until)));
            }
            let round_ends = Instant::now() + ROUND;
            loop {
                let next = self.exchange.next(round_ends).await?;
                if let Next::Answer { transport, .. } = &next {
                    (replies, bytes) =
                        (replies + 1, bytes.saturating_add(transport.payload().len()));
                }
                let end = self.read(next, progress);
                let results = &mut self.results;
                for (reply, origin) in results.replies.drain(..).zip(results.origins.drain(..)) {
                    on_reply(reply, origin);
                }
                match end {
                    Some(Continue::No) => return Ok(()),
                    Some(Continue::Yes) => break,
                    None => {}
                }
            }
        }
    }
}
