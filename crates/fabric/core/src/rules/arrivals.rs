//! The signed requests that came to our region from others.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use antiphon_wire::Fingerprint;

use crate::{ArrivedRequest, RECEIPTS_MAX};

/// Limit on the requests of other regions: 1000 a second with Choria's usual time to live.
const ARRIVED_MAX: usize = 1 << 17;
/// Limit on the requests of our own region.
const ENTERED_MAX: usize = 4096;

/// The requests of other regions that nodes may still accept, numbered in the order of their arrival.
///
/// Limits: [`ARRIVED_MAX`] and [`ENTERED_MAX`]. Beyond them, the oldest request is forgotten.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    log: VecDeque<Arrival>,
    /// The number of the first entry in `log`.
    first: u64,
    /// The second in which each request expires, as [`crate::Now::mono`].
    expiries: BTreeMap<Fingerprint, u64>,
    /// The latest requests of our own region. Another region that sends one of them back must not
    /// stop the copies that the client is still publishing.
    entered: BTreeSet<Fingerprint>,
    entered_order: VecDeque<Fingerprint>,
}

#[derive(Clone, Copy, Debug)]
struct Arrival {
    fingerprint: Fingerprint,
    expiry_secs: u64,
    publisher: Publisher,
}

/// The gateway that publishes a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Publisher {
    This,
    Sibling,
}

impl Arrivals {
    /// Returns true if the request came from another region.
    pub(crate) fn contains(&self, fingerprint: Fingerprint, now: Duration) -> bool {
        self.expiries.get(&fingerprint).is_some_and(|expiry| now.as_secs() <= *expiry)
    }

    /// Returns the number that the next request gets.
    pub(crate) fn end(&self) -> u64 {
        self.first + self.log.len() as u64
    }

    /// Adds a request of another region, unless it is known. Returns true if it was added.
    pub(crate) fn add(
        &mut self,
        ArrivedRequest { fingerprint, seconds }: ArrivedRequest,
        publisher: Publisher,
        now: Duration,
    ) -> bool {
        if seconds == 0 || self.contains(fingerprint, now) || self.entered.contains(&fingerprint) {
            return false;
        }
        while let Some(oldest) = self.log.front().copied()
            && (oldest.expiry_secs < now.as_secs() || self.log.len() >= ARRIVED_MAX)
        {
            self.log.pop_front();
            self.first += 1;
            // The request may have arrived again after it expired.
            if self.expiries.get(&oldest.fingerprint) == Some(&oldest.expiry_secs) {
                self.expiries.remove(&oldest.fingerprint);
            }
        }
        let expiry_secs = now.as_secs() + u64::from(seconds);
        self.expiries.insert(fingerprint, expiry_secs);
        self.log.push_back(Arrival { fingerprint, expiry_secs, publisher });
        true
    }

    /// Adds a request of our own region.
    pub(crate) fn add_entered(&mut self, fingerprint: Fingerprint) {
        if !self.entered.insert(fingerprint) {
            return;
        }
        self.entered_order.push_back(fingerprint);
        if self.entered_order.len() > ENTERED_MAX
            && let Some(oldest) = self.entered_order.pop_front()
        {
            self.entered.remove(&oldest);
        }
    }

    /// Returns a report that starts at number `from`, and the number at which the next one starts.
    /// From number `linked` on, it leaves out what siblings publish, because they report that
    /// themselves.
    pub(crate) fn report(
        &self,
        from: u64,
        linked: u64,
        now: Duration,
    ) -> (Vec<ArrivedRequest>, u64) {
        let mut next = from.max(self.first);
        let skipped = usize::try_from(next - self.first).unwrap_or(usize::MAX);
        let mut requests = Vec::new();
        for arrival in self.log.iter().skip(skipped) {
            if requests.len() == RECEIPTS_MAX {
                break;
            }
            let left = arrival.expiry_secs.saturating_sub(now.as_secs());
            if left > 0 && (next < linked || arrival.publisher == Publisher::This) {
                let seconds = u32::try_from(left).unwrap_or(u32::MAX);
                requests.push(ArrivedRequest { fingerprint: arrival.fingerprint, seconds });
            }
            next += 1;
        }
        (requests, next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::at;

    fn request(number: u64, seconds: u32) -> ArrivedRequest {
        ArrivedRequest { fingerprint: Fingerprint(number), seconds }
    }

    #[test]
    fn arrivals_are_limited_and_expire() {
        let mut arrivals = Arrivals::default();
        for number in 0..=ARRIVED_MAX as u64 {
            arrivals.add(request(number, 60), Publisher::This, at(0).mono);
        }
        let known = |number, second| arrivals.contains(Fingerprint(number), at(second).mono);
        assert_eq!([known(0, 0), known(1, 60), known(1, 61)], [false, true, false]);
        arrivals.add(request(0, 60), Publisher::This, at(61).mono);
        assert_eq!((arrivals.log.len(), arrivals.expiries.len()), (1, 1));
    }

    #[test]
    fn reports_contain_requests_of_siblings_only_from_before_the_link() {
        let mut arrivals = Arrivals::default();
        for (number, publisher) in
            [(0, Publisher::Sibling), (1, Publisher::Sibling), (2, Publisher::This)]
        {
            arrivals.add(request(number, 60), publisher, at(0).mono);
        }
        assert_eq!(arrivals.report(0, 1, at(10).mono), (vec![request(0, 50), request(2, 50)], 3));
        assert_eq!(arrivals.report(3, 1, at(10).mono), (vec![], 3));
    }
}
