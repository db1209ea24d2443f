//! Recent problems, with time and reason. Counters alone do not show whether a problem is recent.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use antiphon_admin::{ClockFacts, DialCause, DialFacts, RefusalFacts, TroubleFacts};
use antiphon_core::{DialFailure, DialTarget, GatewayId, Hello, Incarnation, Now};
use antiphon_identity::IdentityError;

use super::unadmitted::UnadmittedAdverts;
use crate::link::reasons::ANSWERED_ITSELF;

/// Limit for the dial targets whose failures are remembered. Failures of further ones are ignored.
const DIALS_MAX: usize = 1024;
/// Limit for the gateways whose addresses are remembered. Beyond it, the first by name is forgotten.
const ADDRESSES_MAX: usize = 16_384;
/// Limit for the requests of revoked callers that are remembered, as for the examples of drops. The
/// oldest one goes.
const REVOKED_REQUESTS_MAX: usize = 64;
/// Limit for the kinds of refusals that are remembered.
const REFUSALS_MAX: usize = 256;
/// Limit for the refused hosts that are remembered. Beyond it, the oldest is forgotten.
const UNKNOWN_HOSTS_MAX: usize = 16;
/// Limit for the outdated gateways that are remembered. Further ones are refused without a report.
const OUTDATED_MAX: usize = 256;
/// Time for which such a gateway is reported after its last link or advert. It spans several dials.
const OUTDATED_MEMORY: Duration = Duration::from_secs(300);
/// Smallest difference between two checks that counts as a jump of the system's clock. Smaller ones
/// come from normal synchronisation.
const JUMP_MIN: Duration = Duration::from_secs(1);

/// The recent problems that the shell remembers.
#[derive(Debug, Default)]
pub(in crate::shell) struct Troubles {
    dials: BTreeMap<Target, DialFacts>,
    /// The gateway that last answered at each seed. There are no more entries than configured
    /// seeds.
    answered: BTreeMap<Target, GatewayId>,
    refusals: BTreeMap<(String, String), RefusalFacts>,
    /// The latest refusal of each host that no region has, the newest first.
    unknown_hosts: Vec<RefusalFacts>,
    pub(in crate::shell) unadmitted: UnadmittedAdverts,
    /// The outdated gateways, and until when they are reported.
    outdated: BTreeMap<GatewayId, Duration>,
    /// The addresses of the last two processes that have had a link under each name.
    addresses: BTreeMap<GatewayId, Vec<(Incarnation, String)>>,
    revoked_requests: VecDeque<String>,
    pub(in crate::shell) had_sibling: bool,
    clock: ClockFacts,
    clock_before: Option<Now>,
    /// The last failed attempt to connect to the broker, until an attempt succeeds.
    pub(in crate::shell) broker: Option<String>,
    pub(in crate::shell) lagged: Option<Duration>,
    pub(in crate::shell) are_pings_denied: bool,
}

/// The novelty of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::shell) enum News {
    /// It is the first one, or has another reason than the last one.
    New,
    /// The target has failed for the same reason before.
    Known,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Seed(String),
    Member(GatewayId),
}

impl Target {
    fn of(target: &DialTarget) -> Self {
        match target {
            DialTarget::Seed { endpoint } => Self::Seed(endpoint.to_string()),
            DialTarget::Member { gateway, .. } => Self::Member(gateway.clone()),
        }
    }
}

impl Troubles {
    pub(in crate::shell) fn facts(&self) -> TroubleFacts {
        TroubleFacts {
            dials: self.dials.values().cloned().collect(),
            one_way: Vec::new(),
            outdated: Vec::new(),
            revoked_requests: self.revoked_requests.iter().cloned().collect(),
            refusals: self.refusals.values().chain(&self.unknown_hosts).cloned().collect(),
            had_sibling: self.had_sibling,
            recent_units: None,
            clock: self.clock,
            broker: self.broker.clone(),
            connection_limit: None,
            delayed_searches: None,
            lagged: self.lagged,
            are_pings_denied: self.are_pings_denied,
        }
    }

    /// Remembers that the caller of a request has a revoked certificate.
    pub(in crate::shell) fn note_revoked(&mut self, request: String) {
        if !self.revoked_requests.contains(&request) {
            self.revoked_requests.push_front(request);
            self.revoked_requests.truncate(REVOKED_REQUESTS_MAX);
        }
    }

