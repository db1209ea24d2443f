//! Questions of operators to other gateways, and questions of other gateways to this one.
//!
//! They travel on the control connections, like receipts, and follow our routes. Nothing else
//! depends on them: if one is lost, there is no answer in time.
//!
//! Cost: any gateway of the fabric may read the report of any other gateway, except for what
//! [`crate::Config::answer`] restricts to some regions. Gateways on the path can read what they
//! relay.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;

use crate::{
    Action, Answer, AnswerPart, AskFailure, Config, Control, Gateway, GatewayId, NOT_IN_AUDIENCE,
    PART_BYTES_MAX, PARTS_MAX, QUESTIONS_MAX, Question, QuestionKey, RegionId, TOPIC_BYTES_MAX,
    gateway::fabric::relay::Sender, model::expiring_map::ExpiringMap, rules::share,
};

/// Longest time that such a question waits.
const PATIENCE_MAX: Duration = Duration::from_secs(30);
/// Limit on questions of other gateways that are being answered, or whose answer is fetched in
/// parts. Each region has its share.
const ANSWERS_MAX: usize = 32;
/// The same limit for the questions of a single gateway.
const ANSWERS_OF_ONE_MAX: usize = 8;
/// Time for which an answer is kept while its parts are fetched.
const KEEP: Duration = Duration::from_secs(10);

/// Open questions. Limits: [`QUESTIONS_MAX`] of this gateway, and [`ANSWERS_MAX`] of others,
/// each with an answer of at most [`PARTS_MAX`] parts. They expire after their timeout, and after
/// [`KEEP`].
#[derive(Debug, Default)]
pub(crate) struct Questions {
    last_number: u64,
    open: BTreeMap<u64, OpenQuestion>,
    answers: ExpiringMap<QuestionKey, PendingAnswer>,
}

/// A question of this gateway.
#[derive(Debug)]
struct OpenQuestion {
    ticket: u64,
    question: Question,
    deadline: Duration,
    /// The parts of the answer so far.
    parts: Vec<Bytes>,
    /// The first refusal of another gateway than the one that was asked. That gateway may be on the
    /// path, but it may also want to suppress the answer, so the question stays open.
    refusal: Option<String>,
}

/// The answer to a question of another gateway.
#[derive(Debug)]
enum PendingAnswer {
    /// The driver is working it out.
    Requested,
    /// The other gateway fetches these parts.
    Ready(Vec<Bytes>),
}

/// The content of [`crate::Event::Ask`].
#[derive(Debug)]
pub(crate) struct Ask {
    pub(crate) ticket: u64,
    pub(crate) to: GatewayId,
    pub(crate) topic: String,
    pub(crate) body: Bytes,
    pub(crate) timeout: Duration,
}

/// The next step of a question.
#[derive(Debug, PartialEq)]
enum Next {
    /// The driver works out an answer, or gets one.
    Driver(Action),
    /// A part of an answer, or a refusal, goes to the gateway that asked.
    Answer(QuestionKey, AnswerPart),
    /// This gateway asks for a further part.
    Ask(Question),
}

