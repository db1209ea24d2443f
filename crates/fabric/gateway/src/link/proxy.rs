//! The HTTP proxy through which a gateway dials those of other regions.

use std::time::Duration;

use antiphon_broker::Secret;
use antiphon_core::Endpoint;
use antiphon_errors::with_sources;
use antiphon_https::{HttpProxy, Stream};

/// An HTTP proxy, and the login for it.
#[derive(Clone, Debug)]
pub struct LinkProxy {
    /// The proxy, and the hosts that are dialled without it.
    pub proxy: HttpProxy,
    /// The login; `None` if the proxy needs none.
    pub login: Option<ProxyLogin>,
}

/// The login for a proxy.
#[derive(Clone, Debug)]
pub struct ProxyLogin {
    /// The user.
    pub user: String,
    /// The password. Its file is read at each dial, so that it can be renewed.
    pub password: Secret,
}

impl LinkProxy {
    /// Returns true if this address is dialled through the proxy.
    pub(crate) fn serves(&self, endpoint: &Endpoint) -> bool {
        self.proxy.serves(endpoint.host(), endpoint.port())
    }

    /// Has the proxy connect this gateway to another one, within `limit`. Returns the reason, for
    /// people, if that fails.
    pub(crate) async fn connect(
        &self,
        endpoint: &Endpoint,
        limit: Duration,
    ) -> Result<Stream, String> {
        let password = self.login.as_ref().map(|login| login.password.read()).transpose();
        let password = password.map_err(|error| with_sources(&error))?;
        let login = self.login.as_ref().map(|login| login.user.as_str()).zip(password.as_deref());
        let place = (endpoint.host(), endpoint.port());
        let connected = self.proxy.connect(place, login, limit).await;
        connected.map_err(|error| error.to_string())
    }
}
