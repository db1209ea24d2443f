//! Messages that enter the fabric here. A request passes the functions of this file from top to
//! bottom. One that had to wait for its verification, or for the brokers' answer, starts again at
//! `admit_or_reject`.

use antiphon_wire::{Subject, SubjectError};
use bytes::Bytes;

use crate::{
    DropReason, FromBroker, Gateway, Interest, NodeEvent, RegionId, STARTUP_SUBJECT,
    delivery::{
        observations::Observed,
        records::{MessageOutcome, RequestMessage},
    },
    gateway::{
        message::{
            create::flow_of,
            decide::DecisionInput,
            fallback::DecidedRequest,
            read::{IncomingRequest, MessageRejection, Reader, SignedRequest},
        },
        parts::rules::{
            facts::{CallerCheck, RequestFacts},
            verification::{FlowKey, HeldMessage},
        },
        view,
    },
};

/// The way in which a request arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrived<'a> {
    /// The subject on which it was published.
    pub(crate) subject: &'a str,
    pub(crate) purpose: Purpose,
    /// The answer of the brokers about a local service that may have taken it.
    pub(crate) service: Option<Interest>,
}

/// The purpose for which this gateway has received a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// To forward it to the regions that need it. No other gateway has received it.
    Forward,
    /// To do the work of Choria's Federation Broker. No node has received it, not even ours.
    Federate,
    /// To record what would happen to it. Other gateways may have received it too.
    Observe,
}

/// The regions that a request may go to. The export rules for these regions decide what has to be
/// found out about it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Destinations<'a> {
    /// Every region that holds the request's collective.
    Holders,
    /// This region, which may be ours.
    Region(&'a RegionId),
}

impl Gateway {
    /// Handles a message from the region's broker.
    pub(crate) fn on_broker(&mut self, message: FromBroker) {
        if message.mark.is_some() {
            // A gateway published it. Forwarding it again would double it, or make a loop.
            self.ledger.on_marked(&message, view!(self));
            return;
        }
        let event = self.broker.event_to_send(&message, &self.config);
        let FromBroker { subject, payload, more, .. } = message;
        match event {
            Some(subject) => self.send_event(&NodeEvent { subject, payload }),
            None => self.dispatch_by_subject(&subject, payload),
        }
        let is_burst = self.traffic.burst.on_message(self.now.mono);
        if !more && !is_burst {
            // No further message is waiting or likely, so there is nothing to gather.
            self.send_request_batches();
            self.send_reply_batches();
        }
    }

    /// Handles a message that no gateway has published. A request to a service agent waits until
    /// the brokers report whether a local service took it.
    fn dispatch_by_subject(&mut self, subject: &str, payload: Bytes) {
        if subject == STARTUP_SUBJECT {
            return self.on_startup(&payload);
        }
        if self.broker.is_reply_subject(subject) {
            return self.on_reply(subject, payload);
        }
        let parsed = Subject::parse(subject);
        let purpose = match &parsed {
            Ok(
                Subject::Broadcast { collective, .. }
                | Subject::Service { collective, .. }
                | Subject::Node { collective, .. },
            ) if self.broker.queue_groups().observes(collective) => Purpose::Observe,
            Ok(Subject::FederationRequest { .. }) => Purpose::Federate,
            Ok(_) | Err(_) => Purpose::Forward,
        };
        let mut service = None;
        if matches!(parsed, Ok(Subject::Service { .. })) {
            if self.broker.asks_brokers(subject, &payload, self.now.mono, self.view()) {
                let question =
                    self.broker.hold_service_request(subject, purpose, payload, self.now.mono);
                return self.actions.extend(question);
            }
            service = self.broker.known_interest(subject, self.now.mono, self.view());
        }
        self.admit_or_reject(Arrived { subject, purpose, service }, parsed, payload);
    }

    /// Lets a message on a request subject enter the fabric, or rejects it.
    pub(crate) fn admit_or_reject(
        &mut self,
        arrived: Arrived<'_>,
        parsed: Result<Subject, SubjectError>,
        payload: Bytes,
    ) {
        let result = match parsed {
            Ok(Subject::FederationRequest { cluster }) => {
                self.admit_federated(arrived, cluster.as_str(), payload.clone())
            }
            Ok(parsed) => self.admit_request(arrived, &parsed, payload.clone()),
            Err(_) => Err(DropReason::NotExported.into()),
        };
        if let Err(rejection) = result {
            self.ledger.reject_request(
                arrived,
                &payload,
                rejection,
                view!(self),
                &mut self.actions,
            );
        }
    }

