//! The adverts of this gateway, and the flooding of all adverts.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    ADVERTS_MAX, Action, Advert, AdvertContent, AdvertDraft, AdvertKind, Control, DropReason,
    Gateway, GatewayId, LinkId, RegionId, Stop,
    fabric::database::Taken,
    gateway::{
        fabric::{links::send, names::NameUse},
        message::drops::Undelivered,
        task::Task,
    },
};

/// Least time between two versions of one of our adverts, so that a burst of changes becomes one
/// advert.
const SPACING: Duration = Duration::from_millis(20);

/// Limit on the age of an advert that another gateway than its creator sends. It leaves room for
/// adverts that are about to expire, and for clocks that are wrong by several minutes.
const AGE_MAX: Duration = Duration::from_secs(600);

/// Largest advert that is accepted, in bytes. The fields that we read need less.
const ADVERT_BYTES_MAX: usize = 2 << 20;

/// Interval between refreshes of an advert with orders. A gateway that restarts without its files
/// learns them from its own advert, which therefore must not reach [`AGE_MAX`].
const ORDERS_REFRESH: Duration = Duration::from_secs(240);

/// The adverts that this gateway has last sent, and when.
#[derive(Debug)]
pub(crate) struct Adverts {
    advertised: BTreeMap<AdvertKind, (AdvertContent, Duration)>,
    /// The task that advertises: woken when our topology changes, and due at each interval of
    /// refreshes.
    pub(crate) task: Task,
}

impl Adverts {
    pub(crate) fn new() -> Self {
        Self { advertised: BTreeMap::new(), task: Task::new() }
    }

    /// Returns true if this gateway has advertised something of this kind since it started.
    pub(crate) fn has_advertised(&self, kind: AdvertKind) -> bool {
        self.advertised.contains_key(&kind)
    }
}

impl Gateway {
    /// Advertises what has changed, and refreshes the unchanged adverts that need it.
    pub(crate) fn advertise(&mut self) {
        if !self.fabric.adverts.task.begin(self.now.mono) {
            return;
        }
        let refresh = self.config.periods.advert_refresh;
        self.fabric.adverts.task.due = None;
        let usual = self.topology_adverts().into_iter().chain([AdvertContent::Offer(self.offer())]);
        for content in usual.chain(self.orders_to_advertise()) {
            let advertised = self.fabric.adverts.advertised.get(&content.kind());
            let due = match advertised {
                None => self.now.mono,
                Some((before, at)) if *before != content => *at + SPACING,
                Some((_, at)) if has_lasting_orders(&content) => *at + ORDERS_REFRESH,
                Some(_) => self.now.mono + refresh,
            };
            if due <= self.now.mono {
                self.advertise_one(content);
                self.note_due(self.now.mono + refresh);
            } else {
                self.note_due(due);
            }
        }
    }

    /// Makes this gateway sign and flood all its adverts again.
    pub(crate) fn advertise_again(&mut self) {
        self.fabric.adverts.advertised.clear();
        self.fabric.adverts.task.wake();
        self.hints.advertise_again();
    }

    fn note_due(&mut self, due: Duration) {
        let due = self.fabric.adverts.task.due.map_or(due, |earlier| earlier.min(due));
        self.fabric.adverts.task.due = Some(due);
    }

    fn advertise_one(&mut self, content: AdvertContent) {
        self.fabric.adverts.advertised.insert(content.kind(), (content.clone(), self.now.mono));
        self.originate(content);
    }

    /// Creates an advert of this gateway. The driver signs it.
    pub(crate) fn originate(&mut self, content: AdvertContent) {
        let draft = AdvertDraft {
            gateway: self.me.gateway.clone(),
            region: self.me.region.clone(),
            stamp: self.fabric.stamps.next(),
            made: Some(self.now.unix),
            content,
        };
        self.actions.push(Action::Originate { draft });
    }

    pub(crate) fn on_originated(&mut self, advert: Advert) {
        if advert.draft.gateway == self.me.gateway {
            self.keep_and_flood(&advert, None);
        }
    }

    pub(crate) fn on_adverts(&mut self, link: LinkId, adverts: Vec<Advert>, answered: bool) {
        let Some((gateway, peer)) = self.peers.of(link) else { return };
        peer.synchronised |= answered;
        if answered {
            self.local.joining.wake();
            self.gossip.task.wake();
        }
        for advert in adverts.into_iter().take(ADVERTS_MAX) {
            let stamp = advert.draft.stamp;
            let is_excluded =
                self.rules.membership.excludes(&advert.draft.region, &advert.draft.gateway);
            if is_excluded || self.ignores(&advert.draft) || advert.sealed.len() > ADVERT_BYTES_MAX
            {
                continue;
            }
            if let AdvertDraft { made: Some(made), content: AdvertContent::Topology(_), .. } =
                &advert.draft
                && advert.draft.gateway == gateway
                && advert.draft.region != self.me.region
            {
                self.rules.orders.witness(*made, self.now.mono);
            }
            if self.is_too_far_ahead(stamp) {
                self.drop_misdated(&advert, Duration::from_micros(stamp.incarnation.0));
                continue;
            }
            let AdvertDraft { gateway: name, region, .. } = &advert.draft;
            let is_our_name = *name == self.me.gateway;
            // An old advert may be a replay.
            let is_outdated = *name != gateway && self.is_outdated(&advert.draft);
            if is_our_name && *region == self.me.region {
                if !is_outdated {
                    self.learn_orders(&advert.draft);
                }
                self.raise_incarnation(&advert.draft);
            } else if is_outdated {
                self.drop_misdated(&advert, advert.draft.made.unwrap_or_default());
            } else if is_our_name || self.name_conflict(name, region, NameUse::Advert).is_some() {
                self.raise_name_alarm(name, region);
            } else {
                self.assign_name(name, region);
                self.keep_and_flood(&advert, Some(&gateway));
            }
        }
    }

