//! The servers of a region's broker. Gateways read them for commands that cannot reach their
//! monitoring ports.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};

/// Schema of the list of servers.
pub const SERVERS_SCHEMA: &str = "antiphon.servers.v1";

/// A query for the servers.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ServersQuery;

/// One server of a broker, as its monitoring port describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerFacts {
    /// The region of the broker.
    #[serde(skip)]
    pub region: String,
    /// URL of the monitoring port.
    pub url: String,
    /// Error, if the server did not answer. The other facts are then empty.
    pub error: Option<String>,
    /// The server's name.
    pub name: String,
    /// The server's release.
    pub version: String,
    /// True for Choria's broker, in which `ping_interval` and `max_pending` cannot be set.
    pub is_choria: bool,
    /// Name of the server's cluster; empty without a cluster.
    pub cluster: String,
    /// Number of servers in the cluster, including this one; 0 without a cluster.
    pub cluster_servers: u64,
    /// Most bytes that may wait for one client.
    pub max_pending: u64,
    /// Largest payload in bytes.
    pub max_payload: u64,
    /// Interval of the pings with which the server checks that a client is alive.
    pub ping_interval: Duration,
    /// Number of clients that the server disconnected because they read too slowly.
    pub slow_consumers: u64,
    /// Number of connected clients.
    pub connections: u64,
    /// Most clients that the server accepts.
    pub connections_max: u64,
    /// Names of connected leaf nodes that may have nodes of Choria.
    pub leaf_nodes: Vec<String>,
    /// Names of the clusters that it is connected to by NATS gateways.
    pub nats_gateways: Vec<String>,
    /// The reason why gateways cannot see who has got a discovery there, so that no search ends early. It
    /// is for people, and follows the name of the server. Since 0.8.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub search_hindrance: Option<String>,
    /// Bytes that wait for each Antiphon gateway, by the name of its connection.
    pub pending: BTreeMap<String, u64>,
    /// Nodes that listen for directed requests, as collective and identity; `None` if the server
    /// has too many connections to list, or if a gateway has read it.
    #[serde(skip)]
    pub nodes: Option<BTreeSet<(String, String)>>,
    /// Expiry of the certificate that expires first, of those for clients and for routes, since
    /// 1970-01-01 UTC. `None` without TLS, and before nats-server 2.12.
    pub certificate_end: Option<Duration>,
    /// Milliseconds by which the server's clock is ahead of ours; negative if it is behind.
    pub skew_millis: Option<i64>,
}
