//! The servers of the region's broker: which of them exist, and which gateway reads them.
//!
//! A server *exists* while a gateway reads it, or reads another one that has a route to it. Servers are
//! known by their ids, which change with each start.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::GatewayId;
use antiphon_wire::Collective;

use crate::Sight;

/// Time without a copy after which a sibling's sight no longer counts. A machine without power would
/// otherwise keep vouching for its own server.
const SIGHT_LASTS: Duration = Duration::from_secs(5);
/// Time for which a server may be unread, as while its gateway restarts, before the list is partial.
const UNREAD_MAX: Duration = Duration::from_secs(300);
/// Limit on the servers whose last reading is remembered. Further ones count as never read.
const SERVERS_MAX: usize = 1024;

/// A server's place in its cluster, and the counters that change when nodes come or go.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerGlance {
    /// The server's id.
    pub id: String,
    /// The ids of the servers to which it has routes.
    pub routes: BTreeSet<String>,
    /// The number of its clients.
    pub connections: u64,
    /// The number of clients that it has accepted since its start.
    pub accepted: u64,
    /// The number of its subscriptions.
    pub subscriptions: u64,
}

/// The result of a reading, apart from its nodes.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    /// The servers that were read completely, as they were before.
    pub servers: Vec<ServerGlance>,
    /// The collectives whose nodes were looked for.
    pub collectives: BTreeSet<Collective>,
    /// True if leaf connections or NATS gateways lead to unread servers that may have nodes.
    pub has_bridges: bool,
    /// The reason why a monitor could not be read.
    pub failure: Option<String>,
    /// The time that the slowest of `servers` took.
    pub cost: Duration,
}

/// The sights of the region's gateways.
#[derive(Debug, Default)]
pub(crate) struct Cluster {
    own: Option<Sight>,
    /// Those of the siblings, with the time from which the next copy is due. Limit: one for each source of copies.
    siblings: BTreeMap<GatewayId, (Sight, Duration)>,
    /// The time until which the last reading of each server is recent enough.
    recent_until: BTreeMap<String, Duration>,
    /// The servers and collectives of the current sights or, while there are none, of the last ones.
    last: Extent,
}

/// The sum of several sights.
#[derive(Debug, Default)]
struct Extent {
    servers: BTreeSet<String>,
    collectives: BTreeSet<Collective>,
    has_bridges: bool,
}

impl Cluster {
    pub(crate) fn own(&self) -> Option<&Sight> {
        self.own.as_ref()
    }

    /// Sets the sight of this gateway. Returns true if it has changed.
    pub(crate) fn set_own(&mut self, sight: Option<Sight>, now: Duration) -> bool {
        let has_changed = self.own != sight;
        self.own = sight;
        self.sum_up(now);
        has_changed
    }

    /// Sets the sight of a sibling. Returns true if it has changed.
    pub(crate) fn set_sibling(
        &mut self,
        sibling: &GatewayId,
        sight: Option<Sight>,
        now: Duration,
    ) -> bool {
        let has_changed = self.siblings.remove(sibling).map(|(before, _)| before) != sight;
        self.siblings.extend(sight.map(|sight| (sibling.clone(), (sight, now))));
        self.sum_up(now);
        has_changed
    }

    pub(crate) fn postpone_copy(&mut self, sibling: &GatewayId, pause: Duration) {
        if let Some((_, due)) = self.siblings.get_mut(sibling) {
            *due += pause;
        }
    }

    /// Returns true if no gateway has read this server recently.
    pub(crate) fn is_neglected(&self, server: &str) -> bool {
        !self.recent_until.contains_key(server)
    }

    /// Forgets old sights and readings. Returns true if there were any.
    pub(crate) fn expire(&mut self, now: Duration) -> bool {
        let before = (self.siblings.len(), self.recent_until.len());
        self.siblings.retain(|_, (_, due)| now < *due + SIGHT_LASTS);
        self.sum_up(now);
        self.recent_until.retain(|_, until| now < *until);
        before != (self.siblings.len(), self.recent_until.len())
    }

    /// Returns the seconds for which the last reading of each server is still recent enough.
    pub(crate) fn recent_secs(&self, now: Duration) -> BTreeMap<String, u64> {
        let servers = self.recent_until.iter();
        servers.map(|(id, until)| (id.clone(), until.saturating_sub(now).as_secs())).collect()
    }

    /// Takes a sibling's [`Self::recent_secs`]. Returns true if a server is new.
    pub(crate) fn learn_recent(&mut self, servers: &BTreeMap<String, u64>, now: Duration) -> bool {
        let before = self.recent_until.len();
        // Known times stay, because the delay of each copy would prolong them.
        for (id, secs) in servers.iter().filter(|(_, secs)| **secs > SIGHT_LASTS.as_secs()) {
            if !self.recent_until.contains_key(id) {
                self.set_recent(id, now + Duration::from_secs(*secs).min(UNREAD_MAX));
            }
        }
        before != self.recent_until.len()
    }

