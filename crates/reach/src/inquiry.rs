//! The questions about one request: when to ask, and when to stop waiting.
//!
//! The client asks while it listens for nodes, so a healthy fabric costs no time. It asks early, until
//! the receipts are in, because a gateway may restart and forget them. It asks once more just before
//! the end, because a gateway may have been lost in the meantime.

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_wire::reach::{ReachAnswer, ReachQuestion};

use crate::answers::{Answers, Received};
use crate::judge::{Judgement, Observed, Remedy, judge};
use crate::{Asker, Audience, Finding, Gateways, Origin, Sent, Silence};

/// The pause before the first question. Each further one is twice as long, up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// The time by which the last question precedes the end of listening.
const LEAD: Duration = Duration::from_millis(100);
/// The time that a gateway has for its first answer.
const FIRST_ANSWER_WAIT: Duration = Duration::from_millis(1500);
/// The least time after the end of listening in which a doubt may be resolved.
const DOUBT_WAIT: Duration = Duration::from_secs(3);
/// The time after the first question from which a beacon shows that a silent gateway is alive.
const MUTE_AFTER: Duration = Duration::from_millis(250);
/// Limit on the regions that replies can name, because the names are not verified.
const REGIONS_MAX: usize = 16_384;

/// The next thing that the driver of an inquiry does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Publish [`Inquiry::question`].
    Ask,
    /// Publish on a similar subject, to find out who ignores the questions. If the broker has no
    /// subscriber for it, call [`Inquiry::on_no_wildcard`].
    TestForWildcard,
    /// Wait for a message, at most until this time.
    WaitUntil(Duration),
    /// Stop listening, and take the result.
    End,
}

/// The state of the questions about a request, and about its repetitions.
#[derive(Debug)]
pub struct Inquiry {
    asker: Asker,
    observed: Observed,
    has_tested_for_wildcard: bool,
    /// The meaning of a question that gets no response at all.
    timeout_cause: Silence,
    /// True if no region can change the result any more.
    is_unneeded: bool,
    /// True if gateways have answered about an earlier attempt.
    has_judged: bool,
    attempt: Attempt,
}

/// The state of the questions about one request id.
#[derive(Debug)]
struct Attempt {
    sent: Sent,
    began: Duration,
    /// The time of each question, by its number. Limit: four in each second of the wait.
    asked: Vec<Duration>,
    answers: Answers,
    /// The reason why the latest question will get no answer.
    silence: Option<Silence>,
    listen_until: Duration,
    /// The time until which replies may follow a late receipt, or a link that has recovered.
    extended_until: Duration,
    /// True while a receipt or a link is late.
    is_late: bool,
    review_at: Duration,
}

impl Attempt {
    fn new(asker: &Asker, sent: Sent, now: Duration) -> Self {
        Self {
            sent,
            began: now,
            asked: Vec::new(),
            answers: Answers::default(),
            silence: (asker.gateways == Gateways::Ignored).then_some(Silence::TurnedOff),
            listen_until: now,
            extended_until: now,
            is_late: false,
            review_at: now,
        }
    }

    /// Returns the end of listening.
    fn end(&self) -> Duration {
        self.listen_until.max(self.extended_until)
    }

    /// Returns true if a question at this time is late enough to be the last.
    fn is_final(&self, asked: Option<Duration>) -> bool {
        asked.is_some_and(|asked| asked + LEAD >= self.end())
    }

    /// Returns true if a gateway or the broker has given its last response.
    fn has_final_response(&self) -> bool {
        self.is_final(self.answers.as_of()) || self.silence.is_some()
    }

    fn receipt_deadline(&self) -> Duration {
        (self.sent.at + self.answers.receipt_wait()).max(self.listen_until + DOUBT_WAIT)
    }

    /// Listens longer after a late receipt or link. The replies of that region follow, and without them
    /// its nodes would seem not to match. They get as long again, because TCP may have to repeat them.
    fn follow_delays(&mut self, judgement: &Judgement, now: Duration) {
        let is_late = [Remedy::AwaitReceipt, Remedy::AwaitLink]
            .iter()
            .any(|remedy| judgement.remedies.contains(remedy));
        let is_listening = self.listen_until > self.began;
        // A link that is late again and again must not keep the client listening for ever.
        if self.is_late && !is_late && is_listening && self.extended_until < self.receipt_deadline()
        {
            self.extended_until = now + now.saturating_sub(self.began);
        }
        self.is_late = is_late;
    }

