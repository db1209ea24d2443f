//! Use of hints: they rule out regions that a directed request need not go to.

use antiphon_wire::Collective;

use crate::{
    Candidate, Gateway, Hint, Holding, IdentityHash, RegionId, Rejection, Target, Verdict,
    delivery::records::HintedMessage,
    gateway::{
        message::decide::{Decider, DecisionInput},
        parts::hints::lookups::Listing,
    },
};

impl Gateway {
    /// Returns what the hints of a region, our own or another, report about a node.
    ///
    /// The answer is `No` only if an active gateway of the region that we can reach has read every
    /// server of its cluster less than two polls ago. Cost: some hundred nanoseconds for each
    /// gateway of the region.
    #[must_use]
    pub fn hint(&self, region: &RegionId, collective: &Collective, identity: &str) -> Hint {
        self.hints.hint_of(region, collective, IdentityHash::of(identity), self.view())
    }
}

impl Decider<'_> {
    /// Rejects regions whose complete hints do not list the requested node. If no region lists the
    /// node, the request goes to all of them, because the node may be too new for their hints.
    ///
    /// A filter may match by chance, so it rules out others only if its region can report that it
    /// lacks the node, and the request can be kept until then. Returns these regions.
    pub(crate) fn prune(
        &self,
        asked: &DecisionInput<'_>,
        candidates: &mut [Candidate],
    ) -> Vec<RegionId> {
        // Each copy of a directed request is decided separately, so there is one identity here.
        let node = asked.target.only_node().map(IdentityHash::of);
        let Some(identity) = node.filter(|_| candidates.iter().any(Candidate::is_accepted)) else {
            return Vec::new();
        };
        let hint = |region: &RegionId| {
            self.hints.hint_of(region, &asked.head.collective, identity, self.view)
        };
        let mut hinted: Vec<(&Candidate, Hint)> =
            candidates.iter().map(|candidate| (candidate, hint(&candidate.region))).collect();
        let matching = hinted.iter().filter(|(_, hint)| hint.holding == Holding::Yes);
        let found = matching.map(|(candidate, _)| *candidate);
        let found: Vec<&Candidate> =
            found.filter(|candidate| self.relies_on(asked, candidate, identity)).collect();
        if found.is_empty() {
            return Vec::new();
        }
        let confirms = |it: &&Candidate| it.is_accepted() || it.region == self.view.me.region;
        if found.iter().any(confirms) {
            for (candidate, hint) in &mut hinted {
                if hint.holding == Holding::Unknown
                    && self.view.was_not_in(&candidate.region, &asked.head.collective, identity)
                {
                    hint.holding = Holding::No;
                }
            }
        }
        let expected = found.into_iter().filter(|candidate| candidate.is_accepted());
        let expected = expected.map(|candidate| candidate.region.clone()).collect();
        let is_joined = |(candidate, _): &&(&Candidate, Hint)| {
            matches!(candidate.verdict, Verdict::Rejected(Rejection::HeardThrough { .. }))
        };
        let joined: Vec<(&Candidate, Hint)> = hinted.iter().filter(is_joined).copied().collect();
        let ruled_out: Vec<Option<Hint>> = hinted
            .iter()
            .map(|(candidate, hint)| {
                candidate.is_accepted().then(|| reached(candidate, *hint, &joined))
            })
            .map(|hint| hint.filter(|hint| hint.holding == Holding::No))
            .collect();
        for (candidate, hint) in candidates.iter_mut().zip(ruled_out) {
            if let Some(hint) = hint {
                candidate.verdict = Verdict::Rejected(Rejection::NotThere { read: hint.read });
            }
        }
        expected
    }

    /// Returns what hints show about a message with these verdicts, for the record of its request.
    pub(crate) fn hinted(
        &self,
        collective: &Collective,
        target: &Target,
        candidates: &[Candidate],
    ) -> HintedMessage {
        let own = |node| self.hints.hint_of(self.view.region(), collective, node, self.view);
        let node = target.only_node().map(IdentityHash::of);
        let unreachable = candidates
            .iter()
            .filter(|candidate| {
                matches!(candidate.verdict, Verdict::Rejected(Rejection::NotThere { .. }))
            })
            .filter_map(|Candidate { region, .. }| {
                Some((region.clone(), self.view.absence(region)?))
            });
        HintedMessage {
            is_for_other_region: node.is_some_and(|node| own(node).holding == Holding::No),
            unreachable: unreachable.collect(),
        }
    }

    /// Returns true if other regions may be ruled out because the hints of this one list the node.
    fn relies_on(&self, asked: &DecisionInput<'_>, found: &Candidate, node: IdentityHash) -> bool {
        let region = &found.region;
        let can_keep = || self.ledger.fallbacks().has_room(region);
        match &found.verdict {
            Verdict::Accepted => {
                asked.table.is_some_and(|table| table.route_to_region(region).is_some())
                    && can_keep()
            }
            Verdict::Rejected(Rejection::OwnRegion) if region == self.view.region() => {
                match self.hints.listing(&asked.head.collective, node, self.view) {
                    Listing::Listed => true,
                    Listing::KnownTo(_) => can_keep(),
                    Listing::Unlisted => false,
                }
            }
            Verdict::Rejected(Rejection::OwnRegion) => true,
            // A region that is shut out must have no influence on where requests go.
            Verdict::Rejected(Rejection::ShutOut) => false,
            // A region that a rule or a halt refuses is named in the request's record. Other regions
            // that get no frame send no receipt.
            Verdict::Rejected(rejection) => !rejection.reason().is_local(),
        }
    }

    /// Returns true if a directed request is for a node of its own region, or of a region whose
    /// broker is joined with that region's: hints list the node there. Such a request has reached
    /// its node without the fabric.
    pub(crate) fn is_for_own_node(
        &self,
        asked: &DecisionInput<'_>,
        candidates: &[Candidate],
    ) -> bool {
        let Some(identity) = asked.target.only_node().map(IdentityHash::of) else { return false };
        let has_heard = |candidate: &&Candidate| {
            matches!(
                candidate.verdict,
                Verdict::Rejected(Rejection::OwnRegion | Rejection::NativelyJoined)
            )
        };
        let collective = &asked.head.collective;
        let lists = |Candidate { region, .. }: &Candidate| {
            if region == self.view.region() {
                self.hints.listing(collective, identity, self.view) != Listing::Unlisted
            } else {
                self.hints.hint_of(region, collective, identity, self.view).holding == Holding::Yes
            }
        };
        candidates.iter().filter(has_heard).any(lists)
    }
}

/// Returns what the hints report about all nodes that a request to this region reaches: its own
/// nodes, and those of regions that hear its broker natively.
fn reached(candidate: &Candidate, own: Hint, joined: &[(&Candidate, Hint)]) -> Hint {
    let through = Verdict::Rejected(Rejection::HeardThrough { through: candidate.region.clone() });
    let others =
        joined.iter().filter(|(candidate, _)| candidate.verdict == through).map(|(_, hint)| *hint);
    others.fold(own, |all, hint| match (all.holding, hint.holding) {
        (Holding::No, Holding::No) | (Holding::Yes, _) => all,
        (Holding::No | Holding::Unknown, Holding::Yes | Holding::Unknown) => hint,
        (Holding::Unknown, Holding::No) => all,
    })
}
