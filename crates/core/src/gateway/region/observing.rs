//! Which collectives this gateway forwards, and which it only observes.
//!
//! A gateway that observes a collective decides about its requests like any other, and records the
//! decisions, but sends nothing to other regions and accepts nothing from them. Clients and nodes
//! notice no difference: see [`Intake::ObservedRequests`].

use antiphon_wire::Collective;

use crate::{
    CopiedBuckets, Gateway, GatewayId, GatewayState, Offer, RegionId, Topology, WantedEvents,
    gateway::region::queue_groups::Intake,
};

impl Gateway {
    /// Returns true if this gateway forwards requests of an exported collective, false if it only
    /// observes them. An operator's order precedes the configuration. If the configuration contains
    /// `observe`, an order to forward ends when the gateway restarts.
    pub(crate) fn forwards(&self, collective: &Collective) -> bool {
        let ordered = self.rules.orders.in_force().observes(collective);
        let configured =
            || self.config.observe.as_ref().is_some_and(|observed| observed.contains(collective));
        !ordered.unwrap_or_else(configured)
    }

    /// Returns true if this gateway only observes, so that it must not carry any message. A gateway
    /// that exports nothing may still carry traffic between other regions.
    pub(crate) fn carries_nothing(&self) -> bool {
        let observes = self.config.observe.is_some() || !self.config.export.is_empty();
        observes && !self.config.export.iter().any(|collective| self.forwards(collective))
    }

    /// Returns true if this gateway only observes at least one collective. Then it also carries no
    /// events of nodes, and no requests of federated clients.
    pub(crate) fn observes_any(&self) -> bool {
        self.carries_nothing()
            || self.config.export.iter().any(|collective| !self.forwards(collective))
    }

    /// Returns true if this gateway may publish messages of other regions. One that has forwarded
    /// since it joined the queue groups still delivers the answers to earlier requests.
    pub(crate) fn may_deliver(&self) -> bool {
        !self.carries_nothing() || self.local.queue_groups.has(&Intake::Replies)
    }

    /// Returns true if requests of other regions for this collective may be published here, because
    /// this gateway forwards the collective, or carries messages and has a sibling that forwards it.
    pub(crate) fn accepts(&self, collective: &Collective) -> bool {
        let of_region = |(region, offer): (&RegionId, &Offer)| {
            region == self.region() && offer.collectives.contains(collective)
        };
        let is_forwarded_by_sibling =
            || !self.carries_nothing() && self.adverts.database().offers().any(of_region);
        self.config.export.contains(collective)
            && (self.forwards(collective) || is_forwarded_by_sibling())
    }

    /// Returns true if a region holds a collective, as this gateway has to see it: while it only
    /// observes, regions count that observe too, as if all of them had been turned on.
    pub(crate) fn is_held(&self, offer: &Offer, collective: &Collective) -> bool {
        offer.collectives.contains(collective)
            || (offer.observed.contains(collective) && !self.forwards(collective))
    }

    /// Returns true if this gateway only observes, and siblings forward. All messages for the region
    /// are then left to them, even while they have no broker.
    pub(crate) fn is_bystander(&self) -> bool {
        let forwards = |(gateway, region, topology): (&GatewayId, &RegionId, &Topology)| {
            let is_sibling = region == self.region() && *gateway != self.me.gateway;
            let offer = self.adverts.database().offer(gateway);
            is_sibling
                && topology.state != GatewayState::Left
                && offer.is_some_and(|offer| !offer.collectives.is_empty())
        };
        !self.may_deliver() && self.adverts.database().topologies().any(forwards)
    }

    /// Returns true if a sibling is meant to forward a collective, even if it has died or stopped. An
    /// order to observe is newer than the last offer of such a sibling.
    pub(crate) fn leaves_to_sibling(&self, collective: &Collective) -> bool {
        let database = self.adverts.database();
        let forwards = |gateway: &GatewayId| {
            *gateway != self.me.gateway
                && database
                    .offer(gateway)
                    .is_some_and(|offer| offer.collectives.contains(collective))
        };
        self.rules.orders.in_force().observes(collective) != Some(true)
            && database.gateways_of(self.region()).any(forwards)
    }

    /// Returns the collectives that this gateway forwards, those that it observes, and the events
    /// that it wants.
    pub(crate) fn offer(&self) -> Offer {
        let (collectives, observed) =
            self.config.export.iter().cloned().partition(|collective| self.forwards(collective));
        let receive = &self.config.events.receive;
        let events = if self.observes_any() { WantedEvents::default() } else { receive.clone() };
        let copied = &self.config.buckets;
        let buckets = if self.observes_any() { CopiedBuckets::default() } else { copied.clone() };
        Offer { collectives, observed, buckets: Some(buckets), events: Some(events) }
    }
}
