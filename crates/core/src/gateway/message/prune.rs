//! Use of hints: they rule out regions that a directed request need not go to.

use antiphon_wire::Collective;

use crate::{
    Candidate, Gateway, GatewayId, Hint, Holding, IdentityHash, RegionId, Rejection, Target,
    Verdict, fabric::hints::GatewayHints, gateway::message::decide::DecisionInput,
};

impl Gateway {
    /// Returns what the hints of a region, our own or another, report about a node.
    ///
    /// The answer is `No` only if an active gateway of the region that we can reach has read every
    /// server of its cluster less than two polls ago. Cost: some hundred nanoseconds for each
    /// gateway of the region.
    #[must_use]
    pub fn hint(&self, region: &RegionId, collective: &Collective, identity: &str) -> Hint {
        self.hint_of(region, collective, IdentityHash::of(identity))
    }

    fn hint_of(&self, region: &RegionId, collective: &Collective, identity: IdentityHash) -> Hint {
        let mut hint = Hint { holding: Holding::Unknown, read: std::time::Duration::ZERO };
        if *region == self.me.region
            && let Some(known) = self.hints.local.get(collective)
        {
            hint.read = self.hints.local.read_at();
            if known.holds(identity) {
                return Hint { holding: Holding::Yes, ..hint };
            }
            if self.hints.has_complete() {
                hint.holding = Holding::No;
            }
        }
        for (gateway, hints) in self.hints.store.of_region(region) {
            let Some(index) = hints.get(collective) else { continue };
            if *gateway == self.me.gateway {
                continue;
            }
            hint.read = hint.read.max(index.hints.read);
            if index.may_hold(identity) {
                return Hint { holding: Holding::Yes, ..hint };
            }
            if index.complete && hint.holding == Holding::Unknown && self.is_live(gateway) {
                hint.holding = Holding::No;
            }
        }
        hint
    }

    /// Rejects regions whose complete hints do not list the requested node. If no region lists the
    /// node, the request goes to all of them, because the node may be too new for their hints.
    pub(crate) fn prune(&self, asked: &DecisionInput<'_>, candidates: &mut [Candidate]) {
        let Target::Directed { identities } = asked.target else { return };
        // Each copy of a directed request is decided separately, so there is one identity here.
        let [identity] = identities.as_slice() else { return };
        if !candidates.iter().any(Candidate::is_accepted) {
            return;
        }
        let identity = IdentityHash::of(identity);
        let hint = |region: &RegionId| self.hint_of(region, &asked.head.collective, identity);
        let hints: Vec<Hint> = candidates.iter().map(|candidate| hint(&candidate.region)).collect();
        let hinted: Vec<(&Candidate, Hint)> = candidates.iter().zip(hints).collect();
        if !hinted.iter().any(|(_, hint)| hint.holding == Holding::Yes) {
            return;
        }
        let ruled_out: Vec<Option<Hint>> = hinted
            .iter()
            .map(|(candidate, hint)| {
                candidate.is_accepted().then(|| reached(candidate, *hint, &hinted))
            })
            .map(|hint| hint.filter(|hint| hint.holding == Holding::No))
            .collect();
        for (candidate, hint) in candidates.iter_mut().zip(ruled_out) {
            if let Some(hint) = hint {
                candidate.verdict = Verdict::Rejected(Rejection::NotThere { read: hint.read });
            }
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
        let Target::Directed { identities } = asked.target else { return false };
        let [identity] = identities.as_slice() else { return false };
        let identity = IdentityHash::of(identity);
        let has_heard = |candidate: &&Candidate| {
            matches!(
                candidate.verdict,
                Verdict::Rejected(Rejection::OwnRegion | Rejection::NativelyJoined)
            )
        };
        let hint = |region: &RegionId| self.hint_of(region, &asked.head.collective, identity);
        let mut own = candidates.iter().filter(has_heard);
        own.any(|candidate| hint(&candidate.region).holding == Holding::Yes)
    }

    /// Returns true if a reachable gateway of the region advertises the service.
    pub(crate) fn offers_service(
        &self,
        region: &RegionId,
        collective: &Collective,
        agent: &str,
    ) -> bool {
        // A suspect link counts, because it may only be slow. Its cost lets any other region win.
        let mut hosts = self.service_hosts(region, collective, agent);
        hosts.any(|gateway| self.route_to_active(gateway).is_some())
    }

    /// Returns true if a gateway of the region advertises the service, even if that gateway cannot
    /// be reached.
    pub(crate) fn lists_service(
        &self,
        region: &RegionId,
        collective: &Collective,
        agent: &str,
    ) -> bool {
        self.service_hosts(region, collective, agent).next().is_some()
    }

    /// Returns the gateways of a region that advertise the service.
    fn service_hosts<'a>(
        &'a self,
        region: &RegionId,
        collective: &'a Collective,
        agent: &'a str,
    ) -> impl Iterator<Item = &'a GatewayId> {
        let gateways = self.hints.store.of_region(region);
        let has = move |hints: &GatewayHints| {
            hints.get(collective).is_some_and(|index| index.hints.services.contains(agent))
        };
        gateways.filter(move |(_, hints)| has(hints)).map(|(gateway, _)| gateway)
    }
}

/// Returns what the hints report about all nodes that a request to this region reaches: its own
/// nodes, and those of regions that hear its broker natively.
fn reached(candidate: &Candidate, own: Hint, hinted: &[(&Candidate, Hint)]) -> Hint {
    let through = Verdict::Rejected(Rejection::HeardThrough { through: candidate.region.clone() });
    let others =
        hinted.iter().filter(|(candidate, _)| candidate.verdict == through).map(|(_, hint)| *hint);
    others.fold(own, |all, hint| match (all.holding, hint.holding) {
        (Holding::No, Holding::No) | (Holding::Yes, _) => all,
        (Holding::No | Holding::Unknown, Holding::Yes | Holding::Unknown) => hint,
        (Holding::Unknown, Holding::No) => all,
    })
}
