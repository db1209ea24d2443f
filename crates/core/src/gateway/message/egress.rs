//! Messages that leave the fabric here: their subjects are rebuilt from parsed tokens, their
//! headers are edited, and they get the mark of the fabric.

use std::sync::Arc;

use antiphon_wire::{
    Agent, Collective, Federation, NodeSubjects, ReplySubject, Subject, Transport,
};
use bytes::Bytes;

use crate::{
    Action, Body, Config, Creator, DropReason, EndToEnd, Frame, Gateway, IdentityHash, ReplyBody,
    RequestBody, Target, UnitId,
    delivery::{
        queued::Queued,
        records::{MessageOutcome, Units},
    },
    gateway::{
        message::{
            drops::Undelivered,
            read::{
                check_caller, check_matches_subject, check_reply_subject, read_head, read_transport,
            },
        },
        region::{broker::Publication, subscriptions::reply_subject},
        rules::{
            facts::CallerCheck,
            verification::{FlowKey, HeldMessage},
        },
    },
    model::{
        policy::CallerProof,
        return_address::{ClientKind, ReturnAddress},
        subject_pattern,
    },
};

/// The result of checking a request that is to be published.
enum Checked {
    /// It may be published in this form.
    Ready(Box<Transport>),
    /// It has to wait for the verification of its signature, or behind an earlier request of its
    /// flow.
    Unverified(FlowKey),
}

/// The most targets in a message of Choria's federated client.
const FEDERATED_TARGETS_USUAL: u64 = 200;

impl Gateway {
    /// Publishes a frame that is for our region. Units that cannot be published end at once, the
    /// others when the broker has confirmed them.
    pub(crate) fn egress(&mut self, queued: Queued) {
        let Some(queued) = self.expand(queued) else { return };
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
        let mark = self.local.broker.mark(&end.creator);
        let edited = match self.check_request(end, request) {
            Ok(Checked::Ready(transport)) => self.edit_request(&end.creator, request, &transport),
            Ok(Checked::Unverified(flow)) => {
                return self.verify_caller(flow, HeldMessage::Leaving(Box::new(queued)));
            }
            Err(reason) => Err(reason),
        };
        let edited = match edited.and_then(|edited| self.local.broker.check_size(edited, &mark)) {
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

    /// Publishes the copies of a request that has passed all checks.
    pub(crate) fn publish_request(&mut self, end: &EndToEnd, edited: &Bytes) {
        let Body::Request(request) = &end.body else { return };
        let mark = self.local.broker.mark(&end.creator);
        let subjects = subjects(request).into_iter();
        let units = subjects.map(|subject| Ok((subject?, edited.clone()))).collect();
        self.publish(end, &mark, units);
    }

    /// Publishes the replies of a frame.
    fn publish_replies(&mut self, frame: &Frame, reply: &ReplyBody) {
        if !self.may_deliver() {
            return self.drop_message(Undelivered::Frame(frame), DropReason::NotAccepted);
        }
        let subject = match client_subject(&reply.subject, &self.config) {
            Ok(subject) => subject,
            Err(reason) => return self.drop_message(Undelivered::Frame(frame), reason),
        };
        let mark = self.local.broker.mark(&frame.end.creator);
        let publication = |payload| {
            let transport = read_transport(Bytes::clone(payload))?;
            self.rules.check_reply_node(&frame.end.creator.region, &transport)?;
            let edited = self.edit_reply(transport, reply.federated.as_deref());
            Ok((subject.clone(), self.local.broker.check_size(edited, &mark)?))
        };
        let units: Vec<_> = reply.payloads().map(publication).collect();
        for (payload, unit) in reply.payloads().zip(&units) {
            // Any other drop loses the reply of a node that the client should have found.
            if matches!(unit, Err(DropReason::ForeignNode)) {
                self.counting.searches.on_refused(&reply.request, &frame.end.creator, payload);
            }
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
                    self.local.broker.await_confirmation(publication);
                    self.actions.push(Action::Publish { subject, mark: Arc::clone(mark), payload });
                }
                Err(reason) => self.drop_message(Undelivered::Unit(end, unit), reason),
            }
        }
        self.traffic.record_units(end, Units::Published(published), self.now);
    }

