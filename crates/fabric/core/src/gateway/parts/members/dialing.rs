//! Which members and seeds this gateway dials, and when.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rand_chacha::ChaCha8Rng;

use super::{Known, Members, leaves, may_dial};
use crate::{
    Action, DialFailure, DialTarget, Endpoint, GatewayId, GatewayState, Member, RegionId,
    fabric::dialer::Dialer,
    gateway::{
        parts::{rules::Rules, siblings::Siblings, view::FabricView},
        task::Task,
    },
};

impl Members {
    pub(crate) fn dialer(&self) -> &Dialer {
        &self.dialer
    }

    pub(crate) fn dialing_task(&self) -> &Task {
        &self.dialing
    }

    /// Notes that links, members or the state of this gateway have changed.
    pub(crate) fn wake_dialing(&mut self) {
        self.dialing.wake();
    }

    /// Dials all members that are due, unless this gateway drains.
    pub(crate) fn dial(
        &mut self,
        state: GatewayState,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        let Members { known, dialer, dialing, .. } = self;
        if !dialing.begin(view.now.mono) {
            return;
        }
        if state == GatewayState::Draining {
            dialing.due = None;
            return;
        }
        // A peer with a suspect link is dialled as if it had none.
        let working =
            view.peers.iter().filter(|(_, peer)| peer.link().is_some() && !peer.is_suspect());
        let linked: BTreeSet<GatewayId> = working.map(|(gateway, _)| gateway.clone()).collect();
        let endpoint =
            |gateway: &GatewayId| known.get(gateway).map(|member| &member.member.endpoint);
        dialer.close_seeds(|endpoint| is_closed(known, endpoint, &view.me.region));
        let due = dialer.due(endpoint, &linked, view.now.mono);
        actions.extend(due.into_iter().map(|target| Action::Dial { target }));
        dialing.due = dialer.next_deadline(&linked);
    }

    pub(super) fn plan_dial(&mut self, member: &Member, view: FabricView<'_>, rules: &Rules) {
        if may_dial(view.config, member) && !leaves(member) {
            let not_before =
                view.now.mono + dial_delay(&member.gateway, &member.region, view, rules);
            self.dialer.add(&member.gateway, not_before);
        } else {
            self.dialer.remove(&member.gateway);
        }
    }

    /// Applies new seeds and a new list of regions to dial. Links that are up stay.
    pub(crate) fn reconfigure_dialing(&mut self, view: FabricView<'_>, rules: &Rules) {
        self.dialer.reconfigure(view.config, view.now.mono);
        let members: Vec<Member> = self.iter().map(|(_, known)| known.member.clone()).collect();
        members.iter().for_each(|member| self.plan_dial(member, view, rules));
        self.dialing.wake();
    }

    /// Ends the attempts to open another link to a peer whose link works.
    pub(crate) fn abandon_dials(&mut self, gateway: &GatewayId, actions: &mut Vec<Action>) {
        let endpoint = self.get(gateway).map(|known| &known.member.endpoint);
        let targets = self.dialer.attempts_for(gateway, endpoint);
        actions.extend(targets.into_iter().map(|target| Action::AbandonDial { target }));
    }

    pub(crate) fn bar_seeds(&mut self, rules: &Rules) {
        self.dialer.bar_seeds(|seed| rules.excludes_address(seed));
    }

    /// Returns true if this is the address of a gateway of another region that only its siblings can
    /// dial. It opens the links itself, so a seed that names it is not dialled.
    pub(crate) fn is_closed_address(&self, endpoint: &Endpoint, view: FabricView<'_>) -> bool {
        is_closed(&self.known, endpoint, view.region())
    }

    /// Returns true if a seed in another region has sent its notice or its digest, or if there is no
    /// such seed.
    pub(crate) fn has_heard_a_seed(&self, view: FabricView<'_>) -> bool {
        view.fabric.role.seeds.notices().next().is_some() || self.has_heard_all_seeds(view)
    }

    /// Returns true if each seed has answered, and has sent its notice if it has one.
    pub(crate) fn has_heard_all_seeds(&self, view: FabricView<'_>) -> bool {
        let dialer = &self.dialer;
        let mut unheard = view.fabric.role.seeds.without_notice();
        !dialer.has_silent_seed() && !unheard.any(|seed| dialer.answered_at(seed).is_some())
    }

    /// Returns true if there are signs of other regions, even if no advert of theirs has arrived: a
    /// seed that may be in one has never answered, or a sibling has reported a route.
    pub(crate) fn expects_other_regions(&self, siblings: &Siblings, view: FabricView<'_>) -> bool {
        (!view.config.is_only_region && self.dialer.has_silent_seed())
            || siblings.has_shown_routes(view.now.mono)
    }

    /// Plans the next dial of a peer whose link is lost or suspect.
    pub(crate) fn on_link_lost(
        &mut self,
        gateway: &GatewayId,
        view: FabricView<'_>,
        rules: &Rules,
    ) {
        let peer = view.peers.get(gateway);
        let delay =
            peer.map_or(Duration::ZERO, |peer| dial_delay(gateway, peer.region(), view, rules));
        let not_before = view.now.mono + delay;
        let lived = peer.map_or(Duration::ZERO, |peer| peer.link_age(view.now.mono));
        self.dialing.wake();
        self.dialer.on_lost(gateway, lived, not_before);
    }

    /// Records that an attempt led to a link.
    pub(crate) fn on_dial_succeeded(&mut self, target: &DialTarget, gateway: &GatewayId) {
        self.dialer.on_linked(target, gateway);
    }

    /// Records that an attempt ended without a link.
    pub(crate) fn on_dial_failed(
        &mut self,
        target: &DialTarget,
        failure: &DialFailure,
        now: Duration,
        rng: &mut ChaCha8Rng,
    ) {
        self.dialer.on_failed(target, failure, now, rng);
    }

    pub(crate) fn set_spread(&mut self, spread: Duration) {
        self.dialer.set_spread(spread);
    }
}

/// Returns how long this gateway leaves dialling to another one, so that both do not dial at
/// once.
fn dial_delay(
    gateway: &GatewayId,
    region: &RegionId,
    view: FabricView<'_>,
    rules: &Rules,
) -> Duration {
    let dials_us = view.config.reach.is_all() || region == view.region();
    // The other gateway may not know yet that this one has started, and requests wait meanwhile.
    let waits = dials_us && *gateway < view.me.gateway && !rules.start().is_waiting();
    let courtesy = if waits { view.config.periods.dial_courtesy } else { Duration::ZERO };
    let is_spoke = view.config.spokes.contains(region);
    courtesy + if is_spoke { view.fabric.role.dial_delay(gateway) } else { Duration::ZERO }
}

/// Returns true if one of these gateways advertises the address, is in another region than `me`, and
/// only its siblings can dial it.
fn is_closed(known: &BTreeMap<GatewayId, Known>, endpoint: &Endpoint, me: &RegionId) -> bool {
    let mut members = known.values().map(|known| &known.member);
    members.any(|member| {
        member.endpoint == *endpoint && member.region != *me && !member.reach.is_all()
    })
}
