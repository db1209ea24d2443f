//! Messages that leave the fabric here: their subjects are rebuilt from parsed tokens, their
//! headers are edited, and they get the mark of the fabric.

use std::sync::Arc;

use antiphon_wire::{Agent, Collective, NodeSubjects, ReplySubject, Subject};
use bytes::Bytes;

use crate::{
    Action, Body, Config, DropReason, EndToEnd, Frame, Gateway, IdentityHash, RegionId, ReplyBody,
    RequestBody, Target, UnitId,
    delivery::{
        queued::Queued,
        records::{MessageOutcome, Units},
    },
    gateway::{
        message::read::{check_reply_subject, read_transport},
        parts::{
            broker::Publication,
            ledger::drops::Undelivered,
            rules::{
                admission::{Admitted, Checked},
                verification::HeldMessage,
            },
        },
        view,
    },
    model::subject_pattern,
};

/// The most targets in a message of Choria's federated client.
const FEDERATED_TARGETS_USUAL: u64 = 200;

impl Gateway {
    /// Publishes a frame that is for our region. Units that cannot be published end at once, the
    /// others when the broker has confirmed them.
    pub(crate) fn egress(&mut self, queued: Queued) {
        let Some(queued) = self.ledger.expand(queued, view!(self), &mut self.actions) else {
            return;
        };
        let (frame, end) = (&queued.frame, &queued.frame.end);
        if queued.expires <= self.now.mono {
            return self.drop_message(Undelivered::Frame(frame), DropReason::Expired);
        }
        let admitted = self.rules.check_shut_out(&end.creator.region, &end.to);
        if let Err(reason) = admitted.and_then(|()| self.rules.charge_inflow(end, self.now.mono)) {
            return self.drop_message(Undelivered::Frame(frame), reason);
        }
        let request = match &end.body {
            Body::Request(request) => request,
            Body::Reply(reply) => return self.publish_replies(frame, reply),
            Body::NodeEvent(event) => return self.publish_event(frame, event),
            Body::Bucket(message) => return self.deliver_about_bucket(frame, message),
        };
        let mark = self.broker.mark(&end.creator);
        let edited = match self.rules.check_request(end, request, view!(self)) {
            Ok(Checked::Ready(admitted)) => {
                self.note_admitted(&end.creator.region, request, &admitted);
                self.broker.edit_request(&end.creator, request, &admitted.transport, self.view())
            }
            Ok(Checked::Unverified(flow)) => {
                return self.verify_caller(flow, HeldMessage::Leaving(Box::new(queued)));
            }
            Err(reason) => Err(reason),
        };
        let edited = match edited.and_then(|edited| self.broker.check_size(edited, &mark)) {
            Ok(edited) => edited,
            Err(reason) => return self.drop_message(Undelivered::Frame(frame), reason),
        };
        if request.federated.is_some() && multiplies(request, end.body.units(), &edited) {
            return self.drop_message(Undelivered::Frame(frame), DropReason::FrameTooLarge);
        }
        // A federated client names its region, so its request has no other to go to.
        if matches!(request.target, Target::Service { .. }) && request.federated.is_none() {
            return self.publish_if_served(queued, edited);
        }
        self.publish_or_hold(queued, edited);
    }

    /// Records that a request may be published here, and keeps it from entering the fabric again.
    fn note_admitted(&mut self, from: &RegionId, request: &RequestBody, admitted: &Admitted) {
        if let Some(caller) = &admitted.vouched_for {
            let seen_as = &admitted.head.caller;
            let outcome = MessageOutcome::Vouched { region: &self.me.region, caller, seen_as };
            self.ledger.record(request.request.as_str(), outcome, self.now);
        }
        // A federated client publishes the same request once for each region, ours among them.
        if *from != self.me.region {
            self.traffic.replays.note_arrival(&admitted.head, self.now);
        }
    }

    /// Publishes the copies of a request that has passed all checks.
    pub(crate) fn publish_request(&mut self, end: &EndToEnd, edited: &Bytes) {
        let Body::Request(request) = &end.body else { return };
        let mark = self.broker.mark(&end.creator);
        let subjects = subjects(request).into_iter();
        let units = subjects.map(|subject| Ok((subject?, edited.clone()))).collect();
        self.publish(end, &mark, units);
        self.note_audience(request);
        if request.target.is_discovery() {
            self.siblings.on_discovery_published(self.now.mono);
        }
    }

