//! The wait of a new gateway for the list of its siblings. A rollout stops the next gateway as soon
//! as this one is ready, and only the list has the nodes that are off.

use std::{collections::BTreeSet, time::Duration};

use antiphon_core::{GatewayId, Snapshot};

/// Longest wait, from the start of the gateway. A hub waits for its spokes during the same time.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// The progress of the first copy. Times are those of the monotonic clock.
#[derive(Debug, Default)]
pub(crate) enum FirstCopy {
    /// The gateway has started without a list.
    Pending {
        until: Duration,
        /// The siblings that have no list either. Limit: the gateways of the region.
        without_list: BTreeSet<GatewayId>,
    },
    /// The gateway has a list, keeps none, or has been ready without one.
    #[default]
    Settled,
}

/// The result of a whole copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Copied {
    List,
    /// The sibling has no list.
    Nothing,
}

impl FirstCopy {
    pub(crate) fn begin(now: Duration) -> Self {
        Self::Pending { until: now + WAIT_MAX, without_list: BTreeSet::new() }
    }

    /// Returns true if a sibling that appears now would be waited for.
    pub(crate) fn is_pending(&self, now: Duration) -> bool {
        matches!(self, Self::Pending { until, .. } if now < *until)
    }

    pub(crate) fn on_copied(&mut self, sibling: &GatewayId, copied: Copied) {
        match (copied, &mut *self) {
            (Copied::List, _) => *self = Self::Settled,
            (Copied::Nothing, Self::Pending { without_list, .. }) => {
                without_list.insert(sibling.clone());
            }
            (Copied::Nothing, Self::Settled) => {}
        }
    }

    /// Returns true if a gateway that is otherwise ready has to wait. Once it need not, it never does
    /// again, so that a sibling which starts later does not take its readiness away.
    pub(crate) fn delays_readiness(&mut self, core: &Snapshot, now: Duration) -> bool {
        let Self::Pending { until, without_list } = self else { return false };
        // A beacon shows a sibling before the link to it is up.
        let mut siblings = core.siblings.iter().chain(reachable_siblings(core));
        let waits = now < *until && siblings.any(|sibling| !without_list.contains(sibling));
        if !waits {
            *self = Self::Settled;
        }
        waits
    }
}

/// Returns the other gateways of our region to which there is a route.
pub(crate) fn reachable_siblings(core: &Snapshot) -> impl Iterator<Item = &GatewayId> {
    let others = core.gateways.iter().filter(|member| member.gateway != core.gateway);
    let siblings = others.filter(|member| member.region == core.region && member.route.is_some());
    siblings.map(|member| &member.gateway)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::report;

    const START: Duration = Duration::from_secs(7);

    fn with_siblings(names: &[&str]) -> Snapshot {
        let siblings = names.iter().map(|name| name.parse().unwrap()).collect();
        Snapshot { siblings, ..report().core }
    }

    #[test]
    fn wait_ends_with_one_list_or_when_no_sibling_has_one() {
        let core = with_siblings(&["eu-2", "eu-3", "eu-4"]);
        let waits_after = |copies: &[Copied]| {
            let mut first = FirstCopy::begin(START);
            for (sibling, copied) in core.siblings.iter().zip(copies) {
                first.on_copied(sibling, *copied);
            }
            first.delays_readiness(&core, START)
        };
        assert!(waits_after(&[]));
        assert!(waits_after(&[Copied::Nothing; 2]));
        assert!(!waits_after(&[Copied::Nothing; 3]));
        assert!(!waits_after(&[Copied::Nothing, Copied::List]));
    }

    #[test]
    fn silent_sibling_is_awaited_for_20_seconds() {
        let (mut first, core) = (FirstCopy::begin(START), with_siblings(&["eu-2"]));
        assert!(first.delays_readiness(&core, START + Duration::from_secs(19)));
        assert!(!first.delays_readiness(&core, START + Duration::from_secs(20)));
    }

    #[test]
    fn gateway_that_was_ready_alone_stays_ready() {
        let mut first = FirstCopy::begin(START);
        assert!(!first.delays_readiness(&with_siblings(&[]), START));
        assert!(!first.delays_readiness(&with_siblings(&["eu-2"]), START));
    }
}
