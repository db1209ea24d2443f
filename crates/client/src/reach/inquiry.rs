//! The questions about one request: when to ask, and when to stop waiting.
//!
//! The client asks while it listens for nodes, so a healthy fabric costs no time. It asks early, until
//! the receipts are in, because a gateway may restart and forget them. It asks once more just before
//! the end, because a gateway may have been lost in the meantime.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use antiphon_broker::SubscriptionId;
use antiphon_wire::reach::{Intent, ReachAnswer, ReachQuestion, SUBJECT, reply_subject};
use bytes::Bytes;
use tokio::time::{Instant, sleep_until};

use super::answers::{Answers, Received};
use super::judge::{Judgement, Observed, Remedy, judge};
use super::{Audience, Finding, Sent, Silence, UNUSED_SUBJECT};
use crate::client::{Client, ExchangeError};
use crate::config::AskGateways;
use crate::connection::{ConnectionError, ConnectionEvent};
use crate::request::new_request_id;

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
/// The size of the largest answer that is read.
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// Limit on the regions that replies can name, because the names are not verified.
const REGIONS_MAX: usize = 16_384;

/// Asks the gateways about the request that the client has sent last. It is never sent again.
pub(crate) async fn about_last_request(
    client: &mut Client,
    intent: Intent,
    audience: Audience,
) -> Result<Finding, ExchangeError> {
    let Some(sent) = client.last_sent.clone() else { return Ok(Finding::Unneeded) };
    let mut inquiry = Inquiry::new(client, intent, audience, sent);
    while inquiry.next(client).await?.is_some() {}
    Ok(inquiry.finish(client).await?)
}

/// The state of the questions about a request, and about its repetitions.
pub(super) struct Inquiry {
    intent: Intent,
    observed: Observed,
    /// True if silence would be a fault, and so is worth a longer wait.
    expects_gateway: bool,
    /// The subscription for the broker's response to a message on [`UNUSED_SUBJECT`].
    wildcard_test: Option<SubscriptionId>,
    /// The meaning of a question that gets no response at all.
    timeout_cause: Silence,
    /// True if no region can change the result any more.
    is_unneeded: bool,
    /// True if gateways have answered about an earlier attempt.
    has_judged: bool,
    /// The time up to which all messages have been read. It serves as the clock, so that a client that
    /// was blocked reads what arrived in time, and a flood of messages does not keep it waiting.
    read_until: Instant,
    attempt: Attempt,
}

/// The state of the questions about one request id.
struct Attempt {
    sent: Sent,
    began: Instant,
    subscription: Option<SubscriptionId>,
    /// The time of each question, by its number. Limit: four in each second of the wait.
    asked: Vec<Instant>,
    answers: Answers,
    /// The reason why the latest question will get no answer.
    silence: Option<Silence>,
    listen_until: Instant,
    /// The time until which replies may follow a late receipt, or a link that has recovered.
    extended_until: Instant,
    /// True while a receipt or a link is late.
    is_late: bool,
    review_at: Instant,
}

impl Attempt {
    fn new(client: &Client, sent: Sent) -> Self {
        let now = Instant::now();
        Self {
            sent,
            began: now,
            subscription: None,
            asked: Vec::new(),
            answers: Answers::default(),
            silence: (client.ask_gateways == AskGateways::Off).then_some(Silence::TurnedOff),
            listen_until: now,
            extended_until: now,
            is_late: false,
            review_at: now,
        }
    }

    /// Returns the end of listening.
    fn end(&self) -> Instant {
        self.listen_until.max(self.extended_until)
    }

    /// Returns true if a question at this time is late enough to be the last.
    fn is_final(&self, asked: Option<Instant>) -> bool {
        asked.is_some_and(|asked| asked + LEAD >= self.end())
    }

    /// Returns true if a gateway or the broker has given its last response.
    fn has_final_response(&self) -> bool {
        self.is_final(self.answers.as_of()) || self.silence.is_some()
    }

    fn receipt_deadline(&self) -> Instant {
        (self.sent.at + self.answers.receipt_wait()).max(self.listen_until + DOUBT_WAIT)
    }

