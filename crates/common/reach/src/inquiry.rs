//! The questions about one request: when to ask, and when to stop waiting.
//!
//! The client asks while it listens for nodes, so a healthy fabric costs no time. It asks early, until
//! the receipts are in, because a gateway may restart and forget them. It asks once more just before
//! the end, because a gateway may have been lost in the meantime.

mod attempt;
mod early_end;

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_text::human;
use antiphon_text::printable::clean_line;
use antiphon_wire::RequestId;
use antiphon_wire::reach::{Answer, Question, ReachQuestion, Scope, SenderHash};

use self::attempt::{Attempt, DOUBT_WAIT, FIRST_ANSWER_WAIT, LEAD, OVERTIME_MAX};
use self::early_end::EarlyEndState;
use crate::answers::Received;
use crate::arrivals::Arrivals;
use crate::judge::ClientObservations;
use crate::known::{ExpectedRepliers, KnownNodes};
use crate::{
    Arrival, Asker, Audience, Dialogue, Finding, Gateways, Judgement, Origin, Sent, Silence, Step,
    Thoroughness, WINDOW,
};

/// The time after the first question from which a beacon shows that a silent gateway is alive.
const MUTE_AFTER: Duration = Duration::from_millis(250);
/// The time after the end of listening that passes without a word to the user.
const NOTICE_AFTER: Duration = Duration::from_millis(500);
/// The time after the end of listening for the tally of a region that is in doubt in any case. It is
/// short, because only names depend on it, and a region without a list sends none.
const TALLY_WAIT: Duration = Duration::from_secs(1);
/// Limit on the regions that replies can name, because the names are not verified.
const REGIONS_MAX: usize = 16_384;

/// The state of the questions about a request, and about its repetitions.
#[derive(Debug)]
pub struct Inquiry {
    asker: Asker,
    observed: ClientObservations,
    has_tested_for_wildcard: bool,
    /// The meaning of a question that gets no response at all.
    timeout_cause: Silence,
    /// True if no region can change the result any more.
    is_unneeded: bool,
    /// True if gateways have answered about an earlier attempt.
    has_judged: bool,
    /// The regions whose replies keep the client listening.
    overdue: BTreeSet<String>,
    attempt: Attempt,
    /// The comparison with the regions' lists, if the request is a search.
    known: Option<KnownNodes>,
    early_end: EarlyEndState,
}

impl Inquiry {
    /// Begins the questions about a request that has been published.
    pub fn new(asker: Asker, audience: Audience, sent: Sent, now: Duration) -> Self {
        Self {
            observed: ClientObservations {
                audience,
                kind: sent.kind,
                sent_at: sent.at,
                allow_missing: asker.allow_missing.clone(),
                ttl: asker.ttl,
                is_federated: !asker.federations.is_empty(),
                ..ClientObservations::default()
            },
            has_tested_for_wildcard: false,
            timeout_cause: Silence::TimedOut,
            is_unneeded: false,
            has_judged: false,
            overdue: BTreeSet::new(),
            attempt: Attempt::new(&asker, sent, now),
            asker,
            known: None,
            early_end: EarlyEndState::Off,
        }
    }

    /// Returns the inquiry, which now also compares the replies with the known nodes in a scope.
    pub(crate) fn comparing(mut self, scope: Scope, thoroughness: Thoroughness) -> Self {
        let is_filtered = self.observed.audience == Audience::Selected;
        let expected = if is_filtered { ExpectedRepliers::Matching } else { ExpectedRepliers::All };
        self.known = Some(KnownNodes::new(scope, expected, thoroughness));
        self.observed.is_strict = thoroughness == Thoroughness::Strict;
        self
    }

    /// Lets a search end once every node that got it has answered. With a filter, silence is an answer too.
    /// Nodes behind a Federation Broker are in no list.
    pub(crate) fn allow_early_end(&mut self) {
        if self.observed.audience != Audience::Selected && !self.observed.is_federated {
            self.early_end = EarlyEndState::Possible;
            self.attempt.answers.uses_early_tallies = true;
        }
    }

