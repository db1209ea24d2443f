//! The monitoring pages of one server, for callers that need more than its subscriptions.

use std::collections::BTreeSet;

use super::{
    Client, MonitorUrl,
    connections::{Listing, read_connections},
    documents::{Connection, Connz, Gatewayz, Leaf, Routez, Varz},
    leaves::read_leaves,
};
use crate::config::TlsOptions;

/// A connection to one server's monitoring port, for one request at a time. The limits of the
/// module apply.
pub struct MonitorPages(Client);

/// The reason why a page could not be read, as readable text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MonitorError(String);

impl MonitorPages {
    /// Connects to a monitoring port. `tls` is used for a URL with `https`.
    pub async fn connect(url: &MonitorUrl, tls: Option<&TlsOptions>) -> Result<Self, MonitorError> {
        Client::connect(url, tls).await.map(Self).map_err(MonitorError)
    }

    /// Returns the server's settings and counters, and its routes.
    pub async fn server(&mut self) -> Result<(Varz, Routez), MonitorError> {
        let varz = self.0.get("/varz").await.map_err(MonitorError)?;
        Ok((varz, self.0.get("/routez").await.map_err(MonitorError)?))
    }

    /// Returns the clusters that are connected by NATS gateways, in either direction.
    pub async fn gateways(&mut self) -> Result<BTreeSet<String>, MonitorError> {
        let page: Gatewayz = self.0.get("/gatewayz").await.map_err(MonitorError)?;
        Ok(page.outbound_gateways.into_keys().chain(page.inbound_gateways.into_keys()).collect())
    }

    /// Returns the servers, by name or address, that are connected as leaf nodes and may have nodes
    /// of Choria.
    pub async fn leaf_nodes(&mut self) -> Result<Vec<String>, MonitorError> {
        let leaves = read_leaves(&mut self.0).await.map_err(MonitorError)?;
        let leaves = leaves.into_iter().filter(Leaf::may_have_nodes);
        let name = |leaf: Leaf| if leaf.name.is_empty() { leaf.ip } else { leaf.name };
        Ok(leaves.map(name).collect())
    }

    /// Returns the hundred connections for which the most data waits.
    pub async fn most_pending(&mut self) -> Result<Vec<Connection>, MonitorError> {
        let page: Connz =
            self.0.get("/connz?sort=pending&limit=100").await.map_err(MonitorError)?;
        Ok(page.connections)
    }

    /// Calls `on` once for each connection, with its account. Connections that begin or end in the meantime may be
    /// missed.
    ///
    /// Returns an error if the connection is lost, or if the server's connections change too fast.
    pub async fn connections(
        &mut self,
        mut on: impl FnMut(&Connection) + Send,
    ) -> Result<(), MonitorError> {
        let varz = self.0.get("/varz").await.map_err(MonitorError)?;
        read_connections(&mut self.0, &Listing::with_accounts(&varz), &mut on)
            .await
            .map_err(MonitorError)
    }
}
