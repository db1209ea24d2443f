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
    Action, Answer, AnswerPart, AskFailure, Control, Gateway, GatewayId, PART_BYTES_MAX, PARTS_MAX,
    Question, QuestionKey, TOPIC_BYTES_MAX, gateway::fabric::relay::Sender,
    model::expiring_map::ExpiringMap, rules::share,
};

/// The topic of questions for the list of nodes.
const NODES_TOPIC: &str = "nodes";
/// Limit on open questions of this gateway.
const OPEN_MAX: usize = 64;
/// Longest time that such a question waits.
const PATIENCE_MAX: Duration = Duration::from_secs(30);
/// Limit on questions of other gateways that are being answered, or whose answer is fetched in
/// parts. Each region has its share.
const ANSWERS_MAX: usize = 32;
/// The same limit for the questions of a single gateway.
const ANSWERS_OF_ONE_MAX: usize = 8;
/// Time for which an answer is kept while its parts are fetched.
const KEEP: Duration = Duration::from_secs(10);

/// Open questions. Limits: [`OPEN_MAX`] of this gateway, and [`ANSWERS_MAX`] of others,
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

impl Questions {
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        let ours = self.open.values().map(|open| open.deadline);
        ours.chain(self.answers.next_deadline()).min()
    }

    /// Forgets what has expired. Returns our own questions among it.
    fn expire(&mut self, now: Duration) -> Vec<OpenQuestion> {
        self.answers.expire(now);
        let late = self.open.iter().filter(|(_, open)| open.deadline <= now);
        let late: Vec<u64> = late.map(|(number, _)| *number).collect();
        late.iter().filter_map(|number| self.open.remove(number)).collect()
    }
}

impl Gateway {
    /// Gives up questions that were not answered in time, and answers that were not fetched.
    pub(crate) fn expire_questions(&mut self) {
        let late = self.questions.expire(self.now.mono).into_iter().map(|open| {
            let failure = open.refusal.map_or(AskFailure::Late, AskFailure::Refused);
            ended(open.ticket, Err(failure))
        });
        self.actions.extend(late);
    }