    /// Continues with a repetition of the request. The replies so far still count, except for those
    /// of regions in doubt, whose other replies may have been swallowed.
    pub(crate) fn repeat(&mut self, sent: Sent, now: Duration) {
        let judgement = self.judge();
        for missing in judgement.missing().regions {
            self.observed.answered.remove(&missing.region);
        }
        if self.attempt.is_interrupted {
            self.observed.answered.clear();
            self.observed.has_local_reply = false;
        }
        self.observed.whole.extend(judgement.whole_regions());
        self.observed.arrivals = Arrivals::default();
        self.overdue.clear();
        self.attempt = Attempt::new(&self.asker, sent, now);
        self.has_tested_for_wildcard = false;
        self.known.iter_mut().for_each(KnownNodes::on_discovery_repeated);
    }

    /// Continues with a repetition of the request, for which no earlier reply counts.
    pub(crate) fn restart(&mut self, sent: Sent, now: Duration) {
        self.repeat(sent, now);
        self.observed.answered.clear();
        self.observed.whole.clear();
        self.observed.has_local_reply = false;
        self.known.iter_mut().for_each(KnownNodes::forget_replies);
    }

    /// Sets the time until which the client listens for nodes in any case.
    pub(crate) fn listen_until(&mut self, until: Duration) {
        let attempt = &mut self.attempt;
        attempt.is_search = true;
        if until == attempt.listen_until {
            return;
        }
        if until > attempt.listen_until {
            attempt.answers.counts_from = attempt.asked.len();
        }
        attempt.listen_until = until;
        attempt.review_at = attempt.review_at.min(until.saturating_sub(LEAD));
        if attempt.must_schedule_counts() {
            attempt.review_at = attempt.review_at.min(attempt.next_poll(attempt.began));
        }
    }

    pub(crate) fn on_interruption(&mut self) {
        self.attempt.is_interrupted = true;
    }

    /// Returns true if the client may have lost replies that it needs.
    pub(crate) fn is_interrupted(&self) -> bool {
        self.attempt.is_interrupted && !self.is_unneeded
    }

    /// Returns a line for the user if replies keep the client listening beyond its timeout.
    pub(crate) fn notice(&self) -> Option<String> {
        let first = clean_line(self.overdue.first()?);
        let regions = match self.overdue.len() {
            1 => format!("region {first}"),
            count => format!("{count} regions"),
        };
        Some(format!(
            "replies from {regions} are still arriving: waiting up to {}",
            human::span(OVERTIME_MAX)
        ))
    }

    /// Returns true if no region can change the result any more.
    pub(crate) fn is_unneeded(&self) -> bool {
        self.is_unneeded
    }

    /// Returns the id of the current attempt.
    pub(crate) fn request(&self) -> &RequestId {
        &self.attempt.sent.id
    }

    /// Returns the time in which a message may be expected from the farthest region.
    pub(crate) fn patience(&self) -> Duration {
        self.attempt.patience()
    }

    /// Notes the reply of a node, with the region that a gateway has put on it.
    pub(crate) fn on_reply(&mut self, sender: &str, origin: Option<&Origin>, at: Duration) {
        let sender = SenderHash::of(sender);
        if let Some(known) = &mut self.known
            && known.on_reply(sender, origin.map(|origin| origin.region.as_str()), at)
            && self.early_end.count_down_expected_replies()
        {
            self.attempt.review_at = at;
        }
        let Some(origin) = origin else {
            self.observed.has_local_reply = true;
            return;
        };
        if self.observed.answered.len() < REGIONS_MAX {
            self.observed.answered.insert(origin.region.clone());
        }
        self.observed.arrivals.add(origin, sender, at);
    }

    /// Ends the questions about the current request id, and returns their result.
    pub fn finish(&mut self) -> Finding {
        if self.is_unneeded {
            return Finding::Unneeded;
        }
        if self.early_end != EarlyEndState::Proven {
            self.give_up_early_end();
        }
        let as_of = self.attempt.answers.as_of();
        if as_of.is_none() && !self.has_judged {
            if self.attempt.is_interrupted {
                return Finding::Unanswered(Silence::Interrupted);
            }
            return Finding::Unanswered(self.attempt.silence.unwrap_or(self.timeout_cause));
        }
        let mut judgement = self.judge();
        self.has_judged = true;
        if let Some(known) = &self.known {
            judgement.compare_with(known);
        }
        if self.attempt.is_interrupted {
            judgement.add_interruption();
        } else if !self.attempt.is_final(as_of)
            && self.early_end != EarlyEndState::Proven
            && !judgement.has_mute_gateway()
        {
            judgement.add_unknown("the gateways have stopped answering");
        }
        Finding::Judged(Box::new(judgement))
    }

