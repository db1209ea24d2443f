//! The exchange of adverts with one peer: checksums, digests and renewals.
//!
//! Peers regularly send each other a *checksum* of their adverts. If the checksums differ, or the
//! link is new, a gateway sends a *digest*, which lists the stamp of each advert that it has. The
//! peer answers with the adverts that are missing or newer.
//!
//! An unchanged advert grows old, and gateways refuse old adverts because they may be replays. So a
//! peer that lacks one gets a *renewal*: the creator signs the same version again, with a new date.
//! The request for it follows the shortest path to the creator. If that fails, it goes to all
//! peers.
//!
//! ```text
//!  peer                  this gateway                next hop                  creator
//!    │── Digest ──────────────▶│                         │                        │
//!    │◀─── the recent adverts ─│── Renew ───────────────▶│── Renew ──────────────▶│
//!    │◀─ the others, answered ─│◀─────────────── Adverts ─│◀────────────── Adverts ─│
//! ```

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{
    ADVERTS_MAX, Action, Advert, AdvertContent, AdvertDraft, AdvertKey, Control, GatewayId, LinkId,
    Now, Stamp,
    gateway::fabric::{
        adverts::Adverts, links::send, peer::Peer, peers::Peers, stamps::is_too_far_ahead,
    },
    model::hash::fnv1a_of,
};

/// Limit on the age of an advert that is sent without a renewal. It is well below the age at which
/// a peer refuses it, because clocks differ.
const RENEW_AFTER: Duration = Duration::from_secs(60);
/// Time for which the answer to a digest waits for renewals. Renewals that arrive later are still
/// sent.
const ANSWER_WAIT: Duration = Duration::from_secs(5);
/// Time after which a renewal is requested from all peers, because a gateway on the shortest path
/// may lack the advert, or withhold it.
const ASK_ALL_AFTER: Duration = Duration::from_secs(20);
/// Time for which a request for a renewal is remembered. Within it, the request is repeated only to ask
/// all peers ([`ASK_ALL_AFTER`]), or if the peer that offers the advert changes.
const REQUEST_MEMORY: Duration = Duration::from_secs(240);
/// The longest pause between two digests, counted in checksums with the same difference. A
/// difference lasts for as long as one end refuses an advert, and digests are large, so the pause
/// doubles up to this limit.
const DIFFERENCES_MAX: u32 = 16;
/// Limit on the bytes of adverts in one message, except for a single larger advert. Each link keeps
/// a buffer of the size of its largest message.
const BATCH_BYTES_MAX: usize = 8 << 10;

/// The state of the exchange on one link. Limit: one entry for each advert that is kept.
#[derive(Debug, Default)]
pub(super) struct AdvertExchange {
    pub(super) link: LinkId,
    /// The adverts that the peer needs, and of which this gateway has no recent copy.
    owed: BTreeSet<AdvertKey>,
    /// The adverts in `owed` for which a renewal has been requested.
    awaited: BTreeSet<AdvertKey>,
    /// The deadline for completing the answer to the peer's digest; `None` if no answer is in
    /// progress.
    answer_by: Option<Duration>,
    /// The time when the next checksum is due. It is sent with the next ping after that, so that it
    /// needs no timer of its own.
    next_checksum: Duration,
    /// The time before which the peer's checksums are ignored, because each comparison takes a pass
    /// over the adverts.
    not_before: Duration,
    /// The difference between our checksum and the peer's last one.
    difference: u64,
    /// The number of checksums in a row that had this difference.
    differences: u32,
}

/// A request for a renewal that has not been answered.
#[derive(Clone, Copy, Debug)]
pub(super) struct RenewalRequest {
    source: RenewalSource,
    at: Duration,
    /// True if the request has gone to all peers, and not only to the next hop.
    is_to_all: bool,
}

/// The source of a renewal: this gateway if it created the advert, or else the link towards the
/// creator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RenewalSource {
    Ourselves,
    Link(LinkId),
}

impl AdvertExchange {
    pub(super) fn owes_advert(&self, key: &AdvertKey) -> bool {
        self.owed.contains(key)
    }

    /// Completes the answer to the peer's digest, if no renewal is awaited or the deadline has
    /// passed. Returns true if this call has completed it.
    fn finish_digest_answer_if_ready(&mut self, now: Duration) -> bool {
        self.answer_by.take_if(|by| self.awaited.is_empty() || *by <= now).is_some()
    }