    /// Checks whether a request may be published here: its form, the halts in force, and our
    /// policy.
    fn check_request(
        &mut self,
        end: &EndToEnd,
        request: &RequestBody,
    ) -> Result<Checked, DropReason> {
        let collective = Collective::try_from(request.collective.as_str())
            .map_err(|_| DropReason::TokenInvalid)?;
        if !self.accepts(&collective) {
            return Err(DropReason::NotAccepted);
        }
        let transport = read_transport(request.payload.clone())?;
        let head = read_head(&transport)?;
        check_caller(&head)?;
        check_matches_subject(&head, &collective, &request.target)?;
        // Consumers would take it for registration data, which only `[events.receive]` admits.
        if matches!(&request.target, Target::Broadcast { agent } if agent == "registration") {
            return Err(DropReason::SubjectMismatch);
        }
        check_reply_subject(&request.reply_to)?;
        if self.list_disputes().name(&end.creator) {
            return Err(DropReason::ShutOut);
        }
        self.rules.check_halts_at_exit(end, &head)?;
        let creator = (end.creator.region.clone(), end.creator.gateway.clone());
        let flow = FlowKey { creator: Some(creator), flow: end.flow };
        if self.rules.verification.holds(&flow) {
            return Ok(Checked::Unverified(flow));
        }
        let proof = self.rules.verification.recall(&flow, &request.payload, self.now.mono);
        if !self.rules.membership.vouches_for(&end.creator.region, &self.config) {
            return Ok(match self.rules.policing.check_accept(end, &head, proof, self.now)? {
                CallerCheck::Needed => Checked::Unverified(flow),
                CallerCheck::NotNeeded => {
                    // A federated client publishes the same request once for each region, ours among
                    // them.
                    if end.creator.region != self.me.region {
                        self.traffic.replays.note_arrival(&head, self.now);
                    }
                    Checked::Ready(Box::new(transport))
                }
            });
        }
        match proof {
            // Sign only what the rules would accept if the caller is who the request claims.
            CallerProof::Unasked => {
                self.rules.policing.would_accept(end, &head, self.now)?;
                self.rules.policing.charge_verification(
                    &end.creator.region,
                    head.caller_name(),
                    self.config.vouch_rate,
                    self.now.mono,
                )?;
                Ok(Checked::Unverified(flow))
            }
            CallerProof::Refused => Err(DropReason::CallerUnproved),
            // A late copy: the request has expired since it was signed.
            CallerProof::Verified if !head.is_fresh(self.now.unix) => {
                Err(DropReason::CallerUnproved)
            }
            CallerProof::Verified => {
                self.rules.policing.note_proved(
                    &end.creator.region,
                    head.caller_name(),
                    self.now.mono,
                );
                self.rules.policing.check_accept(end, &head, proof, self.now)?;
                let signed = self.rules.verification.signed(&flow, &request.payload, self.now.mono);
                let signed = read_transport(signed.ok_or(DropReason::CallerUnproved)?)?;
                // A halt may name the caller as our nodes know it.
                let seen = read_head(&signed)?;
                self.rules.check_halts_at_exit(end, &seen)?;
                let outcome = MessageOutcome::Vouched {
                    region: &self.me.region,
                    caller: &head.caller,
                    seen_as: &seen.caller,
                };
                self.traffic.record(request.request.as_str(), outcome, self.now);
                self.traffic.replays.note_arrival(&seen, self.now);
                Ok(Checked::Ready(Box::new(signed)))
            }
        }
    }

    /// Returns the request with our region's reply subject and the return address in its headers.
    fn edit_request(
        &self,
        creator: &Creator,
        request: &RequestBody,
        transport: &Transport,
    ) -> Result<Bytes, DropReason> {
        let collective = Collective::try_from(request.collective.as_str())
            .map_err(|_| DropReason::TokenInvalid)?;
        let client = match request.federated {
            Some(_) => ClientKind::Federated,
            None => ClientKind::Plain,
        };
        let address = ReturnAddress {
            region: creator.region.clone(),
            gateway: creator.gateway.clone(),
            client,
            reply_to: request.reply_to.clone(),
        };
        let federation = Federation {
            request: request.request.to_string(),
            reply_to: address.pack(),
            targets: Vec::new(),
        };
        let reply_to = reply_subject(&self.config, &collective);
        let edit = transport.edit().reply_to(Some(&reply_to)).federation(Some(&federation));
        let edit = match &request.federated {
            Some(url) => {
                edit.append_seen_by([url, self.me.gateway.as_str(), self.local.broker.url()])
            }
            None => edit,
        };
        Ok(edit.finish())
    }

    /// Returns a reply in the form that its client expects. A client of Choria Federation also gets
    /// the brokers that carried the reply, in `seen-by`.
    fn edit_reply(&self, transport: Transport, federated: Option<&str>) -> Bytes {
        match federated {
            Some(url) => transport
                .edit()
                .append_seen_by([url, self.me.gateway.as_str(), self.local.broker.url()])
                .finish(),
            None => transport.into_payload(),
        }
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
