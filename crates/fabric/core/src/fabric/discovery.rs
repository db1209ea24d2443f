//! The choice of an address for each gateway: from its record in gossip, or from its advert.
//!
//! Gossip supplies addresses, and the links decide who is gone. The address in an advert is used
//! where gossip cannot supply one, and where it has failed to.

use std::{collections::BTreeMap, time::Duration};

use crate::{AddressSource, GatewayId, Member, RegionId};

/// Time for which gossip may lack the address of a present gateway before its advert is used.
pub(crate) const GOSSIP_WAIT: Duration = Duration::from_secs(60);
/// Time for which a gateway is a member without links that lead to it: after its record has arrived,
/// and after the links are gone. Members are dialled more often than lost gateways.
pub(crate) const MEMBER_GRACE: Duration = Duration::from_secs(15);

/// The name of a gateway, and its region. Gateways of several regions may use the same name.
pub(crate) type MemberKey = (GatewayId, RegionId);

/// The addresses of other gateways, as gossip and adverts report them.
#[derive(Debug, Default)]
pub(crate) struct Discovery {
    /// Limit: that of [`Self::take_record`], and one for each advertised gateway.
    records: BTreeMap<MemberKey, Record>,
    /// Limit: one for each topology that is kept.
    advertised: BTreeMap<MemberKey, Advertised>,
    /// The time at which the advert replaces gossip, for each gateway that gossip should have
    /// supplied. Limit: one for each advertised gateway.
    awaited: BTreeMap<MemberKey, Duration>,
}

#[derive(Debug)]
struct Record {
    member: Member,
    /// The time until which the record counts without an advert.
    fresh_until: Duration,
}

/// A gateway that is present or recently was, as its advert describes it.
#[derive(Clone, Debug)]
pub(crate) struct Advertised {
    pub(crate) member: Member,
    pub(crate) path: Path,
}

/// The links that lead to an advertised gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Path {
    /// Links that all carry gossip.
    Gossip,
    /// Only links of which some carry no gossip.
    Adverts,
    /// None any more.
    Gone,
}

impl Discovery {
    /// Takes the newest valid record of a gateway. Beyond `records_max`, only those of advertised
    /// gateways are kept.
    pub(crate) fn take_record(&mut self, member: Member, records_max: usize, now: Duration) {
        let key = key_of(&member);
        let is_known = self.records.contains_key(&key) || self.advertised.contains_key(&key);
        if is_known || self.records.len() < records_max {
            self.records.insert(key.clone(), Record { member, fresh_until: now + MEMBER_GRACE });
            self.review_wait(&key, now);
        }
    }

    /// Forgets the records with this name, in all regions.
    pub(crate) fn forget_records(&mut self, gateway: &GatewayId, now: Duration) {
        let removed = self.records.extract_if(.., |(name, _), _| name == gateway);
        for key in removed.map(|(key, _)| key).collect::<Vec<_>>() {
            self.review_wait(&key, now);
        }
    }

    /// Forgets all about a gateway, until gossip or adverts report it again.
    pub(crate) fn forget(&mut self, gateway: &GatewayId, now: Duration) {
        self.advertised.retain(|(name, _), _| name != gateway);
        self.awaited.retain(|(name, _), _| name != gateway);
        self.forget_records(gateway, now);
    }

    /// Replaces the gateways that adverts describe.
    pub(crate) fn take_adverts(&mut self, advertised: Vec<Advertised>, now: Duration) {
        self.advertised = advertised.into_iter().map(|it| (key_of(&it.member), it)).collect();
        self.awaited.retain(|key, _| self.advertised.contains_key(key));
        for key in self.advertised.keys().cloned().collect::<Vec<_>>() {
            self.review_wait(&key, now);
        }
    }

    /// Returns the gateways for which [`Self::choose`] may have a result.
    pub(crate) fn candidates(&self) -> impl Iterator<Item = &MemberKey> {
        let unadvertised = self.records.keys().filter(|key| !self.advertised.contains_key(*key));
        self.advertised.keys().chain(unadvertised)
    }

    /// Returns a gateway with the address to dial, or `None` if it is gone or has no address yet.
    /// `current` is the last result for it, whose address stays while there is no other.
    pub(crate) fn choose(
        &self,
        key: &MemberKey,
        current: Option<&Member>,
        now: Duration,
    ) -> Option<Member> {
        let record = self.records.get(key);
        let fresh = record.filter(|record| now < record.fresh_until).map(|record| &record.member);
        let Some(Advertised { member, path }) = self.advertised.get(key) else {
            return fresh.cloned();
        };
        // A record may be faster than the adverts of a gateway that has restarted.
        if let Some(restarted) = fresh.filter(|fresh| fresh.incarnation > member.incarnation) {
            return Some(restarted.clone());
        }
        let record = record.map(|record| &record.member);
        let address = match path {
            Path::Gossip if self.is_overdue(key, now) => member,
            Path::Gossip => record.or(current)?,
            Path::Adverts => member,
            Path::Gone => current.or(fresh)?,
        };
        // The state is always that of the advert, because records of one incarnation have no order.
        Some(Member { endpoint: address.endpoint.clone(), reach: address.reach, ..member.clone() })
    }

