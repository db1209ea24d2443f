//! The decision about where a request goes, as a value that includes the reasons.
//! [`Gateway::handle`] acts on this value and [`Gateway::explain`] shows it; no other code decides
//! this.
//!
//! Deciding changes no state. It takes these steps:
//!
//! 1. `Reader::request` checks the subject, the export, the size, the transport, the signed
//!    head, whether subject and head agree, and the reply subject. A message that fails here is not
//!    a valid request.
//! 2. `Decider::decide` applies `Rules::check_departure` to the request as a whole. Then it makes a
//!    [`Candidate`] for each region that has advertised an offer: `Decider::check_destination` checks whether
//!    the region may get the request, [`NativeJoins::keep_one`] rejects regions that hear the
//!    broker of another accepted region, `Decider::prune` rejects regions that do not have the
//!    node, and `Decider::choose_service` keeps only one region for a service request.
//! 3. Each accepted region gets a frame, and
//!    [`next_routing_step`](crate::fabric::routes::next_routing_step) chooses where it goes next. A
//!    frame for a region without a route waits for a while.
//! 4. If hints turn out to be wrong, [`fallback`](super::fallback) decides again about the regions
//!    that they ruled out.
//!
//! `check_departure` checks rate limits without spending their tokens; `handle` spends them after the
//! decision. Copies of a directed request are gathered into one frame after the decision, because
//! each copy is decided separately.

use antiphon_wire::RequestHead;

use crate::{
    Candidate, DropReason, Gateway, Offer, RegionId, Rejection, Target, Verdict,
    fabric::routes::Table,
    gateway::parts::{
        hints::Hinting,
        ledger::Ledger,
        members::Members,
        rules::{Rules, facts::RequestFacts, halts::check_halted_pair, regions::check_region},
        siblings::{Siblings, joins::NativeJoins},
        view::FabricView,
    },
    model::policy::Policy,
    rules::orders::ActiveOrders,
};

/// The input for a decision.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DecisionInput<'a> {
    /// The caller, collective, agent and times that the request claims.
    pub(crate) head: &'a RequestHead,
    /// The region where the request was published: ours, or another one if `explain` is asked about
    /// it.
    pub(crate) origin: &'a RegionId,
    /// The target. A directed request has one identity here, because each copy is decided
    /// separately.
    pub(crate) target: &'a Target,
    /// The facts about the request that are not in its head.
    pub(crate) facts: &'a RequestFacts,
    /// The policy and the orders to apply.
    pub(crate) intent: OperatorIntent<'a>,
    /// Our routes for frames that are created in our region. `explain` may pass the routes of a
    /// hypothetical topology.
    pub(crate) table: Option<&'a Table>,
}

/// The intent of the operators: the policy, and the orders in force under it. `explain` may pass
/// hypothetical ones.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OperatorIntent<'a> {
    pub(crate) policy: &'a Policy,
    pub(crate) orders: &'a ActiveOrders,
}

/// The decision about a request.
#[derive(Clone, Debug)]
pub(crate) struct Decision {
    /// The reason why the request goes to no region at all, if the request itself is rejected.
    pub(crate) rejected: Option<Rejection>,
    /// Every region that was considered, sorted by name; empty if the request itself is rejected,
    /// unless a halt meets a request for a node of its own region.
    pub(crate) candidates: Vec<Candidate>,
    /// True if no other region gets the request, and its only node is in its own region.
    pub(crate) is_for_own_node: bool,
    /// The accepted regions on whose hints others were ruled out.
    pub(crate) expected: Vec<RegionId>,
    /// True if this gateway knows no other region, although there should be some.
    is_cut_off: bool,
}

impl Decision {
    /// Returns the regions for which our policy was checked.
    pub(crate) fn judged(&self) -> impl Iterator<Item = &RegionId> {
        let judged =
            self.candidates.iter().filter(|candidate| candidate.verdict.has_asked_policy());
        judged.map(|candidate| &candidate.region)
    }

    /// Returns the regions that get the request, sorted by name.
    pub(crate) fn accepted(&self) -> impl Iterator<Item = &RegionId> {
        self.candidates
            .iter()
            .filter(|candidate| candidate.is_accepted())
            .map(|candidate| &candidate.region)
    }

    /// Returns the reason if no other region gets the request: its node is in its own region, or
    /// else the reason against the request itself, or against the region that passed the most
    /// checks.
    pub(crate) fn reason_if_not_forwarded(&self) -> Option<DropReason> {
        if self.is_for_own_node {
            return Some(DropReason::LocalNode);
        }
        self.reason_against_others()
    }

    /// Returns the reason if other regions may need the request and none gets it, whether or not its
    /// node is in its own region.
    pub(crate) fn reason_if_other_regions_miss_it(&self) -> Option<DropReason> {
        self.reason_against_others().filter(|reason| !reason.is_local())
    }

    fn reason_against_others(&self) -> Option<DropReason> {
        if let Some(rejection) = &self.rejected {
            return Some(rejection.reason());
        }
        let mut farthest = None;
        for candidate in &self.candidates {
            match &candidate.verdict {
                Verdict::Accepted => return None,
                // The node is not in this region, so the reason of another region counts.
                Verdict::Rejected(Rejection::NotThere { .. }) => {}
                Verdict::Rejected(rejection) => {
                    farthest = farthest.max(Some((rejection.depth(), rejection.reason())));
                }
            }
        }
        if self.is_cut_off {
            return Some(DropReason::NoRoute);
        }
        Some(farthest.map_or(DropReason::NoRegion, |(_, reason)| reason))
    }

