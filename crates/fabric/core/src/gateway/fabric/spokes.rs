//! Spokes do not know each other: how a gateway learns that it is one, and what it then forgets.
//!
//! A hub's configuration names the spokes, and the hub passes on nothing of one spoke to another.
//! It also sends them a notice. A spoke accepts that only from its seeds, and only if all of them
//! agree, because otherwise any region could separate two others. It then neither dials other spokes
//! nor expects them back, and refuses their links. It keeps this role until a seed contradicts it.
//!
//! The cost is that a spoke's halt does not reach the other spokes.

use std::{collections::BTreeSet, time::Duration};

use crate::{
    Action, AdvertKind, Control, Gateway, GatewayId, LinkId, RegionId, SpokeNotice, Spokes,
    fabric::seeds::Seeds,
    gateway::{
        fabric::{adverts::sharing::Sharing, links::send, peer::Peer, peers::Peers},
        task::Task,
    },
    model::hash::fnv1a,
};

/// The time that a hub gets for the handshakes of one spoke.
const SPREAD_PER_SPOKE: Duration = Duration::from_millis(5);
/// Limit on the time over which spokes spread their dials. It leaves time to resume a session.
const SPREAD_MAX: Duration = Duration::from_secs(5);

/// The reason for closing a link with another spoke.
pub(crate) const BOTH_SPOKES: &str = "both regions are spokes";

/// This gateway's role among hubs and spokes.
#[derive(Debug, Default)]
pub(crate) struct Role {
    pub(crate) seeds: Seeds,
    /// The time over which our own spokes spread their dials.
    spread: Duration,
    /// The task that follows the notices. Depends on them, on links and on the seeds.
    pub(crate) task: Task,
}

/// The messages about spokes on one link.
#[derive(Debug, Default)]
pub(crate) struct SpokeLink {
    /// The peer's notice; `None` before its first digest, unless it has sent one.
    notice: Option<SpokeNotice>,
    /// True if the peer has a notice of this gateway that names any spokes.
    is_notified: bool,
    /// The last [`Control::Unheard`] that this gateway has sent.
    unheard: Option<bool>,
}

impl Role {
    /// Returns true if a seed or a peer names our region as a spoke, even if others do not.
    pub(crate) fn is_named_as_spoke(&self, peers: &Peers, ours: &RegionId) -> bool {
        let seeds = self.seeds.notices().map(|notice| &notice.spokes);
        let mut named = seeds.chain(peers.values().filter_map(Peer::spokes));
        named.any(|spokes| spokes.contains(ours))
    }

    /// Returns how long a hub leaves dialling to a spoke, so that it does not dial all of them at
    /// once.
    pub(crate) fn dial_delay(&self, gateway: &GatewayId) -> Duration {
        let share = u32::try_from(fnv1a(gateway.as_str().as_bytes()) % 1024).unwrap_or_default();
        self.spread * share / 1024
    }
}

impl Peer {
    /// Returns the spokes that the peer has named on its current link.
    pub(super) fn spokes(&self) -> Option<&Spokes> {
        Some(&self.link()?.spokes.notice.as_ref()?.spokes)
    }
}

impl Peers {
    fn spoke_link(&mut self, link: LinkId) -> Option<&mut SpokeLink> {
        self.at_mut(link)?.spoke_link()
    }

    /// Reports to each of our spokes whether its link is silent, if that has changed.
    pub(super) fn report_silent_spokes(&mut self, sharing: &Sharing) -> Vec<Action> {
        let changed = self.values_mut().filter_map(|peer| {
            let link = peer.link()?;
            let (id, is_silent) = (link.id, peer.is_silent());
            if link.spokes.unheard == Some(is_silent) || !sharing.is_our_spoke(peer) {
                return None;
            }
            peer.spoke_link()?.unheard = Some(is_silent);
            Some(send(id, Control::Unheard(is_silent)))
        });
        changed.collect()
    }
}

impl Gateway {
    /// Sends a notice over a link if one end is a spoke, or was until now. Returns true if it did.
    pub(crate) fn send_spoke_notice(&mut self, link: LinkId) -> bool {
        let Some(peer) = self.peers.at(link) else { return false };
        let is_seed =
            self.members.dialer().answered_seeds().any(|seed| *seed == peer.hello().gateway)
                && peer.region() != self.region();
        let notice = if self.config.spokes.contains(peer.region()) {
            SpokeNotice { spokes: self.config.spokes.clone(), spread: self.fabric.role.spread }
        } else if self.knows_sites() && !is_seed {
            SpokeNotice { spokes: self.adverts.sites().patterns().clone(), spread: Duration::ZERO }
        } else {
            SpokeNotice::default()
        };
        let Some(state) = self.peers.spoke_link(link) else { return false };
        let is_needed = state.is_notified || !notice.spokes.is_empty();
        state.is_notified = !notice.spokes.is_empty();
        if is_needed {
            self.actions.push(send(link, Control::Spokes(notice)));
        }
        is_needed
    }

    pub(crate) fn on_spoke_notice(&mut self, link: LinkId, notice: SpokeNotice) {
        let Some(state) = self.peers.spoke_link(link) else { return };
        let spokes = notice.spokes.clone();
        let before = state.notice.replace(notice).map(|notice| notice.spokes);
        self.fabric.role.task.wake();
        if before.as_ref() == Some(&spokes) {
            return;
        }
        self.fabric.stale.ours = true;
        if spokes.contains(self.region()) && self.config.spokes.is_empty() {
            // The peer sends no newer version, and this one would keep other spokes present for ever.
            let hub = self.peers.at(link).map(|peer| peer.region());
            self.fabric.stale.all |= self.adverts.forget_adverts(|draft| {
                draft.content.kind() == AdvertKind::SpokeLinks && Some(&draft.region) == hub
            });
        }
        if before.is_some() {
            self.send_digest(link);
        }
    }

