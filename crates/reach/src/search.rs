//! A broadcast discovery: how long to listen, and whether to repeat it.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::{Asker, Audience, Finding, Inquiry, Reply, Sent, Wanted};

/// The time without an answer after which windowed discovery ends. Choria uses the same value.
pub const WINDOW: Duration = Duration::from_millis(300);
/// The most pings of one search. A ping changes nothing, so one with an incomplete result is repeated.
const ATTEMPTS_MAX: usize = 3;
/// Limit on the timeout, because adding a longer one to a time could overflow.
const TIMEOUT_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// The state of a search, which lasts for all its pings.
#[derive(Debug)]
pub struct Search {
    inquiry: Inquiry,
    timeout: Duration,
    window: bool,
    attempts: usize,
    has_given_notice: bool,
    /// The end of the current ping's timeout.
    end: Duration,
    /// The named nodes that have not answered. If one list is empty, no region can add a node.
    awaited: Vec<BTreeSet<String>>,
    /// The senders and regions of the answers to the current ping. The driver limits their number.
    senders: BTreeSet<(String, Option<String>)>,
    /// The same for earlier pings. These nodes answer again, but are no duplicates.
    earlier: BTreeSet<(String, Option<String>)>,
}

/// The meaning of a reply for the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Heard {
    /// The reply belongs to the result.
    New,
    /// The node has already answered an earlier ping.
    Again,
}

/// The result of one ping.
#[derive(Debug)]
pub enum Outcome {
    /// The driver publishes the ping with a new id, and calls [`Search::repeat`].
    Repeat,
    /// The search is over.
    Done(Finding),
}

impl Search {
    /// Begins a search whose first ping has been published.
    pub fn new(asker: Asker, wanted: &Wanted<'_>, sent: Sent, now: Duration) -> Self {
        let timeout = wanted.timeout.min(TIMEOUT_MAX);
        let mut search = Self {
            timeout,
            window: wanted.window,
            attempts: 1,
            has_given_notice: false,
            end: sent.at + timeout,
            inquiry: Inquiry::new(asker, Audience::of_search(wanted), sent, now),
            awaited: named(wanted),
            senders: BTreeSet::new(),
            earlier: BTreeSet::new(),
        };
        search.inquiry.listen_until(search.end);
        search.check_awaited();
        search
    }

    /// Returns the inquiry, whose steps the driver follows until their end.
    pub fn inquiry(&mut self) -> &mut Inquiry {
        &mut self.inquiry
    }

    /// Handles a reply to the current ping.
    pub fn on_reply(&mut self, reply: Reply<'_>) -> Heard {
        let Some(sender) = reply.sender else { return Heard::New };
        if self.window {
            self.inquiry.listen_until(self.end.min(reply.at + WINDOW));
        }
        self.inquiry.on_reply(sender, reply.origin, reply.at);
        let node = (sender.to_owned(), reply.origin.map(|origin| origin.region.clone()));
        if self.earlier.contains(&node) {
            return Heard::Again;
        }
        self.senders.insert(node);
        for names in &mut self.awaited {
            names.remove(sender);
        }
        self.check_awaited();
        Heard::New
    }

    /// Notes that the client has lost its connection, or messages on it. The ping is then repeated,
    /// because no gateway counts the replies of local nodes.
    pub fn on_interruption(&mut self) {
        self.inquiry.on_interruption();
    }

    /// Returns, at most once, a line for the user about replies that arrive after the timeout.
    pub fn take_notice(&mut self) -> Option<String> {
        if self.has_given_notice {
            return None;
        }
        let notice = self.inquiry.notice()?;
        self.has_given_notice = true;
        Some(notice)
    }

    /// Ends the current ping.
    pub fn finish(&mut self) -> Outcome {
        let finding = self.inquiry.finish();
        let may_help = self.inquiry.is_interrupted()
            || matches!(&finding, Finding::Judged(judgement) if judgement.is_worth_repeating());
        if may_help && self.attempts < ATTEMPTS_MAX {
            Outcome::Repeat
        } else {
            Outcome::Done(finding)
        }
    }

    /// Continues with a repetition of the ping.
    pub fn repeat(&mut self, sent: Sent, now: Duration) {
        self.attempts += 1;
        self.end = sent.at + self.timeout;
        self.earlier.append(&mut self.senders);
        self.inquiry.repeat(sent, now);
        self.inquiry.listen_until(self.end);
    }

    fn check_awaited(&mut self) {
        if self.awaited.iter().any(BTreeSet::is_empty) {
            self.inquiry.set_unneeded();
        }
    }
}

/// Returns the lists of names outside which no node counts.
fn named(wanted: &Wanted<'_>) -> Vec<BTreeSet<String>> {
    let of_filter = wanted.filter.names().map(|names| names.iter().cloned().collect());
    let of_list =
        wanted.listed.map(|nodes| nodes.iter().map(|node| node.as_str().to_owned()).collect());
    of_filter.into_iter().chain(of_list).collect()
}

#[cfg(test)]
mod tests;
