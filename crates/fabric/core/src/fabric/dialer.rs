//! The dialer: which gateways to dial, and when. It dials configured seeds until a gateway answers,
//! and the members.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rand_chacha::ChaCha8Rng;
use rand_core::Rng;

use crate::model::{
    action::DialTarget,
    config::Config,
    event::DialFailure,
    id::{Endpoint, GatewayId},
};

/// Time after which a link counts as stable. If a stable link is lost, the peer is dialled again
/// without a pause.
const STEADY: Duration = Duration::from_secs(5);

/// The dial attempts, at most one at a time for each target.
///
/// Limit: one entry for each seed and each member.
#[derive(Debug)]
pub(crate) struct Dialer {
    seeds: BTreeMap<Endpoint, Seed>,
    members: BTreeMap<GatewayId, Attempts>,
    min: Duration,
    max: Duration,
    /// The time over which attempts after a failure are spread, in addition to their pause. The
    /// spokes of a hub lose their links together, and would return together.
    spread: Duration,
}

#[derive(Debug, Default)]
struct Seed {
    attempts: Attempts,
    /// The gateway that answered there last.
    answered: Option<GatewayId>,
    /// True if a gateway reports that it has this address, and accepts no dials from here. It opens
    /// the link itself.
    closed: bool,
    /// True if this gateway has reached itself there.
    is_ours: bool,
    /// True if the list of regions has this address for a gateway that is removed or revoked.
    is_barred: bool,
}

/// The state of the attempts for one target.
///
/// ```text
///  Waiting{until} ──dial──▶ Dialing ──link──▶ (entry rests while the peer is linked)
///        ▲                     │ failed
///        └─────────────────────┘ backoff doubles
/// ```
#[derive(Clone, Copy, Debug)]
struct Attempts {
    dialing: bool,
    until: Duration,
    backoff: Duration,
}

impl Default for Attempts {
    fn default() -> Self {
        Self { dialing: false, until: Duration::ZERO, backoff: Duration::ZERO }
    }
}

impl Dialer {
    pub(crate) fn new(config: &Config) -> Self {
        let seeds = config.seeds.iter().map(|seed| (seed.clone(), Seed::default())).collect();
        Self {
            seeds,
            members: BTreeMap::new(),
            min: config.periods.dial_backoff_min,
            max: config.periods.dial_backoff_max,
            spread: Duration::ZERO,
        }
    }

    /// Replaces the seeds, and ends all pauses: the new configuration may be what failed attempts
    /// were waiting for.
    pub(crate) fn reconfigure(&mut self, config: &Config, now: Duration) {
        self.seeds.retain(|endpoint, _| config.seeds.contains(endpoint));
        for endpoint in &config.seeds {
            self.seeds.entry(endpoint.clone()).or_default();
        }
        let seeds = self.seeds.values_mut().map(|seed| &mut seed.attempts);
        for attempts in seeds.chain(self.members.values_mut()) {
            attempts.until = attempts.until.min(now);
        }
    }

    /// Adds a member, with the time before which it must not be dialled.
    pub(crate) fn add(&mut self, gateway: &GatewayId, not_before: Duration) {
        let attempts = Attempts { until: not_before, ..Attempts::default() };
        self.members.entry(gateway.clone()).or_insert(attempts);
    }

    pub(crate) fn remove(&mut self, gateway: &GatewayId) {
        self.members.remove(gateway);
    }

    pub(crate) fn set_spread(&mut self, spread: Duration) {
        self.spread = spread;
    }

    /// Returns the gateway that has last answered at each seed.
    pub(crate) fn answered_seeds(&self) -> impl Iterator<Item = &GatewayId> {
        self.seeds.values().filter_map(|seed| seed.answered.as_ref())
    }

    /// Returns the gateway that has last answered at a seed.
    pub(crate) fn answered_at(&self, seed: &Endpoint) -> Option<&GatewayId> {
        self.seeds.get(seed)?.answered.as_ref()
    }

    /// Returns true if no gateway has ever answered at one of the seeds.
    pub(crate) fn has_silent_seed(&self) -> bool {
        self.seeds.values().any(|seed| seed.answered.is_none() && !seed.is_ours && !seed.is_barred)
    }

    /// Returns true if the first attempt for a seed has had no result yet.
    pub(crate) fn has_untried_seed(&self) -> bool {
        let is_open = |seed: &&Seed| seed.answered.is_none() && !seed.closed && !seed.is_barred;
        self.seeds.values().filter(is_open).any(|seed| seed.attempts.backoff.is_zero())
    }

