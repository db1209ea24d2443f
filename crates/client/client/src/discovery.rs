//! Finds nodes: by a broadcast, from a list, or in a source that knows them.

mod broadcast;
mod external;
mod inventory;
mod list;
mod mistake;
mod puppetdb;
mod source;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use antiphon_wire::{Collective, Filter, IdError, Identity};

pub(crate) use antiphon_reach::WINDOW;
pub(crate) use broadcast::{
    ANSWERS_MAX, PING, PING_AGENT, send_check, send_ping, send_ping_with_reply_to,
};
pub use broadcast::{Continue, Pong, ping, ping_until_quiet};
pub(crate) use external::ExternalError;
pub(crate) use external::{
    REPLY as EXTERNAL_REPLY, REQUEST as EXTERNAL_REQUEST, filter_json as external_filter,
};
pub(crate) use inventory::InventoryError;
pub(crate) use inventory::{GROUP, Validation};
pub(crate) use list::{Excluded, ListKind, OwnEntries, OwnList, list_kind, near_matches};
pub(crate) use list::{ListError, ListFormat, parse_list};
pub(crate) use puppetdb::PuppetDbError;
pub(crate) use source::{Source, Wanted};

use crate::connection::ConnectionError;
use crate::connection::client::{Client, ExchangeError};
use crate::environment::fabric::Missing;
use crate::request::filter::literal_identities;

/// The way in which nodes are found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Method {
    /// A broadcast to all nodes. Nodes that match the filter answer.
    Broadcast {
        /// The time to listen.
        timeout: Duration,
        /// True if discovery ends early when nodes stop answering.
        window: bool,
    },
    /// A text with a list of nodes.
    List {
        /// The text.
        text: String,
        /// Its format.
        format: ListFormat,
        /// The origin of the text, for messages.
        origin: PathBuf,
    },
}

/// The result of discovery.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Discovered {
    /// The nodes in order of discovery, without duplicates.
    pub nodes: Vec<Identity>,
    /// The duplicates. A node that answered or was listed three times occurs twice.
    pub copies: Vec<Identity>,
    /// Problems that did not stop discovery.
    pub troubles: Vec<String>,
    /// A message for each source that did not answer. Its nodes are missing.
    pub missing: Vec<String>,
    /// Messages for a user at a terminal.
    pub(crate) notes: Vec<String>,
    /// The regions that were missing from the results in a list, unless their commands allowed that.
    pub(crate) gaps: Missing,
    seen: BTreeSet<Identity>,
}

/// The reason why discovery failed.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    /// The ping could not be sent, or answers could not be received.
    #[error(transparent)]
    Exchange(#[from] ExchangeError),
    /// The list is invalid.
    #[error(transparent)]
    List(#[from] ListError),
    /// The name of a node is invalid.
    #[error(transparent)]
    Identity(#[from] IdError),
    /// PuppetDB cannot be asked, or did not answer.
    #[error(transparent)]
    PuppetDb(#[from] PuppetDbError),
    /// The external program failed.
    #[error(transparent)]
    External(#[from] ExternalError),
    /// The inventory file cannot be used.
    #[error(transparent)]
    Inventory(#[from] InventoryError),
}

impl From<ConnectionError> for DiscoveryError {
    fn from(error: ConnectionError) -> Self {
        Self::Exchange(error.into())
    }
}

/// Finds the nodes of `collective` that match `filter`. If the filter consists only of literal
/// identities, returns these without asking the nodes.
pub(crate) async fn discover(
    client: &mut Client,
    method: &Method,
    collective: &Collective,
    filter: &Filter,
    agent: &str,
) -> Result<Discovered, DiscoveryError> {
    match method {
        Method::List { text, format, origin } => Ok(parse_list(text, *format, origin)?),
        Method::Broadcast { timeout, window } => match literal_identities(filter, agent) {
            Some(identities) => Ok(literal(identities)?),
            None => broadcast::discover(client, collective, filter, *timeout, *window).await,
        },
    }
}

fn literal(identities: &[String]) -> Result<Discovered, IdError> {
    let mut discovered = Discovered::default();
    for identity in identities {
        discovered.add(Identity::try_from(identity.as_str())?);
    }
    // No warning is needed for a node that the user named twice.
    discovered.copies.clear();
    Ok(discovered)
}

impl Discovered {
    /// Keeps only the nodes that `matching` also contains.
    pub(crate) fn narrow(&mut self, matching: &Self) {
        self.nodes.retain(|node| matching.seen.contains(node));
        self.troubles.extend(matching.troubles.iter().cloned());
        self.notes.extend(matching.notes.iter().cloned());
    }

    /// Adds the nodes that a source names, each once. Leaves out names that no node can have, with a
    /// message that names `source`.
    fn add_names(&mut self, names: impl IntoIterator<Item = String>, source: &str) {
        let mut invalid = Vec::new();
        for name in names {
            match list::node(&name) {
                Ok(node) if self.seen.insert(node.clone()) => self.nodes.push(node),
                Ok(_) => {}
                Err(problem) => invalid.push(problem),
            }
        }
        if let Some(first) = invalid.first() {
            let count = invalid.len();
            self.troubles.push(format!("left out {count} names from {source}: {first}"));
        }
    }

    fn add(&mut self, node: Identity) {
        if self.seen.insert(node.clone()) { self.nodes.push(node) } else { self.copies.push(node) }
    }
}
