//! The hints about our own region, as exact sets of hashed identities.
//!
//! An identity comes from the last reading of the brokers, from the configuration, or from a
//! message that showed the node since that reading. The last two kinds are called *recent*. Without
//! them, a node that has just started would be ruled out until the next reading.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_wire::{Agent, Collective, Identity};

use crate::Now;
use crate::model::hints::{
    CollectiveInterest, IdentityHash, InterestRead, NameList, identity_map::IdentityMap,
};

/// Limit on the identities seen between two readings, over all collectives.
const RECENT_MAX: usize = 65_536;
/// Limit on the identities of one reading, over all collectives: 32 MB.
const READ_MAX: usize = 4_000_000;

/// The hints about our own region.
///
/// Limits: [`READ_MAX`] identities from a reading, of eight bytes each, and [`RECENT_MAX`]
/// identities seen since, which are forgotten after two polls. If a limit is exceeded, the hints
/// are not complete.
#[derive(Debug)]
pub(crate) struct LocalHints {
    collectives: BTreeMap<Collective, LocalCollectiveHints>,
    recent_len: usize,
    /// The start of the last reading that reached a server.
    read: Option<Now>,
    /// True if that reading covered all servers, and [`Self::mark_incomplete`] has not been called
    /// since.
    complete: bool,
    servers: u64,
    problem: String,
    poll: Duration,
    /// The time at which [`Self::expire_old_identities`] next has work. It may be early, but is
    /// never late.
    wake: Option<Duration>,
}

/// The identities, agents and services of one collective in our region.
#[derive(Debug, Default)]
pub(crate) struct LocalCollectiveHints {
    /// The identities from the last reading, sorted and without duplicates.
    read: Vec<IdentityHash>,
    /// The identities that were seen since the last reading, each with the time when it was seen,
    /// and the configured ones. Only configured identities can also be in `read`.
    recent: IdentityMap<Duration>,
    pub(crate) agents: NameList,
    pub(crate) services: NameList,
    /// The services that were found since the last reading began, with their times. Limit:
    /// [`NameList::MAX`].
    started: BTreeMap<Agent, Duration>,
}

/// The time that marks a configured identity in `recent`, so that it never expires.
const CONFIGURED: Duration = Duration::MAX;

impl LocalHints {
    pub(crate) fn new(
        collectives: &BTreeSet<Collective>,
        configured: &BTreeSet<Identity>,
        poll: Duration,
    ) -> Self {
        let mut recent = IdentityMap::default();
        for identity in configured {
            recent.insert(IdentityHash::of(identity.as_str()), CONFIGURED);
        }
        let known =
            || LocalCollectiveHints { recent: recent.clone(), ..LocalCollectiveHints::default() };
        Self {
            collectives: collectives
                .iter()
                .map(|collective| (collective.clone(), known()))
                .collect(),
            recent_len: 0,
            read: None,
            complete: false,
            servers: 0,
            problem: String::new(),
            poll,
            wake: None,
        }
    }

    /// Applies a new configuration, as for [`Self::new`]. The hints are not complete until the next
    /// reading, because the last one did not look for the nodes of new collectives.
    pub(crate) fn reconfigure(
        &mut self,
        collectives: &BTreeSet<Collective>,
        configured: &BTreeSet<Identity>,
        poll: Duration,
    ) {
        let mut next = Self::new(collectives, configured, poll).collectives;
        for (collective, new) in &mut next {
            let Some(mut known) = self.collectives.remove(collective) else { continue };
            known.recent.retain(|_, seen| *seen != CONFIGURED);
            new.recent_identities().for_each(|identity| known.recent.insert(identity, CONFIGURED));
            *new = known;
        }
        (self.collectives, self.poll) = (next, poll);
        self.recount_recent_identities();
        self.mark_incomplete();
    }

    pub(crate) fn collectives(&self) -> impl Iterator<Item = (&Collective, &LocalCollectiveHints)> {
        self.collectives.iter()
    }

    pub(crate) fn get(&self, collective: &Collective) -> Option<&LocalCollectiveHints> {
        self.collectives.get(collective)
    }

    /// Returns true if the hints are complete, so that an unknown identity can be taken not to be
    /// in the region. They stop being complete after two poll intervals without a reading.
    pub(crate) fn is_complete(&self, now: Duration) -> bool {
        self.complete
            && self.recent_len < RECENT_MAX
            && self.complete_until().is_some_and(|until| now < until)
    }

    fn complete_until(&self) -> Option<Duration> {
        self.read.map(|read| read.mono + self.poll * 2)
    }