impl Questions {
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        let ours = self.open.values().map(|open| open.deadline);
        ours.chain(self.answers.next_deadline()).min()
    }

    /// Gives up questions that were not answered in time, and answers that were not fetched.
    pub(crate) fn expire(&mut self, now: Duration) -> Vec<Action> {
        self.answers.expire(now);
        let late = self.open.extract_if(.., |_, open| open.deadline <= now).map(|(_, open)| {
            ended(open.ticket, Err(open.refusal.map_or(AskFailure::Late, AskFailure::Refused)))
        });
        late.collect()
    }

    /// Returns true if the limit on questions is reached: for this gateway, for its region, or for
    /// all.
    fn is_busy_for<'a>(
        &self,
        gateway: &GatewayId,
        region_of: impl Fn(&GatewayId) -> Option<&'a RegionId>,
    ) -> bool {
        let asking = || self.answers.iter().map(|(asked, _)| &asked.from);
        let region = region_of(gateway);
        let of_region = || asking().filter(|from| region_of(from) == region).count();
        let used = self.answers.len();
        used >= ANSWERS_MAX
            || asking().filter(|from| *from == gateway).count() >= ANSWERS_OF_ONE_MAX
            || share::is_used_up(ANSWERS_MAX, used, of_region)
    }

    /// Handles a question of another gateway for this one.
    fn on_question(&mut self, question: Question, is_busy: bool, now: Duration) -> Option<Next> {
        let Question { asked, part, topic, body, .. } = question;
        match self.answers.get(&asked, now) {
            Some(PendingAnswer::Requested) => None,
            Some(PendingAnswer::Ready(_)) => self.part(asked, part, now),
            None if part > 0 => Some(self.refuse(asked, "the answer has expired")),
            None if is_busy => Some(self.refuse(asked, "too many questions at a time")),
            None => {
                self.answers.insert(asked.clone(), PendingAnswer::Requested, now + KEEP);
                Some(Next::Driver(Action::Answer { asked, topic, body }))
            }
        }
    }

    /// Handles the driver's answer to a question of another gateway.
    fn on_ready(
        &mut self,
        asked: QuestionKey,
        answer: Result<Bytes, String>,
        now: Duration,
    ) -> Option<Next> {
        // The question is forgotten if the driver took too long.
        self.answers.get(&asked, now)?;
        match answer.map(split) {
            Ok(Some(parts)) => {
                self.answers.insert(asked.clone(), PendingAnswer::Ready(parts), now + KEEP);
                self.part(asked, 0, now)
            }
            Ok(None) => Some(self.refuse(asked, "the answer is too large")),
            Err(reason) => Some(self.refuse(asked, &reason)),
        }
    }

    /// Returns one part of an answer. After the last part, the answer is forgotten.
    fn part(&mut self, asked: QuestionKey, part: u32, now: Duration) -> Option<Next> {
        let PendingAnswer::Ready(all) = self.answers.get(&asked, now)? else { return None };
        let parts = u32::try_from(all.len()).unwrap_or(PARTS_MAX);
        let body = all.get(part as usize)?.clone();
        if part + 1 == parts {
            self.answers.remove(&asked);
        }
        Some(Next::Answer(asked, AnswerPart::Part { part, parts, body }))
    }

    fn refuse(&mut self, asked: QuestionKey, why: &str) -> Next {
        self.answers.remove(&asked);
        let why = why.char_indices().take_while(|(at, c)| at + c.len_utf8() <= TOPIC_BYTES_MAX);
        Next::Answer(asked, AnswerPart::Refused(why.map(|(_, c)| c).collect()))
    }

    /// Handles a part of the answer to a question of this gateway.
    fn on_answer(&mut self, answer: Answer) -> Option<Next> {
        let open = self.open.get_mut(&answer.asked.number)?;
        let end = match answer.content {
            AnswerPart::Refused(why) if answer.from == open.question.to => {
                Err(AskFailure::Refused(why))
            }
            AnswerPart::Refused(why) => {
                let refusal = format!("no answer in time; {} reports: {why}", answer.from);
                open.refusal.get_or_insert(refusal);
                return None;
            }
            AnswerPart::Part { part, parts, body } => {
                let next = u32::try_from(open.parts.len()).unwrap_or(PARTS_MAX);
                if answer.from != open.question.to || part != next || next >= PARTS_MAX {
                    return None;
                }
                open.parts.push(body);
                if next + 1 < parts {
                    return Some(Next::Ask(Question { part: next + 1, ..open.question.clone() }));
                }
                Ok(open.parts.concat().into())
            }
        };
        self.end(answer.asked.number, end).map(Next::Driver)
    }

    /// Ends a question of this gateway, if it is still open.
    fn end(&mut self, number: u64, answer: Result<Bytes, AskFailure>) -> Option<Action> {
        Some(ended(self.open.remove(&number)?.ticket, answer))
    }
}

impl Gateway {
    /// Sends a question of an operator, or has it answered here if it is for this gateway.
    pub(crate) fn on_ask(&mut self, ask: Ask) {
        let Ask { ticket, to, topic, body, timeout } = ask;
        if self.questions.open.len() >= QUESTIONS_MAX {
            return self.actions.push(ended(ticket, Err(AskFailure::Busy)));
        }
        if let Some(region) =
            self.view().region_of(&to).filter(|region| self.rules.shuts_out(region))
        {
            let why = format!("not asked, because this gateway shuts out region {region}");
            return self.actions.push(ended(ticket, Err(AskFailure::Refused(why))));
        }
        if self.is_behind_suspect_link(&to) {
            return self.actions.push(ended(ticket, Err(AskFailure::Suspect)));
        }
        self.questions.last_number += 1;
        let number = self.questions.last_number;
        let from = self.me.gateway.clone();
        let asked = QuestionKey { from, incarnation: self.me.incarnation, number };
        let question = Question { asked, to, limit: self.config.limits.hops, part: 0, topic, body };
        if question.to == self.me.gateway {
            let Question { asked, topic, body, .. } = question.clone();
            self.actions.push(Action::Answer { asked, topic, body });
        } else if !self.send_towards(&question.to.clone(), Control::Question(question.clone())) {
            return self.actions.push(ended(ticket, Err(AskFailure::NoRoute)));
        }
        let table = self.fabric.routes.cached_table(&self.me.region);
        let travel =
            self.peers.travel_time(table.and_then(|table| table.route_to_gateway(&question.to)));
        let deadline = self.now.mono + timeout.min(PATIENCE_MAX) + travel;
        let open = OpenQuestion { ticket, question, deadline, parts: Vec::new(), refusal: None };
        self.questions.open.insert(number, open);
    }

    /// Returns true if a question to this gateway would most likely wait until its timeout.
    fn is_behind_suspect_link(&mut self, gateway: &GatewayId) -> bool {
        let peer = self.peers.get(gateway).filter(|peer| peer.link().is_some());
        let direct = peer.map(|peer| peer.is_suspect());
        let table = self.fabric.routes.get_or_compute_table(&self.me.gateway, &self.me.region);
        let routed = table.route_to_gateway(gateway).map(crate::Route::is_suspect);
        direct.into_iter().chain(routed).min() == Some(true)
    }