    fn review(&mut self, now: Duration) -> Step {
        let cannot_ask = matches!(self.attempt.silence, Some(Silence::TurnedOff | Silence::Denied));
        if self.is_unneeded || cannot_ask || self.attempt.is_interrupted {
            let end = self.attempt.listen_until;
            // All named nodes have answered, but a second region may have a node of the same name.
            if self.is_unneeded && self.attempt.silence.is_none() && now < end {
                if self.attempt.asked.is_empty() {
                    return Step::Ask;
                }
                if self.attempt.answers.show_single_region() {
                    return Step::End;
                }
            }
            return if now < end { Step::WaitUntil(end) } else { Step::End };
        }
        let early = self.advance_early_end(now);
        if self.early_end == EarlyEndState::Proven {
            return Step::End;
        }
        let judgement = self.judge();
        self.attempt.follow_delays(&judgement, now);
        let regions = self.review_regions(&judgement, now);
        let step = regions.or_sooner(self.review_nodes(&judgement, now)).or_sooner(early);
        // A reminder is needed only while something else keeps the client waiting.
        match self.attempt.next_reminder().filter(|_| matches!(step, Step::WaitUntil(_))) {
            Some(due) if due <= now => Step::Ask,
            Some(due) => step.or_sooner(Step::WaitUntil(due)),
            None => step,
        }
    }

    /// Returns the next step for the names of missed nodes, and for known nodes that answer late.
    fn review_nodes(&mut self, judgement: &Judgement, now: Duration) -> Step {
        let attempt = &self.attempt;
        let Some(known) = &mut self.known else { return Step::End };
        let is_over = attempt.silence.is_some() || now >= attempt.end() + OVERTIME_MAX;
        // Before the last question, most silent nodes are only about to answer.
        if is_over || !attempt.has_final_response() {
            return Step::End;
        }
        let awaits_replies = attempt.awaits_replies(judgement, &self.observed.arrivals, now);
        let awaited = if awaits_replies { judgement.awaited_regions() } else { BTreeSet::new() };
        let list_reports = judgement.list_reports();
        known.start_fetching_missing_names(&list_reports, &awaited, attempt.patience(), now);
        let awaits_tally =
            known.awaits_node_list_tally(&list_reports) && now < attempt.end() + TALLY_WAIT;
        let poll = awaits_tally.then(|| attempt.next_poll(attempt.end()));
        match known.next_names_question_at().into_iter().chain(poll).min() {
            Some(due) if due <= now => Step::Ask,
            Some(due) => Step::WaitUntil(due),
            None => {
                let until = known.last_new_reply_at().map(|latest| latest + WINDOW);
                until.filter(|until| now < *until).map_or(Step::End, Step::WaitUntil)
            }
        }
    }

    /// Returns the next step for the receipts and counts of the regions.
    fn review_regions(&mut self, judgement: &Judgement, now: Duration) -> Step {
        let attempt = &self.attempt;
        let end = attempt.end();
        let may_improve = attempt.may_improve(judgement, now);
        let final_question = attempt.asked.iter().find(|asked| attempt.is_final(Some(**asked)));
        let has_gateway =
            self.asker.gateways == Gateways::Expected || attempt.answers.as_of().is_some();
        let awaits_response = has_gateway
            && !attempt.has_final_response()
            && final_question.is_none_or(|asked| now < *asked + DOUBT_WAIT);
        let awaits_replies = attempt.awaits_replies(judgement, &self.observed.arrivals, now);
        if now >= end + NOTICE_AFTER {
            self.overdue = judgement.awaited_regions();
        }
        if now >= end && !may_improve && !awaits_response && !awaits_replies {
            return Step::End;
        }
        let has_asked_last = final_question.is_some();
        let last_question = (!has_asked_last).then(|| end.saturating_sub(LEAD));
        let is_open =
            may_improve || attempt.must_schedule_counts() || (has_asked_last && awaits_response);
        let poll = if has_asked_last && awaits_replies && !awaits_response {
            // A count that has just missed the last question must not cost a long pause.
            Some(attempt.next_poll(end))
        } else {
            is_open.then(|| attempt.next_poll(attempt.began))
        };
        match last_question.into_iter().chain(poll).min() {
            Some(due) if due <= now => Step::Ask,
            Some(due) if now >= end || due < end => Step::WaitUntil(due),
            Some(_) | None => Step::WaitUntil(end),
        }
    }

