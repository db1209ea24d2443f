//! The fields that we need of nats-server's monitoring documents (`server/monitor.go`).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Deserializer, de::IgnoredAny};

/// `/varz`: the settings and counters of a server. Those that it does not report are zero or empty.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Varz {
    pub(super) server_id: String,
    /// The configured name, or else the server's id.
    pub server_name: String,
    /// The version of nats-server.
    pub version: String,
    /// The server's clock, since 1970-01-01 UTC.
    #[serde(deserialize_with = "optional_time")]
    pub now: Option<Duration>,
    /// Limit for the bytes that wait to be sent to one client.
    #[serde(deserialize_with = "count")]
    pub max_pending: u64,
    /// Limit for the size of a message, in bytes.
    #[serde(deserialize_with = "count")]
    pub max_payload: u64,
    /// Limit for client connections; zero if there is none.
    #[serde(deserialize_with = "count")]
    pub max_connections: u64,
    /// The interval between pings to clients, in nanoseconds.
    #[serde(rename = "ping_interval", deserialize_with = "count")]
    pub ping_interval_nanos: u64,
    /// The number of clients that were too slow since the server started.
    pub slow_consumers: u64,
    /// The number of client connections.
    pub connections: u64,
    /// The number of client connections since the server started.
    pub(super) total_connections: u64,
    /// The number of subscriptions, including those on other servers of the cluster.
    pub(super) subscriptions: u64,
    /// The number of leaf node connections, in both directions.
    pub(super) leafnodes: u64,
    /// The expiry of the certificate for clients, since 1970-01-01 UTC.
    #[serde(deserialize_with = "optional_time")]
    pub tls_cert_not_after: Option<Duration>,
    /// The settings for routes to the other servers.
    pub cluster: VarzCluster,
    pub(super) gateway: Gateway,
    system_account: String,
    /// A checksum of the configuration file; empty without a file, and before nats-server 2.11.
    config_digest: String,
}

/// The settings of a server for its cluster.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct VarzCluster {
    /// The cluster's name; empty if the server is alone.
    pub name: String,
    /// The addresses of the configured routes, which may include its own.
    #[serde(deserialize_with = "nullable")]
    pub(super) urls: Vec<IgnoredAny>,
    /// The expiry of the certificate for routes, since 1970-01-01 UTC.
    #[serde(deserialize_with = "optional_time")]
    pub tls_cert_not_after: Option<Duration>,
}

impl Varz {
    /// Returns true for Choria's broker. It names its system account `system` without a
    /// configuration file, which the program nats-server needs for that.
    pub fn is_choria(&self) -> bool {
        self.system_account == "system" && self.config_digest.is_empty()
    }