    /// Returns true if this gateway reads the server.
    pub(crate) fn is_ours(&self, server: &str) -> bool {
        self.own.as_ref().is_some_and(|sight| sight.read.contains(server))
    }

    /// Returns true if a sibling whose name comes before `gateway` reads the server.
    pub(crate) fn is_read_before(&self, gateway: &GatewayId, server: &str) -> bool {
        let mut earlier = self.siblings.iter().filter(|(sibling, _)| *sibling < gateway);
        earlier.any(|(_, (sight, _))| sight.read.contains(server))
    }

    pub(crate) fn exists(&self, server: &str) -> bool {
        self.last.servers.contains(server) && !self.is_blind()
    }

    /// Returns true if the sights name all servers that may have listed nodes. Routes do not show a
    /// server behind a leaf connection whose monitor has stopped answering.
    pub(crate) fn names_all(&self) -> bool {
        let may_hide = |sight: &Sight| sight.has_bridges && sight.failure.is_some();
        !self.is_blind() && !self.sights().any(may_hide)
    }

    /// Returns true if gateways read all servers now.
    pub(crate) fn is_whole(&self) -> bool {
        self.names_all() && self.unread().next().is_none()
    }

    /// Returns true if the region may have nodes that no reading has shown.
    pub(crate) fn is_partial(&self) -> bool {
        self.last.has_bridges || self.neglected() > 0
    }

    /// Returns the number of servers that no gateway has read recently.
    pub(crate) fn neglected(&self) -> usize {
        self.last.servers.iter().filter(|id| self.is_neglected(id)).count()
    }

    /// Returns true if the siblings have recently read servers that this gateway cannot read, and no
    /// server is left out.
    pub(crate) fn is_shared(&self) -> bool {
        let is_theirs = |(sight, _): &(Sight, _)| sight.read.iter().any(|id| !self.is_ours(id));
        self.own
            .as_ref()
            .is_some_and(|sight| sight.failure.is_none() && !sight.named.is_subset(&sight.read))
            && self.siblings.values().any(is_theirs)
            && !self.is_partial()
    }

    /// Returns the collectives that all readings look for.
    pub(crate) fn collectives(&self) -> &BTreeSet<Collective> {
        &self.last.collectives
    }

    /// Returns the number of nodes for which the last readings had no room.
    pub(crate) fn omitted(&self) -> u64 {
        self.sights().map(|sight| sight.omitted).fold(0, u64::saturating_add)
    }

    /// Returns the date of the latest reading, in seconds since 1970-01-01 UTC.
    pub(crate) fn read_secs(&self) -> u64 {
        self.sights().map(|sight| sight.read_secs).max().unwrap_or_default()
    }

    /// Returns the reason why the cluster is not whole, if a sight shows one.
    pub(crate) fn problem(&self) -> Option<String> {
        self.sights().find_map(|sight| sight.failure.clone()).or_else(|| {
            let server = self.unread().next()?;
            Some(format!("no running gateway has the monitor of server {server}"))
        })
    }

    fn unread(&self) -> impl Iterator<Item = &String> {
        let servers = self.last.servers.iter();
        servers.filter(|id| !self.sights().any(|sight| sight.read.contains(*id)))
    }

    fn is_blind(&self) -> bool {
        self.sights().all(|sight| sight.read.is_empty())
    }

    fn sights(&self) -> impl Iterator<Item = &Sight> + Clone {
        self.own.iter().chain(self.siblings.values().map(|(sight, _)| sight))
    }

    fn sum_up(&mut self, now: Duration) {
        let sights = self.sights().filter(|sight| !sight.read.is_empty());
        let collectives = sights.clone().map(|sight| sight.collectives.clone());
        let Some(collectives) = collectives.reduce(|all, next| &all & &next) else { return };
        let read: BTreeSet<String> =
            sights.clone().flat_map(|sight| &sight.read).cloned().collect();
        let has_bridges = sights.clone().any(|sight| sight.has_bridges);
        let servers = sights.flat_map(|sight| &sight.named).chain(&read).cloned().collect();
        self.last = Extent { servers, collectives, has_bridges };
        for id in &read {
            self.set_recent(id, now + UNREAD_MAX);
        }
    }

    fn set_recent(&mut self, server: &str, until: Duration) {
        if self.recent_until.len() < SERVERS_MAX || self.recent_until.contains_key(server) {
            self.recent_until.insert(server.to_owned(), until);
        }
    }
}
