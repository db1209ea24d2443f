//! The recent discoveries that this gateway has sent to other regions.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::{
    RequestId, Transport,
    reach::{Scope, SenderHash},
};
use bytes::Bytes;

use super::census::RegionReplyCount;
use crate::{
    Creator, RegionId, RequestBody,
    model::{expiring_map::ExpiringMap, return_address::ReturnAddress},
};

/// The time in which a client's next question is expected, after the end of its listening.
const KEEP: Duration = Duration::from_secs(20);
/// Limits on the searches, and on the regions of all. Beyond either, the next to expire is forgotten.
const SEARCHES_MAX: usize = 2048;
const REGIONS_MAX: usize = 16_384;
/// Limit on the refused senders of all searches together. Further ones look like lost replies.
const REFUSED_MAX: usize = 1 << 18;
/// The time in which a client that is still waiting asks again.
const NEXT_QUESTION: Duration = Duration::from_millis(400);
/// Limit on the age of a search that delays a drain.
const DRAIN_DELAY_MAX: Duration = Duration::from_secs(10);

/// The searches, by request id.
#[derive(Debug, Default)]
pub(crate) struct Searches {
    open: ExpiringMap<String, Search>,
    regions: usize,
    refused: usize,
    /// The time until which a client is expected to ask for a count.
    awaited_until: Duration,
}

/// One discovery.
#[derive(Debug)]
pub(super) struct Search {
    entered: Duration,
    /// The return address in its replies.
    pub(super) address: String,
    /// The time for which its client listens; `None` until it asks.
    pub(super) listen: Option<Duration>,
    /// Its collective. A question for another one gets no tallies.
    pub(super) collective: String,
    /// The known nodes whose tallies its client wants.
    pub(super) scope: Option<Scope>,
    /// The regions that it was sent to.
    pub(super) regions: BTreeMap<RegionId, RegionReplyCount>,
    refused: usize,
}

impl Searches {
    /// Begins a search, unless it is known.
    pub(super) fn open(&mut self, discovery: &RequestBody, address: &ReturnAddress, now: Duration) {
        let request = &discovery.request;
        if self.get_mut(request).is_none() {
            let search = Search {
                entered: now,
                address: address.pack(),
                listen: None,
                collective: discovery.collective.clone(),
                scope: None,
                regions: BTreeMap::new(),
                refused: 0,
            };
            self.open.insert(request.to_string(), search, now + KEEP);
        }
    }

    pub(super) fn add_region(
        &mut self,
        request: &RequestId,
        region: &RegionId,
        census: RegionReplyCount,
    ) {
        if let Some(search) = self.get_mut(request)
            && !search.regions.contains_key(region)
        {
            search.regions.insert(region.clone(), census);
            self.regions += 1;
        }
        while (self.regions > REGIONS_MAX || self.open.len() > SEARCHES_MAX)
            && let Some(search) = self.open.pop_first()
        {
            self.on_removed(&search);
        }
    }

    pub(super) fn get(&self, request: &RequestId, now: Duration) -> Option<&Search> {
        self.open.get(request.as_str(), now)
    }

    pub(super) fn get_mut(&mut self, request: &RequestId) -> Option<&mut Search> {
        self.open.get_mut(request.as_str())
    }

    /// Keeps a search for as long as its client listens, and returns it.
    pub(super) fn on_question(
        &mut self,
        request: &RequestId,
        listen: Duration,
        now: Duration,
    ) -> Option<&mut Search> {
        let key = request.to_string();
        let mut search = self.open.remove(&key)?;
        search.listen = Some(listen);
        let end = now.max(search.entered + listen);
        let awaited_until = (end + NEXT_QUESTION).min(search.entered + DRAIN_DELAY_MAX);
        self.awaited_until = self.awaited_until.max(awaited_until);
        self.open.insert(key, search, end + KEEP);
        self.get_mut(request)
    }

    pub(super) fn is_awaited(&self, now: Duration) -> bool {
        now < self.awaited_until
    }

    pub(super) fn on_passed(&mut self, request: &str, region: &RegionId) {
        let search = self.open.get_mut(request);
        if let Some(census) = search.and_then(|search| search.regions.get_mut(region)) {
            census.on_reply_forwarded();
        }
    }

    /// Notes a reply that has arrived, but that our policy does not accept. The client must not wait
    /// for it, or a single node could put its region in doubt.
    pub(crate) fn on_refused(&mut self, request: &str, from: &Creator, payload: &Bytes) {
        if self.refused < REFUSED_MAX
            && let Some(search) = self.open.get_mut(request)
            && let Some(census) = search.regions.get_mut(&from.region)
            && let Ok(reply) = Transport::decode(payload.clone())
            && census.record_reply_refused_here(
                &from.gateway,
                SenderHash::of(reply.sender().unwrap_or_default()),
            )
        {
            search.refused += 1;
            self.refused += 1;
        }
    }

    pub(super) fn expire(&mut self, now: Duration) {
        while let Some(search) = self.open.pop_expired(now) {
            self.on_removed(&search);
        }
    }

    fn on_removed(&mut self, search: &Search) {
        self.regions -= search.regions.len();
        self.refused -= search.refused;
    }
}