    /// Listens longer after a late receipt or link. The replies of that region follow, and without them
    /// its nodes would seem not to match. They get as long again, because TCP may have to repeat them.
    fn follow_delays(&mut self, judgement: &Judgement, now: Instant) {
        let is_late = [Remedy::AwaitReceipt, Remedy::AwaitLink]
            .iter()
            .any(|remedy| judgement.remedies.contains(remedy));
        let is_listening = self.listen_until > self.began;
        // A link that is late again and again must not keep the client listening for ever.
        if self.is_late && !is_late && is_listening && self.extended_until < self.receipt_deadline()
        {
            self.extended_until = now + (now - self.began);
        }
        self.is_late = is_late;
    }

    /// Returns true if a later answer may improve the judgement.
    fn may_improve(&self, judgement: &Judgement, now: Instant) -> bool {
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
    fn next_poll(&self) -> Instant {
        let last = self.asked.last().copied().unwrap_or(self.began);
        last + (last - self.began).clamp(PAUSE_MIN, PAUSE_MAX)
    }

    fn on_answer(&mut self, payload: &[u8]) {
        // The broker's "no responders" is a message without a payload.
        if payload.is_empty() {
            self.silence = Some(Silence::NoSubscriber);
        } else if payload.len() <= ANSWER_BYTES_MAX
            && let Ok(answer) = serde_json::from_slice::<ReachAnswer>(payload)
            && let Some(asked) = self.asked.get(answer.sequence as usize)
        {
            let unix = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
            self.answers.add(Received { answer, asked: *asked, unix });
            self.silence = None;
        }
        self.review_at = Instant::now();
    }
}

impl Inquiry {
    pub(super) fn new(client: &Client, intent: Intent, audience: Audience, sent: Sent) -> Self {
        Self {
            intent,
            observed: Observed {
                audience,
                ttl: client.config.ttl,
                is_federated: !client.config.federations.is_empty(),
                answered: BTreeSet::new(),
                has_local_reply: false,
                mute_gateway: None,
            },
            expects_gateway: client.ask_gateways == AskGateways::Required
                || !client.memory.entries().is_empty(),
            wildcard_test: None,
            timeout_cause: Silence::TimedOut,
            is_unneeded: false,
            has_judged: false,
            read_until: Instant::now(),
            attempt: Attempt::new(client, sent),
        }
    }

    /// Continues with a repetition of the request. The replies so far still count, except for those
    /// of regions in doubt, whose other replies may have been swallowed.
    pub(super) fn repeat(&mut self, client: &Client, sent: Sent) {
        for missing in self.judge().missing.regions {
            self.observed.answered.remove(&missing.region);
        }
        self.attempt = Attempt::new(client, sent);
    }

    /// Sets the time until which the client listens for nodes in any case.
    pub(super) fn listen_until(&mut self, until: Instant) {
        self.attempt.listen_until = until;
        self.attempt.review_at =
            self.attempt.review_at.min(until.checked_sub(LEAD).unwrap_or(until));
    }

    /// Ends the questions, because no region can change the result.
    pub(super) fn set_unneeded(&mut self) {
        self.is_unneeded = true;
    }

    /// Notes the reply of a node, with the region that a gateway has put on it.
    pub(super) fn on_reply(&mut self, region: Option<String>) {
        match region {
            None => self.observed.has_local_reply = true,
            Some(region) if self.observed.answered.len() < REGIONS_MAX => {
                self.observed.answered.insert(region);
            }
            Some(_) => {}
        }
    }

    /// Asks the gateways until another event arrives, and returns that. Returns `None` when there is
    /// nothing more to wait for.
    pub(super) async fn next(
        &mut self,
        client: &mut Client,
    ) -> Result<Option<ConnectionEvent>, ExchangeError> {
        loop {
            if self.attempt.review_at <= self.read_until {
                match self.review(self.read_until) {
                    Step::End => return Ok(None),
                    Step::WaitUntil(time) => self.attempt.review_at = time,
                    Step::Ask => {
                        self.test_for_wildcard(client).await?;
                        self.ask(client).await?;
                        continue;
                    }
                }
            }
            let event = tokio::select! {
                biased;
                () = client.stop.cancelled() => return Ok(None),
                event = client.connection.next() => event?,
                () = sleep_until(self.attempt.review_at) => {
                    self.read_until = Instant::now();
                    continue;
                }
            };
            if let ConnectionEvent::Message { at, .. } = &event {
                self.read_until = self.read_until.max(*at);
            }
            match event {
                ConnectionEvent::Message { subscription, payload, .. }
                    if Some(subscription) == self.attempt.subscription =>
                {
                    self.attempt.on_answer(&payload);
                }
                ConnectionEvent::Message { subscription, .. }
                    if Some(subscription) == self.wildcard_test =>
                {
                    self.timeout_cause = Silence::GatewayHangs;
                    self.expects_gateway = true;
                }
                ConnectionEvent::QuestionDenied => {
                    self.attempt.silence = Some(Silence::Denied);
                    self.attempt.review_at = Instant::now();
                }
                ConnectionEvent::Message { .. } | ConnectionEvent::Trouble(_) => {
                    return Ok(Some(event));
                }
            }
        }
    }

