//! The exchange of adverts with one peer: digests, renewals and checksums.
//!
//! An unchanged advert grows old, and a gateway refuses old adverts because they may be replays. So
//! a peer that lacks one gets a renewed copy: its creator signs the same version with a new date.
//! Only the gateways on the shortest way to the creator take part, unless that way fails.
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
    ADVERTS_MAX, Action, Advert, AdvertContent, AdvertDraft, AdvertKey, Control, Gateway,
    GatewayId, LinkId, Stamp,
    gateway::fabric::{links::send, peer::Peer},
    model::hash::fnv1a_of,
};

/// Limit on the age of an advert that is sent without a renewal. It is well below the age at which
/// a peer refuses it, because clocks differ.
const RECENT: Duration = Duration::from_secs(60);
/// Time for which the answer to a digest waits for renewals. Later ones still follow.
const ANSWER_WAIT: Duration = Duration::from_secs(5);
/// Time after which all peers are asked for a renewal, because a gateway on the shortest way may
/// lack the advert, or withhold it.
const ASK_ALL_AFTER: Duration = Duration::from_secs(20);
/// Time for which a request for a renewal is remembered, and so not repeated.
const REQUEST_MEMORY: Duration = Duration::from_secs(240);
/// Limit on the differing checksums between two digests. A difference lasts while one end refuses
/// an advert, and each digest lists all gateways.
const DIFFERENCES_MAX: u32 = 16;
/// Limit on the bytes of adverts in one message, except for a single larger advert. Each link keeps
/// a buffer of the size of its largest message.
const BATCH_BYTES_MAX: usize = 8 << 10;

/// The state of the exchange on one link. Limit: one entry for each advert that is kept.
#[derive(Debug)]
pub(crate) struct Exchange {
    /// The adverts that the peer needs, and of which this gateway has no recent copy.
    owed: BTreeSet<AdvertKey>,
    /// Those of them for which a renewal is expected.
    awaited: BTreeSet<AdvertKey>,
    /// When the answer to the peer's digest ends at the latest; `None` if it has ended.
    answer_by: Option<Duration>,
    /// When the next checksum is due. It waits for a ping, so that it needs no timer.
    next_checksum: Duration,
    /// The time before which the peer's checksums are ignored, because each takes work.
    not_before: Duration,
    /// The difference between our checksum and the peer's last one.
    difference: u64,
    /// The number of checksums in a row that had this difference.
    differences: u32,
}

/// The renewals that this gateway has asked for, by advert. Limit: one entry for each advert that
/// is kept.
#[derive(Debug, Default)]
pub(crate) struct Renewals(BTreeMap<AdvertKey, Request>);

/// A request for a renewal that has not been answered.
#[derive(Clone, Copy, Debug)]
struct Request {
    source: Source,
    at: Duration,
    /// True if the other peers have been asked too.
    is_to_all: bool,
}

/// The place from which a renewed advert comes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    Ourselves,
    Link(LinkId),
}

impl Exchange {
    pub(crate) fn new(next_checksum: Duration) -> Self {
        let (owed, awaited) = (BTreeSet::new(), BTreeSet::new());
        Self {
            owed,
            awaited,
            answer_by: None,
            next_checksum,
            not_before: Duration::ZERO,
            difference: 0,
            differences: 0,
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.answer_by
    }

    pub(crate) fn owes(&self, key: &AdvertKey) -> bool {
        self.owed.contains(key)
    }

    /// Ends the answer to the digest if it need not wait any longer. Returns true if it ends now.
    fn end_answer(&mut self, now: Duration) -> bool {
        self.answer_by.take_if(|by| self.awaited.is_empty() || *by <= now).is_some()
    }
}

impl Gateway {
    pub(crate) fn stored_advert(&self, key: &AdvertKey) -> Option<&Advert> {
        if key.kind.is_hint() {
            self.hints.store.advert(key)
        } else {
            self.fabric.database.advert(key)
        }
    }

    /// Asks the peer of a link for the adverts that this gateway lacks.
    pub(crate) fn send_digest(&mut self, link: LinkId) {
        let Some(peer) = self.peers.at(link) else { return };
        let digest = self.shared_with(peer).map(|draft| (draft.key(), draft.stamp)).collect();
        self.actions.push(send(link, Control::Digest(digest)));
    }