    /// Returns the members that are to be dialled, and for which no attempt has failed.
    pub(crate) fn untried_members(&self) -> impl Iterator<Item = &GatewayId> {
        let untried = self.members.iter().filter(|(_, attempts)| attempts.backoff.is_zero());
        untried.map(|(gateway, _)| gateway)
    }

    /// Sets which seeds are not dialled, because their gateways accept no dials from here.
    pub(crate) fn close_seeds(&mut self, is_closed: impl Fn(&Endpoint) -> bool) {
        for (endpoint, seed) in &mut self.seeds {
            seed.closed = is_closed(endpoint);
        }
    }

    /// Sets which seeds are not dialled, because their gateways are removed or revoked.
    pub(crate) fn bar_seeds(&mut self, is_barred: impl Fn(&Endpoint) -> bool) {
        for (endpoint, seed) in &mut self.seeds {
            seed.is_barred = is_barred(endpoint);
        }
    }

    /// Returns the targets to dial now. Gateways with a link to us are left out.
    pub(crate) fn due<'m>(
        &mut self,
        endpoint_of: impl Fn(&GatewayId) -> Option<&'m Endpoint>,
        linked: &BTreeSet<GatewayId>,
        now: Duration,
    ) -> Vec<DialTarget> {
        let mut targets = Vec::new();
        let mut busy = self.busy();
        for (endpoint, seed) in &mut self.seeds {
            let taken = seed.answered.as_ref().is_some_and(|gateway| busy.contains(gateway));
            if !taken && !seed.rests(linked) && seed.attempts.take(now) {
                targets.push(DialTarget::Seed { endpoint: endpoint.clone() });
            }
            busy.extend(seed.answered.iter().filter(|_| seed.attempts.dialing).cloned());
        }
        for (gateway, attempts) in &mut self.members {
            let Some(endpoint) = endpoint_of(gateway) else { continue };
            if !busy.contains(gateway) && !linked.contains(gateway) && attempts.take(now) {
                let endpoint = endpoint.clone();
                targets.push(DialTarget::Member { gateway: gateway.clone(), endpoint });
            }
        }
        targets
    }

    /// Returns the gateways that are being dialled. It prevents a second attempt for a gateway that
    /// is known both as a member and as a seed.
    fn busy(&self) -> BTreeSet<GatewayId> {
        let members = self.members.iter().filter(|(_, attempts)| attempts.dialing);
        let seeds = self.seeds.values().filter(|seed| seed.attempts.dialing);
        let answered = seeds.filter_map(|seed| seed.answered.as_ref());
        members.map(|(gateway, _)| gateway).chain(answered).cloned().collect()
    }

    /// Returns the time when [`Dialer::due`] next returns a target.
    pub(crate) fn next_deadline(&self, linked: &BTreeSet<GatewayId>) -> Option<Duration> {
        let busy = self.busy();
        let taken =
            |seed: &Seed| seed.answered.as_ref().is_some_and(|gateway| busy.contains(gateway));
        let seeds = self.seeds.values().filter(|seed| !seed.rests(linked) && !taken(seed));
        let free = |gateway: &GatewayId| !linked.contains(gateway) && !busy.contains(gateway);
        let members = self.members.iter().filter(|(gateway, _)| free(gateway));
        seeds
            .map(|seed| &seed.attempts)
            .chain(members.map(|(_, attempts)| attempts))
            .filter(|attempts| !attempts.dialing)
            .map(|attempts| attempts.until)
            .min()
    }

    /// Returns the attempts in progress that are expected to reach this gateway. `endpoint` is its
    /// address as a member.
    pub(crate) fn attempts_for(
        &self,
        gateway: &GatewayId,
        endpoint: Option<&Endpoint>,
    ) -> Vec<DialTarget> {
        let seeds = self
            .seeds
            .iter()
            .filter(|(_, seed)| seed.attempts.dialing && seed.answered.as_ref() == Some(gateway));
        let seeds = seeds.map(|(endpoint, _)| DialTarget::Seed { endpoint: endpoint.clone() });
        let is_dialled = self.members.get(gateway).is_some_and(|attempts| attempts.dialing);
        let member = endpoint.filter(|_| is_dialled).map(|endpoint| DialTarget::Member {
            gateway: gateway.clone(),
            endpoint: endpoint.clone(),
        });
        seeds.chain(member).collect()
    }

    /// Records that an attempt led to a link.
    pub(crate) fn on_linked(&mut self, target: &DialTarget, gateway: &GatewayId) {
        if let DialTarget::Seed { endpoint } = target
            && let Some(seed) = self.seeds.get_mut(endpoint)
        {
            seed.answered = Some(gateway.clone());
        }
        if let Some(attempts) = self.attempts(target) {
            attempts.dialing = false;
        }
    }

    /// Schedules the next attempt after a link was lost or became suspect: soon if the link was stable, otherwise
    /// with backoff.
    pub(crate) fn on_lost(&mut self, gateway: &GatewayId, lived: Duration, not_before: Duration) {
        let (min, max) = (self.min, self.max);
        let seeds = self.seeds.values_mut().filter(|seed| seed.answered.as_ref() == Some(gateway));
        let seeds = seeds.map(|seed| &mut seed.attempts);
        for attempts in self.members.get_mut(gateway).into_iter().chain(seeds) {
            attempts.backoff = if lived >= STEADY {
                Duration::ZERO
            } else {
                (attempts.backoff * 2).clamp(min, max)
            };
            attempts.until = attempts.until.max(not_before + attempts.backoff);
        }
    }

    /// Dials a member less often, because no links lead to it.
    pub(crate) fn slow_down(&mut self, gateway: &GatewayId, now: Duration) {
        if let Some(attempts) = self.members.get_mut(gateway) {
            attempts.backoff = self.max;
            attempts.until = attempts.until.max(now + self.max);
        }
    }

    /// Records that an attempt ended without a link.
    pub(crate) fn on_failed(
        &mut self,
        target: &DialTarget,
        failure: &DialFailure,
        now: Duration,
        rng: &mut ChaCha8Rng,
    ) {
        if let DialTarget::Seed { endpoint } = target
            && let Some(seed) = self.seeds.get_mut(endpoint)
        {
            seed.is_ours |= *failure == DialFailure::Ourselves;
        }
        let Self { min, max, spread, .. } = *self;
        let Some(attempts) = self.attempts(target) else { return };
        attempts.dialing = false;
        attempts.backoff = match failure {
            DialFailure::Unreachable { .. } => (attempts.backoff * 2).clamp(min, max),
            DialFailure::Abandoned => attempts.backoff,
            // A short pause does not help: the name or the peer's certificate has to change first.
            DialFailure::Ourselves | DialFailure::Refused { .. } => max,
        };
        attempts.until = now + jitter(attempts.backoff, rng);
        // The jitter of a longer pause spreads the attempts enough.
        if attempts.backoff < spread {
            attempts.until += spread * (rng.next_u32() % 1024) / 1024;
        }
    }

    fn attempts(&mut self, target: &DialTarget) -> Option<&mut Attempts> {
        match target {
            DialTarget::Seed { endpoint } => {
                self.seeds.get_mut(endpoint).map(|seed| &mut seed.attempts)
            }
            DialTarget::Member { gateway, .. } => self.members.get_mut(gateway),
        }
    }
}

