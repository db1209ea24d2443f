//! The account of the caller's connection. Clients of other accounts do not get its messages.

use std::sync::{Mutex, MutexGuard, PoisonError};

use futures_util::{StreamExt as _, stream::FuturesUnordered};

use super::{
    MonitorUrl,
    documents::{Connz, Varz},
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

    /// Asks the caller's server for the account of the connection, unless that is known.
    pub(super) async fn look_up(&self, servers: &[MonitorUrl], tls: Option<&TlsOptions>) {
        let wanted = {
            let state = self.state();
            state.connection.clone().filter(|own| own.connection > 0 && !state.is_current)
        };
        let Some(own) = wanted else { return };
        let mut asking: FuturesUnordered<_> =
            servers.iter().map(|url| account_of(&own, url, tls)).collect();
        while let Some(answer) = asking.next().await {
            if answer.is_some() {
                let mut state = self.state();
                state.is_current = state.connection.as_ref() == Some(&own);
                state.account = answer;
                return;
            }
        }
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

/// Returns the account of a connection, or `None` if this monitor does not show it. The reading that
/// follows reports monitors that do not answer.
async fn account_of(
    own: &ServerInfo,
    url: &MonitorUrl,
    tls: Option<&TlsOptions>,
) -> Option<String> {
    let mut client = Client::connect(url, tls).await.ok()?;
    if client.get::<Varz>("/varz").await.ok()?.server_id != own.id {
        return None;
    }
    let page: Connz = client.get(&format!("/connz?auth=1&cid={}", own.connection)).await.ok()?;
    let account = page.connections.into_iter().next()?.account;
    Some(if account.is_empty() { DEFAULT.to_owned() } else { account })
}

/// Returns false if both accounts are known, and differ.
pub(super) fn is_ours(account: &str, own: Option<&str>) -> bool {
    account.is_empty() || own.is_none_or(|own| own == account)
}