    /// Returns the server's name, or `None` if it has only an id. Without a configured name, a
    /// server reports its id as its name.
    pub(super) fn name(&self) -> Option<String> {
        let is_id = self.server_name.is_empty() || self.server_name == self.server_id;
        (!is_id).then(|| self.server_name.clone())
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Gateway {
    pub(super) name: String,
}

/// `/routez`: one or more routes to each other server of the cluster.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Routez {
    #[serde(deserialize_with = "nullable")]
    routes: Vec<Route>,
}

impl Routez {
    /// Returns the ids of the other servers.
    #[must_use]
    pub fn servers(self) -> BTreeSet<String> {
        self.routes.into_iter().map(|route| route.remote_id).collect()
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Route {
    remote_id: String,
}

/// `/leafz`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Leafz {
    #[serde(deserialize_with = "nullable")]
    pub(super) leafs: Vec<Leaf>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Leaf {
    /// Empty before nats-server 2.9.15.
    pub(super) name: String,
    pub(super) ip: String,
    pub(super) account: String,
    /// The number of subscriptions at the other end.
    pub(super) subscriptions: u64,
    /// The subjects that are subscribed at the other end. Only present if they were requested.
    pub(super) subscriptions_list: Vec<String>,
}

impl Leaf {
    /// Returns the subscriptions as `/subsz` would list them, without their queue groups.
    pub(super) fn into_subscriptions(self) -> impl Iterator<Item = Subscription> {
        let Self { account, subscriptions_list, .. } = self;
        subscriptions_list.into_iter().map(move |subject| {
            let (account, qgroup) = (account.clone(), String::new());
            Subscription { account, subject, qgroup, cid: 0 }
        })
    }
}

/// `/gatewayz`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Gatewayz {
    #[serde(deserialize_with = "nullable")]
    pub(super) outbound_gateways: BTreeMap<String, IgnoredAny>,
    #[serde(deserialize_with = "nullable")]
    pub(super) inbound_gateways: BTreeMap<String, IgnoredAny>,
}

/// `/connz`: a page of connections, in the order of their numbers.
#[derive(Debug, Deserialize)]
pub(super) struct Connz {
    /// The number of connections on all pages.
    pub(super) total: usize,
    #[serde(default, deserialize_with = "nullable")]
    pub(super) connections: Vec<Connection>,
}

/// A client connection of a server.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Connection {
    /// The connection's number. Later connections have larger numbers.
    pub cid: u64,
    /// `Client` or `Leafnode`. Old servers leave it out.
    #[serde(default)]
    kind: String,
    /// The account, if it was requested. Empty for the default account.
    #[serde(default)]
    pub account: String,
    /// The connection's name, as sent by the client.
    #[serde(default)]
    pub name: String,
    /// When the client connected, since 1970-01-01 UTC. Zero if the time is missing or unreadable.
    #[serde(default, deserialize_with = "time")]
    pub start: Duration,
    /// When the connection ended, since 1970-01-01 UTC. Zero while it is open.
    #[serde(default, deserialize_with = "time")]
    pub stop: Duration,
    /// The reason why the server closed the connection, or an empty text while it is open.
    #[serde(default)]
    pub reason: String,
    /// The bytes that wait to be sent to the client.
    #[serde(default)]
    pub pending_bytes: u64,
    /// The subjects that the client has subscribed to.
    #[serde(default)]
    pub subscriptions_list: Vec<String>,
}

impl Connection {
    /// Returns true for the connection to another server, whose subscriptions are those of that
    /// server's clients.
    pub fn is_leaf(&self) -> bool {
        self.kind == "Leafnode"
    }
}

/// `/subsz`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Subsz {
    pub(super) subscriptions_list: Vec<Subscription>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Subscription {
    pub(super) account: String,
    pub(super) subject: String,
    pub(super) qgroup: String,
    /// The number of its connection.
    pub(super) cid: u64,
}

fn time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    optional_time(deserializer).map(Option::unwrap_or_default)
}

fn optional_time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    Ok(since_1970(&nullable::<_, String>(deserializer)?))
}

/// Reads a limit. A negative one means that there is none.
fn count<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    Ok(i64::deserialize(deserializer)?.try_into().unwrap_or_default())
}

/// Reads a list or map. Go writes an empty one as `null`, as nats-server 2.9 does for `leafs`.
fn nullable<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// Parses a time in the format of RFC 3339. Servers write it in their own time zone.
fn since_1970(text: &str) -> Option<Duration> {
    text.parse::<jiff::Timestamp>().ok()?.as_duration().try_into().ok()
}

/// `/jsz`: the accounts that use JetStream, with their streams.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Jsz {
    pub(super) account_details: Vec<JszEntry>,
}

/// An account or a stream in [`Jsz`].
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct JszEntry {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) stream_detail: Vec<JszEntry>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_lists_may_be_null_and_limits_negative() {
        assert!(serde_json::from_str::<Leafz>(r#"{"leafs": null}"#).unwrap().leafs.is_empty());
        assert!(
            serde_json::from_str::<Routez>(r#"{"routes": null}"#).unwrap().servers().is_empty()
        );
        let varz: Varz =
            serde_json::from_str(r#"{"max_connections": -1, "max_payload": 7}"#).unwrap();
        assert_eq!((varz.max_connections, varz.max_payload), (0, 7));
    }

    #[test]
    fn a_time_is_read_in_every_time_zone() {
        let noon = Some(Duration::from_millis(1_798_113_600_500));
        for text in [
            "2026-12-24T12:00:00.5Z",
            "2026-12-24T13:00:00.5+01:00",
            "2026-12-24T06:30:00.500000000-05:30",
        ] {
            assert_eq!(since_1970(text), noon, "{text}");
        }
        for text in ["", "é+1:00", "2026-12-24T12:00:00", "2026-12-24T12:00:00+x:00"] {
            assert_eq!(since_1970(text), None, "{text}");
        }
    }
}
