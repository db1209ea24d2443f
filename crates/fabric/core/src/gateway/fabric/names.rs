//! The region that each gateway name belongs to.
//!
//! A certificate may name only a region. The gateways of that region can then use any name, even
//! that of another region's gateway that is down. If several regions use a name, it belongs to
//!
//! 1. our region, if it is one of them;
//! 2. otherwise the region whose id is a word of the name: `eu-1` belongs to `eu`;
//! 3. otherwise the region whose gateway has a link with us under this name, or had one recently;
//! 4. otherwise the region that advertised it first, until its adverts expire.
//!
//! Links of other regions under this name are closed, and their adverts are ignored. An alarm names
//! such a region, and both regions if the name shows no difference between them.
//!
//! All gateways apply the first two rules in the same way. The others depend on what a gateway has
//! seen, so another region can take a name without its region's id after a gateway has been down
//! for long. Cost: a gateway that keeps such a name when it moves to another region is refused for
//! up to an hour.

use std::time::Duration;

use crate::{
    Alarm, Gateway, GatewayId, RegionId, gateway::fabric::peer::Peer,
    model::expiring_map::ExpiringMap, rules::share,
};

/// Limit on the time for which a name stays reserved after the session with its gateway has ended.
/// A host that has failed is usually repaired or replaced within this time.
const RESERVED_MAX: Duration = Duration::from_secs(3600);

/// The reason for closing a link under a name that belongs to another region.
pub(crate) const NAME_TAKEN: &str = "the name belongs to a gateway of another region";

/// The names of gateways that recently had a link with us. A name is reserved for as long as it was
/// in use, up to [`RESERVED_MAX`], so that a region that has taken a name by mistake soon loses it.
///
/// Limit: [`crate::Limits::gateways_max`], of which each region has its share. Further names are
/// not reserved.
#[derive(Debug, Default)]
pub(crate) struct ReservedNames(ExpiringMap<GatewayId, Reservation>);

/// The region for which a name is reserved.
#[derive(Clone, Debug)]
struct Reservation {
    region: RegionId,
    until: Duration,
}

/// The way in which a region uses a gateway name. A link is the stronger claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NameUse {
    /// An advert or a gossip record contains the name.
    Advert,
    /// One of its gateways opens a link with us under this name.
    Link,
}

impl ReservedNames {
    /// Reserves a name. An earlier reservation for the same region is never shortened.
    fn reserve(
        &mut self,
        gateway: &GatewayId,
        mut reservation: Reservation,
        max: usize,
        now: Duration,
    ) {
        self.0.expire(now);
        let region = &reservation.region;
        let used = self.0.len();
        let of_region = || self.0.iter().filter(|(_, other)| other.region == *region).count();
        let has_room = used < max && !share::is_used_up(max, used, of_region);
        let before = self.0.get(gateway, now).filter(|before| before.region == *region);
        if has_room || before.is_some() {
            let until = before.map_or(Duration::ZERO, |before| before.until);
            reservation.until = reservation.until.max(until);
            let until = reservation.until;
            self.0.insert(gateway.clone(), reservation, until);
        }
    }

    pub(crate) fn region_of(&self, gateway: &GatewayId, now: Duration) -> Option<&RegionId> {
        self.0.get(gateway, now).map(|reservation| &reservation.region)
    }

    /// Reserves the name of a peer whose session has ended.
    pub(crate) fn on_ended(&mut self, peer: &Peer, max: usize, now: Duration) {
        let used = peer.time_in_use(now);
        let reservation =
            Reservation { region: peer.region().clone(), until: now + used.min(RESERVED_MAX) };
        self.reserve(&peer.hello().gateway, reservation, max, now);
    }
}

impl Gateway {
    /// Assigns a name to a region that may use it. If another region has used the name, forgets
    /// everything that is known about its gateway, and raises an alarm.
    pub(crate) fn assign_name(&mut self, gateway: &GatewayId, region: &RegionId) {
        let other = |user: &RegionId| (user != region).then(|| user.clone());
        let linked = self.peers.get(gateway).and_then(|peer| other(peer.region()));
        let advertised = self.adverts.database().region_of(gateway).and_then(other);
        let hinted = self.adverts.hints().region_of(gateway).and_then(other);
        if linked.is_some() {
            self.end_session(gateway, NAME_TAKEN);
            self.fabric.reserved_names.0.remove(gateway);
        }
        self.fabric.stale.all |=
            self.adverts.forget_gateway_if_in_region(gateway, |known| known != region);
        if let Some(user) = linked.or(advertised).or(hinted) {
            self.members.forget_of_region(gateway, &user);
            self.report_name_use(gateway, &user, Some(region));
        }
    }

    /// Reports that a region uses a name that belongs to another region.
    pub(crate) fn raise_name_alarm(&mut self, gateway: &GatewayId, user: &RegionId) {
        let owner = self.view().name_conflict(gateway, user, NameUse::Advert).cloned();
        self.report_name_use(gateway, user, owner.as_ref());
    }

    /// Reports the region that has taken a name. If the name fits its current owner no better, the
    /// owner may have taken it, so both are reported.
    fn report_name_use(&mut self, gateway: &GatewayId, user: &RegionId, owner: Option<&RegionId>) {
        let fits = self.view().name_fit(gateway, user);
        let owner = owner.filter(|owner| self.view().name_fit(gateway, owner) <= fits);
        for region in [Some(user), owner].into_iter().flatten() {
            let (gateway, region) = (gateway.clone(), Some(region.clone()));
            self.actions.extend(
                self.alarms
                    .raise_transient(Alarm::duplicate_gateway(gateway, region), self.now.mono),
            );
        }
    }
}

/// Returns true if a name contains this word, in any case. A word ends at a separator, and where
/// letters and digits meet, as in `eu1`.
pub(crate) fn contains_word(name: &str, word: &str) -> bool {
    let (name, word) = (name.to_ascii_lowercase(), word.to_ascii_lowercase());
    let continues = |before: &str, after: &str| {
        let (before, after) = (before.chars().next_back(), after.chars().next());
        before.zip(after).is_some_and(|(before, after)| {
            (before.is_ascii_alphabetic() && after.is_ascii_alphabetic())
                || (before.is_ascii_digit() && after.is_ascii_digit())
        })
    };
    name.match_indices(&word).any(|(start, _)| {
        let (before, rest) = name.split_at(start);
        let (_, after) = rest.split_at(word.len());
        !continues(before, &word) && !continues(&word, after)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_region_s_id_is_found_as_a_word_of_a_name() {
        for name in ["eu", "eu-1", "eu1", "EU-1", "gw-eu-1", "gw1_eu", "neu-eu-1"] {
            assert!(contains_word(name, "eu"), "{name}");
        }
        for name in ["neu-1", "eur-1", "e-u", "us-1"] {
            assert!(!contains_word(name, "eu"), "{name}");
        }
        assert!(contains_word("dc1-gw", "dc1") && !contains_word("dc12-gw", "dc1"));
    }

    #[test]
    fn no_region_can_use_up_the_room_for_reserved_names() {
        let mut names = ReservedNames::default();
        let mut reserve = |region: &str, number: u32| {
            let (gateway, region) = (format!("{region}-{number}"), region.parse().unwrap());
            let gateway: GatewayId = gateway.parse().unwrap();
            let reservation = Reservation { region, until: RESERVED_MAX };
            names.reserve(&gateway, reservation, 100, Duration::ZERO);
            names.region_of(&gateway, Duration::ZERO).is_some()
        };
        assert_eq!((0..200).filter(|number| reserve("us", *number)).count(), 50);
        assert!(reserve("eu", 2));
    }
}
