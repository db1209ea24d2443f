//! The gateway's side of [`super::adverts`]: what it advertises, which adverts it accepts, and what
//! follows from them.

use std::time::Duration;

use crate::{
    ADVERTS_MAX, Advert, AdvertContent, AdvertDraft, AdvertKey, AdvertKind, DropReason, Gateway,
    GatewayId, LinkId, Stamp,
    fabric::database::Taken,
    gateway::{
        fabric::{
            adverts::is_too_old_to_be_relayed, clocks::Arrival, names::NameUse,
            stamps::is_too_far_ahead,
        },
        parts::{ledger::drops::Undelivered, siblings::troubles::reports_broken_connection},
        view,
    },
};

/// Largest advert that is accepted, in bytes. The fields that we read need less.
const ADVERT_BYTES_MAX: usize = 2 << 20;

impl Gateway {
    /// Advertises what has changed, and refreshes the unchanged adverts that need it.
    pub(crate) fn advertise(&mut self) {
        if self.adverts.begin_advertising_if_due(self.now.mono) {
            let mut contents = self.profile().topology_adverts();
            contents.push(AdvertContent::Offer(self.rules.offer(&self.config)));
            contents.extend(self.rules.orders_to_advertise(self.view()));
            self.actions.extend(self.adverts.advertise_changed_or_due(contents, self.now));
        }
    }

    /// Makes this gateway sign and flood all its adverts again.
    pub(crate) fn advertise_again(&mut self) {
        self.adverts.schedule_readvertising_all();
        self.hints.advertise_again();
    }

    pub(crate) fn on_originated(&mut self, advert: Advert) {
        if advert.draft.gateway == self.me.gateway {
            self.keep_and_flood(&advert, None);
        }
    }

    pub(crate) fn on_adverts(&mut self, link: LinkId, adverts: Vec<Advert>, answered: bool) {
        let Some((gateway, peer)) = self.peers.of(link) else { return };
        let is_news = peer.is_synchronised() && !answered;
        if answered {
            peer.on_synchronised();
            self.broker.wake_joining();
            self.gossip.wake();
        }
        for advert in adverts.into_iter().take(ADVERTS_MAX) {
            let stamp = advert.draft.stamp;
            let is_excluded = self.rules.excludes(&advert.draft.region, &advert.draft.gateway);
            if is_excluded
                || self.members.ignores(&advert.draft, self.view())
                || advert.sealed.len() > ADVERT_BYTES_MAX
            {
                continue;
            }
            self.rules.witness_clock(&advert.draft, &gateway, view!(self));
            if is_too_far_ahead(stamp, self.now) {
                self.drop_misdated(&advert, Duration::from_micros(stamp.incarnation.0));
                continue;
            }
            let AdvertDraft { gateway: name, region, .. } = &advert.draft;
            let is_our_name = *name == self.me.gateway;
            // An old advert may be a replay.
            let is_outdated = *name != gateway && is_too_old_to_be_relayed(&advert.draft, self.now);
            if is_our_name && *region == self.me.region {
                if !is_outdated {
                    self.rules.learn_orders(&advert.draft, view!(self), &mut self.actions);
                }
                self.raise_incarnation(&advert.draft);
            } else if is_outdated {
                self.drop_misdated(&advert, advert.draft.made.unwrap_or_default());
            } else if is_our_name
                || self.view().name_conflict(name, region, NameUse::Advert).is_some()
            {
                self.raise_name_alarm(name, region);
            } else {
                self.assign_name(name, region);
                self.keep_and_flood(&advert, Some(&gateway));
                let is_fresh = is_news && *name == gateway;
                let arrival = if is_fresh { Arrival::Fresh } else { Arrival::Stored };
                let database = self.adverts.database();
                self.fabric.clocks.on_advert(&advert.draft, arrival, database, self.now.mono);
            }
        }
    }

