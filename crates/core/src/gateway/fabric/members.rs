//! The gateways whose addresses are known, and which of them this gateway dials.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use crate::{
    Action, AdvertDraft, Config, Endpoint, Gateway, GatewayId, GatewayState, Incarnation, Member,
    Reach, RegionId,
    fabric::{dialer::Dialer, roster::LOST_FOR},
    gateway::{fabric::names::NameUse, task::Task},
    model::expiring_map::ExpiringMap,
    regions::RegionList,
};

/// The gateways that discovery reports or has reported, and when each of them is dialled.
///
/// Limit: [`crate::Limits::gateways_max`]. A member that is lost is removed after
/// [`LOST_FOR`].
#[derive(Debug)]
pub(crate) struct Members {
    known: BTreeMap<GatewayId, Known>,
    /// When the first lost member is given up.
    due: Option<Duration>,
    /// The gateways that an operator has just forgotten, with the date of their last advert. Only
    /// gateways with adverts are entered, which limits their number.
    forgotten: ExpiringMap<GatewayId, Option<Duration>>,
    pub(crate) dialer: Dialer,
    /// The task that dials. Depends on members, links and dial attempts.
    pub(crate) dialing: Task,
}

/// A gateway that discovery reports or has reported.
#[derive(Debug)]
pub(crate) struct Known {
    pub(crate) member: Member,
    /// When it was lost.
    lost: Option<Duration>,
    /// True if more than a record showed that it exists, when it was last lost.
    is_confirmed: bool,
    /// When and why its link went down, if that was so long ago that the session was given up.
    pub(crate) down: Option<(Duration, String)>,
}

impl Members {
    pub(crate) fn new(config: &Config) -> Self {
        let (known, dialer) = (BTreeMap::new(), Dialer::new(config));
        Self {
            known,
            due: None,
            forgotten: ExpiringMap::default(),
            dialer,
            dialing: Task::default(),
        }
    }

    pub(crate) fn get(&self, gateway: &GatewayId) -> Option<&Known> {
        self.known.get(gateway)
    }

    pub(crate) fn get_mut(&mut self, gateway: &GatewayId) -> Option<&mut Known> {
        self.known.get_mut(gateway)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&GatewayId, &Known)> {
        self.known.iter()
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }

    fn enter(&mut self, member: Member) {
        match self.known.get_mut(&member.gateway) {
            Some(known) => (known.member, known.lost) = (member, None),
            None => {
                let known = Known { lost: None, is_confirmed: false, down: None, member };
                self.known.insert(known.member.gateway.clone(), known);
            }
        }
        self.review_due();
    }

    fn forget(&mut self, gateway: &GatewayId) {
        self.known.remove(gateway);
        self.dialer.remove(gateway);
        self.review_due();
    }

    /// Removes a member if it is in this region.
    pub(crate) fn forget_of_region(&mut self, gateway: &GatewayId, region: &RegionId) {
        if self.get(gateway).is_some_and(|known| known.member.region == *region) {
            self.forget(gateway);
        }
    }

    /// Ignores the adverts of a forgotten gateway up to the date `newest` for some time, because
    /// peers may still pass them on.
    pub(crate) fn ignore_adverts(
        &mut self,
        gateway: GatewayId,
        newest: Option<Duration>,
        time: Range<Duration>,
    ) {
        self.forgotten.expire(time.start);
        self.forgotten.insert(gateway, newest, time.end);
    }

    /// Returns true if an advert is left over from a gateway that was forgotten.
    pub(crate) fn has_forgotten(&self, draft: &AdvertDraft, now: Duration) -> bool {
        self.forgotten.get(&draft.gateway, now).is_some_and(|newest| draft.made <= *newest)
    }

    /// Removes a lost member to make room for one that discovery reports.
    fn forget_lost_member(&mut self) {
        let lost = self.known.iter().find(|(_, known)| known.lost.is_some());
        if let Some(gateway) = lost.map(|(gateway, _)| gateway.clone()) {
            self.forget(&gateway);
        }
    }

    fn review_due(&mut self) {
        let lost = self.known.values().filter_map(|known| known.lost);
        self.due = lost.min().map(|since| since + LOST_FOR);
    }

    /// Stops dialling the gateways that discovery does not report, if their region is listed without
    /// them.
    pub(crate) fn forget_unlisted(&mut self, list: &RegionList) {
        let is_unlisted = |(name, known): &(&GatewayId, &Known)| {
            let listed = list.member(&known.member.region);
            !known.is_seen() && listed.is_some_and(|region| !region.gateways.contains_key(*name))
        };
        let unlisted = self.iter().filter(is_unlisted).map(|(name, _)| name.clone());
        for gateway in unlisted.collect::<Vec<_>>() {
            self.forget(&gateway);
        }
    }
}