    /// Returns true if a later answer may improve the judgement.
    fn may_improve(&self, judgement: &Judgement, now: Duration) -> bool {
        let Self { answers, sent, .. } = self;
        if self.silence.is_some() {
            return false;
        }
        let lacks_trace = judgement.remedies.contains(&Remedy::Repeat);
        let lacks_sibling = answers.carried() < sent.messages
            && answers
                .silent_siblings()
                .any(|sibling| !sibling.is_older && sibling.heard_ms.is_some());
        let is_late = self.is_late || (lacks_trace && answers.has_silent_carrier());
        let lacks_answer = answers.as_of().is_none() || lacks_trace || lacks_sibling;
        (is_late && now < self.receipt_deadline())
            || (lacks_answer && now < self.began + FIRST_ANSWER_WAIT)
    }

    /// Returns the time of the next question if the last one has left something open.
    fn next_poll(&self) -> Duration {
        let last = self.asked.last().copied().unwrap_or(self.began);
        last + last.saturating_sub(self.began).clamp(PAUSE_MIN, PAUSE_MAX)
    }
}

impl Inquiry {
    /// Begins the questions about a request that has been published.
    pub fn new(asker: Asker, audience: Audience, sent: Sent, now: Duration) -> Self {
        Self {
            observed: Observed {
                audience,
                kind: sent.kind,
                allow_missing: asker.allow_missing.clone(),
                ttl: asker.ttl,
                is_federated: !asker.federations.is_empty(),
                answered: BTreeSet::new(),
                has_local_reply: false,
                mute_gateway: None,
            },
            has_tested_for_wildcard: false,
            timeout_cause: Silence::TimedOut,
            is_unneeded: false,
            has_judged: false,
            attempt: Attempt::new(&asker, sent, now),
            asker,
        }
    }

    /// Continues with a repetition of the request. The replies so far still count, except for those
    /// of regions in doubt, whose other replies may have been swallowed.
    pub(crate) fn repeat(&mut self, sent: Sent, now: Duration) {
        for missing in self.judge().missing.regions {
            self.observed.answered.remove(&missing.region);
        }
        self.attempt = Attempt::new(&self.asker, sent, now);
        self.has_tested_for_wildcard = false;
    }

    /// Sets the time until which the client listens for nodes in any case.
    pub(crate) fn listen_until(&mut self, until: Duration) {
        self.attempt.listen_until = until;
        self.attempt.review_at = self.attempt.review_at.min(until.saturating_sub(LEAD));
    }

    /// Ends the questions, because no region can change the result.
    pub fn set_unneeded(&mut self) {
        self.is_unneeded = true;
    }

    /// Notes the reply of a node, with the region that a gateway has put on it.
    pub(crate) fn on_reply(&mut self, origin: Option<&Origin>) {
        match origin {
            None => self.observed.has_local_reply = true,
            Some(origin) if self.observed.answered.len() < REGIONS_MAX => {
                self.observed.answered.insert(origin.region.clone());
            }
            Some(_) => {}
        }
    }

