//! A broadcast discovery: which pings to send, how long to listen, and whether to repeat them.

mod companion;
mod recheck;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use antiphon_wire::reach::{Answer, Question, Scope};
use antiphon_wire::{Filter, RequestId};

use self::companion::Companion;
use self::recheck::Recheck;
use crate::audience::required_agent;
use crate::{
    Arrival, Asker, Audience, Dialogue, Finding, Inquiry, Ping, Reply, Sent, Silence, Step,
    Thoroughness, Wanted,
};

/// The time without an answer after which windowed discovery ends. Choria uses the same value.
pub const WINDOW: Duration = Duration::from_millis(300);
/// The most pings of one search. A ping changes nothing, so one with an incomplete result is repeated.
const ATTEMPTS_MAX: usize = 3;
/// Limit on the timeout, because adding a longer one to a time could overflow.
const TIMEOUT_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// The state of a search, which lasts for all its pings.
///
/// In each round, the driver publishes every [`Search::next_ping`], follows the steps of the [`Dialogue`]
/// until their end, and calls [`Search::finish`].
#[derive(Debug)]
pub struct Search {
    asker: Asker,
    scope: Scope,
    thoroughness: Thoroughness,
    inquiry: Inquiry,
    /// True if `inquiry` has nothing more to wait for in this round.
    has_ended: bool,
    companion: Option<Companion>,
    /// True if the companion has made the latest step.
    is_companions_turn: bool,
    /// True if the search is strict and has a filter.
    wants_companion: bool,
    /// True if both pings were repeated, because the companion's replies contradicted a list of nodes.
    has_repeated_for_lists: bool,
    recheck: Option<Recheck>,
    /// The pings of this round that the driver has not published yet; at most two.
    unsent: VecDeque<Ping>,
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
    /// The reply is to a [`Ping::Check`], so the node may not match.
    Alive,
}

/// The result of one round.
#[derive(Debug)]
pub enum Outcome {
    /// Another round follows.
    Repeat,
    /// The search is over.
    Done(Finding),
}

impl Search {
    /// Begins a search whose first [`Ping::Discovery`] has been published.
    pub fn new(asker: Asker, wanted: &Wanted<'_>, sent: Sent, now: Duration) -> Self {
        let timeout = wanted.timeout.min(TIMEOUT_MAX);
        let scope =
            Scope { collective: sent.collective.clone(), agent: required_agent(wanted.filter) };
        let audience = Audience::of_search(wanted);
        let is_strict = wanted.thoroughness == Thoroughness::Strict;
        let mut search = Self {
            timeout,
            // A window would end before the count of a slow region covers its nodes.
            window: wanted.window && !is_strict,
            attempts: 1,
            has_given_notice: false,
            end: sent.at + timeout,
            wants_companion: is_strict && audience == Audience::Selected,
            has_repeated_for_lists: false,
            inquiry: Inquiry::new(asker.clone(), audience, sent, now)
                .comparing(scope.clone(), wanted.thoroughness),
            has_ended: false,
            companion: None,
            is_companions_turn: false,
            recheck: None,
            unsent: VecDeque::new(),
            asker,
            scope,
            thoroughness: wanted.thoroughness,
            awaited: named(wanted),
            senders: BTreeSet::new(),
            earlier: BTreeSet::new(),
        };
        search.inquiry.listen_until(search.end);
        search.inquiry.allow_early_end();
        search.check_awaited();
        // Named nodes usually all answer, and the whole fleet then need not be asked.
        if search.wants_companion && search.awaited.is_empty() {
            search.unsent.push_back(search.companion_ping());
        }
        search
    }

    /// Returns the ping to publish now, with a new id. The driver then calls [`Search::on_sent`].
    pub fn next_ping(&self) -> Option<Ping> {
        self.unsent.front().cloned()
    }

    /// Notes that the next ping has been published.
    pub fn on_sent(&mut self, sent: Sent, now: Duration) {
        let ping = self.unsent.pop_front();
        if let Some(recheck) = &mut self.recheck {
            recheck.on_sent(sent.at, self.timeout, self.inquiry.patience());
        } else if ping == Some(Ping::Discovery) {
            self.repeat(sent, now);
        } else {
            self.accompany(sent, now);
        }
    }

