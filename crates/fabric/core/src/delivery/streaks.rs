//! Recognises requests that many nodes are answering, so that their replies can wait for each other.
//!
//! A frame costs both gateways several times as much as a further reply in it. But the replies of an
//! ordinary fleet arrive too slowly to meet by themselves.

use std::time::Duration;

use super::request_batches::WINDOW;
use crate::model::hash;

/// The number of replies to a request that never wait.
const PROMPT_REPLIES: u32 = 16;
/// The wait grows by this time with each reply, from [`WINDOW`] on, so a small job hardly takes longer.
const WAIT_PER_REPLY: Duration = Duration::from_micros(100);
/// The longest wait. A longer pause between two replies ends their streak.
const WAIT_MAX: Duration = Duration::from_millis(25);
/// Limit on the streaks. A further one replaces the shortest.
const STREAKS_MAX: usize = 32;

/// The requests whose replies are arriving in close succession.
#[derive(Debug, Default)]
pub(crate) struct Streaks(Vec<Streak>);

#[derive(Debug)]
struct Streak {
    /// The hash of the request's id.
    request: u64,
    replies: u32,
    latest: Duration,
}

impl Streaks {
    /// Counts a reply. Returns how long its batch should wait for further ones, if at all.
    pub(crate) fn on_reply(&mut self, request: &str, now: Duration) -> Option<Duration> {
        let request = hash::quick(request.as_bytes());
        self.0.retain(|streak| now <= streak.latest + WAIT_MAX);
        let Some(streak) = self.0.iter_mut().find(|streak| streak.request == request) else {
            self.begin(Streak { request, replies: 1, latest: now });
            return None;
        };
        streak.replies = streak.replies.saturating_add(1);
        streak.latest = now;
        (streak.replies > PROMPT_REPLIES)
            .then(|| (WAIT_PER_REPLY * streak.replies).clamp(WINDOW, WAIT_MAX))
    }

    /// Ends a streak in which a reply has waited alone. Its client may be asking one node at a time.
    pub(crate) fn end(&mut self, request: &str) {
        let request = hash::quick(request.as_bytes());
        self.0.retain(|streak| streak.request != request);
    }

    fn begin(&mut self, streak: Streak) {
        if self.0.len() < STREAKS_MAX {
            self.0.push(streak);
        } else if let Some(shortest) = self.0.iter_mut().min_by_key(|other| other.replies) {
            *shortest = streak;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_begins_after_the_first_replies_and_ends_with_a_pause() {
        let mut streaks = Streaks::default();
        let waits = Vec::from_iter((0..1000).map(|_| streaks.on_reply("a", Duration::ZERO)));
        assert_eq!([waits[15], waits[16], waits[999]], [None, Some(WINDOW), Some(WAIT_MAX)]);
        assert_eq!(streaks.on_reply("a", WAIT_MAX * 2), None);
    }

    #[test]
    fn single_replies_neither_wait_nor_displace_a_streak() {
        let mut streaks = Streaks::default();
        assert!((0..PROMPT_REPLIES).all(|_| streaks.on_reply("a", Duration::ZERO).is_none()));
        assert!((0..100).all(|id| streaks.on_reply(&id.to_string(), Duration::ZERO).is_none()));
        assert!(streaks.on_reply("a", Duration::ZERO).is_some());
        assert_eq!(streaks.0.len(), STREAKS_MAX);
    }
}