    /// Notes that the peer no longer waits for an advert, and sends it the copy if it needs one.
    fn settle_owed_advert(
        &mut self,
        key: &AdvertKey,
        copy: Option<Advert>,
        now: Duration,
    ) -> Option<Action> {
        self.owed.remove(key);
        self.awaited.remove(key);
        let answered = self.finish_digest_answer_if_ready(now);
        let adverts: Vec<Advert> = copy.into_iter().collect();
        (answered || !adverts.is_empty())
            .then(|| send(self.link, Control::Adverts { adverts, answered }))
    }

    /// Records the difference between two checksums, which is 0 if they are equal. Returns true if
    /// a digest is due. While the same difference lasts, digests are sent with growing pauses.
    fn record_checksum_difference(&mut self, difference: u64) -> bool {
        let is_same = std::mem::replace(&mut self.difference, difference) == difference;
        let before = if is_same { self.differences } else { 0 };
        let count = if difference == 0 { 0 } else { before.saturating_add(1) };
        self.differences = count;
        count.is_power_of_two() || (count > 0 && count.is_multiple_of(DIFFERENCES_MAX))
    }
}

impl Adverts {
    /// Begins the exchange over a new link, which replaces any earlier one with this peer.
    pub(crate) fn on_link_up(&mut self, peer: GatewayId, link: LinkId, now: Duration) {
        let exchange =
            AdvertExchange { link, next_checksum: now + self.refresh, ..AdvertExchange::default() };
        self.exchanges.insert(peer, exchange);
    }

    pub(crate) fn on_link_down(&mut self, peer: &GatewayId) {
        self.exchanges.remove(peer);
    }

    /// Returns when [`Self::send_due_checksum_and_end_answer`] has to end the answer to a peer's
    /// digest.
    pub(crate) fn digest_answer_deadline(&self, peer: &GatewayId) -> Option<Duration> {
        self.exchanges.get(peer)?.answer_by
    }

    /// Returns our digest for a peer, which answers with the adverts that we lack. It leaves out
    /// adverts whose stamps are far in the future. A wrong clock made those, and their successors
    /// have lower stamps, so the peer would not send them otherwise.
    pub(crate) fn send_digest(&self, peer: &Peer, now: Now) -> Option<Action> {
        let link = peer.link_id()?;
        let sound =
            self.adverts_shared_with(peer).filter(|draft| !is_too_far_ahead(draft.stamp, now));
        Some(send(link, Control::Digest(sound.map(|draft| (draft.key(), draft.stamp)).collect())))
    }

    pub(crate) fn send_digest_to_all(&self, peers: &Peers, now: Now) -> Vec<Action> {
        peers.values().filter_map(|peer| self.send_digest(peer, now)).collect()
    }

    /// Answers a peer's digest with the adverts that the peer lacks.
    pub(crate) fn on_digest(
        &mut self,
        peer: &Peer,
        digest: &[(AdvertKey, Stamp)],
        peers: &Peers,
        now: Now,
    ) -> Vec<Action> {
        self.update_doubts_from_digest(&peer.hello().gateway, digest);
        let theirs: BTreeMap<_, _> = digest.iter().map(|(key, stamp)| (key, *stamp)).collect();
        let ours = self.adverts_shared_with(peer).map(|draft| (draft.key(), draft.stamp));
        let lacking = ours.filter(|(key, stamp)| theirs.get(key).is_none_or(|known| known < stamp));
        let lacking: Vec<AdvertKey> = lacking.map(|(key, _)| key).collect();
        let Some(exchange) = self.exchanges.get_mut(&peer.hello().gateway) else {
            return Vec::new();
        };
        exchange.owed.extend(lacking);
        exchange.answer_by.get_or_insert(now.mono + ANSWER_WAIT);
        self.send_owed_adverts(peer, peers, now)
    }

    /// Handles a peer's request for renewals. Sends the adverts that are recent enough, and
    /// requests the others from their creators.
    pub(crate) fn on_renewal_request(
        &mut self,
        peer: &Peer,
        mut keys: Vec<AdvertKey>,
        peers: &Peers,
        now: Now,
    ) -> Vec<Action> {
        let gateway = &peer.hello().gateway;
        let Some(exchange) = self.exchanges.get_mut(gateway) else { return Vec::new() };
        let (link, source) = (exchange.link, RenewalSource::Link(exchange.link));
        exchange.owed.extend(keys.iter().cloned());
        let mut actions = self.send_owed_adverts(peer, peers, now);
        // Our shortest path to the creator may lead through the peer that is asking us. That path
        // has then failed, so the request goes to our other peers.
        keys.retain(|key| {
            self.exchanges.get(gateway).is_some_and(|exchange| exchange.owes_advert(key))
                && self.get(key).and_then(|advert| self.renewal_source_for(&advert.draft))
                    == Some(source)
        });
        let blocked = keys.into_iter().map(|key| (key, source)).collect();
        actions.extend(self.ask_for_renewals(link, blocked, peers, now));
        actions
    }