    /// Handles a reply to a ping of the current round.
    pub fn on_reply(&mut self, reply: Reply<'_>) -> Heard {
        let Some(sender) = reply.sender else { return Heard::New };
        if let Some(recheck) = &mut self.recheck {
            recheck.on_reply(reply.origin);
            return Heard::Alive;
        }
        if let Some(companion) = &mut self.companion
            && reply.request == companion.inquiry.request()
        {
            companion.on_reply(sender, reply);
            return Heard::Alive;
        }
        if self.window && !self.has_ended {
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
        self.inquiries().for_each(Inquiry::on_interruption);
        self.recheck.iter_mut().for_each(Recheck::on_interruption);
    }

    /// Returns, at most once, a line for the user about replies that arrive after the timeout.
    pub fn take_notice(&mut self) -> Option<String> {
        if self.has_given_notice {
            return None;
        }
        let notice = self.inquiries().find_map(|inquiry| inquiry.notice())?;
        self.has_given_notice = true;
        Some(notice)
    }

    /// Ends the current round.
    pub fn finish(&mut self) -> Outcome {
        if self.inquiry.is_unneeded() {
            return Outcome::Done(Finding::Unneeded);
        }
        if let Some(recheck) = self.recheck.take() {
            return self.continue_recheck(recheck);
        }
        let mut finding = self.inquiry.finish();
        let mut may_help = self.inquiry.is_interrupted();
        let mut must_repeat_both = false;
        if let Finding::Judged(judgement) = &mut finding {
            if let Some(companion) = &mut self.companion {
                let found = self.senders.iter().chain(&self.earlier).map(|(node, _)| node.as_str());
                let found = found.collect();
                // A node that has stopped answers neither ping of another round. One that answers the
                // companion again has been there all the time, and does not match.
                if self.wants_companion && !self.has_repeated_for_lists {
                    must_repeat_both = companion.contradicts_lists(judgement, &found);
                    self.has_repeated_for_lists = must_repeat_both;
                }
                companion.complete(judgement, &found);
            } else {
                must_repeat_both = self.wants_companion || judgement.needs_companion();
            }
            may_help |= judgement.is_worth_repeating();
        }
        if must_repeat_both || (may_help && self.attempts < ATTEMPTS_MAX) {
            self.unsent.push_back(Ping::Discovery);
            if must_repeat_both || self.companion.is_some() {
                self.unsent.push_back(self.companion_ping());
            }
            return Outcome::Repeat;
        }
        match finding {
            Finding::Judged(judgement) => self.continue_recheck(Recheck::new(judgement)),
            Finding::Unanswered(_) | Finding::Unneeded => Outcome::Done(finding),
        }
    }

    fn continue_recheck(&mut self, recheck: Recheck) -> Outcome {
        let Some(ping) = recheck.next_ping() else {
            return Outcome::Done(Finding::Judged(recheck.finish()));
        };
        self.unsent.push_back(ping);
        self.recheck = Some(recheck);
        Outcome::Repeat
    }

    fn repeat(&mut self, sent: Sent, now: Duration) {
        self.attempts += 1;
        self.has_ended = false;
        self.end = sent.at + self.timeout;
        self.earlier.append(&mut self.senders);
        if self.unsent.is_empty() {
            self.inquiry.repeat(sent, now);
        } else {
            // A companion follows. A node that answers only that does not match, but only if the replies
            // to this very ping are whole.
            self.inquiry.restart(sent, now);
        }
        self.inquiry.listen_until(self.end);
    }

    /// Returns the ping for all nodes in the scope. It keeps the agent, because lists know the agents.
    fn companion_ping(&self) -> Ping {
        let agent = self.scope.agent.iter().map(ToString::to_string).collect();
        Ping::Check { filter: Filter { agent, ..Filter::default() }, federations: Vec::new() }
    }

    fn accompany(&mut self, sent: Sent, now: Duration) {
        let end = sent.at + self.timeout;
        let companion = if let Some(companion) = &mut self.companion {
            companion.repeat(sent, now);
            companion
        } else {
            let agent = self.scope.agent.as_ref().map(ToString::to_string);
            let audience = agent.map_or(Audience::All, Audience::WithAgent);
            let inquiry = Inquiry::new(self.asker.clone(), audience, sent, now);
            self.companion
                .insert(Companion::new(inquiry.comparing(self.scope.clone(), self.thoroughness)))
        };
        companion.inquiry.listen_until(end);
    }

    fn check_awaited(&mut self) {
        if self.awaited.iter().any(BTreeSet::is_empty) {
            self.set_unneeded();
        }
    }

    fn inquiries(&mut self) -> impl Iterator<Item = &mut Inquiry> {
        let companion = self.companion.as_mut().map(|companion| &mut companion.inquiry);
        std::iter::once(&mut self.inquiry).chain(companion)
    }
}

impl Dialogue for Search {
    fn step(&mut self, read_until: Duration) -> Step {
        if let Some(recheck) = &self.recheck {
            return recheck.step(read_until);
        }
        let own = if self.has_ended { Step::End } else { self.inquiry.step(read_until) };
        self.has_ended = own == Step::End;
        self.is_companions_turn = matches!(own, Step::WaitUntil(_) | Step::End);
        let Some(companion) = self.companion.as_mut().filter(|_| self.is_companions_turn) else {
            return own;
        };
        own.or_sooner(companion.step(read_until))
    }

    fn question(&mut self, now: Duration) -> Question {
        match &mut self.companion {
            Some(companion) if self.is_companions_turn => companion.inquiry.question(now),
            Some(_) | None => self.inquiry.question(now),
        }
    }

    fn on_answer(&mut self, request: &RequestId, answer: Answer, arrival: Arrival) {
        if let Some(inquiry) = self.inquiries().find(|inquiry| inquiry.request() == request) {
            inquiry.on_answer(request, answer, arrival);
        }
    }

    fn on_silence(&mut self, silence: Silence, now: Duration) {
        self.inquiries().for_each(|inquiry| inquiry.on_silence(silence, now));
        if silence == Silence::Denied {
            self.recheck.iter_mut().for_each(Recheck::on_denial);
        }
    }

    fn on_no_wildcard(&mut self) {
        self.inquiries().for_each(Inquiry::on_no_wildcard);
    }

    fn set_unneeded(&mut self) {
        self.inquiries().for_each(Inquiry::set_unneeded);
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