    /// Parses a request, has its caller verified if a rule depends on that, decides where it goes,
    /// and sends it to each accepted region, unless this gateway only observes.
    fn admit_request(
        &mut self,
        arrived: Arrived<'_>,
        parsed: &Subject,
        payload: Bytes,
    ) -> Result<(), MessageRejection> {
        let reader = Reader { config: &self.config, replays: &self.traffic.replays, now: self.now };
        let request = self.traffic.parsed_requests.read(reader, parsed, payload)?;
        let IncomingRequest { head, target, payload, .. } = &request;
        let reject = |reason| MessageRejection::of(head, reason);
        let facts = self.gather_facts_or_hold(request.signed(), arrived, Destinations::Holders);
        let Some(facts) = facts.map_err(reject)? else { return Ok(()) };
        let decision = self.decider().decide(&DecisionInput {
            head,
            origin: self.region(),
            target,
            facts: &facts,
            intent: self.rules.intent(),
            table: self.fabric.routes.cached_table(self.region()),
        });
        // A request that goes nowhere is recorded too, because operators ask why.
        let from = &self.me.region;
        let message =
            RequestMessage { from, target, payload, is_federated: false, proof: facts.proof };
        let outcome = MessageOutcome::Decided { head, message, candidates: &decision.candidates };
        let record = self.ledger.record(head.id.as_str(), outcome, self.now);
        let hinted = self.decider().hinted(&head.collective, target, &decision.candidates);
        self.ledger.record_circumstances(record, hinted, view!(self));
        self.rules.count_exports(&facts, head, decision.judged(), 1);
        let decided =
            DecidedRequest { request: &request, facts: &facts, decision: &decision, record };
        let is_forwarded = arrived.purpose != Purpose::Observe;
        let kept = is_forwarded.then(|| self.keep_copy_in_case_hints_are_wrong(decided)).flatten();
        if let Some(reason) = decision.reason_if_not_forwarded() {
            return Err(MessageRejection { is_recorded: true, ..reject(reason) });
        }
        let regions: Vec<RegionId> = decision.accepted().cloned().collect();
        if arrived.purpose == Purpose::Observe {
            let id = Some(head.id.as_str());
            self.ledger.record_observed(
                arrived.subject,
                id,
                Observed::Accepted(&regions),
                view!(self),
            );
        } else {
            // Only a request that really leaves the region uses up its caller's rate.
            self.rules.charge_caller(&facts, head, 1);
            self.batch_or_send(request, &regions, record, kept);
        }
        Ok(())
    }

    /// Finds out what the export rules need to know about a request. Returns `None` if the request
    /// has to wait: for the verification of its signature, or behind an earlier request of the same
    /// client that waits for it.
    pub(crate) fn gather_facts_or_hold(
        &mut self,
        request: SignedRequest<'_>,
        Arrived { subject, purpose, service }: Arrived<'_>,
        to: Destinations<'_>,
    ) -> Result<Option<RequestFacts>, DropReason> {
        self.traffic.replays.note_entry(request.head);
        let flow = FlowKey { creator: None, flow: flow_of(&self.me.gateway, request.reply_to) };
        let proof = self.rules.recall_proof(request, self.view());
        let mut facts = RequestFacts { service, ..RequestFacts::head(proof, self.now) };
        let policy = self.policy();
        let caller_check = match to {
            Destinations::Holders => {
                let holders = self.rules.holding(&request.head.collective, self.view());
                facts.gather_for_export(policy, request, self.region(), holders)?
            }
            Destinations::Region(region) => {
                // A federated client may name our own region, to which no export rule applies.
                let leaves = Some(region).filter(|region| *region != self.region());
                facts.gather_for_export(policy, request, self.region(), leaves.into_iter())?
            }
        };
        // A request that needs no verification must still not overtake one of the same client.
        if caller_check == CallerCheck::NotNeeded && !self.rules.verification().holds(&flow) {
            return Ok(Some(facts));
        }
        let (subject, payload) = (subject.to_owned(), request.payload.clone());
        let message = FromBroker { subject, mark: None, payload, more: false, subscription: None };
        self.verify_caller(flow, HeldMessage::Entering(message, purpose, service));
        Ok(None)
    }
}