    /// Answers a question for this gateway, or passes it on.
    pub(crate) fn on_question(&mut self, question: Question, sender: &Sender) {
        if question.asked.from == self.me.gateway {
            return; // Our own question: a loop, or a forged message.
        }
        if question.to == self.me.gateway {
            if !answers(&self.config, &question.topic, sender) {
                return self.refuse_question(question.asked, NOT_IN_AUDIENCE);
            }
            let is_busy =
                self.questions.is_busy_for(&question.asked.from, |it| self.view().region_of(it));
            let next = self.questions.on_question(question, is_busy, self.now.mono);
            return self.continue_question(next);
        }
        let asked = question.asked.clone();
        let (to, limit) = (question.to.clone(), question.limit);
        let message = |limit| Control::Question(Question { limit, ..question });
        if !self.relay(&to, limit, message) {
            self.refuse_question(asked, "a gateway on the path has no route to it");
        }
    }

    /// Handles an answer that the driver has worked out.
    pub(crate) fn on_answer_ready(&mut self, asked: QuestionKey, answer: Result<Bytes, String>) {
        let next = if asked.from == self.me.gateway {
            self.questions.end(asked.number, answer.map_err(AskFailure::Refused)).map(Next::Driver)
        } else {
            self.questions.on_ready(asked, answer, self.now.mono)
        };
        self.continue_question(next);
    }

    pub(crate) fn refuse_question(&mut self, asked: QuestionKey, why: &str) {
        let refusal = self.questions.refuse(asked, why);
        self.continue_question(Some(refusal));
    }

    /// Handles a part of an answer for this gateway, or passes it on.
    pub(crate) fn on_answer(&mut self, answer: Answer) {
        if answer.asked.from == self.me.gateway {
            if answer.asked.incarnation == self.me.incarnation {
                let next = self.questions.on_answer(answer);
                self.continue_question(next);
            }
        } else {
            let (to, limit) = (answer.asked.from.clone(), answer.limit);
            self.relay(&to, limit, |limit| Control::Answer(Answer { limit, ..answer }));
        }
    }

    fn continue_question(&mut self, next: Option<Next>) {
        match next {
            None => {}
            Some(Next::Driver(action)) => self.actions.push(action),
            Some(Next::Answer(asked, content)) => {
                let (to, from) = (asked.from.clone(), self.me.gateway.clone());
                let answer = Answer { asked, from, limit: self.config.limits.hops, content };
                // Without a route, the question ends at the other gateway with its timeout.
                self.send_towards(&to, Control::Answer(answer));
            }
            Some(Next::Ask(question)) => {
                let (to, number) = (question.to.clone(), question.asked.number);
                if !self.send_towards(&to, Control::Question(question)) {
                    self.actions.extend(self.questions.end(number, Err(AskFailure::NoRoute)));
                }
            }
        }
    }
}

fn ended(ticket: u64, answer: Result<Bytes, AskFailure>) -> Action {
    Action::Answered { ticket, answer }
}

/// Splits an answer into parts, at least one. Returns `None` if it is too large.
fn split(answer: Bytes) -> Option<Vec<Bytes>> {
    if answer.is_empty() {
        return Some(vec![answer]);
    }
    let starts = (0..answer.len()).step_by(PART_BYTES_MAX);
    let end = |start: usize| answer.len().min(start + PART_BYTES_MAX);
    let parts: Vec<Bytes> = starts.map(|start| answer.slice(start..end(start))).collect();
    (parts.len() <= PARTS_MAX as usize).then_some(parts)
}

/// Returns true if this sender may get an answer about this topic.
pub(crate) fn answers(config: &Config, topic: &str, sender: &Sender) -> bool {
    let Some(regions) = config.answer.get(topic) else { return true };
    match sender {
        Sender::Region(region) => *region == config.region || regions.contains(region),
        Sender::Unverified => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_is_fetched_in_parts_and_then_forgotten() {
        let from = "us-1".parse().unwrap();
        let asked = QuestionKey { from, incarnation: crate::Incarnation(1), number: 1 };
        let question = |part| Question {
            asked: asked.clone(),
            to: "eu-1".parse().unwrap(),
            limit: 1,
            part,
            topic: String::new(),
            body: Bytes::new(),
        };
        let (mut questions, now) = (Questions::default(), Duration::ZERO);
        assert!(matches!(questions.on_question(question(0), false, now), Some(Next::Driver(_))));
        assert_eq!(questions.on_question(question(0), false, now), None, "a repetition");

        let answer = Bytes::from(vec![0; PART_BYTES_MAX + 1]);
        let first = questions.on_ready(asked.clone(), Ok(answer), now);
        assert!(matches!(first, Some(Next::Answer(_, AnswerPart::Part { part: 0, parts: 2, .. }))));
        let last = questions.on_question(question(1), false, now);
        assert!(matches!(last, Some(Next::Answer(_, AnswerPart::Part { part: 1, .. }))));
        let again = questions.on_question(question(1), false, now);
        assert!(matches!(again, Some(Next::Answer(_, AnswerPart::Refused(_)))));
    }
}