impl Known {
    /// Returns true if discovery reports it now.
    pub(crate) fn is_seen(&self) -> bool {
        self.lost.is_none()
    }

    /// Returns true if it has announced that it leaves.
    pub(crate) fn leaves(&self) -> bool {
        leaves(&self.member)
    }
}

impl Gateway {
    pub(crate) fn on_member(&mut self, member: Member) {
        self.members.dialing.wake();
        if member.gateway == self.me.gateway
            || self.rules.membership.excludes(&member.region, &member.gateway)
            || self.is_apart(&member.region)
            || self.name_conflict(&member.gateway, &member.region, NameUse::Advert).is_some()
            || self.has_better_member(&member)
        {
            return;
        }
        if self.region_of_member(&member.gateway).is_some_and(|region| *region != member.region) {
            // Attempts at the address of the other region's gateway must not delay the next one.
            self.members.forget(&member.gateway);
        }
        let room = |members: &Members| members.known.len() < self.config.limits.gateways_max;
        if self.members.get(&member.gateway).is_none() && !room(&self.members) {
            self.members.forget_lost_member();
            if !room(&self.members) {
                return;
            }
        }
        self.plan_dial(&member);
        self.members.enter(member);
    }

    /// Dials the listed gateways that discovery does not report, at their listed addresses.
    pub(crate) fn enter_listed_members(&mut self) {
        for member in listed_members(self.region_list()) {
            let known = self.members.get(&member.gateway);
            let has_room = self.members.known.len() < self.config.limits.gateways_max;
            let has_moved = |known: &Known| {
                !known.is_seen()
                    && known.member.region == member.region
                    && known.member.endpoint != member.endpoint
            };
            if known.map_or(has_room, has_moved) && may_dial(&self.config, &member) {
                let gateway = member.gateway.clone();
                self.on_member(member);
                if let Some(known) = self.members.get_mut(&gateway) {
                    known.lost = Some(self.now.mono);
                }
            }
        }
        self.members.review_due();
    }

    /// Applies new seeds and a new list of regions to dial. Links that are up stay.
    pub(crate) fn reconfigure_dialing(&mut self) {
        self.members.dialer.reconfigure(&self.config, self.now.mono);
        let members: Vec<Member> =
            self.members.iter().map(|(_, known)| known.member.clone()).collect();
        members.iter().for_each(|member| self.plan_dial(member));
        self.members.dialing.wake();
    }

    fn plan_dial(&mut self, member: &Member) {
        if may_dial(&self.config, member) && !leaves(member) {
            let not_before = self.now.mono + self.dial_delay(&member.gateway, &member.region);
            self.members.dialer.add(&member.gateway, not_before);
        } else {
            self.members.dialer.remove(&member.gateway);
        }
    }

    /// Returns true if discovery also reports a gateway of another region under the name of this member,
    /// and the name does not fit this member's region better.
    fn has_better_member(&self, member: &Member) -> bool {
        let Some(known) = self.members.get(&member.gateway) else { return false };
        let (region, other) = (&member.region, &known.member.region);
        let fit = |region: &RegionId| self.name_fit(&member.gateway, region);
        known.is_seen() && other != region && fit(other) >= fit(region)
    }

    /// Handles a gateway that no links lead to. If it did not say goodbye, it may come back at the same
    /// address, which gossip cannot report while we are separated. So this gateway still dials it
    /// from time to time.
    pub(crate) fn on_member_gone(&mut self, gateway: &GatewayId) {
        let Some(known) = self.members.get_mut(gateway) else { return };
        known.lost.get_or_insert(self.now.mono);
        known.is_confirmed |= known.down.is_some()
            || self.peers.contains(gateway)
            || self.adverts.database().topology(gateway).is_some();
        // Gossip also has the records of gateways that ended before this one started.
        let is_over = known.leaves() || !known.is_confirmed;
        self.members.dialing.wake();
        self.actions.push(Action::MemberLost { gateway: gateway.clone() });
        if is_over {
            self.members.forget(gateway);
            return self.enter_listed_members();
        }
        self.members.review_due();
        self.members.dialer.slow_down(gateway, self.now.mono);
    }

    /// Removes members that were lost days ago, such as machines that are gone for good.
    pub(crate) fn expire_members(&mut self) {
        if self.members.due.is_none_or(|due| self.now.mono < due) {
            return;
        }
        let is_over =
            |known: &Known| known.lost.is_some_and(|since| since + LOST_FOR <= self.now.mono);
        let over = self.members.iter().filter(|(_, known)| is_over(known));
        for gateway in over.map(|(gateway, _)| gateway.clone()).collect::<Vec<_>>() {
            self.members.forget(&gateway);
        }
        self.enter_listed_members();
        // A seed at the address of one of them may be dialled again.
        self.members.dialing.wake();
    }