impl Seed {
    /// Returns true if the gateway there has a link to us, or has to open it. Any region can report
    /// another one's address as its own, so this counts only if no gateway has answered there.
    fn rests(&self, linked: &BTreeSet<GatewayId>) -> bool {
        self.is_barred
            || self.answered.as_ref().map_or(self.closed, |gateway| linked.contains(gateway))
    }
}

impl Attempts {
    /// Begins an attempt if one is due. Returns true if it did.
    fn take(&mut self, now: Duration) -> bool {
        let due = !self.dialing && self.until <= now;
        self.dialing |= due;
        due
    }
}

/// Returns a random duration between three quarters and five quarters of the pause, so that
/// gateways do not dial at the same time.
fn jitter(pause: Duration, rng: &mut ChaCha8Rng) -> Duration {
    let share = rng.next_u32() % 512;
    pause * (768 + share) / 1024
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{at, config, member};
    use rand_core::SeedableRng;

    fn dialer(seeds: &[&str]) -> Dialer {
        let mut config = config("eu", "eu-1");
        config.seeds = seeds.iter().map(|seed| seed.parse().unwrap()).collect();
        Dialer::new(&config)
    }

    fn seed(text: &str) -> DialTarget {
        DialTarget::Seed { endpoint: text.parse().unwrap() }
    }

    fn unreachable() -> DialFailure {
        DialFailure::Unreachable { reason: String::new() }
    }

    #[test]
    fn a_seed_is_dialled_until_a_gateway_answers_and_again_when_its_link_is_lost() {
        let mut dialer = dialer(&["s:1"]);
        let (none, some) = (BTreeSet::new(), BTreeSet::from(["us-1".parse().unwrap()]));
        let endpoints = |_: &GatewayId| None;
        assert_eq!(dialer.due(endpoints, &none, at(0).mono), [seed("s:1")]);
        assert!(dialer.due(endpoints, &none, at(0).mono).is_empty(), "one attempt at a time");
        dialer.on_linked(&seed("s:1"), &"us-1".parse().unwrap());
        assert!(dialer.due(endpoints, &some, at(9).mono).is_empty());
        assert_eq!(dialer.next_deadline(&some), None);
        assert_eq!(dialer.due(endpoints, &none, at(9).mono), [seed("s:1")]);
    }

    #[test]
    fn a_seed_that_accepts_no_dials_is_left_out() {
        let mut dialer = dialer(&["s:1", "s:2"]);
        let none = BTreeSet::new();
        dialer.close_seeds(|endpoint| endpoint.port() == 1);
        assert_eq!(dialer.due(|_| None, &none, at(0).mono), [seed("s:2")]);
        assert_eq!(dialer.next_deadline(&none), None, "a past deadline causes a busy loop");
        dialer.close_seeds(|_| false);
        assert_eq!(dialer.due(|_| None, &none, at(0).mono), [seed("s:1")]);
    }

    #[test]
    fn no_report_closes_a_seed_where_a_gateway_has_answered() {
        let mut dialer = dialer(&["s:1"]);
        dialer.on_linked(&seed("s:1"), &"us-1".parse().unwrap());
        dialer.close_seeds(|_| true);
        assert_eq!(dialer.due(|_| None, &BTreeSet::new(), at(0).mono), [seed("s:1")]);
    }

    #[test]
    fn failures_are_retried_with_growing_pauses() {
        let mut dialer = dialer(&["s:1"]);
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let (endpoints, none) = (|_: &GatewayId| None, BTreeSet::new());
        let mut now = Duration::ZERO;
        let mut pauses = Vec::new();
        for _ in 0..9 {
            assert_eq!(dialer.due(endpoints, &none, now).len(), 1);
            dialer.on_failed(&seed("s:1"), &unreachable(), now, &mut rng);
            let next = dialer.next_deadline(&none).unwrap();
            pauses.push(next - now);
            now = next;
        }
        assert!(pauses[0] < Duration::from_millis(500), "{pauses:?}");
        assert!(pauses[8] > Duration::from_secs(10) && pauses[8] < Duration::from_secs(20));
    }

    #[test]
    fn spokes_spread_their_second_attempts() {
        let mut in_second = [0; 6];
        for site in 0..1000 {
            let mut dialer = dialer(&["s:1"]);
            dialer.set_spread(Duration::from_secs(5));
            let mut rng = ChaCha8Rng::seed_from_u64(site);
            dialer.on_failed(&seed("s:1"), &unreachable(), Duration::ZERO, &mut rng);
            let second = dialer.next_deadline(&BTreeSet::new()).unwrap().as_secs();
            in_second[usize::try_from(second).unwrap()] += 1;
        }
        assert!(in_second.iter().all(|dials| *dials < 250), "{in_second:?}");
    }

    #[test]
    fn a_member_is_dialled_at_its_announced_address() {
        let mut dialer = dialer(&[]);
        let (us, member) = ("us-1".parse::<GatewayId>().unwrap(), member("us", "us-1"));
        let endpoints = |gateway: &GatewayId| (*gateway == us).then_some(&member.endpoint);
        dialer.add(&"us-1".parse().unwrap(), at(2).mono);
        let none = BTreeSet::new();
        assert!(dialer.due(endpoints, &none, at(1).mono).is_empty());
        assert_eq!(dialer.due(endpoints, &none, at(2).mono).len(), 1);
    }

    #[test]
    fn a_member_that_is_dialled_as_a_seed_causes_no_busy_loop() {
        let mut dialer = dialer(&["s:1"]);
        let none = BTreeSet::new();
        let (us, member) = ("us-1".parse::<GatewayId>().unwrap(), member("us", "us-1"));
        let endpoints = |gateway: &GatewayId| (*gateway == us).then_some(&member.endpoint);
        dialer.on_linked(&seed("s:1"), &"us-1".parse().unwrap());
        dialer.add(&"us-1".parse().unwrap(), at(0).mono);
        assert_eq!(dialer.due(endpoints, &none, at(1).mono), [seed("s:1")]);
        assert_eq!(dialer.next_deadline(&none), None, "a past deadline causes a busy loop");
    }
}
