//! Which collectives this gateway forwards, and which it only observes.
//!
//! A gateway that observes a collective decides about its requests like any other, and records the
//! decisions, but sends nothing to other regions and accepts nothing from them. Clients and nodes
//! notice no difference: see `Intake::ObservedRequests`.

use antiphon_wire::{Collective, EventSubject};

use super::Rules;
use crate::{
    Config, CopiedBuckets, GatewayId, Offer, RegionId, WantedEvents,
    fabric::roster::RosterEntry,
    gateway::parts::view::FabricView,
    model::policy::{AnnouncedLimits, Direction, Effect},
};

impl Rules {
    /// Returns true if this gateway forwards requests of an exported collective, false if it only
    /// observes them. An operator's order precedes the configuration. If the configuration contains
    /// `observe`, an order to forward ends when the gateway restarts.
    pub(crate) fn forwards(&self, collective: &Collective, config: &Config) -> bool {
        let ordered = self.orders.in_force().observes(collective);
        let configured =
            || config.observe.as_ref().is_some_and(|observed| observed.contains(collective));
        !ordered.unwrap_or_else(configured)
    }

    /// Returns true if this gateway only observes, so that it must not carry any message. A gateway
    /// that exports nothing may still carry traffic between other regions.
    pub(crate) fn carries_nothing(&self, config: &Config) -> bool {
        let observes = config.observe.is_some() || !config.export.is_empty();
        observes && !config.export.iter().any(|collective| self.forwards(collective, config))
    }

    /// Returns true if this gateway carries traffic between other regions. If its rules allow no
    /// request between others, there are no replies to carry either.
    pub(crate) fn carries_transit(&self, config: &Config) -> bool {
        config.transit
            && !self.carries_nothing(config)
            && self.policy().may(Direction::Transit, Effect::Allow)
    }

    /// Returns true if this gateway only observes at least one collective. Then it also carries no
    /// events of nodes, and no requests of federated clients.
    pub(crate) fn observes_any(&self, config: &Config) -> bool {
        self.carries_nothing(config)
            || config.export.iter().any(|collective| !self.forwards(collective, config))
    }

    /// Returns true if requests of other regions for this collective may be published here, because
    /// this gateway forwards the collective, or carries messages and has a sibling that forwards it.
    pub(crate) fn accepts(&self, collective: &Collective, view: FabricView<'_>) -> bool {
        let of_region = |(region, offer): (&RegionId, &Offer)| {
            region == view.region() && offer.collectives.contains(collective)
        };
        let is_forwarded_by_sibling = || {
            !self.carries_nothing(view.config) && view.adverts.database().offers().any(of_region)
        };
        view.config.export.contains(collective)
            && (self.forwards(collective, view.config) || is_forwarded_by_sibling())
    }

    /// Returns true if a region holds a collective, as this gateway has to see it: while it only
    /// observes, regions count that observe too, as if all of them had been turned on.
    pub(crate) fn is_held(&self, offer: &Offer, collective: &Collective, config: &Config) -> bool {
        offer.collectives.contains(collective)
            || (offer.observed.contains(collective) && !self.forwards(collective, config))
    }

    /// Returns true if a sibling is meant to forward a collective, even if it has died or stopped. An
    /// order to observe is newer than the last offer of such a sibling.
    pub(crate) fn leaves_to_sibling(&self, collective: &Collective, view: FabricView<'_>) -> bool {
        let database = view.adverts.database();
        let forwards = |gateway: &GatewayId| {
            *gateway != view.me.gateway
                && database
                    .offer(gateway)
                    .is_some_and(|offer| offer.collectives.contains(collective))
        };
        self.orders.in_force().observes(collective) != Some(true)
            && database.gateways_of(view.region()).any(forwards)
    }

    /// Returns the collectives that this gateway forwards, those that it observes, the events that
    /// it wants, and its limits on requests.
    pub(crate) fn offer(&self, config: &Config) -> Offer {
        let (collectives, observed) =
            config.export.iter().cloned().partition(|collective| self.forwards(collective, config));
        let receive = &config.events.receive;
        let events =
            if self.observes_any(config) { WantedEvents::default() } else { receive.clone() };
        let copied = &config.buckets;
        let buckets =
            if self.observes_any(config) { CopiedBuckets::default() } else { copied.clone() };
        let limits = AnnouncedLimits::of(self.policy().limits.clone());
        Offer { collectives, observed, buckets: Some(buckets), events: Some(events), limits }
    }

    /// Returns true if our region wants an event of another one.
    pub(crate) fn wants_event(
        &self,
        subject: &EventSubject,
        from: &RegionId,
        config: &Config,
    ) -> bool {
        !self.observes_any(config) && config.events.receive.accepts(subject, from, &config.export)
    }

    /// Returns true if a region holds a collective, or is absent and its collectives are unknown. A
    /// request must count as dropped for such a region, instead of leaving no trace.
    pub(crate) fn may_be_held_by(
        &self,
        region: &RegionId,
        offer: &Offer,
        collective: &Collective,
        view: FabricView<'_>,
    ) -> bool {
        let is_unknown = || {
            let database = view.adverts.database();
            let known = view.adverts.roster().get(region);
            known.is_some_and(RosterEntry::is_absent_without_collectives)
                && database.gateways_of(region).all(|gateway| database.offer(gateway).is_none())
        };
        self.is_held(offer, collective, view.config)
            || (offer.collectives.is_empty() && is_unknown())
    }

    /// Returns the other regions that may hold a collective.
    pub(crate) fn holding<'a>(
        &'a self,
        collective: &'a Collective,
        view: FabricView<'a>,
    ) -> impl Iterator<Item = &'a RegionId> + Clone {
        let offers = view.adverts.database().offers();
        let holding = offers.filter(move |(region, offer)| {
            *region != view.region() && self.may_be_held_by(region, offer, collective, view)
        });
        holding.map(|(region, _)| region)
    }
}