    /// Sends or renews the adverts that peers are waiting for. Call it when the paths to their
    /// creators may have changed.
    pub(crate) fn send_owed_adverts_to_all(&mut self, peers: &Peers, now: Now) -> Vec<Action> {
        self.renewals.retain(|_, request| request.at + REQUEST_MEMORY > now.mono);
        let waiting = self.exchanges.iter().filter(|(_, exchange)| !exchange.owed.is_empty());
        let waiting: Vec<&Peer> = waiting.filter_map(|(gateway, _)| peers.get(gateway)).collect();
        waiting.into_iter().flat_map(|peer| self.send_owed_adverts(peer, peers, now)).collect()
    }

    /// Ends an answer that has waited long enough, and sends a checksum if one is due.
    pub(crate) fn send_due_checksum_and_end_answer(
        &mut self,
        peer: &Peer,
        now: Duration,
    ) -> Vec<Action> {
        let mut actions = Vec::new();
        let Some(exchange) = self.exchanges.get_mut(&peer.hello().gateway) else { return actions };
        let link = exchange.link;
        if exchange.finish_digest_answer_if_ready(now) {
            actions.push(send(link, Control::Adverts { adverts: Vec::new(), answered: true }));
        }
        if exchange.next_checksum <= now {
            exchange.next_checksum = now + self.refresh;
            actions.extend(
                self.checksum_of_shared_adverts(peer).map(|sum| send(link, Control::Checksum(sum))),
            );
        }
        actions
    }

    /// Returns true if a peer's checksum may be compared now, and then ignores further ones for a while.
    pub(crate) fn try_claim_checksum_comparison(&mut self, peer: &Peer, now: Duration) -> bool {
        let exchange = self.exchanges.get_mut(&peer.hello().gateway);
        let Some(exchange) = exchange.filter(|exchange| exchange.not_before <= now) else {
            return false;
        };
        exchange.not_before = now + self.refresh / 2;
        true
    }

    /// Sends a digest if the peer has other adverts.
    pub(crate) fn on_checksum(&mut self, peer: &Peer, theirs: u64, now: Now) -> Option<Action> {
        let difference = self.checksum_of_shared_adverts(peer)?.wrapping_sub(theirs);
        let exchange = self.exchanges.get_mut(&peer.hello().gateway)?;
        if exchange.record_checksum_difference(difference) {
            self.send_digest(peer, now)
        } else {
            None
        }
    }

    /// Ends the pauses between digests, because this gateway may now accept what it has refused.
    pub(crate) fn reset_digest_backoff(&mut self) {
        self.exchanges.values_mut().for_each(|exchange| exchange.differences = 0);
    }

    /// Sends a recent copy of an advert to the peers that wait for it.
    pub(super) fn pass_to_waiting_peers(
        &mut self,
        advert: &Advert,
        from: Option<&GatewayId>,
        peers: &Peers,
        now: Duration,
    ) -> Vec<Action> {
        let key = advert.draft.key();
        self.renewals.remove(&key);
        let waiting = self.exchanges.iter_mut().filter(|(_, exchange)| exchange.owes_advert(&key));
        let settled = waiting.filter_map(|(gateway, exchange)| {
            let is_needed =
                Some(gateway) != from && self.sharing.shares(peers.get(gateway)?, &advert.draft);
            exchange.settle_owed_advert(&key, is_needed.then(|| advert.clone()), now)
        });
        settled.collect()
    }