    /// Returns the next time when the hints may change by themselves: they stop being complete, or
    /// identities expire.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.wake
    }

    /// Returns the time when the servers were last read, in whole seconds since 1970-01-01 UTC.
    /// Zero if they were never read.
    pub(crate) fn last_poll_date(&self) -> Duration {
        Duration::from_secs(self.read.map_or(0, |read| read.unix.as_secs()))
    }

    /// Returns the start of the last reading, so that its date can be corrected after the wall
    /// clock has jumped.
    pub(crate) fn last_poll_start_mut(&mut self) -> Option<&mut Now> {
        self.read.as_mut()
    }

    /// Returns the numbers of identities that were read and that were seen since, over all
    /// collectives. Returns `None` without a reading.
    pub(crate) fn polled_and_recent_counts(&self) -> Option<(usize, usize)> {
        let read = self.collectives.values().map(|known| known.read.len()).sum();
        self.read.map(|_| (read, self.recent_len))
    }

    pub(crate) fn polled_server_count(&self) -> u64 {
        self.servers
    }

    pub(crate) fn last_poll_problem(&self) -> &str {
        &self.problem
    }

    /// Marks the hints as incomplete until the next reading, because a node may have connected
    /// unnoticed.
    pub(crate) fn mark_incomplete(&mut self) {
        self.complete = false;
    }

    /// Applies the result of a reading that began at `began`.
    ///
    /// - A complete reading replaces all identities, except for those that were seen after it
    ///   began.
    /// - An incomplete reading only adds identities, because the nodes that it lacks may be on a
    ///   server that did not respond.
    /// - A *share* is a reading of only this gateway's servers, while siblings read the others. It
    ///   replaces the previous reading. No complete one will follow, so nodes that have left would
    ///   otherwise be advertised for ever.
    pub(crate) fn apply_poll_result(&mut self, reading: InterestRead, began: Now) {
        let InterestRead { complete, is_share, servers, collectives, problem, names: _ } = reading;
        self.servers = servers;
        self.problem = problem;
        let count: usize = collectives.iter().map(|found| found.identities.len()).sum();
        self.complete = complete && count <= READ_MAX;
        if servers > 0 {
            self.read = Some(began);
        }
        self.wake = self.complete_until();
        let mut found: BTreeMap<Collective, CollectiveInterest> =
            collectives.into_iter().map(|found| (found.collective.clone(), found)).collect();
        let mut identities_left = READ_MAX;
        for (collective, known) in &mut self.collectives {
            let found = found.remove(collective);
            if is_share {
                known.read.clear();
                known.agents = NameList::default();
                known.services = NameList::default();
            }
            known.apply_poll_result(found, complete, began.mono, identities_left);
            identities_left = identities_left.saturating_sub(known.read.len());
        }
        self.recount_recent_identities();
    }

    /// Returns true if an identity is known in a collective or, without one, anywhere in the
    /// region.
    pub(crate) fn knows_identity(
        &self,
        collective: Option<&Collective>,
        identity: IdentityHash,
    ) -> bool {
        match collective {
            Some(name) => self.get(name).is_some_and(|known| known.knows_identity(identity)),
            None => self.collectives.values().any(|known| known.knows_identity(identity)),
        }
    }

    /// Records that a node was seen in a collective or, for `None`, in all collectives. Returns
    /// true if that added the identity, and false if it was known or the limit is reached.
    pub(crate) fn on_node_seen(
        &mut self,
        collective: Option<&Collective>,
        identity: IdentityHash,
        now: Duration,
    ) -> bool {
        let mut new = false;
        for (name, known) in &mut self.collectives {
            let meant = collective.is_none_or(|wanted| wanted == name);
            if meant && self.recent_len < RECENT_MAX && known.on_node_seen(identity, now) {
                self.recent_len += 1;
                new = true;
                self.wake = self.wake.or(Some(now + self.poll * 2));
            }
        }
        new
    }

    /// Records a service that was found between two readings. Returns true if it is new.
    pub(crate) fn on_service_found(
        &mut self,
        collective: &Collective,
        agent: Agent,
        now: Duration,
    ) -> bool {
        let Some(known) = self.collectives.get_mut(collective) else { return false };
        let is_new = !known.services.contains(agent.as_str());
        let services = known.services.iter().filter_map(|name| Agent::try_from(name).ok());
        known.services = NameList::new(&services.chain([agent.clone()]).collect::<Vec<_>>());
        if known.started.len() < NameList::MAX {
            known.started.insert(agent, now);
        }
        is_new
    }

    /// Forgets the recent identities that are older than two poll intervals. If a sibling now reads
    /// the brokers (`siblings_read`), it also forgets our last reading once that is as old. Returns
    /// true if anything changed.
    pub(crate) fn expire_old_identities(&mut self, now: Duration, siblings_read: bool) -> bool {
        if self.wake.is_none_or(|due| now < due) {
            return false;
        }
        let ends = self.complete_until().is_some_and(|until| until <= now);
        let before = (self.complete, self.recent_len, self.read.is_some());
        self.complete &= !ends;
        if ends && siblings_read {
            self.read = None;
        }
        let horizon = now.saturating_sub(self.poll * 2);
        for known in self.collectives.values_mut() {
            known.recent.retain(|_, seen| *seen > horizon);
            if self.read.is_none() {
                known.read = Vec::new();
            }
        }
        self.recount_recent_identities();
        let busy = self.recent_len > 0 || (self.read.is_some() && siblings_read);
        self.wake =
            if self.complete { self.complete_until() } else { busy.then(|| now + self.poll) };
        before != (self.complete, self.recent_len, self.read.is_some())
    }

    fn recount_recent_identities(&mut self) {
        let ages = |known: &LocalCollectiveHints| {
            known.recent.values().filter(|seen| **seen != CONFIGURED).count()
        };
        self.recent_len = self.collectives.values().map(ages).sum();
    }
}