    /// Returns what to do next. `read_until` is the time up to which the driver has passed on all
    /// messages. Call this again after each step and each message.
    pub fn step(&mut self, read_until: Duration) -> Step {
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

    /// Returns the question to publish now.
    pub fn question(&mut self, now: Duration) -> ReachQuestion {
        let attempt = &mut self.attempt;
        let sequence = u32::try_from(attempt.asked.len()).unwrap_or(u32::MAX);
        attempt.asked.push(now);
        ReachQuestion {
            sequence,
            request: attempt.sent.id.clone(),
            collective: attempt.sent.collective.clone(),
            intent: self.asker.intent.clone(),
            wanted_agent: self.observed.audience.agent().map(str::to_owned),
            federations: self.asker.federations.clone(),
        }
    }

    /// Handles a gateway's answer about the current request id. `unix` is the client's wall clock, in
    /// seconds since 1970-01-01 UTC.
    pub fn on_answer(&mut self, answer: ReachAnswer, now: Duration, unix: u64) {
        let attempt = &mut self.attempt;
        if let Some(asked) = attempt.asked.get(answer.sequence as usize) {
            attempt.answers.add(Received { answer, asked: *asked, unix });
            attempt.silence = None;
            attempt.review_at = now;
        }
    }

    /// Handles the broker's report that the latest question will get no answer.
    pub fn on_silence(&mut self, silence: Silence, now: Duration) {
        self.attempt.silence = Some(silence);
        self.attempt.review_at = now;
    }

    /// Notes that a gateway ignores the questions, and not a tool that listens to all subjects.
    pub fn on_no_wildcard(&mut self) {
        self.timeout_cause = Silence::GatewayHangs;
        self.asker.gateways = Gateways::Expected;
    }

    /// Ends the questions about the current request id, and returns their result.
    pub fn finish(&mut self) -> Finding {
        if self.is_unneeded {
            return Finding::Unneeded;
        }
        let as_of = self.attempt.answers.as_of();
        if as_of.is_none() && !self.has_judged {
            return Finding::Unanswered(self.attempt.silence.unwrap_or(self.timeout_cause));
        }
        let mut judgement = self.judge();
        self.has_judged = true;
        if !self.attempt.is_final(as_of) && !judgement.has_mute_gateway {
            judgement.missing.add_unknown("the gateways have stopped answering");
        }
        Finding::Judged(judgement)
    }

    fn review(&mut self, now: Duration) -> Step {
        let cannot_ask = matches!(self.attempt.silence, Some(Silence::TurnedOff | Silence::Denied));
        if self.is_unneeded || cannot_ask {
            let end = self.attempt.listen_until;
            return if now < end { Step::WaitUntil(end) } else { Step::End };
        }
        let judgement = self.judge();
        self.attempt.follow_delays(&judgement, now);
        let attempt = &self.attempt;
        let end = attempt.end();
        let may_improve = attempt.may_improve(&judgement, now);
        let final_question = attempt.asked.iter().find(|asked| attempt.is_final(Some(**asked)));
        let has_gateway =
            self.asker.gateways == Gateways::Expected || attempt.answers.as_of().is_some();
        let awaits_response = has_gateway
            && !attempt.has_final_response()
            && final_question.is_none_or(|asked| now < *asked + DOUBT_WAIT);
        if now >= end && !may_improve && !awaits_response {
            return Step::End;
        }
        let has_asked_last = final_question.is_some();
        let last_question = (!has_asked_last).then(|| end.saturating_sub(LEAD));
        let poll =
            (may_improve || (has_asked_last && awaits_response)).then(|| attempt.next_poll());
        match last_question.into_iter().chain(poll).min() {
            Some(due) if due <= now => Step::Ask,
            Some(due) if now >= end || due < end => Step::WaitUntil(due),
            Some(_) | None => Step::WaitUntil(end),
        }
    }

    fn judge(&mut self) -> Judgement {
        let Attempt { answers, sent, began, .. } = &self.attempt;
        // A gateway that sends beacons while it ignores questions is alive, but denied the subjects.
        // It may also have been busy, so this counts only in a repetition.
        let ignored_for = answers.as_of().unwrap_or(*began).saturating_sub(*began);
        let is_alive = |age: u64| Duration::from_millis(age) + MUTE_AFTER < ignored_for;
        let mute = answers.silent_siblings().find(|sibling| {
            sibling.is_older || (self.has_judged && sibling.heard_ms.is_some_and(is_alive))
        });
        self.observed.mute_gateway = mute.map(|sibling| sibling.gateway.clone());
        judge(answers, &self.observed, sent.messages)
    }

    fn is_ignored(&self, now: Duration) -> bool {
        let Attempt { answers, silence, began, .. } = &self.attempt;
        answers.as_of().is_none() && silence.is_none() && now >= *began + FIRST_ANSWER_WAIT / 2
    }
}