    /// Remembers a failed dial. A seed that leads back to this gateway is not a problem, because
    /// the gateways of a region may share one list of seeds.
    ///
    /// Returns [`News::New`] for the first failure, and for one with another reason than the last.
    pub(in crate::shell) fn dial_failed(
        &mut self,
        target: &DialTarget,
        endpoint: &str,
        failure: &DialFailure,
        cause: DialCause,
        now: Duration,
    ) -> News {
        let target = Target::of(target);
        let (refused, reason) = match failure {
            DialFailure::Abandoned => return News::Known,
            DialFailure::Ourselves if matches!(target, Target::Member(_)) => {
                (true, ANSWERED_ITSELF.to_owned())
            }
            DialFailure::Ourselves => {
                self.dials.remove(&target);
                return News::Known;
            }
            DialFailure::Unreachable { reason } => (false, reason.clone()),
            DialFailure::Refused { reason } => (true, reason.clone()),
        };
        let before = self.dials.get(&target);
        let count = before.map_or(0, |before| before.count);
        let is_known = before.is_some_and(|before| before.reason == reason);
        if count == 0 && self.dials.len() >= DIALS_MAX {
            return News::Known;
        }
        let gateway = match &target {
            Target::Seed(_) => None,
            Target::Member(gateway) => Some(gateway.clone()),
        };
        let (endpoint, count) = (endpoint.to_owned(), count + 1);
        let facts = DialFacts { gateway, endpoint, refused, reason, cause, count, last: now };
        self.dials.insert(target, facts);
        if is_known { News::Known } else { News::New }
    }

    /// Forgets failed dials to a gateway that now has a link with this one. If the peer dialled,
    /// this gateway no longer dials it, neither by its name nor at the seed where it answered
    /// before.
    pub(in crate::shell) fn linked(&mut self, gateway: &GatewayId, dialed: Option<&DialTarget>) {
        if let Some(target @ DialTarget::Seed { .. }) = dialed {
            self.answered.insert(Target::of(target), gateway.clone());
        }
        self.dials.remove(&Target::Member(gateway.clone()));
        self.forget_seeds_of(gateway);
    }

    /// Forgets failed dials to the seeds at which this gateway has answered last.
    pub(in crate::shell) fn forget_seeds_of(&mut self, gateway: &GatewayId) {
        self.dials.retain(|target, _| self.answered.get(target) != Some(gateway));
    }

    /// Returns the gateway that a dial is expected to reach.
    pub(in crate::shell) fn gateway_at(&self, target: &DialTarget) -> Option<GatewayId> {
        match Target::of(target) {
            Target::Member(gateway) => Some(gateway),
            seed @ Target::Seed(_) => self.answered.get(&seed).cloned(),
        }
    }

    /// Forgets that the gateway at this address has rejected our name. If it has opened the link, no
    /// dial of ours shows that it accepts the name now.
    pub(in crate::shell) fn accepted_at(&mut self, endpoint: &str) {
        self.dials.retain(|_, dial| {
            dial.endpoint != endpoint || !dial.reason.ends_with(DialFacts::NAME_REJECTED)
        });
    }

    pub(in crate::shell) fn note_address(&mut self, peer: &Hello, address: String) {
        if self.addresses.len() >= ADDRESSES_MAX {
            self.addresses.pop_first();
        }
        let known = self.addresses.entry(peer.gateway.clone()).or_default();
        known.retain(|(incarnation, _)| *incarnation != peer.incarnation);
        known.insert(0, (peer.incarnation, address));
        known.truncate(2);
    }

    /// Returns the addresses of the last two processes with this name, the older process first.
    pub(in crate::shell) fn addresses(&self, gateway: &GatewayId) -> Vec<String> {
        let known: BTreeMap<_, _> =
            self.addresses.get(gateway).into_iter().flatten().cloned().collect();
        known.into_values().collect()
    }

    /// Returns a dial to a gateway that got no answer, by its name or else at a seed, and forgets it.
    pub(in crate::shell) fn take_unreachable(&mut self, gateway: &GatewayId) -> Option<DialFacts> {
        let member = Target::Member(gateway.clone());
        let seeds = self.answered.iter().filter(|(_, answered)| *answered == gateway);
        let target = std::iter::once(&member)
            .chain(seeds.map(|(seed, _)| seed))
            .find(|target| self.dials.get(target).is_some_and(|dial| !dial.refused))?;
        Some(DialFacts { gateway: Some(gateway.clone()), ..self.dials.remove(target)? })
    }

    /// Forgets the seeds that are no longer configured, and that what answered there was refused.
    pub(in crate::shell) fn retain_seeds(&mut self, seeds: &[antiphon_core::Endpoint]) {
        let stays = |target: &Target| match target {
            Target::Seed(seed) => seeds.iter().any(|endpoint| endpoint.to_string() == *seed),
            Target::Member(_) => true,
        };
        for (_, dial) in self.dials.extract_if(.., |target, _| !stays(target)) {
            let address = format!("{}: ", dial.endpoint);
            self.refusals.retain(|_, refusal| !refusal.detail.starts_with(&address));
        }
        self.answered.retain(|target, _| stays(target));
    }

