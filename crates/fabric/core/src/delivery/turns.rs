//! The order of the frames that wait for one peer and one destination region.
//!
//! Flows share the link by bytes, with self-clocked fair queueing: each frame gets a *tag*, which is
//! its weight plus the tag of the previous frame of its flow, and the smallest tag leaves first. A
//! flow with nothing waiting starts at the tag that left last. The large requests of one caller count
//! as one flow, because a caller that sends a file to many nodes makes many requests.
//!
//! A small frame whose flow has nothing waiting is *express*: it leaves before all tagged frames.
//! Otherwise a ping would wait for one large frame of every other flow.

use std::collections::{BTreeMap, VecDeque, btree_map};

use super::queued::Queued;
use crate::model::{frame::Body, hash};

/// Largest weight of an express frame, in bytes. It fits a request with its certificate chain.
const EXPRESS_WEIGHT_MAX: u64 = 16 << 10;
/// Limit on the weight of express frames that pass one tagged frame. Further small frames get tags,
/// so that a flood of them cannot stop the others.
const EXPRESS_BYTES_MAX: u64 = 256 << 10;

/// The way in which a frame gets its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Service {
    /// It leaves before the backlog.
    Express,
    /// It leaves in turn with the other flows.
    Fair,
}

/// Waiting frames. [`Queues`](super::queue::Queues) limits them.
#[derive(Debug, Default)]
pub(super) struct Turns {
    express: VecDeque<Entry>,
    /// The other frames, by tag and number of arrival.
    tagged: BTreeMap<(u64, u64), Entry>,
    /// The flows and the callers that have frames here.
    shares: BTreeMap<u64, Share>,
    /// The tag of the frame that left last.
    clock: u64,
    arrivals: u64,
    /// The weight of the express frames that were added since a tagged frame left.
    express_bytes: u64,
}

#[derive(Debug)]
struct Entry {
    queued: Queued,
    /// The hash of the caller, for a large request.
    caller: Option<u64>,
}

#[derive(Debug, Default)]
struct Share {
    frames: usize,
    /// The tag of the latest frame.
    tag: u64,
}

impl Turns {
    pub(super) fn len(&self) -> usize {
        self.express.len() + self.tagged.len()
    }

    pub(super) fn push(&mut self, queued: Queued) {
        let weight = queued.weight;
        let entry = Entry { caller: large_request_caller(&queued), queued };
        let is_express = weight <= EXPRESS_WEIGHT_MAX
            && self.express_bytes + weight <= EXPRESS_BYTES_MAX
            && !entry.queued.frame.has_event()
            && !self.shares.contains_key(&entry.queued.frame.end.flow);
        let tag = if is_express {
            self.clock
        } else {
            let latest = entry.shares().filter_map(|key| Some(self.shares.get(&key)?.tag));
            latest.fold(self.clock, u64::max) + weight
        };
        for key in entry.shares() {
            let share = self.shares.entry(key).or_default();
            share.frames += 1;
            share.tag = tag;
        }
        if is_express {
            self.express_bytes += weight;
            self.express.push_back(entry);
        } else {
            self.arrivals += 1;
            self.tagged.insert((tag, self.arrivals), entry);
        }
    }

    /// Returns the frame that [`Turns::pop`] would take out.
    pub(super) fn peek(&self) -> Option<(&Queued, Service)> {
        let express = self.express.front().map(|entry| (&entry.queued, Service::Express));
        express.or_else(|| Some((&self.tagged.first_key_value()?.1.queued, Service::Fair)))
    }

    pub(super) fn has_express(&self) -> bool {
        !self.express.is_empty()
    }

    pub(super) fn pop(&mut self) -> Option<Queued> {
        if let Some(entry) = self.express.pop_front() {
            return Some(self.leave(entry));
        }
        let ((tag, _), entry) = self.tagged.pop_first()?;
        self.clock = tag;
        self.express_bytes = 0;
        Some(self.leave(entry))
    }

    /// Returns the bytes that the flow with the longest backlog has waiting, as far as tags show it.
    pub(super) fn longest_backlog(&self) -> u64 {
        self.tagged.last_key_value().map_or(0, |((tag, _), _)| tag - self.clock)
    }

    /// Returns the bytes that a flow has waiting, as far as tags show it.
    pub(super) fn backlog_of(&self, flow: u64) -> u64 {
        self.shares.get(&flow).map_or(0, |share| share.tag.saturating_sub(self.clock))
    }

    /// Takes out the frame that would leave last.
    pub(super) fn pop_last(&mut self) -> Option<Queued> {
        let Some(((tag, _), entry)) = self.tagged.pop_last() else {
            return self.express.pop_back().map(|entry| self.leave(entry));
        };
        // The flow is not charged for a frame that it could not send.
        for key in entry.shares() {
            self.shares.entry(key).and_modify(|share| share.tag = tag - entry.queued.weight);
        }
        Some(self.leave(entry))
    }

    /// Takes out the frames that match, in order.
    pub(super) fn extract(&mut self, matches: impl Fn(&Queued) -> bool) -> Vec<Queued> {
        if !self.iter().any(&matches) {
            return Vec::new();
        }
        let (mut taken, express): (VecDeque<_>, _) =
            self.express.drain(..).partition(|entry| matches(&entry.queued));
        self.express = express;
        for (key, entry) in std::mem::take(&mut self.tagged) {
            if matches(&entry.queued) {
                taken.push_back(entry);
            } else {
                self.tagged.insert(key, entry);
            }
        }
        taken.into_iter().map(|entry| self.leave(entry)).collect()
    }

    /// Returns the frames in the order in which they would leave.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Queued> {
        self.express.iter().chain(self.tagged.values()).map(|entry| &entry.queued)
    }

    /// Returns the frames that are not express, beginning with the one that would leave last.
    pub(super) fn backlog_mut(&mut self) -> impl Iterator<Item = &mut Queued> {
        self.tagged.values_mut().rev().map(|entry| &mut entry.queued)
    }

    /// Returns the frames in the order in which they would leave.
    pub(super) fn into_frames(self) -> impl Iterator<Item = Queued> {
        self.express.into_iter().chain(self.tagged.into_values()).map(|entry| entry.queued)
    }

    fn leave(&mut self, entry: Entry) -> Queued {
        for key in entry.shares() {
            if let btree_map::Entry::Occupied(mut share) = self.shares.entry(key) {
                share.get_mut().frames -= 1;
                if share.get().frames == 0 {
                    share.remove();
                }
            }
        }
        if self.len() == 0 {
            self.express_bytes = 0;
        }
        entry.queued
    }
}

impl Entry {
    /// Returns the keys of the shares that this frame is charged to.
    fn shares(&self) -> impl Iterator<Item = u64> + use<> {
        std::iter::once(self.queued.frame.end.flow).chain(self.caller)
    }
}

/// Returns a hash of the caller if the frame is a large request. A reply subject begins with
/// `<collective>.reply.<caller hash>`, so the payload need not be parsed.
fn large_request_caller(queued: &Queued) -> Option<u64> {
    let end = &queued.frame.end;
    let Body::Request(request) = &end.body else { return None };
    if queued.weight <= EXPRESS_WEIGHT_MAX {
        return None;
    }
    let caller = request.reply_to.split('.').nth(2)?;
    Some(hash::fnv1a_of(&[end.creator.region.as_str().as_bytes(), b" ", caller.as_bytes()]))
}

#[cfg(test)]
mod tests;
