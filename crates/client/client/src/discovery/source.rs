//! Sources that know nodes without asking them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use antiphon_wire::{Cluster, Collective, Filter, Identity};

use super::inventory::{self, Validation};
use super::{Discovered, DiscoveryError, ListFormat, external, literal, parse_list, puppetdb};
use crate::config::sources::SourceSettings;
use crate::request::filter::literal_identities;

/// A source of nodes.
#[derive(Clone, Debug)]
pub(crate) enum Source {
    /// A list in a text.
    List { text: String, format: ListFormat, origin: PathBuf },
    /// The nodes on which another job has succeeded. They are added when the command opens its own job.
    Job { name: String, nodes: Vec<Identity> },
    /// One or more PuppetDBs.
    PuppetDb {
        /// The settings that name them.
        sources: Box<SourceSettings>,
        /// The query to use instead of the filter.
        query: Option<String>,
    },
    /// A program with its arguments.
    External {
        command: Vec<String>,
        options: BTreeMap<String, String>,
        federations: Vec<Cluster>,
        timeout: Duration,
    },
    /// An inventory file of Choria.
    Inventory { file: PathBuf, validation: Validation },
}

/// The nodes that a user wants.
#[derive(Clone, Debug)]
pub(crate) struct Wanted {
    pub(crate) collective: Collective,
    /// An agent that the nodes need.
    pub(crate) agent: String,
    /// The agent and the action that the nodes will run. `None` if they are only looked for.
    pub(crate) action: Option<(String, String)>,
    /// True if the command may change the nodes.
    pub(crate) is_change: bool,
    /// The conditions in the form that nodes read correctly.
    pub(crate) filter: Filter,
    /// The conditions as the user wrote them, for other sources of nodes.
    pub(crate) written: Filter,
}

impl Source {
    /// Returns the nodes that this source names. Lists and queries contain nodes whatever the
    /// filter is.
    pub(crate) async fn find(&self, wanted: &Wanted) -> Result<Discovered, DiscoveryError> {
        let Wanted { collective, agent, filter, written, .. } = wanted;
        match self {
            Self::List { text, format, origin } => Ok(parse_list(text, *format, origin)?),
            Self::Job { nodes, .. } => {
                let mut discovered = Discovered::default();
                nodes.iter().for_each(|node| discovered.add(node.clone()));
                Ok(discovered)
            }
            Self::PuppetDb { sources, query: Some(query) } => {
                Ok(puppetdb::ask_all(&puppetdb::databases(sources).await?, query).await?)
            }
            Self::PuppetDb { sources, query: None } => match literal_identities(written, agent) {
                Some(identities) => Ok(literal(identities)?),
                None => Ok(puppetdb::matching(
                    &puppetdb::databases(sources).await?,
                    collective,
                    written,
                )
                .await?),
            },
            Self::External { command, options, federations, timeout } => {
                let question = external::Question {
                    command,
                    collective,
                    filter: written,
                    federations,
                    options,
                    timeout: *timeout,
                };
                Ok(question.ask().await?)
            }
            Self::Inventory { file, validation } => {
                Ok(inventory::find(file, *validation, collective, filter)?)
            }
        }
    }

    /// Returns true if the source ignores the filter, so that the nodes must be asked too.
    pub(crate) fn ignores_filter(&self) -> bool {
        match self {
            Self::List { .. } | Self::Job { .. } => true,
            Self::PuppetDb { query, .. } => query.is_some(),
            Self::External { .. } | Self::Inventory { .. } => false,
        }
    }
}
