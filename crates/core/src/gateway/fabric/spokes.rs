//! Spokes do not know each other: how a gateway learns that it is one, and what it then forgets.
//!
//! A hub's configuration names the spokes, and the hub passes on nothing of one spoke to another.
//! It also sends them a notice. A spoke accepts that only from its seeds, and only if all of them
//! agree, because otherwise any region could separate two others. It then neither dials other spokes
//! nor expects them back, and refuses their links.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{
    Action, AdvertDraft, AdvertKind, Control, Gateway, GatewayId, LinkId, RegionId, SpokeNotice,
    Spokes,
    fabric::dialer::Dialer,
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
pub(super) const BOTH_SPOKES: &str = "both regions are spokes";

/// This gateway's role among hubs and spokes.
#[derive(Debug, Default)]
pub(crate) struct Role {
    /// The last notice of each gateway of another region that has answered at a seed. Limit: seeds.
    seeds: BTreeMap<GatewayId, SpokeNotice>,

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
        let seeds = self.seeds.values().map(|notice| &notice.spokes);
        let mut named = seeds.chain(peers.values().filter_map(Peer::spokes));
        named.any(|spokes| spokes.contains(ours))
    }

    /// Returns how long a hub leaves dialling to a spoke, so that it does not dial all of them at
    /// once.
    pub(crate) fn dial_delay(&self, gateway: &GatewayId) -> Duration {
        let share = u32::try_from(fnv1a(gateway.as_str().as_bytes()) % 1024).unwrap_or_default();
        self.spread * share / 1024
    }

    /// Keeps the notice of each seed. That of a seed without a link stays as it was.
    fn review_seed_notices(&mut self, dialer: &Dialer, peers: &Peers, ours: &RegionId) {
        let answered: BTreeSet<&GatewayId> = dialer.answered_seeds().collect();
        self.seeds.retain(|gateway, _| answered.contains(gateway));
        for peer in answered.into_iter().filter_map(|gateway| peers.get(gateway)) {
            let notice = peer.link().and_then(|link| link.spokes.notice.as_ref());
            let Some(notice) = notice.filter(|_| peer.region() != ours) else {
                continue;
            };
            // A spoke only repeats what its own seeds have sent.
            let is_hub = !notice.spokes.contains(peer.region());
            let notice = if is_hub { notice.clone() } else { SpokeNotice::default() };
            self.seeds.insert(peer.hello().gateway.clone(), notice);
        }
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
    /// Returns true if a seed in another region has sent its notice or its digest, or if there is no
    /// such seed.
    pub(crate) fn has_heard_a_seed(&self) -> bool {
        !self.fabric.role.seeds.is_empty() || self.has_heard_all_seeds()
    }

    /// Returns true if an advert is not for a spoke, or is left over from a forgotten region or
    /// gateway.
    pub(crate) fn ignores(&self, draft: &AdvertDraft) -> bool {
        let is_forgotten = self.adverts.roster().has_forgotten(draft, self.now.mono)
            || self.members.has_forgotten(draft, self.now.mono);
        (self.adverts.sharing().is_spoke() && draft.content.kind() == AdvertKind::SpokeLinks)
            || self.is_apart(&draft.region)
            || (is_forgotten && !self.peers.contains(&draft.gateway))
    }

    /// Sends a notice over a link if one end is a spoke, or was until now. Returns true if it did.
    pub(crate) fn send_spoke_notice(&mut self, link: LinkId) -> bool {
        let Some(peer) = self.peers.at(link) else { return false };
        let Role { seeds, spread, .. } = &self.fabric.role;
        let notice = if self.config.spokes.contains(peer.region()) {
            SpokeNotice { spokes: self.config.spokes.clone(), spread: *spread }
        } else if self.adverts.sharing().is_spoke() && !seeds.contains_key(&peer.hello().gateway) {
            SpokeNotice { spokes: self.adverts.sharing().spokes().clone(), spread: Duration::ZERO }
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
        if self.config.spokes != *before {
            self.rules.orders.wake();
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
        self.fabric.role.review_seed_notices(&self.members.dialer, &self.peers, &self.me.region);
        let seeds = &self.fabric.role.seeds;
        let names_us = |notice: &SpokeNotice| notice.spokes.contains(self.region());
        let spreads = seeds.values().filter(|notice| names_us(notice)).map(|notice| notice.spread);
        let spread = spreads.max().unwrap_or_default();
        let is_spoke = self.is_spoke_so_far() && self.has_heard_all_seeds();
        let notices = seeds.values().filter(|_| is_spoke);
        let mut accepted: Vec<Spokes> = notices.map(|notice| notice.spokes.clone()).collect();
        accepted.dedup();
        self.members.dialer.set_spread(spread.min(SPREAD_MAX));
        let was_spoke = self.adverts.sharing().is_spoke();
        self.rules.orders.set_notices(&accepted);
        let has_changed = self.adverts.accept_notices(accepted);
        if self.adverts.sharing().is_spoke() {
            self.end_sessions_with_other_spokes();
            self.forget_other_spokes();
        }
        if has_changed {
            self.fabric.stale.ours = true;
            self.announce_spokes();
            // Adverts that this gateway has ignored until now may have come from any peer.
            if was_spoke {
                self.actions.extend(self.adverts.digests(&self.peers, self.now));
            }
        }
    }

    /// Returns true if seeds have answered, and each of them names our region as a spoke. A seed that
    /// is still silent may contradict them.
    pub(crate) fn is_spoke_so_far(&self) -> bool {
        let seeds = &self.fabric.role.seeds;
        self.config.spokes.is_empty()
            && !seeds.is_empty()
            && seeds.values().all(|notice| notice.spokes.contains(self.region()))
    }

    /// Returns true if each seed has answered, and has sent its notice if it has one. Otherwise the
    /// fastest seed would decide alone.
    pub fn has_heard_all_seeds(&self) -> bool {
        let dialer = &self.members.dialer;
        let is_heard = |seed| self.fabric.role.seeds.contains_key(seed) || self.is_sibling(seed);
        !dialer.has_silent_seed() && dialer.answered_seeds().all(is_heard)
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
            self.fabric.stale.all |= self.adverts.forget(gateway, |known| known == region);
        }
        let regions: BTreeSet<RegionId> = gateways.into_iter().map(|(_, region)| region).collect();
        self.fabric.stale.all |= self.adverts.forget_adverts(|draft| {
            regions.contains(&draft.region) || draft.content.kind() == AdvertKind::SpokeLinks
        });
    }

    /// Returns true if this is another spoke, which this gateway is not meant to know.
    pub fn is_apart(&self, region: &RegionId) -> bool {
        self.adverts.sharing().is_other_spoke(region)
    }
}
