//! The service for clients: the answers to their questions, and the messages of the counts that they ask for.
//!
//! A question arrives as one event, and leads to queries and to the answer, which [`evidence`] puts together.

mod evidence;
mod nodes;

use antiphon_wire::reach::{ConfirmedServers, NamesQuestion, ReachQuestion};

use crate::{Action, Control, CountMessage, Gateway, NamesRoute, Now, QuestionId, gateway::view};

impl Gateway {
    /// Answers a client's question. Any node may ask, so the state changes and the steps run only if
    /// the question asks for the count of a discovery that this gateway has sent, or for attendance.
    pub(crate) fn answer_client(
        &mut self,
        question: Box<ReachQuestion>,
        reply_to: String,
        now: Now,
    ) -> Vec<Action> {
        let wanted = self.counting.wanted_count(&question, self.now);
        let mut actions = wanted.map(|event| self.handle(event, now)).unwrap_or_default();
        if let Some(scope) = question.attendance_scope() {
            self.set_time(now);
            let calls = self.counting.on_client_asks_for_attendance(
                &question.request,
                scope,
                view!(self),
                &self.ledger,
            );
            self.send_counts(calls);
            self.settle();
            actions.append(&mut self.actions);
        }
        let answer = Box::new(self.answer_reach_question(&question, now));
        actions.push(Action::AnswerClient { reply_to, question, answer });
        actions
    }

    /// Chooses the gateway to ask for missed nodes' names. A client gets those of its own region in any
    /// case, because it shares the broker with these nodes.
    #[must_use]
    pub fn route_names(&self, question: &NamesQuestion, now: Now) -> NamesRoute {
        let us = &self.me.gateway;
        if question.via != us.as_str() {
            return NamesRoute::Elsewhere;
        }
        let route = if question.gateway == us.as_str() {
            let tally = self.nodes.tally(&question.query.scope);
            tally.map(|tally| NamesRoute::Ask { gateway: us.clone(), nodes: tally.known.nodes })
        } else {
            self.counting.route_names(question, self.view(), now)
        };
        route.unwrap_or(NamesRoute::Refused)
    }

    /// Handles a query or a report, or passes it on.
    pub(crate) fn on_count(&mut self, message: CountMessage) {
        if message.to != self.me.gateway {
            let to = message.to.clone();
            self.relay(&to, message.limit, |limit| {
                Control::Count(Box::new(CountMessage { limit, ..message }))
            });
            return;
        }
        let following =
            self.counting.on_message(&message, view!(self), &self.siblings, &self.nodes);
        self.send_counts(following);
    }

    pub(crate) fn on_attendance_checked(
        &mut self,
        check: QuestionId,
        servers: Option<ConfirmedServers>,
    ) {
        let reports = self.counting.on_attendance_checked(check, servers, view!(self), &self.nodes);
        self.send_counts(reports);
    }

    pub(crate) fn update_counts(&mut self) {
        let reports = self.counting.update(
            self.state,
            view!(self),
            &self.siblings,
            &self.nodes,
            &self.broker,
        );
        self.send_counts(reports);
    }

    pub(crate) fn send_counts(&mut self, messages: Vec<CountMessage>) {
        for message in messages {
            // A federated client reaches even the nodes of its own region through a gateway.
            if message.to == self.me.gateway {
                self.on_count(message);
            } else {
                self.send_towards(&message.to.clone(), Control::Count(Box::new(message)));
            }
        }
    }
}