impl LocalCollectiveHints {
    /// Returns true if the identity is known. Unlike a filter, this has no false positives.
    pub(crate) fn knows_identity(&self, identity: IdentityHash) -> bool {
        identity.is_in(&self.read) || self.recent.contains(identity)
    }

    /// Returns up to `count` identities from `from` onwards, sorted, and the value of `from` for
    /// the next page, if there may be one.
    pub(crate) fn page_of_identities(
        &self,
        from: IdentityHash,
        count: usize,
    ) -> (Vec<IdentityHash>, Option<IdentityHash>) {
        let begin = self.read.partition_point(|identity| *identity < from);
        let read = self.read.iter().skip(begin).take(count).copied();
        let mut some: Vec<IdentityHash> =
            read.chain(self.recent.keys_from(from).take(count)).collect();
        some.sort_unstable();
        some.truncate(count);
        let whole = some.len() < count;
        let next = some.last().filter(|_| !whole).and_then(|last| last.0.checked_add(1));
        (some, next.map(IdentityHash))
    }

    pub(crate) fn polled_identities(&self) -> &[IdentityHash] {
        &self.read
    }

    pub(crate) fn recent_identities(&self) -> impl Iterator<Item = IdentityHash> {
        self.recent.keys_from(IdentityHash(0))
    }

    pub(crate) fn recent_identity_count(&self) -> usize {
        self.recent.len()
    }

    /// Returns those of [`Self::recent_identities`] that are in one of `shards` shards.
    pub(crate) fn recent_identities_in_shard(
        &self,
        shard: u16,
        shards: u16,
    ) -> impl Iterator<Item = IdentityHash> {
        let later = self.recent.keys_from(IdentityHash::first_of_shard(shard, shards));
        later.take_while(move |identity| identity.shard(shards) == shard)
    }

    fn on_node_seen(&mut self, identity: IdentityHash, now: Duration) -> bool {
        if identity.is_in(&self.read) {
            return false;
        }
        if let Some(seen) = self.recent.get_mut(identity) {
            *seen = now.max(*seen);
            return false;
        }
        self.recent.insert(identity, now);
        true
    }

    fn apply_poll_result(
        &mut self,
        found: Option<CollectiveInterest>,
        complete: bool,
        began: Duration,
        identities_left: usize,
    ) {
        let (mut read, mut agents, mut services) = match found {
            Some(found) => (found.identities, found.agents, found.services),
            None => (Vec::new(), Vec::new(), Vec::new()),
        };
        if complete {
            self.recent.retain(|_, seen| *seen >= began);
        } else {
            read.append(&mut self.read);
            agents.extend(self.agents.iter().filter_map(|agent| Agent::try_from(agent).ok()));
            services
                .extend(self.services.iter().filter_map(|service| Agent::try_from(service).ok()));
        }
        // This is cheap if the list is sorted already.
        read.sort_unstable();
        read.dedup();
        read.truncate(identities_left);
        read.shrink_to_fit();
        self.read = read;
        let read = &self.read;
        self.recent.retain(|identity, seen| *seen == CONFIGURED || !identity.is_in(read));
        self.agents = NameList::new(&agents);
        // Keep the services that were found during the reading. It may have read their server
        // before they started.
        self.started.retain(|_, found| *found >= began);
        self.services = NameList::new(services.iter().chain(self.started.keys()));
    }
}
