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

use bytes::Bytes;

use super::Broker;
use crate::{
    Action, Config, Interest, InterestAnswer, Now, QuestionId,
    delivery::queued::Queued,
    gateway::{message::ingress::Purpose, parts::view::FabricView},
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
pub(crate) enum Waiting {
    /// It came from a client of our region, and may enter the fabric.
    Entering(Purpose),
    /// It came in this frame, and may be published.
    Leaving(Box<Queued>),
}

/// The requests that an answer of the brokers lets go on.
#[derive(Debug)]
pub(crate) struct Released {
    pub(crate) subject: String,
    pub(crate) interest: Interest,
    pub(crate) requests: Vec<(Bytes, Waiting)>,
    /// The question for the requests that have to wait for a newer answer.
    pub(crate) next_question: Option<Action>,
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

impl Broker {
    /// Returns the answer for a new request on this subject, if it needs no question: a recent one
    /// that keeps it in our region, or the operator's word that the service is remote.
    pub(crate) fn known_interest(
        &self,
        subject: &str,
        now: Duration,
        view: FabricView<'_>,
    ) -> Option<Interest> {
        let recent = self.services.answer(subject, now);
        let keeping = recent.filter(|interest| *interest != Interest::Absent);
        keeping.or_else(|| view.is_remote_service(subject).then_some(Interest::Absent))
    }

    /// Returns true if a new request on this subject has to wait until the brokers report who is
    /// subscribed.
    pub(crate) fn asks_brokers(
        &self,
        subject: &str,
        payload: &Bytes,
        now: Duration,
        view: FabricView<'_>,
    ) -> bool {
        view.config.hints.services == ServicePolicy::Ask
            && self.known_interest(subject, now, view).is_none()
            && self.services.can_ask(subject, payload, view.config)
    }

    /// Returns the answer for a request of another region, or `None` if the brokers have to be asked.
    pub(crate) fn interest_for_arrival(
        &self,
        subject: &str,
        edited: &Bytes,
        view: FabricView<'_>,
    ) -> Option<Interest> {
        let unasked =
            || (!self.services.can_ask(subject, edited, view.config)).then_some(Interest::Unknown);
        self.services.answer(subject, view.now.mono).or_else(unasked)
    }

    /// Holds such a request until the brokers have answered. Returns the question, unless one is open.
    pub(crate) fn hold_arrival(
        &mut self,
        subject: &str,
        queued: Queued,
        edited: Bytes,
        now: Now,
    ) -> Option<Action> {
        self.services.ask(subject, vec![(edited, Waiting::Leaving(Box::new(queued)))], now.mono)
    }

    /// Takes the brokers' answer. Returns `None` if the question is no longer open.
    pub(crate) fn on_interest(&mut self, answer: InterestAnswer, now: Now) -> Option<Released> {
        let OpenQuestion { subject, mut waiting, earlier, .. } =
            self.services.close(answer.question)?;
        let interest = self.services.remember(&subject, answer.interest, now.mono);
        // A service may have started after the question, and have taken a later request.
        let again = waiting.extract_if(earlier.., |(_, next)| {
            interest == Interest::Absent && matches!(next, Waiting::Entering(_))
        });
        let again: Vec<_> = again.collect();
        let next_question =
            if again.is_empty() { None } else { self.services.ask(&subject, again, now.mono) };
        Some(Released { subject, interest, requests: waiting, next_question })
    }

    /// Returns the questions that the brokers have not answered in time.
    pub(crate) fn late_questions(&self, now: Now) -> Vec<QuestionId> {
        let overdue = self.services.open.iter().filter(|(_, open)| open.until <= now.mono);
        overdue.map(|(question, _)| *question).collect()
    }

    /// Holds a request of our region until the brokers have answered. [`Self::asks_brokers`] must be true.
    pub(crate) fn hold_service_request(
        &mut self,
        subject: &str,
        purpose: Purpose,
        payload: Bytes,
        now: Duration,
    ) -> Option<Action> {
        self.services.hold(subject, purpose, payload, now)
    }

    pub(crate) fn waiting_service_requests(&self) -> u64 {
        self.services.waiting()
    }

    pub(crate) fn services_deadline(&self) -> Option<Duration> {
        self.services.next_deadline()
    }
}

fn total_weight(waiting: &[(Bytes, Waiting)]) -> u64 {
    waiting.iter().map(|(payload, _)| weight(payload)).sum()
}

fn weight(payload: &Bytes) -> u64 {
    payload.len() as u64 + OVERHEAD_BYTES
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
