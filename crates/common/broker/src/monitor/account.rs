//! The caller's own connection, as its server shows it. Above all its account, because clients of
//! other accounts do not get its messages.

use std::sync::{Mutex, MutexGuard, PoisonError};

use futures_util::{StreamExt as _, stream::FuturesUnordered};

use super::{
    MonitorUrl,
    documents::{Connection, Connz, Varz},
    http::Client,
};
use crate::{config::TlsOptions, port::ServerInfo};

/// The account of a server that has no others. `/connz` shows it as no account.
const DEFAULT: &str = "$G";

/// The caller's account, as far as it is known.
#[derive(Debug, Default)]
pub(super) struct OwnAccount(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    connection: Option<ServerInfo>,
    /// True if the account of this connection was looked up.
    is_current: bool,
    /// The account of the latest connection that was looked up. The next one has the same
    /// credentials, so this is used while its server's monitor does not answer.
    account: Option<String>,
}

impl OwnAccount {
    pub(super) fn set_connection(&self, server: &ServerInfo) {
        let mut state = self.state();
        state.connection = Some(server.clone());
        state.is_current = false;
    }

    /// Returns the id of the connection's server.
    pub(super) fn server(&self) -> Option<String> {
        self.state().connection.as_ref().map(|own| own.id.clone())
    }

    /// Asks the caller's server for the account of the connection, unless that is known.
    pub(super) async fn look_up(&self, servers: &[MonitorUrl], tls: Option<&TlsOptions>) {
        let wanted = {
            let state = self.state();
            state.connection.clone().filter(|own| own.connection > 0 && !state.is_current)
        };
        let Some(own) = wanted else { return };
        let Some((_, Connection { account, .. })) = find(&own, servers, tls).await else { return };
        let mut state = self.state();
        state.is_current = state.connection.as_ref() == Some(&own);
        state.account = Some(if account.is_empty() { DEFAULT.to_owned() } else { account });
    }

    /// Returns the bytes that the caller's server would still hold for the connection before it
    /// closes it. Returns `None` if no monitor shows the connection.
    pub(super) async fn room(
        &self,
        servers: &[MonitorUrl],
        tls: Option<&TlsOptions>,
    ) -> Option<u64> {
        let own = self.state().connection.clone().filter(|own| own.connection > 0)?;
        let (varz, connection) = find(&own, servers, tls).await?;
        Some(varz.max_pending.saturating_sub(connection.pending_bytes))
    }

    /// Returns the caller's account on a server. It is unknown outside the caller's cluster, because
    /// the two ends of a leaf connection have their own names for accounts.
    pub(super) fn on(&self, server: &Varz) -> Option<String> {
        let state = self.state();
        let own = state.connection.as_ref()?;
        let cluster = own.cluster.as_ref().filter(|name| !name.is_empty());
        let is_our_cluster = own.id == server.server_id || cluster == Some(&server.cluster.name);
        state.account.clone().filter(|_| is_our_cluster)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns a connection and its server, from the first monitor that shows them. The readings of the
/// subscriptions report monitors that do not answer.
async fn find(
    own: &ServerInfo,
    servers: &[MonitorUrl],
    tls: Option<&TlsOptions>,
) -> Option<(Varz, Connection)> {
    let mut asking: FuturesUnordered<_> =
        servers.iter().map(|url| find_at(own, url, tls)).collect();
    while let Some(answer) = asking.next().await {
        if answer.is_some() {
            return answer;
        }
    }
    None
}

async fn find_at(
    own: &ServerInfo,
    url: &MonitorUrl,
    tls: Option<&TlsOptions>,
) -> Option<(Varz, Connection)> {
    let mut client = Client::connect(url, tls).await.ok()?;
    let varz: Varz = client.get("/varz").await.ok()?;
    if varz.server_id != own.id {
        return None;
    }
    let page: Connz = client.get(&format!("/connz?auth=1&cid={}", own.connection)).await.ok()?;
    Some((varz, page.connections.into_iter().next()?))
}

/// Returns false if both accounts are known, and differ.
pub(super) fn is_ours(account: &str, own: Option<&str>) -> bool {
    account.is_empty() || own.is_none_or(|own| own == account)
}
