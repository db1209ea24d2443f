//! Questions of clients about their requests: see [`antiphon_wire::reach`].
//!
//! With protocol v1 any node may ask, so questions get only a share of the loop's time.

use std::{ops::Range, time::Duration};

use antiphon_broker::Delivery;
use antiphon_core::{Event, SubscriptionId};
use antiphon_wire::{
    ReplySubject,
    reach::{Question, REPLY_PREFIX, SUBJECT},
};

use super::{Shell, time_share::TimeShare};

/// The ids of the subscriptions. The core counts its own from zero.
pub(super) const IDS: Range<u64> = (1 << 47)..(1 << 48);
/// The time after a denial until the next subscription, because each denial costs a line in the broker's log.
const RETRY: Duration = Duration::from_secs(30);

/// The state of the service for clients.
#[derive(Debug, Default)]
pub(super) struct ClientQuestions {
    subscription: Option<SubscriptionId>,
    /// The number of subscriptions so far, because an id must not be used again.
    count: u64,
    /// The time of the next subscription, after the broker has denied a subject.
    retry_at: Option<Duration>,
    /// The time for questions about requests that this gateway has seen. A flood of invented
    /// questions leaves it untouched.
    known: TimeShare,
    unknown: TimeShare,
}

impl ClientQuestions {
    fn share(&mut self, is_known: bool) -> &mut TimeShare {
        if is_known { &mut self.known } else { &mut self.unknown }
    }

    /// Returns true if the broker's permissions keep this gateway from answering.
    pub(super) fn is_denied(&self) -> bool {
        self.retry_at.is_some()
    }
}

impl Shell {
    /// Subscribes to the questions, without a queue group, so that a dead sibling swallows none. The
    /// subscription outlasts the connection.
    pub(super) fn listen_to_clients(&mut self) {
        let clients = &mut self.state.clients;
        if clients.subscription.is_none() {
            let id = SubscriptionId(IDS.start + clients.count);
            clients.count += 1;
            clients.subscription = Some(id);
            clients.retry_at = None;
            self.broker.subscribe(id, SUBJECT.to_owned(), None);
        }
    }

    pub(super) fn retry_listening_to_clients(&mut self) {
        if self.state.clients.retry_at.is_some_and(|due| due <= self.clock.now().mono) {
            self.listen_to_clients();
        }
    }

    /// Stops listening for a while, because clients take a silent subscriber for a gateway that hangs.
    /// A denial raises no alarm: permissions that were written for 0.3.0 still let every request pass.
    pub(super) fn on_clients_denied(&mut self) {
        if let Some(id) = self.state.clients.subscription.take() {
            self.broker.unsubscribe(id);
            self.state.clients.retry_at = Some(self.clock.now().mono + RETRY);
        }
    }

    pub(super) fn on_client_question(&mut self, delivery: Delivery) {
        let Some(reply) = delivery.reply.and_then(allowed_reply) else { return };
        let is_known = self.core.knows_request(reply.id());
        let began = self.clock.now();
        // A client that gets no answer asks again.
        if self.state.clients.share(is_known).is_used_up(began.mono)
            || !self.broker.has_spare_room()
        {
            return;
        }
        let reply_to = reply.to_string();
        match Question::decode(&delivery.payload) {
            Some(Question::Reach(question)) => {
                self.drive(Event::ClientAsked { question: Box::new(question), reply_to });
            }
            Some(Question::Names(question)) => self.on_names_question(question, reply_to),
            None => {}
        }
        self.state.clients.share(is_known).spend(began.mono, self.clock.now().mono);
    }
}

/// Returns the subject if an answer may go there. Otherwise a node could make the gateway publish on
/// any subject.
fn allowed_reply(subject: String) -> Option<ReplySubject> {
    ReplySubject::try_from(subject).ok().filter(|reply| reply.as_str().starts_with(REPLY_PREFIX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_go_only_below_the_reply_prefix() {
        let hex = "0".repeat(32);
        assert!(allowed_reply(format!("antiphon.reply.{hex}.{hex}")).is_some());
        for subject in [&format!("mcollective.reply.{hex}.{hex}"), "antiphon.reply.>", SUBJECT] {
            assert_eq!(allowed_reply(subject.to_owned()), None, "{subject}");
        }
    }
}
