//! The nodes that can have got a discovery. Once they have all answered, its client need not wait.
//!
//! A region's list is no proof of that, because it lags by seconds. So after the discovery has arrived,
//! each gateway asks the servers that it reads for their subscribers, and *confirms* a server if these are
//! exactly the connected nodes in its list.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Senders;

/// The result of the check in a region, or one gateway's part of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Attendance {
    /// The check has not ended.
    Awaited,
    /// Nodes other than the connected ones in the list may have got the discovery.
    Unknown,
    /// One gateway's part.
    Servers(ConfirmedServers),
    /// All nodes of the region that have got the discovery, and are still connected.
    Nodes(Senders),
}

/// The servers that one gateway reads, if it has confirmed them all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfirmedServers {
    /// The nodes of each server, by its id.
    pub nodes: BTreeMap<String, Senders>,
    /// The ids of the gateway's own server, and of those to which the confirmed ones have routes.
    pub named: BTreeSet<String>,
}

impl ConfirmedServers {
    /// Limit on the entries of each field. A larger cluster is not confirmed.
    pub const SERVERS_MAX: usize = 64;
    /// Limit on the id of a server, in bytes. Those of nats-server have 56.
    pub const ID_BYTES_MAX: usize = 128;

    /// Returns true if the limits hold.
    pub fn is_within_limits(&self) -> bool {
        self.nodes.len().max(self.named.len()) <= Self::SERVERS_MAX
            && self.nodes.keys().chain(&self.named).all(|id| id.len() <= Self::ID_BYTES_MAX)
    }
}

impl From<Option<ConfirmedServers>> for Attendance {
    fn from(servers: Option<ConfirmedServers>) -> Self {
        servers.map_or(Self::Unknown, Self::Servers)
    }
}

impl Attendance {
    /// Combines the parts of all gateways of a region. Each server that one of them names must be confirmed.
    pub fn of_region<'a>(parts: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut confirmed: BTreeMap<&String, Senders> = BTreeMap::new();
        let mut named = BTreeSet::new();
        let mut is_awaited = false;
        for part in parts {
            match part {
                Self::Awaited => is_awaited = true,
                Self::Unknown | Self::Nodes(_) => return Self::Unknown,
                Self::Servers(servers) => {
                    named.extend(&servers.named);
                    for (id, nodes) in &servers.nodes {
                        // Two gateways read the same server while one takes over from the other.
                        if confirmed.insert(id, *nodes).is_some_and(|other| other != *nodes) {
                            return Self::Unknown;
                        }
                    }
                }
            }
        }
        if is_awaited {
            Self::Awaited
        } else if confirmed.is_empty() || named.iter().any(|id| !confirmed.contains_key(id)) {
            Self::Unknown
        } else {
            Self::Nodes(confirmed.into_values().fold(Senders::default(), Senders::merged))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reach::SenderHash;

    fn nodes(names: &[&str]) -> Senders {
        names.iter().map(|name| SenderHash::of(name)).fold(Senders::default(), Senders::with)
    }

    /// Returns the part of a gateway that has confirmed one server of the cluster `a`, `b`.
    fn part(server: &str, node: &str) -> Attendance {
        Attendance::Servers(ConfirmedServers {
            nodes: [(server.to_owned(), nodes(&[node]))].into(),
            named: ["a", "b"].map(str::to_owned).into(),
        })
    }

    #[test]
    fn region_needs_every_server_that_a_part_names() {
        let (a, b) = (part("a", "n1"), part("b", "n2"));

        assert_eq!(Attendance::of_region([&a, &b]), Attendance::Nodes(nodes(&["n1", "n2"])));
        assert_eq!(Attendance::of_region([&a]), Attendance::Unknown);
        assert_eq!(Attendance::of_region([&a, &Attendance::Awaited]), Attendance::Awaited);
        assert_eq!(Attendance::of_region([&a, &b, &Attendance::Unknown]), Attendance::Unknown);
    }

    #[test]
    fn region_whose_gateways_read_no_server_is_unknown() {
        let none = Attendance::Servers(ConfirmedServers::default());
        assert_eq!(Attendance::of_region([&none]), Attendance::Unknown);
    }

    #[test]
    fn server_with_two_readers_counts_once_if_they_agree() {
        let (a, b) = (part("a", "n1"), part("b", "n2"));

        assert_eq!(Attendance::of_region([&a, &b, &b]), Attendance::Nodes(nodes(&["n1", "n2"])));
        assert_eq!(Attendance::of_region([&a, &b, &part("b", "n3")]), Attendance::Unknown);
    }
}