    /// Publishes the replies of a frame.
    fn publish_replies(&mut self, frame: &Frame, reply: &ReplyBody) {
        if !self.broker.may_deliver(&self.config, &self.rules) {
            return self.drop_message(Undelivered::Frame(frame), DropReason::NotAccepted);
        }
        let subject = match client_subject(&reply.subject, &self.config) {
            Ok(subject) => subject,
            Err(reason) => return self.drop_message(Undelivered::Frame(frame), reason),
        };
        let mark = self.broker.mark(&frame.end.creator);
        let publication = |payload| {
            let transport = read_transport(Bytes::clone(payload))?;
            self.rules.check_reply_node(&frame.end.creator.region, &transport)?;
            let edited = self.broker.edit_reply(transport, reply.federated.as_deref(), self.view());
            Ok((subject.clone(), self.broker.check_size(edited, &mark)?))
        };
        let units: Vec<_> = reply.payloads().map(publication).collect();
        for (payload, unit) in reply.payloads().zip(&units) {
            // Any other drop loses the reply of a node that the client should have found.
            if matches!(unit, Err(DropReason::ForeignNode)) {
                self.counting.on_reply_refused(&reply.request, &frame.end.creator, payload);
            }
        }
        if units.iter().any(Result::is_ok) {
            self.counting.on_reply_passed(&reply.request, &frame.end.creator.region);
        }
        self.publish(&frame.end, &mark, units);
    }

    /// Publishes the units of a frame. A unit that cannot be published does not affect the others.
    pub(crate) fn publish(
        &mut self,
        end: &EndToEnd,
        mark: &Arc<str>,
        units: Vec<Result<(String, Bytes), DropReason>>,
    ) {
        let mut published = 0;
        let directed = directed(&end.body);
        for (index, publication) in units.into_iter().enumerate() {
            let unit = UnitId(end.unit.0.saturating_add(index as u64));
            match publication {
                Ok((subject, payload)) => {
                    published += 1;
                    let bytes = (subject.len() + payload.len()) as u64;
                    let node = directed.as_ref().and_then(|(collective, nodes)| {
                        Some((collective.clone(), IdentityHash::of(nodes.get(index)?)))
                    });
                    let creator = &end.creator;
                    let publication = Publication { creator, unit, subject: &subject, bytes, node };
                    self.broker.await_confirmation(publication);
                    self.actions.push(Action::Publish { subject, mark: Arc::clone(mark), payload });
                }
                Err(reason) => self.drop_message(Undelivered::Unit(end, unit), reason),
            }
        }
        self.ledger.record_units(end, Units::Published(published), self.now);
    }
}

/// Returns true if the copies of a federated request are larger, compared with its one message, than
/// those of Choria's client can be. A node could otherwise turn a megabyte into gigabytes.
fn multiplies(request: &RequestBody, copies: u64, edited: &Bytes) -> bool {
    copies > FEDERATED_TARGETS_USUAL
        && copies * edited.len() as u64 > FEDERATED_TARGETS_USUAL * request.payload.len() as u64
}

/// Returns the collective and the nodes of a directed request that hints may have sent here.
fn directed(body: &Body) -> Option<(Collective, &[String])> {
    let Body::Request(request) = body else { return None };
    let (Target::Directed { identities }, None) = (&request.target, &request.federated) else {
        return None;
    };
    Some((Collective::try_from(request.collective.as_str()).ok()?, identities))
}

/// Returns the subject of each unit of a request, or why the unit has none.
fn subjects(request: &RequestBody) -> Vec<Result<String, DropReason>> {
    match &request.target {
        Target::Directed { identities } => {
            let invalid = DropReason::TokenInvalid;
            let collective = Collective::try_from(request.collective.as_str());
            let subjects = collective.map(|collective| NodeSubjects::of(&collective));
            let subject = |identity: &String| match &subjects {
                Ok(subjects) => subjects.node(identity).map_err(|_| invalid),
                Err(_) => Err(invalid),
            };
            identities.iter().map(subject).collect()
        }
        Target::Broadcast { agent } => {
            vec![agent_subject(&request.collective, agent, |collective, agent| {
                Subject::Broadcast { collective, agent }
            })]
        }
        Target::Service { agent } => {
            vec![agent_subject(&request.collective, agent, |collective, agent| Subject::Service {
                collective,
                agent,
            })]
        }
    }
}

fn agent_subject(
    collective: &str,
    agent: &str,
    build: impl FnOnce(Collective, Agent) -> Subject,
) -> Result<String, DropReason> {
    let collective = Collective::try_from(collective).map_err(|_| DropReason::TokenInvalid)?;
    let agent = Agent::try_from(agent).map_err(|_| DropReason::TokenInvalid)?;
    Ok(build(collective, agent).to_string())
}

/// Checks the subject on which a reply is to be published. A node could forge the return
/// address, so only the exact form of a client's reply subject and configured subjects are
/// allowed.
fn client_subject(subject: &str, config: &Config) -> Result<String, DropReason> {
    if ReplySubject::is_legal(subject) {
        return Ok(subject.to_owned());
    }
    check_reply_subject(subject)?;
    let mut configured = config.reply_subjects.iter();
    if configured.any(|pattern| subject_pattern::matches(pattern, subject)) {
        Ok(subject.to_owned())
    } else {
        Err(DropReason::ReplySubjectRefused)
    }
}
