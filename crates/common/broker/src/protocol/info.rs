//! INFO: the server's description of itself, sent first and after each change.

use serde::Deserialize;

/// The fields of INFO that we need. Others are ignored.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Info {
    /// The server's id, which changes with each restart.
    #[serde(default)]
    pub server_id: String,
    /// The configured name, or the id.
    #[serde(default)]
    pub server_name: String,
    /// The number of our connection on this server.
    #[serde(default)]
    pub client_id: u64,
    /// The version, such as `2.9.10`.
    #[serde(default)]
    pub version: String,
    /// The cluster's name.
    pub cluster: Option<String>,
    /// The largest payload, including headers, in bytes.
    #[serde(default = "max_payload_default")]
    pub max_payload: usize,
    /// True if the server supports HPUB and HMSG.
    #[serde(default)]
    pub headers: bool,
    /// True if a client must start TLS after this INFO.
    #[serde(default)]
    pub tls_required: bool,
    /// True if a client may start TLS after this INFO.
    #[serde(default)]
    pub tls_available: bool,
    /// The nonce that a client signs with its key.
    pub nonce: Option<String>,
    /// The `host:port` of every server of the cluster that accepts clients.
    #[serde(default)]
    pub connect_urls: Vec<String>,
    /// True in lame duck mode: the server is about to stop, and its clients should connect
    /// elsewhere.
    #[serde(default)]
    pub ldm: bool,
}

/// Returns the default of nats-server.
fn max_payload_default() -> usize {
    1024 * 1024
}