    /// Answers a peer's digest with the adverts that the peer lacks.
    pub(crate) fn on_digest(&mut self, link: LinkId, digest: &[(AdvertKey, Stamp)]) {
        self.hasten_presence();
        self.doubt_higher_incarnations(link, digest);
        let Some(peer) = self.peers.at(link) else { return };
        let theirs: BTreeMap<_, _> = digest.iter().map(|(key, stamp)| (key, *stamp)).collect();
        let ours = self.shared_with(peer).map(|draft| (draft.key(), draft.stamp));
        let lacking = ours.filter(|(key, stamp)| theirs.get(key).is_none_or(|known| known < stamp));
        let lacking: Vec<AdvertKey> = lacking.map(|(key, _)| key).collect();
        let answer_by = self.now.mono + ANSWER_WAIT;
        let Some(exchange) = self.exchange_mut(link) else { return };
        exchange.owed.extend(lacking);
        exchange.answer_by.get_or_insert(answer_by);
        self.send_owed(link);
    }

    pub(crate) fn on_renew(&mut self, link: LinkId, keys: Vec<AdvertKey>) {
        self.hasten_presence();
        let Some(exchange) = self.exchange_mut(link) else { return };
        exchange.owed.extend(keys.iter().cloned());
        self.send_owed(link);
        // If our shortest way leads through the peer that asks, that way has failed.
        let Some(link) = self.peers.at(link).and_then(|peer| peer.link.as_ref()) else { return };
        let source = Source::Link(link.id);
        let blocked = keys.into_iter().filter(|key| {
            let draft = self.stored_advert(key).map(|advert| &advert.draft);
            link.exchange.owes(key) && draft.and_then(|it| self.source_of(it)) == Some(source)
        });
        self.ask_for_renewals(link.id, blocked.map(|key| (key, source)).collect());
    }

    /// Sends or renews the adverts that peers wait for, because the ways to their creators may have
    /// changed.
    pub(crate) fn send_all_owed(&mut self) {
        self.fabric.renewals.0.retain(|_, request| request.at + REQUEST_MEMORY > self.now.mono);
        let links = self.peers.values().filter_map(|peer| peer.link.as_ref());
        let waiting = links.filter(|link| !link.exchange.owed.is_empty()).map(|link| link.id);
        for link in waiting.collect::<Vec<_>>() {
            self.send_owed(link);
        }
    }

    /// Sends a recent copy of an advert to the peers that wait for it.
    pub(crate) fn pass_to_waiting_peers(&mut self, advert: &Advert, from: Option<&GatewayId>) {
        let key = advert.draft.key();
        self.fabric.renewals.0.remove(&key);
        let waiting = self.peers.iter().filter_map(|(gateway, peer)| {
            let link = peer.link.as_ref().filter(|link| link.exchange.owes(&key))?;
            let is_needed = Some(gateway) != from && self.shares(peer, &advert.draft);
            Some((link.id, is_needed.then(|| advert.clone())))
        });
        for (link, copy) in waiting.collect::<Vec<_>>() {
            self.settle_debt(link, &key, copy);
        }
    }

    /// Handles an advert that is not newer than the known one. It may be the answer to a renewal,
    /// because the clock of its creator may be behind ours.
    pub(crate) fn on_repeated(&mut self, advert: &Advert, from: Option<&GatewayId>) {
        let key = advert.draft.key();
        let link = from.and_then(|peer| self.peers.get(peer)?.link.as_ref());
        let source = link.map_or(Source::Ourselves, |link| Source::Link(link.id));
        let owing = link.filter(|link| link.exchange.owes(&key)).map(|link| link.id);
        if self.stored_advert(&key).is_none_or(|known| known.draft.stamp != advert.draft.stamp) {
            return;
        }
        let request = self.fabric.renewals.0.get(&key);
        if request.is_some_and(|request| request.is_to_all || request.source == source) {
            self.pass_to_waiting_peers(advert, from);
        } else if let Some(link) = owing {
            self.settle_debt(link, &key, None);
        }
    }

    /// Ends an answer that has waited long enough, and sends a checksum if one is due.
    pub(crate) fn update_exchange(&mut self, gateway: &GatewayId) {
        let now = self.now.mono;
        let Some(link) = self.peers.get_mut(gateway).and_then(|peer| peer.link.as_mut()) else {
            return;
        };
        let (id, exchange) = (link.id, &mut link.exchange);
        if exchange.end_answer(now) {
            self.actions.push(send(id, Control::Adverts { adverts: Vec::new(), answered: true }));
        }
        if exchange.next_checksum <= now {
            exchange.next_checksum = now + self.config.periods.advert_refresh;
            self.actions.extend(self.checksum(id).map(|sum| send(id, Control::Checksum(sum))));
        }
    }

