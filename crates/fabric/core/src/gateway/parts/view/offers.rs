//! The services, nodes and buckets that regions advertise.

use antiphon_wire::{Collective, Subject};

use super::FabricView;
use crate::{CopiedBuckets, GatewayId, GatewayState, IdentityHash, RegionId};

impl<'a> FabricView<'a> {
    /// Returns true if a reachable gateway of the region advertises the service.
    pub(crate) fn offers_service(
        self,
        region: &RegionId,
        collective: &Collective,
        agent: &str,
    ) -> bool {
        // A suspect link counts, because it may only be slow. Its cost lets any other region win.
        let mut hosts =
            self.adverts.hints().gateways_advertising_service(region, collective, agent);
        hosts.any(|gateway| self.adverts.route_to_active(gateway, &self.fabric.routes).is_some())
    }

    /// Returns true if a gateway of the region advertises the service, even if that gateway cannot
    /// be reached, or if a lost region did so.
    pub(crate) fn lists_service(
        self,
        region: &RegionId,
        collective: &Collective,
        agent: &str,
    ) -> bool {
        let former =
            self.adverts.hints().last_expired_hints(region).and_then(|hints| hints.get(collective));
        self.adverts
            .hints()
            .gateways_advertising_service(region, collective, agent)
            .next()
            .is_some()
            || former.is_some_and(|index| index.hints.services.contains(agent))
    }

    pub(crate) fn is_remote_service(self, subject: &str) -> bool {
        let Ok(Subject::Service { collective, agent }) = Subject::parse(subject) else {
            return false;
        };
        // Only a reading of the monitors shows a local service that the operator has forgotten.
        let mut ours =
            self.adverts.hints().of_region(self.region()).filter_map(|(_, it)| it.get(&collective));
        self.config.hints.monitors
            && ours.any(|index| !index.hints.read.is_zero())
            && self.config.hints.remote_services.contains(&agent)
            && !self.lists_service(self.region(), &collective, agent.as_str())
    }

    /// Returns true if a region is away or lost, and its last hints did not list a node.
    pub(crate) fn was_not_in(
        self,
        region: &RegionId,
        collective: &Collective,
        node: IdentityHash,
    ) -> bool {
        // A region that has never linked has no last hints, so it may have any node.
        if self.has_never_linked(region) || self.absence(region).is_none() {
            return false;
        }
        let store = self.adverts.hints();
        let last =
            store.of_region(region).map(|(_, hints)| hints).chain(store.last_expired_hints(region));
        let mut last = last.filter_map(|hints| hints.get(collective));
        if self.adverts.database().gateways_of(region).next().is_some() {
            // Its link may return while the request waits, so only complete hints rule it out.
            return last.any(|index| index.complete);
        }
        last.all(|index| !index.may_contain(node))
    }

    /// Returns the active gateways of a region that have a broker and can be reached, each with its
    /// buckets, and with true if the route to it is suspect.
    pub(crate) fn copying_gateways(
        self,
        region: &'a RegionId,
    ) -> impl Iterator<Item = (&'a GatewayId, &'a CopiedBuckets, bool)> {
        static NONE: CopiedBuckets = CopiedBuckets {
            send: std::collections::BTreeSet::new(),
            receive: std::collections::BTreeMap::new(),
        };
        let (database, table) =
            (self.adverts.database(), self.fabric.routes.cached_table(self.region()));
        let able = database.topologies().filter(move |(_, of, topology)| {
            *of == region && topology.broker && topology.state == GatewayState::Active
        });
        able.filter_map(move |(gateway, ..)| {
            let buckets = database.offer(gateway)?.buckets.as_ref().unwrap_or(&NONE);
            Some((gateway, buckets, table?.route_to_gateway(gateway)?.is_suspect()))
        })
    }
}