    /// Sends a question of an operator, or has it answered here if it is for this gateway.
    pub(crate) fn on_ask(&mut self, ask: Ask) {
        let Ask { ticket, to, topic, body, timeout } = ask;
        if self.questions.open.len() >= OPEN_MAX {
            return self.actions.push(ended(ticket, Err(AskFailure::Busy)));
        }
        if let Some(region) = self.region_of(&to).filter(|region| self.rules.shuts_out(region)) {
            let why = format!("not asked, because this gateway shuts out region {region}");
            return self.actions.push(ended(ticket, Err(AskFailure::Refused(why))));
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
        let table = self.fabric.routes.peek(&self.me.region);
        let travel = self.peers.travel_time(table.and_then(|table| table.gateway(&question.to)));
        let deadline = self.now.mono + timeout.min(PATIENCE_MAX) + travel;
        let open = OpenQuestion { ticket, question, deadline, parts: Vec::new(), refusal: None };
        self.questions.open.insert(number, open);
    }

    /// Answers a question for this gateway, or passes it on.
    pub(crate) fn on_question(&mut self, question: Question, sender: &Sender) {
        if question.asked.from == self.me.gateway {
            return; // Our own question: a loop, or a forged message.
        }
        if question.to == self.me.gateway {
            if !self.answers(&question.topic, sender) {
                let why = "its region answers this only for the regions in `admin.answer`";
                return self.refuse_question(question.asked, why);
            }
            return self.on_question_for_us(question);
        }
        let asked = question.asked.clone();
        let (to, limit) = (question.to.clone(), question.limit);
        let message = |limit| Control::Question(Question { limit, ..question });
        if !self.relay(&to, limit, message) {
            self.refuse_question(asked, "a gateway on the path has no route to it");
        }
    }

    /// Returns true if this sender may get an answer about this topic.
    fn answers(&self, topic: &str, sender: &Sender) -> bool {
        let Some(regions) = self.config.answer.get(topic) else { return true };
        match sender {
            Sender::Region(region) => *region == self.me.region || regions.contains(region),
            Sender::Unverified => false,
        }
    }

    /// Returns true if the region of a gateway may learn the names of our nodes.
    pub(crate) fn shows_nodes_to(&self, gateway: &GatewayId) -> bool {
        let region = self.region_of(gateway).filter(|region| !self.rules.shuts_out(region));
        region.is_some_and(|region| self.answers(NODES_TOPIC, &Sender::Region(region.clone())))
    }

    fn on_question_for_us(&mut self, question: Question) {
        let Question { asked, part, topic, body, .. } = question;
        match self.questions.answers.get(&asked, self.now.mono) {
            Some(PendingAnswer::Requested) => {}
            Some(PendingAnswer::Ready(_)) => self.send_part(asked, part),
            None if part > 0 => self.refuse_question(asked, "the answer has expired"),
            None if self.is_busy_for(&asked.from) => {
                self.refuse_question(asked, "too many questions at a time");
            }
            None => {
                let until = self.now.mono + KEEP;
                self.questions.answers.insert(asked.clone(), PendingAnswer::Requested, until);
                self.actions.push(Action::Answer { asked, topic, body });
            }
        }
    }

    /// Returns true if the limit on questions is reached: for this gateway, for its region, or for
    /// all.
    fn is_busy_for(&self, gateway: &GatewayId) -> bool {
        let asking = || self.questions.answers.iter().map(|(asked, _)| &asked.from);
        let region = self.region_of(gateway);
        let of_region = || asking().filter(|from| self.region_of(from) == region).count();
        let used = self.questions.answers.len();
        used >= ANSWERS_MAX
            || asking().filter(|from| *from == gateway).count() >= ANSWERS_OF_ONE_MAX
            || share::is_used_up(ANSWERS_MAX, used, of_region)
    }

    /// Handles an answer that the driver has worked out.
    pub(crate) fn on_answer_ready(&mut self, asked: QuestionKey, answer: Result<Bytes, String>) {
        if asked.from == self.me.gateway {
            let Some(open) = self.questions.open.remove(&asked.number) else { return };
            return self.actions.push(ended(open.ticket, answer.map_err(AskFailure::Refused)));
        }
        if self.questions.answers.get(&asked, self.now.mono).is_none() {
            return; // It took too long.
        }
        match answer.map(split) {
            Ok(Some(parts)) => {
                let (ready, until) = (PendingAnswer::Ready(parts), self.now.mono + KEEP);
                self.questions.answers.insert(asked.clone(), ready, until);
                self.send_part(asked, 0);
            }
            Ok(None) => self.refuse_question(asked, "the answer is too large"),
            Err(reason) => self.refuse_question(asked, &reason),
        }
    }

    /// Sends one part of an answer. After the last part, the answer is forgotten.
    fn send_part(&mut self, asked: QuestionKey, part: u32) {
        let answer = self.questions.answers.get(&asked, self.now.mono);
        let Some(PendingAnswer::Ready(all)) = answer else { return };
        let parts = u32::try_from(all.len()).unwrap_or(PARTS_MAX);
        let Some(body) = all.get(part as usize).cloned() else { return };
        if part + 1 == parts {
            self.questions.answers.remove(&asked);
        }
        self.send_answer(asked, AnswerPart::Part { part, parts, body });
    }

    pub(crate) fn refuse_question(&mut self, asked: QuestionKey, why: &str) {
        self.questions.answers.remove(&asked);
        let why = why.char_indices().take_while(|(at, c)| at + c.len_utf8() <= TOPIC_BYTES_MAX);
        self.send_answer(asked, AnswerPart::Refused(why.map(|(_, c)| c).collect()));
    }

    fn send_answer(&mut self, asked: QuestionKey, content: AnswerPart) {
        let to = asked.from.clone();
        let from = self.me.gateway.clone();
        let answer = Answer { asked, from, limit: self.config.limits.hops, content };
        // Without a route, the question ends at the other gateway with its timeout.
        self.send_towards(&to, Control::Answer(answer));
    }

    /// Handles a part of an answer for this gateway, or passes it on.
    pub(crate) fn on_answer(&mut self, answer: Answer) {
        if answer.asked.from == self.me.gateway {
            if answer.asked.incarnation == self.me.incarnation {
                self.on_answer_to_us(answer);
            }
        } else {
            let (to, limit) = (answer.asked.from.clone(), answer.limit);
            self.relay(&to, limit, |limit| Control::Answer(Answer { limit, ..answer }));
        }
    }

    fn on_answer_to_us(&mut self, answer: Answer) {
        let number = answer.asked.number;
        let Some(open) = self.questions.open.get_mut(&number) else { return };
        let end = match answer.content {
            AnswerPart::Refused(why) if answer.from == open.question.to => {
                Err(AskFailure::Refused(why))
            }
            AnswerPart::Refused(why) => {
                let refusal = format!("no answer in time; {} reports: {why}", answer.from);
                open.refusal.get_or_insert(refusal);
                return;
            }
            AnswerPart::Part { part, parts, body } => {
                let next = u32::try_from(open.parts.len()).unwrap_or(PARTS_MAX);
                if answer.from != open.question.to || part != next || next >= PARTS_MAX {
                    return;
                }
                open.parts.push(body);
                if next + 1 < parts {
                    return self.ask_for_part(number, next + 1);
                }
                Ok(open.parts.concat().into())
            }
        };
        if let Some(open) = self.questions.open.remove(&number) {
            self.actions.push(ended(open.ticket, end));
        }
    }

    fn ask_for_part(&mut self, number: u64, part: u32) {
        let Some(open) = self.questions.open.get(&number) else { return };
        let (ticket, question) = (open.ticket, Question { part, ..open.question.clone() });
        let to = question.to.clone();
        if !self.send_towards(&to, Control::Question(question)) {
            self.questions.open.remove(&number);
            self.actions.push(ended(ticket, Err(AskFailure::NoRoute)));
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
