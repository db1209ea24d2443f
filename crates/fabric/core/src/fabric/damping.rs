//! Damping of flapping adjacencies (RFC 2439). Each loss of a link adds to a penalty, which decays
//! over time. While the penalty is too high, the adjacency is advertised only as a last resort.
//!
//! ```text
//!           penalty reached the suppress limit
//!  normal cost ───────────────────────────────▶ suppressed
//!             ◀────────────────────────────────
//!           penalty decayed to the reuse limit
//! ```
//!
//! A single outage, or a restart or two in a row, has no effect, because it takes several flaps to
//! reach the suppress limit. A suppressed link stays up and still carries adverts, receipts and
//! goodbyes.

use std::{collections::BTreeMap, time::Duration};

use crate::{Limits, Periods, model::id::GatewayId};

/// The penalty for one flap: the figure of merit of RFC 2439, section 4.2, in thousandths.
pub(crate) const FLAP: u32 = 1000;

/// The penalties of all adjacencies that flapped recently.
///
/// Limit: `peers_max` entries. If there are more, the lowest penalty is forgotten. An entry is also
/// forgotten when its penalty has decayed to half of the reuse limit.
#[derive(Debug)]
pub(crate) struct Damping {
    rules: Rules,
    peers_max: usize,
    flapped: BTreeMap<GatewayId, Flapped>,
    /// The time when the first entry is released or forgotten.
    due: Option<Duration>,
}

/// The limits, and the rate at which penalties decay.
#[derive(Clone, Copy, Debug)]
struct Rules {
    half_life: Duration,
    suppress: u32,
    reuse: u32,
    /// The highest penalty. It decays to the reuse limit within the longest suppression.
    ceiling: u32,
}

#[derive(Clone, Copy, Debug)]
struct Flapped {
    /// The penalty right after the last flap.
    penalty: u32,
    /// The time of the last flap.
    at: Duration,
    suppressed: bool,
}

impl Damping {
    pub(crate) fn new(limits: &Limits, periods: &Periods) -> Self {
        Self {
            rules: Rules::new(limits, periods),
            peers_max: limits.gateways_max,
            flapped: BTreeMap::new(),
            due: None,
        }
    }

    /// Records the loss of an adjacency.
    pub(crate) fn on_flap(&mut self, peer: &GatewayId, now: Duration) {
        let penalty = self.penalty(peer, now).saturating_add(FLAP).min(self.rules.ceiling);
        let suppressed = self.is_suppressed(peer) || penalty >= self.rules.suppress;
        self.flapped.insert(peer.clone(), Flapped { penalty, at: now, suppressed });
        if self.flapped.len() > self.peers_max {
            self.forget_the_calmest(now);
        }
        self.review_due();
    }

    /// Releases and forgets adjacencies that have been stable. Returns true if a suppressed one was
    /// released.
    pub(crate) fn expire(&mut self, now: Duration) -> bool {
        if self.due.is_none_or(|due| due > now) {
            return false;
        }
        let rules = self.rules;
        let mut released = false;
        self.flapped.retain(|_, adjacency| {
            if adjacency.suppressed && rules.penalty(adjacency, now) <= rules.reuse {
                adjacency.suppressed = false;
                released = true;
            }
            adjacency.suppressed || rules.penalty(adjacency, now) > rules.reuse / 2
        });
        self.review_due();
        released
    }

    /// Returns the time when [`Self::expire`] next has work.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }

    /// Returns true if the adjacency may be used only as a last resort.
    pub(crate) fn is_suppressed(&self, peer: &GatewayId) -> bool {
        self.flapped.get(peer).is_some_and(|adjacency| adjacency.suppressed)
    }

    /// Returns the present penalty, in thousandths of a flap.
    pub(crate) fn penalty(&self, peer: &GatewayId, now: Duration) -> u32 {
        self.flapped.get(peer).map_or(0, |adjacency| self.rules.penalty(adjacency, now))
    }

    fn review_due(&mut self) {
        self.due = self.flapped.values().map(|adjacency| self.rules.due(adjacency)).min();
    }

    fn forget_the_calmest(&mut self, now: Duration) {
        let rules = self.rules;
        let penalty = |(_, adjacency): &(&GatewayId, &Flapped)| {
            (adjacency.suppressed, rules.penalty(adjacency, now))
        };
        let calmest = self.flapped.iter().min_by_key(penalty).map(|(peer, _)| peer.clone());
        self.flapped.retain(|peer, _| Some(peer) != calmest.as_ref());
    }
}

impl Rules {
    fn new(limits: &Limits, periods: &Periods) -> Self {
        let half_life = periods.flap_half_life.max(Duration::from_millis(1));
        Self {
            half_life,
            suppress: limits.flap_penalty_suppress,
            reuse: limits.flap_penalty_reuse,
            ceiling: ceiling(limits.flap_penalty_reuse, half_life, periods.flap_suppress_max),
        }
    }

    fn penalty(&self, entry: &Flapped, now: Duration) -> u32 {
        decayed(entry.penalty, self.half_life, now.saturating_sub(entry.at))
    }

    /// Returns the time when an entry is released or, if it is not suppressed, forgotten.
    fn due(&self, entry: &Flapped) -> Duration {
        let limit = if entry.suppressed { self.reuse } else { self.reuse / 2 };
        entry.at + time_to(entry.penalty, limit, self.half_life)
    }
}

/// Returns the penalty after `elapsed`. It halves with every half-life and falls linearly in
/// between. Integer arithmetic gives the same result on every machine, and the exact time when a
/// limit is reached.
fn decayed(penalty: u32, half_life: Duration, elapsed: Duration) -> u32 {
    let (elapsed, half_life) = (elapsed.as_nanos(), half_life.as_nanos());
    let halvings = u32::try_from(elapsed / half_life).unwrap_or(u32::MAX);
    let start = penalty.checked_shr(halvings).unwrap_or(0);
    let fallen = u128::from(start) * (elapsed % half_life) / (2 * half_life);
    start - u32::try_from(fallen).unwrap_or(start)
}

/// Returns the shortest time after which a penalty has decayed to `limit`.
fn time_to(penalty: u32, limit: u32, half_life: Duration) -> Duration {
    let mut start = penalty;
    let mut time = Duration::ZERO;
    while start / 2 > limit {
        start /= 2;
        time += half_life;
    }
    let to_fall = u128::from(start.saturating_sub(limit));
    let rest = (to_fall * 2 * half_life.as_nanos()).div_ceil(u128::from(start.max(1)));
    time + Duration::from_nanos(u64::try_from(rest).unwrap_or(u64::MAX)).min(half_life)
}

/// Returns the highest penalty that decays to the reuse limit within the longest suppression.
fn ceiling(reuse: u32, half_life: Duration, suppress_max: Duration) -> u32 {
    let (half_life, longest) = (half_life.as_nanos(), suppress_max.as_nanos());
    let halvings = u32::try_from(longest / half_life).unwrap_or(u32::MAX).min(31);
    let before = u128::from(reuse) << halvings;
    let start = before * 2 * half_life / (2 * half_life - longest % half_life);
    u32::try_from(start).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