    /// Notes that a peer has sent its digest. If it had a notice, that has arrived.
    pub(crate) fn on_spokes_complete(&mut self, link: LinkId) {
        if let Some(state) = self.peers.spoke_link(link) {
            state.notice.get_or_insert_default();
            self.fabric.role.task.wake();
        }
    }

    /// Applies the spokes of a new configuration.
    pub(crate) fn reconfigure_spokes(&mut self, before: &Spokes) {
        self.fabric.role.task.wake();
        self.fabric.role.seeds.reconfigure(&self.config);
        if self.config.spokes != *before {
            self.announce_spokes();
        }
    }

    /// Gives our spokes more time for their dials if their number has doubled. Each change costs a
    /// message to all of them.
    pub(crate) fn review_spread(&mut self, spokes: usize) {
        if self.config.spokes.is_empty() {
            return;
        }
        let count = spokes.max(self.adverts.roster().iter().len());
        let count = u32::try_from(count.next_power_of_two()).unwrap_or(u32::MAX);
        let spread = SPREAD_PER_SPOKE.saturating_mul(count).min(SPREAD_MAX);
        if spread > self.fabric.role.spread {
            self.fabric.role.spread = spread;
            for link in self.peers.current_links() {
                self.send_spoke_notice(link);
            }
        }
    }

    /// Follows the notices of our seeds.
    pub(crate) fn update_role(&mut self) {
        if !self.fabric.role.task.begin(self.now.mono) {
            return;
        }
        self.gossip.wake();
        self.fabric.role.seeds.follow(|seed| {
            let peer = self.peers.get(self.members.dialer().answered_at(seed)?)?;
            peer.link()?.spokes.notice.as_ref()
        });
        let notices = self.fabric.role.seeds.notices();
        let of_hubs = notices.filter(|notice| notice.spokes.contains(self.region()));
        let spread = of_hubs.map(|notice| notice.spread).max().unwrap_or_default();
        self.members.set_spread(spread.min(SPREAD_MAX));
        let was_spoke = self.knows_sites();
        let has_heard_all = self.has_heard_all_seeds();
        let agreement = self.fabric.role.seeds.agree(&self.config, has_heard_all);
        let has_changed = self.adverts.set_site_patterns_agreed_by_seeds(agreement);
        self.rules.set_sites(self.adverts.sites());
        if self.knows_sites() {
            self.end_sessions_with_other_spokes();
            self.forget_other_spokes();
        }
        if has_changed {
            self.fabric.stale.ours = true;
            self.announce_spokes();
            // Adverts that this gateway has ignored until now may have come from any peer.
            if was_spoke {
                self.actions.extend(self.adverts.send_digest_to_all(&self.peers, self.now));
            }
        }
    }

    /// Returns true if our region is a site, and has the patterns of its hubs.
    #[must_use]
    pub fn knows_sites(&self) -> bool {
        self.view().knows_sites()
    }

    /// Returns true if each seed has answered, and has sent its notice if it has one.
    pub fn has_heard_all_seeds(&self) -> bool {
        self.members.has_heard_all_seeds(self.view())
    }

    /// Sends new notices. Other adverts may now be shared on their links, so digests follow.
    fn announce_spokes(&mut self) {
        for link in self.peers.current_links() {
            if self.send_spoke_notice(link) {
                self.send_digest(link);
            }
        }
    }

    /// Closes the links with other spokes, and awaits none of them back.
    fn end_sessions_with_other_spokes(&mut self) {
        let others = self.peers.iter().filter(|(_, peer)| self.is_apart(peer.region()));
        for gateway in others.map(|(gateway, _)| gateway.clone()).collect::<Vec<_>>() {
            self.end_session(&gateway, BOTH_SPOKES);
        }
    }

    /// Forgets all about other spokes except for their halts, which a seed must not be able to end.
    fn forget_other_spokes(&mut self) {
        let adverts = self.adverts.database().adverts().chain(self.adverts.hints().adverts());
        let advertised = adverts.map(|advert| (&advert.draft.gateway, &advert.draft.region));
        let members = self.members.iter().map(|(gateway, known)| (gateway, &known.member.region));
        let gateways = advertised.chain(members).filter(|(_, region)| self.is_apart(region));
        let gateways: BTreeSet<(GatewayId, RegionId)> =
            gateways.map(|(gateway, region)| (gateway.clone(), region.clone())).collect();
        for (gateway, region) in &gateways {
            self.members.forget_of_region(gateway, region);
            self.fabric.stale.all |=
                self.adverts.forget_gateway_if_in_region(gateway, |known| known == region);
        }
        let regions: BTreeSet<RegionId> = gateways.into_iter().map(|(_, region)| region).collect();
        self.fabric.stale.all |= self.adverts.forget_adverts(|draft| {
            regions.contains(&draft.region) || draft.content.kind() == AdvertKind::SpokeLinks
        });
    }

    /// Returns true if this is another spoke, which this gateway is not meant to know.
    pub fn is_apart(&self, region: &RegionId) -> bool {
        self.view().is_apart(region)
    }
}