    /// Sends a digest if the peer has other adverts, with growing pauses while the same difference
    /// lasts.
    pub(crate) fn on_checksum(&mut self, link: LinkId, theirs: u64) {
        let (now, period) = (self.now.mono, self.config.periods.advert_refresh);
        let Some(exchange) = self.exchange_mut(link).filter(|it| it.not_before <= now) else {
            return;
        };
        exchange.not_before = now + period / 2;
        self.hasten_presence();
        let Some(ours) = self.checksum(link) else { return };
        let Some(exchange) = self.exchange_mut(link) else { return };
        let difference = ours.wrapping_sub(theirs);
        let is_same = std::mem::replace(&mut exchange.difference, difference) == difference;
        let before = if is_same { exchange.differences } else { 0 };
        let count = if difference == 0 { 0 } else { before.saturating_add(1) };
        exchange.differences = count;
        if count.is_power_of_two() || (count > 0 && count.is_multiple_of(DIFFERENCES_MAX)) {
            self.send_digest(link);
        }
    }

    /// Ends the pauses between digests, because this gateway may now accept what it has refused.
    pub(crate) fn recheck_agreement(&mut self) {
        for link in self.peers.values_mut().filter_map(|peer| peer.link.as_mut()) {
            link.exchange.differences = 0;
        }
    }

    /// Returns the checksum for a link, or `None` while the topology of its peer is unknown. A gateway
    /// whose clock is wrong refuses all adverts, and comparing them would repair nothing.
    fn checksum(&self, link: LinkId) -> Option<u64> {
        let peer = self.peers.at(link)?;
        self.fabric.database.topology(&peer.hello.gateway)?;
        let held = self.shared_with(peer).filter(|draft| self.holds_advert(draft));
        Some(held.map(hash).fold(0, u64::wrapping_add))
    }

    fn shared_with<'a>(&'a self, peer: &'a Peer) -> impl Iterator<Item = &'a AdvertDraft> {
        let all: Box<dyn Iterator<Item = &Advert>> = if self.is_our_spoke(peer) {
            Box::new(self.adverts_for_spoke(peer))
        } else {
            Box::new(self.fabric.database.adverts().chain(self.hints.store.adverts()))
        };
        all.map(|advert| &advert.draft).filter(move |draft| self.shares(peer, draft))
    }

    fn holds_advert(&self, draft: &AdvertDraft) -> bool {
        self.fabric.database.is_held(draft) && !self.hints.store.is_orphan(draft)
    }

    fn exchange_mut(&mut self, link: LinkId) -> Option<&mut Exchange> {
        Some(&mut self.peers.at_mut(link)?.link.as_mut()?.exchange)
    }

    /// Notes that a peer no longer waits for an advert, and sends it the copy if it needs one.
    fn settle_debt(&mut self, link: LinkId, key: &AdvertKey, copy: Option<Advert>) {
        let now = self.now.mono;
        let Some(exchange) = self.exchange_mut(link) else { return };
        exchange.owed.remove(key);
        exchange.awaited.remove(key);
        let answered = exchange.end_answer(now);
        if answered || copy.is_some() {
            let adverts = copy.into_iter().collect();
            self.actions.push(send(link, Control::Adverts { adverts, answered }));
        }
    }

    /// Sends the owed adverts that a peer can accept, and asks for renewals of the others.
    fn send_owed(&mut self, link: LinkId) {
        let now = self.now.mono;
        let Some(exchange) = self.exchange_mut(link) else { return };
        let mut owed = std::mem::take(&mut exchange.owed);
        let Some((gateway, _)) = self.peers.of(link) else { return };
        let Some(peer) = self.peers.at(link) else { return };
        let (mut ready, mut wanted) = (Vec::new(), Vec::new());
        owed.retain(|key| {
            let advert = self.stored_advert(key).filter(|advert| self.shares(peer, &advert.draft));
            let Some(advert) = advert else { return false };
            if self.is_sendable(&advert.draft, &gateway) {
                ready.push(advert.clone());
                return false;
            }
            // If the peer itself is on the way to the creator, it gets the advert from there.
            let source = self.source_of(&advert.draft).filter(|it| *it != Source::Link(link));
            wanted.extend(source.map(|source| (key.clone(), source)));
            true
        });
        let Some(exchange) = self.exchange_mut(link) else { return };
        exchange.owed = owed;
        exchange.awaited = wanted.iter().map(|(key, _)| key.clone()).collect();
        let answered = exchange.end_answer(now);
        if let Some(answer_by) = exchange.answer_by {
            self.peers.arm(&gateway, answer_by);
        }
        if answered || !ready.is_empty() {
            self.send_adverts(link, ready, answered);
        }
        self.ask_for_renewals(link, wanted);
    }