    /// Handles an advert that is not newer than the known one. It may still be the answer to our
    /// request for a renewal: if its creator's clock is behind ours, a copy that looks old here is
    /// recent for the sender.
    pub(super) fn on_advert_not_newer(
        &mut self,
        advert: &Advert,
        from: Option<&GatewayId>,
        peers: &Peers,
        now: Duration,
    ) -> Vec<Action> {
        let key = advert.draft.key();
        if self.get(&key).is_none_or(|known| known.draft.stamp != advert.draft.stamp) {
            return Vec::new();
        }
        let exchange = from.and_then(|peer| self.exchanges.get_mut(peer));
        let source = exchange
            .as_ref()
            .map_or(RenewalSource::Ourselves, |exchange| RenewalSource::Link(exchange.link));
        if self
            .renewals
            .get(&key)
            .is_some_and(|request| request.is_to_all || request.source == source)
        {
            return self.pass_to_waiting_peers(advert, from, peers, now);
        }
        // The peer that sent the advert no longer needs it.
        Vec::from_iter(
            exchange
                .filter(|exchange| exchange.owes_advert(&key))
                .and_then(|exchange| exchange.settle_owed_advert(&key, None, now)),
        )
    }

    /// Returns the checksum of the adverts that we share with a peer, or `None` while the peer's
    /// topology is unknown. That happens if a wrong clock makes us refuse all adverts, and
    /// comparing them would then repair nothing.
    fn checksum_of_shared_adverts(&self, peer: &Peer) -> Option<u64> {
        self.database.topology(&peer.hello().gateway)?;
        let held =
            self.adverts_shared_with(peer).filter(|draft| self.stays_valid_without_refresh(draft));
        Some(held.map(checksum_term_of).fold(0, u64::wrapping_add))
    }

    fn adverts_shared_with<'a>(&'a self, peer: &'a Peer) -> impl Iterator<Item = &'a AdvertDraft> {
        let Self { database, hints, sharing, .. } = self;
        let all: Box<dyn Iterator<Item = &Advert>> =
            if sharing.is_our_spoke(peer) {
                // This runs for each checksum of each link, so it visits no adverts of the other spokes.
                let is_seen = sharing.seen_by(peer);
                let regions = database.regions().filter(move |region| is_seen(region));
                let gateways = regions.flat_map(|region| database.gateways_of(region));
                Box::new(gateways.flat_map(|gateway| {
                    database.adverts_by(gateway).chain(hints.adverts_by(gateway))
                }))
            } else {
                Box::new(database.adverts().chain(hints.adverts()))
            };
        all.map(|advert| &advert.draft).filter(move |draft| sharing.shares(peer, draft))
    }

    /// Returns true if an advert is held, because links lead to its creator. Only such adverts
    /// count in checksums, and can be renewed.
    fn stays_valid_without_refresh(&self, draft: &AdvertDraft) -> bool {
        self.database.is_held(draft) && !self.hints.is_filter_part_without_summary(draft)
    }

    /// Sends the owed adverts that a peer can accept, and asks for renewals of the others.
    fn send_owed_adverts(&mut self, peer: &Peer, peers: &Peers, now: Now) -> Vec<Action> {
        let Some((gateway, mut exchange)) = self.exchanges.remove_entry(&peer.hello().gateway)
        else {
            return Vec::new();
        };
        let (mut ready, mut wanted) = (Vec::new(), Vec::new());
        exchange.owed.retain(|key| {
            let advert = self.get(key).filter(|advert| self.sharing.shares(peer, &advert.draft));
            let Some(advert) = advert else { return false };
            if self.is_sendable_without_renewal(&advert.draft, &gateway, now) {
                ready.push(advert.clone());
                return false;
            }
            // If the peer is our next hop to the creator, it is closer to the creator than we are,
            // and gets the advert from there.
            if self.presences.next_hop(&key.gateway) != Some(&gateway) {
                wanted.extend(
                    self.renewal_source_for(&advert.draft).map(|source| (key.clone(), source)),
                );
            }
            true
        });
        exchange.awaited = wanted.iter().map(|(key, _)| key.clone()).collect();
        let (link, answered) = (exchange.link, exchange.finish_digest_answer_if_ready(now.mono));
        self.exchanges.insert(gateway, exchange);
        let mut actions = if answered || !ready.is_empty() {
            send_adverts_in_batches(link, ready, answered)
        } else {
            Vec::new()
        };
        actions.extend(self.ask_for_renewals(link, wanted, peers, now));
        actions
    }

    /// Returns true if an advert can be sent to a peer without a renewal.
    fn is_sendable_without_renewal(&self, draft: &AdvertDraft, peer: &GatewayId, now: Now) -> bool {
        let is_filter = matches!(draft.content, AdvertContent::HintsPart(_));
        draft.made.is_some_and(|made| made.abs_diff(now.unix) <= RENEW_AFTER)
            // A peer that has restarted must learn which stamps it has to exceed.
            || draft.gateway == *peer
            // Filters have no age limit.
            || (is_filter && self.stays_valid_without_refresh(draft))
    }

