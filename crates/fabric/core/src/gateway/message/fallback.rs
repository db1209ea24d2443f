//! Makes a second attempt for a request that hints have sent to the wrong region.
//!
//! A filter matches some names that its region does not have, and a list of services may be
//! outdated. So whenever hints leave regions out, the gateway keeps a copy of the request until the
//! chosen regions have sent their receipts.
//!
//! For example, `web9` has just started in `ap`, and is not in its hints yet. The filter of `us`
//! matches that name by chance, so a request from `eu` goes only to `us`. The receipt of `us`
//! reports that it has no such node. The gateway in `eu` then sends the request to `ap`. A request
//! for a node goes to all regions that were left out. One for a service goes only to the nearest,
//! because a service request must run only once.
//!
//! The invariant is that no region gets a request twice. So the second attempt goes only to regions
//! that were left out of the first, and only after *every* region whose hints listed the node or the
//! service has reported that it lacks it. A missing receipt causes no second attempt, because the request may
//! have run.
//!
//! `parts/ledger/fallbacks.rs` stores the kept requests, and matches receipts with them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use crate::{
    Candidate, DropReason, Gateway, IdentityHash, Interest, RegionId, Rejection, Target, Verdict,
    delivery::{
        records::{MessageOutcome, RecordId},
        request_batches::CopyId,
    },
    gateway::{
        message::{
            create::OutgoingRequest,
            decide::{Decider, Decision, DecisionInput},
            read::IncomingRequest,
        },
        parts::{
            hints::lookups::{Listing, Waiter},
            ledger::{
                drops::Undelivered,
                fallbacks::{Fallback, FirstAttempt, KeptRequest},
            },
            rules::{facts::RequestFacts, halts::check_halts},
            siblings::joins::NativeJoins,
        },
    },
};

/// Limit on the identities in a frame of a second attempt: at most 64 KiB of names.
const IDENTITIES_MAX: usize = 256;

/// A request, with the decision about which regions get it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DecidedRequest<'a> {
    pub(crate) request: &'a IncomingRequest,
    pub(crate) facts: &'a RequestFacts,
    pub(crate) decision: &'a Decision,
    pub(crate) record: RecordId,
}

/// The second attempts for one request that has several nodes, grouped by region so that they can
/// share frames.
struct FallbackBatch {
    request: Arc<KeptRequest>,
    since: Duration,
    identities: BTreeMap<RegionId, Vec<String>>,
}

impl Gateway {
    /// Keeps a copy of a request if its decision relies on hints that may be wrong. Returns the
    /// copy's id, which the caller must pass on to the request's frames, so that their receipts can
    /// be matched with it.
    pub(crate) fn keep_copy_in_case_hints_are_wrong(
        &mut self,
        decided: DecidedRequest<'_>,
    ) -> Option<CopyId> {
        let DecidedRequest { request, decision, .. } = decided;
        let left_out = regions_skipped_by_hints(&decision.candidates);
        // A rule's refusal is not reported while the node seems to be in our own region, where the
        // request needs no gateway. It must be reported if the node turns out not to be here.
        let refusal =
            decision.is_for_own_node.then(|| decision.reason_if_other_regions_miss_it()).flatten();
        if left_out.is_empty() && refusal.is_none() {
            return None;
        }
        let (collective, mut expected) = (&request.head.collective, decision.expected.clone());
        let mut unconfirmed = None;
        if let Some(node) = request.target.only_node().map(IdentityHash::of) {
            match self.hints.listing(collective, node, self.view()) {
                // Our exact list has the node, so the request has reached it.
                Listing::Listed => return None,
                // Only a sibling has the exact list. Its filter may match by chance, so it has to
                // confirm the node, just as another region would.
                Listing::KnownTo(_) => unconfirmed = Some(node),
                Listing::Unlisted => {}
            }
        }
        expected.extend(unconfirmed.map(|_| self.me.region.clone()));
        let first = if decision.accepted().next().is_none() {
            FirstAttempt::StayedLocal(refusal)
        } else {
            FirstAttempt::Sent(regions_of_first_attempt(&request.target, &decision.candidates))
        };
        let (target, since) = (request.target.clone(), self.now.mono);
        let request = self.ledger.fallbacks().kept_request(decided);
        let fallback = Fallback { request, target, since, expected, left_out, first };
        let copy = self.ledger.keep_fallback(fallback, since)?;
        if let Some(node) = unconfirmed {
            self.look_up(collective, node, Waiter::Fallback(copy));
        }
        Some(copy)
    }

    /// Makes the second attempt for all requests whose target was not where hints expected it.
    pub(crate) fn send_ready_fallbacks(&mut self) {
        let mut batch: Option<FallbackBatch> = None;
        for fallback in self.ledger.take_ready_fallbacks() {
            let decision = self.decider().decide_for_skipped_regions(&fallback);
            self.record_fallback_decision(&fallback, &decision);
            let Some(node) = fallback.target.only_node() else {
                self.send_to_next_service_region(fallback, &decision);
                continue;
            };
            let is_other =
                |open: &mut FallbackBatch| !Arc::ptr_eq(&open.request, &fallback.request);
            if let Some(other) = batch.take_if(is_other) {
                self.send_fallback_batch(other);
            }
            let open = batch.get_or_insert_with(|| FallbackBatch {
                request: Arc::clone(&fallback.request),
                since: fallback.since,
                identities: BTreeMap::new(),
            });
            open.since = open.since.min(fallback.since);
            for region in decision.accepted() {
                open.identities.entry(region.clone()).or_default().push(node.to_owned());
            }
        }
        if let Some(last) = batch {
            self.send_fallback_batch(last);
        }
    }

