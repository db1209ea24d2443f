//! Requests to service agents, which run on at most one node of the fabric.
//!
//! A service request reaches this gateway even if a node of our own region took it, because the
//! gateways are a queue group of their own. So the request waits until the brokers report whether a
//! local service is subscribed, or has just left. It leaves the region only if neither is the case,
//! and then goes to the region that has the service at the lowest cost. A service may start at any
//! time, so only a question that was asked after a request arrived lets it leave.
//!
//! Each such question costs a broker time in proportion to its nodes. So the gateway does not ask
//! about services that the operator has declared remote, unless our hints list them after all.
//!
//! The destination asks its brokers too. If the service has stopped, it does not publish the request,
//! and its receipt lets the request go to the next region.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::Subject;
use bytes::Bytes;

use crate::{
    Action, Candidate, Config, DropReason, Gateway, Interest, InterestAnswer, QuestionId,
    Rejection, Target, Verdict,
    delivery::queued::Queued,
    gateway::message::{
        decide::DecisionInput,
        drops::Undelivered,
        ingress::{Arrived, Purpose},
    },
    model::{config::ServicePolicy, expiring_map::ExpiringMap},
};

/// Time that the brokers have to report who is subscribed, and time for which their answer is used.
const ANSWER_TIME: Duration = Duration::from_secs(1);
/// Limit on open questions, and on remembered answers.
const SUBJECTS_MAX: usize = 256;
/// Bytes that a waiting request counts for in addition to its payload.
const OVERHEAD_BYTES: u64 = 256;

/// Questions to the brokers, and the requests that wait for the answers.
///
/// Limits: [`SUBJECTS_MAX`] subjects in each map, and [`crate::Limits::service_bytes_max`] for the
/// waiting requests.
#[derive(Debug, Default)]
pub(crate) struct Services {
    open: BTreeMap<QuestionId, OpenQuestion>,
    answers: ExpiringMap<String, Interest>,
    /// The subjects that had a subscriber within [`Interest::LEFT_TIME`].
    served: ExpiringMap<String, ()>,
    bytes: u64,
    next: u64,
}

/// A question without an answer so far.
#[derive(Debug)]
struct OpenQuestion {
    subject: String,
    until: Duration,
    /// The requests, in order of arrival.
    waiting: Vec<(Bytes, Waiting)>,
    /// The number of those that arrived before the question was asked.
    earlier: usize,
}

/// The next step for a request that waits for an answer.
#[derive(Debug)]
enum Waiting {
    /// It came from a client of our region, and may enter the fabric.
    Entering(Purpose),
    /// It came in this frame, and may be published.
    Leaving(Box<Queued>),
}

impl Services {
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.open.values().map(|open| open.until).min()
    }

    pub(crate) fn waiting(&self) -> u64 {
        self.open.values().map(|open| open.waiting.len() as u64).sum()
    }

    /// Remembers an answer, and returns its meaning. Choria unsubscribes before it disconnects, so
    /// only an earlier answer shows that a service has just stopped in order.
    fn remember(&mut self, subject: &str, answer: Interest, now: Duration) -> Interest {
        self.served.expire(now);
        let was_served = self.served.get(subject, now).is_some();
        if answer == Interest::Present && (was_served || self.served.len() < SUBJECTS_MAX) {
            self.served.insert(subject.to_owned(), (), now + Interest::LEFT_TIME);
        }
        let interest =
            if answer == Interest::Absent && was_served { Interest::Left } else { answer };
        self.answers.expire(now);
        if self.answers.len() < SUBJECTS_MAX {
            self.answers.insert(subject.to_owned(), interest, now + ANSWER_TIME);
        }
        interest
    }

    /// Returns what the brokers answered about a subject, if the answer is recent.
    fn answer(&self, subject: &str, now: Duration) -> Option<Interest> {
        self.answers.get(subject, now).copied()
    }

    /// Removes a question, with the requests that wait for it.
    fn close(&mut self, question: QuestionId) -> Option<OpenQuestion> {
        let open = self.open.remove(&question)?;
        self.bytes -= total_weight(&open.waiting);
        Some(open)
    }

    /// Holds a request of our region until the brokers have answered. [`Self::can_ask`] must allow it.
    pub(crate) fn hold(
        &mut self,
        subject: &str,
        purpose: Purpose,
        payload: Bytes,
        now: Duration,
    ) -> Option<Action> {
        self.ask(subject, vec![(payload, Waiting::Entering(purpose))], now)
    }

    /// Lets requests wait for the open question about their subject, or returns a new question.
    fn ask(
        &mut self,
        subject: &str,
        waiting: Vec<(Bytes, Waiting)>,
        now: Duration,
    ) -> Option<Action> {
        self.bytes += total_weight(&waiting);
        if let Some(open) = self.open.values_mut().find(|open| open.subject == subject) {
            open.waiting.extend(waiting);
            return None;
        }
        self.next += 1;
        let question = QuestionId(self.next);
        let (subject, until) = (subject.to_owned(), now + ANSWER_TIME);
        let open =
            OpenQuestion { subject: subject.clone(), until, earlier: waiting.len(), waiting };
        self.open.insert(question, open);
        Some(Action::AskInterest { question, subject })
    }

    /// Returns true if the brokers can be asked about a subject, and a request has room to wait.
    fn can_ask(&self, subject: &str, payload: &Bytes, config: &Config) -> bool {
        let fits = self.bytes + weight(payload) <= config.limits.service_bytes_max;
        let room = || {
            self.open.len() < SUBJECTS_MAX || self.open.values().any(|open| open.subject == subject)
        };
        config.hints.monitors && fits && room()
    }
}