    /// Returns where to ask for the renewal of an advert, or `None` if its creator is not present.
    fn renewal_source_for(&self, draft: &AdvertDraft) -> Option<RenewalSource> {
        if !self.stays_valid_without_refresh(draft) {
            None
        } else if draft.gateway == self.me {
            // After our clock has jumped, we may have given up this stamp. A renewal with it could
            // replace our newer advert, whose stamp is lower.
            self.stamps.is_current(draft.stamp).then_some(RenewalSource::Ourselves)
        } else {
            let exchange = self.exchanges.get(self.presences.next_hop(&draft.gateway)?)?;
            Some(RenewalSource::Link(exchange.link))
        }
    }

    /// Asks for the renewals that the peer of the link `waiting` needs.
    fn ask_for_renewals(
        &mut self,
        waiting: LinkId,
        wanted: Vec<(AdvertKey, RenewalSource)>,
        peers: &Peers,
        now: Now,
    ) -> Vec<Action> {
        let mut actions = Vec::new();
        let mut messages: BTreeMap<LinkId, Vec<AdvertKey>> = BTreeMap::new();
        for (key, source) in wanted {
            let earlier = self.renewals.get(&key);
            let Some(request) = due_renewal_request(earlier, source, waiting, now.mono) else {
                continue;
            };
            self.renewals.insert(key.clone(), request);
            let Some(Advert { draft, .. }) = self.get(&key) else { continue };
            match source {
                RenewalSource::Ourselves => {
                    let draft = AdvertDraft { made: Some(now.unix), ..draft.clone() };
                    actions.push(Action::Originate { draft });
                }
                RenewalSource::Link(_) if request.is_to_all => {
                    let peers = peers.values().filter(|peer| self.sharing.shares(peer, draft));
                    for link in peers.filter_map(Peer::open_link).filter(|link| *link != waiting) {
                        messages.entry(link).or_default().push(key.clone());
                    }
                }
                RenewalSource::Link(link) => messages.entry(link).or_default().push(key),
            }
        }
        actions.extend(messages.into_iter().map(|(link, keys)| send(link, Control::Renew(keys))));
        actions
    }
}

/// Returns the request to make for a renewal, or `None` if an earlier one may still be answered.
fn due_renewal_request(
    earlier: Option<&RenewalRequest>,
    source: RenewalSource,
    waiting: LinkId,
    now: Duration,
) -> Option<RenewalRequest> {
    let earlier =
        earlier.filter(|request| request.source == source && request.at + REQUEST_MEMORY > now);
    let is_late = earlier.is_some_and(|request| request.at + ASK_ALL_AFTER <= now);
    let is_to_all = is_late || source == RenewalSource::Link(waiting);
    let is_new = earlier.is_none_or(|request| is_to_all && !request.is_to_all);
    is_new.then_some(RenewalRequest { source, at: now, is_to_all })
}

/// Returns an advert's contribution to a checksum, as `link.proto` defines it. The kind is left
/// out, because a gateway never uses a stamp twice.
fn checksum_term_of(draft: &AdvertDraft) -> u64 {
    let Stamp { incarnation, version } = draft.stamp;
    let (region, gateway) = (draft.region.as_str().as_bytes(), draft.gateway.as_str().as_bytes());
    fnv1a_of(&[&version.to_le_bytes(), &incarnation.0.to_le_bytes(), region, b"/", gateway])
}

/// Sends adverts in messages with a limited number of adverts and bytes, so that a ping never waits
/// long behind one. Returns at least one message; only the last may end the answer to a digest.
fn send_adverts_in_batches(link: LinkId, mut adverts: Vec<Advert>, answered: bool) -> Vec<Action> {
    // Hints go last, because they can be large, and routes need only the other adverts.
    adverts.sort_by_key(|advert| advert.draft.content.kind().is_hint());
    let (mut actions, mut batch, mut bytes) = (Vec::new(), Vec::new(), 0);
    for advert in adverts {
        let size = advert.sealed.len();
        if batch.len() == ADVERTS_MAX || (!batch.is_empty() && bytes + size > BATCH_BYTES_MAX) {
            let adverts = std::mem::take(&mut batch);
            actions.push(send(link, Control::Adverts { adverts, answered: false }));
            bytes = 0;
        }
        bytes += size;
        batch.push(advert);
    }
    actions.push(send(link, Control::Adverts { adverts: batch, answered }));
    actions
}
