//! The deadlines of the questions about one request id.

use std::time::Duration;

use crate::answers::Answers;
use crate::arrivals::Arrivals;
use crate::doubt::DoubtRemedy;
use crate::{Asker, Gateways, Judgement, Sent, Silence};

/// The pause before the first question. Each further one is twice as long, up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// The least pause between questions while gateways check the attendance.
const QUICK_PAUSE_MIN: Duration = Duration::from_millis(5);
/// The longest pause once the announced time of listening is over. A gateway forgets a discovery 20 s after
/// that time, or after the latest question, and some questions may be lost.
const REMINDER_PAUSE: Duration = Duration::from_secs(5);
/// The time by which the last question precedes the end of listening.
pub(super) const LEAD: Duration = Duration::from_millis(100);
/// The time that a gateway has for its first answer.
pub(super) const FIRST_ANSWER_WAIT: Duration = Duration::from_millis(1500);
/// The least time after the end of listening in which a doubt may be resolved.
pub(super) const DOUBT_WAIT: Duration = Duration::from_secs(3);
/// Limit on the time after the end of listening in which counted replies may keep arriving.
pub(super) const OVERTIME_MAX: Duration = Duration::from_secs(30);

/// The state of the questions about one request id.
#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) sent: Sent,
    pub(super) began: Duration,
    /// The time of each question, by its number. Limit: two dozen, and four in each further second.
    pub(super) asked: Vec<Duration>,
    pub(super) answers: Answers,
    /// The reason why the latest question will get no answer.
    pub(super) silence: Option<Silence>,
    /// True if the client listens for the replies to a discovery meanwhile.
    pub(super) is_search: bool,
    pub(super) listen_until: Duration,
    /// The time until which replies may follow a late receipt, or a link that has recovered.
    extended_until: Duration,
    /// True while a receipt or a link is late.
    is_late: bool,
    /// The time of listening that the latest question has named.
    pub(super) announced: Option<Duration>,
    /// True if the client may have lost messages.
    pub(super) is_interrupted: bool,
    pub(super) review_at: Duration,
}

impl Attempt {
    pub(super) fn new(asker: &Asker, sent: Sent, now: Duration) -> Self {
        Self {
            sent,
            began: now,
            asked: Vec::new(),
            answers: Answers::default(),
            silence: (asker.gateways == Gateways::Ignored).then_some(Silence::TurnedOff),
            is_search: false,
            listen_until: now,
            extended_until: now,
            is_late: false,
            announced: None,
            is_interrupted: false,
            review_at: now,
        }
    }

    /// Returns the end of listening.
    pub(super) fn end(&self) -> Duration {
        self.listen_until.max(self.extended_until)
    }

    /// Returns the time that nodes have to answer, if their replies are counted.
    pub(super) fn listen_time(&self) -> Option<Duration> {
        self.is_search.then(|| self.listen_until.saturating_sub(self.sent.at))
    }

    /// Returns true if a question at this time is late enough to be the last.
    pub(super) fn is_final(&self, asked: Option<Duration>) -> bool {
        asked.is_some_and(|asked| asked + LEAD >= self.end())
    }

    /// Returns true if a gateway or the broker has given its last response.
    pub(super) fn has_final_response(&self) -> bool {
        self.is_final(self.answers.as_of()) || self.silence.is_some()
    }

    /// Returns the time in which a message may be expected from the farthest region.
    pub(super) fn patience(&self) -> Duration {
        self.answers.receipt_wait().max(DOUBT_WAIT)
    }

    fn receipt_deadline(&self) -> Duration {
        (self.sent.at + self.answers.receipt_wait()).max(self.listen_until + DOUBT_WAIT)
    }

    /// Listens longer after a late receipt or link. The replies of that region follow, and without them
    /// its nodes would seem not to match. They get as long again, because TCP may have to repeat them.
    pub(super) fn follow_delays(&mut self, judgement: &Judgement, now: Duration) {
        let is_late = judgement.has_remedy(&[DoubtRemedy::AwaitReceipt, DoubtRemedy::AwaitLink]);
        let is_listening = self.listen_until > self.began;
        // A link that is late again and again must not keep the client listening for ever.
        if self.is_late && !is_late && is_listening && self.extended_until < self.receipt_deadline()
        {
            self.extended_until = now + now.saturating_sub(self.began);
        }
        self.is_late = is_late;
    }

    /// Returns true if a later answer may improve the judgement.
    pub(super) fn may_improve(&self, judgement: &Judgement, now: Duration) -> bool {
        let Self { answers, sent, .. } = self;
        if self.silence.is_some() {
            return false;
        }
        let lacks_trace = judgement.has_remedy(&[DoubtRemedy::Repeat]);
        // A request that is not sent yet may have to wait for room in a limit.
        let needs_usage = sent.messages == 0 && answers.report_limit();
        let lacks_sibling = (answers.carried() < sent.messages || needs_usage)
            && answers.silent_siblings().any(|sibling| sibling.heard_ms.is_some());
        let is_late = self.is_late || (lacks_trace && answers.has_silent_carrier());
        let lacks_answer = answers.as_of().is_none() || lacks_trace || lacks_sibling;
        (is_late && now < self.receipt_deadline())
            || (lacks_answer && now < self.began + FIRST_ANSWER_WAIT)
    }

    /// Returns true if counted replies, or their count, may still arrive.
    pub(super) fn awaits_replies(
        &self,
        judgement: &Judgement,
        arrivals: &Arrivals,
        now: Duration,
    ) -> bool {
        let awaited = judgement.awaited_regions();
        let progress = arrivals.latest(&awaited).unwrap_or_default().max(self.end());
        !awaited.is_empty()
            && self.silence.is_none()
            && now < (progress + self.patience()).min(self.end() + OVERTIME_MAX)
    }

    /// Returns true if the gateway needs another question to order the counts for the right time.
    pub(super) fn must_schedule_counts(&self) -> bool {
        self.silence.is_none()
            && (self.announced != self.listen_time() || self.answers.has_unconfirmed_count())
    }

    /// Returns the time of the next question if the last one has left something open. The pauses
    /// grow from the time `since`.
    pub(super) fn next_poll(&self, since: Duration) -> Duration {
        let last = self.asked.last().copied().unwrap_or(self.began);
        last + last.saturating_sub(since).clamp(PAUSE_MIN, PAUSE_MAX)
    }

    /// Returns the time of the next question that only keeps the gateways from forgetting the discovery.
    pub(super) fn next_reminder(&self) -> Option<Duration> {
        let last = self.asked.last().filter(|_| self.is_search)?;
        Some(self.listen_until.max(*last) + REMINDER_PAUSE)
    }

    /// Returns the time of the next question while a result is awaited that may end the discovery. The
    /// pauses delay that end by a quarter at most.
    pub(super) fn next_quick_poll(&self) -> Duration {
        let last = self.asked.last().copied().unwrap_or(self.began);
        last + (last.saturating_sub(self.began) / 4).clamp(QUICK_PAUSE_MIN, PAUSE_MAX)
    }
}