impl Gateway {
    /// Returns the answer for a new request on this subject, if it needs no question: a recent one
    /// that keeps it in our region, or the operator's word that the service is remote.
    pub(crate) fn known_interest(&self, subject: &str, now: Duration) -> Option<Interest> {
        let recent = self.local.services.answer(subject, now);
        let keeping = recent.filter(|interest| *interest != Interest::Absent);
        keeping.or_else(|| self.is_remote_service(subject).then_some(Interest::Absent))
    }

    fn is_remote_service(&self, subject: &str) -> bool {
        let Ok(Subject::Service { collective, agent }) = Subject::parse(subject) else {
            return false;
        };
        // Only a reading of the monitors shows a local service that the operator has forgotten.
        let mut ours =
            self.adverts.hints().of_region(self.region()).filter_map(|(_, it)| it.get(&collective));
        self.config.hints.monitors
            && ours.any(|index| !index.hints.read.is_zero())
            && self.config.hints.remote_services.contains(&agent)
            && !self.lists_service(self.region(), &collective, agent.as_str())
    }

    /// Returns true if a new request on this subject has to wait until the brokers report who is
    /// subscribed.
    pub(crate) fn asks_brokers(&self, subject: &str, payload: &Bytes, now: Duration) -> bool {
        self.config.hints.services == ServicePolicy::Ask
            && self.known_interest(subject, now).is_none()
            && self.local.services.can_ask(subject, payload, &self.config)
    }

    /// Publishes the service request of another region, unless the brokers report that the service
    /// has no subscriber. `edited` is the request as our nodes get it.
    pub(crate) fn publish_if_served(&mut self, queued: Queued, edited: Bytes) {
        let subject = queued.frame.end.body.describe();
        let interest = self.local.services.answer(&subject, self.now.mono);
        if interest.is_none() && self.local.services.can_ask(&subject, &edited, &self.config) {
            let waiting = vec![(edited, Waiting::Leaving(Box::new(queued)))];
            return self.actions.extend(self.local.services.ask(&subject, waiting, self.now.mono));
        }
        self.publish_or_decline(queued, edited, interest.unwrap_or(Interest::Unknown));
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
    pub(crate) fn on_interest(&mut self, InterestAnswer { question, interest }: InterestAnswer) {
        let Some(open) = self.local.services.close(question) else { return };
        let subject = open.subject.as_str();
        let interest = self.local.services.remember(subject, interest, self.now.mono);
        let mut again = Vec::new();
        for (index, (payload, next)) in open.waiting.into_iter().enumerate() {
            match next {
                Waiting::Entering(_) if interest == Interest::Absent && index >= open.earlier => {
                    again.push((payload, next));
                }
                Waiting::Entering(purpose) => {
                    let arrived = Arrived { subject, purpose, service: Some(interest) };
                    self.admit_or_reject(arrived, Subject::parse(subject), payload);
                }
                Waiting::Leaving(queued) => self.publish_or_decline(*queued, payload, interest),
            }
        }
        if !again.is_empty() {
            self.actions.extend(self.local.services.ask(subject, again, self.now.mono));
        }
    }

    /// Gives up on questions that took too long. Their requests go on with an unknown answer.
    pub(crate) fn expire_services(&mut self) {
        let late = self.local.services.open.iter().filter(|(_, open)| open.until <= self.now.mono);
        let late: Vec<QuestionId> = late.map(|(question, _)| *question).collect();
        for question in late {
            self.on_interest(InterestAnswer { question, interest: Interest::Unknown });
        }
    }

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
            let offers = self.offers_service(region, collective, agent);
            let route = asked.table.and_then(|table| table.region(&candidate.region));
            if let Some(route) = route.filter(|_| offers) {
                let way = (route.cost, index);
                cheapest = Some(cheapest.map_or(way, |best| best.min(way)));
            } else {
                let is_unreachable = self.lists_service(region, collective, agent);
                let rejection = Rejection::ServiceNotOffered { is_unreachable };
                candidate.verdict = Verdict::Rejected(rejection);
            }
        }
        // Only our own brokers can be asked who is subscribed.
        let ours = asked.origin == self.region();
        let Some((_, chosen)) = cheapest else {
            let is_taken = ours && asked.facts.service == Some(Interest::Present);
            return if is_taken { Err(Rejection::ServiceLocal) } else { Ok(()) };
        };
        if ours {
            may_serve_elsewhere(self.config.hints.services, asked.facts.service)?;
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

fn total_weight(waiting: &[(Bytes, Waiting)]) -> u64 {
    waiting.iter().map(|(payload, _)| weight(payload)).sum()
}

fn weight(payload: &Bytes) -> u64 {
    payload.len() as u64 + OVERHEAD_BYTES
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_for_one_service_share_a_question() {
        let mut services = Services::default();
        let mut hold = |subject| {
            services.hold(subject, Purpose::Forward, Bytes::new(), Duration::ZERO).is_some()
        };
        assert_eq!([hold("a"), hold("a"), hold("b")], [true, false, true]);
        let open = services.close(QuestionId(1)).unwrap();
        assert_eq!((open.waiting.len(), open.earlier), (2, 1));
        assert_eq!((services.waiting(), services.bytes), (1, OVERHEAD_BYTES));
    }
}
