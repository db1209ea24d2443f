//! Translates between the links and the core.

use antiphon_admin::{DialCause, OUTDATED};
use antiphon_core::{
    Advert, AdvertKind, Control, DialFailure, DialTarget, Event, GatewayId, LinkFact, LinkOrder,
};

use super::{Shell, facts::News, one_way::Suspicion};
use crate::link::{LinkCommand, LinkEvent, reasons};

impl Shell {
    pub(super) fn on_link(&mut self, event: LinkEvent) {
        match event {
            LinkEvent::Up { link, peer, dialed, certificates, address } => {
                self.state.troubles.note_address(&peer, address);
                let gateway = peer.gateway.clone();
                let now = self.clock.now().unix;
                let is_outdated = self.is_outdated(&peer, &certificates.chains);
                self.state.open_links.add(link, peer.clone(), dialed.is_some(), certificates, now);
                if is_outdated {
                    self.close_untrusted_links();
                }
                match &dialed {
                    Some(_) => self.state.one_way.remove(&gateway),
                    None => self.suspect_one_way(&gateway),
                }
                self.state.troubles.linked(&gateway, dialed.as_ref());
                self.state.troubles.accepted_at(&peer.endpoint.to_string());
                self.state.troubles.had_sibling |= peer.region == self.config.region;
                self.audit.linked(&gateway, &peer.region);
                self.drive(Event::LinkUp { link, peer, dialed });
            }
            LinkEvent::Down { link, reason } => {
                self.state.troubles.unadmitted.on_link_down(link);
                if let Some(gateway) = self.state.open_links.remove(link)
                    && !self.state.open_links.contains(&gateway)
                {
                    self.state.one_way.remove(&gateway);
                    self.audit.unlinked(&gateway);
                }
                self.drive(Event::LinkDown { link, reason });
            }
            LinkEvent::DialFailed { target, failure, cause } => {
                self.note_failed_dial(&target, &failure, cause);
                // The peer may have opened a link in the meantime. It is then not dialled again, so no
                // success would end the failure.
                if let Some(gateway) = self.state.troubles.gateway_at(&target)
                    && self.state.open_links.contains(&gateway)
                    && !self.core.is_suspect(&gateway)
                {
                    self.suspect_one_way(&gateway);
                    self.state.troubles.forget_seeds_of(&gateway);
                }
                self.drive(Event::DialFailed { target, failure });
            }
            LinkEvent::Tried { gateway, failure } => {
                self.state.one_way.tried(&gateway, failure, self.clock.now());
            }
            LinkEvent::Refused { kind, detail, region } => {
                self.refused("link", &kind, &detail);
                if let Some(region) = region {
                    self.drive(Event::RegionRefused { region });
                }
            }
            LinkEvent::Anonymous => self.state.counters.anonymous_connections += 1,
            LinkEvent::Outdated { gateway } => self.refuse_outdated("link", &gateway),
            LinkEvent::Fact(mut fact) => {
                if let LinkFact::FromPeer { message: Control::Adverts { adverts, .. }, .. } =
                    &mut fact
                {
                    adverts.retain(|advert| self.accepts_release_of(advert));
                    let topologies =
                        adverts.iter().filter(|it| it.draft.content.kind() == AdvertKind::Topology);
                    let disputed = self
                        .disputed_gateways(topologies.map(|it| (&it.draft.gateway, &it.sealed)));
                    disputed.into_iter().for_each(|event| self.drive(event));
                }
                self.drive(Event::Link(fact));
            }
            LinkEvent::AdvertsRefused { link, refusals } => {
                for refusal in refusals {
                    let detail = format!("received on link {link}: {}", refusal.detail);
                    self.refused_advert(link, refusal.kind, detail);
                }
            }
            LinkEvent::Gossip { gateway, message } => self.gossip.receive(&gateway, message),
        }
    }

    /// Returns false for the advert of an outdated gateway, which one of 0.11.0 may relay.
    fn accepts_release_of(&mut self, Advert { draft, .. }: &Advert) -> bool {
        let is_outdated = draft.is_of_refused_release();
        if is_outdated {
            self.refuse_outdated("advert", &draft.gateway);
        } else if draft.content.kind() == AdvertKind::Topology {
            self.state.troubles.upgraded(&draft.gateway);
        }
        !is_outdated
    }

    /// Reports that a link or an advert of an outdated gateway is refused.
    fn refuse_outdated(&mut self, place: &'static str, gateway: &GatewayId) {
        self.state.counters.count_refusal(place, "version");
        if self.state.troubles.outdated(gateway, self.clock.now().mono) == News::New {
            tracing::warn!(place, "refused: {gateway} {OUTDATED}");
        }
    }