    /// Returns the decision with these verdicts.
    pub(crate) fn of(candidates: Vec<Candidate>) -> Self {
        let expected = Vec::new();
        Self { rejected: None, candidates, is_for_own_node: false, expected, is_cut_off: false }
    }

    /// Returns the decision to reject the request itself.
    pub(crate) fn reject(rejection: Rejection) -> Self {
        Self { rejected: Some(rejection), ..Self::of(Vec::new()) }
    }
}

impl Gateway {
    pub(crate) fn decider(&self) -> Decider<'_> {
        Decider {
            view: self.view(),
            rules: &self.rules,
            hints: &self.hints,
            siblings: &self.siblings,
            members: &self.members,
            ledger: &self.ledger,
        }
    }
}

/// The state that decides where a message goes. Deciding changes none of it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Decider<'a> {
    pub(super) view: FabricView<'a>,
    pub(super) rules: &'a Rules,
    pub(super) hints: &'a Hinting,
    pub(super) siblings: &'a Siblings,
    pub(super) members: &'a Members,
    pub(super) ledger: &'a Ledger,
}

impl Decider<'_> {
    /// Decides where a request goes.
    pub(crate) fn decide(&self, asked: &DecisionInput<'_>) -> Decision {
        let mut candidates = self.holders(asked);
        if let Err(rejection) = self.rules.check_departure(asked) {
            let is_for_own_node = self.is_for_own_node(asked, &candidates);
            if is_for_own_node && matches!(rejection, Rejection::Halted { .. }) {
                // The request counts as local. If its node has moved, only these verdicts show why
                // the request did not follow it.
                for candidate in candidates.iter_mut().filter(|candidate| candidate.is_accepted()) {
                    candidate.verdict = Verdict::Rejected(rejection.clone());
                }
            } else {
                candidates.clear();
            }
            return Decision { is_for_own_node, candidates, ..Decision::reject(rejection) };
        }
        for candidate in &mut candidates {
            if candidate.is_accepted()
                && let Err(rejection) = self.check_destination(asked, &candidate.region)
            {
                candidate.verdict = Verdict::Rejected(rejection);
            }
        }
        NativeJoins::of(self.view.adverts.database()).keep_one(asked.table, &mut candidates);
        let mut expected = self.prune(asked, &mut candidates);
        if let Err(rejection) = self.choose_service(asked, &mut candidates) {
            return Decision::reject(rejection);
        }
        let accepted = candidates.iter().find(|candidate| candidate.is_accepted());
        if matches!(asked.target, Target::Service { .. }) {
            expected.extend(accepted.map(|candidate| candidate.region.clone()));
        }
        let is_for_own_node = accepted.is_none() && self.is_for_own_node(asked, &candidates);
        let is_cut_off = candidates.iter().all(|candidate| candidate.region == self.view.me.region)
            && self.rules.forwards(&asked.head.collective, self.view.config)
            && self.members.expects_other_regions(self.siblings, self.view);
        Decision { rejected: None, candidates, is_for_own_node, expected, is_cut_off }
    }

    /// Checks whether the request may go to this region, which holds the collective. Also used for
    /// the targets of federated requests, where the client names the region.
    ///
    /// Checks that look at the pair of request and region belong here, the cheapest first: halts of
    /// a pair of regions, and export rules that name destinations. What hints rule out depends on
    /// all regions: see `Decider::prune`.
    pub(crate) fn check_destination(
        &self,
        asked: &DecisionInput<'_>,
        region: &RegionId,
    ) -> Result<(), Rejection> {
        let ours = asked.origin == self.view.region();
        let native = if ours {
            self.siblings.is_native(region)
        } else {
            self.view.adverts.database().advertises_native_join(asked.origin, region)
        };
        if native {
            return Err(Rejection::NativelyJoined);
        }
        // Only another region itself knows its export rules.
        if !ours {
            return Ok(());
        }
        check_region(asked, region)?;
        check_halted_pair(asked.intent.orders, self.view.region(), region)?;
        asked.check_export(region)
    }

    /// Returns a candidate for every region that has advertised an offer, sorted by name. Other
    /// regions that hold the collective start as accepted.
    fn holders(&self, asked: &DecisionInput<'_>) -> Vec<Candidate> {
        let holds = |region: &RegionId, offer: &Offer| {
            self.rules.may_be_held_by(region, offer, &asked.head.collective, self.view)
        };
        let mut regions: Vec<(&RegionId, bool)> = self
            .view
            .adverts
            .database()
            .offers()
            .map(|(region, offer)| (region, holds(region, offer)))
            .collect();
        // One gateway that offers the collective is enough, so such a gateway is sorted first.
        regions.sort_unstable_by_key(|(region, holds)| (*region, !holds));
        regions.dedup_by_key(|(region, _)| *region);
        // `explain` at a hub may be asked about a spoke, which does not know the other spokes.
        regions.retain(|(region, _)| !self.view.config.spokes.separates(asked.origin, region));
        let candidate = |(region, holds): (&RegionId, bool)| {
            let verdict = if region == asked.origin {
                Verdict::Rejected(Rejection::OwnRegion)
            } else if holds {
                Verdict::Accepted
            } else {
                Verdict::Rejected(Rejection::CollectiveNotHeld)
            };
            Candidate { region: region.clone(), verdict }
        };
        regions.into_iter().map(candidate).collect()
    }
}
