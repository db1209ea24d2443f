//! Questions of clients about their requests: see [`antiphon_wire::reach`].
//!
//! A question changes nothing in the core, so it is no event, and recordings do not contain it. With
//! protocol v1 any node may ask, so questions get only a share of the loop's time.

use antiphon_broker::{Delivery, Operation};
use antiphon_core::SubscriptionId;
use antiphon_wire::{
    ReplySubject,
    reach::{QUESTION_BYTES_MAX, REPLY_PREFIX, ReachQuestion, SUBJECT},
};

use super::{Shell, time_share::TimeShare};

/// The id of the subscription. The core counts its own from zero.
pub(super) const SUBSCRIPTION: SubscriptionId = SubscriptionId(1 << 47);

/// The state of the service for clients.
#[derive(Debug, Default)]
pub(super) struct ClientQuestions {
    is_subscribed: bool,
    is_subscription_denied: bool,
    is_answer_denied: bool,
    /// The time for questions about requests that this gateway has seen. A flood of invented
    /// questions leaves it untouched.
    known: TimeShare,
    unknown: TimeShare,
}

impl ClientQuestions {
    /// Returns true if the broker's permissions keep this gateway from answering.
    pub(super) fn is_denied(&self) -> bool {
        self.is_subscription_denied || self.is_answer_denied
    }

    /// Notes a denial. It raises no alarm, because permissions that were written for 0.3.0 still let
    /// every request pass.
    pub(super) fn on_denied(&mut self, operation: Operation) {
        match operation {
            Operation::Subscribe => self.is_subscription_denied = true,
            Operation::Publish => self.is_answer_denied = true,
        }
    }

    pub(super) fn on_subscription_allowed(&mut self) {
        self.is_subscription_denied = false;
    }
}

impl Shell {
    /// Subscribes to the questions, without a queue group, so that a dead sibling swallows none.
    pub(super) fn listen_to_clients(&mut self) {
        // The subscription outlasts the connection, but denials do not.
        if !self.state.clients.is_subscribed {
            self.broker.subscribe(SUBSCRIPTION, SUBJECT.to_owned(), None);
        }
        self.state.clients = ClientQuestions { is_subscribed: true, ..ClientQuestions::default() };
    }

    pub(super) fn on_client_question(&mut self, delivery: Delivery) {
        let Some(reply) = delivery.reply.and_then(allowed_reply) else { return };
        let clients = &mut self.state.clients;
        let is_known = self.core.knows_request(reply.id());
        let share = if is_known { &mut clients.known } else { &mut clients.unknown };
        let began = self.clock.now();
        // A client that gets no answer asks again.
        if delivery.payload.len() > QUESTION_BYTES_MAX
            || share.is_used_up(began.mono)
            || !self.broker.has_spare_room()
        {
            return;
        }
        if let Ok(question) = serde_json::from_slice::<ReachQuestion>(&delivery.payload) {
            let answer = serde_json::to_vec(&self.core.reach(&question, began))
                .expect("an answer has only text keys");
            // The broker reports no success, but it denies this answer again if it still must.
            clients.is_answer_denied = false;
            self.broker.publish_unmarked(reply.to_string(), answer.into());
        }
        share.spend(began.mono, self.clock.now().mono);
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
