//! Applies the rules to links, members, adverts and the messages that wait.

mod listing;
mod ordering;

use antiphon_wire::Subject;

use crate::{
    Control, FromBroker, Gateway, HaltSettings, Now, PolicyTrial, TicketId,
    gateway::{
        fabric::relay::Sender,
        message::ingress::Arrived,
        parts::rules::{
            start::Start,
            verification::{FlowKey, HeldMessage, VerifiedCaller},
        },
        view,
    },
    model::policy::Policy,
};

impl Gateway {
    /// Puts a policy in force.
    pub(crate) fn on_policy(&mut self, policy: Policy) {
        let shuts_out_others = self.rules.apply_policy(policy, self.now);
        // Our topology advert states whether we carry traffic for others.
        self.fabric.stale.ours = true;
        if shuts_out_others {
            self.review_avoided_links();
        }
    }

    /// Returns what another policy would decide about the requests of the last minutes.
    #[must_use]
    pub fn try_policy(&self, policy: &Policy, now: Now) -> PolicyTrial {
        let returning_halts = self.returning_halts(HaltSettings { policy, ..self.halt_settings() });
        PolicyTrial { returning_halts, ..self.rules.try_policy(policy, now.mono) }
    }

    /// Returns the policy in force.
    #[must_use]
    pub fn policy(&self) -> &Policy {
        self.rules.policy()
    }

    /// Returns true if a control message comes from a region that is shut out. A question is then
    /// refused, so that its operator does not wait for a timeout.
    pub(crate) fn turns_away(&mut self, message: &Control, sender: &Sender) -> bool {
        let is_shut_out = matches!(sender, Sender::Region(region) if self.rules.shuts_out(region));
        if is_shut_out && let Control::Question(question) = message {
            let why = format!("region {} has shut out the region that asks", self.region());
            self.refuse_question(question.asked.clone(), &why);
        }
        is_shut_out
    }

    /// Takes the links with some regions out of use, or into use again, and routes all frames again.
    pub(crate) fn review_avoided_links(&mut self) {
        for peer in self.peers.values_mut() {
            peer.set_disabled(self.rules.avoids_links_with(peer.region()));
        }
        self.fabric.stale.ours = true;
        self.reroute();
    }

    /// Handles the result of a verification: the messages that waited for it go on, in order.
    pub(crate) fn on_verified(&mut self, ticket: TicketId, result: VerifiedCaller) {
        let mut taken = self.rules.on_verified(ticket, result, view!(self));
        while let Some((flow, taken)) = &mut taken
            && let Some(held) = self.rules.next_verified(flow, taken)
        {
            match held {
                HeldMessage::Entering(message, purpose, service) => {
                    let FromBroker { subject, payload, .. } = message;
                    let parsed = Subject::parse(&subject);
                    let arrived = Arrived { subject: &subject, purpose, service };
                    self.admit_or_reject(arrived, parsed, payload);
                }
                HeldMessage::Leaving(queued) => {
                    if let Some(queued) = self.end_wait(*queued, None) {
                        self.egress(queued);
                    }
                }
            }
        }
        self.send_request_batches();
    }

    /// Holds a message until its signature is verified, or drops it if there is no room.
    pub(crate) fn verify_caller(&mut self, flow: FlowKey, held: HeldMessage) {
        match self.rules.await_proof(flow, held, view!(self)) {
            Ok(verify) => self.actions.extend(verify),
            Err(held) => self.ledger.drop_unverified(held, view!(self), &mut self.actions),
        }
    }

    pub(crate) fn expire_verification(&mut self) {
        if self.rules.verification().is_empty() {
            return;
        }
        for held in self.rules.expire_unverified(self.now.mono) {
            self.ledger.drop_unverified(held, view!(self), &mut self.actions);
        }
    }

    /// Returns true once the list and the orders have been compared with those of a peer.
    #[must_use]
    pub const fn has_compared_list(&self) -> bool {
        matches!(self.rules.start(), Start::Compared)
    }

    /// Lets requests pass once the first comparison with the peers has ended.
    pub(crate) fn update_start(&mut self) {
        // The addresses of further gateways follow from this search.
        if self.rules.start().is_waiting() {
            self.hasten_presence();
        }
        if self.rules.review_start(view!(self), &self.members) {
            self.broker.wake_joining();
            self.reroute();
        }
    }
}