    fn send_adverts(&mut self, link: LinkId, mut adverts: Vec<Advert>, answered: bool) {
        // Routes must not wait for filters.
        adverts.sort_by_key(|advert| advert.draft.content.kind().is_hint());
        let batches = batches(adverts);
        let last = batches.len() - 1;
        self.actions.extend(batches.into_iter().enumerate().map(|(index, adverts)| {
            send(link, Control::Adverts { adverts, answered: answered && index == last })
        }));
    }

    /// Returns true if an advert can be sent to a peer without a renewal.
    fn is_sendable(&self, draft: &AdvertDraft, peer: &GatewayId) -> bool {
        let is_filter = matches!(draft.content, AdvertContent::HintsPart(_));
        draft.made.is_some_and(|made| made.abs_diff(self.now.unix) <= RECENT)
            // A peer that has restarted must learn which stamps it has to exceed.
            || draft.gateway == *peer
            // Filters have no age limit.
            || (is_filter && self.holds_advert(draft))
    }

    /// Returns where to ask for the renewal of an advert, or `None` if its creator is not present.
    fn source_of(&self, draft: &AdvertDraft) -> Option<Source> {
        if !self.holds_advert(draft) {
            None
        } else if draft.gateway == self.me.gateway {
            Some(Source::Ourselves)
        } else {
            self.link_to_present(&draft.gateway).map(Source::Link)
        }
    }

    /// Asks for the renewals that the peer of the link `waiting` needs.
    fn ask_for_renewals(&mut self, waiting: LinkId, wanted: Vec<(AdvertKey, Source)>) {
        let mut messages: BTreeMap<LinkId, Vec<AdvertKey>> = BTreeMap::new();
        for (key, source) in wanted {
            let Some(request) = self.next_request(&key, source, waiting) else { continue };
            self.fabric.renewals.0.insert(key.clone(), request);
            let Some(Advert { draft, .. }) = self.stored_advert(&key) else { continue };
            match source {
                Source::Ourselves => {
                    let draft = AdvertDraft { made: Some(self.now.unix), ..draft.clone() };
                    self.actions.push(Action::Originate { draft });
                }
                Source::Link(_) if request.is_to_all => {
                    let peers = self.peers.values().filter(|peer| self.shares(peer, draft));
                    for link in peers.filter_map(Peer::open_link).filter(|link| *link != waiting) {
                        messages.entry(link).or_default().push(key.clone());
                    }
                }
                Source::Link(link) => messages.entry(link).or_default().push(key),
            }
        }
        let messages = messages.into_iter();
        self.actions.extend(messages.map(|(link, keys)| send(link, Control::Renew(keys))));
    }

    /// Returns the request to make for a renewal, or `None` if an earlier one may still be answered.
    fn next_request(&self, key: &AdvertKey, source: Source, waiting: LinkId) -> Option<Request> {
        let now = self.now.mono;
        let earlier = self.fabric.renewals.0.get(key);
        let earlier = earlier.filter(|it| it.source == source && it.at + REQUEST_MEMORY > now);
        let is_late = earlier.is_some_and(|it| it.at + ASK_ALL_AFTER <= now);
        let is_to_all = is_late || source == Source::Link(waiting);
        let is_new = earlier.is_none_or(|it| is_to_all && !it.is_to_all);
        is_new.then_some(Request { source, at: now, is_to_all })
    }
}

/// Returns the share of an advert in a checksum, as `link.proto` defines it. The kind is left out,
/// because a gateway never uses a stamp twice.
fn hash(draft: &AdvertDraft) -> u64 {
    let Stamp { incarnation, version } = draft.stamp;
    let (region, gateway) = (draft.region.as_str().as_bytes(), draft.gateway.as_str().as_bytes());
    fnv1a_of(&[&version.to_le_bytes(), &incarnation.0.to_le_bytes(), region, b"/", gateway])
}

/// Splits adverts into messages with a limited number of adverts and bytes, so that a ping never
/// waits long behind one. Returns at least one message.
fn batches(adverts: Vec<Advert>) -> Vec<Vec<Advert>> {
    let mut batches = vec![Vec::new()];
    let mut bytes = 0;
    for advert in adverts {
        let size = advert.sealed.len();
        let last = batches.last().map_or(0, Vec::len);
        if last == ADVERTS_MAX || (last > 0 && bytes + size > BATCH_BYTES_MAX) {
            batches.push(Vec::new());
            bytes = 0;
        }
        bytes += size;
        if let Some(batch) = batches.last_mut() {
            batch.push(advert);
        }
    }
    batches
}
