//! The first seconds of a gateway. Its files may be old or missing, so it carries no requests until it
//! has compared orders and list with the peers that it can link with.
//!
//! Otherwise, a gateway that was down while an operator gave a halt would forward the halted
//! requests. The cost is a wait of up to [`WAIT_MAX`] at each start. A file of orders or of the
//! list that exists but is damaged is another case: the daemon then refuses to start.

use std::time::Duration;

use super::Rules;
use crate::{
    Absence, AbsenceCause, Config, GatewayId, RegionId,
    gateway::{
        fabric::peer::Peer,
        parts::{members::Members, view::FabricView},
    },
};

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
    pub(crate) fn new(config: &Config, now: Duration) -> Self {
        // Without another region and without a seed, there is no peer to compare with.
        if config.is_only_region && config.seeds.is_empty() {
            return Self::Compared;
        }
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

impl Rules {
    /// Ends the wait when all peers have answered, or when its time is over. Returns true if it ends now.
    pub(crate) fn review_start(&mut self, view: FabricView<'_>, members: &Members) -> bool {
        let start = self.start;
        if start == Start::Compared {
            return false;
        }
        let has_answer = self.advisers(view).any(|peer| self.has_compared(peer, view));
        if let Some(until) = start.next_deadline().filter(|until| view.now.mono < *until)
            && !(has_answer && self.has_all_answers(view, members))
        {
            self.start = Start::Waiting { until, has_answer };
            return false;
        }
        self.start = if has_answer { Start::Compared } else { Start::Uncompared };
        start.is_waiting()
    }

    /// Returns true if this gateway would learn of a lift in another region.
    pub(super) fn has_compared_with_other_region(&self, view: FabricView<'_>) -> bool {
        self.advisers(view)
            .any(|peer| *peer.region() != view.me.region && self.has_compared(peer, view))
    }

    /// Returns the linked peers whose answers count.
    fn advisers<'a>(&'a self, view: FabricView<'a>) -> impl Iterator<Item = &'a Peer> {
        let is_trusted = move |peer: &&Peer| !self.policy().shuts_out(peer.region(), view.region());
        view.peers.values().filter(|peer| peer.link().is_some()).filter(is_trusted)
    }

    /// Returns true if each gateway that this one knows of has answered, or cannot be dialled.
    fn has_all_answers(&self, view: FabricView<'_>, members: &Members) -> bool {
        let (database, spokes) = (view.adverts.database(), &view.config.spokes);
        // Sites are often off, and dial the hub themselves. The hub's other gateways have their orders.
        let is_awaited = |gateway: &GatewayId, region: &RegionId| {
            *gateway != view.me.gateway && !view.peers.contains(gateway) && !spokes.contains(region)
        };
        let is_member_awaited =
            |gateway| members.region_of(gateway).is_some_and(|region| is_awaited(gateway, region));
        // Gossip has not supplied the address of such a gateway yet.
        let mut unknown = database.topologies().filter(|(gateway, _, topology)| {
            topology.state.takes_frames() && members.get(gateway).is_none()
        });
        let is_only_hub = || self.advisers(view).all(|peer| *peer.region() != view.me.region);
        let may_dial = |absence: &Absence| absence.cause != AbsenceCause::Stopped;
        let lacks_spoke = || view.absent_spokes().values().any(may_dial);
        let waits = self.orders.is_stale()
            || self.advisers(view).any(|peer| !self.has_compared(peer, view))
            || members.dialer().has_untried_seed()
            || members.dialer().untried_members().any(is_member_awaited)
            || unknown.any(|(gateway, region, _)| is_awaited(gateway, region))
            || (lacks_spoke() && is_only_hub());
        !waits
    }

    #[cfg(test)]
    pub(crate) fn skip_first_comparison(&mut self) {
        self.start = Start::Uncompared;
    }
}