    /// Returns true if an advert is too old to be relayed by an honest gateway.
    ///
    /// Filters have no age limit: they are not refreshed, and count only together with a summary
    /// of the same generation.
    fn is_outdated(&self, draft: &AdvertDraft) -> bool {
        !matches!(draft.content, AdvertContent::HintsPart(_))
            && draft.made.unwrap_or_default().saturating_add(AGE_MAX) < self.now.unix
    }

    /// Counts an advert that is rejected for its date, because the clock of its gateway may be
    /// wrong. Only topologies count, because one kind of advert is enough to notice that. One that
    /// is not newer than the known topology does not count: it was only repeated.
    fn drop_misdated(&mut self, advert: &Advert, date: Duration) {
        self.on_refused(&advert.draft);
        let AdvertDraft { gateway, region, stamp, content, .. } = &advert.draft;
        let known = self.fabric.database.stamp(gateway, AdvertKind::Topology);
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
        self.forget_withdrawn(&advert.draft);
        let is_hint = advert.draft.content.kind().is_hint();
        let taken = if is_hint {
            self.hints.store.take(advert.clone(), self.now.mono)
        } else {
            self.fabric.database.take(advert, self.now.mono)
        };
        match taken {
            Taken::Full => return,
            Taken::Known => return self.on_repeated(advert, from),
            Taken::Renewed | Taken::Refreshed => {}
            Taken::Changed if is_hint => {
                self.on_new_filters(&advert.draft.gateway, &advert.draft.region);
            }
            Taken::Changed => {
                if from.is_some() {
                    self.learn_orders(&advert.draft);
                }
                self.on_topology_changed(&advert.draft);
            }
        }
        self.fabric.presences.on_replaced(&advert.draft);
        if taken != Taken::Renewed {
            self.flood(advert, from, taken);
        }
        self.pass_to_waiting_peers(advert, from);
    }

    /// Sends a newer advert to the peers, except for those that wait for it.
    fn flood(&mut self, advert: &Advert, from: Option<&GatewayId>, taken: Taken) {
        let (maker, key) = (&advert.draft.gateway, advert.draft.key());
        let reached = if taken == Taken::Refreshed && from == Some(maker) {
            self.fabric.database.topology(maker).map(|(_, topology)| &topology.adjacencies)
        } else {
            None
        };
        for (gateway, peer) in self.peers.iter() {
            let Some(link) = peer.link.as_ref().filter(|_| Some(gateway) != from) else { continue };
            // An advert with news goes to all peers, whatever happens to links meanwhile. A mere
            // refresh that came from its creator is not passed on to peers that have a link with
            // the creator, because they get it from there. In a full mesh this takes one message
            // for each peer, not one for each pair. If a refresh is lost with its link, the next
            // checksum shows it.
            if reached.is_some_and(|peers| peers.contains_key(gateway))
                || link.exchange.owes(&key)
                || !self.shares(peer, &advert.draft)
            {
                continue;
            }
            let adverts = vec![advert.clone()];
            let message = Control::Adverts { adverts, answered: false };
            self.actions.push(send(link.id, message));
        }
    }

    /// Returns the link over which a message for this gateway goes, or `None` without a route. A
    /// suspect link with the gateway itself is used only if no route avoids it.
    pub(crate) fn link_towards(&mut self, gateway: &GatewayId) -> Option<LinkId> {
        self.link_between(None, gateway)
    }

    /// Returns the same link for a message of another region, which has its own carriers.
    pub(crate) fn link_between(
        &mut self,
        from: Option<&RegionId>,
        gateway: &GatewayId,
    ) -> Option<LinkId> {
        let direct =
            self.peers.get(gateway).and_then(|peer| peer.link.as_ref()).map(|link| link.id);
        if direct.is_some() && !self.is_suspect(gateway) {
            return direct;
        }
        let from = from.filter(|_| self.fabric.routes.graph().has_carriers());
        let table = self.fabric.routes.table(&self.me.gateway, from.unwrap_or(&self.me.region));
        let Some(route) = table.gateway(gateway) else { return direct };
        let link_of = |peer: &GatewayId| self.peers.get(peer).and_then(|peer| peer.open_link());
        let backup = route.backup.iter().map(|backup| &backup.next_hop);
        route.next_hops.iter().chain(backup).find_map(link_of).or(direct)
    }
}

/// Returns true for an advert with orders that outlast a restart. An order to forward does not.
fn has_lasting_orders(content: &AdvertContent) -> bool {
    let AdvertContent::Orders(all) = content else { return false };
    all.orders.iter().any(|order| order.is_stop || !matches!(order.stop, Stop::Forwarding { .. }))
}