    fn judge(&mut self) -> Judgement {
        let Attempt { answers, sent, .. } = &self.attempt;
        // A gateway that sends beacons while it ignores questions is alive, but denied the subjects.
        // It may also have been busy, so this counts only in a repetition.
        let mute = answers.silent_siblings().find(|sibling| {
            self.has_judged && answers.alive_but_silent_for(sibling) > Some(MUTE_AFTER)
        });
        self.observed.mute_gateway = mute.map(|sibling| sibling.gateway.clone());
        let judgement = Judgement::new(answers, &self.observed, sent.messages);
        if let Some(known) = &mut self.known {
            known.store_tallies(&judgement.list_reports());
        }
        judgement
    }

    fn is_ignored(&self, now: Duration) -> bool {
        let Attempt { answers, silence, began, .. } = &self.attempt;
        answers.as_of().is_none() && silence.is_none() && now >= *began + FIRST_ANSWER_WAIT / 2
    }
}

impl Dialogue for Inquiry {
    fn step(&mut self, read_until: Duration) -> Step {
        if read_until < self.attempt.review_at {
            return Step::WaitUntil(self.attempt.review_at);
        }
        let step = self.review(read_until);
        if let Step::WaitUntil(time) = step {
            self.attempt.review_at = time;
        }
        if step == Step::Ask && self.is_ignored(read_until) && !self.has_tested_for_wildcard {
            self.has_tested_for_wildcard = true;
            return Step::TestForWildcard;
        }
        step
    }

    fn question(&mut self, now: Duration) -> Question {
        let attempt = &mut self.attempt;
        let for_names = self
            .known
            .as_mut()
            .and_then(|known| known.take_due_names_question(&attempt.sent.id, now));
        if let Some(question) = for_names {
            return Question::Names(question);
        }
        let sequence = u32::try_from(attempt.asked.len()).unwrap_or(u32::MAX);
        attempt.asked.push(now);
        attempt.announced = attempt.listen_time();
        Question::Reach(ReachQuestion {
            sequence,
            request: attempt.sent.id.clone(),
            collective: attempt.sent.collective.clone(),
            listen_ms: attempt
                .announced
                .map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX)),
            intent: self.asker.intent.clone(),
            wanted_agent: self.observed.audience.agent().map(str::to_owned),
            federations: self.asker.federations.clone(),
            scope: self.known.as_ref().map(|known| known.scope().clone()),
            reads_zlib: true,
            wants_attendance: self.early_end.wants_attendance(),
        })
    }

    fn on_answer(&mut self, request: &RequestId, answer: Answer, arrival: Arrival) {
        let attempt = &mut self.attempt;
        if *request != attempt.sent.id {
            return;
        }
        match answer {
            Answer::Reach(answer) => {
                let Some(asked) = attempt.asked.get(answer.sequence as usize) else { return };
                attempt.answers.add(Received { answer, asked: *asked, unix: arrival.unix });
                attempt.silence = None;
            }
            Answer::Names(answer) => {
                let Some(known) = &mut self.known else { return };
                known.on_names_answer(answer, arrival.at);
            }
        }
        attempt.review_at = arrival.at;
    }

    fn on_silence(&mut self, silence: Silence, now: Duration) {
        self.attempt.silence = Some(silence);
        self.attempt.review_at = now;
    }

    fn on_no_wildcard(&mut self) {
        self.timeout_cause = Silence::GatewayHangs;
        self.asker.gateways = Gateways::Expected;
    }

    fn set_unneeded(&mut self) {
        self.is_unneeded = true;
        self.attempt.review_at = Duration::ZERO;
    }
}
