//! The gateways whose addresses are known, and which of them this gateway dials.

mod dialing;

use std::{collections::BTreeMap, ops::Range, time::Duration};

use crate::{
    Action, AdvertDraft, AdvertKind, Config, GatewayId, GatewayState, Incarnation, Member, Reach,
    RegionId,
    fabric::{dialer::Dialer, discovery::MemberKey, roster::LOST_FOR},
    gateway::{
        fabric::{gossip::Gossip, names::NameUse},
        parts::{rules::Rules, view::FabricView},
        task::Task,
    },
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
    dialer: Dialer,
    /// The task that dials. Depends on members, links and dial attempts.
    dialing: Task,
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

    fn get_mut(&mut self, gateway: &GatewayId) -> Option<&mut Known> {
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
            let listed = list.member_description(&known.member.region);
            !known.is_seen() && listed.is_some_and(|region| !region.gateways.contains_key(*name))
        };
        let unlisted = self.iter().filter(is_unlisted).map(|(name, _)| name.clone());
        for gateway in unlisted.collect::<Vec<_>>() {
            self.forget(&gateway);
        }
    }

    /// Returns the region of a gateway that is or was a member. If several regions use
    /// its name, only one of them counts.
    pub(crate) fn region_of(&self, gateway: &GatewayId) -> Option<&RegionId> {
        self.get(gateway).map(|known| &known.member.region)
    }

    /// Returns true if a gateway is in our region, as far as discovery or a link shows.
    pub(crate) fn is_sibling(&self, gateway: &GatewayId, view: FabricView<'_>) -> bool {
        let region = self.region_of(gateway);
        let region = region.or_else(|| view.peers.get(gateway).map(|peer| peer.region()));
        region == Some(view.region())
    }

    /// Returns the members that should have a link to this gateway but have no session, because
    /// their links have been down for too long.
    pub(crate) fn absent(&self, view: FabricView<'_>) -> impl Iterator<Item = &Known> {
        let known = self.known.values();
        known.filter(move |known| {
            let member = &known.member;
            // A gateway that only its siblings can dial opens the links itself. They are missed once
            // it has opened one.
            let opened = !member.reach.is_all() && known.down.is_some();
            !known.leaves()
                && (may_dial(view.config, member) || opened)
                && !view.peers.contains(&member.gateway)
        })
    }

    pub(crate) fn leaves_in_order(&self, gateway: &GatewayId, view: FabricView<'_>) -> bool {
        view.adverts.database().topology(gateway).is_some_and(|(_, it)| !it.state.takes_frames())
            || self.get(gateway).is_some_and(|known| known.leaves())
    }

    /// Returns true if an advert is not for a spoke, or is left over from a forgotten region or
    /// gateway.
    pub(crate) fn ignores(&self, draft: &AdvertDraft, view: FabricView<'_>) -> bool {
        let is_forgotten = view.adverts.roster().is_from_forgotten_region(draft, view.now.mono)
            || self.has_forgotten(draft, view.now.mono);
        (view.knows_sites() && draft.content.kind() == AdvertKind::SpokeLinks)
            || view.is_apart(&draft.region)
            || (is_forgotten && !view.peers.contains(&draft.gateway))
    }

    /// Enters a gateway as a member, if discovery has news about it.
    pub(crate) fn offer_member(
        &mut self,
        key: &MemberKey,
        view: FabricView<'_>,
        rules: &Rules,
        gossip: &Gossip,
    ) {
        let (gateway, region) = key;
        let known =
            self.get(gateway).filter(|known| known.is_seen() && known.member.region == *region);
        let current = known.map(|known| &known.member);
        if let Some(member) = gossip.news(key, current, view.now.mono) {
            self.on_member(member, view, rules);
        }
    }

    fn on_member(&mut self, member: Member, view: FabricView<'_>, rules: &Rules) {
        self.dialing.wake();
        if member.gateway == view.me.gateway
            || rules.excludes(&member.region, &member.gateway)
            || view.is_apart(&member.region)
            || view.name_conflict(&member.gateway, &member.region, NameUse::Advert).is_some()
            || self.has_better_member(&member, view)
        {
            return;
        }
        if self.region_of(&member.gateway).is_some_and(|region| *region != member.region) {
            // Attempts at the address of the other region's gateway must not delay the next one.
            self.forget(&member.gateway);
        }
        let room = |members: &Members| members.known.len() < view.config.limits.gateways_max;
        if self.get(&member.gateway).is_none() && !room(self) {
            self.forget_lost_member();
            if !room(self) {
                return;
            }
        }
        self.plan_dial(&member, view, rules);
        self.enter(member);
    }

    /// Dials the listed gateways that discovery does not report, at their listed addresses.
    pub(crate) fn enter_listed(&mut self, view: FabricView<'_>, rules: &Rules) {
        for member in listed_members(rules.region_list()) {
            let known = self.get(&member.gateway);
            let has_room = self.known.len() < view.config.limits.gateways_max;
            let has_moved = |known: &Known| {
                !known.is_seen()
                    && known.member.region == member.region
                    && known.member.endpoint != member.endpoint
            };
            if known.map_or(has_room, has_moved) && may_dial(view.config, &member) {
                let gateway = member.gateway.clone();
                self.on_member(member, view, rules);
                if let Some(known) = self.get_mut(&gateway) {
                    known.lost = Some(view.now.mono);
                }
            }
        }
        self.review_due();
    }

    /// Returns true if discovery also reports a gateway of another region under the name of this member,
    /// and the name does not fit this member's region better.
    fn has_better_member(&self, member: &Member, view: FabricView<'_>) -> bool {
        let Some(known) = self.get(&member.gateway) else { return false };
        let (region, other) = (&member.region, &known.member.region);
        let fit = |region: &RegionId| view.name_fit(&member.gateway, region);
        known.is_seen() && other != region && fit(other) >= fit(region)
    }

    /// Handles a gateway that no links lead to. If it did not say goodbye, it may come back at the same
    /// address, which gossip cannot report while we are separated. So this gateway still dials it
    /// from time to time.
    pub(crate) fn on_gone(
        &mut self,
        gateway: &GatewayId,
        view: FabricView<'_>,
        rules: &Rules,
        actions: &mut Vec<Action>,
    ) {
        let Some(known) = self.get_mut(gateway) else { return };
        known.lost.get_or_insert(view.now.mono);
        known.is_confirmed |= known.down.is_some()
            || view.peers.contains(gateway)
            || view.adverts.database().topology(gateway).is_some();
        // Gossip also has the records of gateways that ended before this one started.
        let is_over = known.leaves() || !known.is_confirmed;
        self.dialing.wake();
        actions.push(Action::MemberLost { gateway: gateway.clone() });
        if is_over {
            self.forget(gateway);
            return self.enter_listed(view, rules);
        }
        self.review_due();
        self.dialer.slow_down(gateway, view.now.mono);
    }

    /// Removes members that were lost days ago, such as machines that are gone for good.
    pub(crate) fn expire(&mut self, view: FabricView<'_>, rules: &Rules) {
        if self.due.is_none_or(|due| view.now.mono < due) {
            return;
        }
        let is_over =
            |known: &Known| known.lost.is_some_and(|since| since + LOST_FOR <= view.now.mono);
        let over = self.iter().filter(|(_, known)| is_over(known));
        for gateway in over.map(|(gateway, _)| gateway.clone()).collect::<Vec<_>>() {
            self.forget(&gateway);
        }
        self.enter_listed(view, rules);
        // A seed at the address of one of them may be dialled again.
        self.dialing.wake();
    }

    /// Notes that a session with a member has opened.
    pub(crate) fn on_session_opened(&mut self, gateway: &GatewayId) {
        if let Some(member) = self.get_mut(gateway) {
            member.down = None;
        }
    }

    /// Keeps when and why the link of a member failed, because its session is given up.
    pub(crate) fn on_session_given_up(&mut self, gateway: &GatewayId, down: (Duration, String)) {
        if let Some(member) = self.get_mut(gateway) {
            member.down = Some(down);
        }
    }

    pub(crate) fn on_goodbye(&mut self, gateway: &GatewayId) {
        if let Some(member) = self.get_mut(gateway) {
            // Its last advert may arrive later, or never.
            member.member.state = GatewayState::Left;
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

fn leaves(member: &Member) -> bool {
    matches!(member.state, GatewayState::Draining | GatewayState::Left)
}

/// Returns the gateways for which the list has an address.
fn listed_members(list: &RegionList) -> Vec<Member> {
    let mut members = Vec::new();
    for region in list.regions() {
        for (gateway, listed) in
            list.member_description(region).into_iter().flat_map(|it| &it.gateways)
        {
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
