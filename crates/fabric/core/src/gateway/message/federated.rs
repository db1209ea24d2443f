//! Requests of clients that speak to Choria's Federation Broker. The fabric takes the place of that
//! broker.
//!
//! Such a client publishes on `choria.federation.<name>.federation` with a list of targets. The
//! name stands for one region, and the request goes only there. This may be our own region, because
//! its nodes did not get the message either.

use std::collections::BTreeMap;

use antiphon_wire::{Collective, RequestHead, Subject};
use bytes::Bytes;

use crate::{
    DropReason, Gateway, IDENTITIES_MAX, RegionId, Rejection, Target,
    delivery::records::{MessageOutcome, RequestMessage},
    gateway::{
        message::{
            create::OutgoingRequest,
            decide::{Decider, DecisionInput, OperatorIntent},
            ingress::{Arrived, Destinations},
            read::{
                IncomingFederated, IncomingRequest, MessageRejection, addressed,
                check_matches_subject,
            },
        },
        parts::rules::facts::RequestFacts,
        view,
    },
};

/// The request for which targets are checked, and the region that it goes to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TargetCheck<'a> {
    pub(crate) head: &'a RequestHead,
    pub(crate) facts: &'a RequestFacts,
    pub(crate) region: &'a RegionId,
    pub(crate) intent: OperatorIntent<'a>,
}

/// The rejection of one target.
#[derive(Debug)]
pub(crate) enum TargetRejection {
    /// The target is invalid, or does not match the request.
    Invalid(DropReason),
    /// The request may not go there.
    Decided(Rejection),
}

impl TargetRejection {
    pub(crate) fn reason(&self) -> DropReason {
        match self {
            Self::Invalid(reason) => *reason,
            Self::Decided(rejection) => rejection.reason(),
        }
    }
}

impl Gateway {
    /// Sends the request of a federated client to its accepted targets, and drops it for the others.
    pub(crate) fn admit_federated(
        &mut self,
        arrived: Arrived<'_>,
        name: &str,
        payload: Bytes,
    ) -> Result<(), MessageRejection> {
        let Some(region) = self.config.federation.get(name).cloned() else {
            return Err(DropReason::NotExported.into());
        };
        let request = self.traffic.reader(self.view()).federated(payload)?;
        let head = &request.head;
        let reject = |reason| MessageRejection::of(head, reason);
        self.decider().serves(&region).map_err(reject)?;
        let facts =
            self.gather_facts_or_hold(request.signed(), arrived, Destinations::Region(&region));
        // Without facts, the request waits for its verification.
        let Some(facts) = facts.map_err(reject)? else { return Ok(()) };
        let check =
            TargetCheck { head, facts: &facts, region: &region, intent: self.rules.intent() };
        let (accepted, rejected) = self.decider().sort_targets(check, &request.targets);
        let messages = request.targets.len() as u64;
        let leaves = Some(&region).filter(|region| **region != self.me.region);
        self.rules.count_exports(&facts, head, leaves.into_iter(), messages);
        if accepted.is_empty() {
            // `send_to_target` records the content of the request, but will not run.
            self.ledger.record_undecided(
                arrived.subject,
                head.id.as_str(),
                &request.payload,
                self.now,
            );
        } else {
            self.rules.charge_caller(&facts, head, messages);
        }
        self.ledger.drop_targets(&request, &rejected, view!(self), &mut self.actions);
        self.send_request_batch_of(&request.reply_to);
        for target in accepted {
            self.send_to_target(&request, target, region.clone());
        }
        Ok(())
    }

    fn send_to_target(&mut self, federated: &IncomingFederated, target: Target, region: RegionId) {
        let IncomingFederated { head, reply_to, payload, .. } = federated;
        let message = RequestMessage {
            from: &self.me.region,
            target: &target,
            payload,
            is_federated: true,
            proof: self.rules.recall_proof(federated.signed(), self.view()),
        };
        let outcome = MessageOutcome::Decided { head, message, candidates: &[] };
        let record = self.ledger.record(head.id.as_str(), outcome, self.now);
        let request = IncomingRequest {
            head: head.clone(),
            target,
            reply_to: reply_to.clone(),
            payload: payload.clone(),
        };
        let mut outgoing = OutgoingRequest::new(request, self.now.mono, record);
        outgoing.body.federated = Some(self.broker.url().to_owned());
        self.send_request(outgoing, region);
    }
}

impl Decider<'_> {
    /// Checks whether the region behind a federated name can be served: it is known, and its broker
    /// is not joined natively with ours.
    pub(crate) fn serves(&self, region: &RegionId) -> Result<(), DropReason> {
        let known = *region == self.view.me.region || self.view.adverts.database().knows(region);
        if !known {
            return Err(DropReason::NoRegion);
        }
        if *region != self.view.me.region && self.siblings.is_native(region) {
            return Err(DropReason::NativelyJoined);
        }
        Ok(())
    }

    /// Splits targets into accepted ones, with the directed ones gathered, and rejected ones with
    /// their reasons.
    fn sort_targets<'a>(
        &self,
        check: TargetCheck<'_>,
        targets: &'a [String],
    ) -> (Vec<Target>, Vec<(&'a str, DropReason)>) {
        let mut gathered: BTreeMap<usize, Vec<String>> = BTreeMap::new();
        let (mut accepted, mut rejected) = (Vec::new(), Vec::new());
        let mut directed = 0;
        for target in targets {
            match self.read_target(check, target) {
                Ok(Target::Directed { identities }) => {
                    gathered.entry(directed / IDENTITIES_MAX).or_default().extend(identities);
                    directed += 1;
                }
                // Each repetition would cost a frame with the whole request.
                Ok(repeated) if accepted.contains(&repeated) => {
                    rejected.push((target.as_str(), DropReason::TargetRefused));
                }
                Ok(target @ (Target::Broadcast { .. } | Target::Service { .. })) => {
                    accepted.push(target);
                }
                Err(rejection) => rejected.push((target.as_str(), rejection.reason())),
            }
        }
        accepted.extend(gathered.into_values().map(|identities| Target::Directed { identities }));
        (accepted, rejected)
    }

    /// Parses a target, and checks whether the request may go to it in this region.
    pub(crate) fn read_target(
        &self,
        TargetCheck { head, facts, region, intent }: TargetCheck<'_>,
        target: &str,
    ) -> Result<Target, TargetRejection> {
        let invalid = || TargetRejection::Invalid(DropReason::TargetRefused);
        let subject = Subject::parse(target).map_err(|_| invalid())?;
        let (collective, target) = addressed(&subject).map_err(|_| invalid())?;
        let exported: &Collective = self.view.config.export.get(collective).ok_or_else(invalid)?;
        check_matches_subject(head, exported, &target).map_err(TargetRejection::Invalid)?;
        let origin = self.view.region();
        let asked = DecisionInput { head, origin, target: &target, facts, intent, table: None };
        self.rules.check_departure(&asked).map_err(TargetRejection::Decided)?;
        if region != self.view.region() {
            self.check_destination(&asked, region).map_err(TargetRejection::Decided)?;
        }
        Ok(target)
    }
}