    /// Returns the members that should have a link to this gateway but have no session, because
    /// their links have been down for too long.
    pub(crate) fn absent(&self) -> impl Iterator<Item = &Known> {
        let known = self.members.known.values();
        known.filter(|known| {
            let member = &known.member;
            // A gateway that only its siblings can dial opens the links itself. They are missed once
            // it has opened one.
            let opened = !member.reach.is_all() && known.down.is_some();
            !known.leaves()
                && (may_dial(&self.config, member) || opened)
                && !self.peers.contains(&member.gateway)
        })
    }

    /// Returns true if this is the address of a gateway of another region that only its siblings can
    /// dial. It opens the links itself, so a seed that names it is not dialled.
    #[must_use]
    pub fn is_closed_address(&self, endpoint: &Endpoint) -> bool {
        is_closed(&self.members.known, endpoint, self.region())
    }

    /// Dials all members that are due, unless this gateway drains.
    pub(crate) fn dial(&mut self) {
        let Members { known, dialer, dialing, .. } = &mut self.members;
        if !dialing.begin(self.now.mono) {
            return;
        }
        if self.drain.is_some() {
            dialing.due = None;
            return;
        }
        // A peer with a suspect link is dialled as if it had none.
        let working =
            self.peers.iter().filter(|(_, peer)| peer.link().is_some() && !peer.is_suspect());
        let linked: BTreeSet<GatewayId> = working.map(|(gateway, _)| gateway.clone()).collect();
        let endpoint =
            |gateway: &GatewayId| known.get(gateway).map(|member| &member.member.endpoint);
        dialer.close_seeds(|endpoint| is_closed(known, endpoint, &self.me.region));
        let due = dialer.due(endpoint, &linked, self.now.mono);
        self.actions.extend(due.into_iter().map(|target| Action::Dial { target }));
        dialing.due = dialer.next_deadline(&linked);
    }

    /// Returns how long this gateway leaves dialling to another one, so that both do not dial at
    /// once.
    pub(crate) fn dial_delay(&self, gateway: &GatewayId, region: &RegionId) -> Duration {
        let dials_us = self.config.reach.is_all() || region == self.region();
        // The other gateway may not know yet that this one has started, and requests wait meanwhile.
        let waits = dials_us && *gateway < self.me.gateway && !self.fabric.start.is_waiting();
        let courtesy = if waits { self.config.periods.dial_courtesy } else { Duration::ZERO };
        let is_spoke = self.config.spokes.contains(region);
        courtesy + if is_spoke { self.fabric.role.dial_delay(gateway) } else { Duration::ZERO }
    }

    /// Returns the region of a gateway that is or was a member. If several regions use
    /// its name, only one of them counts.
    #[must_use]
    pub fn region_of_member(&self, gateway: &GatewayId) -> Option<&RegionId> {
        self.members.get(gateway).map(|known| &known.member.region)
    }

    /// Returns the address at which a member is dialled.
    #[must_use]
    pub fn address_of_member(&self, gateway: &GatewayId) -> Option<&Endpoint> {
        self.members.get(gateway).map(|known| &known.member.endpoint)
    }

    /// Returns true if a gateway is in our region, as far as discovery or a link shows.
    #[must_use]
    pub fn is_sibling(&self, gateway: &GatewayId) -> bool {
        let region = self.region_of_member(gateway);
        let region = region.or_else(|| self.peers.get(gateway).map(|peer| peer.region()));
        region == Some(self.region())
    }
}

/// Returns true if one of these gateways advertises the address, is in another region than `me`, and
/// only its siblings can dial it.
fn is_closed(known: &BTreeMap<GatewayId, Known>, endpoint: &Endpoint, me: &RegionId) -> bool {
    let mut members = known.values().map(|known| &known.member);
    members.any(|member| {
        member.endpoint == *endpoint && member.region != *me && !member.reach.is_all()
    })
}

fn leaves(member: &Member) -> bool {
    matches!(member.state, GatewayState::Draining | GatewayState::Left)
}

/// Returns the gateways for which the list has an address.
fn listed_members(list: &RegionList) -> Vec<Member> {
    let mut members = Vec::new();
    for region in list.regions() {
        for (gateway, listed) in list.member(region).into_iter().flat_map(|it| &it.gateways) {
            members.extend(listed.address.clone().map(|endpoint| Member {
                gateway: gateway.clone(),
                region: region.clone(),
                incarnation: Incarnation(0),
                endpoint,
                reach: Reach::All,
                state: GatewayState::Starting,
                version: String::new(),
            }));
        }
    }
    members
}

fn may_dial(config: &Config, member: &Member) -> bool {
    let listed = config.peers.as_ref().is_none_or(|peers| peers.contains(&member.region));
    member.region == config.region || (listed && member.reach.is_all())
}
