//! The first seconds of a gateway. Its files may be old or missing, so it carries no requests until it
//! has compared orders and list with the peers that it can link with.

use std::time::Duration;

use crate::{Absence, AbsenceCause, Gateway, GatewayId, RegionId, gateway::fabric::peer::Peer};

/// The longest wait, because each region has to work alone. Requests of peers are held for at least
/// as long.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The progress of the first comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// Requests wait for the answers of all peers. `has_answer` is true after the first one.
    Waiting {
        until: Duration,
        has_answer: bool,
    },
    /// No peer has answered in time.
    Uncompared,
    Compared,
}

impl Start {
    pub(crate) fn new(now: Duration) -> Self {
        Self::Waiting { until: now + WAIT_MAX, has_answer: false }
    }

    pub(crate) fn is_waiting(self) -> bool {
        self.next_deadline().is_some()
    }

    pub(crate) fn is_uncompared(self) -> bool {
        matches!(self, Self::Uncompared | Self::Waiting { has_answer: false, .. })
    }

    pub(crate) fn next_deadline(self) -> Option<Duration> {
        match self {
            Self::Waiting { until, .. } => Some(until),
            Self::Uncompared | Self::Compared => None,
        }
    }
}

impl Gateway {
    /// Returns true once the list and the orders have been compared with those of a peer.
    #[must_use]
    pub const fn has_compared_list(&self) -> bool {
        matches!(self.fabric.start, Start::Compared)
    }

    /// Ends the wait when all peers have answered, or when its time is over.
    pub(crate) fn update_start(&mut self) {
        let start = self.fabric.start;
        if start == Start::Compared {
            return;
        }
        // The addresses of further gateways follow from this search.
        if start.is_waiting() {
            self.hasten_presence();
        }
        let has_answer = self.advisers().any(|peer| self.has_compared(peer));
        if let Some(until) = start.next_deadline().filter(|until| self.now.mono < *until)
            && !(has_answer && self.has_all_answers())
        {
            self.fabric.start = Start::Waiting { until, has_answer };
            return;
        }
        self.fabric.start = if has_answer { Start::Compared } else { Start::Uncompared };
        if start.is_waiting() {
            self.local.joining.wake();
            self.reroute();
        }
    }

    /// Returns true if this gateway would learn of a lift in another region.
    pub(crate) fn has_compared_with_other_region(&self) -> bool {
        self.advisers().any(|peer| *peer.region() != self.me.region && self.has_compared(peer))
    }

    /// Returns the linked peers whose answers count.
    fn advisers(&self) -> impl Iterator<Item = &Peer> {
        let is_trusted = |peer: &&Peer| !self.policy().shuts_out(peer.region(), self.region());
        self.peers.values().filter(|peer| peer.link().is_some()).filter(is_trusted)
    }

    /// Returns true if each gateway that this one knows of has answered, or cannot be dialled.
    fn has_all_answers(&self) -> bool {
        let (database, spokes) = (self.adverts.database(), &self.config.spokes);
        // Sites are often off, and dial the hub themselves. The hub's other gateways have their orders.
        let is_awaited = |gateway: &GatewayId, region: &RegionId| {
            *gateway != self.me.gateway && !self.peers.contains(gateway) && !spokes.contains(region)
        };
        let is_member_awaited = |gateway| {
            self.region_of_member(gateway).is_some_and(|region| is_awaited(gateway, region))
        };
        // Gossip has not supplied the address of such a gateway yet.
        let mut unknown = database.topologies().filter(|(gateway, _, topology)| {
            topology.state.takes_frames() && self.members.get(gateway).is_none()
        });
        let is_only_hub = || self.advisers().all(|peer| *peer.region() != self.me.region);
        let may_dial = |absence: &Absence| absence.cause != AbsenceCause::Stopped;
        let lacks_spoke = || self.absent_spokes().values().any(may_dial);
        let waits = self.rules.orders.is_stale()
            || self.advisers().any(|peer| !self.has_compared(peer))
            || self.members.dialer.has_untried_seed()
            || self.members.dialer.untried_members().any(is_member_awaited)
            || unknown.any(|(gateway, region, _)| is_awaited(gateway, region))
            || (lacks_spoke() && is_only_hub());
        !waits
    }
}