    /// Ends the questions about the current request id, and returns their result.
    pub(super) async fn finish(&mut self, client: &mut Client) -> Result<Finding, ConnectionError> {
        for subscription in
            self.attempt.subscription.take().into_iter().chain(self.wildcard_test.take())
        {
            client.connection.unsubscribe(subscription).await?;
        }
        if self.is_unneeded || client.stop.is_cancelled() {
            return Ok(Finding::Unneeded);
        }
        let as_of = self.attempt.answers.as_of();
        if as_of.is_none() && !self.has_judged {
            return Ok(Finding::Unanswered(self.attempt.silence.unwrap_or(self.timeout_cause)));
        }
        let mut judgement = self.judge();
        self.has_judged = true;
        if !self.attempt.is_final(as_of) && !judgement.has_mute_gateway {
            judgement.missing.add_unknown("the gateways have stopped answering");
        }
        Ok(Finding::Judged(judgement))
    }

    fn review(&mut self, now: Instant) -> Step {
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
        let has_gateway = self.expects_gateway || attempt.answers.as_of().is_some();
        let awaits_response = has_gateway
            && !attempt.has_final_response()
            && final_question.is_none_or(|asked| now < *asked + DOUBT_WAIT);
        if now >= end && !may_improve && !awaits_response {
            return Step::End;
        }
        let has_asked_last = final_question.is_some();
        let last_question = (!has_asked_last).then(|| end.checked_sub(LEAD).unwrap_or(end));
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
        let ignored_for = answers.as_of().unwrap_or(*began) - *began;
        let is_alive = |age: u64| Duration::from_millis(age) + MUTE_AFTER < ignored_for;
        let mute = answers.silent_siblings().find(|sibling| {
            sibling.is_older || (self.has_judged && sibling.heard_ms.is_some_and(is_alive))
        });
        self.observed.mute_gateway = mute.map(|sibling| sibling.gateway.clone());
        judge(answers, &self.observed, sent.messages)
    }

    /// Finds out who ignores the questions. If the broker has no subscriber for a similar subject, it
    /// is a gateway, and not a tool with a wildcard.
    async fn test_for_wildcard(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        let Attempt { answers, silence, began, .. } = &self.attempt;
        let is_ignored = answers.as_of().is_none()
            && silence.is_none()
            && began.elapsed() >= FIRST_ANSWER_WAIT / 2;
        if is_ignored && self.wildcard_test.is_none() {
            let id = new_request_id(client.signer().version())?;
            let reply = reply_subject(client.signer().caller(), &id)?.to_string();
            self.wildcard_test = Some(client.connection.begin_subscription(reply.clone()).await?);
            client.connection.request(UNUSED_SUBJECT.to_owned(), reply, Bytes::new()).await?;
        }
        Ok(())
    }

    async fn ask(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        let attempt = &mut self.attempt;
        let reply = reply_subject(client.signer().caller(), &attempt.sent.id)?.to_string();
        if attempt.subscription.is_none() {
            attempt.subscription = Some(client.connection.begin_subscription(reply.clone()).await?);
        }
        let question = ReachQuestion {
            sequence: u32::try_from(attempt.asked.len()).unwrap_or(u32::MAX),
            request: attempt.sent.id.clone(),
            collective: attempt.sent.collective.clone(),
            intent: self.intent.clone(),
            federations: client.config.federations.clone(),
        };
        let payload = serde_json::to_vec(&question).expect("a question contains no map");
        attempt.asked.push(Instant::now());
        Ok(client.connection.request(SUBJECT.to_owned(), reply, payload.into()).await?)
    }
}

/// The next thing that an inquiry does.
enum Step {
    Ask,
    WaitUntil(Instant),
    End,
}
