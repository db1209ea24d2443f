//! Faults of a region's broker that lose messages before any gateway can count them.

use std::{collections::BTreeSet, time::Duration};

use serde::{Deserialize, Serialize};

use crate::model::id::GatewayId;

/// The current faults of a region's broker, as its gateways advertise them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerTroubles {
    /// The gateways with a dead connection that the broker may still hold. It keeps giving them their
    /// share of the clients' requests and of the nodes' answers. If a server may have died with such a
    /// gateway, it stays here until the list of nodes has caught up.
    pub lost_gateways: BTreeSet<GatewayId>,
    /// The monitored servers that run without their routes.
    pub split_servers: BTreeSet<String>,
    /// The gateways that have a broker, but whose siblings cannot reach them through it.
    pub split_gateways: BTreeSet<GatewayId>,
    /// The sudden loss of many nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_loss: Option<NodeLoss>,
}

/// The sudden loss of more nodes than a data centre may lose. Of several, the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NodeLoss {
    /// True if the gateway could read shutdown events. Otherwise the nodes may have stopped in order.
    pub is_unannounced: bool,
    /// The number of nodes before the loss.
    pub nodes: u64,
    /// The time when it was found, in whole seconds since 1970-01-01 UTC.
    pub since: Duration,
}

/// A gateway's knowledge of the number of its region's nodes, in the form that survives a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StoredCensus {
    /// The number of nodes that should be connected; zero if they are too few for a loss.
    pub nodes: u64,
    /// The value of [`crate::NodeSummary::vanished`] at that time.
    pub vanished: u64,
    /// The value of [`crate::NodeSummary::stopped`] at that time.
    pub stopped: u64,
    /// The current loss.
    pub loss: Option<NodeLoss>,
    /// The time when the last loss ended, since 1970-01-01 UTC.
    pub ended: Duration,
}

/// The driver's report about [`Action::PingOnBroker`](crate::Action::PingOnBroker).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BrokerPing {
    /// The driver has subscribed to pings on a new connection.
    Subscribed,
    /// The gateway has answered.
    Answered(GatewayId),
    /// The broker has no connection of the gateway, apart from the one that sent the ping.
    NoSubscriber(GatewayId),
    /// The broker has handled a ping, and any [`Self::NoSubscriber`] has arrived before. This is not
    /// reported if the broker denies pings, or if a wildcard subscription hides missing subscribers.
    Handled(GatewayId),
}

impl BrokerTroubles {
    /// Limit on each list in an advert. Further names are left out.
    pub const NAMES_MAX: usize = 16;
    /// Limit on the characters in the name of a server.
    const SERVER_NAME_MAX: usize = 128;

    /// Returns true if no fault is known.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        !self.has_lost_gateway() && !self.is_split() && self.node_loss.is_none()
    }

    /// Returns true if messages may be going to a dead gateway.
    #[must_use]
    pub fn has_lost_gateway(&self) -> bool {
        !self.lost_gateways.is_empty()
    }

    /// Returns true if a request reaches only the nodes on some servers of the cluster.
    #[must_use]
    pub fn is_split(&self) -> bool {
        !self.split_servers.is_empty() || !self.split_gateways.is_empty()
    }

    /// Returns the names of servers within the limits, and without control characters.
    pub fn server_names<'a>(names: impl IntoIterator<Item = &'a String>) -> BTreeSet<String> {
        let printable = |name: &String| {
            name.chars().filter(|letter| !letter.is_control()).take(Self::SERVER_NAME_MAX).collect()
        };
        names.into_iter().take(Self::NAMES_MAX).map(printable).collect()
    }

    /// Adds what another gateway of the same region has found.
    pub fn merge(&mut self, other: &Self) {
        self.lost_gateways.extend(other.lost_gateways.iter().cloned());
        self.split_servers.extend(other.split_servers.iter().cloned());
        self.split_gateways.extend(other.split_gateways.iter().cloned());
        self.node_loss = self.node_loss.max(other.node_loss);
    }
}