    /// Updates the request's record with the second decision. A request that had stayed in our
    /// region now counts as sent or as refused, and no longer as local.
    fn record_fallback_decision(&mut self, fallback: &Fallback, decision: &Decision) {
        let KeptRequest { head, payload, facts, .. } = &*fallback.request;
        let id = head.id.as_str();
        let changed =
            decision.candidates.iter().filter(|candidate| !is_skipped_by_hints(candidate));
        let changed: Vec<Candidate> = changed.cloned().collect();
        self.ledger.record(id, MessageOutcome::Reconsidered(&changed), self.now);
        let FirstAttempt::StayedLocal(refusal) = fallback.first else { return };
        if decision.accepted().next().is_some() {
            self.rules.charge_caller(&RequestFacts { at: self.now.mono, ..facts.clone() }, head, 1);
        } else if let Some(reason) = decision.reason_if_other_regions_miss_it().or(refusal) {
            self.ledger.record(id, MessageOutcome::Rejected(reason), self.now);
            let subject = &fallback.target.describe(head.collective.as_str());
            let size = payload.len() as u64;
            self.drop_message(Undelivered::Message { subject, request: Some(id), size }, reason);
        } else {
            return;
        }
        self.ledger.record(id, MessageOutcome::NotLocal(DropReason::LocalNode), self.now);
    }

    /// Sends a service request to the nearest remaining region, and keeps it for the others.
    fn send_to_next_service_region(&mut self, fallback: Fallback, decision: &Decision) {
        let Some(region) = decision.accepted().next().cloned() else { return };
        let mut outgoing =
            outgoing_request_from_copy(&fallback.request, fallback.target.clone(), fallback.since);
        let (expected, left_out) =
            (vec![region.clone()], regions_skipped_by_hints(&decision.candidates));
        if !left_out.is_empty() {
            let fallback = Fallback { expected, left_out, ..fallback };
            let copy = self.ledger.keep_fallback(fallback, self.now.mono);
            outgoing.kept.extend(copy.map(|copy| (0, copy)));
        }
        self.send_request(outgoing, region);
    }

    fn send_fallback_batch(&mut self, FallbackBatch { request, since, identities }: FallbackBatch) {
        for (region, identities) in identities {
            for some in identities.chunks(IDENTITIES_MAX) {
                let target = Target::Directed { identities: some.to_vec() };
                self.send_request(
                    outgoing_request_from_copy(&request, target, since),
                    region.clone(),
                );
            }
        }
    }
}

impl Decider<'_> {
    /// Decides which of the regions that were left out get the request now. The checks are
    /// repeated, because halts, policies and joined brokers may have changed since the first
    /// decision.
    fn decide_for_skipped_regions(&self, fallback: &Fallback) -> Decision {
        let KeptRequest { head, facts, .. } = &*fallback.request;
        // A service request has left our region only because no local service took it.
        let service = Some(Interest::Absent);
        let asked = DecisionInput {
            head,
            origin: self.view.region(),
            target: &fallback.target,
            facts: &RequestFacts { at: self.view.now.mono, service, ..facts.clone() },
            intent: self.rules.intent(),
            table: self.view.fabric.routes.cached_table(self.view.region()),
        };
        // A request that has already left the region was counted towards its caller's rate limit
        // then. So only halts are checked again.
        let (departure, reached) = match &fallback.first {
            FirstAttempt::Sent(regions) => (check_halts(asked.intent.orders, head), &regions[..]),
            FirstAttempt::StayedLocal(_) => (self.rules.check_departure(&asked), &[][..]),
        };
        let joins = NativeJoins::of(self.view.adverts.database());
        let check = |region: &RegionId| {
            departure.clone()?;
            self.check_destination(&asked, region)?;
            // A region whose broker is joined with one from the first attempt has already received
            // the request through that broker.
            let through = reached.iter().find(|other| joins.contains(other, region));
            through.map_or(Ok(()), |other| Err(Rejection::HeardThrough { through: other.clone() }))
        };
        let candidate = |region: &RegionId| Candidate {
            region: region.clone(),
            verdict: check(region).map_or_else(Verdict::Rejected, |()| Verdict::Accepted),
        };
        let mut candidates: Vec<Candidate> = fallback.left_out.iter().map(candidate).collect();
        joins.keep_one(asked.table, &mut candidates);
        match self.choose_service(&asked, &mut candidates) {
            Ok(()) => Decision::of(candidates),
            Err(rejection) => Decision::reject(rejection),
        }
    }
}

fn outgoing_request_from_copy(
    kept: &KeptRequest,
    target: Target,
    since: Duration,
) -> OutgoingRequest {
    let (head, reply_to, payload) =
        (kept.head.clone(), kept.reply_to.clone(), kept.payload.clone());
    OutgoingRequest::new(IncomingRequest { head, target, reply_to, payload }, since, kept.record)
}

/// Returns the regions that do not get a request only because of hints.
fn regions_skipped_by_hints(candidates: &[Candidate]) -> Vec<RegionId> {
    let left_out = candidates.iter().filter(|candidate| is_skipped_by_hints(candidate));
    left_out.map(|candidate| candidate.region.clone()).collect()
}

fn is_skipped_by_hints(candidate: &Candidate) -> bool {
    matches!(&candidate.verdict, Verdict::Rejected(rejection) if rejection.is_by_hints())
}

/// Returns the regions in which the first attempt has published the request. There are none for a
/// service request, because a second attempt means that no service took it.
fn regions_of_first_attempt(target: &Target, candidates: &[Candidate]) -> Vec<RegionId> {
    let is_published = !matches!(target, Target::Service { .. });
    let accepted = candidates.iter().filter(|candidate| is_published && candidate.is_accepted());
    accepted.map(|candidate| candidate.region.clone()).collect()
}