    /// Returns where the address of a gateway comes from, or `None` if no source reports it now.
    pub(crate) fn source(&self, key: &MemberKey, now: Duration) -> Option<AddressSource> {
        let record = self.records.get(key);
        let is_supplied = match self.advertised.get(key).map(|advertised| advertised.path) {
            Some(Path::Gossip) if self.is_overdue(key, now) => {
                return Some(AddressSource::Fallback);
            }
            Some(Path::Adverts) => return Some(AddressSource::Advert),
            Some(Path::Gossip) => record.is_some(),
            Some(Path::Gone) | None => record.is_some_and(|record| now < record.fresh_until),
        };
        is_supplied.then_some(AddressSource::Gossip)
    }

    /// Returns when a result of [`Self::choose`] next changes by itself.
    pub(crate) fn next_deadline(&self, now: Duration) -> Option<Duration> {
        let fresh = self.records.values().map(|record| record.fresh_until);
        fresh.chain(self.awaited.values().copied()).filter(|due| *due > now).min()
    }

    fn is_overdue(&self, key: &MemberKey, now: Duration) -> bool {
        self.awaited.get(key).is_some_and(|due| *due <= now)
    }

    /// Starts or ends the wait for a record. One with another address than the advert does not count,
    /// because a peer can replay the record of an earlier incarnation.
    fn review_wait(&mut self, key: &MemberKey, now: Duration) {
        let record = self.records.get(key).map(|record| &record.member);
        let is_missing = self.advertised.get(key).is_some_and(|Advertised { member, path }| {
            let agrees = |it: &Member| it.endpoint == member.endpoint && it.reach == member.reach;
            *path == Path::Gossip && !record.is_some_and(agrees)
        });
        if is_missing {
            self.awaited.entry(key.clone()).or_insert(now + GOSSIP_WAIT);
        } else {
            self.awaited.remove(key);
        }
    }
}

pub(crate) fn key_of(member: &Member) -> MemberKey {
    (member.gateway.clone(), member.region.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{GatewayState, Incarnation, testing};

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn us() -> Member {
        testing::member("us", "us-1")
    }

    fn moved() -> Member {
        Member { endpoint: "moved:7440".parse().unwrap(), incarnation: Incarnation(2), ..us() }
    }

    fn advertised(member: Member, path: Path) -> Discovery {
        let mut discovery = Discovery::default();
        discovery.take_adverts(vec![Advertised { member, path }], at(0));
        discovery
    }

    fn chosen(discovery: &Discovery, seconds: u64) -> (Option<Member>, Option<AddressSource>) {
        let key = key_of(&us());
        (discovery.choose(&key, None, at(seconds)), discovery.source(&key, at(seconds)))
    }

    #[test]
    fn advert_is_used_at_once_where_gossip_does_not_lead() {
        let discovery = advertised(us(), Path::Adverts);
        assert_eq!(chosen(&discovery, 0), (Some(us()), Some(AddressSource::Advert)));
        assert_eq!(discovery.next_deadline(at(0)), None);
    }

    #[test]
    fn advert_replaces_gossip_after_a_minute_until_the_record_arrives() {
        let mut discovery = advertised(us(), Path::Gossip);
        discovery.take_adverts(vec![Advertised { member: us(), path: Path::Gossip }], at(30));
        assert_eq!(chosen(&discovery, 59), (None, None));
        assert_eq!(discovery.next_deadline(at(59)), Some(at(60)));
        assert_eq!(chosen(&discovery, 60), (Some(us()), Some(AddressSource::Fallback)));
        assert_eq!(discovery.next_deadline(at(60)), None);
        discovery.take_record(us(), 10, at(70));
        assert_eq!(chosen(&discovery, 7000), (Some(us()), Some(AddressSource::Gossip)));
    }

    #[test]
    fn replayed_record_hides_a_new_address_for_a_minute_at_most() {
        let mut discovery = advertised(moved(), Path::Gossip);
        discovery.take_record(us(), 10, at(30));
        assert_eq!(chosen(&discovery, 59).0.unwrap().endpoint, us().endpoint);
        assert_eq!(chosen(&discovery, 60), (Some(moved()), Some(AddressSource::Fallback)));
    }

    #[test]
    fn record_cannot_make_a_present_gateway_leave() {
        let mut discovery = advertised(us(), Path::Gossip);
        discovery.take_record(Member { state: GatewayState::Draining, ..us() }, 10, at(0));
        assert_eq!(chosen(&discovery, 0).0, Some(us()));
        discovery.forget_records(&us().gateway, at(5));
        assert_eq!(discovery.choose(&key_of(&us()), Some(&us()), at(5)), Some(us()));
        assert_eq!(discovery.next_deadline(at(5)), Some(at(65)));
    }

    #[test]
    fn record_without_links_counts_only_briefly() {
        let mut discovery = advertised(us(), Path::Gone);
        assert_eq!(chosen(&discovery, 0).0, None);
        discovery.take_record(moved(), 10, at(0));
        assert_eq!(chosen(&discovery, 14).0, Some(moved()));
        discovery.take_adverts(Vec::new(), at(1));
        assert_eq!(chosen(&discovery, 14), (Some(moved()), Some(AddressSource::Gossip)));
        assert_eq!(chosen(&discovery, 15), (None, None));
    }

    #[test]
    fn flood_of_records_leaves_room_for_advertised_gateways() {
        let mut discovery = advertised(us(), Path::Gossip);
        for number in 0..100 {
            discovery.take_record(testing::member("sa", &format!("sa-{number}")), 10, at(0));
        }
        discovery.take_record(us(), 10, at(0));
        assert_eq!(discovery.candidates().count(), 11);
        assert_eq!(chosen(&discovery, 0).1, Some(AddressSource::Gossip));
    }
}
