//! The way of a client's question for names: to a gateway beside it, over the links, and back.

use std::time::Duration;

use antiphon_core::{AskFailure, Event, NamesRoute, QuestionKey};
use antiphon_wire::reach::{Answer, NamesAnswer, NamesQuestion, Question};
use bytes::Bytes;

use super::{Slot, World, brokers::BrokerCommand};

/// The topic of these questions between gateways.
pub(super) const TOPIC: &str = "missed-nodes";
/// The bit that marks their tickets. The other bits are the number of the client's request.
pub(super) const TICKET: u64 = 1 << 63;
const TIMEOUT: Duration = Duration::from_secs(5);

impl World {
    pub(super) fn on_names_question(&mut self, slot: Slot, request: u64, question: NamesQuestion) {
        let Some((gateway, now)) = self.gateway(slot) else { return };
        match gateway.route_names(&question, now) {
            NamesRoute::Elsewhere => {}
            NamesRoute::Refused => {
                let answer =
                    Box::new(Answer::Names(NamesAnswer { number: question.number, page: None }));
                self.send_to_broker(slot, BrokerCommand::AnswerClient { request, answer });
            }
            NamesRoute::Ask { gateway: to, .. } => {
                let body = Question::Names(question).encode().into();
                let topic = TOPIC.to_owned();
                self.handle(
                    slot,
                    Event::Ask { ticket: TICKET | request, to, topic, body, timeout: TIMEOUT },
                );
            }
        }
    }

    /// Answers the question of a gateway from the list of this one.
    pub(super) fn answer_names(&mut self, slot: Slot, asked: QuestionKey, body: &[u8]) {
        let Some(Question::Names(question)) = Question::decode(body) else { return };
        let page = self.node_list(slot).map(|(list, now)| list.names(&question.query, now));
        let answer = Ok(NamesAnswer { number: question.number, page }.encode().into());
        self.schedule(slot, Duration::from_millis(1), Event::Answer { asked, answer });
    }

    pub(super) fn on_names(&mut self, slot: Slot, ticket: u64, answer: Result<Bytes, AskFailure>) {
        if let Some(answer) = answer.ok().and_then(|bytes| Answer::decode(&bytes)) {
            let request = ticket & !TICKET;
            self.send_to_broker(
                slot,
                BrokerCommand::AnswerClient { request, answer: Box::new(answer) },
            );
        }
    }
}