    pub(super) fn on_suspect(&mut self, gateway: &GatewayId, suspect: bool) {
        if suspect {
            tracing::warn!(%gateway, "link suspect: one end does not hear the other");
        } else {
            tracing::info!(%gateway, "link works again");
            self.state.troubles.linked(gateway, None);
        }
    }

    /// Reads the counters of all links, if that is due: bytes for reports, and lost packets for the
    /// core.
    pub(super) fn sample_links(&mut self) {
        let now = self.clock.now().mono;
        if self.state.rates.next_deadline() > now {
            return;
        }
        self.state.recent_units.sample(&self.core, now);
        self.state.rates.sample(now, self.links.stats());
        for fact in self.links.segments() {
            self.drive(Event::Link(fact));
        }
    }

    /// Notes that a gateway has a link to this one, if the last dial from here got no answer.
    fn suspect_one_way(&mut self, gateway: &GatewayId) {
        if let Some(dial) = self.state.troubles.take_unreachable(gateway) {
            let is_sibling = self.state.open_links.region_of(gateway) == Some(&self.config.region);
            let since = self.clock.now().mono;
            self.state.one_way.suspect(gateway.clone(), Suspicion { dial, is_sibling, since });
        }
    }

    /// Tries again to reach the gateways that only reach this one.
    pub(super) fn try_one_way_peers(&mut self) {
        let address = |gateway: &GatewayId| {
            self.config.link.dial.get(gateway).or_else(|| self.core.address_of_member(gateway))
        };
        for (gateway, endpoint) in self.state.one_way.due(self.clock.now().mono, address) {
            let target =
                DialTarget::Member { gateway: gateway.clone(), endpoint: endpoint.clone() };
            self.links.submit(LinkCommand::Try { gateway, endpoint, via: self.via(&target) });
        }
    }

    /// Remembers and logs a failed dial. A seed of another region that leads back to this gateway
    /// counts as refused, because that region is never reached there.
    fn note_failed_dial(&mut self, target: &DialTarget, failure: &DialFailure, cause: DialCause) {
        let endpoint = self.endpoint_of(target);
        let is_own_seed = *failure == DialFailure::Ourselves
            && matches!(target, DialTarget::Seed { .. })
            && self.config.names_in_other_region(endpoint.host());
        let own_seed = DialFailure::Refused { reason: reasons::OWN_SEED.to_owned() };
        let failure = if is_own_seed { &own_seed } else { failure };
        let cause = if is_own_seed { DialCause::OwnAddress } else { cause };
        let (endpoint, now) = (endpoint.to_string(), self.clock.now().unix);
        let news = self.state.troubles.dial_failed(target, &endpoint, failure, cause, now);
        self.log_failed_dial(&endpoint, failure, news);
    }

    /// Logs a refused link as a warning, with the reason that the peer gave. The same failure is
    /// logged once, and then at DEBUG, because dials are repeated.
    fn log_failed_dial(&self, endpoint: &str, failure: &DialFailure, news: News) {
        match (failure, news) {
            (DialFailure::Refused { reason }, News::New) => {
                let credentials = self.notary.credentials();
                let issuer = credentials.leaf().issuer.as_str();
                tracing::warn!(endpoint, reason, issuer, "link refused");
            }
            (DialFailure::Unreachable { reason }, News::New) => {
                tracing::info!(endpoint, reason, "cannot reach a gateway, retrying");
            }
            (DialFailure::Ourselves | DialFailure::Abandoned, _) | (_, News::Known) => {
                tracing::debug!(endpoint, ?failure, "dial failed");
            }
        }
    }

    /// Replaces links whose certificates expire soon, and closes those whose certificates have
    /// expired. The new link comes up beside the old one, and then takes over in the core.
    pub(super) fn replace_expiring_links(&mut self) {
        let due = self.state.open_links.due(self.clock.now().unix);
        for (gateway, endpoint) in due.renew {
            tracing::debug!(%gateway, %endpoint, "replacing a link after a renewal");
            let target = DialTarget::Member { gateway, endpoint };
            let (endpoint, via) = (self.endpoint_of(&target), self.via(&target));
            self.links.submit(LinkCommand::Dial { target, endpoint, via });
        }
        for link in due.close {
            let reason = "a certificate has expired or is no longer trusted".to_owned();
            self.links.submit(LinkCommand::Order(LinkOrder::CloseLink { link, reason }));
        }
    }
}
