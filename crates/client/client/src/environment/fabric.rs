//! The regions that a request does not reach, and the program's way to ask for them if no gateway
//! answers on the broker.

use std::fmt::Debug;
use std::pin::Pin;
use std::time::Duration;

pub(crate) use antiphon_reach::Missing;
pub use antiphon_reach::MissingRegion;
use antiphon_wire::Collective;

/// The source of knowledge about other regions.
pub trait Fabric: Debug + Send + Sync {
    /// Returns the regions that should get a request, but do not. The error is a message that names
    /// the gateway that could not be asked. The future must end by itself.
    fn unreached(&self, query: ReachQuery) -> ReachFuture;

    /// Returns true if a region in the last answer is a site that may be off. The result of a command
    /// is complete without it.
    fn is_away(&self, _region: &str) -> bool {
        false
    }

    /// Returns the names of all regions at the time of the last answer; `None` if they are not known.
    fn regions(&self) -> Option<Vec<String>> {
        None
    }

    /// Returns true if, by the last answer, the gateways of the client's region answer questions on
    /// their broker, and false if one is denied that. `None` if it is not known.
    fn answers_clients(&self) -> Option<bool> {
        None
    }
}

/// The most sites that the line about them names.
const AWAY_NAMED_MAX: usize = 20;

/// Returns the line for people about the sites that are away; `None` if there are none.
pub fn away_line<T: ToString>(sites: impl IntoIterator<Item = T>) -> Option<String> {
    let sites: Vec<String> = sites.into_iter().map(|site| site.to_string()).collect();
    let (named, more) = sites.split_at(sites.len().min(AWAY_NAMED_MAX));
    let more = if more.is_empty() { String::new() } else { format!(" and {} more", more.len()) };
    let count = antiphon_output::human::count(sites.len() as u64, "site");
    (!sites.is_empty()).then(|| format!("{count} away: {}{more}", named.join(", ")))
}

/// The answer of [`Fabric::unreached`].
pub type ReachFuture = Pin<Box<dyn Future<Output = Result<Vec<MissingRegion>, String>> + Send>>;

/// A request to all nodes of a collective.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReachQuery {
    /// The client's own region, if its configuration names it.
    pub region: Option<String>,
    /// The caller's id.
    pub caller: String,
    /// The collective.
    pub collective: Collective,
    /// The agent.
    pub agent: String,
    /// The action. `None` for a discovery ping.
    pub action: Option<String>,
    /// The time for which the client waits for answers.
    pub timeout: Duration,
}
