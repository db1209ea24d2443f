//! Requests to `rpcutil`, an agent that every node has.

use antiphon_wire::{Collective, Identity};
use serde_json::Map;

use crate::connection::client::Client;
use crate::request::ddl::{AgentDdl, DdlError, find};
use crate::run::rpc::{Call, patience_for};

/// The agent, to which requests can be made.
pub(crate) struct Rpcutil(AgentDdl);

impl Rpcutil {
    pub(crate) fn new() -> Result<Self, DdlError> {
        Ok(Self(find("rpcutil", &[])?))
    }

    /// Returns a request that pings nodes. For another action, replace `action` and `data`.
    pub(crate) fn ping<'a>(
        &'a self,
        client: &Client,
        collective: &'a Collective,
        nodes: &'a [Identity],
    ) -> Call<'a> {
        let Self(ddl) = self;
        Call {
            ddl,
            action: "ping",
            data: Map::new(),
            collective,
            nodes: Some(nodes),
            batches: None,
            judges_outputs: true,
            is_auxiliary: true,
            timeout: client.config.discovery_timeout + ddl.timeout() + patience_for(nodes.len()),
        }
    }
}