    /// Forgets failed dials to a gateway that is gone.
    pub(in crate::shell) fn gone(&mut self, gateway: &GatewayId) {
        self.dials.remove(&Target::Member(gateway.clone()));
    }

    pub(in crate::shell) fn refused(
        &mut self,
        place: &str,
        kind: &str,
        detail: &str,
        now: Duration,
    ) {
        let refusal = RefusalFacts {
            place: place.to_owned(),
            kind: kind.to_owned(),
            detail: detail.to_owned(),
            last: now,
        };
        // The operator has to name each of these hosts, so the latest one is not enough.
        if let Some(host) = refusal.unknown_host() {
            self.unknown_hosts.retain(|known| known.unknown_host() != Some(host));
            self.unknown_hosts.insert(0, refusal);
            self.unknown_hosts.truncate(UNKNOWN_HOSTS_MAX);
            return;
        }
        let key = (place.to_owned(), kind.to_owned());
        if self.refusals.len() < REFUSALS_MAX || self.refusals.contains_key(&key) {
            self.refusals.insert(key, refusal);
        }
    }

    /// Remembers that a gateway is more than one release behind.
    pub(in crate::shell) fn outdated(&mut self, gateway: &GatewayId, now: Duration) -> News {
        self.outdated.retain(|_, until| *until > now);
        let is_known = self.outdated.contains_key(gateway);
        let is_new = !is_known && self.outdated.len() < OUTDATED_MAX;
        if is_known || is_new {
            self.outdated.insert(gateway.clone(), now + OUTDATED_MEMORY);
        }
        if is_new { News::New } else { News::Known }
    }

    pub(in crate::shell) fn upgraded(&mut self, gateway: &GatewayId) {
        self.outdated.remove(gateway);
    }

    pub(in crate::shell) fn still_outdated(&self, now: Duration) -> Vec<GatewayId> {
        let recent = self.outdated.iter().filter(|(_, until)| **until > now);
        recent.map(|(gateway, _)| gateway.clone()).collect()
    }

    /// Forgets that certificates were unknown, because they may be trusted now.
    pub(in crate::shell) fn trust_changed(&mut self) {
        self.refusals.retain(|(_, kind), _| !IdentityError::UNADMITTED.contains(&kind.as_str()));
        self.unknown_hosts.clear();
        self.unadmitted = UnadmittedAdverts::default();
    }

