//! Lets requests to service agents wait for the answer of the brokers, and chooses their region.

use antiphon_wire::Subject;
use bytes::Bytes;

use crate::{
    Candidate, DropReason, Gateway, Interest, InterestAnswer, Rejection, Target, Verdict,
    delivery::queued::Queued,
    gateway::{
        message::{
            decide::{Decider, DecisionInput},
            ingress::Arrived,
        },
        parts::{
            broker::services::{Released, Waiting},
            ledger::drops::Undelivered,
        },
    },
    model::config::ServicePolicy,
};

impl Gateway {
    /// Publishes the service request of another region, unless the brokers report that the service
    /// has no subscriber. `edited` is the request as our nodes get it.
    pub(crate) fn publish_if_served(&mut self, queued: Queued, edited: Bytes) {
        let subject = queued.frame.end.body.describe();
        match self.broker.interest_for_arrival(&subject, &edited, self.view()) {
            Some(interest) => self.publish_or_decline(queued, edited, interest),
            None => {
                self.actions.extend(self.broker.hold_arrival(&subject, queued, edited, self.now))
            }
        }
    }

    fn publish_or_decline(&mut self, queued: Queued, edited: Bytes, interest: Interest) {
        if matches!(interest, Interest::Absent | Interest::Left) {
            self.hints.on_outdated_reading(self.now);
            self.drop_message(Undelivered::Frame(&queued.frame), DropReason::ServiceAbsent);
        } else if let Some(queued) = self.end_wait(queued, Some(&edited)) {
            self.publish_or_hold(queued, edited);
        }
    }

    /// Handles the brokers' answer: the requests that waited for it go on, or wait for the next one.
    pub(crate) fn on_interest(&mut self, answer: InterestAnswer) {
        let Some(Released { subject, interest, requests, next_question }) =
            self.broker.on_interest(answer, self.now)
        else {
            return;
        };
        let subject = subject.as_str();
        for (payload, next) in requests {
            match next {
                Waiting::Entering(purpose) => {
                    let arrived = Arrived { subject, purpose, service: Some(interest) };
                    self.admit_or_reject(arrived, Subject::parse(subject), payload);
                }
                Waiting::Leaving(queued) => self.publish_or_decline(*queued, payload, interest),
            }
        }
        self.actions.extend(next_question);
    }

    /// Gives up on questions that took too long. Their requests go on with an unknown answer.
    pub(crate) fn expire_services(&mut self) {
        for question in self.broker.late_questions(self.now) {
            self.on_interest(InterestAnswer { question, interest: Interest::Unknown });
        }
    }
}

impl Decider<'_> {
    /// Chooses the region for a service request among the accepted ones, and rejects the others.
    /// Returns an error if a local service took the request or may have taken it.
    pub(crate) fn choose_service(
        &self,
        asked: &DecisionInput<'_>,
        candidates: &mut [Candidate],
    ) -> Result<(), Rejection> {
        let Target::Service { agent } = asked.target else { return Ok(()) };
        let mut cheapest: Option<(u32, usize)> = None;
        for (index, candidate) in candidates.iter_mut().enumerate() {
            if !candidate.is_accepted() {
                continue;
            }
            let (region, collective) = (&candidate.region, &asked.head.collective);
            let offers = self.view.offers_service(region, collective, agent);
            let route = asked.table.and_then(|table| table.route_to_region(&candidate.region));
            if let Some(route) = route.filter(|_| offers) {
                let way = (route.cost, index);
                cheapest = Some(cheapest.map_or(way, |best| best.min(way)));
            } else {
                let is_unreachable = self.view.lists_service(region, collective, agent);
                let rejection = Rejection::ServiceNotOffered { is_unreachable };
                candidate.verdict = Verdict::Rejected(rejection);
            }
        }
        // Only our own brokers can be asked who is subscribed.
        let ours = asked.origin == self.view.region();
        let Some((_, chosen)) = cheapest else {
            let is_taken = ours && asked.facts.service == Some(Interest::Present);
            return if is_taken { Err(Rejection::ServiceLocal) } else { Ok(()) };
        };
        if ours {
            may_serve_elsewhere(self.view.config.hints.services, asked.facts.service)?;
        }
        let through = candidates.get(chosen).map(|candidate| candidate.region.clone());
        for (index, candidate) in candidates.iter_mut().enumerate() {
            if candidate.is_accepted() && index != chosen {
                let region = through.clone().unwrap_or_else(|| candidate.region.clone());
                candidate.verdict = Verdict::Rejected(Rejection::ServiceElsewhere { region });
            }
        }
        Ok(())
    }
}

fn may_serve_elsewhere(policy: ServicePolicy, local: Option<Interest>) -> Result<(), Rejection> {
    match policy {
        ServicePolicy::Never => return Err(Rejection::ServiceStays),
        ServicePolicy::Always => return Ok(()),
        ServicePolicy::Ask => {}
    }
    match local {
        Some(Interest::Absent) => Ok(()),
        Some(Interest::Present) => Err(Rejection::ServiceLocal),
        Some(Interest::Unknown | Interest::Left) | None => Err(Rejection::ServiceInterestUnknown),
    }
}
