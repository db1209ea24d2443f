//! The checks for requests, events, messages about buckets and probes that arrive from other regions.

use antiphon_wire::{CallerId, Collective, RequestHead, Transport};

use super::{
    Rules,
    facts::CallerCheck,
    node_events::{as_request, to_agent},
    verification::FlowKey,
};
use crate::{
    BUCKETS_AGENT, BucketMessage, CopiedBuckets, DropReason, EndToEnd, NodeEvent, Probe, RegionId,
    RequestBody, Target,
    gateway::{
        message::{
            node_events::check_event_content,
            read::{
                check_caller, check_matches_subject, check_reply_subject, read_head, read_transport,
            },
        },
        parts::view::FabricView,
    },
    model::policy::{CallerProof, Direction},
};

/// The result of checking a request that is to be published.
pub(crate) enum Checked {
    /// It may be published in this form.
    Ready(Box<Admitted>),
    /// It has to wait for the verification of its signature, or behind an earlier request of its
    /// flow.
    Unverified(FlowKey),
}

/// A request in the form in which our nodes may get it.
pub(crate) struct Admitted {
    pub(crate) transport: Transport,
    pub(crate) head: RequestHead,
    /// The caller as its own region knows it, if our region has signed the request in its place.
    pub(crate) vouched_for: Option<CallerId>,
}

impl Rules {
    /// Checks whether a request may be published here: its form, the halts in force, and our
    /// policy.
    pub(crate) fn check_request(
        &mut self,
        end: &EndToEnd,
        request: &RequestBody,
        view: FabricView<'_>,
    ) -> Result<Checked, DropReason> {
        let collective = Collective::try_from(request.collective.as_str())
            .map_err(|_| DropReason::TokenInvalid)?;
        if !self.accepts(&collective, view) {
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
        self.check_halts_at_exit(end, &head)?;
        let creator = (end.creator.region.clone(), end.creator.gateway.clone());
        let flow = FlowKey { creator: Some(creator), flow: end.flow };
        if self.verification.holds(&flow) {
            return Ok(Checked::Unverified(flow));
        }
        let proof = self.verification.recall(&flow, &request.payload, view.now.mono);
        if !self.membership.vouches_for(&end.creator.region, view.config) {
            return Ok(match self.policing.check_accept(end, &head, proof, view.now)? {
                CallerCheck::Needed => Checked::Unverified(flow),
                CallerCheck::NotNeeded => {
                    Checked::Ready(Box::new(Admitted { transport, head, vouched_for: None }))
                }
            });
        }
        match proof {
            // Sign only what the rules would accept if the caller is who the request claims.
            CallerProof::Unasked => {
                self.policing.would_accept(end, &head, view.now)?;
                self.policing.charge_verification(
                    &end.creator.region,
                    head.caller_name(),
                    view.config.vouch_rate,
                    view.now.mono,
                )?;
                Ok(Checked::Unverified(flow))
            }
            CallerProof::Refused => Err(DropReason::CallerUnproved),
            // A late copy: the request has expired since it was signed.
            CallerProof::Verified if !head.is_fresh(view.now.unix) => {
                Err(DropReason::CallerUnproved)
            }
            CallerProof::Verified => {
                self.policing.note_proved(&end.creator.region, head.caller_name(), view.now.mono);
                self.policing.check_accept(end, &head, proof, view.now)?;
                let signed = self.verification.signed(&flow, &request.payload, view.now.mono);
                let signed = read_transport(signed.ok_or(DropReason::CallerUnproved)?)?;
                // A halt may name the caller as our nodes know it.
                let seen = read_head(&signed)?;
                self.check_halts_at_exit(end, &seen)?;
                let vouched_for = Some(head.caller);
                Ok(Checked::Ready(Box::new(Admitted {
                    transport: signed,
                    head: seen,
                    vouched_for,
                })))
            }
        }
    }

    pub(crate) fn check_event_arrives(
        &mut self,
        end: &EndToEnd,
        event: &NodeEvent,
        view: FabricView<'_>,
    ) -> Result<(), DropReason> {
        let (from, subject) = (&end.creator.region, &event.subject);
        if !self.wants_event(subject, from, view.config) {
            return Err(DropReason::NotAccepted);
        }
        let asked = as_request(Direction::Accept, from, &end.to, subject);
        self.policing.check(&asked, 1, view.now.mono)?;
        check_event_content(event)?;
        self.check_event_node(from, event)
    }

    /// Checks a message from or to our region against our configuration and our rules.
    pub(crate) fn check_bucket(
        &mut self,
        message: &BucketMessage,
        from: &RegionId,
        to: &RegionId,
        view: FabricView<'_>,
    ) -> Result<(), DropReason> {
        let (home, copy) = message.home_and_copy(from, to);
        let CopiedBuckets { send, receive } = &view.config.buckets;
        let (direction, is_named) = if home == view.region() {
            (Direction::Export, send.contains(&message.bucket))
        } else {
            (Direction::Accept, receive.get(&message.bucket) == Some(home))
        };
        if !is_named || home == copy || self.observes_any(view.config) {
            return Err(DropReason::NotAccepted);
        }
        self.policing.check(&to_agent(direction, home, copy, BUCKETS_AGENT), 1, view.now.mono)
    }

    /// Checks whether a request on the path of this probe would pass this gateway, as far as that
    /// depends on the two regions.
    pub(crate) fn check_passage(
        &self,
        probe: &Probe,
        view: FabricView<'_>,
    ) -> Result<(), DropReason> {
        let (origin, to) = (&probe.origin, &probe.to);
        self.check_shut_out(origin, to)?;
        self.check_halts_between(origin, to)?;
        if [origin, to].contains(&view.region()) {
            return Ok(());
        }
        if !view.config.transit {
            return Err(DropReason::TransitRefused);
        }
        if !self.policy().may_transit(origin, to) {
            return Err(DropReason::PolicyTransit);
        }
        Ok(())
    }
}