    /// Compares both clocks with their previous values, and remembers a jump of the system's clock.
    pub(in crate::shell) fn check_clock(&mut self, now: Now) {
        let Some(before) = self.clock_before.replace(now) else { return };
        let expected = before.expected_at(now.mono);
        let by = now.jump_since(before);
        if by < JUMP_MIN {
            return;
        }
        let millis = i64::try_from(by.as_millis()).unwrap_or(i64::MAX);
        let last_millis = if now.unix < expected { -millis } else { millis };
        tracing::warn!(millis = last_millis, "the system clock jumped");
        let jumps = self.clock.jumps + 1;
        self.clock = ClockFacts { jumps, last: Some(now.unix), last_millis };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn at(mono: u64, unix: u64) -> Now {
        Now { mono: seconds(mono), unix: seconds(unix) }
    }

    fn seed() -> DialTarget {
        DialTarget::Seed { endpoint: "us-1.example.net:7440".parse().unwrap() }
    }

    fn fail(troubles: &mut Troubles, failure: &DialFailure) -> News {
        troubles.dial_failed(
            &seed(),
            "us-1.example.net:7440",
            failure,
            DialCause::Other,
            seconds(9),
        )
    }

    #[test]
    fn outdated_gateway_is_reported_until_it_is_upgraded_or_gone() {
        let mut troubles = Troubles::default();
        let [us, ap]: [GatewayId; 2] = ["us-1", "ap-1"].map(|name| name.parse().unwrap());
        assert_eq!(troubles.outdated(&us, seconds(0)), News::New);
        assert_eq!(troubles.outdated(&ap, seconds(0)), News::New);
        assert_eq!(troubles.outdated(&us, seconds(100)), News::Known);
        assert_eq!(troubles.still_outdated(seconds(100)), [ap, us.clone()]);
        assert_eq!(troubles.still_outdated(OUTDATED_MEMORY), std::slice::from_ref(&us));
        troubles.upgraded(&us);
        assert_eq!(troubles.still_outdated(OUTDATED_MEMORY), []);
    }

    #[test]
    fn a_failed_dial_is_remembered_until_it_succeeds() {
        let mut troubles = Troubles::default();
        let failure = DialFailure::Unreachable { reason: "no answer".to_owned() };
        assert_eq!(fail(&mut troubles, &failure), News::New);
        assert_eq!(fail(&mut troubles, &failure), News::Known);
        let dials = troubles.facts().dials;
        assert_eq!((dials.len(), dials[0].count, dials[0].refused), (1, 2, false));
        troubles.linked(&"us-1".parse().unwrap(), Some(&seed()));
        assert!(troubles.facts().dials.is_empty());
    }

    #[test]
    fn a_failed_seed_is_forgotten_when_its_gateway_dials_us() {
        let mut troubles = Troubles::default();
        let failure = DialFailure::Unreachable { reason: "connect: refused".to_owned() };
        troubles.linked(&"us-1".parse().unwrap(), Some(&seed()));
        fail(&mut troubles, &failure);
        troubles.linked(&"us-2".parse().unwrap(), None);
        assert_eq!(troubles.facts().dials.len(), 1, "a link to another gateway does not count");
        troubles.linked(&"us-1".parse().unwrap(), None);
        assert!(troubles.facts().dials.is_empty());
    }

    #[test]
    fn corrected_seed_leaves_no_refusal_behind() {
        let mut troubles = Troubles::default();
        fail(&mut troubles, &DialFailure::Refused { reason: "tls".to_owned() });
        troubles.refused("link", "tls", "us-1.example.net:7440: not TLS", seconds(9));
        troubles.refused("link", "expired", "192.0.2.1:50000: expired", seconds(9));

        troubles.retain_seeds(&[]);

        let refusals = troubles.facts().refusals;
        assert_eq!((refusals.len(), refusals[0].kind.as_str()), (1, "expired"));
    }

    #[test]
    fn a_seed_that_leads_to_this_gateway_is_not_a_problem() {
        let mut troubles = Troubles::default();
        fail(&mut troubles, &DialFailure::Refused { reason: String::new() });
        fail(&mut troubles, &DialFailure::Ourselves);
        assert!(troubles.facts().dials.is_empty());
    }

    #[test]
    fn another_gateway_whose_address_leads_to_this_one_is_a_problem() {
        let mut troubles = Troubles::default();
        let (gateway, endpoint) = ("eu-2".parse().unwrap(), "lb.example.net:7440".parse().unwrap());
        let sibling = DialTarget::Member { gateway, endpoint };
        troubles.dial_failed(
            &sibling,
            "lb.example.net:7440",
            &DialFailure::Ourselves,
            DialCause::Other,
            seconds(9),
        );
        assert_eq!(troubles.facts().dials[0].reason, ANSWERED_ITSELF);
    }

    #[test]
    fn only_a_clock_that_jumps_is_reported() {
        let mut troubles = Troubles::default();
        for now in [at(1, 100), at(2, 101), at(3, 102)] {
            troubles.check_clock(now);
        }
        troubles.check_clock(Now { mono: seconds(4), unix: Duration::from_millis(103_400) });
        assert_eq!(troubles.facts().clock.jumps, 0);
        troubles.check_clock(at(5, 50));
        let clock = troubles.facts().clock;
        assert_eq!((clock.jumps, clock.last, clock.last_millis), (1, Some(seconds(50)), -54_400));
    }

    #[test]
    fn each_unknown_host_is_kept_once_until_trust_changes() {
        let mut troubles = Troubles::default();
        for (port, number) in (0..100).chain([98]).enumerate() {
            let presented = format!("DNS:puppet, DNS:b{number}, CN:b{number}");
            let error = IdentityError::UnknownRegion { presented };
            troubles.refused("link", error.kind(), &format!("[::1]:{port}: {error}"), seconds(1));
        }
        let refusals = troubles.facts().refusals;
        let hosts: Vec<_> = refusals.iter().filter_map(RefusalFacts::unknown_host).collect();
        assert_eq!(hosts.len(), UNKNOWN_HOSTS_MAX);
        assert_eq!(hosts[..3], ["b98", "b99", "b97"]);
        troubles.refused("link", "region-mismatch", "expected usa", seconds(1));
        troubles.trust_changed();
        assert_eq!(troubles.facts().refusals, []);
    }

    #[test]
    fn of_each_kind_of_refusal_the_latest_is_kept() {
        let mut troubles = Troubles::default();
        troubles.refused("link", "untrusted", "10.0.0.1", seconds(1));
        troubles.refused("link", "untrusted", "10.0.0.2", seconds(2));
        let refusals = troubles.facts().refusals;
        assert_eq!((refusals.len(), refusals[0].detail.as_str()), (1, "10.0.0.2"));
    }
}