    /// Counts an advert that is rejected for its date, because the clock of its gateway may be
    /// wrong. Only topologies count, because one kind of advert is enough to notice that. One that
    /// is not newer than the known topology does not count: it was only repeated.
    fn drop_misdated(&mut self, advert: &Advert, date: Duration) {
        self.adverts.on_advert_refused_for_date(&advert.draft);
        let AdvertDraft { gateway, region, stamp, content, .. } = &advert.draft;
        let known = self.adverts.database().stamp(gateway, AdvertKind::Topology);
        if content.kind() != AdvertKind::Topology || known >= Some(*stamp) {
            return;
        }
        let minutes = date.abs_diff(self.now.unix).as_secs() / 60;
        let age = if date > self.now.unix { "ahead of our clock" } else { "old" };
        let subject = &format!("advert of {gateway} in region {region}, {minutes} min {age}");
        let size = advert.sealed.len() as u64;
        self.drop_message(
            Undelivered::Message { subject, request: None, size },
            DropReason::Expired,
        );
    }

    fn keep_and_flood(&mut self, advert: &Advert, from: Option<&GatewayId>) {
        let draft = &advert.draft;
        let has_broken = reports_broken_connection(draft, self.adverts.database());
        let taken = self.adverts.store_if_newer(advert, self.now);
        if taken == Taken::Changed && has_broken {
            self.ledger.doubt_answers_of(&draft.region, view!(self));
        }
        if taken == Taken::Changed && draft.region == self.me.region {
            self.nodes.wake();
        }
        if taken == Taken::Changed && draft.content.kind().is_hint() {
            self.ledger.note_nodes_in(draft, &self.config, self.now);
            // Only one of two regions compares their filters, because both learn the result.
            if draft.region > self.me.region {
                self.hints.on_filters(&draft.gateway, self.now.mono);
            }
        } else if taken == Taken::Changed {
            if from.is_some() {
                self.rules.learn_orders(draft, view!(self), &mut self.actions);
            }
            self.on_topology_changed(draft);
        }
        self.actions.extend(self.adverts.pass_on_to_peers(
            advert,
            taken,
            from,
            &self.peers,
            self.now.mono,
        ));
    }

    pub(crate) fn send_digest(&mut self, link: LinkId) {
        self.actions
            .extend(self.peers.at(link).and_then(|it| self.adverts.send_digest(it, self.now)));
    }

    pub(crate) fn on_digest(&mut self, link: LinkId, digest: &[(AdvertKey, Stamp)]) {
        self.hasten_presence();
        let Some(peer) = self.peers.at(link) else { return };
        if self.adverts.forget_adverts_dated_in_future(&peer.hello().gateway, digest, self.now) {
            self.fabric.stale.all = true;
            self.actions.extend(self.adverts.send_digest(peer, self.now));
        }
        self.actions.extend(self.adverts.on_digest(peer, digest, &self.peers, self.now));
        let gateway = peer.hello().gateway.clone();
        if let Some(due) = self.adverts.digest_answer_deadline(&gateway) {
            self.peers.arm(&gateway, due);
        }
    }

    pub(crate) fn on_renew(&mut self, link: LinkId, keys: Vec<AdvertKey>) {
        self.hasten_presence();
        let Some(peer) = self.peers.at(link) else { return };
        self.actions.extend(self.adverts.on_renewal_request(peer, keys, &self.peers, self.now));
    }

    pub(crate) fn on_checksum(&mut self, link: LinkId, theirs: u64) {
        if self
            .peers
            .at(link)
            .is_some_and(|peer| self.adverts.try_claim_checksum_comparison(peer, self.now.mono))
        {
            self.hasten_presence();
            let peer = self.peers.at(link);
            self.actions.extend(peer.and_then(|it| self.adverts.on_checksum(it, theirs, self.now)));
        }
    }

    pub(crate) fn update_presence(&mut self) {
        if self.adverts.next_presence_recompute_at().is_some_and(|due| due <= self.now.mono) {
            self.review_presence();
        }
    }

    /// Searches at once if adverts have changed, because a peer waits for the result. A large fabric
    /// does not, because all spokes of a hub may ask within seconds.
    pub(crate) fn hasten_presence(&mut self) {
        if self.adverts.is_presence_stale() && !self.fabric.stale.is_paused(self.now.mono) {
            self.review_presence();
        }
    }

    fn review_presence(&mut self) {
        self.adverts.recompute_present_gateways(&self.peers, self.now.mono);
        self.review_addresses();
        self.actions.extend(self.adverts.send_owed_adverts_to_all(&self.peers, self.now));
    }
}
